//! Clusters under Docker and podman. The user edits only the topology file.

use crate::bed::{self, cut, run, wait_for};
use crate::cluster::{self, await_health, process, processes, quota, status, voters};
use crate::engine::{assert_boots_only, assert_is_down, assert_runs, gateway, image};
use crate::layouts::{COMPOSE, DOCKER_RUN, HostFile, Layout, QUOTA, RAISED_QUOTA};
use crate::operator::{self, TOPOLOGY, apply, assert_no_changes, edit, etcdplan};
use crate::recovery::{assert_has, name_the_cluster, put};
use crate::writers::Writers;
use crate::{copies, lifecycle, moves};

const FIRST: [usize; 3] = [1, 2, 3];
const ALL: [usize; 5] = [1, 2, 3, 4, 5];

pub(crate) fn life(layout: &Layout) {
    let writers = Writers::start();
    let gateways = ALL.map(|host| gateway(layout, host));
    let comments = FIRST.map(|host| comments_on(layout, host));
    assert_eq!(gateways[0].is_some(), *layout == COMPOSE);
    lifecycle::the_cluster_is_adopted();
    let adopted = operator::topology();
    put("first");

    the_leader_is_replaced(layout);
    the_image_is_changed(layout, [1, 2, 4]);
    a_member_moves_to_a_bare_host(layout);
    a_setting_is_changed(layout);
    a_host_is_rebooted(layout, 4);
    assert_no_changes();
    assert_boots_only(layout, &ALL, &[1, 4, 5]);
    assert_eq!(ALL.map(|host| gateway(layout, host)), gateways);
    writers.verify(&[1, 4, 5]);

    keep_members(&["h1"]);
    h1_survives(layout, &[4, 5], &["h2", "h4"]);
    let backup = etcdplan(&format!("backup -f {TOPOLOGY} backups"), 0).stdout;
    edit(|topology| *topology = adopted);
    a_backup_comes_onto_empty_hosts(layout, backup.trim());
    the_cluster_is_destroyed(layout);
    assert_eq!(FIRST.map(|host| gateway(layout, host)), gateways[..3]);
    assert_eq!(FIRST.map(|host| comments_on(layout, host)), comments);
}

/// What must work on every layout.
pub(crate) fn basics(layout: &Layout) {
    let writers = Writers::start();
    operator::adopt();
    crate::game_day::assert_hosts_are_well();
    operator::plan("--detailed-exitcode", 0);
    put("first");
    a_member_is_restarted(layout);
    a_member_is_replaced_in_place(layout);
    a_member_is_removed(layout);
    writers.verify(&[1, 2]);
    if *layout != DOCKER_RUN {
        operator::replace(2, 4);
        h1_survives(layout, &[2], &["h2"]);
    }
}

fn comments_on(layout: &Layout, host: usize) -> String {
    run(host, &format!("grep -o '# .*' {}", layout.file))
}

fn the_leader_is_replaced(layout: &Layout) {
    println!("== the leader is replaced");
    cluster::make_leader(3, &FIRST);
    let output = lifecycle::replace(layout, 3, 4);
    if *layout == COMPOSE {
        output.mentions(&["compose up"]);
    }
    assert_is_down(layout, 3);
}

fn the_image_is_changed(layout: &Layout, members: [usize; 3]) {
    println!("== the image is changed");
    let [old, new] = bed::image_versions();
    let file = layout.container().image_file.unwrap();
    let files = || members.map(|host| run(host, &format!("cat {file}")));
    let before = files();
    edit(|topology| topology["cluster"]["version"] = new.as_str().into());
    a_missing_image_is_refused(layout, members, &image(&new));
    assert_eq!(files(), before);
    for (version, flag) in [(&new, ""), (&old, "--downgrade")] {
        edit(|topology| topology["cluster"]["version"] = version.as_str().into());
        apply(flag, 0);
        assert_eq!(members.map(|host| status(host).version), [version.as_str(); 3]);
        // The gateway comes second in a compose file, and keeps its image.
        let wanted = before.each_ref().map(|text| text.replacen(&image(&old), &image(version), 1));
        assert_eq!(files(), wanted);
    }
}

/// Only the leader lacks it, whose turn would come last.
fn a_missing_image_is_refused(layout: &Layout, members: [usize; 3], wanted: &str) {
    let (engine, host) = (layout.container().engine, cluster::leader(&members));
    let rename = |from: &str, to: &str| {
        run(host, &format!("{engine} tag {from} {to} && {engine} rmi {from}"));
    };
    let before = members.map(process);
    rename(wanted, "localhost/bed/aside:1");
    apply("", 3).mentions(&[wanted]);
    assert_eq!(members.map(process), before);
    rename("localhost/bed/aside:1", wanted);
}

fn a_member_moves_to_a_bare_host(layout: &Layout) {
    println!("== a member moves to a bare host");
    let id = status(2).id;
    moves::send(2, 5);
    apply("", 0);
    moves::assert_has_moved(layout, id, [2, 5], None);
    assert!(!layout.settings(5).text.contains("gateway"));
}

fn a_setting_is_changed(layout: &Layout) {
    println!("== a setting is changed");
    let (file, raised) = (layout.settings(1), RAISED_QUOTA.to_string());
    let text = file.text.replace(&QUOTA.to_string(), &raised);
    operator::edit_member(1, |h1| h1["host"]["env"]["ETCD_QUOTA_BACKEND_BYTES"] = raised.into());
    apply("", 0);
    assert_eq!((quota(1), layout.settings(1)), (RAISED_QUOTA, HostFile { text, ..file }));
}

fn a_host_is_rebooted(layout: &Layout, host: usize) {
    println!("== a host is rebooted");
    run(host, "touch /run/same-boot");
    apply(&format!("--reboot h{host}"), 0);
    run(host, "test ! -e /run/same-boot");
    assert_runs(layout, host);
}

fn keep_members(names: &[&str]) {
    edit(|topology| {
        let members = topology["members"].as_sequence_mut().unwrap();
        members.retain(|member| names.contains(&member["name"].as_str().unwrap()));
    });
}

/// These hosts and their members are lost. h1 boots without a quorum, so only its disk can tell about the cluster.
fn h1_survives(layout: &Layout, hosts: &[usize], names: &[&str]) {
    println!("== the quorum is lost");
    hosts.iter().copied().for_each(cut);
    bed::reboot(1);
    wait_for("the survivor", || (!processes(1).is_empty()).then_some(()));
    let each = |flag| names.iter().flat_map(|name| [flag, *name]).collect::<Vec<_>>().join(" ");
    recover(layout, &each("--lost"), &each("--confirm-lost"));
}

/// The hosts keep their files, and have neither a container nor data. h1 is the backup's only member.
fn a_backup_comes_onto_empty_hosts(layout: &Layout, backup: &str) {
    println!("== a backup comes onto empty hosts");
    for host in FIRST {
        layout.container().remove(host);
        run(host, &format!("find {} -mindepth 1 -delete", layout.data_dir));
    }
    edit(|topology| drop(topology["cluster"].as_mapping_mut().unwrap().remove("id")));
    recover(layout, &format!("--backup {backup} --lost h1"), "");
}

fn recover(layout: &Layout, flags: &str, confirmations: &str) {
    etcdplan(&format!("recover -f {TOPOLOGY} {flags} -o recovery.json"), 0);
    name_the_cluster(&etcdplan(&format!("apply recovery.json --yes {confirmations}"), 0).all);
    assert_has(&["first"]);
    for host in operator::hosts() {
        assert_runs(layout, host);
    }
}

fn the_cluster_is_destroyed(layout: &Layout) {
    println!("== the cluster is destroyed");
    apply(copies::DESTROY, 0).mentions(&["3 destroyed", layout.data_dir]);
    for host in FIRST {
        assert_is_down(layout, host);
        run(host, &format!("test -s {}/member/snap/db", layout.data_dir));
    }
    assert_boots_only(layout, &FIRST, &[]);
}

fn a_member_is_restarted(layout: &Layout) {
    let kept = || (status(3).id, quota(3), process(1), process(2));
    let (before, old_process) = (kept(), process(3));
    apply("--restart h3", 0);
    assert_ne!(process(3), old_process);
    assert_eq!(kept(), before);
    assert_runs(layout, 3);
}

/// The new member needs other settings, and after a plain `docker run` no file has them.
fn a_member_is_replaced_in_place(layout: &Layout) {
    let (id, before) = (status(3).id, FIRST.map(process));
    if *layout == DOCKER_RUN {
        apply("--replace h3", 3);
        assert_eq!((status(3).id, FIRST.map(process)), (id, before));
    } else {
        apply("--replace h3", 0);
        assert_ne!(status(3).id, id);
    }
    assert_eq!(voters(1), FIRST);
    assert_runs(layout, 3);
}

fn a_member_is_removed(layout: &Layout) {
    edit(|topology| topology["policy"]["allowEvenVoters"] = true.into());
    keep_members(&["h1", "h2"]);
    apply("", 0);
    await_health(1);
    assert_eq!(voters(1), [1, 2]);
    assert_is_down(layout, 3);
    assert_boots_only(layout, &[3], &[]);
}

/// What people do around a compose project, and what must then be refused.
pub(crate) fn surroundings(layout: &Layout) {
    operator::adopt();
    println!("== a restart keeps its container");
    let id = "docker ps -qf label=com.docker.compose.service=etcd";
    let (container, pid) = (run(2, id), process(2));
    run(2, &format!("docker cp /etc/hostname $({id}):/notes"));
    apply("--restart h2", 0);
    assert!(run(2, id) == container && process(2) != pid);
    operator::plan("--replace h2 --refresh", 0).mentions(&["W0581", "/notes"]);

    println!("== a container of `compose run` is left");
    run(2, "cd /opt/etcd && docker compose run --no-deps --entrypoint etcd etcd --version");
    let pid = process(2);
    apply("--restart h2", 0);
    assert_ne!(process(2), pid);
    // Without a restart policy, only its label tells this container from the service's.
    run(2, &format!("cd /opt/etcd && docker update --restart no $({id}) && docker compose stop"));
    run(2, "cd /opt/etcd && docker stop $(docker compose run --detach etcd)");
    apply("--restart h2", 0);
    assert_eq!(run(2, id), run(2, &format!("{id} -f label=com.docker.compose.oneoff=False")));
    run(2, &format!("docker update --restart always $({id})"));
    run(2, "docker rm $(docker ps -aqf label=com.docker.compose.oneoff=True)");

    println!("== a user who cannot read the key");
    run(2, &format!("sed -i.old '0,/restart: always/s//&\\n    user: \"1001\"/' {}", layout.file));
    apply("--replace h2", 3).mentions(&["server.key", "the container's user"]);
    run(2, &format!("mv {0}.old {0}", layout.file));

    println!("== a unit runs a script that starts the project");
    bed::write(1, "/usr/local/bin/stack", "#!/bin/sh\ncd /opt/etcd\ndocker compose up -d\n");
    let unit = "[Service]\nExecStart=/usr/local/bin/stack\n[Install]\nWantedBy=multi-user.target\n";
    bed::write(1, "/etc/systemd/system/stack.service", unit);
    run(1, "systemctl enable stack");
    apply(copies::DESTROY, 3).mentions(&["stack.service may start etcd"]);

    println!("== a copy of a project that is down");
    run(
        3,
        "cd /opt/etcd && docker compose down && mkdir /opt/backup && cp -a /opt/etcd /opt/backup",
    );
    await_health(1);
    let refused = operator::Run::start(&format!("apply -f {TOPOLOGY} --yes --restart h3")).finish();
    refused.mentions(&["two copies", "/opt/backup/etcd/data"]);
    assert_eq!(processes(3), [0; 0]);
    operator::edit_member(3, |h3| h3["host"]["dataDir"] = layout.data_dir.into());
    apply("--restart h3", 0);
    run(3, &format!("test /proc/{}/root/etcd-data -ef {}", process(3), layout.data_dir));
}
