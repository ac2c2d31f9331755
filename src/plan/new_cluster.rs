//! Identifies the old and the new cluster of a plan that creates, restores or destroys one.

use crate::model::cluster::member::{ClusterId, MemberId};
use crate::model::cluster::op::Op;
use crate::plan::Plan;
use crate::plan::purpose::PlanPurpose;

impl Plan {
    /// Whether this plan destroys `cluster`, or replaces it in a rollback.
    pub(crate) fn ends_cluster(&self, cluster: ClusterId) -> bool {
        matches!(self.purpose, PlanPurpose::RollBack | PlanPurpose::Destroy)
            && cluster == self.base.cluster_id
    }

    /// The id of the cluster that this plan creates. `--force-new-cluster` creates none: it keeps the id.
    pub(crate) fn new_cluster(&self) -> Option<ClusterId> {
        let id = self.goal().id;
        let is_restored = id != self.base.cluster_id && self.survivor().is_none();
        (is_restored || self.purpose == PlanPurpose::Bootstrap).then_some(id)
    }

    /// The id that the cluster has at the end of the plan.
    pub(crate) fn final_cluster(&self) -> ClusterId {
        self.new_cluster().unwrap_or(self.base.cluster_id)
    }

    /// The token from which etcd derives the ids of a bootstrap.
    pub(crate) fn bootstrap_token(&self) -> Option<String> {
        (self.purpose == PlanPurpose::Bootstrap).then(|| self.base.bootstrap_token())
    }

    /// The member that continues alone by `--force-new-cluster`.
    pub(crate) fn survivor(&self) -> Option<MemberId> {
        self.steps.iter().find(|step| matches!(step.op(), Op::ForceNewCluster { .. }))?.member_id
    }

    /// Whether the survivor is the only member of the lost cluster in this list. etcd never reuses a member's id,
    /// so this tells the recovered cluster from the lost one, which has the same cluster id.
    pub(crate) fn has_dropped_others(&self, listed: impl Iterator<Item = MemberId>) -> bool {
        let old = listed.filter(|id| self.base.member(*id).is_some());
        self.survivor().is_some_and(|survivor| old.eq([survivor]))
    }
}
