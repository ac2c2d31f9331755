//! Recoveries with hosts that are off, with a log on a disk of its own, and with supervisors that start etcd on
//! empty directories.

use crate::bed::{self, cut, power_on, run, wait_for};
use crate::cluster::{await_health, confirm_lost, processes, voters};
use crate::layouts::Layout;
use crate::operator::{self, TOPOLOGY, apply, edit_member, etcdplan};
use crate::pace::Pace;
use crate::recovery::{assert_has, name_the_cluster, put};

pub(crate) fn story(layout: &Layout) {
    operator::adopt();
    put("first");
    edit_member(1, |member| member["host"]["walDir"] = "/fast/wal/".into());
    apply("--replace h1", 0);
    edit_member(1, |member| drop(member.as_mapping_mut().unwrap().remove("host")));
    hosts_that_are_off_join_later(layout);
    a_second_recovery_finds_the_data_of_the_first(layout);
    a_roll_back_does_without_a_minority(layout);
}

/// The survivor runs on, and the file stays as it is.
fn hosts_that_are_off_join_later(layout: &Layout) {
    println!("== hosts that are off join later");
    let recover = &format!("--lost h2 --lost h3 {}", confirm_lost(&[2, 3]));
    for host in [2, 3] {
        run(host, "systemctl disable etcd");
        cut(host);
    }
    let status = wait_for("the loss", || {
        let status = operator::Run::start(&format!("status -f {TOPOLOGY}")).finish();
        status.all.contains("quorum").then_some(status)
    });
    status.mentions(&["etcdplan recover"]);
    let recovered = apply(recover, 5);
    recovered.mentions(&["repair each lost host", "stop h1", "fewer members than the file"]);
    name_the_cluster(&recovered.all);
    // The lost hosts are still in the file.
    apply(recover, 3).mentions(&["nothing to recover", "`h2` does not join"]);
    assert_eq!(voters(1), [1]);
    run(1, "ls /fast/wal/*.wal /fast/wal.*/*.wal");
    for host in [2, 3] {
        power_on(host);
        run(host, &format!("cd {}; mv member member.old", layout.data_dir));
    }
    apply("", 0);
    assert_has(&["first"]);
}

/// The units of the lost members stay enabled.
fn a_second_recovery_finds_the_data_of_the_first(layout: &Layout) {
    println!("== a second recovery");
    put("second");
    for host in [2, 3] {
        run(host, &format!("systemctl stop etcd; rm -r {}/member", layout.data_dir));
    }
    run(1, "systemctl stop etcd");
    let recover = format!("recover -f {TOPOLOGY} --lost h2 --lost h3 -o again.json");
    etcdplan(&recover, 0).mentions(&["stop h2", "stop h3"]);
    name_the_cluster(&Pace::Interrupted.apply("again.json", "", &[1, 2, 3]).all);
    assert_has(&["first", "second"]);
}

fn a_roll_back_does_without_a_minority(layout: &Layout) {
    println!("== a rollback without a minority");
    let backup = etcdplan(&format!("backup -f {TOPOLOGY} backups"), 0).stdout;
    put("mistake");
    cut(3);
    await_health(1);
    operator::replace(3, 4);
    let recover =
        format!("recover -f {TOPOLOGY} --backup {} --allow-outage -o back.json", backup.trim());
    etcdplan(&recover, 3).mentions(&["--lost h3"]);
    etcdplan(&format!("{recover} --lost h3"), 0);
    let id = operator::topology()["cluster"]["id"].as_str().unwrap().to_owned();
    let aside = format!("{}/member.{id}", layout.data_dir);
    run(2, &format!("mkdir -p {aside}/snap"));
    etcdplan("apply back.json --yes", 64).mentions(&["--confirm-lost h3"]);
    name_the_cluster(&etcdplan("apply back.json --yes --confirm-lost h3", 0).all);
    run(2, &format!("ls {aside}/snap/db {aside}.old-*/snap"));
    assert_has(&["first", "second"]);
}

/// The survivor runs on, and does not list the member whose data is on the spare host.
pub(crate) fn with_a_former_member(_: &Layout) {
    operator::adopt();
    put("first");
    // Some units restart a removed member every 10 s, and `recover` rightly refuses while it runs.
    bed::write(2, "/etc/systemd/system/etcd.service.d/slow.conf", "[Service]\nRestartSec=1h\n");
    cut(2);
    operator::replace(2, 4);
    let plan = || operator::Run::start(&format!("plan -f {TOPOLOGY}")).finish();
    wait_for("its death", || plan().all.contains("voter, dead").then_some(()));
    apply("", 0);
    power_on(2);
    wait_for("its etcd to give up", || {
        let log = run(2, "journalctl -b -u etcd");
        (log.contains("permanently removed") && processes(2).is_empty()).then_some(())
    });
    cut(3);
    cut(4);
    operator::replace(3, 2);
    operator::replace(4, 5);
    let recover = format!("recover -f {TOPOLOGY} --lost h3 --lost h4 -o former.json");
    etcdplan(&recover, 0).mentions(&["a former member's data", "voter, lost"]);
    let confirmed = "--confirm-lost h3 --confirm-lost h4";
    etcdplan("apply former.json --yes", 64).mentions(&[confirmed]);
    let applied = etcdplan(&format!("apply former.json --yes {confirmed}"), 0);
    applied.mentions(&["Never start etcd on h3, h4"]);
    assert_has(&["first"]);
}
