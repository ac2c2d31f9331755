//! What the files of the first release mean today.

use std::path::{Path, PathBuf};

use etcdplan::internal::{DataPolicy, TopologyFile, load};
use serde_json::Value;

use crate::released::{json, output, samples};

const FIRST: &str = "tests/released/7931256";

fn sample(file: &str) -> PathBuf {
    Path::new(FIRST).join(file)
}

fn planned(topology: &str, live: &Path) -> Value {
    let command = format!("plan -f {FIRST}/topologies/{topology}.yaml --format json --live");
    let told = output(&command, live, &[0, 3]);
    serde_json::from_str(told.split("\n2> ").next().unwrap()).unwrap()
}

/// A file with one member, followed by more lines. An error is the code of the first finding.
fn loaded(more: &str) -> Result<TopologyFile, String> {
    let member = "- name: a\n  peerURLs: [http://a:1]\n  clientURLs: [http://a:2]";
    let text =
        format!("apiVersion: etcdplan/v1\ncluster: {{ name: a }}\nmembers:\n{member}\n{more}");
    load("file.yaml", text.as_bytes()).map_err(|findings| findings[0].code.to_string())
}

#[test]
fn older_keys_keep_their_meaning() {
    let backup_dir = |policy| {
        loaded(&format!("policy: {{ {policy} }}"))
            .map(|file| file.policy.backup_before_apply().map(str::to_owned))
    };
    assert_eq!(backup_dir("backup: before-apply, backupDir: b"), Ok(Some("b".into())));
    assert_eq!(backup_dir("backup: none, backupDir: b, onFailedJoin: keep"), Ok(None));
    assert_eq!(backup_dir("backup: before-apply"), Err("E0105".into()));
    for wrong in ["backup: always", "backup: none, backupDir: []", "onFailedJoin: stay"] {
        assert_eq!(backup_dir(wrong), Err("E0104".into()), "{wrong}");
    }
    assert_eq!(loaded("  data: discard").unwrap().topology.members[0].data, DataPolicy::Replace);
    assert!(loaded("connect: { user: 'system:etcd', passwordFile: p }").is_ok());
}

#[test]
fn what_has_no_effect_gets_a_warning_and_hides_no_error() {
    for (line, code) in [
        ("driver: { kind: exec, exec: { relay: [a] } }", "W0204"),
        ("host: { env: { ETCD_INITIAL_CLUSTER_TOKEN: a } }", "W0205"),
        ("  host: { env: { ETCD_DISCOVERY_SRV: a } }", "W0205"),
    ] {
        let file = loaded(line).unwrap();
        assert_eq!(file.warnings[0].code, code);
        assert!(file.topology.members[0].host.env.is_empty());
        assert_eq!(loaded(&format!("  role: learner\n{line}")).unwrap_err(), "E0118");
    }
}

#[test]
fn syntax_that_libyaml_tolerates_is_accepted() {
    let driver = "driver: { kind: exec, exec: { start: [sh, -] } }# note\n";
    assert_eq!(loaded(driver).unwrap().topology.driver.exec.unwrap().start.unwrap(), ["sh", "-"]);
    for wrong in ["cluster: { name: b }", "host: { vars: !include a }", "polcy: {}"] {
        assert_eq!(loaded(&format!("{driver}{wrong}")).unwrap_err(), "E0101", "{wrong}");
    }
}

#[test]
fn a_plan_announces_and_requires_the_removal_of_failed_joins() {
    let plan = planned("policy", &sample("recordings/healthy.json"));
    assert_eq!(plan["formatVersion"], "3");
    assert_eq!(plan["requires"]["removeFailedJoins"], true);
    assert!(plan["findings"].as_array().unwrap().iter().any(|it| it["code"] == "W0411"));
    // In this recording, infra3 has joined already.
    let without_join = planned("policy", &sample("recordings/dead.json"));
    assert!(without_join["requires"]["removeFailedJoins"].is_null());
}

/// Both releases recorded the same situations.
#[test]
fn recordings_get_the_verdicts_of_the_next_release() {
    let verdicts = |live: &Value| {
        let members = live["members"].as_array().unwrap().iter();
        let mut all: Vec<_> =
            members.map(|it| format!("{} {} {}", it["name"], it["role"], it["health"])).collect();
        all.extend(live["disturbances"].as_object().into_iter().flat_map(|it| it.keys().cloned()));
        all.sort();
        all
    };
    for name in ["healthy", "unstarted", "learner", "nospace", "corrupt", "dead", "no-quorum"] {
        let converted = planned("same", &sample(&format!("recordings/{name}.json")));
        let next = json(format!("tests/released/f22ab59/recordings/{name}.json"));
        assert_eq!(verdicts(&converted["base"]), verdicts(&next), "{name}");
    }
}

#[test]
fn apply_asks_for_a_new_plan() {
    for file in samples("plans").iter().filter(|file| file.starts_with(FIRST)) {
        let told = output("apply --yes", file, &[4]);
        assert!(
            told.contains("[E0422]") && told.contains("make the plan again"),
            "{file:?}: {told}"
        );
    }
}

#[test]
fn plans_and_journals_are_shown_in_full() {
    let files = [
        "plans/grow.json",
        "plans/recovery-relay.json",
        "plans/recovery-in-place.json",
        "journals/finish.jsonl",
    ];
    let shown = files.map(|file| format!("# {file}\n{}", output("show", &sample(file), &[0])));
    crate::compare("format1.txt", include_str!("format1.txt"), &shown.join("\n"));
}
