//! The `manual` job: one run shows the plans and their ids, and a second run with these ids applies them.

use crate::base::exit_code::Exit;
use crate::base::finding::Finding;
use crate::cli::apply::recorder::{ResultFormat, ResultRecorder};
use crate::cli::apply::rollout::RolloutStage;
use crate::cli::apply::several;
use crate::cli::args::{ApplyArgs, PlanOutputFormat};
use crate::cli::console::Console;
use crate::cli::fleet::Fleet;
use crate::pipeline::job::CiJob;
use crate::report::rollout::list;

pub(super) fn run(args: &ApplyArgs, job: &CiJob, console: Console) -> Result<Exit, Vec<Finding>> {
    let recorder = ResultRecorder::start(ResultFormat::Text, None, console)?;
    let fleet = Fleet::for_rollout(&args.file, args.recursive)?;
    let mut rollout = several::survey(&fleet, args, console)?;
    job.summarize(&several::render_plans(
        rollout.stages.iter(),
        PlanOutputFormat::Markdown,
        console,
    ));

    let (words, exit) = if args.expect.is_empty() {
        ids(&rollout.stages, job)
    } else {
        several::roll_out(&mut rollout, args, recorder, console)?;
        let exit = rollout.exit();
        let way_on = rollout.stop.map(|(_, cause)| several::way_on(cause, exit, "re-run the job"));
        (format!("{}\n\n{}", list(&rollout.rows(), &[]), way_on.unwrap_or_default()), exit)
    };

    job.set_outputs(rollout.stages.iter());
    Console::quote(&format!("\n{words}"));
    job.summarize(&words);
    Ok(exit)
}

/// Returns the message and exit code of a run that only plans. The message has the ids for the second run.
fn ids(stages: &[RolloutStage<'_>], job: &CiJob) -> (String, Exit) {
    let ids: Option<Vec<_>> = stages.iter().map(|stage| Some(stage.shown()?.id)).collect();
    let Some(ids) = ids else {
        let exits: Vec<_> = stages.iter().map(|stage| Exit::after(stage.findings())).collect();
        return ("A cluster has no plan that can be applied.".to_owned(), Exit::worst(&exits));
    };

    let words =
        "Nothing was applied. To apply this, start another run with the same files and flags";
    (format!("{words}, and set {} to:\n\n    {}", job.expect_input, ids.join(" ")), Exit::Done)
}
