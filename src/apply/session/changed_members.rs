//! Tracks the members that have the change: whether each keeps its process, stays healthy and accepts writes.
//! `canaries.rs` decides which of them an action waits for.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::apply::crashes::{ProcessStatus, ServingProcess, with_remedies};
use crate::apply::operator::Operator;
use crate::apply::run::FailedMember;
use crate::apply::run_loop::RunEnvironment as _;
use crate::apply::session::ApplySession;
use crate::apply::session::write_check::WriteCheck;
use crate::base::finding::Finding;
use crate::live::backend::Backend;
use crate::model::cluster::action::Action;
use crate::model::cluster::member::{Health, MemberId, Name};
use crate::model::cluster::observation::{LastApply, LiveMember};
use crate::plan::Step;
use crate::plan::job::Job;
use crate::planner::progress::stale::later_apply::apply_since;

/// What a run knows about the members that have the change.
#[derive(Debug, Default)]
pub(super) struct ChangedMembers {
    /// The steps that start the canaries, as shown in the plan.
    pub canaries: Vec<Step>,
    /// The members that unfinished earlier runs have started, and that this run has not taken down or started.
    pub inherited: BTreeMap<MemberId, StartedWith>,
    /// The starts that this run has sent, and whose members are not serving yet.
    pub starting: Vec<Action>,
    pub tracked: BTreeMap<MemberId, TrackedMember>,
    /// The member that crashed, rejected a write or did not stay healthy, if there is one.
    pub failed: Option<FailedMember>,
    /// The changed member for which the `afterStart` hook has failed, if there is one.
    pub failed_hook: Option<MemberId>,
}

/// Which topology file an earlier run has started a member with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StartedWith {
    SameFile,
    OtherFile,
}

/// A member that must keep its process until the run ends, unless a step or a hook may end that process.
#[derive(Debug)]
pub(super) struct TrackedMember {
    pub process: ServingProcess,
    /// The cluster's record of the last apply when the tracking began.
    last_apply: Option<LastApply>,
    pub write_check: WriteCheck,
    pub healthy: HealthStreak,
    pub healthy_as_leader: HealthStreak,
}

/// How long a condition has held without a break.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct HealthStreak {
    since: Option<Duration>,
    pub length: Duration,
    /// Whether the condition has ever held for `policy.minHealthyTime`.
    pub has_passed: bool,
}

impl HealthStreak {
    /// Updates the streak with an observation that lasted from `began` to `ended`. Only the time between observations
    /// counts, because the moment at which each one saw the member is unknown.
    fn record(&mut self, holds: bool, began: Duration, ended: Duration, required: Duration) {
        self.since = if holds { self.since.or(Some(ended)) } else { None };
        self.length = self.since.map_or_default(|since| began.saturating_sub(since));
        self.has_passed |= holds && self.length >= required;
    }
}

impl ChangedMembers {
    pub(super) fn has_failed(&self, member: &Name) -> bool {
        self.failed.as_ref().is_some_and(|failed| failed.name == *member)
    }

    /// Resets the time that a member has been healthy. Used when it gets its real load, for example after a promotion.
    pub(super) fn restart_clocks(&mut self, member: MemberId) {
        if let Some(tracked) = self.tracked.get_mut(&member) {
            tracked.healthy = HealthStreak::default();
            tracked.healthy_as_leader = HealthStreak::default();
        }
    }
}

impl<B: Backend, O: Operator + Send> ApplySession<'_, B, O> {
    /// Updates the tracking of the action's member: forgets a process that the action ends, and expects a new one after
    /// a start. Does nothing for upkeep, or in a recovery.
    pub(super) fn expect_effect_on_process(&mut self, action: &Action) {
        let Some(id) = self.progress.member(action).map(|member| member.id) else { return };
        let op = action.op();
        if op.is_upkeep() || self.plan.is_recovery() {
            return;
        }

        let changed = &mut self.auxiliary.changed;
        changed.restart_clocks(id);
        if op.takes_down() || op.starts() {
            changed.tracked.remove(&id);
            changed.inherited.remove(&id);
            changed.starting.retain(|start| start.member != action.member);
        }
        if op.starts() {
            changed.starting.push(action.clone());
            self.record.started.insert(id);
        }
    }

    /// Marks `member` as started and stops tracking the members on `host`, because a hook that installs a package there
    /// may restart etcd.
    pub(super) fn expect_restart_by_hook(&mut self, member: MemberId, host: &str) {
        self.record.started.insert(member);
        self.auxiliary
            .changed
            .tracked
            .retain(|_, tracked| tracked.process.job.place().host != host);
    }

    /// Begins to track a member in the process that the last observation showed.
    pub(super) async fn track(&mut self, member: &LiveMember) {
        let plan = self.plan;
        let live = &self.progress.last_observation;
        let name = plan.name(member);
        let start = plan.steps_of(&name).find(|step| step.op().starts());
        let job = start
            .and_then(|start| Job::for_step(plan, start, live))
            .unwrap_or_else(|| Job::start_of(plan, None, member, live));

        let process = ServingProcess::identify(job, member, self.backend).await;
        let tracked = TrackedMember {
            process,
            last_apply: live.last_apply.clone(),
            write_check: WriteCheck::Due,
            healthy: HealthStreak::default(),
            healthy_as_leader: HealthStreak::default(),
        };
        self.auxiliary.changed.tracked.insert(member.id, tracked);
    }

    /// Checks the tracked members for crashes, and updates how long each has been healthy. `began` is when the last
    /// observation began.
    pub(super) async fn check_changed_members(&mut self, began: Duration, was_answered: bool) {
        // After a later apply, the run ends as stale, unless all its steps are done.
        let later =
            apply_since(&self.progress.last_observation, &self.plan.base, &self.plan.plan_id);
        if later.is_none() {
            self.track_new_processes().await;
        }

        let live = &self.progress.last_observation;
        let now = self.now();
        let required = self.plan.min_healthy_time();
        let changed = &mut self.auxiliary.changed;
        for member in &live.members {
            let Some(tracked) = changed.tracked.get_mut(&member.id) else { continue };
            let status = tracked.process.check(member, self.backend).await;
            // An apply that has run meanwhile may have restarted the member on purpose.
            let may_be_intended = later.is_some() && live.last_apply != tracked.last_apply;
            if let ProcessStatus::Crashed(crash) = status
                && changed.failed.is_none()
                && !may_be_intended
            {
                let why = tracked.process.explain(crash, self.plan, live, self.backend).await;
                changed.failed = Some(FailedMember { name: self.plan.name(member), why });
            }

            let is_healthy = was_answered
                && status == ProcessStatus::Unchanged
                && member.health == Health::Healthy;
            let is_healthy_leader = is_healthy && live.leads(member);
            tracked.healthy.record(is_healthy, began, now, required);
            tracked.healthy_as_leader.record(is_healthy_leader, began, now, required);
        }
    }

    /// Whether a member has failed during or after its start, so that a retry must start it again.
    pub(super) fn needs_another_start(&self, member: &Name) -> bool {
        self.auxiliary.changed.has_failed(member)
            || self.history.last_start.as_ref().is_some_and(|start| start.has_failed(member))
    }

    /// Records that a member has failed, and returns the error that ends the run.
    pub(super) fn fail_member(&mut self, member: &LiveMember, why: Finding) -> Finding {
        let name = self.plan.name(member);
        let why = with_remedies(why, &name, self.plan, &self.progress.last_observation);
        self.auxiliary.changed.failed = Some(FailedMember { name, why: why.clone() });
        why
    }

    /// Begins to track each member that this run has started and that is now healthy.
    async fn track_new_processes(&mut self) {
        for start in self.auxiliary.changed.starting.clone() {
            if self.progress.done.contains(&start)
                && let Some(member) = self.progress.member(&start).cloned()
                && member.health == Health::Healthy
                && self.progress.cluster().satisfies(&start)
            {
                self.auxiliary.changed.starting.retain(|other| *other != start);
                self.track(&member).await;
            }
        }
    }
}
