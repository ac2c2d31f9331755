//! English is for people. The code decides nothing by a hint, a message or a prefix of a code. `stored_texts.rs` tests
//! the few texts that it reads back from stored documents, or hashes.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// The methods that look for something in a string.
const SEARCHES: &str = "contains starts_with ends_with find rfind matches strip_prefix strip_suffix split_once \
    rsplit_once replace replacen trim_start_matches trim_end_matches";

/// What the parts of a finding are called.
const PROSE: &str = "code message help hint detail reason remedy repair evidence title";

/// These search the output of etcd, or a stored document.
const EXEMPT: [&str; 13] = [
    "src/etcd.rs",
    "src/etcd/endpoint_error.rs",
    "src/etcd/lock.rs",
    "src/etcd/login.rs",
    "src/etcd/maintenance.rs",
    "src/etcd/membership_calls.rs",
    "src/etcd/upgrade.rs",
    "src/machines/trial_start.rs",
    "src/evidence/etcd_log",
    "src/diagnosis/outage/log_patterns.rs",
    "src/diagnosis/outage/last_words.rs",
    "src/cluster/overload.rs",
    "src/base/help/markup.rs",
];

/// The searches in some code. Escaping a character, or looking for an item in a list, is no search.
fn searches(code: &str) -> Vec<String> {
    let code = code.split_whitespace().collect::<Vec<_>>().join(" ").replace(" .", ".");
    let mut found = Vec::new();
    for method in SEARCHES.split(' ') {
        let call = format!(".{method}(");
        for (at, _) in code.match_indices(&call) {
            let (before, after) = code.split_at(at);
            let argument = after.trim_start_matches(&call).trim_start();
            let converted = [".as_str()", ".render()", ".to_string()"]
                .iter()
                .find_map(|end| before.strip_suffix(end));
            let receiver = converted.unwrap_or(before).trim_end_matches('?');
            let name = receiver.rsplit(|c: char| !c.is_alphanumeric()).next().unwrap();
            let is_prose = PROSE.split(' ').any(|prose| prose == name);
            let is_search = match converted {
                Some(_) => is_prose || ["it", "line", "finding"].contains(&name),
                None => is_prose && (method != "contains" || argument.starts_with('"')),
            };
            if is_search && !(method == "replace" && argument.starts_with('\'')) {
                found.push(format!("{name}{call}"));
            }
        }
    }
    found
}

/// The program's source files, without their tests.
fn sources() -> impl Iterator<Item = (String, String)> {
    let all = crate::sources(Path::new("src")).into_iter();
    let all = all.map(|(path, text)| {
        (
            path.display().to_string(),
            text.split("#[cfg(test)]\nmod tests {").next().unwrap().to_owned(),
        )
    });
    all.filter(|(path, _)| !path.contains("tests"))
}

#[test]
fn no_code_searches_a_hint_a_message_or_a_code() {
    let checked = sources().filter(|(path, _)| !EXEMPT.iter().any(|start| path.starts_with(start)));
    let found = checked.map(|(path, code)| (path, searches(&code)));
    let found: Vec<_> = found.filter(|(_, searches)| !searches.is_empty()).collect();
    assert!(found.is_empty(), "use a `Hint`, or a named group of codes: {found:#?}");
}

#[test]
fn a_search_is_recognized() {
    for code in [
        r#"help.iter().any(|it| it.as_str().contains("--restart"))"#,
        "finding.message\n    .as_str()\n    .starts_with(LEAD)",
        r#"it.code.starts_with("E047")"#,
        "code.starts_with('W')",
        r#"hint.render().replace("on that host", host)"#,
        r#"line?.as_str().split_once("`: ")"#,
    ] {
        assert_eq!(searches(code).len(), 1, "{code}");
    }
}

/// A command is checked wherever it is written out: in the source, or in an expected output.
#[test]
fn the_parser_accepts_every_printed_command() {
    let outputs = ["tests/fast", "tests/live"].into_iter().flat_map(|it| fs::read_dir(it).unwrap());
    let outputs = outputs
        .map(|file| file.unwrap().path())
        .filter(|it| it.extension().is_some_and(|end| end == "txt"));
    // Those commands rely on the default file, which the program adds before it parses.
    let outputs = outputs.filter(|path| !path.ends_with("familiar.txt"));
    let texts = outputs
        .map(|path| fs::read_to_string(path).unwrap())
        .chain(sources().map(|(_, code)| code));
    let mut commands = BTreeSet::new();
    for text in texts {
        let lines = text.lines().filter(|line| !line.trim_start().starts_with("//"));
        let spans = lines.flat_map(|line| line.split("`etcdplan ").skip(1));
        commands.extend(
            spans.filter_map(|it| Some(it.split_once('`')?.0.split(" > ").next()?.to_owned())),
        );
    }
    // One word only names a command, and a template is checked in the outputs.
    commands.retain(|command| command.contains(' ') && !command.contains('{'));
    assert!(commands.len() > 30, "{commands:#?}");
    commands.retain(|command| {
        let words = shell_words::split(&format!("etcdplan {command}")).unwrap();
        etcdplan::cli::parser().try_get_matches_from(words).is_err_and(|why| why.use_stderr())
    });
    assert!(commands.is_empty(), "{commands:#?}");
}
