//! What a run does when a member fails after its start has succeeded: it stops, and never starts that member again.

use crate::apply::Next;
use crate::apply::run::{Run, RunObservation};
use crate::base::finding::{Code, Finding, Severity};
use crate::model::cluster::member::Name;
use crate::model::cluster::model::ClusterModel;
use crate::planner::progress::interrupted_move::is_between_hosts;

/// A member that got the change, and then crashed, rejected writes or did not stay healthy.
#[derive(Clone, Debug)]
pub struct FailedMember {
    pub(crate) name: Name,
    pub(crate) why: Finding,
}

impl Run<'_> {
    /// Ends the run if a member has failed. A move that is under way is finished first, or two members would be down.
    pub(super) fn stop_for_failed_member(&mut self, observed: &RunObservation) -> Option<Next> {
        let FailedMember { name, why } = observed.failed_member.as_ref()?;
        let is_current = self.current().is_some_and(|step| step.action.member == *name);

        // This observation may also show that the current step is done.
        if let Ok(cluster) = &observed.look.cluster
            && let Some(step) = self.current()
            && self.turn.sent.as_ref() == Some(&step.action)
            && (cluster.satisfies(&step.action) || (is_current && step.op().starts()))
        {
            self.step = Some(step.position);
            self.turn = <_>::default();
        }
        if !is_current && is_between_hosts(self.plan, self.done()) {
            return None;
        }

        let end = Next::End(Err([vec![why.clone()], self.failures()].concat()));
        Some(if is_current { self.or_remove_learner(end, &observed.look) } else { end })
    }

    /// Returns a finding that keeps the run from repeating a finished start, which looks undone while its member is
    /// unhealthy.
    ///
    /// `index` is the first step that looks undone. A recovery does repeat the start, because it needs that member for
    /// its quorum.
    pub(super) fn check_is_not_a_repeat(
        &self,
        index: usize,
        cluster: &ClusterModel,
    ) -> Result<(), Finding> {
        let Some(step) = self.plan.steps.get(index) else { return Ok(()) };
        if index >= self.done() || !step.op().starts() || self.plan.is_recovery() {
            return Ok(());
        }

        // With two voters, the failure of the current step leaves the other member without a leader.
        if let Some(Err(failure)) = &self.turn.answer
            && failure.severity >= Severity::Refusal
        {
            return Err(failure.clone());
        }

        let name = &step.action.member;
        let health = cluster.members.get(name).map_or_default(|member| member.health);
        let event =
            if self.plan.may_skip(step) { "was healthy after its step" } else { "was started" };
        Err(Code::StepEffectPending.not_yet(format!("{name} {event}, and is {health} now")))
    }
}
