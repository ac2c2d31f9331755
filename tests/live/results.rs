//! `apply --format json`: one result on standard output, however the run ends.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead as _, BufReader, Read as _};
use std::net::TcpListener;
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};
use support::Program;

use crate::commands::raise_alarm;
use crate::desk::Desk;
use crate::doctor::fields;

const APPLY: &str = "apply --format json --yes";

fn start(desk: &Desk, arguments: &str) -> Child {
    let mut command = desk.command(&format!("{APPLY} {arguments}"));
    command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

/// All of standard output must be that result.
fn result(apply: Child, outcome: &str, code: i32) -> Value {
    let output = apply.wait_with_output().unwrap();
    let log = String::from_utf8_lossy(&output.stderr);
    let result: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!((&result["outcome"], &result["exitCode"]), (&json!(outcome), &json!(code)), "{log}");
    assert_eq!(output.status.code(), Some(code), "{log}");
    result
}

fn terminate(child: &Child) {
    support::assert_succeeds(Command::new("kill").arg(child.id().to_string()));
}

fn steps(result: &Value) -> [usize; 2] {
    ["stepsDone", "stepsLeft"].map(|list| result[list].as_array().unwrap().len())
}

#[tokio::test]
async fn every_ending_has_a_result() {
    let desk = Desk::with_sandbox(&Program::all().pop().unwrap());
    let apply = |arguments: &str, outcome, code| result(start(&desk, arguments), outcome, code);
    desk.replace("next.yaml", "infra3");

    let failed = apply("-f missing.yaml", "failed", 1);
    assert_eq!(failed["reason"], failed["findings"][0]["message"]);
    assert!(failed["planID"].is_null() && failed["cluster"].is_null(), "{failed}");

    let stale = apply(&format!("-f sandbox/next.yaml --expect {}", "0".repeat(32)), "stale", 4);
    let [0, all] = steps(&stale) else { panic!("{stale}") };
    assert_eq!(stale["cluster"]["takesWrites"], true);

    let reviewed = format!("-f sandbox/next.yaml --expect {}", stale["changeID"].as_str().unwrap());
    let stopped = apply(&format!("{reviewed} --until 2"), "stopped", 0);
    assert_eq!(steps(&stopped), [2, all - 2]);
    assert_eq!(stopped["cluster"]["members"].as_array().unwrap().len(), 4);

    let applied = apply(&reviewed, "applied", 0);
    assert!(steps(&applied)[1] == 0 && applied["reason"].is_null(), "{applied}");
    assert_eq!(applied["cluster"]["standing"]["healthy"], 3);

    raise_alarm(&desk.client_url(0)).await;
    let unchanged = apply(&reviewed, "unchanged", 3);
    assert_ne!(unchanged["changeID"], unchanged["expectedID"]);
    assert_eq!(unchanged["cluster"]["alarms"], json!(["NOSPACE"]));
    assert_eq!(unchanged["cluster"]["takesWrites"], false);
    let refused = apply("-f sandbox/topology.yaml", "refused", 3);

    // Which of the results have a warning may differ, so their fields are taken together.
    let released: Value =
        serde_json::from_str(include_str!("../released/a0fd078b/results/secret.json")).unwrap();
    assert_eq!(applied["formatVersion"], released["formatVersion"]);
    let results = [failed, stale, stopped, applied, unchanged, refused];
    let today: BTreeSet<_> = results.iter().flat_map(|result| fields(result, "")).collect();
    assert_eq!(&fields(&released, "") - &today, BTreeSet::new());
}

#[test]
fn a_signal_while_planning_has_a_result() {
    let desk = Desk::new(&Program::all()[0]);
    let host = desk.address(0);
    let silent = TcpListener::bind((host.as_str(), 2379)).unwrap();
    let member =
        format!("{{ name: a, peerURLs: [http://{host}:2380], clientURLs: [http://{host}:2379] }}");
    let file = format!("apiVersion: etcdplan/v2\ncluster: {{ name: a }}\nmembers: [{member}]\n");
    fs::write(desk.folder.path().join("a.yaml"), file).unwrap();
    let apply = start(&desk, "-f a.yaml");
    let _held = silent.accept().unwrap();
    terminate(&apply);
    result(apply, "interrupted", 130);
}

#[test]
fn a_signal_during_the_run_has_a_result() {
    let desk = Desk::with_sandbox(&Program::all().pop().unwrap());
    let file = desk.folder.path().join("sandbox/topology.yaml");
    let hook =
        "hooks: { afterStart: [sh, -c, 'echo is waiting; until [ -e GO ]; do sleep 0.1; done'] }\n";
    let go = desk.folder.path().join("go");
    let hook = hook.replace("GO", go.to_str().unwrap());
    fs::write(&file, fs::read_to_string(&file).unwrap() + &hook).unwrap();

    let mut apply = start(&desk, "-f sandbox/topology.yaml --restart all");
    let mut log = BufReader::new(apply.stderr.take().unwrap());
    let mut await_line = |end: &str| {
        assert!(log.by_ref().lines().any(|line| line.unwrap().ends_with(end)), "{end}");
    };
    await_line("is waiting");
    terminate(&apply);
    await_line("to stop waiting for it.");
    fs::write(go, "").unwrap();
    let stopped = result(apply, "stopped", 5);
    assert!(steps(&stopped)[0] == 1 && stopped["cluster"]["takesWrites"] == true, "{stopped}");
}
