//! Whether a member serves during a step. The quorum rules count it as down if it does not.

use crate::cluster::op::Op;

/// What a step does to its member's process.
#[derive(Clone, Copy)]
enum ProcessEffect {
    Nothing,
    Starts,
    Stops,
    Restarts,
    /// The process runs on, but it serves no request and acknowledges no write until the step ends.
    Blocks,
}

impl Op<'_> {
    /// Whether the member is unavailable during the step.
    pub(crate) const fn interrupts(self) -> bool {
        matches!(
            self.on_process(),
            ProcessEffect::Stops | ProcessEffect::Restarts | ProcessEffect::Blocks
        )
    }

    /// Whether the step removes or interrupts its member.
    pub(crate) const fn takes_down(self) -> bool {
        self.interrupts() || matches!(self, Self::Remove)
    }

    /// Whether the step starts a process, which a restart does too.
    pub(crate) const fn starts(self) -> bool {
        matches!(self.on_process(), ProcessEffect::Starts | ProcessEffect::Restarts)
    }

    /// Whether the step starts a process with the file's settings. A reboot does not: it uses the host's stored
    /// settings.
    pub(crate) const fn applies_settings(self) -> bool {
        matches!(self, Self::Start { .. } | Self::Restart { .. })
    }

    /// Whether the step replaces a running process by a new one.
    pub(crate) const fn restarts(self) -> bool {
        matches!(self.on_process(), ProcessEffect::Restarts)
    }

    /// Returns the step's effect on the member's process. This match has no wildcard: a new kind of step would
    /// otherwise count as harmless, and pass the quorum rules.
    const fn on_process(self) -> ProcessEffect {
        match self {
            Self::Start { .. } => ProcessEffect::Starts,
            Self::Stop { .. } => ProcessEffect::Stops,
            Self::Restart { .. } | Self::Reboot { .. } => ProcessEffect::Restarts,
            Self::Defragment { .. } => ProcessEffect::Blocks,
            Self::AddLearner { .. }
            | Self::Promote
            | Self::MoveLeader { .. }
            | Self::UpdatePeerUrls { .. }
            | Self::Remove
            | Self::MoveData { .. }
            | Self::Wipe { .. }
            | Self::PutAside { .. }
            | Self::Restore { .. }
            | Self::ForceNewCluster { .. }
            | Self::Backup { .. }
            | Self::Compact { .. }
            | Self::Disarm { .. }
            | Self::EnableDowngrade { .. }
            | Self::CancelDowngrade => ProcessEffect::Nothing,
        }
    }
}
