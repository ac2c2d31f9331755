//! Hosts on which the package has started its own etcd, or has replaced the binary of a running one.

use std::fs;

use serde_json::json;
use support::Program;

use crate::bed::{self, address, folder};
use crate::cluster::{await_health, voters};
use crate::hints::take_step;
use crate::layouts::Layout;
use crate::operator::{self, Output, Run, TOPOLOGY, apply, desk, edit, etcdplan, plan};

const PACKAGE_DATA: &str = "/var/lib/etcd/default/member-unconfigured/snap/db";

/// A join, a bootstrap and a restore each meet the package's data, and succeed after the printed commands.
pub(crate) fn fresh_hosts(_: &Layout) {
    operator::adopt();
    install_package(4);
    bed::run(4, "etcdctl put used once && sleep 0.5");
    operator::replace(3, 4);
    clear_hosts(&apply("", 3), "with 1 key");
    apply("", 0);
    assert_eq!(voters(1), [1, 2, 4]);
    bed::run(4, &format!("test -s {PACKAGE_DATA}"));

    install_package(3);
    write_single_member(3);
    clear_hosts(&apply("--bootstrap", 3), "with 0 keys");
    apply("--bootstrap", 0);
    bed::run(3, &format!("etcdctl --endpoints {}:2379 put key kept", address(3)));

    let backup = etcdplan(&format!("backup -f {TOPOLOGY} backups"), 0).stdout;
    let recover =
        format!("recover -f {TOPOLOGY} --backup {} --foreign-backup -o plan.json", backup.trim());
    install_package(5);
    write_single_member(5);
    edit(|file| file["members"][0]["host"]["address"] = address(5).into());
    edit(|file| file["members"][0]["peerURLs"][0] = "http://localhost:2380".into());
    etcdplan(&format!("recover -f {TOPOLOGY}"), 3).mentions(&["E0548"]);
    write_single_member(5);
    clear_hosts(&etcdplan(&recover, 3), "with 0 keys");
    etcdplan(&recover, 0);
    etcdplan("apply plan.json --yes", 0);
    assert!(
        bed::run(5, &format!("etcdctl --endpoints {}:2379 get key", address(5))).contains("kept")
    );
    bed::run(5, &format!("test -s {PACKAGE_DATA}"));
}

/// The hosts were configured only after the package had started etcd. The steps in `explain W0735` make them one cluster.
pub(crate) fn separate_clusters(_: &Layout) {
    operator::install();
    for host in 1..=3 {
        bed::run(host, "systemctl stop etcd && cp /etc/default/etcd /root");
        install_package(host);
        bed::run(
            host,
            "etcdctl put key $(hostname) && cp /root/etcd /etc/default && systemctl restart etcd",
        );
    }
    let from_host = format!(
        "--from-host {} --ssh-config {}",
        address(1),
        folder().join("ssh/config").display()
    );
    etcdplan(&format!("doctor {from_host} --window 1s"), 3).mentions(&["W0735"]);

    for host in [2, 3] {
        bed::run(host, "systemctl stop etcd");
    }
    etcdplan(&format!("adopt {from_host} --name bed -o {TOPOLOGY}"), 0);
    let urls = |host, port| vec![format!("https://{}:{port}", address(host))];
    edit(|file| {
        file["policy"]["minHealthyTime"] = operator::MIN_HEALTHY_TIME.into();
        file["members"][0]["peerURLs"] = urls(1, 2380).into();
        file["members"][0]["data"] = "inPlace".into();
    });
    apply("--allow-outage", 0);

    for host in [2, 3] {
        let entry = json!({ "name": format!("h{host}"), "peerURLs": urls(host, 2380), "clientURLs": urls(host, 2379) });
        edit(|file| {
            file["members"].as_sequence_mut().unwrap().push(serde_yaml::to_value(entry).unwrap());
        });
    }
    clear_hosts(&apply("", 3), "with 1 key");
    apply("", 0);
    assert_eq!(voters(3), [1, 2, 3]);
}

/// Leaves a host as `apt install` does.
fn install_package(host: usize) {
    bed::run(
        host,
        "rm -rf /var/lib/etcd/default && : >/etc/default/etcd && systemctl enable --now etcd",
    );
}

fn write_single_member(host: usize) {
    let urls = |port| [format!("http://{}:{port}", address(host))];
    let file = json!({
        "apiVersion": "etcdplan/v2",
        "cluster": { "name": "single" },
        "driver": { "kind": "ssh", "ssh": { "configFile": folder().join("ssh/config") } },
        "members": [{ "name": format!("h{host}"), "peerURLs": urls(2380), "clientURLs": urls(2379) }],
    });
    fs::write(desk().join(TOPOLOGY), file.to_string()).unwrap();
}

fn clear_hosts(refused: &Output, key_count: &str) {
    refused.mentions(&[key_count]);
    let refusals = refused.stdout.split("\n\n").filter(|it| it.contains("[E0548]"));
    for hint in refusals.flat_map(|refusal| refusal.split("help: ").skip(1)) {
        assert!(take_step(hint, &mut TOPOLOGY.to_owned()), "{hint}");
    }
}

/// An older binary is named while its member serves, and holds back only that member in an outage.
pub(crate) fn older_binary(_: &Layout) {
    operator::adopt();
    bed::run_with_input(
        3,
        "cd /usr/bin && mv etcd etcd.good && cat >etcd && chmod 755 etcd",
        &Program::release("3.4.").path("etcd"),
    );
    plan("", 0).mentions(&["W0520", "etcd 3.4."]);
    bed::run(2, "echo ETCD_MAX_TXN_OPS=64 >>/etc/default/etcd && systemctl restart etcd");
    await_health(2);
    let doctor = etcdplan(&format!("doctor -f {TOPOLOGY} --hosts --window 1s"), 3);
    doctor.mentions(&["h3 would not survive", "etcd 3.4.", "64 on h2"]);

    for host in [3, 2, 1] {
        bed::run(host, "systemctl stop etcd");
    }
    edit(|file| file["cluster"]["version"] = "3.4.23".into());
    Run::start(&format!("apply -f {TOPOLOGY} --yes --restart all"))
        .finish()
        .mentions(&["h3 is not started", "W0529"]);
    await_health(1);

    edit(|file| drop(file["cluster"].as_mapping_mut().unwrap().remove("version")));
    bed::run(3, "mv /usr/bin/etcd.good /usr/bin/etcd");
    apply("--restart h3", 0);
    await_health(3);
}
