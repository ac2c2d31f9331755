//! The command line that performs a plan, or continues a run.

use std::sync::{LazyLock, Mutex, PoisonError};

use clap::parser::ValueSource;
use clap::{ArgMatches, Command, CommandFactory as _};

use crate::cli::args::Cli;

/// Parsed once, because each of many plans has its own follow-up.
static INVOCATION: LazyLock<(Command, ArgMatches)> =
    LazyLock::new(|| (Cli::command(), Cli::command().try_get_matches().unwrap_or_default()));

/// During a rollout: the file and the change id of the cluster whose turn it is, which its commands name.
static TURN: Mutex<Option<(String, String)>> = Mutex::new(None);

pub(in crate::cli) fn set_turn(turn: Option<(String, String)>) {
    *TURN.lock().unwrap_or_else(PoisonError::into_inner) = turn;
}

/// Builds a follow-up command line: `start`, then the arguments of this invocation that the new command also
/// accepts, except those in `left_out`. The password is omitted.
pub(in crate::cli) fn command_line(start: &[&str], left_out: &[&str]) -> String {
    let mut words = vec!["etcdplan".to_owned()];
    words.extend(start.iter().map(|word| (*word).to_owned()));
    let name = start.first().copied().unwrap_or_default();
    words.extend(given(name, |id| !left_out.contains(&id)));
    shell_words::join(words)
}

/// The flags of this invocation that say how to reach the cluster. None of them confirms anything.
pub(in crate::cli) fn connection_flags() -> Vec<String> {
    given("apply", |id| ["endpoints", "cacert", "cert", "key", "user"].contains(&id))
}

/// The flags of this invocation that lead to the cluster, if `--from-host` is among them.
pub(in crate::cli) fn from_host_flags() -> Option<String> {
    let is_given = !given("adopt", |id| id == "from_host").is_empty();
    let login = given("adopt", |id| ["from_host", "ssh_user", "ssh_config"].contains(&id));
    is_given.then(|| shell_words::join([login, connection_flags()].concat()))
}

/// The same, if only `--endpoints` leads to the cluster.
pub(in crate::cli) fn endpoint_flags() -> Option<String> {
    let has = |wanted| !given("apply", |id| id == wanted).is_empty();
    (has("endpoints") && !has("file") && !has("plan"))
        .then(|| shell_words::join(connection_flags()))
}

/// The value of `-f`, if there is exactly one.
pub(in crate::cli) fn only_file() -> Option<String> {
    let [_flag, file] = <[String; 2]>::try_from(given("apply", |id| id == "file")).ok()?;
    Some(file)
}

/// The wanted arguments of this invocation, as the command `name` takes them.
fn given(name: &str, is_wanted: impl Fn(&str) -> bool) -> Vec<String> {
    let mut words = Vec::new();
    let (command, matches) = &*INVOCATION;
    let arguments = command.find_subcommand(name).into_iter().flat_map(Command::get_arguments);
    let Some((_, parsed)) = matches.subcommand() else { return words };
    let parsed = parsed.subcommand().map_or(parsed, |(_, inner)| inner);
    let turn = TURN.lock().unwrap_or_else(PoisonError::into_inner).clone();
    for argument in arguments {
        let id = argument.get_id();
        if let Some((file, change)) = turn.as_ref().filter(|_| is_wanted(id.as_str())) {
            match id.as_str() {
                "file" => words.extend(["-f".to_owned(), file.clone()]),
                "expect" => words.extend(["--expect".to_owned(), change.clone()]),
                _ => {}
            }
            if ["file", "expect", "recursive"].contains(&id.as_str()) {
                continue;
            }
        }
        let is_given = parsed.ids().any(|present| present == id)
            && parsed.value_source(id.as_str()) == Some(ValueSource::CommandLine);
        if !is_given || !is_wanted(id.as_str()) {
            continue;
        }
        let short = argument.get_short().map(|short| format!("-{short}"));
        let flag = short.or_else(|| Some(format!("--{}", argument.get_long()?)));
        if !argument.get_action().takes_values() {
            words.extend(flag);
            continue;
        }
        for value in parsed.get_raw(id.as_str()).into_iter().flatten() {
            let value = value.to_string_lossy();
            let name = value.split(':').next().unwrap_or_default();
            words.extend(flag.clone());
            words.push(if id == "user" { name.to_owned() } else { value.into_owned() });
        }
    }
    words
}
