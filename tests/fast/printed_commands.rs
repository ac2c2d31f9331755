//! The commands that the program tells people to run.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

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
        etcdplan::internal::parser().try_get_matches_from(words).is_err_and(|why| why.use_stderr())
    });
    assert!(commands.is_empty(), "{commands:#?}");
}
