//! Tells a cluster that was restored in place from the lost one, which has the same id.

use crate::cluster::member::MemberId;
use crate::cluster::model::ClusterModel;
use crate::cluster::observation::Observation;
use crate::cluster::op::Op;
use crate::plan::Plan;

impl Plan {
    /// The member that this plan restores in place.
    pub(crate) fn survivor(&self) -> Option<MemberId> {
        self.steps.iter().find(|step| matches!(step.op(), Op::ForceNewCluster { .. }))?.member_id
    }

    /// Whether that member is the only one of the lost cluster in this list. etcd never reuses an id.
    pub(crate) fn is_restored_in_place(&self, listed: impl Iterator<Item = MemberId>) -> bool {
        let old = listed.filter(|id| self.base.member(*id).is_some());
        self.survivor().is_some_and(|survivor| old.eq([survivor]))
    }

    pub(super) fn mark_restored_in_place(&self, live: &Observation, cluster: &mut ClusterModel) {
        if self.is_restored_in_place(live.members.iter().map(|member| member.id)) {
            cluster.id = live.cluster_id.after_force_new_cluster();
            cluster.members.values_mut().for_each(|member| member.settled = false);
        }
    }
}
