//! The kinds of trouble that keep a member from starting or serving.

use serde::Serialize;

/// What an obstacle, or an outage, is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Cause {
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
    /// An etcd that its supervisor has not started holds the data.
    RunByHand,
    StartTimeout,
    Killed,
    Frozen,
    Stopped,
    Removed,
    OtherCluster,
    /// It was added again, and its host has the data of the member that was removed.
    OldData,
    /// It was added, and has begun a cluster instead of joining.
    OwnCluster,
    /// Its host has a copy of another member's data.
    CopiedData,
    /// It has begun again on an empty disk, and votes as if it had never acknowledged a write.
    EmptyData,
    /// It was added, and has not joined.
    NotJoined,
    /// It tries to join, and was not added.
    NotAdded,
    /// The member list has another address for it than its host.
    OtherAddress,
    /// Its data may have acknowledged writes that the other members lack.
    Split,
    /// It serves, but another directory has its ids and writes that it lacks.
    UnusedData,
    UnseenHost,
    Unknown,
    /// etcdplan cannot see or manage this, although etcd may well run.
    Unsupported,
}
