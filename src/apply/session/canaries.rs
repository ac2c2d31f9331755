//! Holds a run back until the members that have the change have stayed healthy for `policy.minHealthyTime`.
//!
//! ```text
//! restart m1 -> watch m1 -> restart m2 -> move leadership to m1 -> watch m1 as the leader -> restart m3
//! ```
//!
//! `plan/canary.rs` picks the canaries. A retry also watches every member that an earlier run has changed.

use std::time::Duration;

use crate::apply::Event;
use crate::apply::operator::Operator;
use crate::apply::run::interrupted;
use crate::apply::run_loop::RunEnvironment as _;
use crate::apply::session::ApplySession;
use crate::apply::session::changed_members::{ChangedMembers, StartedWith};
use crate::apply::session::last_apply_record::ApplyRecordStatus;
use crate::base::amount::TimeSpan;
use crate::base::finding::{Code, Finding};
use crate::live::backend::Backend;
use crate::model::cluster::action::Action;
use crate::model::cluster::member::{Health, MemberId};
use crate::model::cluster::observation::LiveMember;
use crate::model::cluster::op::Op;
use crate::plan::Step;
use crate::plan::purpose::PlanPurpose;
use crate::planner::progress::Progress;

/// The pause between two observations of a watch.
const INTERVAL: Duration = Duration::from_millis(250);

/// A wait for a changed member to answer or to stay healthy, with the time that it has been healthy so far.
#[derive(Debug)]
pub(super) struct CanaryWatch {
    member: LiveMember,
    kind: WatchKind,
    healthy_for: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WatchKind {
    Canary,
    Leader,
    /// The member does not answer, and may have crashed.
    Unanswered,
}

/// The timing of the watches before one step.
#[derive(Debug, Default)]
pub(super) struct WatchTimer {
    /// When the current pause began. The next observation clears it.
    pause_began: Option<Duration>,
    /// The time spent watching changed members since the last action.
    spent: Duration,
    /// The last watch that the operator was told about.
    announced: Option<(MemberId, WatchKind)>,
}

/// Decides which members the next action waits for. It does no I/O.
pub(super) struct CanaryGate<'a, 'p> {
    pub progress: &'a Progress<'p>,
    pub changed: &'a ChangedMembers,
    pub steps_done: usize,
    /// The next action, or `None` at the end of the run.
    pub action: Option<&'a Action>,
}

impl<'a> CanaryGate<'a, '_> {
    /// Returns a member that has the change, and must be tracked before the run continues or reports success.
    pub(super) fn untracked_member(&self) -> Option<&'a LiveMember> {
        let mut untracked =
            self.other_members().filter(|member| !self.changed.tracked.contains_key(&member.id));
        match self.action {
            Some(action) if self.spreads_change(action) => {
                untracked.find(|member| self.must_pass_before(member, action))
            }
            None if self.progress.plan.purpose() == PlanPurpose::Change => {
                untracked.find(|member| {
                    self.started_with(member) == Some(StartedWith::SameFile)
                        && member.health == Health::Healthy
                        && self.pending_step(member).is_none()
                })
            }
            Some(_) | None => None,
        }
    }

    /// Returns the next member that the run must wait for, and why.
    pub(super) fn next_watch(&self) -> Option<CanaryWatch> {
        let plan = self.progress.plan;
        if self.changed.tracked.is_empty()
            || self.action.is_some_and(|action| !self.spreads_change(action))
        {
            return None;
        }

        let canaries = &self.changed.canaries;
        let may_wait = !plan.min_healthy_time().is_zero();
        let has_rolling_start = plan.rolling_starts().any(|start| start.position > self.steps_done);
        let mut watches = Vec::new();
        for member in self.other_members() {
            let Some(tracked) = self.changed.tracked.get(&member.id) else { continue };
            let watch =
                |kind, healthy_for| CanaryWatch { member: member.clone(), kind, healthy_for };

            let is_canary = canaries.iter().any(|start| {
                start.action.member == plan.name(member)
                    && (self.action.is_some() || !plan.is_repair(start))
            });
            let is_retried = has_rolling_start && self.changed.inherited.contains_key(&member.id);
            let must_lead = self.action.is_some()
                && self.progress.last_observation.leads(member)
                && (is_retried || !canaries.is_empty());

            if member.endpoint.is_none() {
                return Some(watch(WatchKind::Unanswered, Duration::ZERO));
            }
            if may_wait && must_lead && !tracked.healthy_as_leader.has_passed {
                watches.push(watch(WatchKind::Leader, tracked.healthy_as_leader.length));
            } else if may_wait && (is_canary || is_retried) && !tracked.healthy.has_passed {
                watches.push(watch(WatchKind::Canary, tracked.healthy.length));
            }
        }
        // All clocks run at once, so the one with the most time left is shown.
        watches.into_iter().min_by_key(|watch| watch.healthy_for)
    }

    /// Whether an action extends the change to one more member, and so must wait for the canaries. Repairs do not
    /// count.
    fn spreads_change(&self, action: &Action) -> bool {
        let plan = self.progress.plan;
        let op = action.op();
        let Some(step) = plan.steps.get(self.steps_done) else { return false };
        if plan.purpose() != PlanPurpose::Change {
            return false;
        }

        let Some(member) = self.progress.member(action) else {
            return matches!(op, Op::AddLearner { .. }) && !plan.is_repair(step);
        };
        if member.health == Health::Unstarted {
            return op.starts() && !plan.is_repair(step);
        }

        // One slow answer must not turn the restart of a sound member into a repair.
        let is_sound =
            member.health == Health::Healthy || (member.health.may_run() && !plan.is_repair(step));
        is_sound
            && (op.takes_down() || matches!(op, Op::MoveLeader { .. } | Op::UpdatePeerUrls { .. }))
    }

    /// Whether a member must pass its checks before an action, because it has the change that the action would spread.
    /// A failed member must not block a revert or repair.
    fn must_pass_before(&self, member: &LiveMember, action: &Action) -> bool {
        let plan = self.progress.plan;
        let Some(started_with) = self.started_with(member) else {
            // An alarm may have kept its start from being recorded.
            let name = plan.name(member);
            return plan
                .steps_of(&name)
                .any(|step| step.position <= self.steps_done && step.op().starts());
        };
        if member.health == Health::Unstarted {
            return false;
        }

        let is_same_file = started_with == StartedWith::SameFile;
        let target =
            self.progress.member(action).filter(|target| target.health != Health::Unstarted);
        let target_started_with = target.and_then(|target| self.started_with(target));

        match (target_started_with, self.pending_step(member)) {
            // The target has this change already, so nothing spreads.
            (Some(StartedWith::SameFile), _) => false,
            // This may be the target's revert, which waits only for the members that have been reverted.
            (Some(StartedWith::OtherFile), pending) => is_same_file && pending.is_none(),
            (None, None) => is_same_file || plan.rolling_starts().next().is_some(),
            (None, Some(pending)) => {
                // A revert has no new settings for a member that the change has not reached.
                let has_new_settings = plan
                    .steps_of(&action.member)
                    .any(|step| step.op().restarts() && !plan.changed_settings(step).is_empty());
                pending.op().restarts()
                    && !plan.is_repair(pending)
                    && (is_same_file || has_new_settings)
            }
        }
    }

    fn started_with(&self, member: &LiveMember) -> Option<StartedWith> {
        self.changed.inherited.get(&member.id).copied()
    }

    /// Returns the first remaining step that starts or removes a member.
    fn pending_step(&self, member: &LiveMember) -> Option<&Step> {
        let plan = self.progress.plan;
        let name = plan.name(member);
        let mut pending = plan.steps.iter().skip(self.steps_done);
        pending.find(|step| {
            step.action.member == name && (step.op().starts() || step.op() == &Op::Remove)
        })
    }

    /// Returns all members except the target of the next action.
    fn other_members(&self) -> impl Iterator<Item = &'a LiveMember> {
        let target = self.action.and_then(|action| self.progress.member(action)).map(|it| it.id);
        self.progress
            .last_observation
            .members
            .iter()
            .filter(move |member| Some(member.id) != target)
    }
}

impl<B: Backend, O: Operator + Send> ApplySession<'_, B, O> {
    /// Shows the countdown of a watch, and pauses until the next observation. Fails if the member does not stay
    /// healthy.
    pub(super) async fn watch(
        &mut self,
        CanaryWatch { member, kind, healthy_for }: CanaryWatch,
    ) -> Result<(), Finding> {
        if *self.limits.interrupts.borrow() > 0 {
            return Err(interrupted());
        }

        let required = TimeSpan(self.plan.min_healthy_time());
        if self.auxiliary.watch_timer.spent.saturating_sub(healthy_for) > self.limits.step_timeout {
            let failure = Code::UnstableAfterChange
                .error(format!("{member} did not stay healthy after its start"))
                .details(member.reason_text())
                .detail(format!(
                    "waited for {}",
                    TimeSpan::rounded(self.auxiliary.watch_timer.spent)
                ));
            return Err(self.fail_member(&member, failure));
        }

        let role = if kind == WatchKind::Leader { " as the leader" } else { "" };
        let watch = (member.id, kind);
        if kind != WatchKind::Unanswered && self.auxiliary.watch_timer.announced != Some(watch) {
            self.auxiliary.watch_timer.announced = Some(watch);
            self.show_and_journal(format!("watching {member}{role} for {required}"))?;
            // This spares the member a second restart if the run is killed now. The next action reports a failure.
            if matches!(self.record.status, ApplyRecordStatus::Written(_)) {
                let _ = self.record_intent().await;
            }
        }

        let left = required.0.saturating_sub(healthy_for);
        let status = if member.health == Health::Healthy {
            format!("{}s left", left.as_millis().div_ceil(1000))
        } else {
            format!("it is {}", member.health)
        };
        let countdown =
            Code::UnstableAfterChange.not_yet(format!("Watching {member}{role}: {status}"));
        self.operator.show(Event::Wait(&[countdown]));

        self.auxiliary.watch_timer.pause_began = Some(self.now());
        self.rest(INTERVAL).await;
        Ok(())
    }

    /// Adds the time of a watch's last pause and observation to the watch timer, and extends the `--timeout` deadline
    /// by the same amount.
    pub(super) fn count_watch_time(&mut self) {
        let Some(began) = self.auxiliary.watch_timer.pause_began.take() else { return };
        let took = self.now().saturating_sub(began);
        self.auxiliary.watch_timer.spent += took;
        self.limits.deadline.extend(took);
    }
}
