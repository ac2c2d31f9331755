//! Recognizes the commands and flags of other tools, such as terraform and etcdctl, and suggests etcdplan's equivalent.
//! The files in `guesses/` do the same for the spellings of another etcdplan command.

mod file_flag;
mod host_flags;

use std::ffi::OsString;
use std::path::Path;

use clap::error::{ContextKind, ErrorKind};
use clap::{Parser as _, Subcommand as _};

use crate::base::finding::{Code, Finding};
use crate::cli::args::{Cli, CliCommand};
use crate::cli::fleet::is_many;
use crate::report::pasteable_commands;

pub(super) use file_flag::refuse_topology_as_plan;

/// Returns a more helpful error than the parser's, if it is clear what was meant.
pub(super) fn instead_of(error: &clap::Error, words: &[OsString]) -> Option<Finding> {
    let words = texts(words);
    let is_known = |word: &&str| CliCommand::has_subcommand(word);
    // etcdctl also takes flags before its command.
    let mut starts = (0..words.len()).take_while(|at| !words.get(*at).is_some_and(is_known));
    let command = starts.find_map(|at| {
        let rest = words.get(at..)?;
        row(|guess| {
            !guess.starts_with('-') && rest.starts_with(&guess.split(' ').collect::<Vec<_>>())
        })
    });

    let is_unknown = |guess: &str| {
        error.kind() == ErrorKind::UnknownArgument
            && error.get(ContextKind::InvalidArg).is_some_and(|it| it.to_string() == guess)
    };
    // The parser reads `-json` as `-j -s -o -n`.
    let is_rejected =
        |guess: &str| is_unknown(guess) || (guess.len() > 2 && !guess.starts_with("--"));
    let flag = words.iter().filter_map(|word| flag(word)).find(|(guess, _)| is_rejected(guess));

    let listed = || command.or(flag).map(|row| answer(row, &words));
    host_flags::answer(error, &words).or_else(listed).or_else(|| file_flag::answer(&words))
}

/// Rejects `-out` and `-output`. The parser would accept terraform's `-out=tfplan` as `-o ut=tfplan`.
pub(super) fn refuse_misread_flag(words: &[OsString]) -> Result<(), Finding> {
    let words = texts(words);
    let own = words.iter().take_while(|word| !["--", "etcdctl"].contains(word));
    let mut flags = own.filter_map(|word| flag(word));
    flags
        .find(|(guess, _)| ["-out", "-output"].contains(guess))
        .map_or(Ok(()), |row| Err(answer(row, &words)))
}

/// Returns a warning if an output path was probably meant as a format, or a backup directory as a file or a subcommand.
pub(super) fn surprising_path(command: &CliCommand) -> Option<Finding> {
    let path = match command {
        CliCommand::Plan(args) => args.out.as_deref(),
        CliCommand::Recover(args) => args.out.as_deref(),
        CliCommand::Adopt(args) => args.out.as_deref(),
        CliCommand::Backup(args) => args.destination(),
        _ => None,
    };

    let name = path?.to_str()?;
    if ["json", "yaml", "wide", "table", "text", "markdown"].contains(&name) {
        let warning =
            Code::PathMayBeUnintended.warning(format!("`-o {name}` writes to the path `./{name}`"));
        let has_formats = !matches!(command, CliCommand::Adopt(_));
        return Some(
            warning.details(has_formats.then_some("`--format` chooses the output format")),
        );
    }

    // `backup` refuses a file name if it has several clusters.
    let CliCommand::Backup(args) = command else { return None };
    let is_file_name = looks_like_backup_file(path?) && !is_many(&args.file, args.recursive);
    (is_file_name || ["restore", "list", "save", "create", "status"].contains(&name)).then(|| {
        Code::PathMayBeUnintended
            .warning(format!("`{name}` is used as a directory for the backup"))
            .detail(format!(
                "to choose the file name, use `- > {}` instead",
                shell_words::quote(name)
            ))
    })
}

/// Whether a path has the extension of a backup, and so was probably not meant as a directory.
pub(super) fn looks_like_backup_file(path: &Path) -> bool {
    let ending = path.extension().and_then(|it| it.to_str()).unwrap_or_default();
    ["db", "snap", "snapshot", "bak", "gz"].contains(&ending)
        && !path.as_os_str().as_encoded_bytes().ends_with(b"/")
}

/// An entry of `guesses.txt`: a command or flag that users try, and its hints or the flag that replaces it.
type GuessEntry = (&'static str, &'static str);

fn row(is_typed: impl Fn(&str) -> bool) -> Option<GuessEntry> {
    let mut table = include_str!("guesses.txt").lines().filter_map(|line| line.split_once(" => "));
    table.find_map(|(guesses, hints)| Some((guesses.split(", ").find(|it| is_typed(it))?, hints)))
}

fn flag(word: &str) -> Option<GuessEntry> {
    row(|guess| guess.starts_with('-') && (word == guess || word.split('=').next() == Some(guess)))
}

/// Builds the usage error for a command or flag listed in `guesses.txt`, with its hints or the corrected command line.
fn answer((guess, hints): GuessEntry, words: &[&str]) -> Finding {
    let kind = if guess.starts_with('-') { "flag" } else { "command" };
    let error = Code::Usage.error(format!("unknown {kind} `{guess}`"));
    if hints.starts_with("--") {
        let corrected = words.iter().flat_map(|word| match flag(word) {
            Some((guess, own)) if own.starts_with("--") => {
                word.replacen(guess, own, 1).splitn(2, '=').map(str::to_owned).collect()
            }
            _ => vec![(*word).to_owned()],
        });
        let mut corrected: Vec<_> = corrected.collect();
        // `apply --yes` takes no default file.
        if corrected.contains(&"--yes".to_owned()) && lacks_file(&corrected) {
            corrected.extend(["-f", "FILE"].map(str::to_owned));
        }

        let hint = format!("use `{}`{}", hints.replace('=', " "), pasteable(&corrected));
        return error.help(hint);
    }

    let mut finding = hints.split(" | ").fold(error, Finding::help);
    if let Some(file) = words.iter().skip_while(|word| !["-f", "--file"].contains(word)).nth(1) {
        pasteable_commands::complete(std::slice::from_mut(&mut finding), file, &[]);
    }
    finding
}

/// Formats a corrected command line as the end of a hint. It is left out if a word has a colon, and so may hold a
/// password.
fn pasteable(words: &[impl AsRef<str>]) -> String {
    let line = Some(shell_words::join(words)).filter(|line| !line.contains([':', '`']));
    line.map_or_default(|line| format!(": `etcdplan {line}`"))
}

fn lacks_file(words: &[String]) -> bool {
    let parsed = Cli::try_parse_from(command_line(words));
    parsed.is_err_and(|error| error.kind() == ErrorKind::MissingRequiredArgument)
}

/// Puts the program's name before the words, as the parser expects.
fn command_line(words: &[impl AsRef<str>]) -> Vec<&str> {
    ["etcdplan"].into_iter().chain(words.iter().map(AsRef::as_ref)).collect()
}

/// Returns the words from the name of the command on, or none if no word is one.
fn from_command<'a, 'w>(words: &'a [&'w str]) -> &'a [&'w str] {
    let start = words.iter().position(|word| CliCommand::has_subcommand(word));
    start.and_then(|start| words.get(start..)).unwrap_or_default()
}

fn texts(words: &[OsString]) -> Vec<&str> {
    words.iter().skip(1).map(|word| word.to_str().unwrap_or("?")).collect()
}
