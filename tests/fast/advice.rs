//! Follows the help of each finding and checks that it resolves the finding. The cases are in `advice.txt`.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::process::Command;

use etcdplan::finding::Finding;
use etcdplan::topology::load;
use support::advice::follow;

use crate::{plans, recovery, runs, sessions};

/// The three sections: stories, file repairs, and the tests that cover all other help.
fn parts() -> [&'static str; 3] {
    let mut parts = include_str!("advice.txt").split("\n## ");
    // Skip each section's title.
    [(); 3].map(|()| parts.next().unwrap().split_once('\n').unwrap().1)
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

/// Every help text needs a test that follows it.
#[test]
fn all_advice_is_followed() {
    let [stories, _, elsewhere] = parts();
    let mut followed = Vec::new();
    for line in lines(stories).chain(lines(include_str!("../live/advice.txt"))) {
        followed.extend(line.strip_prefix("  ").and_then(|line| Some(line.split_once(" => ")?.0)));
    }
    for line in lines(elsewhere) {
        if let Some(help) = line.strip_prefix("  ") {
            followed.push(help);
        } else {
            let (file, test) = line.split_once(' ').unwrap();
            let tests = fs::read_to_string(file).unwrap_or_default();
            let is_defined =
                ["fn", "def"].iter().any(|word| tests.contains(&format!("{word} {test}(")));
            assert!(is_defined, "there is no test {line}");
        }
    }
    let mut forgotten = String::new();
    for help in advised().iter().filter(|it| !followed.iter().any(|known| is_made_of(known, it))) {
        writeln!(forgotten, "  {help}").unwrap();
    }
    assert!(forgotten.is_empty(), "no test follows this help:\n{forgotten}");
}

/// Whether `text` matches a format string with `{name}` placeholders.
fn is_made_of(mut text: &str, literal: &str) -> bool {
    // The program fills the topology file in.
    let literal = literal
        .replace("-f FILE", "-f {file}")
        .replace("etcdplan observe ", "etcdplan observe {file}");
    literal.split('{').map(|part| part.split_once('}').map_or(part, |it| it.1)).all(|part| {
        let rest = text.split_once(part).map(|(_, rest)| rest);
        text = rest.unwrap_or_default();
        rest.is_some()
    })
}

/// All help texts in the source, except those for topology files, which the file repairs cover.
fn advised() -> BTreeSet<String> {
    let mut advised = BTreeSet::new();
    let sources = crate::sources(Path::new("src"));
    for (_, source) in sources.iter().filter(|(path, _)| !path.starts_with("src/topology")) {
        let source = source.split_whitespace().collect::<Vec<_>>().join(" ").replace("\\ ", "");
        for start in [".help(", "_hint() -> Hint { ", "let help = ", "HELP: &str = "] {
            let literals = source.split(start).skip(1).filter_map(|rest| {
                let calls = ["Hint::new(", "Hint::when(", "format!("];
                let rest = calls.iter().fold(rest.trim_start(), |rest, call| {
                    rest.trim_start_matches(call).trim_start()
                });
                let literal = rest.strip_prefix('"')?.replace("\\\"", "'");
                literal.split('"').next().map(str::to_owned)
            });
            advised.extend(literals);
        }
    }
    advised
}
