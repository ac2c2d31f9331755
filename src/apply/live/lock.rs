//! When a run takes the cluster's lock, and when it does without.

use crate::apply::live::record::Record;
use crate::apply::live::{Live, Operator};
use crate::apply::{Event, MAX_AGE, World as _};
use crate::base::finding::{Finding, Severity};
use crate::cluster::model::ClusterModel;
use crate::etcd::{Attempt, Lock, lock_machine};

impl<O: Operator + Send> Live<'_, O> {
    /// Whether this look has found a quorum, which the one before did not.
    pub(super) fn lacks_lock(&self, cluster: &ClusterModel) -> bool {
        let has_quorum =
            if self.is_given_up() { self.can_lock() } else { cluster.standing().has_quorum() };
        self.access.lock.is_some() && self.lock.is_none() && has_quorum
    }

    fn can_lock(&self) -> bool {
        let is_ending = self.is_given_up() && !self.known.done.is_empty();
        self.known.seen.standing().has_quorum() && !is_ending
    }

    /// Whether an earlier run of this change stopped inside its approved outage. Nobody can take the lock
    /// until the next steps bring the quorum back.
    pub(super) async fn continues_outage(&mut self) -> bool {
        if !self.document.limits.allow_outage || self.lock.is_some() {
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
            self.lock_wanted_at = self.now();
            return Ok(());
        };
        if let Some(lock) = &self.lock {
            return lock.check(MAX_AGE);
        }
        let attempt = Lock::attempt(&self.access.cluster, &self.holder).await;
        let may_wait = self.now().saturating_sub(self.lock_wanted_at) < wait;
        let least = if may_wait { Severity::NotYet } else { Severity::Error };
        let no_lock = |it: Finding| Finding { severity: it.severity.max(least), ..it };
        match attempt.map_err(no_lock)? {
            Attempt::Taken(lock) => self.lock = Some(lock),
            Attempt::Held(by_another) => return Err(no_lock(by_another)),
            Attempt::BlockedByAlarm(warning) => {
                self.machine_lock =
                    Some(lock_machine(self.known.seen.cluster_id).map_err(no_lock)?);
                self.access.lock = None;
                self.operator.show(Event::Output(&warning.message));
            }
        }
        Ok(())
    }
}
