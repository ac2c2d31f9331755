//! Plans and topology files of earlier releases, on a real cluster.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::Command;

use support::Program;

use crate::commands::Desk;

fn sandbox(first_address: &str) -> Desk {
    let etcd = Program::all().pop().unwrap().path("etcd");
    let desk = Desk { folder: tempfile::tempdir().unwrap(), etcd };
    let etcd = desk.etcd.display();
    desk.run(&format!("sandbox up --first-address {first_address} --etcd {etcd}"), 0);
    desk
}

/// A sandbox at the address of the samples has their cluster id and member ids.
#[test]
fn frozen_plans_are_applied() {
    for release in ["7931256", "f22ab59"] {
        let desk = sandbox("127.0.50.11");
        let folder = desk.folder.path();
        symlink("sandbox", folder.join("topologies")).unwrap();
        for plan in ["replace.json", "shrink.json"] {
            fs::copy(format!("tests/released/{release}/plans/{plan}"), folder.join(plan)).unwrap();
        }
        // These plans find etcd on PATH.
        let path = format!("{}:/usr/bin:/bin", desk.etcd.parent().unwrap().display());
        let apply = |line| succeed(desk.command(line).env("PATH", &path));
        apply("apply replace.json --yes --until s2");
        assert!(apply("apply replace.json --yes").contains("Apply complete! 1 added"));
        desk.replace("next.yaml", "infra3");
        desk.run("plan -f sandbox/next.yaml --detailed-exitcode", 0);
        assert!(desk.run("apply shrink.json --yes", 4).contains("[E0422]"));
    }
}

#[test]
fn a_learner_that_does_not_join_is_removed() {
    let desk = sandbox("127.0.51.11");
    let file = desk.folder.path().join("sandbox/next.yaml");
    desk.replace("next.yaml", "infra3");
    let good = fs::read_to_string(&file).unwrap();
    let good = good.replace("policy: {", "policy: { onFailedJoin: remove,");
    let data = "sandbox/members/infra3/127.0.51.14/data";
    let is_removed = |line: &str| {
        let told = desk.run(line, 5);
        assert!(told.contains("infra3 did not join, and was removed again"), "{told}");
        assert!(told.contains("its process was stopped"), "{told}");
        assert!(told.contains("Stopped after 0 of"), "{told}");
        desk.run("plan -f sandbox/topology.yaml --detailed-exitcode", 0);
    };

    // Its port is taken, so it does not start.
    fs::write(&file, &good).unwrap();
    assert!(desk.run("plan -f sandbox/next.yaml -o plan.json", 0).contains("[W0411]"));
    let taken = TcpListener::bind("127.0.51.14:2380").unwrap();
    is_removed("apply plan.json --yes");
    drop(taken);

    // The journal holds the plan with its requirement.
    let only = |folder: PathBuf| fs::read_dir(folder).unwrap().next().unwrap().unwrap().path();
    let journal = only(only(desk.folder.path().join(".local/state/etcdplan")));
    let held = desk.run(&format!("show {} --format json", journal.display()), 0);
    assert_eq!(held, fs::read_to_string(desk.folder.path().join("plan.json")).unwrap());

    // It runs, but not where the others look for it.
    let elsewhere = "name: infra3, host: { listenPeerURLs: [http://127.0.51.14:2390] },";
    fs::write(&file, good.replace("name: infra3,", elsewhere)).unwrap();
    desk.run("apply -f sandbox/next.yaml --yes --until s1", 0);
    is_removed("apply -f sandbox/next.yaml --yes --step-timeout 5s");
    assert!(desk.run(&format!("inspect {data}"), 0).contains("\"stopped\""));

    fs::remove_dir_all(desk.folder.path().join(data)).unwrap();
    fs::write(&file, &good).unwrap();
    assert!(desk.run("apply -f sandbox/next.yaml --yes", 0).contains("Apply complete! 1 added"));
}

#[test]
#[ignore = "needs the program of the last release in ETCDPLAN_TEST_RELEASE"]
fn a_plan_that_the_last_release_stopped_is_finished() {
    let released = fs::canonicalize(std::env::var("ETCDPLAN_TEST_RELEASE").unwrap()).unwrap();
    let desk = sandbox("127.0.52.11");
    let folder = desk.folder.path();
    let old = |line: &str| {
        let mut command = Command::new(&released);
        command.args(line.split(' ')).current_dir(folder).env_clear();
        command.env("PATH", "/usr/bin:/bin").env("HOME", folder);
        command
    };
    desk.replace("next.yaml", "infra3");
    for request in ["", " --restart all"] {
        succeed(&mut old(&format!("plan -f sandbox/next.yaml -o plan.json{request}")));
        succeed(&mut old("apply plan.json --yes --until s2"));
        assert!(desk.run("plan -f sandbox/next.yaml", 0).contains("[W0420]"));
        let rest = desk.run("apply plan.json --yes", 0);
        let first = rest.lines().find(|line| line.starts_with("[1/")).unwrap();
        // That release records no evidence of a restart, so only a restart may be repeated.
        assert!(first.ends_with("nothing to do") || first.contains("] restart "), "{rest}");
        assert!(rest.contains("Apply complete!"), "{rest}");
        assert!(!desk.run("plan -f sandbox/next.yaml --detailed-exitcode", 0).contains("[W0420]"));
    }

    // It refuses a plan of which it would skip a part.
    let text = fs::read_to_string(folder.join("sandbox/topology.yaml")).unwrap();
    let text = text.replace("policy: {", "policy: { onFailedJoin: remove,");
    fs::write(folder.join("sandbox/back.yaml"), text).unwrap();
    desk.run("plan -f sandbox/back.yaml -o plan.json", 0);
    let refused = old("apply plan.json --yes").output().unwrap();
    assert!(String::from_utf8(refused.stderr).unwrap().contains("it has format 3"));
}

/// Runs a command that must succeed, and returns its standard output.
fn succeed(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}
