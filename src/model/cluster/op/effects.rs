//! What each kind of step does to its member's process, its place in the cluster, and its data.
//!
//! One match without a wildcard answers all of that. A new kind of step would otherwise count as harmless, and pass the
//! rules that protect the quorum and the data.

use crate::model::cluster::op::{DataLocation, Op};

/// The one thing that a step does, as far as the quorum or the data can depend on it.
#[derive(Clone, Copy)]
enum Effect<'a> {
    Nothing,
    /// The member is added, promoted or gets new peer URLs.
    ChangesMember,
    RemovesMember,
    Starts,
    Stops,
    Restarts,
    /// The host restarts, and etcd comes back with its stored settings.
    Reboots,
    /// The process runs on, but it serves no request and acknowledges no write until the step ends.
    Blocks,
    DeletesData(&'a DataLocation),
    RenamesData(&'a DataLocation),
    /// The data at this place goes to another.
    MovesData(&'a DataLocation),
    ReplacesCluster,
}

impl Op {
    const fn effect(&self) -> Effect<'_> {
        match self {
            Self::AddLearner { .. } | Self::Promote | Self::UpdatePeerUrls { .. } => {
                Effect::ChangesMember
            }
            Self::Remove => Effect::RemovesMember,
            Self::Start { .. } => Effect::Starts,
            Self::Stop { .. } => Effect::Stops,
            Self::Restart { .. } => Effect::Restarts,
            Self::Reboot { .. } => Effect::Reboots,
            Self::Defragment { .. } => Effect::Blocks,
            Self::Wipe { at } => Effect::DeletesData(at),
            Self::PutAside { at, .. } => Effect::RenamesData(at),
            Self::MoveData { from, .. } => Effect::MovesData(from),
            Self::Restore { .. } | Self::ForceNewCluster { .. } => Effect::ReplacesCluster,
            Self::MoveLeader { .. }
            | Self::Backup { .. }
            | Self::Compact { .. }
            | Self::Disarm { .. }
            | Self::EnableDowngrade { .. }
            | Self::CancelDowngrade => Effect::Nothing,
        }
    }

    /// Whether the step changes the member list.
    pub const fn changes_members(&self) -> bool {
        matches!(self.effect(), Effect::ChangesMember | Effect::RemovesMember)
    }

    /// Whether the member is unavailable during the step.
    pub const fn interrupts(&self) -> bool {
        self.restarts() || matches!(self.effect(), Effect::Stops | Effect::Blocks)
    }

    /// Whether the step removes or interrupts its member.
    pub const fn takes_down(&self) -> bool {
        self.interrupts() || matches!(self.effect(), Effect::RemovesMember)
    }

    /// Whether the step starts a process, which a restart does too.
    pub const fn starts(&self) -> bool {
        self.restarts() || matches!(self.effect(), Effect::Starts)
    }

    /// Whether the step starts a process with the file's settings.
    pub(crate) const fn applies_settings(&self) -> bool {
        matches!(self.effect(), Effect::Starts | Effect::Restarts)
    }

    /// Whether the step replaces a running process by a new one.
    pub(crate) const fn restarts(&self) -> bool {
        matches!(self.effect(), Effect::Restarts | Effect::Reboots)
    }

    /// Returns the place whose data the step deletes, renames or moves away.
    pub(crate) const fn takes_data_from(&self) -> Option<&DataLocation> {
        if let Effect::DeletesData(at) | Effect::RenamesData(at) | Effect::MovesData(at) =
            self.effect()
        {
            Some(at)
        } else {
            None
        }
    }

    /// Whether the step deletes its member's data, unless `planner/host_readiness/delete_or_rename_data.rs` keeps it.
    pub(crate) const fn deletes_data(&self) -> bool {
        matches!(self.effect(), Effect::DeletesData(_))
    }

    /// Whether the step deletes or renames its member's data.
    pub(crate) const fn clears_data(&self) -> bool {
        matches!(self.effect(), Effect::DeletesData(_) | Effect::RenamesData(_))
    }

    /// Whether the step takes its member's data to another place.
    pub(crate) const fn moves_data(&self) -> bool {
        matches!(self.effect(), Effect::MovesData(_))
    }

    /// Whether the cluster loses the member's copy of the data.
    pub(crate) const fn discards_data(&self) -> bool {
        matches!(self.effect(), Effect::RemovesMember | Effect::DeletesData(_))
    }

    /// Whether the member must stay down after the step.
    pub(crate) const fn keeps_down(&self) -> bool {
        matches!(self.effect(), Effect::Stops) || self.takes_data_from().is_some()
    }

    /// Whether the step ends the old cluster, and makes its member the only one of a new cluster.
    pub(crate) const fn replaces_cluster(&self) -> bool {
        matches!(self.effect(), Effect::ReplacesCluster)
    }
}
