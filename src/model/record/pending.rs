//! What an unfinished apply has left to do, as facts about members. The member list shows none of them.
//!
//! No fact holds a step, a path or a command. The planner takes those from the operator's own file, so whoever can
//! write to the cluster cannot choose them.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::json;
use crate::base::url::Urls;
use crate::base::version::Version;
use crate::model::cluster::member::MemberId;
use crate::model::cluster::observation::LiveMember;

/// The work that is pending on the members of a cluster, and on those that have left it.
#[derive(Clone, Debug, Default)]
pub(crate) struct PendingWork {
    pub restarts: BTreeMap<MemberId, PendingRestart>,
    /// The members that the apply has started or restarted, and that still run that process.
    pub started: BTreeSet<MemberId>,
    pub clean_ups: Vec<CleanUp>,
    pub moving: Option<BegunMove>,
    /// The target of a downgrade that cannot have ended, because a member is down with the newer version. Members with
    /// etcd 3.5 do not report it.
    pub downgrade: Option<Version>,
}

impl PendingWork {
    /// Returns the members that have yet to start with their new peer URLs.
    pub(crate) fn readdressed(&self) -> BTreeSet<MemberId> {
        let is_due = |it: &PendingRestart| {
            it.cause == RestartCause::PeerUrls && it.state != RestartState::Needless
        };
        self.restarts.iter().filter(|(_, it)| is_due(it)).map(|(id, _)| *id).collect()
    }
}

/// A restart that no run has seen to its end.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PendingRestart {
    pub cause: RestartCause,
    pub state: RestartState,
    /// How many starts of that apply come before this one.
    pub turn: usize,
}

/// Why an apply was to restart a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RestartCause {
    /// Only `--restart` has asked for it.
    Flag,
    /// The member differed from the file.
    File,
    /// The member has new peer URLs, and must listen on them.
    PeerUrls,
}

/// How far a pending restart has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RestartState {
    Due,
    /// A run may have sent it. It could take effect late, while the next member is down.
    Begun,
    /// The member has another process by now, or needed none. It restarts only if a flag asks for that again.
    Needless,
}

/// A removed member whose host may still have its process or its data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct CleanUp {
    /// The member as it was before its removal.
    pub removed: LiveMember,
    /// Whether its process was stopped and disabled.
    #[serde(default, skip_serializing_if = "json::is_default")]
    pub is_stopped: bool,
    /// Whether its data is only renamed, because it may have keys that the cluster lacks.
    #[serde(default, skip_serializing_if = "json::is_default")]
    pub keeps_data: bool,
    /// Whether its hash has matched another member's before its removal.
    #[serde(default, skip_serializing_if = "json::is_default")]
    pub is_verified: bool,
}

/// A member that was stopped for its move or has its new peer URLs, and has not started on its new host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct BegunMove {
    #[serde(rename = "memberID")]
    pub member: MemberId,
    /// Its peer URLs on its old host.
    #[serde(rename = "oldPeerURLs")]
    pub old_peer_urls: Urls,
    /// Whether its data is on the new host, so that only its start is left.
    #[serde(default, skip_serializing_if = "json::is_default")]
    pub is_copied: bool,
}
