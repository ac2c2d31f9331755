//! The rows of the matrix: every kind of plan.

use etcdplan::internal::PlanPurpose;

/// A kind of plan for the members m2, m3 and m4.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Growth,
    Replacement,
    Restart,
    RestartWithHooks,
    Reboot,
    Upgrade,
    Downgrade,
    Move,
    Upkeep,
    RecoveryByRestart,
    RecoveryFromSurvivor,
    RecoveryInPlace,
    RecoveryFromBackup,
    RollBack,
    Bootstrap,
    Destroy,
}

impl Kind {
    /// This match has no wildcard, so a new purpose does not compile until it has a row.
    pub(super) const fn all_for(purpose: PlanPurpose) -> &'static [Self] {
        match purpose {
            PlanPurpose::Change => &[
                Self::Growth,
                Self::Replacement,
                Self::Restart,
                Self::RestartWithHooks,
                Self::Reboot,
                Self::Upgrade,
                Self::Downgrade,
                Self::Move,
            ],
            PlanPurpose::Upkeep => &[Self::Upkeep],
            PlanPurpose::Recovery => &[
                Self::RecoveryByRestart,
                Self::RecoveryFromSurvivor,
                Self::RecoveryInPlace,
                Self::RecoveryFromBackup,
            ],
            PlanPurpose::RollBack => &[Self::RollBack],
            // It needs ssh, so `own-life` and `own-life-killed` in tests/machines have it.
            PlanPurpose::Renewal => &[],
            PlanPurpose::Bootstrap => &[Self::Bootstrap],
            PlanPurpose::Destroy => &[Self::Destroy],
        }
    }

    /// The command that saves the plan as `plan.json`.
    pub(super) fn planning(self) -> String {
        let command = match self {
            Self::Growth | Self::Upgrade | Self::Move => "plan",
            Self::Replacement => "plan --replace m4",
            Self::Restart | Self::RestartWithHooks => "plan --restart all",
            Self::Reboot => "plan --reboot all",
            Self::Upkeep => "plan --defragment m2 --defragment m3",
            Self::RecoveryByRestart => "recover",
            Self::RecoveryFromSurvivor => "recover --lost m3 --lost m4",
            Self::RecoveryInPlace => "recover --lost m3 --lost m4 --in-place",
            Self::RecoveryFromBackup => "recover --lost m3 --lost m4 --backup backup.db",
            Self::RollBack => "recover --backup backup.db --allow-outage",
            Self::Bootstrap => "plan --bootstrap",
            Self::Downgrade => "plan --downgrade",
            Self::Destroy => "plan --destroy --allow-outage",
        };
        format!("{command} -f test.yaml -o plan.json")
    }

    pub(super) fn begins_with_a_quorum(self) -> bool {
        self != Self::Bootstrap && !Self::all_for(PlanPurpose::Recovery).contains(&self)
    }

    pub(super) fn reads_disks(self) -> bool {
        !self.begins_with_a_quorum() || self == Self::RollBack
    }

    pub(super) fn restores(self) -> bool {
        self.restores_a_backup() || self == Self::RecoveryFromSurvivor
    }

    pub(super) const fn restores_a_backup(self) -> bool {
        matches!(self, Self::RecoveryFromBackup | Self::RollBack)
    }
}
