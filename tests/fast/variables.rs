//! The environment variables that the program reads, and those that it passes to the operator's programs.

use std::fs;
use std::time::Duration;

use etcdplan::internal::{
    Hook, HookCall, HostOperations, Job, Machines, Plan, PrepareInputs, Text,
};
use serde_json::json;

use crate::machines::block_on;
use crate::plans::inputs;
use crate::sessions::{desk, run};
use crate::stored_texts::{UNREACHABLE_CLUSTER, rerun_apply_job};

const STATUS: &str = "etcdplan status --endpoints https://127.0.0.1:1";
const LOGIN: &str = "etcdplan status --endpoints http://127.0.0.1:1 --user root";
const APPLY_ON_TERMINAL: &str = "script -qec 'etcdplan apply plan.json' /dev/null <answer";
const RECOVER_OVER_SSH: &str = "PATH=$PWD:$PATH etcdplan recover -f ssh.yaml";

/// The variables that belong to no flag: an assignment, a command, and a text that it prints only with the assignment.
const EFFECTS: [(&str, &str, &str); 13] = [
    ("CI=true", APPLY_ON_TERMINAL, "cannot ask for confirmation"),
    ("ETCDCTL_CACERT=missing.crt", STATUS, "cannot use `missing.crt`"),
    ("ETCDCTL_CERT=client.crt", STATUS, "the client key is missing"),
    ("ETCDCTL_ENDPOINTS=127.0.0.1:1", "etcdplan status", "http://127.0.0.1:1"),
    ("ETCDCTL_KEY=client.key", STATUS, "the client certificate is missing"),
    ("ETCDCTL_PASSWORD=planted", LOGIN, "no member of the cluster answers"),
    ("ETCDCTL_USER=alice", STATUS, "no password for user `alice`"),
    ("ETCDPLAN_FILE=ssh.yaml", "etcdplan validate", "ssh.yaml: valid"),
    ("ETCDPLAN_LOG=loud", "etcdplan show", "invalid value `loud`"),
    ("ETCDPLAN_PASSWORD=planted", LOGIN, "no member of the cluster answers"),
    ("ETCDPLAN_STATE_DIR=$PWD/elsewhere", "etcdplan show", "/elsewhere"),
    ("ETCDPLAN_SUDO_PASSWORD='one\ntwo'", RECOVER_OVER_SSH, "has more than one line"),
    ("XDG_STATE_HOME=$PWD/elsewhere", "etcdplan show", "/elsewhere/etcdplan"),
];

/// Stands in for `ssh` to a host on which sudo needs a password.
const SSH: &str = r#"#!/bin/sh
case " $* " in *" -G "*) echo 'stricthostkeychecking true'; exit;; esac
echo 'sudo: a password is required' >&2; exit 1
"#;

/// The variables that a hook receives, without `ETCDPLAN_`.
const GIVEN_TO_HOOKS: &str = "ACTION ASIDE_DIR BACKUP CLIENT_URLS CLUSTER CLUSTER_ID DATA DATA_DIR DEPARTING_HOSTS HOST \
    HOSTS MEMBER MEMBER_ID NEW_CLUSTER_ID PEER_HOST PEER_URLS PLAN_ID PREVIOUS_DATA_DIR PREVIOUS_HOST \
    PREVIOUS_PEER_URLS REVISION_BUMP SSH_OPTIONS STEP UNIT VERSION";

#[test]
fn variables_have_their_effect() {
    let desk = desk();
    let folder = desk.path();
    fs::write(folder.join("ssh.yaml"), format!("{UNREACHABLE_CLUSTER}driver: {{ kind: ssh }}\n"))
        .unwrap();
    fs::write(folder.join("ssh.txt"), SSH).unwrap();
    fs::write(folder.join("answer"), "no\n").unwrap();
    let setup = run(
        folder,
        "install ssh.txt ssh && etcdplan plan -f replace.yaml --live live.json -o plan.json",
    );
    assert!(setup.ends_with("exit code 0\n\n"), "{setup}");

    for (assignment, command, effect) in EFFECTS {
        let without = run(folder, command);
        assert!(!without.contains(effect), "{command}\n{without}");

        let with = run(folder, &format!("{assignment} {command}"));
        assert!(with.contains(effect), "{assignment} {command}\n{with}");
    }
}

/// The hook runs for the jobs of a recovery, which have the most variables, and with the inputs of `prepare`.
#[test]
fn a_hook_receives_its_variables() {
    let folder = tempfile::tempdir().unwrap();
    let mut restart = inputs("voters=(m1* m2 m3)", "m1 m2 m3 --restart m2");
    restart.topology.hooks =
        serde_json::from_value(json!({ "afterStart": ["sh", "-c", "env >>received"] })).unwrap();
    let plan = restart.document();
    let machines = Machines::new(&plan.topology, folder.path());

    let recovery = include_str!("../released/2985948c/plans/recovery-backup.json");
    for start in Job::all(&Plan::from_json(recovery).unwrap()) {
        let version = "3.6.0".parse().ok();
        let prepare = Some(PrepareInputs::default());
        let call = HookCall { hook: Hook::AfterStart, version, start, prepare };
        let (limit, mut ignore) = (Duration::from_secs(100), |_: Text| {});
        block_on(HostOperations::run_hook(&machines, &plan, &call, limit, &mut ignore)).unwrap();
    }

    let received = fs::read_to_string(folder.path().join("received")).unwrap();
    for name in GIVEN_TO_HOOKS.split(' ') {
        assert!(received.lines().any(|it| it.starts_with(&format!("ETCDPLAN_{name}="))), "{name}");
    }
}

#[test]
fn the_script_of_the_action_receives_the_token() {
    let folder = tempfile::tempdir().unwrap();
    rerun_apply_job(folder.path());
    assert_eq!(fs::read_to_string(folder.path().join("token")).unwrap(), "planted");
}
