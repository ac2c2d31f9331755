//! The topology file of a command line without `-f`: its argument, `ETCDPLAN_FILE`, or `./etcdplan.yaml`.
//!
//! That file is added as `--file`, so the rest of the program and every printed command see only one form.

use std::env;
use std::ffi::{OsStr, OsString};
use std::path::Path;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command, ValueHint, value_parser};

use crate::base::finding::{Code, Finding};
use crate::base::url::{Url, Urls};
use crate::cli::file;
use crate::cli::invocation::FILE_ARGUMENT;

/// The default file in the working directory.
pub(super) const NAME: &str = "etcdplan.yaml";

/// The help of `-f` in a command that has no positional `FILE`.
pub(super) const FLAG_HELP: &str = "Topology file [default: $ETCDPLAN_FILE, then ./etcdplan.yaml]";

const ABOUT: &str = "Same as -f [default: $ETCDPLAN_FILE, then ./etcdplan.yaml]";

/// The arguments that disable the default file, because with them the operator may mean a different cluster.
const OTHER_TARGETS: [&str; 6] = ["file", "files", "plan", "yes", "endpoints", "from_host"];
const TARGET_VARIABLES: [&str; 4] =
    [ETCDCTL_ENDPOINTS, "ETCDCTL_ENDPOINT", "ETCDCTL_DISCOVERY_SRV", "ETCDPLAN_ENDPOINTS"];
const ETCDCTL_ENDPOINTS: &str = "ETCDCTL_ENDPOINTS";

/// Adds the positional `FILE` argument to `plan`, `status` and `doctor`.
pub(super) fn with_argument(command: Command) -> Command {
    let argument = Arg::new(FILE_ARGUMENT).value_name("FILE").value_parser(value_parser!(OsString));
    let argument = argument.value_hint(ValueHint::AnyPath).help_heading(None::<&str>).help(ABOUT);
    match command.get_name() {
        "plan" => {
            command.arg(argument.num_args(1..)).override_usage("etcdplan plan [OPTIONS] [FILE]...")
        }
        "status" | "doctor" => command.arg(argument.num_args(1..)),
        _ => command,
    }
}

/// Adds `--file` to a command line for each positional file, or else for the default file. Returns the default file if
/// it is used.
pub(super) fn add_to(
    words: &mut Vec<OsString>,
    parser: Command,
) -> Result<Option<OsString>, Finding> {
    let Ok(matches) = parser.ignore_errors(true).try_get_matches_from(&*words) else {
        return Ok(None);
    };
    let Some((name, given)) = matches.subcommand() else { return Ok(None) };

    let arguments = values(given, FILE_ARGUMENT);
    // Never echo such an argument: it may be `root:secret` without `--user`.
    let is_no_file =
        |it: &OsString| it.as_encoded_bytes().contains(&b':') && !Path::new(it).exists();
    if arguments.iter().any(|it| is_no_file(it) || !values(given, "file").is_empty()) {
        return Err(Code::Usage.error("unexpected argument").detail(
            "the only argument is a topology file, in place of `-f`; a URL needs `--endpoints`, \
             and a list of members needs commas",
        ));
    }

    let default = default().filter(|file| arguments.is_empty() && takes_default(name, given, file));
    let flags = arguments.into_iter().chain(default.clone());
    // All that follows etcdctl's first argument is etcdctl's.
    let end = match name {
        "etcdctl" => words.iter().skip(1).position(|word| word == name).map(|place| place + 2),
        _ => words.iter().position(|word| word == "--"),
    };
    let end = end.unwrap_or(words.len());
    words.splice(end..end, flags.map(|file| OsString::from_iter(["--file=".into(), file])));
    Ok(default)
}

/// Whether the command takes a topology file, and no flag or variable rules out the `default` one.
fn takes_default(command: &str, given: &ArgMatches, default: &OsStr) -> bool {
    let mut targets = TARGET_VARIABLES.into_iter().filter(|name| variable(name).is_some());
    let takes_file = match command {
        "issue" | "etcdctl" => true,
        // These need a file, so the variables that `issue` prints must not lead to a dead end.
        "plan" | "apply" | "validate" | "recover" => {
            targets.all(|name| name == ETCDCTL_ENDPOINTS && has_those_endpoints(default))
        }
        "status" | "observe" => targets.next().is_none(),
        "doctor" => values(given, "backup").is_empty() && targets.next().is_none(),
        "backup" => given.subcommand().is_none() && targets.next().is_none(),
        _ => false,
    };
    takes_file && OTHER_TARGETS.iter().all(|id| values(given, id).is_empty())
}

/// Whether `ETCDCTL_ENDPOINTS` has a client URL of this file. The others may be those of members that an edit has
/// removed.
fn has_those_endpoints(path: &OsStr) -> bool {
    let (path, listed) = (Path::new(path), variable(ETCDCTL_ENDPOINTS).unwrap_or_default());
    let Some(Ok(file)) = file::can_be_read_again(path).then(|| file::topology(path)) else {
        return false;
    };
    let is_own = |url: &Url| {
        !url.is_loopback() && file.members.iter().any(|it| it.client_urls.contains(url))
    };
    Urls::from_setting(&listed.to_string_lossy()).iter().any(is_own)
}

/// Whether a command without `-f` would take this file, whatever its endpoints are.
pub(super) fn is_default(file: &Path) -> bool {
    default().is_some_and(|it| it == file)
        && TARGET_VARIABLES.into_iter().all(|name| variable(name).is_none())
}

fn default() -> Option<OsString> {
    let local = Path::new(NAME);
    variable("ETCDPLAN_FILE").or_else(|| local.symlink_metadata().is_ok().then(|| local.into()))
}

fn variable(name: &str) -> Option<OsString> {
    env::var_os(name).filter(|value| !value.is_empty())
}

/// Returns the values given for an argument on the command line. An empty value counts: it may come from an unset
/// variable in a script.
fn values(given: &ArgMatches, id: &str) -> Vec<OsString> {
    let Ok(Some(raw)) = given.try_get_raw(id) else { return Vec::new() };
    if given.value_source(id) != Some(ValueSource::CommandLine) {
        return Vec::new();
    }
    raw.map(OsString::from).collect()
}

/// Explains why the default file was not used, if there is one and the command line has no `-f`.
pub(super) fn why_unused(words: &[OsString]) -> Option<&'static str> {
    let names_file =
        words.iter().any(|word| word == "-f" || word.as_encoded_bytes().starts_with(b"--file"));
    if default().is_none() || names_file {
        return None;
    }

    Some(
        "the default file is not used with `--yes`, or if a flag or a variable names an endpoint or a host",
    )
}
