//! Planning from a file while an apply has not finished: the same command continues the same change.
//!
//! Planning is a pure function, so the file and the cluster in the recorded [`Intent`] reproduce the interrupted plan.
//! A run then finds its position in that plan, as it does in a saved plan.

mod interrupted_plan;
pub(super) mod manual_restarts;
mod repeated_replace;
mod work_left;

use crate::base::finding::Finding;
use crate::model::cluster::action::Action;
use crate::model::cluster::member::Health;
use crate::model::cluster::observation::LiveMember;
use crate::model::evidence::recording::Recording;
use crate::model::record::intent::{Intent, Restarted};
use crate::model::topology::Topology;
use crate::plan::diff::pair::{as_member, fits};
use crate::planner::draft::PlanDraft;
use crate::planner::inputs::{BegunRestarts, Planner};
use crate::planner::request::ChangeRequest;

use interrupted_plan::{InterruptedPlan, is_bootstrap};
use work_left::work_left;

/// What a plan means for the unfinished apply, with the finding that says so.
pub(super) enum EarlierApply {
    IsContinued(Finding),
    /// The plan is a new one, and leaves out some work of that apply.
    HasWorkLeft(Finding),
}

/// Plans the operator's file for a cluster, with these flags.
type DraftFor<'a> = dyn Fn(&Recording, &ChangeRequest, Option<&BegunRestarts>) -> PlanDraft + 'a;

/// Returns the interrupted plan if the operator asks for the same change, and otherwise a new one.
pub(super) fn choose(
    planner: Planner<'_>,
    asked: &ChangeRequest,
    draft_for: &DraftFor<'_>,
) -> (PlanDraft, Option<EarlierApply>) {
    // A repeated `--replace` spares a new member, unless the plan is then refused: replacing it may be the remedy.
    let spared = repeated_replace::without_effect(planner.file, planner.recording);
    if let Some(sparing) = asked.without_replacing(&spared) {
        let (draft, earlier) = interrupted_or_new(planner, &sparing, draft_for);
        if !draft.is_refused() {
            return (draft, earlier);
        }
    }
    interrupted_or_new(planner, asked, draft_for)
}

/// Chooses between the interrupted plan and a new one. The first reason that applies decides.
fn interrupted_or_new(
    Planner { recording: now, request, .. }: Planner<'_>,
    asked: &ChangeRequest,
    draft_for: &DraftFor<'_>,
) -> (PlanDraft, Option<EarlierApply>) {
    let new = draft_for(now, asked, None);
    let implied = intent_behind_alarm(now, &new.topology, asked, draft_for);
    let Some(intent) = implied.as_ref().or(now.evidence.intent.as_ref()) else {
        return (new, None);
    };

    let seen = manual_restarts::compare(intent, &new.topology, now, request.drift);
    let instead = |draft: PlanDraft| {
        let left = work_left(&draft, intent, now, &seen);
        (draft, left.map(EarlierApply::HasWorkLeft))
    };
    let resume = |interrupted: InterruptedPlan| {
        let notice = interrupted.notice(&now.live);
        (interrupted.plan, Some(EarlierApply::IsContinued(notice)))
    };

    // Reboots have a record of their own, by which a new plan leaves out those that are done.
    if asked.reboots || !intent.reboots.0.is_empty() {
        return instead(new);
    }
    // The operator asks for a different change, or the cluster no longer fits the interrupted plan.
    let Some(interrupted) = InterruptedPlan::rebuild(intent, now, &new.topology, asked, draft_for)
    else {
        // Even so, a repeated `--replace` must not remove the new member too.
        let left = asked.without_replacing(&repeated_replace::done(&new.topology, now));
        return instead(left.map_or(new, |left| draft_for(now, &left, None)));
    };
    // The interrupted plan would only wait for the lock. A new plan says how to regain the quorum.
    if now.live.leader.is_none() && interrupted.needs_leader() {
        return instead(new);
    }
    // A new plan would not know the old host of the member.
    if interrupted.is_between_hosts() {
        return resume(interrupted);
    }

    // A new plan would take `--replace` to mean the new member.
    if !asked.members.replace.is_empty() && interrupted.has_begun() {
        let left = asked.without_replacing(&interrupted.new_members());
        let rest = left.map_or(new, |left| draft_for(now, &left, None));
        let is_all_done = interrupted.is_done() && !rest.is_refused();
        if is_all_done || interrupted.has_unrecorded_start(&rest, asked) {
            return instead(rest);
        }
        return resume(interrupted);
    }

    // With the same steps, a new plan is better: it shows the cluster as it is now.
    if !new.is_refused() && interrupted.has_same_rest_as(&new) {
        return (new, None);
    }
    // The interrupted plan would repeat the restarts that are over a day old, although nothing asks for them any more.
    let is_work_left = || intent.remaining(&now.live, &seen).iter().any(|it| is_work(it.action));
    if !new.is_refused() && new.steps.is_empty() && !is_work_left() {
        return (new, None);
    }
    // A bootstrap lists no members, so its checks would report those that have joined as removed. A plan without steps
    // has only written files, and the hosts show which are left.
    if is_bootstrap(&interrupted.plan) || interrupted.plan.steps.is_empty() {
        return instead(new);
    }
    // The interrupted plan would repeat the restarts that someone has done manually.
    if let Some(rest) = manual_restarts::plan_the_rest(intent, now, &seen, asked, draft_for) {
        return (rest, None);
    }
    // Members have failed or come back, so the old order may no longer be safe.
    if interrupted.needs_other_order() {
        return instead(draft_for(now, &interrupted.with_restarts_left(asked), None));
    }
    // The interrupted plan would revert settings that the hosts have contradicted since. A new member has no reverts.
    let mut corrected = new.settings_base().into_iter().flat_map(|base| &base.corrected);
    let is_contradicted = corrected.any(|id| interrupted.plan.base.member(*id).is_some());
    // The alarm would keep the interrupted plan from ever being recorded as finished.
    let must_disarm = !new.is_refused() && new.disarms_corruption();
    if is_contradicted || must_disarm || interrupted.has_unrecorded_start(&new, asked) {
        return instead(new);
    }

    resume(interrupted)
}

/// Returns the intent of an apply that removed a corrupt member for `--replace`. The CORRUPT alarm kept that apply from
/// recording it, but the alarm itself identifies the member.
fn intent_behind_alarm(
    now: &Recording,
    topology: &Topology,
    asked: &ChangeRequest,
    draft_for: &DraftFor<'_>,
) -> Option<Intent> {
    let [id] = Vec::from_iter(&now.evidence.removed_corrupt)[..] else { return None };
    let [name] = Vec::from_iter(&asked.members.replace)[..] else { return None };
    let entry = topology
        .member(name)
        .filter(|entry| !now.live.members.iter().any(|member| fits(entry, member)))?;

    let mut then = Recording::from(now.live.clone());
    let corrupt = LiveMember { role: entry.role, health: Health::Corrupt, ..as_member(entry, *id) };
    then.live.members.push(corrupt);
    then.live.members.sort_by_key(|member| member.id);
    then.evidence.settings = now.evidence.settings.clone();
    then.evidence.originals = now.evidence.originals.clone();
    Some(draft_for(&then, asked, None).intent(Restarted::default()))
}

/// Whether a step changes a member or the cluster version. Leadership moves whenever a step needs it.
fn is_work(step: &Action) -> bool {
    !step.op().is_upkeep() || step.op().controls_downgrade()
}
