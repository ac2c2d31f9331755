//! The specification: short stories in cluster notation.
#![cfg(test)]
#![expect(
    unreachable_pub,
    clippy::as_conversions,
    clippy::cast_possible_truncation,
    clippy::cast_precision_loss,
    clippy::cast_sign_loss,
    clippy::disallowed_types,
    clippy::string_slice,
    clippy::format_collect,
    clippy::similar_names,
    unpredictable_function_pointer_comparisons,
    reason = "tests are not linked, never run on other machines, and may panic"
)]

mod action;
mod advice;
mod api_versions;
mod backup_folders;
mod broken_links;
mod bug_reports;
mod certificates;
mod change_ids;
mod ci_job;
mod cluster_names;
mod codes;
mod comments;
mod data;
mod doctor;
mod documents;
mod exploration;
mod extends;
mod failed_joins;
mod familiar;
mod first_day;
mod flag_reference;
mod flags;
mod fleet;
mod format1;
mod host_differences;
mod host_settings;
mod inputs;
mod jobs;
mod laws;
mod layers;
mod machines;
mod manual;
mod new_clusters;
mod one_way_upgrades;
mod oracle;
mod outages;
mod overload;
mod packed;
mod parsers;
mod past_runs;
mod plans;
mod printed_commands;
mod raft;
mod read_back;
mod reboots;
mod recorded_settings;
mod recovery;
mod released;
mod released_provisions;
mod report;
mod rollouts;
mod rules;
mod runs;
mod saved;
mod secrets;
mod servers;
mod sessions;
mod settings;
mod shape;
#[path = "../shared/shared.rs"]
mod shared;
mod simulated_servers;
mod small_clusters;
mod stored_texts;
mod topology;
mod two_applies;
mod unknown_versions;
mod urls;
mod variables;
mod whole_truth;
mod world;
mod wrong_settings;

use std::fs;
use std::path::{Path, PathBuf};

use etcdplan::internal::{Action, ClusterModel, Finding, Limits, NamedEvidence, Plan, Step, judge};
use serde_json::json;

use crate::shared::notation::Notation as _;

/// Compares the current output with a story file. `BLESS=1 cargo test` updates the file.
fn compare(file: &str, stories: &str, told: &str) {
    // Other tests read these files meanwhile, so one that is right is left alone.
    if told != stories && std::env::var_os("BLESS").is_some() {
        fs::write(format!("tests/fast/{file}"), told).unwrap();
    } else {
        assert!(told == stories, "{file}\n{}", difference(stories, told));
    }
}

fn difference(old: &str, new: &str) -> String {
    let [old, new] = [old, new].map(|text| text.lines().collect::<Vec<_>>());
    let edits = similar::capture_diff_slices(similar::Algorithm::Myers, &old, &new);
    let with_context = similar::group_diff_ops(edits, 3).concat();
    let lines = with_context.iter().flat_map(|edit| edit.iter_changes(&old, &new));
    lines.map(|line| format!("{}{}", line.tag(), line.value())).collect::<Vec<_>>().join("\n")
}

/// Every Rust file below a folder, with its text.
fn sources(folder: &Path) -> Vec<(PathBuf, String)> {
    let mut files = Vec::new();
    for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            files.extend(sources(&path));
        } else if path.extension().is_some_and(|end| end == "rs") {
            let text = fs::read_to_string(&path).unwrap();
            files.push((path, text));
        }
    }
    files
}

fn cluster(text: &str) -> ClusterModel {
    text.notation()
}

/// Parses shorthand for a step's JSON, such as `moveLeader m1 to=m2`. m1 is on 10.0.0.1 and moves to
/// 10.0.0.11.
fn action(text: &str) -> Action {
    let mut words = text.split_whitespace();
    let (kind, member) = (words.next().unwrap(), words.next().unwrap());
    let place = |host| json!({ "host": format!("10.0.0.{host}"), "dataDir": "/var/lib/etcd" });
    let number = member.trim_start_matches(char::is_alphabetic);
    let (here, there) = (place(number.to_owned()), place(format!("1{number}")));
    let host = if kind == "updatePeerURLs" { &there } else { &here }["host"].as_str().unwrap();
    let mut step = json!({
        "kind": kind, "member": member, "peerURLs": [format!("http://{host}:2380")],
        "at": here, "from": here, "to": there, "dir": "backups",
        "clusterID": "1d", "newMemberID": "1", "token": "", "raiseRevisions": 0, "version": null,
    });
    if kind == "restore" {
        step["from"] = "log".into();
    }
    for (field, value) in words.filter_map(|word| word.split_once('=')) {
        step[field] = if field == "peerURLs" {
            value.split(',').filter(|url| !url.is_empty()).collect()
        } else {
            value.into()
        };
    }
    serde_json::from_value(step).unwrap_or_else(|error| panic!("{text}: {error}"))
}

fn plan(before: &str, steps: &[&str]) -> Result<Plan, Vec<Finding>> {
    let before = cluster(before);
    // Allow an outage if the cluster cannot lose a voter, or has already lost quorum.
    let allow_outage = before.standing().can_lose() < 1;
    let limits = Limits { allow_outage, ..Limits::default() };
    let mut plan = Plan::default();
    (plan.limits, plan.stages) = (limits, vec![before]);
    for step in steps {
        plan.push_judged(Step::new(action(step), ""), &NamedEvidence::default())?;
    }
    Ok(plan)
}

/// Returns the findings of the safety rules about an action, without any evidence besides the cluster.
fn assess(cluster: &ClusterModel, action: &Action, limits: &Limits) -> Vec<Finding> {
    let (Ok(findings) | Err(findings)) = judge(cluster, action, &NamedEvidence::default(), limits);
    findings
}
