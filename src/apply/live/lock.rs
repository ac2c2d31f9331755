//! When a run takes the cluster's lock, and when it continues without the lock.

use std::os::unix::net::UnixListener;
use std::time::Duration;

use crate::apply::environment::Environment as _;
use crate::apply::live::record::Record;
use crate::apply::live::{Live, Operator};
use crate::apply::{Event, MAX_AGE};
use crate::base::finding::{Finding, Severity};
use crate::cluster::model::ClusterModel;
use crate::etcd::{Lock, LockAttempt, lock_machine};

/// The lock that keeps other applies out.
#[derive(Debug, Default)]
pub(super) struct RunLock {
    pub held: Option<Lock>,
    /// When the wait for the lock began. It begins again after an outage, because no lease expires during one.
    pub wanted_at: Duration,
    /// A local substitute for the lock, used while an alarm prevents etcd from writing the lock's key.
    on_machine: Option<UnixListener>,
}

impl RunLock {
    pub(super) async fn release(&mut self) {
        if let Some(lock) = self.held.take() {
            lock.release().await;
        }
    }
}

impl<O: Operator + Send> Live<'_, O> {
    /// Whether the cluster has a quorum, so that the lock could be taken, and this run does not hold it yet.
    pub(super) fn lacks_lock(&self, cluster: &ClusterModel) -> bool {
        let has_quorum = if self.sees_ending_cluster() {
            self.can_lock()
        } else {
            cluster.standing().has_quorum()
        };
        self.access.lock.is_some() && self.lock.held.is_none() && has_quorum
    }

    fn can_lock(&self) -> bool {
        let is_ending = self.sees_ending_cluster() && !self.progress.done.is_empty();
        self.progress.seen.standing().has_quorum() && !is_ending
    }

    /// Whether an earlier run of this change stopped inside its approved outage. Nobody can take the lock
    /// until the next steps bring the quorum back.
    pub(super) async fn continues_outage(&mut self) -> bool {
        if !self.plan.limits.allow_outage || self.lock.held.is_some() {
            return false;
        }
        let Ok(seen) = self.access.cluster.look().await else { return false };
        !seen.standing().has_quorum()
            && self.read_intent(&seen).await.is_ok()
            && self.record == Record::Inherited
    }

    /// Takes the lock as soon as there is a quorum, or checks that this run still holds it.
    pub(super) async fn hold_lock(&mut self) -> Result<(), Finding> {
        let Some(wait) = self.access.lock.filter(|_| self.can_lock()) else {
            self.lock.wanted_at = self.now();
            return Ok(());
        };
        if let Some(lock) = &self.lock.held {
            return lock.check(MAX_AGE);
        }
        let attempt = Lock::attempt(&self.access.cluster, &self.holder).await;
        let may_wait = self.now().saturating_sub(self.lock.wanted_at) < wait;
        let least = if may_wait { Severity::NotYet } else { Severity::Error };
        let no_lock =
            |finding: Finding| Finding { severity: finding.severity.max(least), ..finding };
        match attempt.map_err(no_lock)? {
            LockAttempt::Taken(lock) => self.lock.held = Some(lock),
            LockAttempt::Held(by_another) => return Err(no_lock(by_another)),
            LockAttempt::BlockedByAlarm(warning) => {
                self.lock.on_machine =
                    Some(lock_machine(self.progress.seen.cluster_id).map_err(no_lock)?);
                self.access.lock = None;
                self.operator.show(Event::Output(&warning.message));
            }
        }
        Ok(())
    }
}
