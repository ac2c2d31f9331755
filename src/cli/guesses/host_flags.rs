//! Answers a flag that reads the hosts, if it is given to a command that spells it differently.
//!
//! The parser would suggest whatever looks alike: `--check-data`, which pauses members, or `--lost`.

use clap::Parser as _;
use clap::error::{ContextKind, ErrorKind};

use crate::base::finding::{Code, Finding};
use crate::cli::args::Cli;
use crate::cli::guesses::{command_line, from_command, pasteable};

/// Returns the usage error, if `error` rejects such a flag.
pub(super) fn answer(error: &clap::Error, words: &[&str]) -> Option<Finding> {
    let typed = error.get(ContextKind::InvalidArg)?.to_string();
    let (command, arguments) = from_command(words).split_first()?;
    if error.kind() != ErrorKind::UnknownArgument || !arguments.contains(&typed.as_str()) {
        return None;
    }

    let instead = |flag: &str| with_flag(words, &typed, flag);
    let hint = match (*command, typed.as_str()) {
        ("plan", "--hosts") => format!("to read the hosts, use {}", instead("--refresh")),
        ("apply", "--hosts") => {
            format!("to correct the settings on the hosts, use `-f` and {}", instead("--refresh"))
        }
        ("status" | "doctor" | "adopt" | "observe", "--check-hosts" | "--refresh") => {
            format!("to read the hosts, use {}", instead("--hosts"))
        }
        ("status" | "doctor" | "adopt" | "observe", "--no-refresh") => {
            format!("leave it out; the flag that makes `{command}` read the hosts is `--hosts`")
        }
        ("recover", "--hosts" | "--check-hosts" | "--refresh") => {
            "`recover` reads the hosts whenever the driver can, so leave it out".to_owned()
        }
        _ => return None,
    };
    Some(Code::Usage.error(format!("`{command}` has no flag `{typed}`")).help(hint))
}

/// Names `flag`, followed by the command line that has it in place of `typed`, if that would be accepted.
fn with_flag(words: &[&str], typed: &str, flag: &str) -> String {
    let words: Vec<_> =
        words.iter().map(|word| if *word == typed { flag } else { *word }).collect();
    // The file may be an argument or the default, which the parser does not see.
    let is_rejected = Cli::try_parse_from(command_line(&words))
        .is_err_and(|error| error.kind() != ErrorKind::MissingRequiredArgument);
    let line = if is_rejected { String::new() } else { pasteable(&words) };
    format!("`{flag}`{line}")
}
