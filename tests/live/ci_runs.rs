//! The commit and the CI run in the record of the last apply.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};
use support::Program;

use crate::changes::Stage;

const GITHUB: [(&str, &str); 4] = [
    ("GITHUB_SERVER_URL", "https://github.example"),
    ("GITHUB_REPOSITORY", "ops/etcd"),
    ("GITHUB_RUN_ID", "42"),
    ("GITHUB_SHA", "1111111111111111111111111111111111111111"),
];
const RUN: &str = "https://github.example/ops/etcd/actions/runs/42";
const JOB: &str = "https://gitlab.example/ops/etcd/-/jobs/7";
const RESTART: &str = "-f test.yaml --restart all --allow-outage";

/// Commits the topology file, and returns the id of the commit.
fn commit(stage: &Stage) -> String {
    let script = "git init -q && git add test.yaml && \
                  git -c user.name=a -c user.email=a@example.invalid commit -qm change && git rev-parse HEAD";
    let output = Command::new("sh").args(["-c", script]).current_dir(&stage.folder).output();
    let output = output.unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// Runs `apply` with only these CI variables, and returns what `status` then says about its CI run.
fn apply(stage: &Stage, arguments: &str, variables: &[(&str, &str)]) -> Value {
    let mut apply = stage.command(&format!("apply {arguments} --yes"));
    apply.env_remove("GITHUB_RUN_ID").env_remove("CI_JOB_URL").envs(variables.iter().copied());
    let output = apply.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    last_apply(stage)["ci"].clone()
}

fn last_apply(stage: &Stage) -> Value {
    let output = stage.command("status -f test.yaml --format json").output().unwrap();
    serde_json::from_slice::<Value>(&output.stdout).unwrap()["lastApply"].clone()
}

#[test]
fn the_record_names_the_run_and_the_commit_that_was_applied() {
    let stage = Stage::new(&Program::all()[0], "m2");
    let edit = |comment: &str| {
        let path = stage.folder.path().join("test.yaml");
        fs::write(&path, fs::read_to_string(&path).unwrap() + comment).unwrap();
    };

    let head = commit(&stage);
    assert_eq!(apply(&stage, RESTART, &GITHUB), json!({ "runURL": RUN, "commit": head }));
    let told = stage.run("status -f test.yaml", 0);
    assert!(told.contains(RUN) && told.contains(&head), "{told}");

    edit("# not committed\n");
    assert_eq!(apply(&stage, RESTART, &[("CI_JOB_URL", JOB)]), json!({ "runURL": JOB }));

    stage.run(&format!("plan {RESTART} -o plan.json"), 0);
    edit("# newer than the plan\n");
    commit(&stage);
    assert_eq!(apply(&stage, "plan.json", &GITHUB), json!({ "runURL": RUN }));

    assert_eq!(apply(&stage, RESTART, &[]), Value::Null);
    assert!(!stage.run("status -f test.yaml", 0).contains("CI run"));
}

#[test]
fn a_recorded_run_is_shown_as_text() {
    let servers = support::Servers::start(&Program::all()[0], 1, None, &[]);
    let stage = Stage { servers, folder: tempfile::tempdir().unwrap() };
    stage.write("m1");
    let record = |value: &Value| {
        stage.servers.etcdctl(&["put", "etcdplan/last-apply", &value.to_string()]);
    };

    let mut value = json!({ "planID": "abc", "by": "alice", "raftIndex": 1, "finished": true });
    record(&value);
    assert_eq!(last_apply(&stage), json!({ "planID": "abc", "by": "alice", "finished": true }));

    value["finished"] = false.into();
    value["ci"] = json!({ "runURL": "a\u{1b}[2Jb", "commit": "c`d\ne" });
    record(&value);
    let told = stage.run("status -f test.yaml", 0);
    let expected = r"CI run of the last apply: `a\u{1b}[2Jb`, commit `c\u{60}d\u{a}e`.";
    assert!(told.contains(expected), "{told}");
}
