//! What `apply` has called complete survives a power cut that loses all unsynced data.

use crate::bed::{cut, give_drives, power_on, run};
use crate::cluster::{await_health, processes, voters};
use crate::layouts::{DEBIAN, Layout, Syntax};
use crate::operator::{self, TOPOLOGY, apply, etcdplan};
use crate::recovery::{assert_has, name_the_cluster, put};
use crate::{copies, moves};

pub(crate) fn story(layout: &Layout) {
    for host in 1..=5 {
        give_drives(host, layout.data_dir);
    }
    run(5, "echo unsynced >/root/proof");
    power_fails(&[5]);
    run(5, "test ! -s /root/proof");
    (1..=3).for_each(await_health);
    operator::adopt();
    put("first");
    if *layout == DEBIAN {
        broken_disks_are_refused(layout);
    }

    println!("== a join and a removal");
    operator::replace(3, 4);
    apply("", 0);
    power_fails(&[4, 3]);
    await_health(4);
    assert_eq!(voters(4), [1, 2, 4]);
    assert_stays_down(layout, 3);
    if *layout == DEBIAN {
        a_move_a_restore_and_a_destroy(layout);
    }
}

fn broken_disks_are_refused(layout: &Layout) {
    println!("== broken disks");
    let refused = |flags: &str, words| {
        operator::plan(&format!("{flags} --refresh"), 3).mentions(&[words]);
    };
    run(3, "mount --bind -o ro /etc/default /etc/default");
    refused("--replace h3", "read-only");
    run(3, "umount /etc/default");
    let data = layout.data_dir;
    for (source, options, words) in [
        ("LABEL=gone", "auto nofail", "no such disk"),
        ("/srv", "auto bind", "a different disk"),
        ("data", "xfs nofail", "a different type"),
        ("/.drives/data/folder", "auto bind,ro", "read-only"),
        ("/.drives/data/folder", "auto bind,noauto", "noauto"),
    ] {
        run(3, &format!("echo {source} {data} {options} >/etc/fstab"));
        refused("--reboot h3", words);
    }
    run(3, "sed -i s/,noauto// /etc/fstab");
    operator::plan("--reboot h3 --refresh", 0);
    run(3, "rm /etc/fstab");
}

fn a_move_a_restore_and_a_destroy(layout: &Layout) {
    println!("== a move");
    moves::send(2, 5);
    apply("", 0);
    power_fails(&[2, 5]);
    await_health(5);
    assert_stays_down(layout, 2);

    println!("== a restore");
    [4, 5].into_iter().for_each(cut);
    power_fails(&[1]);
    operator::edit(|file| {
        file["members"].as_sequence_mut().unwrap().retain(|member| member["name"] == "h1");
    });
    etcdplan(&format!("recover -f {TOPOLOGY} --lost h2 --lost h4 -o lost.json"), 0);
    name_the_cluster(&etcdplan("apply lost.json --yes --confirm-lost h2 --confirm-lost h4", 0).all);
    power_fails(&[1]);
    await_health(1);
    assert_has(&["first"]);

    println!("== a destroy");
    apply(copies::DESTROY, 0);
    power_fails(&[1]);
    assert_stays_down(layout, 1);
}

fn power_fails(hosts: &[usize]) {
    hosts.iter().copied().for_each(cut);
    hosts.iter().copied().for_each(power_on);
}

/// A removed member exits by itself, so only its supervisor shows that it was not started.
fn assert_stays_down(layout: &Layout, host: usize) {
    let (question, answer) = if layout.container.is_some() {
        (
            "docker inspect --format '{{.HostConfig.RestartPolicy.Name}}' $(docker ps -aqf label=com.docker.compose.service=etcd)",
            "no\n",
        )
    } else if layout.syntax == Syntax::Manifest {
        ("ls /etc/kubernetes/manifests", "")
    } else {
        ("systemctl is-enabled etcd || true", "disabled\n")
    };
    assert_eq!((run(host, question).as_str(), processes(host).len()), (answer, 0));
}
