//! Failed steps that do not end the run at once. A member that could not be moved is put back first.
//! Clean-ups after removed members are retried at the end, and then left to the operator.

use crate::apply::run::{Run, StepCondition};
use crate::base::finding::{Code, Finding};
use crate::model::cluster::action::Action;
use crate::model::cluster::member::Health;
use crate::model::cluster::model::ClusterModel;
use crate::model::cluster::op::Op;
use crate::plan::Step;
use crate::plan::purpose::PlanPurpose;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct RecoverableFailure {
    why: Finding,
    tried_again: bool,
}

impl Run<'_> {
    /// Records the current step as failed if the run can continue without it. Returns whether it did so.
    pub(super) fn tolerate_failed_step(&mut self, why: &Finding) -> bool {
        let Some(step) = self.current() else { return false };
        // A move that has not definitely failed may still take effect.
        let has_failed =
            matches!(&self.turn.answer, Some(Err(failure)) if !failure.is(Code::MoveHalfDone));
        let is_put_back = step.op().moves_data() && has_failed;
        let goes_on = is_put_back || self.is_cleaning_up();
        if !goes_on || self.failed.contains_key(&step.position) {
            return false;
        }

        let mut why = why.clone();
        if is_put_back {
            why = why.detail("the member is started again on its old host");
        }
        let id = step.position;
        self.failed.insert(id, RecoverableFailure { why, tried_again: false });
        true
    }

    pub(in crate::apply) fn failures(&self) -> Vec<Finding> {
        self.failed.values().map(|failure| failure.why.clone()).collect()
    }

    /// Returns the next failed clean-up to retry. Each is retried once at the end, because its machine may be back.
    pub(super) fn try_again(&self) -> Option<Action> {
        let (step, _) = self.failed.iter().find(|(_, failure)| !failure.tried_again)?;
        self.plan.steps.get(step - 1).map(|step| step.action.clone())
    }

    /// Records the answer to a retry. Only an answer counts, because other work may postpone an action.
    pub(super) fn record_retry(&mut self, action: &Action, answer: &Result<(), Finding>) {
        for step in self.plan.steps.iter().filter(|step| step.action == *action) {
            if answer.is_ok() {
                self.failed.remove(&step.position);
            } else if let Some(failure) = self.failed.get_mut(&step.position) {
                failure.tried_again = true;
            }
        }
    }

    /// Returns the cluster as if the failed clean-ups were done, so that later steps do not wait for them.
    pub(super) fn without_clean_ups(
        &self,
        observed: &ClusterModel,
    ) -> Result<ClusterModel, Finding> {
        let mut cluster = observed.clone();
        for step in &self.plan.steps {
            let is_move = step.op().moves_data();
            if self.failed.contains_key(&step.position) && !is_move {
                cluster = cluster.after(&step.action)?;
            }
        }
        Ok(cluster)
    }

    /// Whether the step only cleans up after a removed member or a destroyed cluster, on a machine where no member
    /// starts later.
    pub(super) fn is_cleaning_up(&self) -> bool {
        let Some(step) = self.current() else { return false };
        let (Op::Stop { at } | Op::Wipe { at } | Op::PutAside { at, .. }) = step.op() else {
            return false;
        };

        // Only a stop that has failed is passed over. A member that still answers after its stop is waited for.
        if self.plan.purpose() == PlanPurpose::Destroy {
            return self.turn.sent.is_some()
                && self.turn.condition != Some(StepCondition::AwaitsEffect);
        }

        let needs_machine = |later: &Step| matches!(later.op(), Op::Start { at: location } if location.host == at.host);
        let now = self.plan.stages.get(step.position);
        let has_left = now.is_some_and(|now| !now.members.contains_key(&step.action.member));
        has_left && !self.plan.steps.iter().skip(step.position).any(needs_machine)
    }

    /// Whether the current step is a failed move that is being rolled back.
    pub(super) fn is_putting_back(&self) -> bool {
        let has_failed = |step: &Step| self.failed.contains_key(&step.position);
        self.current().is_some_and(|step| step.op().moves_data() && has_failed(step))
    }

    /// Returns the step's action or, after a failed move, the next action of the rollback. Returns `None` once the
    /// rollback is complete.
    ///
    /// A failed copy has changed nothing, so the old process starts on its old host. Its peer URLs are
    /// reverted after that: with one or two voters, there is no quorum until it runs.
    pub(super) fn action_for(&self, step: &Step, cluster: &ClusterModel) -> Option<Action> {
        if !self.is_putting_back() {
            return Some(step.action.clone());
        }
        let Op::MoveData { from, .. } = step.op() else { return Some(step.action.clone()) };

        let member = &step.action.member;
        let peer_urls = match step.member_id.and_then(|id| self.plan.begun_move_of(id)) {
            Some(begun) => &begun.old_peer_urls,
            None => &self.plan.stages.first()?.members.get(member)?.peer_urls,
        };
        let start = Op::Start { at: from.clone() };
        let update = Op::UpdatePeerUrls { peer_urls: peer_urls.clone() };

        // An isolated member is already running: only its peer URLs are wrong.
        let runs =
            cluster.members.get(member).is_some_and(|state| state.health == Health::Isolated);
        let ops = if runs { vec![update] } else { vec![start, update] };
        let mut actions = ops.into_iter().map(|op| op.on(member));
        actions.find(|action| !cluster.satisfies(action))
    }
}
