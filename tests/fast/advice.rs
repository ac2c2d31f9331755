//! Follows the hints in `advice.txt`, and checks that each one resolves its finding.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use etcdplan::internal::{Finding, load};
use support::advice::follow;

use crate::{plans, recovery, runs, sessions};

/// The two sections: stories, and file repairs.
fn parts() -> [&'static str; 2] {
    let mut parts = include_str!("advice.txt").split("\n## ");
    // Skip each section's title.
    [(); 2].map(|()| parts.next().unwrap().split_once('\n').unwrap().1)
}

/// The lines of a part that are neither empty nor a comment.
fn lines(part: &str) -> impl Iterator<Item = &str> {
    part.lines().filter(|line| !line.is_empty() && !line.starts_with('#'))
}

#[test]
fn advice_leads_on() {
    let desk = sessions::desk();
    follow(parts()[0], |situation| {
        if let Some(command) = situation.strip_prefix("$ ") {
            return sessions::run(desk.path(), command);
        }
        if let Some(left) = situation.strip_prefix("recover ") {
            return recovery::tell(left);
        }
        let findings = if let Some((live, wanted)) = situation.split_once(" -> ") {
            plans::planned(live, wanted).findings
        } else {
            let (cluster, steps) = situation.split_once(": ").unwrap();
            if steps.contains(" | ") {
                return runs::tell(cluster, steps);
            }
            let steps: Vec<_> = steps.split(", ").collect();
            crate::plan(cluster, &steps).err().unwrap_or_default()
        };
        // Include the severity: a resolved refusal may remain as a warning.
        findings.iter().map(|finding| format!("{:?}: {finding}\n", finding.severity)).collect()
    });
}

#[test]
#[should_panic(expected = "leaves [E0002], not []")]
fn a_hint_that_leads_to_an_unstated_error_fails() {
    follow("E0001: try again\n  try again => E0002: something else", str::to_owned);
}

#[test]
fn files_are_repaired_as_they_are_told_to() {
    let mut repaired = BTreeSet::new();
    for line in lines(parts()[1]) {
        let (file, edit) = line.split_once(": ").unwrap();
        let path = format!("tests/fast/bad/{file}.yaml");
        let edited = Command::new("sed").env("LC_ALL", "C").args([edit, &path]).output();
        let loaded = load("file.yaml", &edited.unwrap().stdout);
        // Only the library warns of fields that need the command line.
        let is_of_library =
            |warning: &Finding| warning.message.as_str().contains("the command line");
        assert!(loaded.is_ok_and(|loaded| loaded.warnings.iter().all(is_of_library)), "{line}");
        repaired.insert(format!("{file}.yaml"));
    }
    let bad = fs::read_dir("tests/fast/bad").unwrap().map(|file| file.unwrap().file_name());
    let bad: BTreeSet<_> = bad.map(|name| name.into_string().unwrap()).collect();
    assert_eq!(&bad - &repaired, BTreeSet::new(), "nobody repairs these files");
}
