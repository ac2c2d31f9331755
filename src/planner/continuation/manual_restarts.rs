//! Plans the rest of an unfinished apply after someone has restarted members manually.
//!
//! The interrupted plan would show those members as they were, and its steps are no longer done in order. So a new
//! plan takes its place, if that plan has exactly the steps that `status` lists as left.

use std::collections::BTreeSet;

use super::{DraftFor, is_work};
use crate::model::cluster::member::MemberId;
use crate::model::evidence::recording::Recording;
use crate::model::record::intent::Intent;
use crate::model::topology::Topology;
use crate::planner::draft::PlanDraft;
use crate::planner::progress::done::earlier_restarts::{PlainRestart, ProcessComparison};
use crate::planner::request::{ChangeRequest, DriftMode};

/// Compares the members' processes with the file. Hosts that were read only for the checks of `apply` do not count, so
/// that `plan` and `apply` show the same steps.
pub(super) fn compare(
    intent: &Intent,
    topology: &Topology,
    now: &Recording,
    drift: DriftMode,
) -> ProcessComparison {
    let hosts = now.evidence.hosts.as_ref().filter(|_| drift.reads_hosts());
    ProcessComparison::with_hosts(intent, topology, &now.live, &now.evidence, hosts)
}

/// Returns a new plan for the steps that are left. Returns `None` if nobody has restarted a member manually, or if the
/// new plan would do anything else.
pub(super) fn plan_the_rest(
    intent: &Intent,
    now: &Recording,
    seen: &ProcessComparison,
    asked: &ChangeRequest,
    draft_for: &DraftFor<'_>,
) -> Option<PlanDraft> {
    let finished = intent.finished_restarts(&now.live, seen, PlainRestart::NeedsRun);
    let mut members = finished.iter().filter_map(|id| now.live.member(*id));
    members.find(|member| intent.was_restarted_otherwise(member))?;

    let remaining = intent.remaining(&now.live, seen);
    let left: Vec<_> = remaining.iter().map(|step| step.action).filter(|it| is_work(it)).collect();

    let mut plan = draft_for(now, asked, None);
    // Neither the file nor the record shows a restart that is only repeated for lack of evidence.
    let restarts = left.iter().filter(|it| it.op().restarts()).map(|it| it.member.clone());
    let repeated: Vec<_> =
        restarts.filter(|name| plan.steps_of(name).all(|it| it.op().is_upkeep())).collect();
    if !repeated.is_empty() {
        let mut flags = asked.clone();
        flags.members.restart.extend(repeated);
        plan = draft_for(now, &flags, None);
    }

    let planned: Vec<_> =
        plan.steps.iter().map(|step| &step.action).filter(|it| is_work(it)).collect();
    let is_the_rest = planned.len() == left.len() && planned.iter().all(|it| left.contains(it));
    (is_the_rest && !plan.is_refused()).then_some(plan)
}

/// Returns the members on this machine that someone has restarted with the settings of the unfinished apply.
pub(crate) fn on_this_machine(topology: &Topology, now: &Recording) -> BTreeSet<MemberId> {
    let Some(intent) = &now.evidence.intent else { return BTreeSet::new() };
    let seen = ProcessComparison::with_hosts(intent, topology, &now.live, &now.evidence, None);

    let mut members = seen.matching;
    members.retain(|id| {
        now.evidence.local_settings.contains_key(id)
            && now.live.member(*id).is_some_and(|member| intent.was_restarted_otherwise(member))
    });
    members
}
