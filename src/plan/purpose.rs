//! What a plan is for, and which cluster it ends with.

use crate::cluster::member::{ClusterId, Health, MemberId, Role};
use crate::cluster::observation::{LiveMember, Observation};
use crate::cluster::op::Op;
use crate::evidence::intent::is_upkeep;
use crate::plan::Step;
use crate::plan::document::Document;

/// What a plan is for. Saved plans have no field for it, so it is derived when a plan is made or read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Purpose {
    /// It adds, removes, moves, restarts or upgrades members of a cluster that has a quorum.
    Change,
    /// It frees space or ends an alarm, and changes no member.
    Upkeep,
    /// It begins with a cluster that has no quorum.
    Recovery,
    /// It stops a cluster that has a quorum, and restores a backup in its place.
    RollBack,
    /// It creates a cluster. Its `base` has only the first member, which has never run.
    Bootstrap,
}

impl Purpose {
    pub(crate) fn of(base: &Observation, steps: &[Step]) -> Self {
        match base.members.as_slice() {
            [LiveMember { role: Role::Voter, health: Health::Unstarted, .. }] => Self::Bootstrap,
            _ if !base.standing().has_quorum() => Self::Recovery,
            _ if steps.iter().any(|step| step.op().replaces_cluster()) => Self::RollBack,
            _ if is_upkeep(steps.iter().map(|step| &step.action)) => Self::Upkeep,
            _ => Self::Change,
        }
    }
}

impl Document {
    pub(crate) const fn purpose(&self) -> Purpose {
        self.purpose
    }

    /// Whether the plan begins without a quorum, or deliberately ends the quorum.
    pub(crate) const fn is_recovery(&self) -> bool {
        matches!(self.purpose, Purpose::Recovery | Purpose::RollBack)
    }

    /// Whether this is the cluster that a roll-back replaces.
    pub(crate) fn rolls_back(&self, cluster: ClusterId) -> bool {
        self.purpose == Purpose::RollBack && cluster == self.base.cluster_id
    }

    /// The id of the cluster that this plan creates. `--force-new-cluster` creates none: it keeps the id.
    pub(crate) fn new_cluster(&self) -> Option<ClusterId> {
        let id = self.goal().id;
        let is_restored = id != self.base.cluster_id && self.survivor().is_none();
        (is_restored || self.purpose == Purpose::Bootstrap).then_some(id)
    }

    /// The token from which etcd derives the ids of a bootstrap.
    pub(crate) fn bootstrap_token(&self) -> Option<String> {
        (self.purpose == Purpose::Bootstrap).then(|| self.base.bootstrap_token())
    }

    /// The member that continues alone by `--force-new-cluster`.
    pub(crate) fn survivor(&self) -> Option<MemberId> {
        self.steps.iter().find(|step| matches!(step.op(), Op::ForceNewCluster { .. }))?.member_id
    }

    /// Whether the survivor is the only member of the lost cluster in this list. etcd never reuses a member's id,
    /// so this tells the recovered cluster from the lost one, which has the same cluster id.
    pub(super) fn has_dropped_others(&self, listed: impl Iterator<Item = MemberId>) -> bool {
        let old = listed.filter(|id| self.base.member(*id).is_some());
        self.survivor().is_some_and(|survivor| old.eq([survivor]))
    }
}
