//! The way back that a failed apply prints, followed on another machine.

use std::fs;

use support::Program;

use crate::desk::Desk;
use crate::runs::pids;

const APPLY: &str = "apply -f sandbox/next.yaml --yes";

/// Runs the printed command, without the journals of the failed run.
fn back_out(desk: &Desk, told: &str, words: &str) {
    let told = told.split_whitespace().collect::<Vec<_>>().join(" ");
    let (_, way) = told.split_once("To back out, ").unwrap_or_else(|| panic!("{told}"));
    assert!(way.contains(words), "{told}");

    let command = way.split_once("then run: etcdplan ").unwrap().1;
    let state = desk.folder.path().join("colleague");
    let output = desk
        .command(&format!("{command} --yes"))
        .env("ETCDPLAN_STATE_DIR", state)
        .output()
        .unwrap();
    assert!(output.status.success(), "{command}: {output:?}");
}

/// How many members run with a variable.
pub(crate) fn count_with(desk: &Desk, variable: &str) -> usize {
    let has_it = |pid: &&String| {
        let environment = fs::read_to_string(format!("/proc/{pid}/environ")).unwrap();
        environment.split('\0').any(|it| it == variable)
    };
    pids(&desk.folder.path().join("sandbox/members")).iter().filter(has_it).count()
}

#[test]
fn a_revert_brings_back_the_member_and_its_own_value() {
    for members in [1, 3] {
        let desk = Desk::new(&Program::all().pop().unwrap());
        desk.start_sandbox(members);
        desk.edit("topology.yaml", "next.yaml", |_| {});
        let mut restart = desk.command(&format!("{APPLY} --restart all --allow-outage"));
        assert!(restart.env("ETCD_MAX_WALS", "9").output().unwrap().status.success());

        desk.edit("topology.yaml", "next.yaml", |file| {
            file["host"]["env"]["ETCD_MAX_WALS"] = "7".into();
            file["host"]["env"]["ETCD_AUTH_TOKEN"] = "jwt,pub-key=/etc/passwd".into();
        });
        let told = desk.run(&format!("{APPLY} --allow-outage"), 5);
        assert!(
            told.contains("Changed: infra") && told.contains("Not changed: ") == (members > 1),
            "{told}"
        );

        desk.edit("topology.yaml", "next.yaml", |_| {});
        back_out(&desk, &told, "revert the file");
        assert_eq!(count_with(&desk, "ETCD_MAX_WALS=9"), members);
        desk.run("plan -f sandbox/next.yaml --detailed-exitcode", 0);
    }
}

#[test]
fn a_refresh_checks_what_the_process_driver_can_and_restarts_nothing() {
    let desk = Desk::with_sandbox(&Program::all().pop().unwrap());
    desk.edit("topology.yaml", "next.yaml", |_| {});
    let before = pids(&desk.folder.path().join("sandbox/members"));
    for command in ["plan -f sandbox/next.yaml --detailed-exitcode", APPLY] {
        let told = desk.run(&format!("{command} --refresh"), 0);
        assert!(told.contains("[W0510]") && told.contains("No changes."), "{told}");
    }
    assert_eq!(pids(&desk.folder.path().join("sandbox/members")), before);

    // Only the check of the hosts notices that the new member's etcd is missing.
    desk.replace("next.yaml", "infra3");
    desk.edit("next.yaml", "next.yaml", |file| {
        file["driver"]["process"]["etcd"] = "./missing".into();
    });
    desk.run("plan -f sandbox/next.yaml", 0);
    let output = desk.command("plan -f sandbox/next.yaml --refresh").output().unwrap();
    assert!(!output.status.success(), "{output:?}");
}

#[test]
#[ignore = "upgrades"]
fn an_upgrade_is_undone_by_its_old_binary_or_a_downgrade() {
    let [old, new] = ["3.6.", "3.7."].map(Program::release);
    let desk = Desk::with_sandbox(&old);
    let choose = |etcd: &Program, hook: &str| {
        desk.edit("topology.yaml", "next.yaml", |file| {
            file["driver"]["process"]["etcd"] = etcd.path("etcd").display().to_string().into();
            file["cluster"]["version"] = etcd.version.clone().into();
            file["hooks"]["afterStart"] = vec!["sh", "-c", hook].into();
        });
    };

    let fails_last = "echo >>calls; [ $(wc -l <calls) -lt 3 ]";
    for (hook, words) in [("false", "reinstall etcd 3.6"), (fails_last, "--downgrade")] {
        choose(&new, hook);
        let told = desk.run(APPLY, 5);
        choose(&old, "true");
        back_out(&desk, &told, words);
        desk.run("plan -f sandbox/next.yaml --detailed-exitcode", 0);
    }
}

#[test]
#[ignore = "long"]
fn a_failed_rename_is_reverted() {
    let desk = Desk::with_sandbox(&Program::all().pop().unwrap());
    desk.edit("topology.yaml", "next.yaml", |file| {
        file["members"][0]["name"] = "renamed".into();
        file["members"][0]["host"]["env"]["ETCD_AUTH_TOKEN"] = "jwt,pub-key=/etc/passwd".into();
    });
    let told = desk.run(APPLY, 5);

    desk.edit("topology.yaml", "next.yaml", |_| {});
    back_out(&desk, &told, "revert the file");
    desk.run("status -f sandbox/next.yaml", 0);
    desk.run("plan -f sandbox/next.yaml --detailed-exitcode", 0);
}

#[test]
#[ignore = "long"]
fn a_v1_file_restarts_and_reverts_nothing_unasked() {
    let desk = Desk::new(&Program::all().pop().unwrap());
    desk.start_sandbox(1);
    let apply = |version: &str, value: Option<&str>, exit| {
        desk.edit("topology.yaml", "next.yaml", |file| {
            file["apiVersion"] = format!("etcdplan/{version}").into();
            if let Some(value) = value {
                file["host"]["env"]["ETCD_MAX_WALS"] = value.into();
            }
        });
        desk.run(&format!("{APPLY} --allow-outage"), exit)
    };
    apply("v2", Some("7"), 0);

    // Releases before 0.8 recorded nothing for a v1 file.
    let mut forget = std::process::Command::new(desk.etcd.with_file_name("etcdctl"));
    forget.args(["--endpoints", &desk.client_url(0), "del", "etcdplan/last-apply"]);
    assert!(forget.output().unwrap().status.success());
    assert!(apply("v1", Some("7"), 0).contains("No changes."));

    for value in [Some("8"), None] {
        assert!(apply("v1", value, 3).contains("E0216"));
        assert_eq!(count_with(&desk, "ETCD_MAX_WALS=7"), 1);
    }
    apply("v2", Some("8"), 0);
    assert_eq!(count_with(&desk, "ETCD_MAX_WALS=8"), 1);
}
