//! What a plan is for. It follows from the plan's cluster and its steps, so it needs no field.

use crate::action::{HostTask, Kind};
use crate::member::{ClusterId, Health, Role};
use crate::model::ClusterModel;
use crate::observation::LiveMember;
use crate::plan::{Plan, Step};

/// What a plan begins with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// A cluster whose quorum it keeps.
    Change,
    /// A cluster without a quorum.
    Recovery,
    /// A cluster whose quorum it gives up, to restore a backup.
    RollBack,
    /// No cluster. Its `base` has only the first member, which has never run.
    Bootstrap,
}

impl Plan {
    pub(crate) fn purpose(&self) -> Purpose {
        let restores =
            |step: &Step| matches!(step.action.kind, Kind::Host(HostTask::Restore { .. }));
        match self.base.members.as_slice() {
            [LiveMember { role: Role::Voter, health: Health::Unstarted, .. }] => Purpose::Bootstrap,
            _ if !self.base.standing().has_quorum() => Purpose::Recovery,
            _ if self.steps.iter().any(restores) => Purpose::RollBack,
            _ => Purpose::Change,
        }
    }

    /// Whether `recover` made this plan, or it otherwise begins with a cluster that has no quorum.
    pub(crate) fn is_recovery(&self) -> bool {
        matches!(self.purpose(), Purpose::Recovery | Purpose::RollBack)
    }

    /// Whether this is the cluster that a roll-back ends.
    pub(crate) fn gives_up(&self, cluster: ClusterId) -> bool {
        cluster == self.base.cluster_id && self.purpose() == Purpose::RollBack
    }

    /// The id of the cluster that this plan creates.
    pub(crate) fn new_cluster(&self) -> Option<ClusterId> {
        let id = self.goal().id;
        let is_restored = id != self.base.cluster_id && self.survivor().is_none();
        (is_restored || self.purpose() == Purpose::Bootstrap).then_some(id)
    }

    /// The token from which etcd derives the ids of a bootstrap.
    pub(crate) fn bootstrap_token(&self) -> Option<String> {
        (self.purpose() == Purpose::Bootstrap).then(|| self.base.bootstrap_token())
    }

    /// A cluster that is given up counts as one without a quorum, so a roll-back is an ordinary recovery.
    pub(super) fn mark_given_up(&self, cluster: &mut ClusterModel) {
        if !self.gives_up(cluster.id) {
            return;
        }
        cluster.leader = None;
        cluster.disturbances.clear();
        let serving = cluster
            .members
            .values_mut()
            .filter(|member| member.health.may_run() && member.health != Health::Unknown);
        serving.for_each(|member| member.health = Health::Leaderless);
    }
}
