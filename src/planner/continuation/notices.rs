//! What a plan says about the unfinished apply: that it continues or ends that change, and which work it leaves out.

use crate::base::amount::date;
use crate::base::finding::{Code, Finding};
use crate::base::help::HintTask;
use crate::model::cluster::observation::LiveMember;
use crate::model::cluster::op::Op;
use crate::model::evidence::recording::Recording;
use crate::model::record::intent::Intent;
use crate::model::record::pending::RestartState;
use crate::plan::caveats::Caveat;
use crate::plan::purpose::PlanPurpose;
use crate::plan::{Plan, Step};
use crate::planner::draft::PlanDraft;
use crate::planner::inputs::Planner;
use crate::planner::open_change::OpenChange;

pub(in crate::planner) fn add_notices(draft: &mut PlanDraft, planner: Planner<'_>) {
    let Planner { file, recording, situation, .. } = planner;
    let (Some(open), Some(intent)) = (planner.open, &recording.evidence.intent) else { return };
    // An unfinished apply cannot be finished before the quorum is back.
    if draft.purpose() == PlanPurpose::Recovery {
        return;
    }

    if draft.continues() {
        let is_told = draft.findings.iter().any(|finding| finding.is(Code::UnfinishedReboots));
        if let Some(notice) = continues(draft, open, intent, recording).filter(|_| !is_told) {
            draft.add([notice]);
        }
    } else if situation.change().is_some() && open.has_steps_left && !draft.is_refused() {
        let what = if intent.is_for(file) { "other flags" } else { "another file" };
        for warning in draft.findings.iter_mut().filter(|it| it.is(Code::UnfinishedApply)) {
            warning.details.push(format!("this plan has {what}, so it ends that change").into());
        }
    }

    if let Some(warning) = work_left(draft, open, intent, recording) {
        draft.add_caveat(Caveat::LeavesEarlierWork, warning);
    }
}

/// Says how far the change has come, and names the members that are left out because they are done.
fn continues(plan: &Plan, open: &OpenChange, intent: &Intent, now: &Recording) -> Option<Finding> {
    let mut left_out = Vec::new();
    for member in now.live.members.iter().filter(|it| !has_own_step(plan, it)) {
        if open.pending.started.contains(&member.id) {
            if intent.restarts().contains(&plan.name(member)) {
                left_out.push(format!("{member} was restarted{}", at_start_of(member)));
            } else if open.only_starts {
                left_out.push(format!("{member} was started{}", at_start_of(member)));
            }
        }
        left_out.extend(
            intent
                .defragmented
                .get(&member.id)
                .map(|at| format!("{member} was defragmented at {at}")),
        );
    }
    if plan.steps.is_empty() && left_out.is_empty() {
        return None;
    }

    if open.only_starts {
        left_out.push(
            "that apply only starts the members that were down, and restarts no other".into(),
        );
    }

    let done = plan.finished_steps();
    let all = done + plan.steps.len();
    let by = now
        .live
        .last_apply
        .iter()
        .filter(|last| !last.finished)
        .map(|last| format!("that apply was started by {}", last.by.as_str()));
    let message =
        format!("this continues an apply that has not finished: {done} of {all} steps are done");
    Some(Code::ResumingApply.warning(message).details(by).details(left_out))
}

/// Returns when a member's process has started, as the end of a sentence, or nothing if it does not report that.
pub(in crate::planner) fn at_start_of(member: &LiveMember) -> String {
    member.started_at.map_or_default(|at| format!(" at {}", date((at / 1000).cast_signed())))
}

fn has_own_step(plan: &Plan, member: &LiveMember) -> bool {
    plan.steps.iter().any(|step| step.member_id == Some(member.id) && step.op().interrupts())
}

/// Warns of the restarts and reboots that the plan drops, if nothing else would show them.
fn work_left(plan: &Plan, open: &OpenChange, intent: &Intent, now: &Recording) -> Option<Finding> {
    if plan.is_refused() || plan.purpose() == PlanPurpose::Upkeep || open.flags.is_none() {
        return None;
    }

    let mut left = Vec::new();
    for member in &now.live.members {
        if intent.reboots.0.contains_key(&member.id) {
            if !intent.reboots.is_done(member.id) && plan.reboot_of(member.id).is_none() {
                left.push(format!("the host of {member} was to be rebooted"));
            }
        } else if open
            .pending
            .restarts
            .get(&member.id)
            .is_some_and(|it| it.state != RestartState::Needless)
            && drops_restart(plan, intent, member, now)
        {
            left.push(format!("{member} was to be restarted, and may have its old settings"));
        }
    }

    let finding = Code::PlanOmitsUnfinishedWork
        .warning("the unfinished apply left work that this plan does not do")
        .help(HintTask::ContinueApply.say("finish that apply first, with its own file and flags"));
    (!left.is_empty()).then(|| finding.details(left))
}

fn drops_restart(plan: &Plan, intent: &Intent, member: &LiveMember, now: &Recording) -> bool {
    let Some(old) = intent.base.member(member.id) else { return false };
    let mut restarts = intent.steps.iter().filter(|step| step.op().restarts());
    let Some(restart) = restarts.find(|step| intent.old_member(&step.member) == Some(old)) else {
        return false;
    };

    let takes_it_down = |step: &Step| {
        step.member_id == Some(old.id) && (step.op().takes_down() || step.op().starts())
    };
    let is_planned = plan.reboot_of(old.id).is_none() && plan.steps.iter().any(takes_it_down);
    // The file has withdrawn that upgrade: it has the old version, or none while no member has the new one.
    let wanted = plan.topology.cluster.version;
    let is_unchanged =
        |it: &LiveMember| intent.base.member(it.id).is_some_and(|old| old.version == it.version);
    let is_withdrawn = matches!(restart.op(), Op::Restart { version: Some(to), .. } if Some(*to) != old.version)
        && (wanted == old.version
            || (wanted.is_none() && now.live.members.iter().all(is_unchanged)));
    // The record of the settings shows whether that restart is still needed.
    let is_compared = plan.settings_base().is_some() && intent.with_new_settings.contains(&old.id);
    // A member that a run has restarted has the new settings on its host, whichever process runs there now.
    let has_settings = intent.restarted.done.contains_key(&old.id);
    !(is_planned || is_withdrawn || is_compared || has_settings)
}
