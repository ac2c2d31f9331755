//! An operator who does exactly what `doctor` prints, in that order, and nothing else.

use std::fs;

use base64::Engine as _;
use serde_yaml::Value;

use crate::bed::{address, run, wait_for};
use crate::cluster::await_health;
use crate::operator::{self, Output, Run, TOPOLOGY, desk, edit_file};
use crate::recovery::name_the_cluster;

/// Hints that ask for no action in any incident.
const SKIPPED: [&str; 4] = [
    "to report this",
    "if that address is right",
    "check that its disk is mounted",
    "if only its settings are lost",
];

/// Follows the first remedy of each problem. `repair` is the work that a hint describes only in words. It is done at that
/// hint, and a remedy may ask for such work only if there is some.
pub(crate) fn follow(doctor: &Output, repair: Option<&dyn Fn()>) {
    let (mut file, mut is_repaired) = (TOPOLOGY.to_owned(), false);
    let hints = hints(doctor);
    assert!(!hints.is_empty(), "there is no remedy");
    for hint in hints.iter().filter(|hint| !SKIPPED.iter().any(|it| hint.starts_with(it))) {
        println!("-> {hint}");
        let mut by_hand = || {
            let repair = repair.unwrap_or_else(|| panic!("this cannot be followed: {hint}"));
            if !std::mem::replace(&mut is_repaired, true) {
                repair();
            }
        };
        if hint.starts_with("correct the unit, and") {
            by_hand();
        }
        if !take_step(hint, &mut file) {
            by_hand();
        }
    }
    assert_eq!(is_repaired, repair.is_some(), "no hint asks for the repair");

    operator::hosts().into_iter().for_each(await_health);
    wait_for("all connections", || {
        (Run::start(&format!("status -f {TOPOLOGY}")).finish().code == Some(0)).then_some(())
    });
    let again = Run::start(&doctor.line).finish();
    assert!(again.stdout.contains("Measured "), "`doctor` has failed");
    assert_eq!(self::hints(&again), [""; 0], "there is advice again");
    assert!(!again.all.contains("W0520"), "a member would not survive a reboot");
}

/// A busy machine may have a slow disk, so only the problems of members count.
fn hints(doctor: &Output) -> Vec<String> {
    let problems = doctor.stdout.split("\n\n").filter(|problem| problem.contains("[W0305]"));
    let hints = problems.flat_map(|problem| {
        problem.split("\n  help: ").skip(1).take_while(|hint| !hint.starts_with("or, "))
    });
    hints.map(|hint| hint.trim().replace("\n  ", " ")).collect()
}

/// Returns false if the hint has neither a command nor an exact edit.
pub(crate) fn take_step(hint: &str, file: &mut String) -> bool {
    let codes: Vec<_> = hint.split('`').skip(1).step_by(2).collect();
    let host = || (1..=5).find(|host| codes.contains(&&*address(*host))).expect(hint);
    let is_named = |entry: &Value| hint.split([' ', ',']).any(|word| entry["name"] == word);
    let edit_members = |change: &dyn Fn(&mut Vec<Value>)| {
        edit_file(file, |file| change(file["members"].as_sequence_mut().unwrap()));
    };
    match codes[..] {
        ["force-new-cluster", path, _] => drop(run(host(), &format!("sed -i /FORCE_NEW/d {path}"))),
        ["members", entry] if entry.starts_with("- ") => {
            edit_members(&|all| all.extend(serde_yaml::from_str::<Vec<Value>>(entry).unwrap()));
        }
        ["members"] if hint.contains(" out of ") => {
            edit_members(&|all| all.retain(|it| !is_named(it)));
        }
        ["members", ref urls @ .., "data: inPlace"] => edit_members(&|all| {
            let entry = all.iter_mut().find(|entry| is_named(entry)).unwrap();
            for (field, urls) in ["peerURLs", "clientURLs"].into_iter().zip(urls) {
                entry[field] = urls.split(',').collect();
            }
            entry["data"] = "inPlace".into();
        }),
        ["policy.allowEvenVoters: true"] => {
            edit_file(file, |file| file["policy"]["allowEvenVoters"] = true.into());
        }
        ["cluster.id", id] => edit_file(file, |file| file["cluster"]["id"] = id.into()),
        [name, _] if hint.ends_with("to this machine") => {
            let text = run(host(), &format!("base64 -w 0 ~root/{name}"));
            let bytes = base64::prelude::BASE64_STANDARD.decode(text.trim()).unwrap();
            fs::write(desk().join(name), bytes).unwrap();
        }
        [.., command] if command.starts_with("sudo ") => {
            run(host(), &format!("cd ~root; {command}"));
            if let Some(Ok(pid)) = command.strip_prefix("sudo kill ").map(str::parse::<u32>) {
                run(host(), &format!("while [ -e /proc/{pid}/exe ]; do sleep 0.1; done"));
            }
        }
        [.., command] if command.starts_with("etcdplan ") => {
            if command.starts_with("etcdplan adopt ") {
                command.rsplit(' ').next().unwrap().clone_into(file);
            }
            paste(command);
        }
        _ => return false,
    }
    true
}

/// Runs a command, and those that `plan` and `recover` print in turn.
fn paste(command: &str) {
    let line = command.strip_prefix("etcdplan ").unwrap();
    if line.starts_with("apply ") {
        let mut output = Run::start(&format!("{line} --yes")).finish();
        if let Some((_, flags)) = output.all.split_once("are gone permanently, pass") {
            let flags = flags.split('`').nth(1).unwrap();
            output = Run::start(&format!("{line} --yes {flags}")).finish();
        }
        // A later hint adds the members that a recovery has left out.
        let code = if output.all.contains("[E0464]") { 5 } else { 0 };
        let output = output.expect(code).all;
        if output.contains("cluster.id: \"") {
            name_the_cluster(&output);
        }
        return;
    }
    let output = operator::etcdplan(line, 0).all;
    if line.starts_with("recover ") {
        paste(output.trim().rsplit(": ").next().unwrap());
    } else if let Some(next) = output.lines().find_map(|it| it.strip_prefix("To apply it: ")) {
        paste(next);
    }
}
