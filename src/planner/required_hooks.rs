//! Which of the file's hooks a plan requires `apply` to run, and on which hosts it installs etcd.

use crate::base::finding::Code;
use crate::base::help::HintPremise;
use crate::model::cluster::observation::LiveMember;
use crate::model::cluster::op::Op;
use crate::model::evidence::installs::InstallRecords;
use crate::model::evidence::recording::Evidence;
use crate::model::topology::{Hook, Hooks};
use crate::plan::diff::ChangeKind;
use crate::plan::purpose::PlanPurpose;
use crate::plan::{Plan, Step};
use crate::planner::draft::PlanDraft;

/// Records the hooks as a requirement for `apply`. A plan that can run none is left unchanged.
///
/// A recovery runs only `prepare`, and `--destroy` runs no hook: the others may depend on that very cluster.
pub(crate) fn add_to(draft: &mut PlanDraft, hooks: &Hooks, evidence: &Evidence) {
    let has_prepare_hook = hooks.program(Hook::Prepare).is_some();
    if has_prepare_hook || draft.topology.provisions() {
        // The hook has run before a move stopped its member, and must not run on the copied data.
        let copied = draft.requires.moving.as_ref().filter(|it| it.is_copied && has_prepare_hook);
        let starts = draft.steps.iter().filter(|step| {
            draft.starts_without_data(step)
                && copied.is_none_or(|it| step.member_id != Some(it.member))
        });
        draft.requires.prepare = starts.map(|step| step.action.member.clone()).collect();
    }
    let prepares = has_prepare_hook && !draft.requires.prepare.is_empty();
    if prepares {
        draft.requires.hooks = hooks.only_prepare();
    }

    if draft.is_recovery() && !draft.steps.is_empty() && hooks.program(Hook::AfterStart).is_some() {
        let message = if prepares {
            "this plan runs no hook but `prepare`, because the others may need the cluster"
        } else {
            "this plan runs no hooks, because they may need the cluster"
        };
        draft.add([Code::RecoverySkipsHooks.warning(message).help(HintPremise::Later.say(
            "if an earlier apply has left a member out of service, run `afterStart` for it \
             manually afterwards",
        ))]);
    }
    if draft.is_recovery() || draft.purpose() == PlanPurpose::Destroy {
        return;
    }

    let has_after_start = hooks.program(Hook::AfterStart).is_some();
    let mut waiting = Vec::new();
    for member in &draft.base.members {
        if has_after_start && evidence.out_of_service.contains(&member.id) {
            let message = format!("an apply has not run the `afterStart` hook for {member} yet");
            let detail =
                "`apply` runs it once that member is healthy, even if there are no changes";
            waiting.push(Code::AfterStartHookPending.warning(message).detail(detail));
        }
    }

    let reinstalls = |step: &Step| step.op().starts() && !evidence.installs.0.is_empty();
    let has_work = draft
        .steps
        .iter()
        .any(|step| step.op().takes_down() || draft.puts_into_service(step) || reinstalls(step));
    if has_work || !waiting.is_empty() {
        draft.requires.hooks = hooks.clone();
    }
    draft.add(waiting);
}

/// Adds a restart for each unchanged member on whose host the `install` hook may have left an etcd that has never run.
///
/// A plan that removes a member is left as it is, so that no hook can block that removal.
pub(crate) fn restart_after_install_hook(draft: &mut PlanDraft, untried: &InstallRecords) {
    if draft.topology.cluster.version.is_none()
        || draft.changes.iter().any(|it| it.kind.removes() || it.kind == ChangeKind::CleanUp)
    {
        return;
    }

    let plan: &mut Plan = draft;
    for change in plan.changes.iter_mut().filter(|change| change.kind == ChangeKind::Keep) {
        let member = change.member_id.and_then(|id| plan.base.member(id));
        if member.and_then(|member| untried.of(member)).is_some() {
            change.kind = ChangeKind::Restart;
            change.reason = "the hook `install` may have left another etcd on its host".into();
        }
    }
}

/// Requires an install before each start on a host whose etcd may never have run, or is not the pinned one. Warns of
/// the members that the plan leaves with an untried one.
pub(crate) fn require_install(
    draft: &mut PlanDraft,
    Evidence { installs: untried, hosts, .. }: &Evidence,
) {
    let has_other_binary = |step: &Step| {
        let facts = hosts.as_ref()?.facts_of_member(step.member_id?)?;
        Some(step.op().restarts() && facts.has_other_binary_than(draft.topology.cluster.version?))
    };
    let is_due = |step: &&Step| match step.op() {
        Op::Start { at } | Op::Restart { at, .. } => {
            untried.0.contains_key(&at.host) || has_other_binary(step) == Some(true)
        }
        _ => false,
    };
    if draft.can_install() {
        let steps = draft
            .steps
            .iter()
            .filter(is_due)
            .filter(|step| draft.version_to_install(step).is_none());
        draft.requires.reinstall = steps.map(|step| step.action.member.clone()).collect();
    }

    let is_settled = |member: &LiveMember| {
        let mut own = draft.steps.iter().filter(|step| step.member_id == Some(member.id));
        own.any(|step| step.op() == &Op::Remove || draft.version_to_install(step).is_some())
    };
    let warnings = untried.warnings(draft.base.members.iter().filter(|member| !is_settled(member)));
    draft.add(warnings);
}
