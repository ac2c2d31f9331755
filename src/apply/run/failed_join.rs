//! `policy.onFailedJoin: remove`: a learner that does not start or catch up in time is stopped and removed.
//! The run then ends with the original failure.
//! Without that policy the step times out (`how_long_to_wait.rs`), and the learner stays listed.
//!
//! The process is stopped first. While the learner is listed, the script can recognize its data by its id. So if
//! another etcd process prevented the learner from starting, that process is left alone.

use std::time::Duration;

use crate::apply::run::Run;
use crate::apply::run::how_long_to_wait::LONGEST_PAUSE;
use crate::apply::{Look, Next};
use crate::base::finding::{Code, Finding};
use crate::base::help::HintTask;
use crate::model::cluster::action::Action;
use crate::model::cluster::member::{Health, Name, Role};
use crate::model::cluster::model::ClusterModel;
use crate::model::cluster::op::Op;
use crate::plan::Plan;
use crate::plan::step_safety::{NamedEvidence, judge};

/// How long the removal of a failed learner may wait: for several elections, however short the step's own timeout is.
const PATIENCE: Duration = Duration::from_secs(30);

/// The removal of a learner that did not join.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct FailedJoin {
    learner: Name,
    /// Why the learner did not join.
    why: Vec<Finding>,
    stop: Action,
    /// The answer to `stop`. A host that cannot be reached does not hold up the removal.
    stopped: Option<Result<(), Finding>>,
    /// The last answer to the removal, until it is handled.
    removed: Option<Result<(), Finding>>,
    waited: Duration,
}

impl Run<'_> {
    /// Returns `next`, unless it ends the run for a failed join and the policy is to remove the learner. In that case,
    /// begins the removal and asks for a new observation.
    pub(super) fn or_remove_learner(&mut self, next: Next, look: &Look) -> Next {
        let (Next::End(Err(why)), Ok(cluster)) = (&next, &look.cluster) else { return next };
        self.failed_join = self.failed_join(cluster, why);
        if self.failed_join.is_some() { Next::Wait(Duration::ZERO, Vec::new()) } else { next }
    }

    /// Returns the next move in the removal of a failed learner, or `None` if no removal has begun.
    pub(super) fn remove_learner(&mut self, look: &Look, elapsed: Duration) -> Option<Next> {
        let next = self.failed_join.as_mut()?.next(self.plan, look, elapsed);
        // The steps that added the learner are no longer done.
        if let (Next::End(_), Ok(cluster)) = (&next, &look.cluster) {
            self.step = self.plan.position(cluster).min(self.step);
        }
        Some(next)
    }

    /// Prepares the removal of the current step's learner, if its join has failed and the policy asks for removal.
    fn failed_join(&self, cluster: &ClusterModel, why: &[Finding]) -> Option<FailedJoin> {
        let step = self.current()?;
        if !self.plan.requires().remove_failed_joins || !self.plan.is_join(step) {
            return None;
        }
        let learner = step.action.member.clone();

        let is_to_blame =
            cluster.members.get(&learner)?.health != Health::Healthy || self.turn.sent.is_some();
        let is_late = self.turn.waited >= self.options.step_timeout && is_to_blame;
        let did_not_start = step.op().starts() && matches!(self.turn.answer, Some(Err(_)));
        let fatal = [Code::CrashedAfterChange, Code::StartedButCannotServe];
        let has_failed = why.iter().any(|finding| finding.is_any_of(&fatal));
        if !(is_late || did_not_start || has_failed) {
            return None;
        }

        // No learner catches up without a quorum, and a cluster that someone else changes is left alone.
        let is_as_planned = cluster.lost_quorum().is_none()
            && self.plan.stages.get(self.done())?.same_members(cluster);
        if !is_as_planned {
            return None;
        }

        let at = self.plan.topology.member(&learner)?.place();
        Some(FailedJoin {
            stop: Op::Stop { at: at.clone() }.on(&learner),
            learner,
            why: why.to_vec(),
            stopped: None,
            removed: None,
            waited: Duration::ZERO,
        })
    }
}

impl FailedJoin {
    /// Decides what to do after an observation.
    fn next(&mut self, plan: &Plan, look: &Look, elapsed: Duration) -> Next {
        self.waited = (self.waited + elapsed).min(PATIENCE);
        let gives_up = self.waited >= PATIENCE || look.interrupts >= 2;
        let cluster = look.cluster.as_ref().map_err(Clone::clone);
        match cluster.and_then(|cluster| self.next_action(plan, cluster)) {
            Ok(None) => self.end(self.was_removed(plan)),
            Ok(Some(action)) if look.interrupts < 2 => Next::Act(action),
            Err(obstacles) if !gives_up => Next::Wait(LONGEST_PAUSE, obstacles),
            Ok(Some(_)) => self.end(self.stays(plan, Vec::new())),
            Err(obstacles) => self.end(self.stays(plan, obstacles)),
        }
    }

    pub(super) fn record_answer(&mut self, answer: Result<(), Finding>, took: Duration) {
        if self.stopped.is_none() {
            self.stopped = Some(answer);
        } else {
            self.removed = Some(answer);
            self.waited += took;
        }
    }

    /// Returns the next action of the removal, or `None` once the learner is no longer listed.
    fn next_action(
        &mut self,
        plan: &Plan,
        cluster: &ClusterModel,
    ) -> Result<Option<Action>, Vec<Finding>> {
        let Some(listed) = cluster.members.get(&self.learner) else { return Ok(None) };

        // A promotion that got no answer may take effect late.
        if listed.role == Role::Voter {
            self.waited = PATIENCE;
            return Err(Code::LearnerJoinFailed.refusal("it votes now").into());
        }

        let remove = Op::Remove.on(&self.learner);
        // A learner that never joined has no data worth keeping, so its removal is judged without evidence.
        judge(cluster, &remove, &NamedEvidence::default(), &plan.limits)?;
        if self.stopped.is_none() {
            return Ok(Some(self.stop.clone()));
        }

        let Some(answer) = self.removed.take() else { return Ok(Some(remove)) };
        answer?;
        Err(Code::StepEffectPending.not_yet(format!("{remove} has not taken effect yet")).into())
    }

    fn was_removed(&self, plan: &Plan) -> Finding {
        Code::LearnerJoinFailed
            .error(format!("{} did not join, and was removed again", self.learner))
            .details(self.process(plan))
            .help(
                HintTask::FixCause
                    .say("fix the cause, empty the member's data directory, and apply again")
                    .asks(HintTask::Repeat),
            )
    }

    /// Builds the error for a learner that could not be removed.
    fn stays(&self, plan: &Plan, obstacles: Vec<Finding>) -> Finding {
        Code::LearnerJoinFailed
            .error(format!("{} did not join in time, and was not removed", self.learner))
            .details(obstacles.into_iter().map(|obstacle| obstacle.message))
            .details(self.process(plan))
    }

    /// Describes the result of stopping the learner's process, if that was tried.
    fn process(&self, plan: &Plan) -> Option<String> {
        let driver = &plan.topology.driver;
        let is_by_hand = driver.is_by_hand(self.stop.op());
        Some(match self.stopped.as_ref()? {
            Ok(()) if is_by_hand => "to stop its process, run the script above".to_owned(),
            Ok(()) => "its process was stopped".to_owned(),
            Err(error) => format!("its process may still be running: {}", error.message.as_str()),
        })
    }

    fn end(&self, outcome: Finding) -> Next {
        Next::End(Err([self.why.as_slice(), &[outcome]].concat()))
    }
}
