//! Writes the manual's page of flags from the parser. `manual.rs` checks that the page is current.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use clap::{Arg, Command};

/// The groups of flags that are the same in every command that has them. Each is listed once, at the end.
const SHARED: [&str; 2] = ["Operations", "Connection"];

/// The table of each shared group, and the commands that have it.
type SharedGroups = BTreeMap<String, (String, Vec<String>)>;

/// Appends the sections for a program and all its commands.
pub(crate) fn describe(program: &Command, name: &str, page: &mut String) {
    let mut shared = SharedGroups::new();
    describe_command(program, name, page, &mut shared);
    for heading in SHARED {
        let (table, paths) = &shared[heading];
        let commands: Vec<_> = paths.iter().map(|path| path[name.len()..].trim()).collect();
        write!(page, "\n## {heading}\n\nFor `{}`.\n{table}", commands.join("`, `")).unwrap();
    }
}

fn describe_command(command: &Command, path: &str, page: &mut String, shared: &mut SharedGroups) {
    writeln!(page, "\n## {path}\n\n{}.", command.get_about().unwrap()).unwrap();
    let mut links = Vec::new();
    for (heading, table) in tables(command) {
        match heading {
            None => page.push_str(&table),
            Some(heading) if SHARED.contains(&heading) => {
                let group = shared.entry(heading.to_owned());
                let (known, paths) = group.or_insert_with(|| (table.clone(), Vec::new()));
                assert_eq!(*known, table, "{path}");
                paths.push(path.to_owned());
                links.push(format!("[{heading}](#{})", heading.to_lowercase()));
            }
            Some(heading) => write!(page, "\n{heading}:\n{table}").unwrap(),
        }
    }
    if !links.is_empty() {
        writeln!(page, "\nIt also takes the flags under {}.", links.join(" and ")).unwrap();
    }

    for inner in command.get_subcommands().filter(|it| !it.is_hide_set()) {
        describe_command(inner, &format!("{path} {}", inner.get_name()), page, shared);
    }
}

/// Returns a table for each heading of the command's help. The flags without a heading come first.
fn tables(command: &Command) -> BTreeMap<Option<&str>, String> {
    let mut tables = BTreeMap::new();
    for argument in command.get_arguments().filter(|it| !it.is_hide_set()) {
        let head = || "\n| Flag | Description |\n|---|---|\n".to_owned();
        tables.entry(argument.get_help_heading()).or_insert_with(head).push_str(&row(argument));
    }
    tables
}

fn row(argument: &Arg) -> String {
    let has_value = argument.get_action().takes_values();
    let short = argument.get_short().map(|short| format!("-{short},"));
    let long = argument.get_long().map(|long| format!("--{long}"));
    let value = argument.get_value_names().filter(|_| has_value).map(|names| names[0].to_string());
    let name = [short, long, value].into_iter().flatten().collect::<Vec<_>>().join(" ");

    let help = argument.get_long_help().or(argument.get_help());
    let help = help.map_or_default(ToString::to_string);
    let mut words: Vec<_> =
        help.split("\n\n").map(|it| it.trim_end_matches('.').to_owned()).collect();
    let values =
        argument.get_possible_values().into_iter().filter(|it| has_value && !it.is_hide_set());
    let values: Vec<_> = values.map(|value| value.get_name().to_owned()).collect();
    words.extend((!values.is_empty()).then(|| format!("Values: `{}`", values.join("`, `"))));
    words.extend(
        argument.get_default_values().iter().map(|it| format!("Default: `{}`", it.display())),
    );
    words.extend(argument.get_env().map(|name| format!("Variable: `{}`", name.display())));
    let aliases = argument.get_all_aliases().unwrap_or_default();
    words.extend(aliases.iter().map(|alias| format!("Also spelled `--{alias}`")));
    format!("| `{name}` | {} |\n", words.join(". "))
}

#[test]
fn shared_flags_are_listed_once() {
    let mut page = String::new();
    describe(&etcdplan::internal::parser(), "etcdplan", &mut page);
    for flag in ["`--cacert FILE`", "`--restart NAME`"] {
        assert_eq!(page.matches(flag).count(), 1, "{flag}");
    }
}
