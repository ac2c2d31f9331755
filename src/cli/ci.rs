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
use crate::cli::args::Ci;
use crate::cli::console::Console;

use job::Job;

pub(super) fn run(command: &Ci, console: Console) -> Result<Exit, Vec<Finding>> {
    let job = &Job::read()?;
    let ended = match command {
        Ci::Plan(args) => request::run(args, job, console),
        Ci::Apply(args) => merge::run(args, job, console),
        Ci::Manual(args) => manual::run(args, job, console),
    };
    ended.inspect_err(|findings| findings.iter().take(1).for_each(|it| job.fail_with(it)))
}
