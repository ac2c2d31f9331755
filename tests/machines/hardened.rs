//! All kinds of change on hardened hosts, through an operator's own configuration of ssh. The user edits only the
//! topology file.

use std::fs;
use std::process::Command;

use crate::bed::{self, address, cut, folder, succeed};
use crate::cluster::{await_health, etcdctl, process, quota, status};
use crate::layouts::{Layout, RAISED_QUOTA};
use crate::logins::{self, Master, PASSWORD};
use crate::operator::{self, TOPOLOGY, apply, assert_no_changes, desk, etcdplan, plan};
use crate::writers::Writers;
use crate::{moves, returning};

/// The hosts of the members h1, h2 and h3 after the move.
const HOSTS: [usize; 3] = [1, 5, 3];

pub(crate) fn run(layout: &Layout) {
    let writers = Writers::start();
    let master = the_cluster_is_adopted();
    a_member_is_replaced();
    returning::a_removed_host_joins_again(layout, 3, 4);
    a_member_moves(layout);
    a_setting_changes();
    a_stopped_member_starts();
    the_members_get_host_names();
    assert_no_changes();
    writers.verify(&HOSTS);
    two_of_three_are_lost();
    assert!(master.is_open());
    logins::assert_password_is_nowhere(&[1, 2, 4]);
}

/// Only a master that the operator has opened leads to h1.
fn the_cluster_is_adopted() -> Master {
    let (master, long) = (Master::open(1), folder().join("t".repeat(45)));
    let known = folder().join("ssh/new_hosts");
    let config = logins::ssh_config(&format!(
        "Host {}\nControlMaster auto\nControlPath {}\nPubkeyAuthentication no\n\
         Host *\nRemoteCommand tmux attach\nRequestTTY yes\nLocalForward 12379 127.0.0.1:2379\n\
         ExitOnForwardFailure yes\nStrictHostKeyChecking accept-new\nUserKnownHostsFile {}",
        address(1),
        master.socket.display(),
        known.display()
    ));
    fs::create_dir(&long).unwrap();
    operator::export("TMPDIR", long.to_str().unwrap());
    operator::export("ETCDPLAN_SUDO_PASSWORD", PASSWORD);
    operator::adopt_with(&config);
    operator::upload_whole_program();
    crate::game_day::assert_hosts_are_well();
    assert_no_changes();
    master
}

fn a_member_is_replaced() {
    operator::replace(3, 4);
    apply("", 0).mentions(&["companion.service will stop or restart with etcd.service"]);
}

fn a_member_moves(layout: &Layout) {
    let id = status(2).id;
    moves::send(2, 5);
    operator::edit_member(2, |member| member["host"]["dataDir"] = "/data/etcd".into());
    plan("--refresh", 3).mentions(&["may not write to /data/etcd", "StateDirectory"]);
    moves::send(2, 5);
    apply("", 3).mentions(&["sudo would write the data of h2 to its I/O log"]);
    for host in [2, 5] {
        bed::run(host, "echo 'Defaults:ops !log_input, !log_output' >/etc/sudoers.d/quiet");
    }
    apply("--refresh", 0);
    for host in [2, 5] {
        bed::run(host, "rm /etc/sudoers.d/quiet");
    }
    assert_eq!(status(5).id, id);
    bed::run(2, &format!("test -s {}/member.moved-away/snap/db", layout.data_dir));
}

fn a_setting_changes() {
    operator::set_variable("ETCD_QUOTA_BACKEND_BYTES", &RAISED_QUOTA.to_string());
    apply("--refresh", 0);
    assert_eq!(HOSTS.map(quota), [RAISED_QUOTA; 3]);
}

/// Its key is at its path only while it runs.
fn a_stopped_member_starts() {
    bed::run(3, "systemctl stop etcd; mv /etc/etcd/server.key /root");
    bed::wait_for("the others to miss it", || plan("", 0).all.contains("h3 is dead").then_some(()));
    plan("--restart h3 --refresh", 3)
        .mentions(&["/etc/etcd/server.key is missing", "readable by root"]);
    bed::run(3, "mv /root/server.key /etc/etcd");
    apply("--restart h3", 0);
    await_health(3);
}

/// Each host resolves its own name to a loopback address.
fn the_members_get_host_names() {
    let names = (1..=5).map(|host| format!("{} h{host}\n", address(host)));
    fs::write(folder().join("names"), names.collect::<Vec<_>>().concat()).unwrap();
    // This process has a mount namespace of its own.
    succeed(Command::new("mount").arg("--bind").arg(folder().join("names")).arg("/etc/hosts"));
    let listeners = || HOSTS.map(|host| bed::run(host, "ss -Hltn | awk '{ print $4 }' | sort"));
    let (before, processes) = (listeners(), HOSTS.map(process));
    let mut file = fs::read_to_string(desk().join(TOPOLOGY)).unwrap();
    for host in HOSTS {
        file = file.replace(&format!("//{}:", address(host)), &format!("//h{host}:"));
    }
    fs::write(desk().join(TOPOLOGY), file.replace("data: copy", "data: auto")).unwrap();
    // Its master is configured for this address.
    operator::edit_member(1, |member| member["host"]["address"] = address(1).into());
    assert!(!apply("", 0).all.contains("0.0.0.0"));
    assert!(HOSTS.map(process).iter().zip(processes).all(|(now, before)| *now != before));
    assert_eq!(listeners(), before);
}

/// The restored data must belong to a user who exists only while the unit runs.
fn two_of_three_are_lost() {
    etcdctl(1, &["put", "last", "write"]).unwrap();
    cut(3);
    cut(5);
    bed::run(1, "systemctl stop etcd");
    etcdplan(&format!("status -f {TOPOLOGY} --hosts"), 1).mentions(&[
        // The cell is wrapped.
        "h1 10.77.0.11 etcd.service, etcd",
        "is down h3 h3 not seen",
        "seen: 1, with a running etcd: 0",
    ]);
    operator::edit(|topology| {
        topology["members"].as_sequence_mut().unwrap().retain(|member| member["name"] == "h1");
    });
    etcdplan(&format!("recover -f {TOPOLOGY} --lost h2 --lost h3 -o lost.json"), 0);
    etcdplan("apply lost.json --yes --confirm-lost h2 --confirm-lost h3", 0);
    assert_eq!(etcdctl(1, &["get", "last"]).unwrap()["count"], 1);
    etcdctl(1, &["put", "first", "write"]).unwrap();
}
