//! What a plan is for.

use crate::model::cluster::observation::Observation;

/// The kind of a plan, as set by the planner that proposed its steps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, strum::EnumIter)]
pub enum PlanPurpose {
    /// Adds, removes, moves, restarts or upgrades members of a cluster that has a quorum.
    #[default]
    Change,
    /// Frees space or disarms an alarm, and changes no member.
    Upkeep,
    /// Brings back a cluster that has lost its quorum, by restarting members or restoring data. Any change, upkeep or
    /// rollback that is planned without a quorum also has this purpose.
    Recovery,
    /// Stops a cluster that has a quorum, and restores a backup in its place.
    RollBack,
    /// Only replaces rejected certificates or an expired CA, without which the cluster cannot be observed or changed.
    /// It takes no lock.
    Renewal,
    /// Creates a cluster. The plan's `base` has only the first member, which has never run.
    Bootstrap,
    /// Stops every member permanently.
    Destroy,
}

impl PlanPurpose {
    /// Returns `Recovery` instead of a change, upkeep or rollback if `base` has no quorum, whichever command made the
    /// plan.
    pub(crate) fn for_cluster(self, base: &Observation) -> Self {
        match self {
            Self::Change | Self::Upkeep | Self::RollBack if !base.standing().has_quorum() => {
                Self::Recovery
            }
            purpose => purpose,
        }
    }
}
