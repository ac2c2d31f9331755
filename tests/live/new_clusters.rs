//! A cluster is created, and rolled back, with the driver `process`.

use std::fs;
use std::net::TcpListener;

use serde_json::Value;
use support::{Program, Servers};
use tempfile::TempDir;

use crate::changes::Stage;

/// A stage on which nothing runs yet.
pub(crate) fn empty(program: &Program, members: &str) -> Stage {
    let mut servers = Servers::start(program, 1, None, &[]);
    servers.kill(1);
    let stage = Stage { servers, folder: TempDir::new().unwrap() };
    stage.write(members);
    stage
}

fn etcdctl(stage: &Stage, member: usize, line: &str) -> String {
    let mut etcdctl = std::process::Command::new(stage.servers.program.path("etcdctl"));
    etcdctl.env("ETCDCTL_API", "3").args(["--endpoints", &stage.servers.client_url(member)]);
    let output = etcdctl.args(["--command-timeout", "60s"]).args(line.split(' ')).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn a_cluster_is_created_once_and_rolled_back() {
    let stage = empty(&Program::all().pop().unwrap(), "m2 m3");
    stage.run("plan -f test.yaml", 1);
    let port = TcpListener::bind((stage.servers.address(3), 2380)).unwrap();
    assert!(stage.run("plan -f test.yaml --bootstrap", 3).contains("E0542"));
    drop(port);
    stage.run("apply -f test.yaml --bootstrap --yes --until 2", 0);
    assert!(stage.run("apply -f test.yaml --bootstrap --yes", 0).contains("cluster.id: \""));
    assert!(stage.run("apply -f test.yaml --bootstrap --yes", 0).contains("No changes."));

    etcdctl(&stage, 2, "put key kept");
    stage.run("backup -f test.yaml backups", 0);
    etcdctl(&stage, 2, "del key");
    let backup =
        fs::read_dir(stage.folder.path().join("backups")).unwrap().next().unwrap().unwrap();
    let recover = format!("recover -f test.yaml --backup {} -o back.json", backup.path().display());
    let plan = stage.run(&format!("{recover} --allow-outage"), 0);
    assert!(plan.contains("you lose 1 revision") && plan.contains("destroy. You lose all writes"));
    // A nightly job overwrites the backup: the cluster goes on serving.
    let planned = fs::read(backup.path()).unwrap();
    etcdctl(&stage, 2, &format!("snapshot save {}", backup.path().display()));
    assert!(stage.run("apply back.json --yes", 3).contains("[E0475]"));
    etcdctl(&stage, 2, "put still served");
    fs::write(backup.path(), planned).unwrap();
    stage.run("apply back.json --yes --until 2", 0);
    // All members are down, and their data is still there.
    assert!(stage.run("plan -f test.yaml --bootstrap", 3).contains("E0541"));
    stage.run("apply back.json --yes", 0);
    assert_eq!(etcdctl(&stage, 3, "get key --print-value-only"), "kept\n");
}

#[test]
fn a_second_restore_does_not_lower_the_revision() {
    let bumps = |program: &Program| !program.version.starts_with("3.4");
    let Some(program) = Program::all_with("`--bump-revision`", bumps).pop() else { return };
    let stage = empty(&program, "m2");
    stage.run("apply -f test.yaml --bootstrap --yes", 0);
    let backup = stage.run("backup -q -f test.yaml .", 0);
    let restore = || {
        stage.kill(&["m2"]);
        stage.run(&format!("recover -f test.yaml -o back.json --backup {backup}"), 0);
        stage.run("apply back.json --yes", 0);
    };
    let revision = || {
        let answer: Value = serde_json::from_str(&etcdctl(&stage, 2, "get key -w json")).unwrap();
        answer["header"]["revision"].as_u64().unwrap()
    };
    restore();
    for value in 0..10 {
        etcdctl(&stage, 2, &format!("put key {value}"));
    }
    let seen = revision();
    restore();
    assert!(revision() > seen, "{} after {seen}", revision());
}

#[test]
fn hosts_that_nobody_sees_are_not_empty() {
    let stage = empty(&Program::all().pop().unwrap(), "m2");
    let file = stage.folder.path().join("test.yaml");
    let text = fs::read_to_string(&file).unwrap();
    let by_hand: Vec<_> = text.lines().filter(|line| !line.starts_with("driver:")).collect();
    fs::write(&file, by_hand.join("\n")).unwrap();
    assert!(stage.run("plan -f test.yaml --bootstrap", 3).contains("was not inspected"));
    fs::write(&file, text).unwrap();
    stage.run("plan -f test.yaml --bootstrap", 0);
}

/// From 3.6 on, etcd does not start on a log with more learners than it is allowed to have.
#[test]
fn a_cluster_with_two_learners_is_recovered() {
    let has_flag = |program: &Program| {
        let help = std::process::Command::new(program.path("etcd")).arg("--help").output().unwrap();
        String::from_utf8_lossy(&[help.stdout, help.stderr].concat()).contains("--max-learners")
    };
    let Some(program) = Program::all_with("--max-learners", has_flag).pop() else { return };
    let stage = empty(&program, "m2 m3 m4/learner");
    let write = |members: &str| {
        stage.write(members);
        let file = stage.folder.path().join("test.yaml");
        let more = "env: { ETCD_MAX_LEARNERS: \"2\", ETCD_SNAPSHOT_COUNT: \"3\",";
        fs::write(&file, fs::read_to_string(&file).unwrap().replace("env: {", more)).unwrap();
    };
    write("m2 m3 m4/learner");
    stage.run("apply -f test.yaml --bootstrap --yes", 0);
    etcdctl(
        &stage,
        2,
        &format!("member add m5 --learner --peer-urls {}", stage.servers.peer_url(5)),
    );
    write("m2 m3 m4/learner m5/learner");
    stage.run("apply -f test.yaml --yes", 0);
    for value in 0..10 {
        etcdctl(&stage, 2, &format!("put key {value}"));
    }
    stage.kill(&["m2", "m3", "m4", "m5"]);
    fs::remove_dir_all(stage.folder.path().join("hosts/m3")).unwrap();
    assert!(stage.run("recover -f test.yaml --lost m3 -o back.json", 0).contains("W0487"));
    assert!(stage.run("apply back.json --yes", 5).contains("E0464"));
    assert_eq!(etcdctl(&stage, 3, "get key --print-value-only"), "9\n");
}
