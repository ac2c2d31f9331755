//! A start of the `process` driver is verified against the plan.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use support::Program;

use crate::desk::Desk;

#[test]
fn a_wrapper_that_keeps_a_removed_setting_stops_the_run() {
    let desk = Desk::new(&Program::all().pop().unwrap());
    desk.start_sandbox(1);
    let wrapper = desk.folder.path().join("etcd");
    let wrap = |assignment: &str| {
        let script = format!("#!/bin/sh\n{assignment} exec {} \"$@\"\n", desk.etcd.display());
        fs::write(&wrapper, script).unwrap();
        fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755)).unwrap();
    };
    desk.edit("topology.yaml", "without.yaml", |file| {
        file["driver"]["process"]["etcd"] = wrapper.to_str().unwrap().into();
    });
    desk.edit("without.yaml", "with.yaml", |file| {
        file["host"]["env"]["ETCD_MAX_WALS"] = "7".into();
    });
    let apply = |file: &str, code| {
        desk.run(&format!("apply -f sandbox/{file}.yaml --yes --allow-outage"), code)
    };

    wrap("ETCD_MAX_WALS=7");
    apply("with", 0);
    let stopped = apply("without", 5);
    assert!(stopped.contains("[E0518]") && stopped.contains("it runs with `7`"), "{stopped}");
    wrap("");
    apply("without", 0);
    desk.run("plan -f sandbox/without.yaml --detailed-exitcode", 0);
}

#[test]
fn an_only_voter_that_does_not_start_again_stops_the_run_with_its_log() {
    let desk = Desk::new(&Program::all().pop().unwrap());
    desk.start_sandbox(1);
    desk.edit("topology.yaml", "bad.yaml", |file| {
        file["policy"]["allowOutage"] = true.into();
        file["host"]["env"]["ETCD_LOG_OUTPUTS"] = "/no/such/directory/etcd.log".into();
    });
    let stopped = desk.run("apply -f sandbox/bad.yaml --yes", 5);
    assert!(stopped.contains("no such file") && !stopped.contains("waited for"), "{stopped}");
}
