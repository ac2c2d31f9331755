//! The CI jobs, behind the hidden `ci` command. They run `plan` and `apply` for the changes of pull requests, as
//! `plan/reviews/` decides. The scripts in `action/` only fetch and post.

mod forecast;
mod history;
mod job;
mod manual;
mod merge;
mod other_jobs;
mod plans;
mod record;
mod request;
mod reverts;
mod reviews;
mod store;

use crate::base::exit_code::Exit;
use crate::base::finding::Finding;
use crate::cli::args::{CiCommand, PlanArgs};
use crate::cli::console::Console;
use crate::cli::fleet::Fleet;

use job::CiJob;

pub(super) fn run(command: &CiCommand, console: Console) -> Result<Exit, Vec<Finding>> {
    match command {
        CiCommand::Plan(args) => run_job(|job| request::run(args, job, console)),
        CiCommand::Apply(args) => run_job(|job| merge::run(args, job, console)),
        CiCommand::Manual(args) => run_job(|job| manual::run(args, job, console)),
        CiCommand::Record(args) => run_job(|job| record::run(args, job, console)),
        CiCommand::Order(args) => check_order(args),
    }
}

fn run_job(work: impl FnOnce(&CiJob) -> Result<Exit, Vec<Finding>>) -> Result<Exit, Vec<Finding>> {
    let job = &CiJob::read()?;
    work(job).inspect_err(|findings| findings.iter().take(1).for_each(|it| job.fail_with(it)))
}

/// Fails if the order of the clusters is undefined. Any other error is left to the plan that follows.
fn check_order(args: &PlanArgs) -> Result<Exit, Vec<Finding>> {
    if let Ok(fleet) = Fleet::in_order(&args.file, args.recursive) {
        fleet.check_order_is_known(&args.file)?;
    }
    Ok(Exit::Done)
}
