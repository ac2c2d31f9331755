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
    /// What is done to it.
    #[serde(flatten)]
    pub kind: Kind,
}

/// What can be done, grouped by who performs it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, IntoStaticStr, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "unknown `kind` of step, or one of its fields is missing")]
pub enum Kind {
    /// By etcd's membership API.
    #[strum(transparent)]
    Member(MemberCall),
    /// On the member's machine.
    #[strum(transparent)]
    Host(HostTask),
    /// By etcd's maintenance API.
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
        /// Where its peers will find it.
        #[serde(rename = "peerURLs")]
        peer_urls: Urls,
    },
    /// Makes a learner a voter.
    Promote,
    /// Hands leadership over.
    MoveLeader {
        /// The next leader.
        to: Name,
    },
    /// Changes its peer URLs. A bad URL puts every other member into a crash loop (etcd issue 9173).
    #[serde(rename = "updatePeerURLs")]
    #[strum(serialize = "updatePeerURLs")]
    UpdatePeerUrls {
        /// Where its peers will find it.
        #[serde(rename = "peerURLs")]
        peer_urls: Urls,
    },
    /// Takes it out of the cluster.
    Remove,
}

/// Work on the member's machine, one short script each.
#[derive(Clone, Debug, PartialEq, Eq, Hash, IntoStaticStr, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind", rename_all = "camelCase", rename_all_fields = "camelCase")]
#[strum(serialize_all = "camelCase")]
pub enum HostTask {
    /// Starts its process, and enables it at boot.
    Start {
        /// Where it runs.
        at: DataLocation,
    },
    /// Stops its process, and disables it at boot.
    Stop {
        /// Where it runs.
        at: DataLocation,
    },
    /// Restarts its process with the settings of the file.
    Restart {
        /// Where it runs.
        at: DataLocation,
        /// The etcd version after the restart; if absent, whichever is installed.
        version: Option<Version>,
    },
    /// Copies the data of a stopped member to another host.
    MoveData {
        /// Where it is.
        from: DataLocation,
        /// Where it goes.
        to: DataLocation,
    },
    /// Clears the data of a removed member.
    Wipe {
        /// Where it is.
        at: DataLocation,
    },
    /// Renames the data directory of a lost cluster, so that nothing old is deleted.
    PutAside {
        /// Where it is.
        at: DataLocation,
        /// The lost cluster. Only its data is put aside.
        #[serde(rename = "clusterID")]
        cluster: ClusterId,
    },
    /// Creates a new single-member cluster with the data of the lost one, and with higher revisions.
    Restore {
        /// Where it will run.
        at: DataLocation,
        /// The new cluster's id, which etcd derives from the token and the peer URLs.
        #[serde(rename = "clusterID")]
        cluster: ClusterId,
        /// The member's id in it.
        #[serde(rename = "newMemberID")]
        new_member: MemberId,
        /// etcd's `--initial-cluster-token`, which is used once. It begins with `in-place-without-` in a plan
        /// that requires `forceNewCluster`: the member then keeps its data and its ids, and drops the others.
        token: String,
        /// Where its peers will find it.
        #[serde(rename = "peerURLs")]
        peer_urls: Urls,
        /// Where the data comes from.
        from: Origin,
        /// By how much revisions are raised, so that no watcher goes back in time.
        raise_revisions: u64,
    },
}

/// Where the data of a new cluster comes from.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Origin {
    /// The data that was put aside on that host, with its log replayed (`etcdplan salvage`).
    Log,
    /// A backup.
    Backup {
        /// The path on the machine that runs etcdplan.
        path: String,
        /// Its digest when the plan was made.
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
    /// The machine, as the driver reaches it.
    pub host: String,
    /// etcd's `--data-dir`; if absent, the one configured on the machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_dir: Option<String>,
    /// etcd's `--wal-dir`, if the log has a separate directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wal_dir: Option<String>,
}
