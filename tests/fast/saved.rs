//! Saved plans as another release would have written them.

use std::fs;

use etcdplan::internal::{Plan, json};
use serde_yaml::Value;
use sha2::{Digest as _, Sha256};

use crate::plans::planned;
use crate::sessions;

/// A plan with a warning, changed before it gets its id.
fn written(change: impl FnOnce(&mut Value)) -> String {
    let plan = planned("voters=(m1* m2 m3)", "m1 m2 m3 --restart m2");
    let mut plan: Value = serde_json::from_str(&json::write(&plan)).unwrap();
    change(&mut plan);
    plan["planID"] = "".into();
    let digest = Sha256::digest(json::write(&plan));
    plan["planID"] =
        digest[..8].iter().map(|byte| format!("{byte:02x}")).collect::<String>().into();
    json::write(&plan)
}

#[test]
fn other_words_and_new_fields_are_read() {
    let text = written(|plan| {
        plan["findings"][0]["message"] = "other words".into();
        plan["steps"][0]["expectedSeconds"] = 3.into();
    });
    assert_eq!(Plan::from_json(&text).unwrap().findings[0].message.as_str(), "other words");
    let edited = text.replace("\"expectedSeconds\": 3", "\"expectedSeconds\": 4");
    assert_eq!(Plan::from_json(&edited).unwrap_err()[0].code, "E0413");
}

#[test]
fn a_number_that_does_not_follow_from_the_steps_is_rejected() {
    let text = written(|plan| plan["steps"][0]["lowest"]["canLose"] = 1.into());
    assert_eq!(Plan::from_json(&text).unwrap_err()[0].code, "E0413");
}

fn run(plan: &str, command: &str) -> String {
    let desk = sessions::desk();
    fs::write(desk.path().join("other.json"), plan).unwrap();
    sessions::run(desk.path(), command)
}

#[test]
fn an_unknown_requirement_is_refused() {
    let text = written(|plan| {
        plan["formatVersion"] = "3".into();
        plan["requires"]["drainClients"] = true.into();
    });
    let told = run(&text, "etcdplan apply other.json --yes");
    assert!(told.contains("needs a newer etcdplan") && told.contains("drainClients"), "{told}");
}

/// The other release had no rule against restarting the leader.
#[test]
fn a_new_rule_blocks_apply_and_not_show() {
    let text = written(|plan| plan["base"]["leader"] = "0000000000000002".into());
    let shown = run(&text, "etcdplan show other.json");
    assert!(shown.contains("restart m2") && !shown.contains("E0321"), "{shown}");
    let applied = run(&text, "etcdplan apply other.json --yes --endpoints 127.0.0.1:1");
    assert!(applied.contains("[E0321]"), "{applied}");
}
