//! What a plan is for.

use crate::cluster::observation::Observation;

/// What a plan is for. Its planner says so, and the plan carries that.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, strum::EnumIter)]
pub enum Purpose {
    /// It adds, removes, moves, restarts or upgrades members of a cluster that has a quorum.
    #[default]
    Change,
    /// It frees space or ends an alarm, and changes no member.
    Upkeep,
    /// It begins with a cluster that has no quorum.
    Recovery,
    /// It stops a cluster that has a quorum, and restores a backup in its place.
    RollBack,
    /// It creates a cluster. Its `base` has only the first member, which has never run.
    Bootstrap,
    /// It stops every member, and starts none.
    Destroy,
}

impl Purpose {
    /// Whatever command plans it, a plan that keeps or replaces a cluster without a quorum is a recovery.
    pub(super) fn for_cluster(self, base: &Observation) -> Self {
        match self {
            Self::Change | Self::Upkeep | Self::RollBack if !base.standing().has_quorum() => {
                Self::Recovery
            }
            purpose => purpose,
        }
    }
}
