//! The observations of a run, which count only while it holds the lock.

use crate::apply::operator::Operator;
use crate::apply::session::ApplySession;
use crate::base::finding::{Code, Finding, Severity};
use crate::live::backend::{Backend, Etcd as _};
use crate::model::cluster::model::ClusterModel;
use crate::plan::purpose::PlanPurpose;

impl<B: Backend, O: Operator + Send> ApplySession<'_, B, O> {
    /// Takes or checks the lock where that is required and possible, and observes the cluster. Fails if the plan is
    /// stale, or its restore was abandoned.
    pub(super) async fn observe_with_lock(&mut self) -> Result<ClusterModel, Vec<Finding>> {
        let mut cluster = self.lock_and_observe().await?;
        if self.lacks_lock(&cluster) {
            cluster = self.lock_and_observe().await?;
        }
        if self.lacks_lock(&cluster) {
            return Err(Code::CannotAcquireLock
                .not_yet("the quorum is back, and the lock is not taken yet")
                .into());
        }

        if self.plan.purpose() == PlanPurpose::Recovery && self.etcd.awaits_silence() {
            let message = "checking that the lost members send nothing to the survivors";
            return Err(Code::MayHaveQuorum.not_yet(message).into());
        }

        let cluster = self.progress.check_age(cluster)?;
        self.check_is_not_backed_out()?;
        Ok(cluster)
    }

    async fn lock_and_observe(&mut self) -> Result<ClusterModel, Vec<Finding>> {
        if let Err(no_lock) = self.hold_lock().await
            && !self.continues_outage().await
        {
            if !self.lock.is_held() {
                return Err(self.with_way_to_quorum(no_lock).await.into());
            }

            // The last action may have ended the quorum, without which no lock is renewed or taken. It may also have
            // given the members other URLs, which the renewal learns from an observation.
            let look = self.etcd.look().await;
            // A broken tunnel is no sign of an outage, so the run waits only as long as its lock may last.
            if let Err(why) = &look
                && why.iter().any(|finding| finding.is(Code::NoSshTunnel))
                && !self.plan.allows_outage()
            {
                let may_last = no_lock.severity == Severity::NotYet;
                return Err(if may_last { why.clone() } else { no_lock.into() });
            }

            let cluster = self.progress.observe(look);
            return if self.can_lock() { Err(no_lock.into()) } else { cluster };
        }

        let look = self.etcd.look().await;
        if let Ok(observation) = &look {
            if self.record.must_be_read(observation) {
                self.read_intent(observation).await?;
            }

            self.auxiliary.conversions.note(observation);
            self.history.members_at_start.get_or_insert_with(|| observation.members.clone());
            if observation.leader.is_some() {
                let found = || observation.disturbances.keys().copied().collect();
                self.history.first_disturbances.entry(observation.cluster_id).or_insert_with(found);
            }
        }
        self.progress.observe(look)
    }
}
