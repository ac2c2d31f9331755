//! A file changes only its own cluster, and a recovery leaves only one.

use std::fs;
use std::io::Write as _;
use std::net::TcpListener;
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

/// Three members run, and the file has only m2.
fn with_one_survivor() -> Stage {
    let stage = Stage::new(&Program::all().pop().unwrap(), "m2 m3 m4");
    stage.write("m2");
    stage
}

const RECOVER: &str = "recover -f test.yaml --lost m3 --lost m4";
const APPLY: &str = "apply plan.json --yes --confirm-lost m3 --confirm-lost m4";

#[test]
fn a_frozen_member_without_an_entry_is_not_lost() {
    let stage = with_one_survivor();
    let frozen = crate::runs::pids(&stage.folder.path().join("hosts/m3"));
    support::assert_succeeds(Command::new("kill").arg("-STOP").args(frozen));
    stage.kill(&["m2", "m4"]);

    for flags in ["", "--in-place"] {
        let told = stage.run(&format!("{RECOVER} {flags}"), 3);
        assert!(told.contains("`m3` is not lost: its etcd still runs"), "{told}");
        assert!(!told.contains("`m4` is not lost"), "{told}");
    }
    stage.kill(&["m3"]);
    stage.run(&format!("{RECOVER} -o plan.json"), 0);
    stage.run(APPLY, 0);
}

#[test]
fn an_open_peer_port_blocks_a_recovery_until_the_operator_explains_it() {
    let stage = with_one_survivor();
    stage.kill(&["m2", "m3", "m4"]);
    fs::remove_dir_all(stage.folder.path().join("hosts/m3")).unwrap();
    stage.run(&format!("{RECOVER} -o plan.json"), 0);

    // The host of m4 shows that its etcd is stopped. Nothing shows that for m3.
    let _proxies = [3, 4].map(|it| TcpListener::bind((stage.servers.address(it), 2380)).unwrap());
    for line in [RECOVER, APPLY] {
        let told = stage.run(line, 3);
        assert!(told.contains("[E0591]") && told.contains("m3=gone.json"), "{told}");
        assert!(!told.contains("m4=gone.json"), "{told}");
    }

    fs::write(stage.folder.path().join("gone.json"), "null\n").unwrap();
    let told = stage.run(&format!("{RECOVER} --disk m3=gone.json -o plan.json"), 0);
    assert!(told.contains("[W0592]"), "{told}");
    stage.run(APPLY, 0);
}
