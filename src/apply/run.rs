//! What to do next: a pure function of looks, answers, and the time between them.
//!
//! ```text
//! look -> which step is next? -> is it safe now? -> act -> look until its effect is seen -> next step
//! ```
//!
//! Anything that blocks a step is a [`Finding`]. On *not yet*, the run waits until the step times out. A
//! *refusal* ends the run once it has lasted longer than an election. An *error* ends it at once.

mod failed_join;
mod failures;
mod safe_now;
mod waiting;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::Duration;

use crate::apply::{Look, RunOptions};
use crate::base::finding::{Finding, Severity, code};
use crate::cluster::action::Action;
use crate::cluster::model::ClusterModel;
use crate::cluster::observation::Disturbance;
use crate::cluster::op::{AlarmKind, Channel, Op};
use crate::plan::document::Document;
use crate::plan::progress::done::is_under_way;
use crate::plan::progress::stale::disks::another_recovery;
use crate::plan::progress::{stale, upkeep};
use crate::plan::{Plan, Step};
use crate::safety::Trust;

use failed_join::FailedJoin;
use failures::Failure;

/// Longer than an election takes. During one, a healthy member may look dead, leadership may move back, and
/// raft may drop a change that etcd has accepted.
const ELECTION: Duration = Duration::from_secs(3);

/// The interval between the two looks that must both find a learner in sync.
const TWO_LOOKS: Duration = Duration::from_millis(100);

/// What a run does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    /// Do this.
    Act(Action),
    /// Look again after a pause: these findings may clear.
    Wait(Duration, Vec<Finding>),
    /// Stop. `Ok` says what is left for a person to do, `Err` why not every step is done.
    End(Result<Vec<Finding>, Vec<Finding>>),
}

/// A run of a plan. Each look shows its position, so it stores only what a look cannot show.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Run<'p> {
    plan: &'p Plan,
    options: RunOptions,
    /// The index of the current step.
    step: Option<usize>,
    turn: Turn,
    /// Failed steps that did not end the run, by number.
    failed: BTreeMap<usize, Failure>,
    /// How long the whole run has taken, up to its time limit; 0 if it has none.
    taken: Duration,
    removes_failed_joins: bool,
    /// Once this is set, no further step is performed.
    failed_join: Option<FailedJoin>,
    trust: Trust,
    upkeep: upkeep::Progress,
}

/// The state of the current step.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Turn {
    /// The last action sent, and its answer until that is handled.
    sent: Option<Action>,
    answer: Option<Result<(), Finding>>,
    /// How long the step has waited.
    waited: Duration,
    /// The most recent condition, and how long it has lasted.
    condition: Option<Condition>,
    lasted: Duration,
}

/// Something that counts only once it has lasted for a while.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Condition {
    /// The learner could be promoted.
    InSync,
    /// The action was sent, and its full effect is not seen yet.
    AwaitsEffect,
    /// Another finding blocks the step. Its words may vary from look to look, but not its code.
    Blocked { code: Cow<'static, str> },
}

impl From<&Finding> for Condition {
    fn from(finding: &Finding) -> Self {
        match &*finding.code {
            code::NO_EFFECT_YET => Self::AwaitsEffect,
            _ => Self::Blocked { code: finding.code.clone() },
        }
    }
}

/// Where a run stands if nothing blocks it.
enum Decision {
    Perform(Action),
    AllDone,
    /// A member that could not be moved runs in its old place again.
    RolledBack,
}

impl<'p> Run<'p> {
    /// A run that has not looked yet.
    pub fn new(plan: &'p Plan, options: RunOptions) -> Self {
        let (turn, failed, taken) = Default::default();
        Self {
            plan,
            options,
            step: None,
            turn,
            failed,
            taken,
            removes_failed_joins: false,
            failed_join: None,
            trust: Trust::default(),
            upkeep: upkeep::Progress::default(),
        }
    }

    pub(super) fn with_requirements(plan: &'p Document, options: RunOptions) -> Self {
        Self {
            removes_failed_joins: plan.requires().remove_failed_joins,
            ..Self::new(plan, options)
        }
    }

    /// Sets whose data counts from the next look on.
    #[doc(hidden)]
    pub fn set_trust(&mut self, trust: Trust) {
        self.trust = trust;
    }

    /// Sets how far compacting and defragmenting have come.
    #[doc(hidden)]
    pub fn set_upkeep(&mut self, upkeep: upkeep::Progress) {
        self.upkeep = upkeep;
    }

    /// How many steps are done.
    pub fn done(&self) -> usize {
        self.step.unwrap_or_default()
    }

    /// Decides what to do after a look. `elapsed` is the time since the last look or answer.
    pub fn next(&mut self, look: &Look, elapsed: Duration) -> Next {
        if let Some(next) = self.remove_learner(look, elapsed) {
            return next;
        }
        self.turn.waited = (self.turn.waited + elapsed).min(self.options.step_timeout);
        self.pass(elapsed);
        let decision = self.decide(look);
        match (decision, self.request_to_stop(look.interrupts)) {
            (Ok(Decision::AllDone), _) => {
                self.try_again().map_or_else(|| Next::End(Ok(self.left_to_do(look))), Next::Act)
            }
            (Ok(Decision::Perform(_) | Decision::RolledBack), Some(stop)) => {
                Next::End(Err(stop.into()))
            }
            (Err(awaited), Some(stop)) => {
                let awaited = awaited.into_iter().map(|finding| finding.message);
                Next::End(Err(stop.details(awaited).into()))
            }
            (Ok(Decision::Perform(action)), None) if self.is_confirmed(&action) => {
                Next::Act(action)
            }
            (Ok(Decision::Perform(_)), None) => Next::Wait(TWO_LOOKS, Vec::new()),
            (Ok(Decision::RolledBack), None) => Next::End(Err(self.failures())),
            (Err(findings), None) => {
                let next = self.wait(findings, look);
                self.or_remove_learner(next, look)
            }
        }
    }

    /// Records the answer to an action, and how long the action took.
    pub fn record_answer(&mut self, action: Action, answer: Result<(), Finding>, took: Duration) {
        if let Some(failed_join) = &mut self.failed_join {
            return failed_join.record_answer(answer, took);
        }
        self.forget_failure(&action, &answer);
        (self.turn.sent, self.turn.answer) = (Some(action), Some(answer));
        self.pass(took);
    }

    /// Records that the last start has failed after all.
    pub(super) fn record_failed_start(&mut self, why: Finding) {
        if self.turn.sent.as_ref().is_some_and(|sent| sent.op().starts()) {
            self.turn.answer = Some(Err(why));
        }
    }

    /// Each clock stops at its limit, so that the model check can visit every state of a run.
    fn pass(&mut self, time: Duration) {
        self.turn.lasted = (self.turn.lasted + time).min(ELECTION);
        self.taken = (self.taken + time).min(self.options.timeout.unwrap_or_default());
    }

    /// `Err` has the findings that block the next action.
    fn decide(&mut self, look: &Look) -> Result<Decision, Vec<Finding>> {
        let seen = look.cluster.as_ref().map_err(Clone::clone)?;
        let cluster = &self.without_clean_ups(seen)?;
        let Some(step) = self.find_step(cluster)? else { return Ok(Decision::AllDone) };
        let Some(wanted) = self.action_for(step, cluster) else { return Ok(Decision::RolledBack) };
        let later = self.plan.steps.iter().skip(step.id).map(|later| &later.action);
        let first = self.trust.move_leader_first(cluster, &wanted, later);
        let action = first.as_ref().unwrap_or(&wanted);
        self.check_answer(action, cluster)?;
        // Leadership is not moved for a step that would then be refused.
        let cluster = if first.is_some() { &cluster.after(action)? } else { cluster };
        self.check_safety(&wanted, cluster, step)?;
        Ok(Decision::Perform(action.clone()))
    }

    /// The first step that is not done.
    fn find_step(&mut self, cluster: &ClusterModel) -> Result<Option<&'p Step>, Finding> {
        // The members must match the current stage or a later one, or someone else has changed them.
        let mut expected = self.plan.stages.iter().skip(self.done());
        let is_ours = self.is_putting_back() || expected.any(|stage| stage.same_members(cluster));
        let Some(step) = self.plan.position(cluster).filter(|_| is_ours) else {
            let planned = self.plan.stages.get(self.done()).unwrap_or(cluster);
            let is_known = self.plan.stages.iter().any(|stage| stage.id == cluster.id);
            if self.plan.is_recovery() && !is_known {
                return Err(another_recovery(format!("its id is {}", cluster.id)));
            }
            return Err(stale::members::refusal(planned, cluster));
        };
        let step = self.upkeep.position(step);
        if self.step != Some(step) && !self.is_putting_back() {
            self.check_connections(cluster)?;
            (self.step, self.turn) = (Some(step), Turn::default());
        }
        Ok(self.current())
    }

    /// A stopped process leaves stale connections, which its peers notice only when a new one fails, up to
    /// 2 s later. Until then it is unknown whether they can connect to the new process.
    fn check_connections(&mut self, cluster: &ClusterModel) -> Result<(), Finding> {
        let Some(Step { action, member_id: Some(_), .. }) = self.current() else { return Ok(()) };
        let is_new = action.op().starts() && self.turn.sent.as_ref() == Some(action);
        let message = format!("the other members are still connecting to {}", action.member);
        let finding = Finding::not_yet(code::NO_EFFECT_YET, message);
        let has_peers = cluster.members.len() > 1;
        let waits = is_new && has_peers && self.lasts(Condition::AwaitsEffect) < ELECTION;
        if waits { Err(finding) } else { Ok(()) }
    }

    fn current(&self) -> Option<&'p Step> {
        self.plan.steps.get(self.step?)
    }

    /// Handles the pending answer to this action, if there is one.
    fn check_answer(&mut self, action: &Action, cluster: &ClusterModel) -> Result<(), Finding> {
        let no_effect =
            Finding::not_yet(code::NO_EFFECT_YET, format!("{action} has no effect yet"));
        let answer = self.turn.answer.take().filter(|_| self.turn.sent.as_ref() == Some(action));
        // Raft may drop a change that etcd has accepted, and leadership may move back before the next look.
        // So an API call is retried after a while, but a script is not.
        let is_overdue =
            self.turn.condition == Some(Condition::AwaitsEffect) && self.turn.lasted >= ELECTION;
        let is_lost = action.op().channel() == Channel::Membership && is_overdue;
        match answer {
            None if is_under_way(action, cluster) => Err(no_effect),
            None => Ok(()),
            Some(Ok(())) if is_lost => Ok(()),
            Some(Ok(()))
                if is_overdue
                    && matches!(action.op(), Op::Disarm { alarm: AlarmKind::NoSpace }) =>
            {
                Err(self.upkeep.alarm_is_back(action))
            }
            Some(Err(finding)) if finding.severity < Severity::Refusal => Err(finding),
            Some(answer) => {
                self.turn.answer = Some(answer.clone());
                Err(answer.err().unwrap_or(no_effect))
            }
        }
    }

    /// What the operator has to do although every step is done.
    ///
    /// A removal disarms its member's alarm by a second call, which may fail or never be sent. The step is
    /// done all the same, and the alarm goes on blocking every write.
    fn left_to_do(&self, look: &Look) -> Vec<Finding> {
        let removes = |step: &Step| step.op() == Op::Remove;
        let has_alarm =
            |cluster: &ClusterModel| cluster.disturbances.contains(&Disturbance::Corrupt);
        let mut left = self.failures();
        if self.plan.steps.iter().any(removes) && look.cluster.as_ref().is_ok_and(has_alarm) {
            left.push(Disturbance::Corrupt.finding());
        }
        left
    }

    /// Ctrl-C and `--until` end the run between two steps, and a second Ctrl-C while a step waits.
    fn request_to_stop(&self, interrupts: u32) -> Option<Finding> {
        if interrupts >= 2 || (interrupts == 1 && self.turn.sent.is_none()) {
            return Some(
                Finding::error(code::INTERRUPTED, "interrupted").help("run it again to continue"),
            );
        }
        let until = self.options.until.filter(|until| *until <= self.done())?;
        let message = format!("stopped after step {until}, as requested");
        Some(
            Finding::error(code::STOPPED_AS_ASKED, message)
                .help("run it again without --until to continue"),
        )
    }

    /// etcd itself promotes at 90 % of the leader's log, so two looks must find a learner in sync.
    fn is_confirmed(&mut self, action: &Action) -> bool {
        let is_promotion = action.op() == Op::Promote;
        !is_promotion || self.lasts(Condition::InSync) >= TWO_LOOKS
    }

    /// How long the same condition has lasted.
    fn lasts(&mut self, condition: Condition) -> Duration {
        if self.turn.condition.as_ref() != Some(&condition) {
            self.turn.condition = Some(condition);
            self.turn.lasted = Duration::ZERO;
        }
        self.turn.lasted
    }
}
