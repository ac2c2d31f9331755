//! Members that are down are started without a quorum, or replaced without the loss of their data.

use crate::bed::{address, renumber, run};
use crate::cluster::{etcdctl, process, voters};
use crate::layouts::Layout;
use crate::operator::{self, apply, plan};
use crate::{hints, recovery};

pub(crate) fn story(layout: &Layout) {
    operator::adopt();
    println!("== a majority is stopped");
    let running = process(1);
    run(2, "systemctl stop etcd");
    run(3, "systemctl stop etcd");
    apply("--restart all", 0).mentions(&["h1 is running, and is not restarted"]);
    assert_eq!(process(1), running);

    println!("== all are stopped, and one is disabled");
    for host in 1..=3 {
        run(host, "systemctl stop etcd");
    }
    run(3, "systemctl disable etcd");
    apply("--restart all", 3).mentions(&["disabled", "etcdplan recover"]);
    run(3, "systemctl enable etcd");
    apply("", 1).mentions(&["start the stopped members", "etcdplan apply -f"]);
    plan("--restart all", 1).mentions(&["uploads the helper", "etcdplan apply -f"]);
    apply("--restart all", 0);

    println!("== a stopped member is replaced");
    run(3, "systemctl stop etcd");
    apply("--replace h3", 0).mentions(&["renamed"]);
    run(3, &format!("test -s {}/member.*/snap/db", layout.data_dir));
    assert_eq!(voters(3), [1, 2, 3]);
}

/// All hosts get new addresses and keep their old settings. Following `doctor` brings the cluster back.
pub(crate) fn new_subnet(_: &Layout) {
    operator::adopt();
    recovery::put("before");
    for host in 1..=3 {
        run(host, "systemctl stop etcd");
    }
    renumber(&[1, 2, 3]);
    for host in 1..=3 {
        run(host, "! systemctl start etcd");
        operator::edit_member(host, |member| member["host"]["address"] = address(host).into());
    }

    let doctor = operator::etcdplan("doctor -f bed.yaml --hosts --window 1s", 1);
    assert!(!doctor.all.contains("firewall"));
    hints::follow(&doctor, None);
    assert_eq!(etcdctl(3, &["get", "key/before"]).unwrap()["count"], 1);
}
