//! Describes the actions that `apply` may take instead of a step, or before it, if the cluster is not as the plan
//! expects.
//!
//! They are derived from the steps, so a plan does not store them.

use crate::model::cluster::member::Role;
use crate::model::cluster::op::Op;
use crate::plan::purpose::PlanPurpose;
use crate::plan::{Plan, Step};
use crate::planner::host_readiness::delete_or_rename_data::{relocated_by, renames_unseen_data_of};
use crate::report::Depth;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StepFallback {
    /// Moves leadership first, if the member has become the leader. See `plan/step_safety/next_leader.rs`.
    MoveLeader,
    /// Moves leadership first, if the member has become the leader or the leader's data has diverged.
    MoveLeaderToTrusted,
    /// Starts the member on its old host if copying its data fails. See `Run::action_for`.
    UndoMove,
    /// Renames the data instead of deleting it, if it cannot be verified. See
    /// `planner/host_readiness/delete_or_rename_data.rs`.
    RenameData,
    /// Renames data that is known to be unverifiable.
    RenameUnseenData,
}

pub(super) fn of_step(plan: &Plan, step: &Step) -> Option<StepFallback> {
    match step.op() {
        Op::MoveData { .. } => Some(StepFallback::UndoMove),
        Op::Wipe { .. } if relocated_by(plan, step).is_some() => None,
        Op::Wipe { .. } if renames_unseen_data_of(plan, step.member_id?) => {
            Some(StepFallback::RenameUnseenData)
        }
        Op::Wipe { .. } => {
            plan.member(step.member_id?)?.health.may_run().then_some(StepFallback::RenameData)
        }
        op if op.takes_down() && may_have_quorum(plan, step) && step.before.voters > 1 => {
            if plan.requires().divergence.is_some() {
                return Some(StepFallback::MoveLeaderToTrusted);
            }

            // Even a voter that is down now may be back by then, and lead.
            let member = plan.stages.get(step.position - 1)?.members.get(&step.action.member)?;
            let is_shown = plan.steps.iter().take(step.position).any(|before| {
                matches!(before.op(), Op::MoveLeader { .. })
                    && before.action.member == step.action.member
            });
            (member.role == Role::Voter && !is_shown).then_some(StepFallback::MoveLeader)
        }
        _ => None,
    }
}

/// Whether the cluster may have a quorum before a step. It can be back sooner than planned, if a member returns or a
/// step repairs a link.
fn may_have_quorum(plan: &Plan, step: &Step) -> bool {
    let keeps_cluster =
        plan.purpose() != PlanPurpose::Destroy && !plan.has_step(Op::replaces_cluster);
    step.before.has_quorum() || keeps_cluster
}

impl StepFallback {
    /// Returns the level of detail at which this is shown. Nearly every plan may move leadership, which does no harm.
    pub(super) fn depth(self) -> Depth {
        if self == Self::MoveLeader { Depth::Verbose } else { Depth::Normal }
    }

    pub(super) const fn short(self) -> &'static str {
        match self {
            Self::MoveLeader | Self::MoveLeaderToTrusted => "may move leadership",
            Self::UndoMove => "undoes a failed copy",
            Self::RenameData | Self::RenameUnseenData => "may keep the old data",
        }
    }

    pub(super) const fn words(self) -> &'static str {
        match self {
            Self::MoveLeader => "first moves leadership if the member is the leader by then",
            Self::MoveLeaderToTrusted => {
                "first moves leadership if the member is the leader by then, or if the leader's data differs"
            }
            Self::UndoMove => {
                "starts the member on its old host, with its old peer URLs, if the copy fails"
            }
            Self::RenameUnseenData => "keeps the old data, which cannot be verified",
            Self::RenameData => "keeps the old data if it cannot be verified",
        }
    }
}
