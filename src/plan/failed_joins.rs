//! `policy.onFailedJoin: remove` in a plan: a requirement, and a warning that announces it.

use crate::base::finding::Finding;
use crate::cluster::member::Role;
use crate::cluster::op::Op;
use crate::plan::document::Document;
use crate::plan::{Plan, Step};
use crate::topology::ExtraPolicy;

impl Document {
    /// This plan with what the policy requires. A plan in which no learner joins stays as it is.
    pub(crate) fn with_policy(mut self, policy: &ExtraPolicy) -> Self {
        if !policy.removes_failed_joins || !self.steps.iter().any(|step| self.is_join(step)) {
            return self;
        }
        let limit = self.topology.policy.step_timeout;
        let message = format!("a learner that does not join within {limit} is stopped and removed");
        let warning =
            Finding::warning("W0411", message).detail("`policy.onFailedJoin` is `remove`");
        self.plan.findings.push(warning);
        self.requires.remove_failed_joins = true;
        Self::new(self.plan, self.requires)
    }
}

impl Plan {
    /// Whether the step starts or promotes a learner.
    pub(crate) fn is_join(&self, step: &Step) -> bool {
        let before =
            self.stages.get(step.id - 1).and_then(|it| it.members.get(&step.action.member));
        before.is_some_and(|member| member.role == Role::Learner)
            && matches!(step.op(), Op::Start { .. } | Op::Promote)
    }
}
