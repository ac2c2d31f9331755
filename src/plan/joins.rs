//! Which steps of a plan belong to a learner's join.

use crate::model::cluster::member::Role;
use crate::model::cluster::op::Op;
use crate::plan::{Plan, Step};

impl Plan {
    /// Whether the step starts or promotes a learner.
    pub(crate) fn is_join(&self, step: &Step) -> bool {
        let before = self
            .stages
            .get(step.position - 1)
            .and_then(|stage| stage.members.get(&step.action.member));
        before.is_some_and(|member| member.role == Role::Learner)
            && matches!(step.op(), Op::Start { .. } | Op::Promote)
    }

    pub(crate) fn is_first_start_of_learner(&self, step: &Step) -> bool {
        let listed = step.member_id.and_then(|id| self.member(id));
        self.is_join(step) && step.op().starts() && listed.is_none_or(|it| it.name.is_none())
    }

    /// Whether `step` is the first start of a learner, and the plan allows restarting that learner if it stalls.
    pub(crate) fn may_restart_learner(&self, step: &Step) -> bool {
        self.restarts_stalled_learners && self.is_first_start_of_learner(step)
    }
}
