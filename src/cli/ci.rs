//! `etcdplan ci`: the decisions and reports of the CI jobs. The scripts in `action/` only fetch and post.

mod forecast;
mod history;
mod job;
mod manual;
mod merge;
mod other_jobs;
mod request;
mod reverts;
mod reviews;

use crate::base::finding::Finding;
use crate::cli::Exit;
use crate::cli::args::CiCommand;
use crate::cli::console::Console;

use job::CiJob;

pub(super) fn run(command: &CiCommand, console: Console) -> Result<Exit, Vec<Finding>> {
    let job = &CiJob::read()?;
    let ended = match command {
        CiCommand::Plan(args) => request::run(args, job, console),
        CiCommand::Apply(args) => merge::run(args, job, console),
        CiCommand::Manual(args) => manual::run(args, job, console),
    };
    ended.inspect_err(|findings| findings.iter().take(1).for_each(|it| job.fail_with(it)))
}
