//! Answers the words of other tools with the etcdplan command that does the job.

use std::ffi::OsString;

use clap::error::{ContextKind, ErrorKind};

use crate::base::finding::{Finding, code};
use crate::cli::args::Command;
use crate::report::pasteable_commands;

/// Replaces the parser's error, if the word that it has rejected is in the table.
pub(super) fn instead_of(error: &clap::Error, words: &[OsString]) -> Option<Finding> {
    if error.kind() == ErrorKind::InvalidSubcommand {
        let unknown = error.get(ContextKind::InvalidSubcommand)?.to_string();
        let typed = || names(words).skip_while(|word| *word != unknown);
        return answer("command", words, |guess| {
            guess.split(' ').eq(typed().take(guess.split(' ').count()))
        });
    }
    let rejected =
        error.get(ContextKind::InvalidArg).filter(|_| error.kind() == ErrorKind::UnknownArgument);
    // The parser reads `-json` as `-j -s -o -n`.
    let is_rejected = |guess: &str| {
        rejected.is_some_and(|it| it.to_string() == guess)
            || (guess.len() > 2 && !guess.starts_with("--"))
    };
    answer("flag", words, |guess| {
        guess.starts_with('-') && is_rejected(guess) && names(words).any(|word| word == guess)
    })
}

/// The parser would accept terraform's `-out=tfplan` as `-o ut=tfplan`.
pub(super) fn refuse_misread_flag(words: &[OsString]) -> Result<(), Finding> {
    let is_typed = names(words).take_while(|word| *word != "--").any(|word| word == "-out");
    answer("flag", words, |guess| is_typed && guess == "-out").map_or(Ok(()), Err)
}

/// A warning if a path was probably meant as a format, or a directory as a file.
pub(super) fn surprising_path(command: &Command) -> Option<Finding> {
    let path = match command {
        Command::Plan(args) => args.out.as_ref(),
        Command::Recover(args) => args.out.as_ref(),
        Command::Adopt(args) => args.out.as_ref(),
        Command::Backup(args) => args.out.as_ref().or(args.dir.as_ref()),
        _ => None,
    };
    let name = path?.to_str()?;
    if ["json", "yaml", "wide", "table", "text", "markdown"].contains(&name) {
        let warning =
            Finding::warning("W0001", format!("`-o {name}` writes to the path `./{name}`"));
        let has_formats = !matches!(command, Command::Adopt(_));
        return Some(
            warning.details(has_formats.then_some("`--format` chooses the output format")),
        );
    }
    let ending = path?.extension()?.to_str()?;
    let is_file_name =
        ["db", "snap", "snapshot", "bak", "gz"].contains(&ending) && !name.ends_with('/');
    (matches!(command, Command::Backup(_)) && is_file_name).then(|| {
        Finding::warning("W0001", format!("`{name}` is used as a directory for the backup")).detail(
            format!("to choose the file name, use `- > {}` instead", shell_words::quote(name)),
        )
    })
}

fn answer(kind: &str, words: &[OsString], is_typed: impl Fn(&str) -> bool) -> Option<Finding> {
    let mut table = include_str!("guesses.txt").lines().filter_map(|line| line.split_once(" => "));
    let (guess, hints) = table
        .find_map(|(guesses, hints)| Some((guesses.split(", ").find(|it| is_typed(it))?, hints)))?;
    let error = Finding::error(code::USAGE, format!("unknown {kind} `{guess}`"));
    let mut finding = hints.split(" | ").fold(error, Finding::help);
    let mut words = words.iter().filter_map(|word| word.to_str());
    let flag = words.find(|word| *word == "-f" || word.starts_with("--file"));
    if let Some(file) = flag.and_then(|flag| flag.strip_prefix("--file=").or_else(|| words.next()))
    {
        pasteable_commands::complete(std::slice::from_mut(&mut finding), file, &[]);
    }
    Some(finding)
}

/// The words of a command line, without the values after `=`.
fn names(words: &[OsString]) -> impl Iterator<Item = &str> {
    words.iter().skip(1).filter_map(|word| word.to_str()?.split('=').next())
}
