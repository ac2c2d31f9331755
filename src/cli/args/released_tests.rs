//! The command line of every release still works. The lists in `tests/released` never change.
//!
//! `tests/fast/variables.rs` checks the environment variables, because it can run the program.

use std::collections::BTreeSet;
use std::fs;

use clap::{Command, CommandFactory as _, Parser as _};

use super::Cli;

/// The lines of this file in every release.
fn released(name: &str) -> BTreeSet<String> {
    let folders = fs::read_dir("tests/released").unwrap().map(|entry| entry.unwrap().path());
    let releases = folders.filter(|folder| folder.join("plans").is_dir());
    let text: String =
        releases.map(|release| fs::read_to_string(release.join(name)).unwrap()).collect();
    assert!(!text.is_empty());
    text.lines().map(str::to_owned).collect()
}

/// A line for a command and for each of its flags, arguments and values, as in `flags.txt`.
fn describe(command: &Command, path: &str, lines: &mut BTreeSet<String>) {
    lines.insert(path.to_owned());
    for arg in command.get_arguments() {
        let longs = arg.get_long().into_iter().chain(arg.get_all_aliases().unwrap_or_default());
        let mut names: Vec<_> = longs.map(|long| format!("--{long}")).collect();
        names.extend(arg.get_short().map(|short| format!("-{short}")));
        names.extend(arg.get_index().map(|index| format!("ARG{index}")));
        let has_value = arg.get_action().takes_values() && !arg.is_positional();
        for name in names {
            lines.insert(format!("{path} {name}{}", if has_value { " VALUE" } else { "" }));
            for value in arg.get_possible_values() {
                lines.extend(
                    value
                        .get_name_and_aliases()
                        .map(|spelling| format!("{path} {name}={spelling}")),
                );
            }
        }
    }
    for command in command.get_subcommands() {
        describe(command, &format!("{path} {}", command.get_name()), lines);
    }
}

/// With `ETCDPLAN_TEST_FLAGS=FILE`, this also writes the list for a new release. `--help` lacks the hidden flags.
#[test]
fn no_command_flag_or_value_is_removed() {
    let (mut command, mut today) = (Cli::command(), BTreeSet::new());
    command.build();
    describe(&command, "etcdplan", &mut today);
    if let Some(file) = std::env::var_os("ETCDPLAN_TEST_FLAGS") {
        fs::write(file, Vec::from_iter(today.clone()).join("\n") + "\n").unwrap();
    }
    assert_eq!(&released("flags.txt") - &today, BTreeSet::new());
}

#[test]
fn every_invocation_of_the_manuals_is_accepted() {
    for line in released("invocations.txt") {
        if let Err(error) = Cli::try_parse_from(shell_words::split(&line).unwrap()) {
            // `--help` is an error to clap, too.
            assert!(!error.use_stderr(), "{line}\n{error}");
        }
    }
}
