//! What is left of a lost cluster: all the evidence that a recovery is planned from.

use crate::cluster::survey::{HostStates, Survey};
use crate::evidence::v2::V2KeysReport;

/// The survey of members and disks, with what the released [`Survey`] has no field for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Remains {
    /// The members that answer, the disks, the backup, and the members that the operator calls lost.
    pub survey: Survey,
    /// `--foreign-backup`.
    pub accepts_foreign_backup: bool,
    pub(crate) hosts: HostStates,
    /// What disks and members say about v2 keys.
    pub(crate) v2_keys: Vec<V2KeysReport>,
    /// Known if there is a backup, and a member or a disk shows the revision of the cluster.
    pub(crate) revisions: Option<Revisions>,
}

/// The revisions of the cluster and of the backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Revisions {
    pub live: u64,
    pub backup: u64,
}

impl Revisions {
    pub(crate) const fn given_up(self) -> u64 {
        self.live.saturating_sub(self.backup)
    }
}
