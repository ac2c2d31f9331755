//! The final output of `apply`: the result, or how to continue or back out.

use crate::apply::ending::{ApplyEnding, ClusterAfterApply, Shortfall, still_needs_replace};
use crate::apply::session::aftermath::Aftermath;
use crate::base::finding::{Code, Finding};
use crate::base::help::{HintCommand, HintFlag, HintSubcommand};
use crate::base::text::listed;
use crate::cli::apply::ClusterApply;
use crate::cli::args::ApplyArgs;
use crate::cli::console::Console;
use crate::cli::progress::{ProgressView, in_words};
use crate::live::drivers::Machines;
use crate::model::cluster::member::Name;
use crate::model::cluster::observation::Disturbance;
use crate::model::cluster::op::Op;
use crate::model::cluster::quorum::Standing;
use crate::plan::job::Job;
use crate::plan::purpose::PlanPurpose;
use crate::plan::{Performer, Plan, Step, Summary};
use crate::planner::way_back::file_edit::way_back_from_start;
use crate::planner::way_back::reach::ChangeExtent;

pub(super) const DIFFERENT_DATA: &str = "the members hold different data";

/// Reports how the run has ended.
pub(super) fn conclude(
    plan: &Plan,
    ending: &ApplyEnding,
    progress: &ProgressView,
    machines: &Machines,
    apply: ClusterApply<'_>,
) -> Result<(), Vec<Finding>> {
    let console = apply.console;
    let errors = ending.result.as_ref().err().map_or_default(Vec::as_slice);
    let is_new = |finding: &&Finding| errors.iter().all(|error| error.code != finding.code);
    let follow_up = progress.final_findings.iter().filter(is_new);
    console.report(&follow_up.cloned().map(Finding::into_warning).collect::<Vec<_>>());

    let outcome = match &ending.result {
        Ok(outcome) => outcome,
        Err(findings) => {
            report_stop(plan, ending, findings, progress, apply);
            return Ok(());
        }
    };

    if plan.purpose() == PlanPurpose::Destroy {
        name_data_left(plan, machines, console);
    }

    console.note("");
    ending.aftermath.leftovers.iter().for_each(|line| console.note(line.clone()));
    // The cluster shows that a member has stopped, but only its host shows that it stays down.
    let is_by_hand = plan.steps.iter().any(|step| step.by == Performer::Hand);
    let if_destroyed = if is_by_hand {
        "is stopped. It is disabled only if no script reported that a member may start again"
    } else {
        "is stopped and disabled"
    };
    console.note(state(plan, outcome.standing, if_destroyed));

    console.report(&ending.aftermath.warnings);
    print_outcome(plan, outcome, ending, console)?;
    warn_of_the_lost(plan, console);
    print_new_cluster_id(plan, apply);
    Ok(())
}

/// Reports a run that stopped early or failed after its last step: why, and how to continue or back out.
fn report_stop(
    plan: &Plan,
    ending: &ApplyEnding,
    findings: &[Finding],
    progress: &ProgressView,
    apply: ClusterApply<'_>,
) {
    let console = apply.console;
    console.note("");
    if !ending.is_ended_by(Code::InterruptedBySignal) && !ending.is_ended_by(Code::StoppedAsAsked) {
        console.report(findings);
    }
    console.report(&ending.aftermath.warnings);

    if !ending.has_acted {
        console.note("Nothing was changed.");
        return;
    }

    ending.aftermath.leftovers.iter().for_each(|line| console.note(line.clone()));
    if let Some(line) = skipped_restarts(&ending.aftermath) {
        console.note(line);
    }
    say_how_to_continue(plan, progress, ending, apply);
    if !ending.is_ended_by(Code::StoppedAsAsked) {
        say_how_to_back_out(plan, &ending.aftermath, console);
    }
}

/// Describes the cluster's voters and fault tolerance. A plan that destroys the cluster uses `if_destroyed` instead.
fn state(plan: &Plan, standing: Option<Standing>, if_destroyed: &str) -> String {
    let cluster = &plan.topology.cluster.name;
    match standing {
        _ if plan.purpose() == PlanPurpose::Destroy => format!("`{cluster}` {if_destroyed}"),
        Some(Standing { healthy: 0, .. }) if plan.purpose() == PlanPurpose::Bootstrap => {
            format!("`{cluster}` is not running yet")
        }
        Some(standing) => format!("`{cluster}` has {}", in_words(standing)),
        None => format!("`{cluster}` could not be observed at the end"),
    }
}

/// Prints the result of a complete run: its findings, its verification, the summary line, and any remaining problem.
fn print_outcome(
    plan: &Plan,
    outcome: &ClusterAfterApply,
    ending: &ApplyEnding,
    console: Console,
) -> Result<(), Vec<Finding>> {
    console.report(&outcome.findings);
    let verdict = outcome.verdict.as_ref().map_or_default(|line| format!("{line}\n"));

    let Summary { add, change, destroy, .. } = plan.summary;
    let skipped = &ending.aftermath.not_restarted;
    // A learner whose restart is skipped may still be promoted.
    let is_promoted = |name| plan.steps_of(name).any(|step| step.op() == &Op::Promote);
    let change = change.saturating_sub(skipped.iter().filter(|name| !is_promoted(*name)).count());
    let skips = skipped_restarts(&ending.aftermath).map_or_default(|line| line + "\n");

    let last_line = if ending.has_acted {
        format!("Apply complete! {add} added, {change} changed, {destroy} destroyed.")
    } else {
        "No changes. Every step was already done.".to_owned()
    };
    let but = reservation(outcome).map_or_default(|why| format!("But {why}.\n"));
    console.print(&format!("{verdict}{skips}{last_line}\n{but}")).map(drop)
}

/// Names the members whose restart was skipped, if there are any.
fn skipped_restarts(Aftermath { not_restarted, .. }: &Aftermath) -> Option<String> {
    let names = listed(not_restarted);
    (!not_restarted.is_empty())
        .then(|| format!("Not restarted: {names} already ran with the file's settings."))
}

/// Describes the problem that remains although every step is done, if there is one.
pub(super) fn reservation(outcome: &ClusterAfterApply) -> Option<&'static str> {
    Some(match (outcome.shortfall, outcome.alarms.first()) {
        (Some(Shortfall::DifferentData), _) => DIFFERENT_DATA,
        (Some(Shortfall::NewAlarm), _) => "a new alarm blocks all writes",
        (_, Some(Disturbance::NoSpace)) => "the NOSPACE alarm still blocks writes",
        (_, Some(_)) => "the CORRUPT alarm still blocks writes",
        (Some(Shortfall::OtherVersion), None) => "a member runs a different version of etcd",
        (Some(Shortfall::OtherClientUrls), None) => "a member differs from the file",
        (Some(Shortfall::ChangesLeft), None) => "some changes of the file are left",
        (Some(Shortfall::MissingMembers), None) => "the cluster has fewer members than the file",
        (Some(Shortfall::Unhealthy), None) => "the cluster is not healthy",
        (None, None) => return None,
    })
}

/// Returns the learner that this run has removed again, if an earlier one had added it. The plan lacks that step.
fn undone_earlier_join<'p>(plan: &'p Plan, done: usize, ending: &ApplyEnding) -> Option<&'p Name> {
    let next = plan.steps.get(done).filter(|_| ending.is_ended_by(Code::LearnerJoinFailed))?;
    let (id, now) = (next.member_id?, &ending.aftermath.change.as_ref()?.reach.members);
    now.iter().all(|member| member.id != id).then_some(&next.action.member)
}

/// Prints the cluster's standing, the steps that are left, and the command that continues.
fn say_how_to_continue(
    plan: &Plan,
    progress: &ProgressView,
    ending: &ApplyEnding,
    apply: ClusterApply<'_>,
) {
    let ClusterApply { args, console, .. } = apply;
    let ProgressView { earlier, done, .. } = *progress;
    let (finished, all) = (earlier + done, earlier + progress.steps.len());
    let standing = state(plan, ending.aftermath.standing, "may still be running");
    if let Some(learner) = undone_earlier_join(plan, done, ending) {
        console.note(format!("Stopped. {standing}. The next plan adds {learner} again."));
    } else {
        let left = if finished < all { " Left:" } else { "" };
        console.note(format!("Stopped after {finished} of {all} steps. {standing}.{left}"));
        for (number, step) in (earlier + 1..).zip(&progress.steps).skip(done) {
            console.note(format!("   {number:>2}  {step}"));
        }
    }

    // The file must have the new id by the time that the cluster no longer records the recovery as unfinished.
    if args.recovery.first().is_some() && has_started_new_cluster(plan, done) {
        print_new_cluster_id(plan, apply);
    }
    // The plan that finishes a recovery no longer knows the lost members. A start that was cut short may still succeed.
    let begun = if ending.is_ended_by(Code::StoppedAsAsked) { done } else { done + 1 };
    if has_started_new_cluster(plan, begun) {
        warn_of_the_lost(plan, console);
    }
    // With a stuck lock, the same command would fail again. The error's hint has the command that works.
    if !ending.is_ended_by(Code::LockOrRecordUnwritable) {
        console.note(format!("To continue: `{}`", next_command(plan, done, args, console)));
    }

    if args.plan.is_some() && plan.has_step(Op::replaces_cluster) {
        let command =
            console.invocation.pasteable(&command_for_file(plan, done), &plan.source.file);
        console.note(format!(
            "A saved plan ignores edits of the file. After an edit, run: `{command}`"
        ));
    }

    // A recovery that restarts members may be able to leave one out. A restored cluster starts with only one.
    let restarts_members = plan.is_recovery() && plan.goal().id == plan.base.cluster_id;
    if restarts_members
        && let Some(step) = plan.steps.get(done)
        && step.op().starts()
    {
        say_what_to_do_if_start_fails(plan, step, console);
    }
}

/// Whether the cluster of a recovery has started after `done` steps. A plan that only finishes one finds it running.
fn has_started_new_cluster(plan: &Plan, done: usize) -> bool {
    !plan.is_recovery() || plan.steps.iter().take(done).any(|step| step.op().starts())
}

/// Builds the command that continues a saved recovery from its topology file.
fn command_for_file(plan: &Plan, done: usize) -> HintCommand {
    let recovery = plan.recovery_without(&[]).applied();
    if recovery.flags.is_empty() && has_started_new_cluster(plan, done) {
        return HintSubcommand::Apply.into();
    }
    recovery
}

/// Prints the alternatives for a recovery in which `step` cannot start its member.
fn say_what_to_do_if_start_fails(plan: &Plan, step: &Step, console: Console) {
    let file = &plan.source.file;
    let member = &step.action.member;
    if let Some(edit) = way_back_from_start(plan, step) {
        let start = HintSubcommand::Apply.with([HintFlag::RESTART_ALL]);
        console.note(format!(
            "If {member} cannot start with the file's settings, {edit}, then run: `{}`",
            console.invocation.pasteable(&start, file)
        ));
    }

    let recover = |lost: Option<HintFlag>| {
        console.invocation.pasteable(&HintSubcommand::Recover.with(lost).applied(), file)
    };
    // `--lost` is refused for a member that has its data, unless the others have a quorum.
    console.note(if plan.goal().standing().can_lose() > 0 {
        let recover = recover(Some(HintFlag::lost(member)));
        format!("If etcd does not start on its data, recover without that member: `{recover}`")
    } else {
        let recover = recover(None);
        format!(
            "If etcd finds its database damaged, move `member/snap/db` to another directory. This \
             command then uses the WAL or another member, or asks for a backup: `{recover}`"
        )
    });
}

/// Prints which members have the change, and how to undo it.
fn say_how_to_back_out(plan: &Plan, aftermath: &Aftermath, console: Console) {
    let Some(change) = &aftermath.change else { return };
    let groups = [
        ("Changed", ChangeExtent::Changed),
        ("Not restarted, but the host may have the change", ChangeExtent::Begun),
        ("With an earlier, unfinished change", ChangeExtent::Earlier),
        ("Not changed", ChangeExtent::Unchanged),
    ];
    let sentences = groups.into_iter().filter_map(|(title, extent)| {
        let names: Vec<&str> = change.reach.names(extent).into_iter().map(|name| &**name).collect();
        (!names.is_empty()).then(|| format!("{title}: {}.", names.join(", ")))
    });
    console.note(sentences.collect::<Vec<_>>().join(" "));

    match change.way_back(aftermath.standing) {
        Err(why) => console.note(format!("You cannot back out: {why}.")),
        Ok(way) => {
            let back = HintSubcommand::Apply.with(way.flags.iter().cloned());
            let command = console.invocation.pasteable(&back, &plan.source.file);
            let first = way.instruction();
            console.note(format!("To back out, {first}, then run: `{command}`"));
        }
    }
}

/// Builds the command that continues a run that stopped after `done` steps.
fn next_command(plan: &Plan, done: usize, args: &ApplyArgs, console: Console) -> String {
    // Once the quorum is back, `--restart` would restart the members that this run has started.
    if plan.is_recovery() && !args.requests.restart.is_empty() {
        let left = plan.steps.iter().skip(done).flat_map(|step| ["--restart", &step.action.member]);
        let command = console.invocation.command_line(&["apply"], &["until", "restart"]);
        return format!("{command} {}", shell_words::join(left)).trim_end().to_owned();
    }
    // Once the starts of a recovery have brought the quorum back, its flags would refuse the others.
    if args.recovery.first().is_some()
        && !plan.has_step(Op::replaces_cluster)
        && plan.is_recovery()
        && plan.stages.get(done).is_some_and(|stage| stage.standing().has_quorum())
    {
        let left = plan.steps.iter().skip(done).map(|step| HintFlag::restart(&step.action.member));
        return console.invocation.pasteable(&HintSubcommand::Apply.with(left), &plan.source.file);
    }
    // This plan has replaced the record that names the restored backup.
    if args.recovery.backup.is_some() && !plan.is_recovery() {
        return console.invocation.pasteable(&HintSubcommand::Apply.into(), &plan.source.file);
    }
    let left_out: &[_] =
        if still_needs_replace(plan, done) { &["until"] } else { &["until", "replace"] };
    console.invocation.command_line(&["apply"], left_out)
}

/// After a recovery that changed the cluster id, warns never to start the lost members: they may still have the old
/// cluster's data and settings.
fn warn_of_the_lost(plan: &Plan, console: Console) {
    let host = |name: &Name| match plan.topology.member(name) {
        Some(_) => format!("the old host of {name}"),
        None => name.to_string(),
    };
    let names: Vec<_> = plan.confirm_lost.iter().map(host).collect();
    if !names.is_empty() && plan.goal().id != plan.base.cluster_id {
        let names = names.join(", ");
        console.note(format!(
            "Never start etcd on {names}: the data there could bring the old cluster back."
        ));
    }
}

/// Names the directories that a destroyed cluster leaves behind.
fn name_data_left(plan: &Plan, machines: &Machines, console: Console) {
    console.note("");
    for job in Job::all(plan) {
        let dir = machines
            .data_directory(&job)
            .map_or("its data directory".to_owned(), |dir| format!("`{dir}`"));
        console.note(format!(
            "The data of {} stays in {dir} on `{}`.",
            job.member,
            job.place().host
        ));
    }
}

/// Prints the id of a new cluster, which the file does not contain yet.
pub(super) fn print_new_cluster_id(plan: &Plan, apply: ClusterApply<'_>) {
    let ClusterApply { args, wanted, console, .. } = apply;
    let in_file = wanted.topology.cluster.id;
    let is_unnamed = args.requests.bootstrap && in_file.is_none();
    // A plan that finishes a recovery accepts a file that has the id of the lost cluster.
    let is_outdated = plan.topology.cluster.id.is_some_and(|id| in_file != Some(id));
    let id = match plan.new_cluster() {
        Some(id) => id,
        None if is_unnamed || is_outdated => plan.base.cluster_id,
        None => return,
    };
    console.note(format!("Write the id of the new cluster into the file: `cluster.id: \"{id}\"`"));
}

/// Returns the problem that the checks after a complete run have found, for the journal.
pub(super) fn final_check_failure(
    result: &Result<ClusterAfterApply, Vec<Finding>>,
) -> Option<&str> {
    match result {
        Ok(outcome) => reservation(outcome),
        Err(errors) => errors.first().map(|error| error.message.as_str()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_crash_after_the_last_step_fails_the_final_check() {
        let crash = Code::CrashedAfterChange.error("m1 has crashed");
        assert_eq!(final_check_failure(&Err(crash.into())), Some("m1 has crashed"));
        assert_eq!(final_check_failure(&Ok(ClusterAfterApply::default())), None);
    }
}
