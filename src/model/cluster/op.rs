//! Every kind of step. The model, the safety rules, the report and the run each match on [`Op`] without a wildcard, so
//! the compiler shows every place that a new kind must change.

mod effects;
pub(super) mod stored;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::{Display, EnumDiscriminants, EnumIter, EnumString, IntoStaticStr};

use crate::base::amount::Size;
use crate::base::url::Urls;
use crate::base::version::Version;
use crate::model::cluster::member::{ClusterId, MemberId, Name};

pub(crate) use stored::force_new_cluster_token;

/// What a step does to its member. A step for the whole cluster also names a member, not always the leader.
#[derive(
    Clone,
    Debug,
    PartialEq,
    Eq,
    Hash,
    Serialize,
    Deserialize,
    JsonSchema,
    EnumDiscriminants,
    IntoStaticStr,
)]
#[serde(tag = "kind", rename_all = "camelCase", rename_all_fields = "camelCase")]
#[strum(serialize_all = "camelCase")]
#[strum_discriminants(name(StepKind), derive(PartialOrd, Ord, EnumIter))]
#[strum_discriminants(doc = "A kind of step, without its arguments.")]
pub enum Op {
    /// Adds a member that does not vote yet.
    AddLearner {
        /// The peer URLs of the new member.
        #[serde(rename = "peerURLs")]
        peer_urls: Urls,
    },
    /// Makes a learner a voter.
    Promote,
    /// Transfers leadership from the member to another voter.
    MoveLeader {
        /// The next leader.
        to: Name,
    },
    /// Changes the member's peer URLs. A bad URL puts every other member into a crash loop (etcd issue 9173).
    #[serde(rename = "updatePeerURLs")]
    #[strum(serialize = "updatePeerURLs")]
    UpdatePeerUrls {
        /// The member's new peer URLs.
        #[serde(rename = "peerURLs")]
        peer_urls: Urls,
    },
    /// Removes the member from the cluster.
    Remove,

    /// Starts the member's etcd process, and enables it at boot.
    Start {
        /// The host and data directory of the member to start.
        at: DataLocation,
    },
    /// Stops the member's etcd process, and disables it at boot.
    Stop {
        /// The host and data directory of the member to stop.
        at: DataLocation,
    },
    /// Restarts the member's etcd process with the settings of the topology file. In a plan that requires `reboot`,
    /// reboots its host instead, and writes no settings.
    Restart {
        /// The host and data directory of the member to restart.
        at: DataLocation,
        /// The etcd version after the restart; if absent, whichever is installed.
        version: Option<Version>,
    },
    /// Reboots the member's host, and writes no settings.
    #[serde(skip)]
    Reboot {
        /// The host and data directory of the member.
        at: DataLocation,
        /// The version with which etcd must come back.
        version: Option<Version>,
    },
    /// Copies the data of a stopped member to another host.
    MoveData {
        /// The host and data directory to copy from.
        from: DataLocation,
        /// The host and data directory to copy to.
        to: DataLocation,
    },
    /// Clears the data of a removed member. Data that was not verified is renamed instead.
    Wipe {
        /// The host and data directory to clear.
        at: DataLocation,
    },
    /// Renames a member's data instead of deleting it: in a recovery, or if a removed member may have keys that the
    /// others lack.
    PutAside {
        /// The host and directory of the data to rename.
        at: DataLocation,
        /// The id of the cluster that the data belongs to. Only data of this cluster is renamed.
        #[serde(rename = "clusterID")]
        cluster: ClusterId,
    },
    /// Creates a new single-member cluster with the data of the lost one, and with higher revisions.
    Restore {
        /// The host and data directory of the restored member.
        at: DataLocation,
        /// The new cluster's id, which etcd derives from the token and the peer URLs. An in-place recovery keeps the
        /// old id.
        #[serde(rename = "clusterID")]
        cluster: ClusterId,
        /// The member's id in the new cluster.
        #[serde(rename = "newMemberID")]
        new_member: MemberId,
        /// etcd's `--initial-cluster-token`, which is used once. It begins with `in-place-without-` in a plan
        /// that requires `forceNewCluster`: the member then keeps its data and its ids, and drops the others.
        token: String,
        /// The peer URLs of the restored member.
        #[serde(rename = "peerURLs")]
        peer_urls: Urls,
        /// The source of the restored data.
        from: Origin,
        /// The amount that is added to the revision, so that no watcher sees it decrease.
        raise_revisions: u64,
    },
    /// Drops all other members by etcd's `--force-new-cluster`.
    #[serde(skip)]
    ForceNewCluster {
        /// The host and data directory of the survivor.
        at: DataLocation,
        /// The cluster's id, which stays.
        cluster: ClusterId,
        /// The survivor's id, which stays.
        survivor: MemberId,
        /// The peer URLs of the survivor.
        peer_urls: Urls,
        /// The id of one dropped member, which identifies this recovery: it is the same in all plans for one loss of
        /// quorum, and differs for a later loss.
        dropped: MemberId,
    },

    /// Saves a verified copy of the database.
    Backup {
        /// The directory to save the backup in.
        dir: String,
    },
    /// Drops the history before a revision, on all members. Every key keeps its value.
    Compact {
        /// The oldest revision that can still be read and watched.
        revision: u64,
    },
    /// Rewrites the database file without its free pages.
    Defragment {
        /// The estimated size of the database file after defragmentation.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        expected_size: Option<Size>,
    },
    /// Clears an alarm, so that the cluster accepts writes again.
    Disarm {
        /// The alarm to clear. NOSPACE is cleared for all members, CORRUPT only for those that have left the cluster.
        alarm: AlarmKind,
    },
    /// Lowers the cluster version, and has every member convert its data to that version.
    EnableDowngrade {
        /// The etcd version to downgrade to, which the members are then restarted with.
        to: Version,
    },
    /// Cancels a downgrade, so that the cluster version can rise again.
    CancelDowngrade,
}

/// How a step reaches its member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepChannel {
    /// etcd's membership API, which needs a quorum.
    Membership,
    /// The driver, on the member's host.
    Host,
    /// etcd's maintenance API.
    Maintenance,
}

/// One of etcd's alarms. Each blocks all writes.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, Hash, Display, EnumString, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "UPPERCASE")]
#[strum(serialize_all = "UPPERCASE")]
pub enum AlarmKind {
    NoSpace,
    Corrupt,
}

/// Where the data of a new cluster comes from.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Origin {
    /// The renamed data directory on the member's host, with its log replayed (`etcdplan salvage`).
    Log,
    /// A backup file.
    Backup {
        /// The path of the backup file on the machine that runs etcdplan.
        path: String,
        /// The SHA-256 digest of the backup when the plan was made.
        sha256: String,
    },
}

/// Where a member's process and data are.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DataLocation {
    /// The address at which the driver reaches the host.
    pub host: String,
    /// etcd's `--data-dir`; if absent, the one configured on the machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_dir: Option<String>,
    /// etcd's `--wal-dir`, if the log has a separate directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wal_dir: Option<String>,
}

impl Op {
    /// Returns the kind of step, without its arguments.
    pub fn kind(&self) -> StepKind {
        self.into()
    }

    /// Returns how the step reaches its member.
    pub const fn channel(&self) -> StepChannel {
        match self {
            Self::AddLearner { .. }
            | Self::Promote
            | Self::MoveLeader { .. }
            | Self::UpdatePeerUrls { .. }
            | Self::Remove => StepChannel::Membership,
            Self::Start { .. }
            | Self::Stop { .. }
            | Self::Restart { .. }
            | Self::Reboot { .. }
            | Self::MoveData { .. }
            | Self::Wipe { .. }
            | Self::PutAside { .. }
            | Self::Restore { .. }
            | Self::ForceNewCluster { .. } => StepChannel::Host,
            Self::Backup { .. }
            | Self::Compact { .. }
            | Self::Defragment { .. }
            | Self::Disarm { .. }
            | Self::EnableDowngrade { .. }
            | Self::CancelDowngrade => StepChannel::Maintenance,
        }
    }

    /// Where the step works on a host. For a move, this is the destination. Returns `None` for a call of etcd's API.
    pub const fn place(&self) -> Option<&DataLocation> {
        match self {
            Self::Start { at }
            | Self::Stop { at }
            | Self::Restart { at, .. }
            | Self::Reboot { at, .. }
            | Self::MoveData { to: at, .. }
            | Self::Wipe { at }
            | Self::PutAside { at, .. }
            | Self::Restore { at, .. }
            | Self::ForceNewCluster { at, .. } => Some(at),
            Self::AddLearner { .. }
            | Self::Promote
            | Self::MoveLeader { .. }
            | Self::UpdatePeerUrls { .. }
            | Self::Remove
            | Self::Backup { .. }
            | Self::Compact { .. }
            | Self::Defragment { .. }
            | Self::Disarm { .. }
            | Self::EnableDowngrade { .. }
            | Self::CancelDowngrade => None,
        }
    }

    /// Whether the step leaves the member list and all hosts as they are.
    pub(crate) const fn is_upkeep(&self) -> bool {
        !self.changes_members() && self.place().is_none()
    }

    /// Whether the step enables or cancels a downgrade.
    pub(crate) const fn controls_downgrade(&self) -> bool {
        matches!(self, Self::EnableDowngrade { .. } | Self::CancelDowngrade)
    }

    /// The etcd version that the step starts, if it starts one. `wanted` is the version in the topology file.
    pub(crate) const fn started_version(&self, wanted: Option<Version>) -> Option<Version> {
        if let Self::Restart { version, .. } | Self::Reboot { version, .. } = self {
            *version
        } else if self.starts() {
            wanted
        } else {
            None
        }
    }

    /// Turns a restart into a reboot, and leaves any other step as it is.
    pub(crate) fn turn_into_reboot(&mut self) {
        if let Self::Restart { at, version } = self {
            *self = Self::Reboot { at: at.clone(), version: *version };
        }
    }

    /// Returns a reboot as a restart, and any other step as it is. Both are stored and checked alike.
    pub(crate) fn without_reboot(&self) -> Self {
        let Self::Reboot { at, version } = self else { return self.clone() };
        Self::Restart { at: at.clone(), version: *version }
    }
}
