//! What a plan is for. It follows from the plan's cluster and its steps, so it needs no field.

use crate::cluster::member::{ClusterId, Health, Role};
use crate::cluster::model::ClusterModel;
use crate::cluster::observation::{LiveMember, Observation};
use crate::plan::diff::ChangeKind;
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
        let restores = |step: &Step| step.op().replaces_cluster();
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

    /// A look at the cluster that a restore replaces, with the members that the plan has only from disks. A
    /// survivor does not list a former member whose data is still there, nor one of which it has not heard.
    pub(crate) fn with_unlisted(&self, mut seen: Observation) -> Observation {
        let is_replaced = self.is_recovery()
            && seen.cluster_id == self.base.cluster_id
            && self.goal().id != seen.cluster_id
            && !self.is_restored_in_place(seen.members.iter().map(|member| member.id));
        let is_lacking = |it: &&LiveMember| {
            is_replaced
                && seen.member(it.id).is_none()
                && (seen.leader.is_none() || self.is_former(it))
        };
        let lacking: Vec<_> = self.base.members.iter().filter(is_lacking).cloned().collect();
        seen.members.extend(lacking);
        seen
    }

    /// Whether this member of a recovery stands for data that is in the way of a new one.
    pub(crate) fn is_former(&self, member: &LiveMember) -> bool {
        self.changes.iter().any(|it| it.kind == ChangeKind::Add && it.member_id == Some(member.id))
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
