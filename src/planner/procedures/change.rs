//! The steps that make the members match the file: joins, removals, moves, restarts and upgrades.

pub(crate) mod corruption;
pub(crate) mod downgrade;

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use crate::base::finding::{Code, Finding};
use crate::base::help::Hint;
use crate::model::cluster::member::{MemberId, Name};
use crate::model::cluster::observation::Disturbance;
use crate::model::cluster::op::Op;
use crate::model::evidence::installs::InstallRecords;
use crate::model::evidence::recording::Recording;
use crate::model::record::pending::PendingWork;
use crate::plan::diff::{self, Change, ChangeKind};
use crate::plan::purpose::PlanPurpose;
use crate::plan::step_safety::NamedEvidence;
use crate::plan::{Plan, Step, assumed_health};
use crate::planner::draft::{PlanDraft, ProposedSteps};
use crate::planner::order::steps_of_a_change::sequences;
use crate::planner::order::what_comes_first;
use crate::planner::procedures::{divergence, reboots};
use crate::planner::request::ChangeRequest;
use crate::planner::{order, required_hooks};

/// The restarts that the state of the hosts makes necessary, and which members restart first.
#[derive(Clone, Copy)]
pub(crate) struct ImplicitRestarts<'a> {
    /// The members whose settings differ from the file.
    pub drifted: &'a BTreeSet<Name>,
    /// The hosts on which the `install` hook must run again.
    pub untried: &'a InstallRecords,
    /// The members that restart for their binary, their TLS files or an unfinished apply, each with the reason.
    pub others: &'a BTreeMap<Name, &'static str>,
    pub pending: &'a PendingWork,
    /// The members that are not restarted for their version alone.
    pub keep_version: &'a BTreeSet<MemberId>,
    /// The members that restart before the others, in their order.
    pub first: &'a [Name],
}

/// Finds each member's change, and the safest order of their steps.
pub(crate) fn propose(
    draft: &mut PlanDraft,
    recording: &Recording,
    asked: &ChangeRequest,
    restarts: ImplicitRestarts<'_>,
) -> Result<ProposedSteps, Vec<Finding>> {
    draft.base = assumed_health::stopped_if_data_was_seen(recording, &draft.topology);
    let versions = restarts.pending.downgrade.zip(draft.topology.cluster.version);
    if versions.is_some_and(|(target, wanted)| target.is_minor_before(wanted)) {
        let enabled = draft.base.disturbances.entry(Disturbance::Downgrade);
        enabled.or_insert_with(|| "the unfinished apply has enabled it".into());
    }
    let first = downgrade::first_step(draft, asked.downgrade);
    let first = first.as_ref();
    if asked.reboots && first.is_some() {
        return Err(reboots::other_changes().detail("a downgrade is enabled").into());
    }

    let steps = if let Some(op) = first {
        // The members change in the cluster that the first step leaves behind.
        let after_first = downgrade::cluster_after(draft, op);
        let before_first = mem::replace(&mut draft.base, after_first);
        let steps = steps_of_members(draft, recording, asked, restarts, first);
        draft.base = before_first;
        steps
    } else {
        steps_of_members(draft, recording, asked, restarts, None)
    };

    let mut steps = steps
        .map_err(|refusals| downgrade::members_first(draft, refusals))
        .map_err(|refusals| without_future_outage(draft, refusals))
        .map_err(|refusals| without_futile_growth(draft, refusals))?;
    if let Some(first) = first {
        downgrade::check_moves(draft, first, restarts.untried)?;
        downgrade::insert(&mut steps, draft, first, restarts.untried);
    }

    Ok(ProposedSteps::new(PlanPurpose::Change, steps))
}

/// Records each member's change in the draft, and returns their steps in the safest order. `first` is the step that
/// enables or cancels a downgrade before them, if any.
fn steps_of_members(
    draft: &mut PlanDraft,
    recording: &Recording,
    asked: &ChangeRequest,
    restarts: ImplicitRestarts<'_>,
    first: Option<&Op>,
) -> Result<Vec<Step>, Vec<Finding>> {
    let ImplicitRestarts { drifted, pending, .. } = restarts;
    let mut compared = draft.base.clone();
    for member in compared.members.iter_mut().filter(|it| restarts.keep_version.contains(&it.id)) {
        member.version = None;
    }
    draft.changes =
        diff::with_pending(&draft.topology, &compared, &asked.members, drifted, pending)?;
    drop_finished_work(draft);
    if asked.reboots {
        reboots::select(draft, recording, restarts.drifted, restarts.untried)?;
    }
    required_hooks::restart_after_install_hook(draft, restarts.untried);
    let is_idle = |change: &&mut Change| match change.kind {
        ChangeKind::Keep => true,
        ChangeKind::Finish => change.member_id.is_some_and(|id| pending.restarts.contains_key(&id)),
        _ => false,
    };
    for change in draft.changes.iter_mut().filter(is_idle) {
        if let Some(reason) = restarts.others.get(&change.member) {
            (change.kind, change.reason) = (ChangeKind::Restart, (*reason).into());
        }
    }
    divergence::check_consent(draft, &asked.members)?;
    assumed_health::count_the_ends_that_stay(draft, &recording.evidence.broken_links);

    let evidence = evidence_for_ordering(draft, recording);
    let mut graph = what_comes_first::with_first_restarts(draft, restarts.first)?;
    if first == Some(&Op::CancelDowngrade) {
        downgrade::reinstall_first(&mut graph, restarts.untried);
    }
    if asked.reboots {
        reboots::requested_first(&mut graph, &recording.evidence.reboots());
    }
    divergence::adapt(&mut graph, draft, &evidence.trust);

    let order = order::find_safest(&graph, draft, &evidence)?;
    let mut steps = what_comes_first::explain(graph, order, draft);

    if asked.reboots {
        for step in &mut steps {
            step.action.op.turn_into_reboot();
        }
    }
    divergence::back_up_trusted(&mut steps, &evidence.trust);
    Ok(steps)
}

/// Forgets the pending work for which the file asks no step.
fn drop_finished_work(plan: &mut Plan) {
    let is_idle = |change: &&Change| {
        change.kind == ChangeKind::CleanUp
            && sequences(change, plan).iter().all(|it| it.steps.is_empty())
    };
    let idle: Vec<_> = plan.changes.iter().filter(is_idle).filter_map(|it| it.member_id).collect();
    plan.changes.retain(|change| change.member_id.is_none_or(|id| !idle.contains(&id)));
    plan.requires.clean_ups.retain(|it| !idle.contains(&it.removed.id));

    let moves =
        |id| plan.changes.iter().any(|it| it.member_id == Some(id) && it.kind == ChangeKind::Move);
    plan.requires.moving.take_if(|begun| !moves(begun.member));
}

/// Returns the evidence against which the search for an order judges each step.
fn evidence_for_ordering(draft: &PlanDraft, recording: &Recording) -> NamedEvidence {
    // New peer URLs may repair a link. The steps are judged again in their order, with all links.
    let is_readdressed = |end: &Name| {
        let mut changes = draft.changes.iter().filter(|change| change.member == *end);
        changes.any(|change| matches!(change.kind, ChangeKind::Readdress | ChangeKind::Move))
    };
    let mut broken_links = draft.named_links(&recording.evidence, &recording.live);
    broken_links.retain(|ends| !ends.iter().any(is_readdressed));

    let suspects = draft.named_suspects(&recording.evidence, &recording.live);
    NamedEvidence {
        broken_links,
        suspects,
        overload: recording.live.overload(),
        ..draft.planned_evidence()
    }
}

/// Corrects refusals that describe an outage which only the plan's own steps would cause.
///
/// Without a quorum, a refusal for an election becomes one for the lost quorum, because waiting would not help. With a
/// quorum, refusals for a lost quorum are dropped if another refusal explains why no order is safe.
fn without_future_outage(draft: &PlanDraft, mut refusals: Vec<Finding>) -> Vec<Finding> {
    if let Some(lost) = draft.base_model().lost_quorum() {
        let election = Disturbance::Election.finding().code;
        for refusal in refusals.iter_mut().filter(|it| it.code == election) {
            refusal.clone_from(&lost);
        }
    } else if refusals.iter().any(|it| !it.is_any_of(Code::NO_QUORUM)) {
        refusals.retain(|it| !it.is_any_of(Code::NO_QUORUM));
    }
    refusals
}

/// Removes the hint to grow the cluster first if the file already has three voters and changes a peer URL. That URL
/// must be corrected before any member can join.
fn without_futile_growth(draft: &PlanDraft, mut refusals: Vec<Finding>) -> Vec<Finding> {
    let corrects = draft.changes.iter().any(|change| change.kind == ChangeKind::Readdress);
    if corrects && draft.topology.voters().count() >= 3 {
        for refusal in &mut refusals {
            refusal.help.retain(|help| *help != Hint::grow_first());
        }
    }
    refusals
}
