//! A changed secret reaches every member, and no output or key.

use std::process::Command;

use support::Program;

use crate::desk::Desk;
use crate::reverts::count_with;
use crate::runs::pids;

const APPLY: &str = "apply -f sandbox/next.yaml --yes";

fn set(desk: &Desk, value: &str) {
    desk.edit("topology.yaml", "next.yaml", |file| {
        file["host"]["env"]["OTLP_HEADERS"] = value.into();
        file["policy"]["minHealthyTime"] = "0s".into();
    });
}

fn etcdctl(desk: &Desk, arguments: &[&str]) -> String {
    let mut etcdctl = Command::new(desk.etcd.with_file_name("etcdctl"));
    let ran = etcdctl.args(["--endpoints", &desk.client_url(0)]).args(arguments).output().unwrap();
    assert!(ran.status.success(), "{ran:?}");
    String::from_utf8(ran.stdout).unwrap()
}

fn record(desk: &Desk) -> String {
    etcdctl(desk, &["get", "etcdplan/last-apply", "--print-value-only"])
}

#[test]
#[ignore = "long"]
fn a_secret_that_changes_during_an_unfinished_apply_reaches_every_member() {
    let desk = Desk::with_sandbox(&Program::all().pop().unwrap());
    set(&desk, "hunter2");
    let begun = desk.run(&format!("{APPLY} --until 1"), 0) + &record(&desk);
    set(&desk, "hunter3");
    let told = begun + &desk.run(APPLY, 0) + &record(&desk);

    assert!(!told.contains("hunter"), "{told}");
    assert_eq!(count_with(&desk, "OTLP_HEADERS=hunter3"), 3);
    desk.run("plan -f sandbox/next.yaml --detailed-exitcode", 0);
}

#[test]
fn a_record_from_before_digests_is_replaced_without_a_restart() {
    let desk = Desk::new(&Program::all().pop().unwrap());
    desk.start_sandbox(1);
    set(&desk, "hunter2");
    let apply = format!("{APPLY} --allow-outage");
    desk.run(&apply, 0);
    let (recorded, members) = (record(&desk), desk.folder.path().join("sandbox/members"));
    let (before, rest) = recorded.split_once("(withheld:").unwrap();
    let (after, running) = (rest.split_once(')').unwrap().1, pids(&members));

    for old in ["(withheld)", "hunter2"] {
        etcdctl(&desk, &["put", "etcdplan/last-apply", &format!("{before}{old}{after}")]);
        let told = desk.run(&apply, 0) + &record(&desk);
        assert!(told.contains("(withheld:") && !told.contains("hunter2"), "{told}");
        assert_eq!(pids(&members), running);
        desk.run("plan -f sandbox/next.yaml --detailed-exitcode", 0);
    }
}
