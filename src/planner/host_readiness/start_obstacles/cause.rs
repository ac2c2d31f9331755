//! The kinds of trouble that keep a member from starting or serving.

use serde::Serialize;

/// The category of a problem that keeps a member from starting or serving.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum FailureCause {
    Supervisor,
    Settings,
    Program,
    Rights,
    FullDisk,
    UnwritableDisk,
    Mount,
    MissingData,
    DamagedData,
    Certificates,
    Address,
    Network,
    Names,
    Memory,
    OpenFiles,
    /// An etcd that was started outside its supervisor is using the data.
    RunByHand,
    StartTimeout,
    Killed,
    Frozen,
    Stopped,
    Removed,
    OtherCluster,
    /// The member was added again, but its host still has the removed member's data.
    OldData,
    /// The member was added, but its host has the data of a separate cluster, as after a bootstrap instead of a join.
    OwnCluster,
    /// The member's host has another member's data, which may be its last copy.
    CopiedData,
    /// The member restarted on an empty disk, and votes as if it had never acknowledged a write.
    EmptyData,
    /// The member was added, but has not joined.
    NotJoined,
    /// etcd tries to join, but was not added to the member list.
    NotAdded,
    /// The member's address in the member list differs from that of its host.
    OtherAddress,
    /// The member's data may have acknowledged writes that the other members lack.
    Split,
    /// The member serves, but another directory has the same ids, and writes that the member lacks.
    UnusedData,
    /// The member's host does not answer, and may be off.
    UnseenHost,
    /// The member's host has another ssh key than the known one, as after a reinstallation.
    ChangedHostKey,
    /// The member's host cannot be read for another reason, such as a rejected login.
    UnreadHost,
    Unknown,
    /// etcdplan cannot inspect or manage this setup, although etcd may run fine.
    Unsupported,
}

impl FailureCause {
    /// Whether the real cause is unknown, because the member's host was not read.
    pub(crate) const fn is_of_unread_host(self) -> bool {
        matches!(self, Self::UnseenHost | Self::ChangedHostKey | Self::UnreadHost)
    }
}
