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
    Memory,
    Killed,
    Frozen,
    Stopped,
    Removed,
    OtherCluster,
    UnseenHost,
    Unknown,
    /// etcdplan cannot see or manage this, although etcd may well run.
    Unsupported,
}
