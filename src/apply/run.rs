//! What to do next: a pure function of observations, answers, and the time between them.
//!
//! ```text
//! observe -> which step is next? -> is it safe now? -> act -> observe until its effect is seen -> next step
//! ```
//!
//! Anything that blocks a step is a [`Finding`]. On *not yet*, the run waits until the step times out. A
//! *refusal* ends the run once it has lasted longer than an election. An *error* ends it at once.

mod failed_join;
mod failed_member;
mod how_long_to_wait;
mod recoverable_failures;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::Duration;

use crate::apply::{Look, Next, RunOptions};
use crate::base::finding::{Code, Finding, Severity};
use crate::base::help::HintTask;
use crate::model::cluster::action::Action;
use crate::model::cluster::model::ClusterModel;
use crate::model::cluster::observation::Disturbance;
use crate::model::cluster::op::{AlarmKind, Op};
use crate::model::evidence::recording::Recording;
use crate::plan::step_safety::{NamedEvidence, alarm_is_back, judge};
use crate::plan::{Plan, Step, assumed_health};
use crate::planner::procedures::destroy::not_destroyed;
use crate::planner::progress::done::is_under_way;
use crate::planner::progress::stale;

use failed_join::FailedJoin;
pub(crate) use failed_member::FailedMember;
pub(crate) use how_long_to_wait::out_of_time;
use recoverable_failures::RecoverableFailure;

/// A time that is longer than a usual election. During an election, a healthy member may look dead, leadership may move
/// back, and raft may drop a change that etcd has accepted.
pub(super) const USUAL_ELECTION: Duration = Duration::from_secs(3);

/// The interval between the two observations that must both find a learner in sync.
const TWO_LOOKS: Duration = Duration::from_millis(100);

/// One observation of a run, with its evidence.
#[derive(Clone, Debug)]
pub struct RunObservation {
    /// The model of the cluster, and how old it is.
    pub look: Look,
    /// The observation from etcd, with the evidence for judging the next step.
    pub recording: Recording,
    /// The index of the first compaction or defragmentation that is not done, which the model cannot show.
    pub unfinished_upkeep: Option<usize>,
    /// Why the member that was last started will never serve, if its host or its peer port shows that.
    pub failed_start: Option<Finding>,
    /// The member that crashed, rejected writes or did not stay healthy after it got the change, if there is one.
    pub failed_member: Option<FailedMember>,
    /// Whether all peers had connected to the member that the current step has started, just before the observation.
    pub peers_have_connected: bool,
    /// Whether another apply holds the lock. `--lock-timeout` limits that wait, and the step timeout does not.
    pub waits_for_lock: bool,
}

/// The state machine that picks a plan's next action. It derives its position in the plan from each observation, and
/// stores only the state that an observation cannot show.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Run<'p> {
    plan: &'p Plan,
    options: RunOptions,
    /// The index of the current step.
    step: Option<usize>,
    turn: CurrentStepState,
    /// Failed steps that did not end the run, by number.
    failed: BTreeMap<usize, RecoverableFailure>,
    /// How long the whole run has taken, up to its time limit; 0 if it has none.
    taken: Duration,
    /// The removal of a learner that failed to join. Once this is set, no further step is performed.
    failed_join: Option<FailedJoin>,
}

/// The state of the current step.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct CurrentStepState {
    /// The last action sent for this step. `answer` holds its result until the run has handled that result.
    sent: Option<Action>,
    answer: Option<Result<(), Finding>>,
    /// How long the step has waited.
    waited: Duration,
    /// The condition that the step was last seen in. `lasted` says for how long.
    condition: Option<StepCondition>,
    lasted: Duration,
}

/// A state of the current step that the run reacts to only after it has lasted for a while.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum StepCondition {
    /// The learner could be promoted.
    InSync,
    /// The action was sent, and its full effect is not seen yet.
    AwaitsEffect,
    /// A finding other than a pending effect blocks the step. It is identified by its code, because its message may
    /// vary between observations.
    Blocked { code: Cow<'static, str> },
}

impl From<&Finding> for StepCondition {
    fn from(finding: &Finding) -> Self {
        if finding.is(Code::StepEffectPending) {
            Self::AwaitsEffect
        } else {
            Self::Blocked { code: finding.code.clone() }
        }
    }
}

/// The decision of a run that no finding blocks: perform an action, or end.
#[expect(clippy::large_enum_variant, reason = "it is returned, and never stored")]
enum RunDecision {
    Perform(Action),
    AllDone,
    /// A member that could not be moved runs in its old place again.
    RolledBack,
}

impl<'p> Run<'p> {
    /// Creates a run that has not observed the cluster yet.
    pub fn new(plan: &'p Plan, options: RunOptions) -> Self {
        Self {
            plan,
            options,
            step: None,
            turn: CurrentStepState::default(),
            failed: BTreeMap::new(),
            taken: Duration::ZERO,
            failed_join: None,
        }
    }

    /// How many steps are done.
    pub fn done(&self) -> usize {
        self.step.unwrap_or_default()
    }

    /// Decides what to do after an observation. `elapsed` is the time since the last observation or answer.
    pub fn next(&mut self, observed: &RunObservation, elapsed: Duration) -> Next {
        let look = &observed.look;
        if let Some(why) = &observed.failed_start
            && self.turn.sent.as_ref().is_some_and(|sent| sent.op().starts())
        {
            self.turn.answer = Some(Err(why.clone()));
        }

        if let Some(next) = self.remove_learner(look, elapsed) {
            return next;
        }
        if let Some(next) = self.stop_for_failed_member(observed) {
            return next;
        }

        if !observed.waits_for_lock {
            self.turn.waited = (self.turn.waited + elapsed).min(self.options.step_timeout);
        }
        self.pass(elapsed);

        let decision = self.decide(observed);
        let stop = self.request_to_stop(observed);
        match (decision, stop) {
            (Ok(RunDecision::AllDone), _) => match self.try_again() {
                Some(clean_up) => Next::Act(clean_up),
                None => Next::End(self.result(look)),
            },
            (Ok(RunDecision::Perform(_) | RunDecision::RolledBack), Some(stop)) => {
                Next::End(Err(stop.into()))
            }
            (Ok(RunDecision::Perform(action)), None) => self.next_for_safe_action(action),
            (Ok(RunDecision::RolledBack), None) => Next::End(Err(self.failures())),
            (Err(awaited), stop) => self.next_for_blocked_step(awaited, stop, observed),
        }
    }

    /// Records the answer to an action, and how long the action took.
    pub fn record_answer(&mut self, action: Action, answer: Result<(), Finding>, took: Duration) {
        if let Some(failed_join) = &mut self.failed_join {
            return failed_join.record_answer(answer, took);
        }
        self.record_retry(&action, &answer);
        self.turn.sent = Some(action);
        self.turn.answer = Some(answer);
        self.pass(took);
    }

    /// Adds `time` to the clocks of the current condition and of the whole run. Each clock stops at its limit, so that
    /// the model check can visit every state of a run.
    fn pass(&mut self, time: Duration) {
        self.turn.lasted = (self.turn.lasted + time).min(USUAL_ELECTION);
        self.pass_between_steps(time);
    }

    /// Counts time towards the limit of the whole run, and not towards that of a step.
    pub(super) fn pass_between_steps(&mut self, time: Duration) {
        self.taken = (self.taken + time).min(self.options.timeout.unwrap_or_default());
    }

    /// Finds the next action and checks that it is safe. `Err` has the findings that block it.
    fn decide(&mut self, observed: &RunObservation) -> Result<RunDecision, Vec<Finding>> {
        let cluster = match &observed.look.cluster {
            Ok(cluster) => cluster,
            Err(silence) => return Err(self.failed_restart().unwrap_or_else(|| silence.clone())),
        };
        let cluster = &self.without_clean_ups(cluster)?;

        self.find_step(cluster, observed)?;
        let Some(step) = &self.current().cloned() else { return Ok(RunDecision::AllDone) };
        let Some(wanted) = self.action_for(step, cluster) else {
            return Ok(RunDecision::RolledBack);
        };

        let evidence = &self.plan.named_evidence(&observed.recording);
        let later = self.plan.steps.iter().skip(step.position).map(|later| &later.action);

        // A member may come back as the leader, and not as planned. Another action would make the run forget its
        // restart, and repeat it for ever.
        let has_restarted = wanted.op().restarts()
            && self.turn.sent.as_ref() == Some(&wanted)
            && self.turn.answer == Some(Ok(()));
        let leader_move =
            if has_restarted { None } else { evidence.leader_move_before(cluster, &wanted, later) };
        let action = leader_move.as_ref().unwrap_or(&wanted);
        self.check_answer(action, cluster, evidence)?;

        // The step is judged as if leadership had already moved. This avoids a transfer for a step that is then
        // refused.
        let cluster = if leader_move.is_some() { &cluster.after(action)? } else { cluster };
        let cluster = &assumed_health::for_step(self.plan, step, cluster, &observed.recording);
        stale::health::check_lost_members(self.plan, self.done(), cluster)?;
        judge(cluster, &wanted, evidence, &self.plan.limits)?;
        self.plan.check_move_can_finish(&wanted, cluster)?;
        stale::health::check_margin(step, &wanted, cluster)?;
        Ok(RunDecision::Perform(action.clone()))
    }

    /// Returns `Next::Act` for a safe action, unless the run is out of time or the action needs a second observation.
    fn next_for_safe_action(&mut self, action: Action) -> Next {
        if self.is_out_of_time() && !self.is_putting_back() {
            return Next::End(Err([vec![out_of_time()], self.failures()].concat()));
        }
        if !self.is_confirmed(&action) {
            return Next::Wait(TWO_LOOKS, Vec::new());
        }
        Next::Act(action)
    }

    /// Waits for the findings that block the step, or ends the run. `stop` is the operator's request to stop.
    fn next_for_blocked_step(
        &mut self,
        mut awaited: Vec<Finding>,
        stop: Option<Finding>,
        observed: &RunObservation,
    ) -> Next {
        // A failed start replaces the awaited findings, even if no member answers: they will never clear.
        if let Some(failure) = &observed.failed_start {
            awaited = Vec::from(failure.clone());
        }

        if let Some(stop) = stop {
            let messages = awaited.into_iter().map(|finding| finding.message);
            return Next::End(Err(stop.details(messages).into()));
        }

        let next = self.wait(awaited, &observed.look);
        self.or_remove_learner(next, &observed.look)
    }

    /// Returns the error of a failed restart of the cluster's only voter, after which no member will answer again.
    fn failed_restart(&self) -> Option<Vec<Finding>> {
        let sent = self.turn.sent.as_ref()?;
        let before = self.plan.stages.get(self.done())?;
        let is_only_voter = before.voters().all(|(name, _)| *name == sent.member);

        if is_only_voter
            && matches!(sent.op(), Op::Restart { .. })
            && let Some(Err(why)) = &self.turn.answer
            && why.severity >= Severity::Refusal
        {
            return Some(why.clone().into());
        }
        None
    }

    /// Makes the first step that is not done the current one.
    fn find_step(
        &mut self,
        cluster: &ClusterModel,
        observed: &RunObservation,
    ) -> Result<(), Finding> {
        // A failed move is undone, so the cluster goes back to earlier stages while its step stays the current one.
        if self.is_putting_back() && self.plan.position(cluster).is_some() {
            return Ok(());
        }

        let in_model =
            stale::cluster_id_and_members::position_from(self.plan, self.done(), cluster)?;
        let step = observed.unfinished_upkeep.map_or(in_model, |upkeep| upkeep.min(in_model));
        self.check_is_not_a_repeat(step, cluster)?;

        if self.step != Some(step) {
            if !observed.peers_have_connected {
                self.check_connections(cluster)?;
            }
            self.step = Some(step);
            self.turn = CurrentStepState::default();
        }
        Ok(())
    }

    /// Delays the next step after an existing member was started, so that its peers can reconnect.
    ///
    /// A stopped process leaves stale connections, which its peers notice only when a new one fails, up to 2 s later.
    /// Until then, only its host can show that they have connected to the new process.
    fn check_connections(&mut self, cluster: &ClusterModel) -> Result<(), Finding> {
        let Some(Step { action, member_id: Some(_), .. }) = self.current() else { return Ok(()) };
        let is_new = action.op().starts() && self.turn.sent.as_ref() == Some(action);
        let has_peers = cluster.members.len() > 1;
        if !is_new || !has_peers {
            return Ok(());
        }

        let message = format!("the other members are still connecting to {}", action.member);
        if self.lasts(StepCondition::AwaitsEffect) < USUAL_ELECTION {
            return Err(Code::StepEffectPending.not_yet(message));
        }
        Ok(())
    }

    fn current(&self) -> Option<&Step> {
        self.plan.steps.get(self.step?)
    }

    /// Checks whether an action may be sent, given the answer to its last attempt. `Err` holds that attempt's failure,
    /// or says that its effect is not visible yet.
    fn check_answer(
        &mut self,
        action: &Action,
        cluster: &ClusterModel,
        evidence: &NamedEvidence,
    ) -> Result<(), Finding> {
        let no_effect =
            Code::StepEffectPending.not_yet(format!("{} has not taken effect yet", action.doing()));

        if self.turn.sent.as_ref() != Some(action) {
            self.turn.answer = None;
        }

        let is_overdue = self.turn.condition == Some(StepCondition::AwaitsEffect)
            && self.turn.lasted >= USUAL_ELECTION;
        let disarms_no_space = action.op() == &Op::Disarm { alarm: AlarmKind::NoSpace };
        match self.turn.answer.take() {
            None if is_under_way(action, cluster) => Err(no_effect),
            None => Ok(()),
            Some(Ok(())) if is_overdue && is_resent(action.op()) => Ok(()),
            Some(Ok(())) if is_overdue && disarms_no_space => Err(alarm_is_back(evidence)),
            Some(Err(finding)) if finding.severity < Severity::Refusal => Err(finding),
            Some(answer) => {
                self.turn.answer = Some(answer.clone());
                Err(answer.err().unwrap_or(no_effect))
            }
        }
    }

    /// Returns the result of a run that has no step left. Destroying a cluster fails if a member may still be running.
    fn result(&self, look: &Look) -> Result<Vec<Finding>, Vec<Finding>> {
        let failed = self.failed.keys().filter_map(|id| self.plan.steps.get(id - 1));
        match not_destroyed(self.plan, failed.map(|step| &step.action.member)) {
            Some(finding) => Err([self.failures(), vec![finding]].concat()),
            None => Ok(self.left_to_do(look)),
        }
    }

    /// Returns the problems that the operator must still resolve although every step is done.
    ///
    /// A removal disarms its member's alarm by a second call, which may fail or never be sent. The step is
    /// done all the same, and the alarm goes on blocking every write.
    fn left_to_do(&self, look: &Look) -> Vec<Finding> {
        let removes = |step: &Step| step.op() == &Op::Remove;
        let has_alarm =
            |cluster: &ClusterModel| cluster.disturbances.contains(&Disturbance::Corrupt);
        let mut left = self.failures();
        if self.plan.steps.iter().any(removes) && look.cluster.as_ref().is_ok_and(has_alarm) {
            left.push(Disturbance::Corrupt.finding());
        }
        left
    }

    /// Returns the error that ends the run if the operator asked to stop here. Ctrl-C and `--until` end the run between
    /// two steps. A second Ctrl-C also ends it while a step is waiting.
    fn request_to_stop(&self, observed: &RunObservation) -> Option<Finding> {
        let interrupts = observed.look.interrupts;
        if interrupts >= 2 || (interrupts == 1 && self.turn.sent.is_none()) {
            return Some(interrupted());
        }

        // A killed run may have left a hook, which needs the lock.
        let until = self.options.until.filter(|_| !observed.waits_for_lock)?;
        self.plan.steps_until(until).filter(|allowed| *allowed <= self.done())?;
        let message = format!("stopped after step {until}, as requested");
        Some(
            Code::StoppedAsAsked
                .error(message)
                .help(HintTask::Repeat.say("run it again without --until to continue")),
        )
    }

    /// Whether enough observations support an action. A promotion needs two that find the learner in sync, because etcd
    /// itself accepts a learner with only 90 % of the leader's log.
    fn is_confirmed(&mut self, action: &Action) -> bool {
        let is_promotion = action.op() == &Op::Promote;
        !is_promotion || self.lasts(StepCondition::InSync) >= TWO_LOOKS
    }

    /// Makes `condition` the current condition, and returns how long it has lasted.
    fn lasts(&mut self, condition: StepCondition) -> Duration {
        if self.turn.condition.as_ref() != Some(&condition) {
            self.turn.condition = Some(condition);
            self.turn.lasted = Duration::ZERO;
        }
        self.turn.lasted
    }
}

/// The error of a run that Ctrl-C has ended.
pub(super) fn interrupted() -> Finding {
    Code::InterruptedBySignal
        .error("interrupted")
        .help(HintTask::Repeat.say("run it again to continue"))
}

/// Whether an action that was accepted is sent again if its effect does not show. Raft may drop a change that etcd
/// has accepted, and leadership may move back before the next observation. A script that has succeeded is not repeated.
const fn is_resent(op: &Op) -> bool {
    match op {
        Op::AddLearner { .. }
        | Op::Promote
        | Op::MoveLeader { .. }
        | Op::UpdatePeerUrls { .. }
        | Op::Remove
        | Op::EnableDowngrade { .. }
        | Op::CancelDowngrade => true,
        Op::Start { .. }
        | Op::Stop { .. }
        | Op::Restart { .. }
        | Op::Reboot { .. }
        | Op::MoveData { .. }
        | Op::Wipe { .. }
        | Op::PutAside { .. }
        | Op::Restore { .. }
        | Op::ForceNewCluster { .. }
        | Op::Backup { .. }
        | Op::Compact { .. }
        | Op::Defragment { .. }
        | Op::Disarm { .. } => false,
    }
}

/// An observation without evidence, which only the model's rules can judge.
impl From<Look> for RunObservation {
    fn from(look: Look) -> Self {
        Self {
            look,
            recording: Recording::default(),
            unfinished_upkeep: None,
            failed_start: None,
            failed_member: None,
            peers_have_connected: false,
            waits_for_lock: false,
        }
    }
}
