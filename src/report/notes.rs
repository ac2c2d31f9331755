//! Which notes a plan has.

use crate::base::finding::Finding;
use crate::base::finding::code::NO_SPARE_VOTER;
use crate::cluster::action::Origin;
use crate::cluster::op::Op;
use crate::evidence::given_settings::settings_of;
use crate::plan::document::Document;
use crate::plan::preparation::Preparation;
use crate::plan::purpose::Purpose;
use crate::plan::{Plan, Step, Summary};
use crate::report::note::{Effect, Note};
use crate::report::{Depth, alternatives, code, counted, settings};

pub(super) fn of_plan<'p>(plan: &'p Document, worst_problem: Option<&Finding>) -> Vec<Note<'p>> {
    if !plan.applyable || (plan.steps.is_empty() && plan.leaves_file_out()) {
        return Vec::new();
    }
    if plan.steps.is_empty() {
        return vec![Note::OfPlan(what_matches(plan, worst_problem))];
    }
    let outlook = match plan.purpose() {
        Purpose::Bootstrap => {
            format!("{}. They create a new, empty cluster.", counted(plan.steps.len(), "step"))
        }
        Purpose::Destroy => {
            format!(
                "{}. They stop the cluster for good, and delete no data.",
                counted(plan.steps.len(), "step")
            )
        }
        // That warning says the same, and names the steps.
        _ if plan.summary.min_can_lose == 0
            && plan.findings.iter().any(|finding| finding.code == NO_SPARE_VOTER) =>
        {
            step_count(plan.summary)
        }
        _ => outlook(plan.summary),
    };
    [Note::OfPlan(outlook)]
        .into_iter()
        .chain(restored_backup(plan))
        .chain(settings::notes(plan))
        .chain(preparations(plan, Depth::Normal))
        .chain(hooks(plan))
        .chain(reboot_program(plan).map(Note::OfPlan))
        .chain(
            alternatives::of_plan(plan)
                .map(|(what, steps)| Note::OfSteps(steps, Effect::Alternative(what))),
        )
        .chain(way_back_from_install(plan).map(Note::OfPlan))
        .chain([removed_data(plan)])
        .chain(departure(plan))
        .chain(unconfirmed_losses(plan).map(Note::OfPlan))
        .collect()
}

/// What `-v` adds: remarks that are true of nearly every plan, and announce no effect.
pub(super) fn routine_notes(plan: &Document) -> Vec<Note<'_>> {
    if !plan.applyable {
        return Vec::new();
    }
    preparations(plan, Depth::Verbose).into_iter().chain(settings::tip(plan)).collect()
}

/// If the file has settings, other notes and warnings say how far those were compared.
fn what_matches(plan: &Document, worst_problem: Option<&Finding>) -> String {
    let has_settings = plan.topology.members.iter().any(|entry| !settings_of(entry).is_empty());
    let (file, spare) = (code(&plan.source.file), counted(plan.summary.min_can_lose, "voter"));
    match (has_settings, worst_problem.map(|problem| problem.message.as_str())) {
        (false, None) => format!("The cluster matches {file}, and can lose {spare}."),
        (false, Some(why)) => format!("The cluster matches {file}, but it is not healthy: {why}."),
        (true, None) => format!("The cluster has the members of {file}, and can lose {spare}."),
        (true, Some(why)) => {
            format!("The cluster has the members of {file}, but it is not healthy: {why}.")
        }
    }
}

/// The number of steps, and how many voters may fail while they run.
pub(crate) fn outlook(summary: Summary) -> String {
    let tolerance = match summary.min_can_lose {
        ..0 => "For part of the plan, the cluster has no quorum.".to_owned(),
        0 => "For part of the plan, one more failure stops the cluster.".to_owned(),
        voters => format!("At every step, the cluster can lose {}.", counted(voters, "voter")),
    };
    format!("{} {tolerance}", step_count(summary))
}

fn step_count(summary: Summary) -> String {
    let Summary { steps, manual_steps, .. } = summary;
    let by_hand =
        if manual_steps > 0 { format!(", {manual_steps} by hand") } else { String::new() };
    format!("{}{by_hand}.", counted(steps, "step"))
}

/// The path of a backup is too long for the table of steps.
fn restored_backup(plan: &Plan) -> Option<Note<'_>> {
    plan.steps.iter().find_map(|step| match step.op() {
        Op::Restore { from: Origin::Backup { path, .. }, .. } => {
            Some(Note::OfSteps(vec![step], Effect::RestoresBackup { path }))
        }
        _ => None,
    })
}

/// The comparisons of hashes only read, so they share one note, which needs `-v`.
fn preparations(plan: &Plan, depth: Depth) -> Vec<Note<'_>> {
    let only_reads = |(_, work): &(_, Preparation)| matches!(work, Preparation::VerifyHashes(_));
    let (reading, others): (Vec<_>, Vec<_>) = plan.preparations().into_iter().partition(only_reads);
    let note = |steps, work| Note::OfSteps(steps, Effect::Preparation(work));
    if depth == Depth::Normal {
        return others.into_iter().map(|(step, work)| note(vec![step], work)).collect();
    }
    let (steps, mut work): (Vec<_>, Vec<_>) = reading.into_iter().unzip();
    Vec::from_iter(work.pop().map(|work| note(steps, work)))
}

fn hooks(plan: &Document) -> impl Iterator<Item = Note<'_>> {
    plan.hooks().programs().map(|(hook, program)| {
        Note::OfSteps(plan.steps_with(hook).collect(), Effect::Hook(hook, program))
    })
}

fn reboot_program(plan: &Document) -> Option<String> {
    let program = code(shell_words::join(plan.reboot_program()?));
    Some(format!("To reboot a host, `apply` runs {program}."))
}

fn way_back_from_install(plan: &Document) -> Option<String> {
    let newer = plan.steps.iter().find_map(|step| plan.version_to_put_back(step))?;
    Some(format!(
        "If the older etcd fails on a host, the hook `install` installs etcd {newer} there again, and `apply` stops."
    ))
}

/// A host that comes back still has the data of its removed member.
fn removed_data(plan: &Document) -> Note<'_> {
    let may_rename = plan.purpose() == Purpose::Change
        && plan.topology.driver.capabilities().renames_removed_data;
    let joins =
        plan.steps.iter().filter(|step| may_rename && step.op().starts() && plan.is_join(step));
    Note::OfSteps(joins.collect(), Effect::RenamesRemovedData)
}

fn departure(plan: &Plan) -> Option<Note<'_>> {
    let step = plan.last_step_before_departure()?;
    // After these alone, clients have nothing that they did not have before the plan.
    let only_prepares =
        |step: &Step| matches!(step.op(), Op::Backup { .. } | Op::MoveLeader { .. });
    if plan.steps.iter().take(step).all(only_prepares) {
        return None;
    }
    Some(Note::EndpointLeaves { after: plan.steps.get(step - 1)? })
}

/// A note on the members that a recovery treats as lost without having inspected them.
fn unconfirmed_losses(plan: &Plan) -> Option<String> {
    let names: Vec<_> = plan.confirm_lost.iter().map(code).collect();
    let names = names.join(", ");
    (!names.is_empty())
        .then(|| format!("`apply` asks you to confirm by name that these are lost: {names}."))
}
