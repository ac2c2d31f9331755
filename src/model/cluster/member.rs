//! Basic types for members: names, ids, roles, health.

use std::borrow::Borrow;
use std::fmt;
use std::ops::Deref;
use std::str::FromStr;
use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sha1::{Digest as _, Sha1};

use crate::base::help::{Hint, HintPremise, HintTask};
use crate::base::text::written_as_text;
use crate::base::url::Urls;

/// The name of a member: what its process is started with as `--name`. Cheap to copy.
///
/// etcd does not keep names unique, so a plan refers to a leaving member by id if its name is shared.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(transparent)]
pub struct Name(Arc<str>);

impl Name {
    /// Returns the reason why this name cannot be used in etcd's `--initial-cluster`, or `None` if it is valid.
    pub fn problem(&self) -> Option<String> {
        let breaks = |c: &char| matches!(c, '=' | ',') || c.is_control() || c.is_whitespace();
        match self.0.chars().find(breaks) {
            _ if self.0.is_empty() => Some("a member's name is empty".to_owned()),
            Some(c) => Some(format!("a member's name cannot have `{}`", c.escape_default())),
            None => None,
        }
    }
}

impl Deref for Name {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl Borrow<str> for Name {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl<T: Into<Arc<str>>> From<T> for Name {
    fn from(name: T) -> Self {
        Self(name.into())
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

/// Builds the error message for an invalid id. It recognizes the decimal ids that `etcdctl -w json` prints, because
/// nearly all of them have more digits than a hex id can.
fn invalid_id(text: &str) -> String {
    match text.parse::<u64>() {
        Ok(id) if text.len() > 16 => {
            format!("the id `{text}` is decimal: write it in hex, as \"{id:016x}\"")
        }
        _ => format!("invalid id `{text}`: write up to 16 hex digits"),
    }
}

/// Parses an id of up to 16 hex digits. etcd never assigns zero.
fn parse_id(text: &str) -> Result<u64, String> {
    let is_hex = text.len() <= 16 && text.bytes().all(|b| b.is_ascii_hexdigit());
    let id = u64::from_str_radix(text, 16).ok().filter(|id| is_hex && *id != 0);
    id.ok_or_else(|| invalid_id(text))
}

/// The id that etcd gives to a member when it is added; it never changes.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(try_from = "String", into = "String")]
#[schemars(with = "String")]
pub struct MemberId(pub u64);

impl fmt::Display for MemberId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl FromStr for MemberId {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        parse_id(text).map(Self)
    }
}

written_as_text!(MemberId);

/// The id of a cluster, which all its members share. A restored cluster gets a new one, unless it is recovered in
/// place.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(try_from = "String", into = "String")]
#[schemars(with = "String")]
pub enum ClusterId {
    /// The process or database does not report its cluster.
    #[default]
    Unknown,
    /// The lost cluster of a recovery, if no disk records its id. Unlike an unknown id, a saved step can name it.
    Unrecorded,
    /// An id that etcd has assigned. Other crates get one from [`ClusterId::new`].
    #[non_exhaustive]
    Assigned(u64),
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.number())
    }
}

impl FromStr for ClusterId {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        parse_id(text).map(Self::new)
    }
}

written_as_text!(ClusterId);

impl ClusterId {
    /// Reads the number from etcd's messages and files, or from a stored document.
    pub const fn new(number: u64) -> Self {
        match number {
            0 => Self::Unknown,
            1 => Self::Unrecorded,
            _ => Self::Assigned(number),
        }
    }

    /// Completes a hint with the step that writes this id into the file.
    pub(crate) fn written_by(self, hint: Hint) -> Hint {
        let words = format!("set `cluster.id` in the file to `{self}`");
        hint.say(words).asks(HintTask::SetClusterId(Some(self.number()))).edits_file()
    }

    pub(crate) fn hint_after_recovery(self) -> Hint {
        self.written_by(HintPremise::Confirmed.when("if a recovery has replaced the cluster"))
    }

    /// The number that [`ClusterId::new`] reads.
    pub const fn number(self) -> u64 {
        match self {
            Self::Unknown => 0,
            Self::Unrecorded => 1,
            Self::Assigned(number) => number,
        }
    }

    /// Returns the id, or `None` if it is unknown.
    pub(crate) fn known(self) -> Option<Self> {
        (self != Self::Unknown).then_some(self)
    }

    /// Whether the id is known to differ from `other`.
    pub(crate) fn is_other_than(self, other: Self) -> bool {
        self.known().is_some_and(|id| id != other)
    }

    /// Returns a made-up id that marks the model of this cluster as recovered with `--force-new-cluster`.
    ///
    /// etcd keeps the real id, and the members come back with the same names and URLs, so the model could not otherwise
    /// tell the end of that recovery from its start.
    pub(crate) const fn after_force_new_cluster(self) -> Self {
        Self::new(!self.number())
    }
}

/// Whether a member votes.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    JsonSchema,
    strum::Display,
)]
#[serde(rename_all = "camelCase")]
#[strum(serialize_all = "camelCase")]
pub enum Role {
    /// A member that votes, and counts towards quorum.
    #[default]
    Voter,
    /// A member that receives the log, but does not vote.
    Learner,
}

/// A member's health, judged from all available evidence. Only a healthy member counts towards quorum.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    Hash,
    Serialize,
    Deserialize,
    JsonSchema,
    strum::Display,
    strum::EnumIter,
)]
#[serde(rename_all = "camelCase")]
pub enum Health {
    /// A voter that serves linearizable reads, or a learner that follows the leader's log closely.
    #[strum(to_string = "healthy")]
    Healthy,
    /// A learner that has not caught up with the leader's log, has no leader, or is cut off from its peers.
    #[strum(to_string = "behind the leader's log")]
    Behind,
    /// A voter that runs, and serves no linearizable read: it has no leader, or is too slow. Its reason says which.
    #[strum(to_string = "not serving reads")]
    Leaderless,
    /// A voter that serves reads, although most of its peers cannot connect to it, or its link to a follower is broken.
    #[strum(to_string = "unreachable for its peers")]
    Isolated,
    /// Running with an active CORRUPT alarm: it holds different data from the others.
    #[strum(to_string = "corrupt")]
    Corrupt,
    /// A member that is in the member list, but has never started.
    #[strum(to_string = "not started yet")]
    Unstarted,
    /// A member that etcdplan cannot reach, although its peers may still reach it.
    #[default]
    #[strum(to_string = "unreachable from here")]
    Unknown,
    /// A member that is down, but that a restart policy or a reboot may bring back.
    #[strum(to_string = "dead")]
    Dead,
    /// A member that is down, and will not restart by itself.
    #[strum(to_string = "stopped")]
    Stopped,
    /// A member without data to start on: its data is missing, was renamed, or was declared lost.
    #[strum(to_string = "without data")]
    Wiped,
}

impl Health {
    /// Whether the member's process may be running. `Unknown` counts, because it is unsafe to assume that the member is
    /// down.
    pub const fn may_run(self) -> bool {
        !matches!(self, Self::Unstarted | Self::Dead | Self::Stopped | Self::Wiped)
    }

    /// Whether the member is up and needs no repair. A learner may still be catching up.
    pub(crate) const fn serves(self) -> bool {
        matches!(self, Self::Healthy | Self::Behind)
    }
}

/// Returns the member id and cluster id that etcd generates when a single member bootstraps a cluster with this token.
///
/// Each is the first eight bytes of a SHA-1 hash. The member id hashes the sorted peer URLs and the token, and the
/// cluster id hashes the member id (`computeMemberID` and `genID` in etcd's `membership` package).
pub fn first_member(peer_urls: &Urls, token: &str) -> (MemberId, ClusterId) {
    let mut urls = peer_urls.to_strings();
    urls.sort();
    let member = digest(format!("{}{token}", urls.concat()).as_bytes());
    (MemberId(member), ClusterId::new(digest(&member.to_be_bytes())))
}

fn digest(bytes: &[u8]) -> u64 {
    let digest = Sha1::digest(bytes);
    digest.iter().take(8).fold(0, |id, byte| id << 8 | u64::from(*byte))
}
