//! `apply` for several clusters: shows all plans, asks once, and applies them in order.

use crate::base::finding::{Code, Finding};
use crate::cli::Exit;
use crate::cli::apply::ApplyResult;
use crate::cli::apply::confirmation::{check_can_ask, confirm_all};
use crate::cli::apply::recorder::{ResultFormat, ResultRecorder};
use crate::cli::apply::rollout::{Rollout, RolloutStage, SurveyedCluster};
use crate::cli::args::{ApplyArgs, PlanOutputFormat, TextOrJson};
use crate::cli::console::Console;
use crate::cli::fleet::{self, Fleet};
use crate::cli::output::PlanResults;
use crate::cli::planning::refuse_flags_for_one;
use crate::plan::Plan;
use crate::plan::reviews::next_change::{
    PlanStatus, Review, ReviewedPlan, RolloutDecision, StopReason,
};
use crate::planner::draft::as_checked;
use crate::report::rollout;

pub(super) fn run(args: &ApplyArgs, console: Console) -> Result<Exit, Vec<Finding>> {
    let form =
        if args.format == TextOrJson::Json { ResultFormat::Lines } else { ResultFormat::Text };
    let recorder = ResultRecorder::start(form, None, console)?;
    Ok(recorder.print_after(console, |console| apply_all(args, recorder, console)))
}

fn apply_all(
    args: &ApplyArgs,
    recorder: &'static ResultRecorder,
    console: Console,
) -> Result<Exit, Vec<Finding>> {
    if let Some(flag) = args.recovery.first() {
        let message = format!("`{flag}` recovers one cluster: name its file, and nothing else");
        return Err(Code::Usage.error(message).into());
    }
    check_can_ask(args, console)?;
    let fleet = Fleet::for_rollout(&args.file, args.recursive)?;
    let mut rollout = survey(&fleet, args, console)?;
    roll_out(&mut rollout, args, recorder, console)?;

    let exit = rollout.exit();
    console.note("");
    Console::quote(&rollout::list(&rollout.rows(), &[]).replace("**", ""));

    if let Some((index, cause)) = rollout.stop {
        let trouble = rollout.rows().into_iter().nth(index).and_then(|row| row.trouble);
        recorder.record_for(index, |result| result.set_stop(exit, trouble));
        let command = console.invocation.command_line(&["apply"], &[]);
        console.note(way_on(cause, exit, &format!("run `{command}`")));
    }
    Ok(exit)
}

/// Plans all clusters, checks their hosts, and prints the plans.
pub(crate) fn survey<'f>(
    fleet: &'f Fleet,
    args: &ApplyArgs,
    console: Console,
) -> Result<Rollout<'f>, Vec<Finding>> {
    fleet.name_skipped(console);
    let files = fleet.at_least_one_cluster()?;
    if files.len() > 1 {
        check_flags(args)?;
    }

    let ids = args.expected_ids().count();
    if ids != 0 && ids != files.len() {
        let message =
            format!("`--expect` needs one id for each cluster: {}, not {ids}", files.len());
        return Err(Code::Usage.error(message).into());
    }

    let flags = (&args.requests, args.hosts, &args.connection);
    let rollout = Rollout::survey(fleet, &files, async |file| {
        SurveyedCluster::live(file, true, flags, console).await
    })?;

    let results = results_with(rollout.stages.iter(), |plan| as_checked(plan, Vec::new(), None));
    console.print(&results.render(PlanOutputFormat::Text, args.verbose, console))?;
    if files.len() > 1 {
        console.print(&rollout::overview(results.files()))?;
    }

    let changing: Vec<_> =
        rollout.stages.iter().filter(|it| it.differs()).map(|it| it.file).collect();
    if let Some(warning) = fleet.order_warning(&args.file, &changing) {
        console.note(format!("Warning: {warning}"));
    }

    Ok(rollout)
}

/// Renders the initial plans of these clusters as one document.
pub(crate) fn render_plans<'s>(
    stages: impl Iterator<Item = &'s RolloutStage<'s>>,
    format: PlanOutputFormat,
    console: Console,
) -> String {
    results_with(stages, Plan::clone).render(format, false, console)
}

fn results_with<'s>(
    stages: impl Iterator<Item = &'s RolloutStage<'s>>,
    as_shown: impl Fn(&Plan) -> Plan,
) -> PlanResults {
    let mut results = PlanResults::default();
    for stage in stages {
        match &stage.plan {
            Ok(plan) => results.add_plan(as_shown(plan)),
            Err(why) => results.add_failure(&stage.file.path.to_string_lossy(), why),
        }
    }
    results
}

/// Asks for confirmation, and applies the clusters in order. Changes no cluster unless each has the expected plan.
pub(crate) fn roll_out(
    rollout: &mut Rollout<'_>,
    args: &ApplyArgs,
    recorder: &'static ResultRecorder,
    console: Console,
) -> Result<(), Finding> {
    let results = rollout.stages.iter().map(|it| ApplyResult::not_reached(&it.file.path, &it.plan));
    recorder.set_clusters(results.collect());

    for (index, stage) in rollout.stages.iter_mut().enumerate() {
        // An earlier attempt may have made the change already. The cluster must then be as healthy as it was before.
        let shown = expected_id(stage, index, args).map(|id| ReviewedPlan {
            id,
            is_change: true,
            ..ReviewedPlan::default()
        });
        stage.target.reviews = vec![Review { shown, ..Review::default() }];
        stage.target.is_in_push = true;

        let cause = match stage.target.verdict(false) {
            RolloutDecision::Stop(StopReason::Unreviewed) => StopReason::Refused,
            RolloutDecision::Stop(cause) if cause != StopReason::Unwell => cause,
            _ => continue,
        };
        rollout.stop.get_or_insert((index, cause));
    }

    if rollout.stop.is_none() {
        confirm_all(rollout.stages.iter().filter_map(|it| it.plan.as_ref().ok()), args, console)?;
    }

    while rollout.next_turn(recorder).is_some() {
        rollout.take_turn(args, recorder, console);
    }
    recorder.end_turns();
    Ok(())
}

/// Returns the id of the change that the cluster at `index` must get: one from `--expect`, or else that of its plan.
fn expected_id(stage: &RolloutStage<'_>, index: usize, args: &ApplyArgs) -> Option<String> {
    // An id that matches this cluster's change counts wherever it is in the list.
    if let Some(live) = &stage.target.live
        && let PlanStatus::Change(ids) = &live.need
        && let Some(id) = args.expected_ids().find(|id| ids.contains(id))
    {
        return Some(id.clone());
    }
    if let Some(id) = args.expected_ids().nth(index) {
        return Some(id.clone());
    }
    stage.shown().map(|shown| shown.id)
}

/// Builds the hint for continuing a stopped rollout. `again` is the instruction to repeat it, such as "re-run the job".
pub(crate) fn way_on(cause: StopReason, exit: Exit, again: &str) -> String {
    if exit == Exit::Stale {
        return "That cluster was not touched. Review its current plan, and apply it with the new id.".to_owned();
    }
    let or = if cause == StopReason::Unwell { ", or leave that cluster out" } else { "" };
    format!("Repair the cause{or}, and {again} to continue.")
}

/// Refuses the `apply` flags that only work with a single cluster.
pub(crate) fn check_flags(args: &ApplyArgs) -> Result<(), Finding> {
    refuse_flags_for_one(&args.requests, &args.connection)?;
    fleet::refuse_flags(&[
        (args.until.is_some(), "--until"),
        (args.no_verify, "--no-verify"),
        (!args.confirm_lost.is_empty(), "--confirm-lost"),
        (args.confirm_destroy.is_some(), "--confirm-destroy"),
    ])
}
