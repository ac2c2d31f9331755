//! What happens between a plan and its apply, or between two parts of an apply.

use std::fs;
use std::process::{Command, Stdio};

use etcdplan::internal::{Health, LiveMember, Observation, Plan, Size};
use support::Program;
use tokio::time::Instant;

use crate::PATIENCE;
use crate::changes::Stage;

fn stage() -> Stage {
    Stage::new(&Program::all().pop().unwrap(), "m2 m3 m4")
}

/// The member, once it is healthy.
fn healthy(stage: &Stage, name: &str) -> LiveMember {
    let began = Instant::now();
    loop {
        let seen = Observation::from_json(&stage.run("observe -f test.yaml", 0)).unwrap();
        let member = seen.members.into_iter().find(|it| it.name.as_deref() == Some(name)).unwrap();
        if member.health == Health::Healthy && member.started_at.is_some() {
            return member;
        }
        assert!(began.elapsed() < PATIENCE, "{member:?}");
    }
}

/// Kills m2 and starts it with the same settings, as a service manager would.
fn crash(stage: &Stage) {
    let script = r#"pid=$(cat etcd.pid); cat /proc/$pid/environ >environ; kill -KILL $pid
        flock data/member/snap/db true
        mapfile -d '' settings <environ; env "${settings[@]}" "$0" >>etcd.log 2>&1 & echo $! >etcd.pid"#;
    let home = stage.folder.path().join("hosts/m2").join(stage.servers.address(2));
    let mut shell = Command::new("bash");
    shell.args(["-c", script]).arg(stage.servers.program.path("etcd")).current_dir(home);
    support::assert_succeeds(shell.stdin(Stdio::null()));
}

fn edit(stage: &Stage, from: &str, to: &str) {
    let file = stage.folder.path().join("test.yaml");
    fs::write(&file, fs::read_to_string(&file).unwrap().replace(from, to)).unwrap();
}

fn raise_quota(stage: &Stage) {
    edit(stage, "env: {", "env: { ETCD_QUOTA_BACKEND_BYTES: \"4294967296\",");
}

#[test]
#[ignore = "long"]
fn a_crash_is_not_the_planned_restart() {
    let stage = stage();
    raise_quota(&stage);
    stage.run("plan -f test.yaml --restart m2 -o plan.json", 0);
    crash(&stage);
    assert_eq!(healthy(&stage, "m2").quota, Some(Size(2 << 30)));
    stage.run("apply plan.json --yes", 0);
    assert_eq!(healthy(&stage, "m2").quota, Some(Size(4 << 30)));
    assert!(stage.run("apply plan.json --yes", 0).contains("Every step was already done"));
}

/// The number of the first step of this kind, in the plan that these flags give.
fn step(stage: &Stage, flags: &str, kind: &str) -> usize {
    let plan = stage.run(&format!("plan -f test.yaml --format json {flags}"), 0);
    let plan = Plan::from_json(&plan).unwrap();
    plan.steps.iter().find(|step| <&str>::from(&step.action.op) == kind).unwrap().number
}

fn apply_until(stage: &Stage, flags: &str, kind: &str) {
    let step = step(stage, flags, kind);
    stage.run(&format!("apply -f test.yaml --yes {flags} --until {step}"), 0);
}

#[test]
#[ignore = "long"]
fn an_interrupted_move_stays_a_move() {
    let stage = stage();
    let before = healthy(&stage, "m2");
    stage.write("m2@12/copy m3 m4");
    for kind in ["stop", "moveData"] {
        apply_until(&stage, "", kind);
        assert!(step(&stage, "--restart m3", "moveData") < step(&stage, "--restart m3", "restart"));
    }
    stage.run("apply -f test.yaml --yes", 0);
    let after = healthy(&stage, "m2");
    assert_eq!((after.id, after.peer_urls.to_string()), (before.id, stage.servers.peer_url(12)));
}

#[test]
#[ignore = "long"]
fn a_member_is_replaced_once_and_cleaned_up() {
    let stage = stage();
    apply_until(&stage, "--replace m2", "remove");
    assert!(step(&stage, "--restart m3", "wipe") < step(&stage, "--restart m3", "start"));
    assert_eq!(step(&stage, "", "wipe"), step(&stage, "--replace m2", "wipe"));
    apply_until(&stage, "--replace m2", "start");
    let learner = healthy(&stage, "m2");
    stage.run("apply -f test.yaml --yes --replace m2", 0);
    assert_eq!(healthy(&stage, "m2").id, learner.id);
    assert!(!stage.run("plan -f test.yaml --detailed-exitcode", 0).contains("[W042"));
}

#[test]
#[ignore = "long"]
fn a_restart_that_is_recorded_is_not_repeated() {
    let stage = stage();
    edit(&stage, "policy: {", "policy: { backupDir: backups,");
    let processes = || ["m2", "m3"].map(|name| healthy(&stage, name).started_at);
    let before = processes();
    apply_until(&stage, "--restart m2,m3", "restart");
    let half = processes();
    assert!(stage.run("plan -f test.yaml", 0).contains("was to be restarted"));
    stage.run("apply -f test.yaml --yes --restart m2,m3", 0);
    for ((before, half), after) in before.into_iter().zip(half).zip(processes()) {
        assert_ne!(before == half, half == after, "each restarts once");
    }
}

#[test]
#[ignore = "long"]
fn a_restart_by_hand_counts_in_the_next_run_unless_old_settings_show() {
    let stage = stage();
    edit(&stage, "driver:", "# driver:");
    let apply = "apply -f test.yaml --yes --restart m2 --step-timeout 2s";
    for code in [0, 5] {
        let told = stage.run(apply, 5);
        assert!(told.contains("no terminal to confirm this"), "{told}");
        // The outline lists only the settings that the script writes.
        assert!(told.contains("        ETCD_NAME=m2\n"), "{told}");
        assert!(!told.contains("        ETCD_INITIAL_CLUSTER"), "{told}");
        crash(&stage);
        healthy(&stage, "m2");
        stage.run(apply, code);
        if code == 0 {
            raise_quota(&stage);
        }
    }
}

#[test]
#[ignore = "long"]
fn a_move_continues_inside_its_outage() {
    let stage = Stage::new(&Program::all().pop().unwrap(), "m2 m3");
    let before = healthy(&stage, "m2");
    stage.write("m2@12/copy m3");
    apply_until(&stage, "--allow-outage", "stop");
    assert!(stage.run("plan -f test.yaml", 3).contains("[E0212]"));
    stage.run("apply -f test.yaml --yes --allow-outage", 0);
    assert_eq!(healthy(&stage, "m2").id, before.id);
}

#[test]
#[ignore = "long"]
fn a_new_member_that_has_failed_is_replaced_again() {
    let stage = stage();
    apply_until(&stage, "--replace m2", "start");
    let learner = healthy(&stage, "m2");
    stage.kill(&["m2"]);
    stage.run("apply -f test.yaml --yes --replace m2", 0);
    assert_ne!(healthy(&stage, "m2").id, learner.id);
}
