//! A change that makes its member crash or reject writes stops at that member.

use std::path::PathBuf;

use serde_json::Value;
use support::Program;

use crate::desk::Desk;
use crate::runs::pids;

const APPLY: &str = "apply -f sandbox/next.yaml --yes";

fn members_folder(desk: &Desk) -> PathBuf {
    desk.folder.path().join("sandbox/members")
}

/// How many members have lost the process that they had `before`.
fn restarted(desk: &Desk, before: &[String]) -> usize {
    let now = pids(&members_folder(desk));
    before.iter().filter(|pid| !now.contains(pid)).count()
}

/// Applies the original file, and returns the members that the result names as rejecting writes.
fn rejecting(desk: &Desk, flags: &str) -> Vec<Value> {
    let line = format!("apply -f sandbox/topology.yaml --yes --format json {flags}");
    let output = desk.command(line.trim_end()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let result: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(result["cluster"]["takesWrites"], true);
    result["cluster"]["membersRejectingWrites"].as_array().unwrap().clone()
}

#[test]
fn rejected_writes_stop_each_retry_but_not_the_revert() {
    for program in Program::all() {
        let desk = Desk::with_sandbox(&program);
        let before = pids(&members_folder(&desk));
        desk.edit("topology.yaml", "next.yaml", |file| {
            file["host"]["env"]["ETCD_MAX_REQUEST_BYTES"] = "1200".into();
            file["policy"]["minHealthyTime"] = "0s".into();
        });

        for _ in 0..2 {
            let told = desk.run(APPLY, 5);
            assert!(told.contains("E0457") && told.contains("request is too large"), "{told}");
            assert!(told.contains("Stopped after 1 of 4 steps"), "{told}");
        }
        assert_eq!(rejecting(&desk, "--defragment all").len(), 1);
        assert_eq!(rejecting(&desk, "").len(), 0);
        assert_eq!(restarted(&desk, &before), 1);
    }
}

#[test]
#[ignore = "long"]
fn a_crash_in_staging_holds_production_back() {
    let program = Program::all().pop().unwrap();
    let desks = [(); 2].map(|()| Desk::with_sandbox(&program));
    let before = desks.each_ref().map(|desk| pids(&members_folder(desk)));
    let crash = r#"(sleep 2; kill -KILL $(cat "members/$ETCDPLAN_MEMBER/$ETCDPLAN_HOST/etcd.pid")) >/dev/null 2>&1 &"#;
    for desk in &desks {
        desk.edit("topology.yaml", "next.yaml", |file| {
            file["host"]["env"]["ETCD_MAX_WALS"] = "7".into();
            file["hooks"]["afterStart"] = vec!["sh", "-c", crash].into();
            file["policy"]["minHealthyTime"] = "5m".into();
        });
    }

    let [staging, production] = &desks;
    let second_file = production.folder.path().join("sandbox/next.yaml");
    let told = staging.run(&format!("{APPLY} -f {}", second_file.display()), 5);
    assert!(told.contains("E0456"), "{told}");
    assert_eq!([restarted(staging, &before[0]), restarted(production, &before[1])], [1, 0]);

    let canary =
        told.split("--restart").nth(1).unwrap().split([' ', '`', '\n']).find(|it| !it.is_empty());
    staging.run(&format!("apply -f sandbox/topology.yaml --yes --restart {}", canary.unwrap()), 0);
    staging.run("plan -f sandbox/topology.yaml --detailed-exitcode", 0);
}

#[test]
#[ignore = "long"]
fn the_watch_counts_towards_no_timeout_and_changes_no_id() {
    let desk = Desk::with_sandbox(&Program::all().pop().unwrap());
    desk.edit("topology.yaml", "next.yaml", |file| file["policy"]["minHealthyTime"] = "65s".into());
    let id = |file: &str| {
        let plan =
            desk.run(&format!("plan -f sandbox/{file}.yaml --restart infra1 --format json"), 0);
        plan.lines().find(|line| line.contains("\"changeID\"")).unwrap().to_owned()
    };
    assert_eq!(id("next"), id("topology"));

    desk.run("plan -f sandbox/next.yaml --restart infra1 -o plan.json", 0);
    let told = desk.run("apply plan.json --yes --timeout 1m --step-timeout 1m", 0);
    assert!(told.contains("watching infra1 for 1m 5s") && told.contains("s left"), "{told}");
}

#[test]
#[ignore = "long"]
fn the_example_hook_catches_a_limit_that_only_the_application_reaches() {
    let program = Program::all().pop().unwrap();
    let desk = Desk::with_sandbox(&program);
    let before = pids(&members_folder(&desk));
    let path = format!("PATH={}:/usr/bin:/bin", program.path("").display());
    let hook = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/hooks/check-client");
    let apply = |limit: &str, code| {
        desk.edit("topology.yaml", "next.yaml", |file| {
            file["host"]["env"]["ETCD_MAX_REQUEST_BYTES"] = limit.into();
            file["hooks"]["afterStart"] =
                vec!["env", &path, hook, "/myapp/canary", "1000000"].into();
        });
        desk.run(APPLY, code)
    };

    for _ in 0..2 {
        let told = apply("900000", 5);
        assert!(told.contains("E0438") && told.contains("request is too large"), "{told}");
        assert_eq!(restarted(&desk, &before), 1);
    }
    apply("2000000", 0);
    assert_eq!(restarted(&desk, &before), 3);
}
