//! A file changes only its own cluster, and a recovery leaves only one.

use std::io::Write as _;
use std::process::{Command, Stdio};

use support::Program;

use crate::changes::Stage;

/// Runs a command at a terminal, types `answer`, and returns its output.
fn at_terminal(stage: &Stage, line: &str, answer: &str) -> String {
    let command = format!("{} {line}", env!("CARGO_BIN_EXE_etcdplan"));
    let mut script = Command::new("script");
    script.args(["-qec", &command, "/dev/null"]).current_dir(stage.folder.path());
    script.env("XDG_STATE_HOME", stage.folder.path()).env_remove("CI");
    let mut script = script.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    writeln!(script.stdin.take().unwrap(), "{answer}").unwrap();
    let output = script.wait_with_output().unwrap();
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
fn only_a_person_replaces_every_member_of_an_unhealthy_cluster_without_a_name() {
    let stage = Stage::new(&Program::all().pop().unwrap(), "m2 m3 m4");
    let mut etcdctl = Command::new(stage.servers.program.path("etcdctl"));
    etcdctl.args(["--endpoints", &stage.servers.client_url(2), "del", "etcdplan/last-apply"]);
    support::assert_succeeds(&mut etcdctl);
    stage.kill(&["m4"]);
    stage.write("m5");
    stage.write_cluster_id();

    assert!(stage.run("plan -f test.yaml -o plan.json", 0).contains("[W0586]"));
    for line in ["apply -f test.yaml --yes", "apply plan.json --yes"] {
        assert!(stage.run(line, 3).contains("[E0587]"), "{line}");
    }
    let told = at_terminal(&stage, "apply -f test.yaml --until 1", "test");
    assert!(told.contains("cannot verify that this cluster is"), "{told}");

    // That run has recorded the name.
    stage.run("apply -f test.yaml --yes", 0);
}
