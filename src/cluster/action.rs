//! A step as plans, journals and the library store it.
//!
//! These types are released, so they cannot get new variants. Inside etcdplan, code matches on `Op` instead,
//! which has every kind of step.
//!
//! ```json
//! { "member": "m4", "kind": "start", "at": { "host": "10.0.0.4", "dataDir": "/var/lib/etcd" } }
//! ```

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

use crate::base::url::Urls;
use crate::base::version::Version;
use crate::cluster::member::{ClusterId, MemberId, Name};

/// An operation and the member that it applies to.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct Action {
    /// The member's name in the plan.
    pub member: Name,
    /// The operation to perform on the member.
    #[serde(flatten)]
    pub kind: Kind,
}

/// The operation of a step, grouped by how it is performed.
#[derive(Clone, Debug, PartialEq, Eq, Hash, IntoStaticStr, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "unknown `kind` of step, or one of its fields is missing")]
pub enum Kind {
    /// A call to etcd's membership API.
    #[strum(transparent)]
    Member(MemberCall),
    /// A task on the member's host.
    #[strum(transparent)]
    Host(HostTask),
    /// A call to etcd's maintenance API.
    #[strum(transparent)]
    Upkeep(Upkeep),
}

/// A call of etcd's membership API. It needs a quorum.
#[derive(Clone, Debug, PartialEq, Eq, Hash, IntoStaticStr, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "camelCase", rename_all_fields = "camelCase")]
#[strum(serialize_all = "camelCase")]
pub enum MemberCall {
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
}

/// A task that runs on the member's host.
#[derive(Clone, Debug, PartialEq, Eq, Hash, IntoStaticStr, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "camelCase", rename_all_fields = "camelCase")]
#[strum(serialize_all = "camelCase")]
pub enum HostTask {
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
    /// Copies the data of a stopped member to another host.
    MoveData {
        /// The host and data directory to copy from.
        from: DataLocation,
        /// The host and data directory to copy to.
        to: DataLocation,
    },
    /// Clears the data of a removed member.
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

/// Maintenance of a member's database through etcd's API.
// `op/stored.rs` writes and reads its JSON, which has more kinds.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Upkeep {
    /// Saves a verified copy of the database.
    Backup {
        /// The directory to save the backup in.
        dir: String,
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
