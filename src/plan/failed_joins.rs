//! What a plan announces for a learner that does not join: one restart, and with `policy.onFailedJoin` its removal.

use crate::base::finding::Code;
use crate::cluster::member::Role;
use crate::cluster::op::Op;
use crate::plan::draft::PlanDraft;
use crate::plan::{Plan, Step};
use crate::topology::OnFailedJoin;
use crate::topology::TopologyFile;

/// Records `policy.onFailedJoin: remove` as a requirement for `apply`. A plan in which no learner joins is left
/// unchanged.
pub(super) fn require_removal(draft: &mut PlanDraft, file: &TopologyFile) {
    if file.policy.on_failed_join == OnFailedJoin::Keep
        || !draft.steps.iter().any(|step| draft.is_join(step))
    {
        return;
    }
    let limit = draft.topology.policy.step_timeout;
    let message = format!("a learner that does not join within {limit} is stopped and removed");
    draft.add([Code::FailedJoinRemovesLearner
        .warning(message)
        .detail("`policy.onFailedJoin` is `remove`")]);
    draft.requires.remove_failed_joins = true;
}

impl Plan {
    /// Whether the step starts or promotes a learner.
    pub(crate) fn is_join(&self, step: &Step) -> bool {
        let before =
            self.stages.get(step.id - 1).and_then(|stage| stage.members.get(&step.action.member));
        before.is_some_and(|member| member.role == Role::Learner)
            && matches!(step.op(), Op::Start { .. } | Op::Promote)
    }

    pub(super) fn is_first_start_of_learner(&self, step: &Step) -> bool {
        let listed = step.member_id.and_then(|id| self.base.member(id));
        self.is_join(step) && step.op().starts() && listed.is_none_or(|it| it.name.is_none())
    }
}

impl Plan {
    /// Whether `step` is the first start of a learner, and the plan allows restarting that learner if it stalls.
    pub(crate) fn may_restart_learner(&self, step: &Step) -> bool {
        self.restarts_stalled_learners && self.is_first_start_of_learner(step)
    }
}
