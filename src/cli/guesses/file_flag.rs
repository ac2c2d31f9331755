//! Answers `apply FILE.yaml`. The argument of `plan` is a topology file, but that of `apply` is a saved plan.

use std::path::Path;

use clap::CommandFactory as _;

use crate::base::finding::{Code, Finding};
use crate::cli::args::Cli;
use crate::cli::file;
use crate::cli::guesses::{command_line, from_command};
use crate::cli::invocation::CliInvocation;

/// Fails if the argument of `apply` is a topology file.
pub(in crate::cli) fn refuse_topology_as_plan(
    plan: Option<&Path>,
    invocation: &CliInvocation,
) -> Result<(), Finding> {
    let Some(path) = plan.filter(|path| file::is_topology(path)) else { return Ok(()) };
    let file = path.to_string_lossy();
    Err(missing_flag(Code::NotAPlan, &file, &["apply", "-f", &file], invocation))
}

/// Returns the usage error for a rejected command line that lacks only the `-f`, such as `apply prod.yaml --restart
/// m1`.
pub(super) fn answer(words: &[&str]) -> Option<Finding> {
    if from_command(words).first() != Some(&"apply") {
        return None;
    }

    words.iter().enumerate().find_map(|(at, word)| {
        let (before, after) = words.split_at(at);
        let corrected = [before, &["-f"][..], after].concat();
        let matches = Cli::command().try_get_matches_from(command_line(&corrected)).ok()?;
        let invocation = CliInvocation::new(Cli::command(), matches);
        file::is_topology(Path::new(word))
            .then(|| missing_flag(Code::Usage, word, &["apply"], &invocation))
    })
}

/// The suggested command drops `--yes`, because nobody has seen its plan.
fn missing_flag(code: Code, file: &str, start: &[&str], invocation: &CliInvocation) -> Finding {
    let command = invocation.command_line(start, &["plan", "yes"]);
    code.error(format!("`{file}` is a topology file, not a saved plan"))
        .help(format!("use `-f`: `{command}`"))
}
