//! `apply` for several clusters.

use serde_json::Value;
use support::Program;

use crate::commands::raise_alarm;
use crate::desk::Desk;

/// Two clusters, each with a file that replaces one member.
struct Fleet([Desk; 2]);

impl Fleet {
    fn new() -> Self {
        let program = Program::all().pop().unwrap();
        let desks = [(); 2].map(|()| Desk::with_sandbox(&program));
        for desk in &desks {
            desk.replace("next.yaml", "infra3");
        }
        Self(desks)
    }

    fn run(&self, command: &str, code: i32) -> Vec<Value> {
        let files = self.0.each_ref().map(|desk| desk.folder.path().join("sandbox/next.yaml"));
        let line =
            format!("{command} --format json -f {} -f {}", files[0].display(), files[1].display());
        let output = self.0[0].command(&line).output().unwrap();
        assert_eq!(output.status.code(), Some(code), "{}", String::from_utf8_lossy(&output.stderr));
        let lines = String::from_utf8(output.stdout).unwrap();
        lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    fn ids(&self) -> Vec<String> {
        self.run("plan", 0)
            .iter()
            .map(|plan| plan["changeID"].as_str().unwrap().to_owned())
            .collect()
    }

    fn apply(&self, ids: &[String], code: i32) -> Vec<Value> {
        let results = self.run(&format!("apply --yes --expect {}", ids.join(",")), code);
        results.iter().map(|result| result["outcome"].clone()).collect()
    }
}

#[tokio::test]
async fn a_rollout_changes_only_what_was_shown_and_stops_at_a_cluster_that_is_not_well() {
    let fleet = Fleet::new();
    let ids = fleet.ids();
    assert_eq!(fleet.apply(&[ids[0].clone(), "0".repeat(32)], 4), ["notReached", "stale"]);

    let first = &fleet.0[0];
    first.run("apply -f sandbox/next.yaml --yes", 0);
    raise_alarm(&first.client_url(0)).await;
    assert_eq!(fleet.apply(&ids, 3), ["refused", "notReached"]);

    first.run("apply -f sandbox/next.yaml --yes --free-space", 0);
    assert_eq!(fleet.apply(&ids, 0), ["unchanged", "applied"]);
    assert_eq!(fleet.apply(&ids, 0), ["unchanged", "unchanged"]);
}

#[test]
fn a_forgotten_copy_of_a_file_is_not_applied() {
    let desk = Desk::with_sandbox(&Program::all().pop().unwrap());
    desk.replace("copy.yaml", "infra3");
    let both = "-f sandbox/topology.yaml sandbox/copy.yaml";
    assert!(desk.run(&format!("plan {both}"), 0).contains("W0142"));
    assert!(desk.run(&format!("apply {both} --yes"), 3).contains("E0142"));
    assert!(desk.run("apply -f sandbox/topology.yaml --yes", 0).contains("No changes."));
}

/// A hook of the first cluster kills the member that the second one removes, so its data can no longer be compared.
#[test]
#[ignore = "long"]
fn a_new_warning_about_data_stops_a_cluster_at_its_turn() {
    let fleet = Fleet::new();
    let [first, second] = &fleet.0;
    let status = second.run("status -f sandbox/topology.yaml", 0);
    let leads = |name: &str| status.lines().any(|it| it.contains(name) && it.contains("leader"));
    let follower = usize::from(leads("infra0"));
    second.edit("topology.yaml", "next.yaml", |file| {
        file["members"].as_sequence_mut().unwrap().remove(follower);
        file["policy"]["allowEvenVoters"] = true.into();
        file["policy"]["wipeRemoved"] = true.into();
    });
    let home = format!("sandbox/members/infra{follower}/{}", second.address(follower));
    let pid = second.folder.path().join(home).join("etcd.pid");
    let kill = format!("kill -KILL $(cat {})", pid.display());
    first.edit("next.yaml", "next.yaml", |file| {
        file["hooks"]["afterStart"] = vec!["sh", "-c", &kill].into();
    });

    let results = fleet.run("apply --yes", 3);
    assert_eq!([&results[0]["outcome"], &results[1]["outcome"]], ["applied", "refused"]);
    assert!(
        ["W0340", "E0525"].iter().all(|code| results[1].to_string().contains(code)),
        "{}",
        results[1]
    );
    assert_eq!(fleet.run("apply --yes", 0)[1]["outcome"], "applied");
}
