//! The step that enables a downgrade before the restarts, or cancels one.
//!
//! ```text
//! enableDowngrade -> restart each member, the leader last -> the leader ends the downgrade
//! ```

use petgraph::algo::has_path_connecting;

use crate::base::finding::{Code, Finding};
use crate::base::help::{HintPremise, HintTask};
use crate::model::cluster::observation::{Disturbance, Observation};
use crate::model::cluster::op::Op;
use crate::model::evidence::installs::InstallRecords;
use crate::plan::diff::ChangeKind;
use crate::plan::purpose::PlanPurpose;
use crate::plan::step_safety::can_downgrade;
use crate::plan::{Plan, Step};
use crate::planner::order::outside_the_graph::{OrderingReasons, splice};
use crate::planner::order::steps_of_a_change::Sequence;
use crate::planner::order::what_comes_first::Graph;

/// Returns the step that enables or cancels a downgrade, if the plan needs one. `may_enable` is `--downgrade`.
pub(super) fn first_step(plan: &Plan, may_enable: bool) -> Option<Op> {
    let wanted = plan.topology.cluster.version?;
    let is_enabled = plan.base.disturbances.contains_key(&Disturbance::Downgrade);
    let newest = plan.base.members.iter().filter_map(|member| member.version).max()?;
    if is_enabled && !wanted.is_minor_before(newest) {
        return Some(Op::CancelDowngrade);
    }

    // If it is enabled already, the step only waits until the members have converted their data.
    let is_needed = can_downgrade(plan.base.version?, wanted) && can_downgrade(newest, wanted);
    (is_needed && (may_enable || is_enabled)).then_some(Op::EnableDowngrade { to: wanted })
}

/// Whether the file asks to cancel the enabled downgrade. That holds for a refused plan too, which has no steps.
pub(crate) fn is_cancelled_by_file(plan: &Plan) -> bool {
    plan.purpose() == PlanPurpose::Change && first_step(plan, false) == Some(Op::CancelDowngrade)
}

/// Returns the cluster as it will be after the step `first`. The other steps are planned against that state.
pub(super) fn cluster_after(plan: &Plan, first: &Op) -> Observation {
    let mut live = plan.base.clone();
    let model = plan.base_model().after(&first.clone().on(&"".into())).unwrap_or_default();
    live.version = model.version;
    live.disturbances.remove(&Disturbance::Downgrade);
    if model.disturbances.contains(&Disturbance::Downgrade) {
        live.disturbances.insert(Disturbance::Downgrade, "this plan enables it".into());
    }
    live
}

/// Corrects the advice in the finding that a downgrade blocks membership changes.
///
/// A downgrade that only this plan would enable can be neither finished nor cancelled. No downgrade can finish while a
/// member is down or the cluster is out of space.
pub(crate) fn members_first(plan: &Plan, mut refusals: Vec<Finding>) -> Vec<Finding> {
    let code = Disturbance::Downgrade.finding().code;
    let Some(refusal) = refusals.iter_mut().find(|it| it.code == code) else { return refusals };

    if !plan.base.disturbances.contains_key(&Disturbance::Downgrade) {
        return Code::DowngradeBlocksChange
            .refusal("one plan cannot both downgrade and change the members")
            .help(
                HintTask::SetRunningVersion.say(
                    "first change the members, with `cluster.version` set to the running version",
                ),
            )
            .into();
    }

    let pinned = plan.topology.cluster.version;
    let mut running = plan.base.members.iter().filter_map(|member| member.version);
    if pinned.is_some_and(|pinned| running.any(|runs| pinned.is_minor_before(runs))) {
        refusal.help = vec![
            HintTask::ListMembers
                .say(
                    "first finish the downgrade: undo the edit of `members`, and apply only that \
                     change",
                )
                .asks(HintTask::Apply),
        ];
    }

    let is_full = plan.base.disturbances.contains_key(&Disturbance::NoSpace);
    if is_full || plan.base.members.iter().any(|member| !member.health.may_run()) {
        let help = HintPremise::ReplacementIsNeeded
            .say(
                "if a member must be replaced first, cancel the downgrade in the same plan: set \
                 `cluster.version` to the newer version",
            )
            .asks(HintTask::CancelDowngrade);
        refusal.help.insert(0, help);
    }
    refusals
}

/// Orders the restarts that reinstall the newer etcd before membership changes, except changes that remove a member or
/// that the restart depends on.
///
/// Members cannot change until the downgrade is cancelled, and cancelling must wait for the newer etcd.
pub(super) fn reinstall_first(graph: &mut Graph<'_>, untried: &InstallRecords) {
    let changes_members =
        |sequence: &Sequence<'_>| sequence.steps.iter().any(|step| step.op().changes_members());
    for restart in graph.node_indices() {
        let is_untried = graph[restart].live.is_some_and(|member| untried.of(member).is_some());
        if !is_untried || changes_members(&graph[restart]) {
            continue;
        }

        for change in graph.node_indices() {
            let removes = graph[change].change.kind.removes();
            if changes_members(&graph[change])
                && !removes
                && !has_path_connecting(&*graph, change, restart, None)
            {
                graph.add_edge(restart, change, "the newer etcd is installed first");
            }
        }
    }
}

/// Refuses to cancel a downgrade while moving a member whose host may have the older etcd installed.
///
/// A move has no restart that could reinstall the newer etcd, and a failed move starts the member on its old host. A
/// plan that removes a member is exempt.
pub(super) fn check_moves(
    plan: &Plan,
    first: &Op,
    untried: &InstallRecords,
) -> Result<(), Finding> {
    if *first != Op::CancelDowngrade || plan.changes.iter().any(|change| change.kind.removes()) {
        return Ok(());
    }

    let moves = plan.changes.iter().filter(|change| change.kind == ChangeKind::Move);
    let mut members = moves.filter_map(|change| plan.live(change));
    let Some(member) = members.find(|member| untried.of(member).is_some()) else { return Ok(()) };
    let why =
        format!("{member} moves, and the `install` hook may have left the older etcd on its host");
    Err(Disturbance::Downgrade.finding().detail(why))
}

/// Inserts the step that enables or cancels a downgrade.
///
/// It normally comes first, after the backup, which must capture the unchanged cluster. After a cancellation, the older
/// etcd may no longer start. So where the `install` hook may have left it, the restarts that reinstall the newer etcd
/// come first.
pub(super) fn insert(steps: &mut Vec<Step>, plan: &Plan, first: &Op, untried: &InstallRecords) {
    let leader = plan.base_model().leader;
    let Some(member) = leader.or_else(|| Some(plan.changes.first()?.member.clone())) else {
        return;
    };

    let reason = match first {
        Op::CancelDowngrade => "the file has the newer version",
        _ => "the older etcd cannot start on data in the newer format",
    };
    let step = Step::new(first.clone().on(&member), reason);

    let reinstalls = |step: &Step| {
        // The steps do not have their members' ids yet.
        let change = plan.changes.iter().find(|change| change.member == step.action.member);
        let member = change.and_then(|change| plan.live(change));
        *first == Op::CancelDowngrade
            && step.op().restarts()
            && member.and_then(|member| untried.of(member)).is_some()
    };

    // No member can join or leave while the downgrade is enabled.
    let before_changes = steps.iter().take_while(|step| !step.op().changes_members());
    let last_install = before_changes.enumerate().filter(|(_, step)| reinstalls(step)).last();
    let (at, why) = match last_install {
        Some((index, _)) => (index + 1, "the newer etcd is installed first"),
        None => (
            steps.iter().take_while(|step| matches!(step.op(), Op::Backup { .. })).count(),
            "the backup comes first",
        ),
    };

    splice(steps, at, step, OrderingReasons { after_previous: why, before_next: reason });
}
