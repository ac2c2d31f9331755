//! What a plan is for.

use crate::cluster::member::{Health, Role};
use crate::cluster::observation::{LiveMember, Observation};
use crate::cluster::op::Op;
use crate::evidence::intent::is_upkeep;
use crate::plan::Step;

/// What a plan is for. Saved plans have no field for it, so it is derived when a plan is made or read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, strum::EnumIter)]
pub enum Purpose {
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
    /// It stops every member, and starts none.
    Destroy,
}

impl Purpose {
    pub(crate) fn of(base: &Observation, steps: &[Step]) -> Self {
        let only_stops =
            !steps.is_empty() && steps.iter().all(|step| matches!(step.op(), Op::Stop { .. }));
        match base.members.as_slice() {
            members if only_stops && steps.len() == members.len() => Self::Destroy,
            [LiveMember { role: Role::Voter, health: Health::Unstarted, .. }] => Self::Bootstrap,
            _ if !base.standing().has_quorum() => Self::Recovery,
            _ if steps.iter().any(|step| step.op().replaces_cluster()) => Self::RollBack,
            _ if is_upkeep(steps.iter().map(|step| &step.action)) => Self::Upkeep,
            _ => Self::Change,
        }
    }
}
