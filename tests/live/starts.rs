//! A start of the `process` driver is verified against the plan, and awaited only while it may succeed.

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
    let logs_to_files = |program: &Program| !program.version.starts_with("3.4.");
    let Some(program) = Program::all_with("a log file", logs_to_files).pop() else { return };
    let desk = Desk::new(&program);
    desk.start_sandbox(1);
    desk.edit("topology.yaml", "bad.yaml", |file| {
        file["policy"]["allowOutage"] = true.into();
        file["host"]["env"]["ETCD_LOG_OUTPUTS"] = "/no/such/directory/etcd.log".into();
    });
    let stopped = desk.run("apply -f sandbox/bad.yaml --yes", 5);
    assert!(stopped.contains("no such file") && !stopped.contains("waited for"), "{stopped}");
}

#[test]
#[ignore = "quiet"]
fn a_url_without_a_listener_ends_the_wait() {
    let desk = Desk::with_sandbox(&Program::all().pop().unwrap());
    for (field, urls) in [("listenClientURLs", "clientURLs"), ("listenPeerURLs", "peerURLs")] {
        desk.edit("topology.yaml", "next.yaml", |file| {
            let member = &mut file["members"][1];
            let elsewhere = member[urls][0].as_str().unwrap().replace(":23", ":24");
            member["host"][field] = vec![elsewhere].into();
        });
        let told =
            desk.run("apply -f sandbox/next.yaml --yes --restart infra1 --step-timeout 10m", 5);
        for words in ["W0522", "the likely cause", "E0520", "Changed: infra1."] {
            assert!(told.contains(words), "no `{words}` in:\n{told}");
        }
        desk.run("apply -f sandbox/topology.yaml --yes --restart infra1", 0);
    }

    // The member still answers at its old URL.
    desk.edit("topology.yaml", "next.yaml", |file| {
        let member = &mut file["members"][1];
        let old = member["clientURLs"][0].as_str().unwrap().to_owned();
        member["clientURLs"] = vec![old.replace(":23", ":24")].into();
        member["host"]["listenClientURLs"] = vec![old].into();
    });
    let told = desk.run("apply -f sandbox/next.yaml --yes", 5);
    assert!(told.contains("E0520"), "{told}");
    desk.run("apply -f sandbox/topology.yaml --yes", 0);
}

/// etcd opens its listeners, and is then silent until it gets the lock on its database.
#[test]
#[ignore = "quiet"]
fn a_member_that_takes_two_minutes_to_open_its_database_succeeds() {
    let desk = Desk::with_sandbox(&Program::all().pop().unwrap());
    let wrapper = desk.folder.path().join("etcd");
    let script = format!(
        "#!/bin/sh\n[ $# != 0 ] || {{ flock \"$ETCD_DATA_DIR/member/snap/db\" -c 'sleep 120' & sleep 1; }}\nexec {} \"$@\"\n",
        desk.etcd.display()
    );
    fs::write(&wrapper, script).unwrap();
    fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755)).unwrap();
    desk.edit("topology.yaml", "slow.yaml", |file| {
        file["driver"]["process"]["etcd"] = wrapper.to_str().unwrap().into();
    });

    let told = desk.run("apply -f sandbox/slow.yaml --yes --restart infra1 --step-timeout 10m", 0);
    assert!(!told.contains("likely cause"), "{told}");
}
