//! What a host shows of a member's last start. It explains an outage, and is never part of a plan.

use serde::{Deserialize, Serialize};

use crate::base::json::is_default;
use crate::base::text::Text;
use crate::model::evidence::etcd_log::{EtcdLog, FailedHandshakes, RejectedCallers};
use crate::model::evidence::hosts::{MemberSite, WalOwner};

/// The current state of a member's host, with the outcome of its last start.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HostReport {
    #[serde(flatten)]
    pub(crate) site: MemberSite,
    /// The member's last start, or `None` if the host was not read.
    pub(crate) last_start: Option<LastStart>,
}

/// The outcome of a member's last start, and the state of its data.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct LastStart {
    pub state: EtcdProcessState,
    /// How long the process has been in `state`.
    pub seconds: Option<u64>,
    /// How long ago etcd last wrote to its database. This is known even for a disabled unit, whose timestamps systemd
    /// forgets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idle_seconds: Option<u64>,
    /// Whether the supervisor will start etcd again by itself.
    pub is_retried: bool,
    /// The errors in etcd's log. For a serving member, only its complaints about others are kept, and only while some
    /// other member is not serving.
    pub log: EtcdLog,
    /// The fatal error of the process before this one, if the supervisor has restarted etcd after a crash.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub previous_error: Option<Text>,
    #[serde(skip_serializing_if = "is_default")]
    pub callers: RejectedCallers,
    /// Only a run uses these, to watch a start.
    #[serde(skip)]
    pub failed_handshakes: FailedHandshakes,
    /// Whether the database file's header or size shows damage that would keep etcd from opening it.
    pub is_database_damaged: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub open_files: Option<OpenFiles>,
    /// The paths and owners of etcd data in the usual locations, if the member's own data is missing or incomplete.
    pub other_data: Vec<(String, WalOwner)>,
    pub unused_data: Vec<UnusedData>,
    #[serde(skip_serializing_if = "is_default")]
    pub earlier_cluster: EarlierCluster,
    /// The unit's `TimeoutStartSec`, if the last start exceeded it. That start may still have succeeded, because
    /// etcdplan lifts the limit.
    pub exceeded_timeout: Option<String>,
}

/// The signs that a host without writes once belonged to a cluster. An etcd with the default ids counts only if it has
/// a write, because Debian's package starts one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct EarlierCluster {
    /// Whether the log of an earlier start names a leader.
    pub had_leader: bool,
    /// The `member` directories nearby and in the usual places.
    pub data: Vec<String>,
}

/// An unused copy of a serving member's data that may hold lost writes: its last write was not found in the database in
/// use.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct UnusedData {
    /// The directory that has `snap` and `wal`.
    pub path: String,
    pub revision: u64,
    pub idle_seconds: Option<u64>,
    /// Whether this data is known to have diverged. If not, it may be an old copy whose last write has since been
    /// compacted.
    pub has_other_history: bool,
}

/// The number of files and connections that a process has open, and its limit.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct OpenFiles {
    pub open: u64,
    pub limit: u64,
}

/// The state of a member's process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum EtcdProcessState {
    Running,
    /// Suspended by a signal such as SIGSTOP.
    Suspended,
    /// Paused by its supervisor.
    Paused,
    #[default]
    Stopped,
    OutOfMemory,
    Killed {
        signal: u8,
    },
    Failed,
    /// The process ended without logging a fatal error or a request to stop, and nothing recorded how it ended.
    Vanished,
}

impl EtcdProcessState {
    pub(crate) const fn has_ended(self) -> bool {
        !matches!(self, Self::Running | Self::Suspended | Self::Paused)
    }
}
