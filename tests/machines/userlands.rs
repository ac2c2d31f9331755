//! The main kinds of change, on hosts with the shell, the tools and the sudo of another distribution.

use std::process::Command;

use crate::bed::{self, address, cut, folder, succeed};
use crate::cluster::{etcdctl, quota, status, voters};
use crate::game_day::assert_hosts_are_well;
use crate::layouts::{Layout, RAISED_QUOTA, RED_HAT};
use crate::logins::PASSWORD;
use crate::moves;
use crate::operator::{self, TOPOLOGY, apply, assert_no_changes, etcdplan};
use crate::writers::Writers;

/// The hosts of the members h1, h2 and h4 after the move.
const HOSTS: [usize; 3] = [1, 5, 4];

pub(crate) fn run(layout: &Layout) {
    a_login_gets_the_userland(layout);
    let writers = Writers::start();
    let log = moves::give_the_log_a_directory(layout, 2);
    operator::export("ETCDPLAN_SUDO_PASSWORD", PASSWORD);
    operator::adopt();
    operator::upload_whole_program();
    assert_hosts_are_well();
    a_member_is_replaced();
    a_member_moves(layout, &log);
    a_setting_changes();
    assert_no_changes();
    writers.verify(&HOSTS);
    two_of_three_are_lost();
}

/// Otherwise a fault in the layout would let the trial pass on Debian's programs.
fn a_login_gets_the_userland(layout: &Layout) {
    let script = r#"echo "bash $BASH_VERSION TMOUT=$TMOUT PATH=$PATH."; dd --version; sudo -V | sed -n 1p
for folder in /tmp /home/ops; do findmnt -no OPTIONS -T $folder | grep -o noexec; done | xargs"#;
    let [password, script] = [PASSWORD, script].map(shell_words::quote);
    let mut ssh = Command::new("ssh");
    ssh.arg("-F").arg(folder().join("ssh/config")).arg(address(1));
    let found = succeed(ssh.arg(format!("echo {password} | sudo -S sh -c {script} 2>&1")));
    let signs: &[&str] = if *layout == RED_HAT {
        &["bash 4.4", "TMOUT=1 PATH=/sbin:/bin:/usr/sbin:/usr/bin.", "8.31", "noexec noexec"]
    } else {
        &["uutils", "sudo-rs"]
    };
    assert!(signs.iter().all(|sign| found.contains(sign)), "{found}");
}

fn a_member_is_replaced() {
    operator::replace(3, 4);
    apply("", 0);
    assert_eq!(voters(1), [1, 2, 4]);
}

fn a_member_moves(layout: &Layout, log: &str) {
    let id = status(2).id;
    moves::send(2, 5);
    apply("", 0);
    moves::assert_has_moved(layout, id, [2, 5], Some(log));
}

fn a_setting_changes() {
    operator::set_variable("ETCD_QUOTA_BACKEND_BYTES", &RAISED_QUOTA.to_string());
    apply("", 0);
    assert_eq!(HOSTS.map(quota), [RAISED_QUOTA; 3]);
}

/// The host has no etcdplan, so one is uploaded and run there.
fn two_of_three_are_lost() {
    etcdctl(1, &["put", "last", "write"]).unwrap();
    cut(4);
    cut(5);
    bed::run(1, "systemctl stop etcd");
    operator::edit(|topology| {
        topology["members"].as_sequence_mut().unwrap().retain(|member| member["name"] == "h1");
    });
    etcdplan(&format!("recover -f {TOPOLOGY} --lost h2 --lost h4 -o lost.json"), 0);
    etcdplan("apply lost.json --yes --confirm-lost h2 --confirm-lost h4", 0);
    assert_eq!(etcdctl(1, &["get", "last"]).unwrap()["count"], 1);
    etcdctl(1, &["put", "first", "write"]).unwrap();
}
