//! What is left of a cluster that has lost its quorum, as far as anybody could look.
//!
//! Three witnesses: the members that answer, their data directories, and the operator. What none of
//! them tells is unknown, and unknown is not lost.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::finding::Finding;
use crate::json;
use crate::member::{ClusterId, MemberId, Name, Role};
use crate::observation::{LiveMember, Observation};
use crate::quorum::Standing;
use crate::url::Urls;

/// All evidence.
#[derive(Clone, Debug, Default)]
pub struct Survey {
    /// When somebody looked: UTC, RFC 3339, whole seconds.
    pub observed_at: String,
    /// What the members see that answer. None: nobody answers.
    pub live: Option<Observation>,
    /// The data directory of each member of the file whose host somebody could look at. None: it has
    /// no data.
    pub disks: BTreeMap<Name, Option<Disk>>,
    /// The backup that the operator wants to restore.
    pub backup: Option<Backup>,
    /// The members that the operator calls gone for good, by name or id.
    pub lost: BTreeSet<Name>,
}

/// What a data directory holds, as `etcdplan inspect DIR` prints it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Disk {
    /// The member whose data it is; none where only a database is left, which does not tell.
    #[serde(rename = "memberID", default, skip_serializing_if = "json::is_default")]
    pub member: MemberId,
    /// Its cluster, if its member is known.
    #[serde(rename = "clusterID", default, skip_serializing_if = "json::is_default")]
    pub cluster: ClusterId,
    /// Whether a process uses it.
    pub state: DiskState,
    /// Why etcd does not start on it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flaw: Option<Flaw>,
    /// How far it goes.
    pub log: Log,
    /// The member list in force, and the one that the rest of the log would make of it.
    pub lists: [Vec<ListedMember>; 2],
}

/// Whether a process uses a data directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum DiskState {
    /// etcd runs on it.
    Runs,
    /// Nobody uses it.
    #[default]
    Stopped,
    /// A recovery has renamed it, so that nobody starts on it.
    PutAside,
}

/// Why etcd does not start on a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Flaw {
    /// The log is damaged. What stands before the damage can be restored.
    BrokenLog,
    /// The log is missing, or does not belong to the database, which can be restored alone.
    LostLog,
    /// The database is missing or damaged. The log has every entry, and can be restored alone.
    LostDatabase,
    /// Nothing can be restored. What is left of the log still proves what was committed.
    LostData,
}

/// A member as a log lists it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ListedMember {
    /// Its id.
    pub id: MemberId,
    /// Its name, once it has started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<Name>,
    /// Where its peers reach it.
    #[serde(rename = "peerURLs")]
    pub peer_urls: Urls,
    /// Where clients reach it.
    #[serde(rename = "clientURLs", default)]
    pub client_urls: Urls,
    /// Whether it votes.
    pub role: Role,
}

/// A database file that can be restored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Backup {
    /// The file, where etcdplan runs.
    pub path: String,
    /// The digest of the whole file.
    pub sha256: String,
    /// The last entry that it has.
    pub index: u64,
    /// The members as it lists them.
    pub members: Vec<ListedMember>,
}

/// How far a log goes, and in which terms.
///
/// Raft promises that two logs with the same term at an index are the same up to there. So the terms
/// tell whether one log has what is in another.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Log {
    /// The term that begins at each index. Older entries are in the database: they were committed.
    pub terms: BTreeMap<u64, u64>,
    /// The index of its last entry.
    pub last: u64,
    /// How much of it is known to be committed.
    pub committed: u64,
    /// Where the first write is, and a digest of it: each cluster has another one.
    pub beginning: Option<(u64, u32)>,
}

/// An entry. The greater one is further ahead: raft's own rule for whom to vote for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogPosition {
    /// The term of the leader that wrote it.
    pub term: u64,
    /// Its place in the log.
    pub index: u64,
}

impl fmt::Display for LogPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "term {}, index {}", self.term, self.index)
    }
}

impl Log {
    /// Its last entry.
    pub fn end(&self) -> LogPosition {
        self.at(self.last).unwrap_or_default()
    }

    /// The last entry that it proves to be committed, and with it all before.
    pub fn proves(&self) -> LogPosition {
        self.at(self.committed).unwrap_or_default()
    }

    /// Whether a committed entry is in it.
    pub fn has(&self, committed: LogPosition) -> bool {
        let own = self.at(committed.index).unwrap_or_default();
        // A database of etcd 3.4 does not tell the term.
        let is_told = own.term > 0 && committed.term > 0;
        let end = if is_told { self.last } else { self.committed };
        committed.index <= end && (own == committed || !is_told)
    }

    /// The entry at this index, if the log still has its term.
    pub fn at(&self, index: u64) -> Option<LogPosition> {
        let (_, term) = self.terms.range(..=index).next_back()?;
        Some(LogPosition { term: *term, index })
    }
}

impl Disk {
    /// Whether its member would win with these votes, by this list.
    pub fn is_elected(&self, list: &[ListedMember], voting: &[&Self]) -> bool {
        let voters = list.iter().filter(|member| member.role == Role::Voter);
        let voters: Vec<_> = voters.map(|voter| voter.id).collect();
        let agrees =
            |other: &&&Self| voters.contains(&other.member) && other.log.end() <= self.log.end();
        let healthy = voting.iter().filter(agrees).count();
        voters.contains(&self.member) && Standing { voters: voters.len(), healthy }.has_quorum()
    }

    /// Reads what `etcdplan inspect` printed on a member's host. None: there is no data.
    pub fn from_json(member: &Name, text: &str) -> Result<Option<Self>, Finding> {
        json::read(text).map_err(|error| {
            Finding::error(
                "E0133",
                format!("this does not describe the data directory of {member}"),
            )
            .detail(error)
            .help(format!("run on the host of {member}: `etcdplan inspect DIR`"))
        })
    }
}

impl Survey {
    /// The data directories that can be read.
    pub fn disks(&self) -> impl Iterator<Item = &Disk> {
        self.disks.values().flatten()
    }

    /// Whether a log has all that any other proves to be committed.
    pub fn is_complete(&self, log: &Log) -> bool {
        self.disks().all(|other| log.has(other.log.proves()))
    }
}

/// Members that have lost their disks may begin a second cluster, and etcd makes the same ids again.
pub fn second_cluster(disks: &BTreeMap<Name, Option<Disk>>) -> Result<(), Finding> {
    let mut clusters = BTreeMap::<_, Vec<String>>::new();
    for (name, disk) in disks.iter().filter_map(|(name, disk)| Some((name, disk.as_ref()?))) {
        if let Some(first) = disk.log.beginning {
            let reach = format!("`{name}` up to {}", disk.log.end());
            clusters.entry((disk.cluster, first)).or_default().push(reach);
        }
    }
    let ids: BTreeSet<_> = clusters.keys().map(|(id, _)| id).collect();
    if ids.len() == clusters.len() {
        return Ok(());
    }
    let message = "two clusters have the same id: one of them began on empty disks";
    Err(Finding::refusal("E0487", message)
        .details(clusters.values().map(|disks| disks.join(", ")))
        .help("stop the members of the one that nobody needs, and move their data away"))
}

impl From<&ListedMember> for LiveMember {
    fn from(listed: &ListedMember) -> Self {
        Self {
            id: listed.id,
            name: listed.name.clone(),
            peer_urls: listed.peer_urls.clone(),
            client_urls: listed.client_urls.clone(),
            role: listed.role,
            ..Self::default()
        }
    }
}

impl From<&LiveMember> for ListedMember {
    fn from(member: &LiveMember) -> Self {
        Self {
            id: member.id,
            name: member.name.clone(),
            peer_urls: member.peer_urls.clone(),
            client_urls: member.client_urls.clone(),
            role: member.role,
        }
    }
}
