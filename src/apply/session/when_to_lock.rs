//! When a run takes the cluster's lock, and when it continues without the lock.

use std::time::Duration;

use crate::apply::MAX_AGE;
use crate::apply::operator::Operator;
use crate::apply::session::ApplySession;
use crate::apply::session::last_apply_record::ApplyRecordStatus;
use crate::base::finding::{Code, Finding, Severity};
use crate::base::help::{Hint, HintFlag, HintPremise, HintSubcommand, HintTask};
use crate::live::backend::{Backend, Clock as _, Etcd, Lease as _};
use crate::live::etcd::lock::lost_lock;
use crate::live::etcd::{LockAttempt, check_lock_age};
use crate::model::cluster::member::Health;
use crate::model::cluster::model::ClusterModel;
use crate::model::cluster::observation::Observation;
use crate::planner::progress::stale::disks::{after_recovery, has_recovered};
use crate::planner::progress::stale::later_apply::apply_since;

/// How long a lock may go unconfirmed before another apply may have run in the meantime. Waiting for an election never
/// takes this long.
pub(super) const LONG_ABSENCE: Duration = MAX_AGE.saturating_mul(2);

/// The state of this run's lock, which prevents concurrent applies.
pub(super) enum RunLock<E: Etcd> {
    /// The run takes no lock, because of `--lock none`.
    Unwanted,
    /// The run has waited for the lock since this time. The wait begins again after an outage, because no lease expires
    /// during one.
    Wanted {
        since: Duration,
    },
    Held(E::Lease),
    /// An alarm prevents etcd from writing the lock's key, so only the runs on this machine are kept out.
    Local {
        _until_dropped: E::LocalLock,
    },
}

impl<E: Etcd> RunLock<E> {
    pub(super) const fn is_held(&self) -> bool {
        matches!(self, Self::Held(_))
    }

    /// How long ago the lock was last confirmed, if this run holds it.
    pub(super) fn age(&self) -> Option<Duration> {
        if let Self::Held(lease) = self { Some(lease.age()) } else { None }
    }

    /// Whether the lock's last confirmed renewal is older than `MAX_AGE`, so that another apply may hold the lock by
    /// now.
    pub(super) fn may_be_lost(&self) -> bool {
        self.age().is_some_and(|age| age > MAX_AGE)
    }

    /// Whether this run may write records: it holds a recently confirmed lock or the local one, or needs no lock.
    pub(super) fn lets_write(&self) -> bool {
        !matches!(self, Self::Wanted { .. }) && !self.may_be_lost()
    }

    /// Releases the lock. If the run continues, its next observation takes the lock again.
    pub(super) async fn release(&mut self, now: Duration) {
        if !matches!(self, Self::Held(_) | Self::Local { .. }) {
            return;
        }
        if let Self::Held(lease) = std::mem::replace(self, Self::Wanted { since: now }) {
            lease.release().await;
        }
    }
}

impl<B: Backend, O: Operator + Send> ApplySession<'_, B, O> {
    /// Whether this run is still waiting for the lock, although the cluster has the quorum to grant it.
    pub(super) fn lacks_lock(&self, cluster: &ClusterModel) -> bool {
        let has_quorum = if self.sees_ending_cluster() {
            self.can_lock()
        } else {
            cluster.standing().has_quorum() || all_follow(&self.progress.last_observation)
        };
        matches!(self.lock, RunLock::Wanted { .. }) && has_quorum
    }

    /// Whether the cluster can store the lock: it can commit writes, and this run has not begun to replace or destroy
    /// it.
    pub(super) fn can_lock(&self) -> bool {
        let is_ending = self.sees_ending_cluster() && !self.progress.done.is_empty();
        let observation = &self.progress.last_observation;
        (observation.standing().has_quorum() || all_follow(observation)) && !is_ending
    }

    /// Whether an earlier run of this change stopped inside its approved outage. Nobody can take the lock
    /// until the next steps bring the quorum back.
    pub(super) async fn continues_outage(&mut self) -> bool {
        if !self.plan.allows_outage() || self.lock.is_held() {
            return false;
        }

        let Ok(observation) = self.etcd.look().await else { return false };
        if observation.standing().has_quorum() || all_follow(&observation) {
            return false;
        }

        self.read_intent(&observation).await.is_ok()
            && self.record.status == ApplyRecordStatus::Inherited
    }

    /// Adds hints to a lock failure that waiting cannot fix, because too many members are down or the only voter keeps
    /// crashing.
    pub(super) async fn with_way_to_quorum(&self, mut no_lock: Finding) -> Finding {
        let lacks_members = |observation: Observation| {
            !observation.standing().has_quorum()
                && observation.voters().any(|voter| !voter.health.may_run())
        };
        if no_lock.is(Code::CannotAcquireLock) && self.etcd.look().await.is_ok_and(lacks_members) {
            let helps = [
                Hint::start_a_majority(),
                HintPremise::Confirmed
                    .say("if the problem is resolved, run it again")
                    .asks(HintTask::Repeat),
            ];
            no_lock.help.splice(0..0, helps);
        }

        if self.may_be_in_crash_loop(&no_lock).await {
            let start = HintPremise::EtcdIsDown
                .when("if etcd is down or keeps crashing, so that no lock expires")
                .say("start it with the file's settings")
                .run(HintSubcommand::Apply.with([HintFlag::RESTART_ALL]));
            no_lock.help.insert(0, start.unchecked());
        }
        no_lock
    }

    /// Whether a crash loop of the only voter may explain why this run could not take the lock. Each start renews all
    /// leases, so an abandoned lock would never expire.
    async fn may_be_in_crash_loop(&self, no_lock: &Finding) -> bool {
        let [voter] = self.plan.base.voters().collect::<Vec<_>>()[..] else { return false };
        if !no_lock.is_any_of(&[Code::LockIsHeld, Code::CannotAcquireLock])
            || self.history.has_acted
            || !self.plan.steps.iter().any(|step| step.op().restarts())
        {
            return false;
        }

        let Ok(now) = self.etcd.look().await else { return true };
        now.member(voter.id).is_some_and(|now| now.started_at != voter.started_at)
    }

    /// Takes the lock as soon as there is a quorum, or checks that this run still holds it.
    pub(super) async fn hold_lock(&mut self) -> Result<(), Finding> {
        let now = self.etcd.now();
        let can_lock = self.can_lock();
        match &mut self.lock {
            RunLock::Held(lease) if can_lock => check_lock_age(lease.age(), MAX_AGE),
            RunLock::Wanted { since } if can_lock => {
                let since = *since;
                self.take_lock(since).await
            }
            RunLock::Wanted { since } => {
                *since = now;
                Ok(())
            }
            RunLock::Unwanted | RunLock::Held(_) | RunLock::Local { .. } => Ok(()),
        }
    }

    /// Waits up to `MAX_AGE` for an overdue renewal of the lock. No lock is renewed during an outage, and the last step
    /// may just have ended one.
    pub(super) async fn wait_for_renewal(&mut self) {
        let end = self.etcd.now() + MAX_AGE;
        let has_leader = self.progress.last_observation.leader.is_some();
        while has_leader
            && self.lock.may_be_lost()
            && self.etcd.now() < end
            && !self.limits.is_aborted()
        {
            self.etcd.sleep(MAX_AGE / 20).await;
        }
    }

    /// Fails if this process was suspended for so long that another apply may have had the lock. Without a leader, no
    /// lock is renewed, and none is taken either.
    pub(super) async fn confirm_lock(&mut self) -> Result<(), Finding> {
        let is_old = |lock: &RunLock<_>| lock.age().is_some_and(|age| age > LONG_ABSENCE);
        if !is_old(&self.lock) || self.progress.last_observation.leader.is_none() {
            return Ok(());
        }

        let has_leader = self.etcd.look().await.is_ok_and(|now| now.leader.is_some());
        if !has_leader {
            return Ok(());
        }

        self.wait_for_renewal().await;
        if is_old(&self.lock) { Err(lost_lock()) } else { Ok(()) }
    }

    /// Fails if another apply has run since this plan was made. Needed only without the lock: etcd itself rejects the
    /// writes of a run that took the lock and lost it.
    pub(super) async fn check_is_not_overtaken(&mut self) -> Result<(), Finding> {
        if !self.lock.is_held()
            && self.history.has_acted
            && self.progress.last_observation.leader.is_some()
            && let Ok(now) = self.etcd.look().await
            && let Some(overtaken) = apply_since(&now, &self.plan.base, &self.plan.plan_id)
        {
            let has_recovered = has_recovered(self.plan, &self.plan.observed(&now));
            return Err(if has_recovered {
                after_recovery(self.plan, overtaken)
            } else {
                overtaken
            });
        }
        Ok(())
    }

    async fn take_lock(&mut self, wanted_since: Duration) -> Result<(), Finding> {
        let attempt = self.etcd.try_lock().await;
        let waited = self.etcd.now().saturating_sub(wanted_since);
        let may_wait = self.flags.lock_timeout.is_some_and(|limit| waited < limit);
        let mildest = if may_wait { Severity::NotYet } else { Severity::Error };
        let no_lock =
            |finding: Finding| Finding { severity: finding.severity.max(mildest), ..finding };

        self.lock = match attempt.map_err(no_lock)? {
            LockAttempt::Taken(lease) => RunLock::Held(lease),
            LockAttempt::Held(by_another) => return Err(no_lock(by_another)),
            LockAttempt::BlockedByAlarm(warning) => {
                let local = self
                    .etcd
                    .lock_locally(self.progress.last_observation.cluster_id)
                    .map_err(no_lock)?;
                self.show(warning.message);
                // Advance the raft index, as taking the lock would have. It distinguishes an older plan from this run's
                // record.
                self.etcd.append_entry().await;
                RunLock::Local { _until_dropped: local }
            }
        };
        Ok(())
    }
}

/// Whether there is a leader, and every voter follows it. An isolated voter does not count towards the quorum, but it
/// still follows its leader, so the lock can be written.
fn all_follow(observation: &Observation) -> bool {
    observation.leader.is_some()
        && observation
            .voters()
            .all(|voter| matches!(voter.health, Health::Healthy | Health::Isolated))
}
