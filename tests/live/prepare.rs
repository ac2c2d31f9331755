//! The `prepare` hook with a driver that cannot read hosts: when it runs, what it is told, and what stops the run.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use support::Program;

use crate::changes::Stage;

/// Logs its call, with the number of members and whether the cluster takes a write. It then runs the file `also`, once.
const HOOK: &str = r#"#!/bin/bash
ctl() { env -i "$1" --endpoints "$2" --command-timeout 2s "${@:3}"; }
state=down
! ctl "$1" "$2" put probe 1 >/dev/null 2>&1 || state="$(ctl "$1" "$2" member list | wc -l) members"
echo "$ETCDPLAN_ACTION $ETCDPLAN_MEMBER: $state" >>calls
env >"env-$ETCDPLAN_MEMBER"
[ ! -e also ] || { mv also done; . ./done; }
"#;

const APPLY: &str = "apply -f test.yaml --yes --lock none";

struct Site(Stage);

impl Site {
    fn new() -> Self {
        let site = Self(Stage::new(&Program::all().pop().unwrap(), "m2 m3 m4"));
        site.put("hook", HOOK);
        fs::set_permissions(site.0.folder.path().join("hook"), Permissions::from_mode(0o755))
            .unwrap();
        site
    }

    /// Writes a file with these members and the hook, which asks m2.
    fn write(&self, members: &str) {
        let etcdctl = self.0.servers.program.path("etcdctl").display().to_string();
        let hook = vec!["./hook".to_owned(), etcdctl, self.0.servers.client_url(2)];
        self.0.write(members);
        self.0.edit(|file| {
            file["hooks"]["prepare"] = hook.clone().into();
            file["host"]["env"]["EXPORTER_TOKEN"] = "hunter2".into();
        });
    }

    fn put(&self, name: &str, text: &str) {
        fs::write(self.0.folder.path().join(name), text).unwrap();
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.folder.path().join(name)).unwrap_or_default()
    }

    fn calls(&self) -> String {
        let calls = self.read("calls");
        self.put("calls", "");
        calls.lines().collect::<Vec<_>>().join(", ")
    }
}

#[test]
fn all_hosts_are_prepared_before_the_first_step() {
    let site = Site::new();
    let (stage, host) = (&site.0, |number| site.0.servers.address(number));
    site.write("m2 m3 m5 m6");
    stage.run("plan -f test.yaml -o plan.json", 0);
    assert_eq!(site.calls(), "");

    for (mishap, says) in [("exit 1", "E0438"), ("sleep 600", "did not finish")] {
        site.put("also", mishap);
        let told = stage.run(&format!("{APPLY} --step-timeout 5s"), 5);
        assert!(told.contains(says) && told.contains("Stopped after 0 of"), "{told}");
        assert_eq!(site.calls(), "prepare m5: 3 members");
    }
    site.put("also", "kill -KILL $PPID");
    assert_eq!(stage.command(APPLY).output().unwrap().status.code(), None);
    assert_eq!(site.calls(), "prepare m5: 3 members");

    stage.run("apply plan.json --yes", 0);
    assert_eq!(site.calls(), "prepare m5: 3 members, prepare m6: 3 members");
    stage.run(APPLY, 0);
    assert_eq!(site.calls(), "");

    let variables = site.read("env-m6");
    let expected = [
        format!("ETCDPLAN_HOSTS={}", [2, 3, 5, 6].map(host).join(",")),
        format!("ETCDPLAN_DEPARTING_HOSTS={}", host(4)),
        format!("ETCDPLAN_VERSION={}", stage.servers.program.version),
        "ETCD_NAME=m6".to_owned(),
        "ETCD_UNSAFE_NO_FSYNC=true".to_owned(),
    ];
    for line in expected {
        assert!(variables.lines().any(|it| it == line), "no {line} in\n{variables}");
    }
    let is_peer =
        |line: &str| [2, 3].iter().any(|it| line == format!("ETCDPLAN_PEER_HOST={}", host(*it)));
    assert!(variables.lines().any(is_peer) && !variables.contains("hunter2"), "{variables}");
}

#[test]
#[ignore = "long"]
fn a_hook_that_changes_the_members_is_followed_by_no_step() {
    let site = Site::new();
    site.write("m2 m3 m5");
    // etcd refuses a new member until its peers have been connected for five seconds.
    site.put("also", r#"until ctl "$1" "$2" member add m5 --learner --peer-urls "$ETCDPLAN_PEER_URLS"; do sleep 1; done"#);
    let told = site.0.run(APPLY, 5).replace('\n', " ");
    assert!(told.contains("E0460") && told.contains("`prepare` hook has run for m5"), "{told}");
    assert!(!site.0.folder.path().join("hosts/m5").exists());
    site.0.run(APPLY, 0);
}

#[test]
#[ignore = "long"]
fn a_recovery_serves_before_it_prepares_the_other_hosts() {
    let site = Site::new();
    let stage = &site.0;
    stage.kill(&["m2", "m3", "m4"]);
    for lost in ["m3", "m4"] {
        fs::remove_dir_all(stage.folder.path().join("hosts").join(lost)).unwrap();
    }
    site.write("m2 m5 m6");
    stage.edit(|file| file["hooks"]["afterStart"] = vec!["touch", "other-hook"].into());
    stage.run("recover -f test.yaml --lost m3 --lost m4 -o plan.json", 0);

    site.put("also", "exit 1");
    let apply = "apply plan.json --yes --confirm-lost m3 --confirm-lost m4";
    assert!(stage.run(apply, 5).contains("E0438"));
    assert_eq!(site.calls(), "prepare m5: 1 members");
    stage.run(apply, 0);
    assert_eq!(site.calls(), "prepare m5: 1 members, prepare m6: 2 members");
    assert!(!stage.folder.path().join("other-hook").exists());
}
