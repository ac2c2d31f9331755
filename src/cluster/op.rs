//! Every kind of step. The model, the safety rules, the report and the run each match on [`Op`] without a wildcard, so
//! the compiler shows every place that a new kind must change.
//!
//! A plan stores each step as an [`Action`](crate::cluster::action::Action). `action.op()` reads it, and
//! `op.on(member)` makes one. Only `op/stored.rs` knows how the two correspond.

mod downtime;
mod stored;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::{Display, EnumDiscriminants, EnumIter, EnumString};

use crate::base::amount::Size;
use crate::base::url::Urls;
use crate::base::version::Version;
use crate::cluster::action::{Action, DataLocation, Origin};
use crate::cluster::member::{ClusterId, MemberId, Name};

use stored::EncodedLocation;
pub(crate) use stored::force_new_cluster_token;

/// What a step does to its member. A step for the whole cluster also names a member, not always the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumDiscriminants)]
#[strum_discriminants(name(StepKind), vis(pub), derive(PartialOrd, Ord, EnumIter))]
#[strum_discriminants(doc = "A kind of step, without its arguments.")]
pub(crate) enum Op<'a> {
    /// Adds a member that does not vote yet.
    AddLearner { peer_urls: &'a Urls },
    /// Makes a learner a voter.
    Promote,
    /// Transfers leadership to another voter.
    MoveLeader { to: &'a Name },
    /// Changes the peer URLs in the member list.
    UpdatePeerUrls { peer_urls: &'a Urls },
    /// Removes the member from the member list.
    Remove,

    /// Starts etcd, and enables it at boot.
    Start { at: &'a DataLocation },
    /// Stops etcd, and disables it at boot.
    Stop { at: &'a DataLocation },
    /// Restarts etcd with the settings of the file. Without a `version`, the installed etcd starts.
    Restart { at: &'a DataLocation, version: Option<Version> },
    /// Reboots the member's host, and writes no settings. etcd must come back with this `version`.
    Reboot { at: EncodedLocation<'a>, version: Option<Version> },
    /// Copies the data of a stopped member to another host.
    MoveData { from: &'a DataLocation, to: &'a DataLocation },
    /// Deletes the data of a removed member. The `ssh` driver renames it instead if `HostFacts::keeps_old_data` holds.
    Wipe { at: &'a DataLocation },
    /// Renames the data directory if it belongs to `cluster`, so that the data is kept and etcd cannot start on it.
    PutAside { at: &'a DataLocation, cluster: ClusterId },
    /// Creates a new cluster of one member from old data. etcd derives both new ids from `token` and `peer_urls`.
    Restore {
        at: &'a DataLocation,
        cluster: ClusterId,
        new_member: MemberId,
        token: &'a str,
        peer_urls: &'a Urls,
        from: &'a Origin,
        raise_revisions: u64,
    },
    /// Drops all other members by etcd's `--force-new-cluster`. The cluster and the `survivor` keep their ids.
    ForceNewCluster {
        at: &'a DataLocation,
        cluster: ClusterId,
        survivor: MemberId,
        peer_urls: &'a Urls,
        /// The id of one dropped member, which identifies this recovery: it is the same in all plans for one loss of
        /// quorum, and differs for a later loss.
        dropped: MemberId,
    },

    /// Saves a verified copy of the database into a directory.
    Backup { dir: &'a str },
    /// Drops the history before a revision, on all members.
    Compact { revision: u64 },
    /// Rewrites the database file without its free pages.
    Defragment { expected_size: Option<Size> },
    /// Clears an alarm, so that the cluster accepts writes again.
    Disarm { alarm: AlarmKind },
    /// Lowers the cluster version to the minor version of `to`, and has every member convert its data to that version.
    EnableDowngrade { to: Version },
    /// Cancels a downgrade, so that the cluster version can rise again.
    CancelDowngrade,
}

/// How a step reaches its member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StepChannel {
    /// etcd's membership API, which needs a quorum.
    Membership,
    /// The driver, on the member's host.
    Host,
    /// etcd's maintenance API.
    Maintenance,
}

/// One of etcd's alarms. Each blocks all writes.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, Display, EnumString, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "UPPERCASE")]
#[strum(serialize_all = "UPPERCASE")]
#[expect(missing_docs, reason = "they would change the form of the schema")]
pub enum AlarmKind {
    NoSpace,
    Corrupt,
}

impl StepKind {
    /// The kind of an action.
    pub fn of(action: &Action) -> Self {
        action.op().into()
    }
}

impl Op<'_> {
    pub(crate) const fn channel(self) -> StepChannel {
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

    /// Whether the step changes the member list.
    pub(crate) const fn changes_members(self) -> bool {
        matches!(self.channel(), StepChannel::Membership)
            && !matches!(self, Self::MoveLeader { .. })
    }

    /// Whether the step leaves the member list and all hosts as they are.
    pub(crate) const fn is_upkeep(self) -> bool {
        matches!(self.channel(), StepChannel::Maintenance)
            || matches!(self, Self::MoveLeader { .. })
    }

    /// Whether the step enables or cancels a downgrade.
    pub(crate) const fn controls_downgrade(self) -> bool {
        matches!(self, Self::EnableDowngrade { .. } | Self::CancelDowngrade)
    }

    /// The etcd version that the step starts, if it starts one. `wanted` is the version in the topology file.
    pub(crate) fn started_version(self, wanted: Option<Version>) -> Option<Version> {
        if let Self::Restart { version, .. } | Self::Reboot { version, .. } = self {
            version
        } else if self.starts() {
            wanted
        } else {
            None
        }
    }

    /// Whether the step ends the old cluster, and makes its member the only one of a new cluster.
    pub(crate) const fn replaces_cluster(self) -> bool {
        matches!(self, Self::Restore { .. } | Self::ForceNewCluster { .. })
    }
}

impl Action {
    /// The action as a phrase for messages: `removing m2`. Its `Display` has the stored name, which is not for people.
    pub fn doing(&self) -> String {
        let verb = match self.op() {
            Op::AddLearner { .. } => "adding",
            Op::Promote => "promoting",
            Op::MoveLeader { .. } => "moving leadership away from",
            Op::UpdatePeerUrls { .. } => "setting the peer URLs of",
            Op::Remove => "removing",
            Op::Start { .. } => "starting",
            Op::Stop { .. } => "stopping",
            Op::Restart { .. } => "restarting",
            Op::Reboot { .. } => "rebooting the host of",
            Op::MoveData { .. } => "copying the data of",
            Op::Wipe { .. } => "deleting the data of",
            Op::PutAside { .. } => "renaming the data directory of",
            Op::Restore { .. } | Op::ForceNewCluster { .. } => "restoring",
            Op::Backup { .. } => "saving a backup from",
            Op::Defragment { .. } => "defragmenting",
            Op::Compact { .. } => return "compacting the history".to_owned(),
            Op::Disarm { alarm } => return format!("disarming the {alarm} alarm"),
            Op::EnableDowngrade { .. } => return "starting the downgrade".to_owned(),
            Op::CancelDowngrade => return "cancelling the downgrade".to_owned(),
        };
        format!("{verb} {}", self.member)
    }
}
