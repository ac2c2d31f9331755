//! Names the kind of a plan's change for the table of clusters, such as "upgrade to 3.6.16".

use crate::base::text::listed;
use crate::model::cluster::op::Op;
use crate::model::evidence::hosts::TlsContent;
use crate::plan::diff::{Change, ChangeKind};
use crate::plan::outline::outline;
use crate::plan::purpose::PlanPurpose;
use crate::plan::{Plan, Step};
use crate::report::{code, counted, settings};

/// The most members that one phrase names. More are counted.
const NAMED: usize = 2;

/// Describes a plan that has changes, in a few words.
pub(super) fn describe(plan: &Plan) -> String {
    match plan.purpose() {
        PlanPurpose::Destroy => return "destroy the cluster".to_owned(),
        PlanPurpose::Change | PlanPurpose::Renewal => {}
        _ => return outline(plan),
    }

    let mut phrases = membership(plan);
    phrases.extend(version(plan));
    phrases.extend(certificates(plan));
    phrases.extend(restarts(plan));
    if phrases.is_empty() { outline(plan) } else { phrases.join(", ") }
}

/// Returns a phrase for each kind of change to the members, their names or their addresses.
fn membership(plan: &Plan) -> Vec<String> {
    let verbs = [
        (ChangeKind::Finish, "finish adding"),
        (ChangeKind::Add, "add"),
        (ChangeKind::Replace, "replace"),
        (ChangeKind::Remove, "remove"),
        (ChangeKind::CleanUp, "clean up after"),
        (ChangeKind::Demote, "demote"),
        (ChangeKind::Move, "move"),
        (ChangeKind::Readdress, "change the peer URLs of"),
        (ChangeKind::Rename, "change the name or client URLs of"),
    ];

    let phrase = |(kind, verb)| {
        let changes = performed(plan).filter(|change| change.kind == kind);
        let names: Vec<_> = changes.map(|change| name(plan, change)).collect();
        match names.len() {
            0 => None,
            1..=NAMED => Some(format!("{verb} {}", listed(names))),
            count => Some(format!("{verb} {count} members")),
        }
    };
    verbs.into_iter().filter_map(phrase).collect()
}

/// Returns the changes that have steps. A plan that only repairs the cluster leaves the others out.
fn performed(plan: &Plan) -> impl Iterator<Item = &Change> {
    let has_steps = |name| plan.steps_of(name).any(|step| !step.op().is_upkeep());
    plan.changes.iter().filter(move |change| {
        has_steps(&change.member) || change.entry.as_ref().is_some_and(has_steps)
    })
}

fn name(plan: &Plan, change: &Change) -> String {
    let live = plan.live(change).and_then(|live| live.name.as_ref());
    code(live.unwrap_or(&change.member))
}

/// Names the new version, whether members are restarted with it or replaced by members that have it.
fn version(plan: &Plan) -> Option<String> {
    let to = plan.topology.cluster.version.filter(|_| plan.has_step(Op::starts))?;
    let mut old = performed(plan).filter_map(|change| plan.live(change)?.version);
    let from = old.find(|from| *from != to)?;
    Some(format!("{} to {to}", if from < to { "upgrade" } else { "downgrade" }))
}

/// Names the changes to the TLS files of existing members. That a new member gets its files goes without saying.
fn certificates(plan: &Plan) -> Vec<String> {
    let joining = plan.turnover().joining;
    let writes = plan.tls_writes().iter().filter(|write| !joining.contains(&write.member));
    let phrases = writes.map(|write| match write.content {
        TlsContent::Certificate(_) => "renew certificates",
        TlsContent::Authorities(_) => "change the trusted CAs",
    });

    let mut phrases: Vec<_> = phrases.map(str::to_owned).collect();
    phrases.sort();
    phrases.dedup();
    phrases
}

/// Counts the restarts that no other phrase explains, and says if any existing member gets other settings.
fn restarts(plan: &Plan) -> Option<String> {
    let only_restarts = |step: &&Step| {
        let mut changes = plan.changes.iter();
        changes.any(|it| it.kind == ChangeKind::Restart && it.member == step.action.member)
    };
    let starts = plan.steps.iter().filter(|step| step.op().starts() && step.member_id.is_some());
    let (restarts, others): (Vec<_>, Vec<_>) = starts.partition(only_restarts);

    let (for_settings, requested): (Vec<&Step>, Vec<&Step>) =
        restarts.into_iter().partition(|step| changes_settings(plan, step));
    let mut phrases = Vec::new();
    if others.iter().any(|step| !plan.is_join(step) && changes_settings(plan, step)) {
        phrases.push("change settings".to_owned());
    }
    if !for_settings.is_empty() {
        let limit = if for_settings.iter().any(|step| plan.may_skip(step)) { "up to " } else { "" };
        phrases.push(format!("{limit}{} for settings", counted(for_settings.len(), "restart")));
    }
    if !requested.is_empty() {
        let reboots = requested.iter().any(|step| matches!(step.op(), Op::Reboot { .. }));
        phrases.push(counted(requested.len(), if reboots { "reboot" } else { "restart" }));
    }
    (!phrases.is_empty()).then(|| phrases.join(", "))
}

fn changes_settings(plan: &Plan, step: &Step) -> bool {
    !plan.shown_settings(step).is_empty()
        || plan.drift_at(step).is_some()
        || settings::written_for(plan, step).next().is_some()
}
