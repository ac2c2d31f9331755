//! What is left of a cluster that has lost its quorum, as far as it could be inspected.
//!
//! There are three sources of evidence: the members that answer, their data directories, and the operator. Anything
//! that none of them reports is unknown, and unknown does not mean lost.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::finding::{Code, Finding};
use crate::base::help::HintTask;
use crate::base::json;
use crate::base::url::Urls;
use crate::model::cluster::member::{ClusterId, MemberId, Name, Role};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::quorum::Standing;

/// The evidence about a cluster that has lost its quorum.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Survey {
    /// When the survey was made: UTC, RFC 3339, whole seconds.
    pub observed_at: String,
    /// The cluster as the answering members see it; `None` if no member answers.
    pub live: Option<Observation>,
    /// The data directory of each member in the file whose host was inspected; `None` if it has no data.
    pub disks: BTreeMap<Name, Option<Disk>>,
    /// The backup that the operator wants to restore.
    pub backup: Option<Backup>,
    /// The members that the operator has declared lost, by name or id.
    pub lost: BTreeSet<Name>,
}

/// A description of a data directory, as `etcdplan inspect DIR` prints it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Disk {
    /// The member that owns the data; absent if only the database is left, which does not record its owner.
    #[serde(rename = "memberID", default, skip_serializing_if = "json::is_default")]
    pub member: MemberId,
    /// The id of the cluster that the data belongs to; absent if the owning member is unknown.
    #[serde(rename = "clusterID", default, skip_serializing_if = "json::is_default")]
    pub cluster: ClusterId,
    /// Whether the data directory is in use, unused, or renamed by a recovery.
    pub state: DiskState,
    /// Why etcd cannot start on this data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flaw: Option<Flaw>,
    /// The extent and terms of the raft log in the data directory.
    pub log: Log,
    /// The current member list, and the list after applying the rest of the log.
    pub lists: [Vec<ListedMember>; 2],
}

/// Whether a process uses a data directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum DiskState {
    /// etcd is running on the data directory.
    Runs,
    /// No process uses the data directory.
    #[default]
    Stopped,
    /// A recovery has renamed the data, so that etcd does not start on it.
    PutAside,
}

/// Why etcd does not start on a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Flaw {
    /// The log is damaged. The entries before the damage can be restored.
    BrokenLog,
    /// The log is missing, or does not continue from where the database ends. Only the database can be restored.
    LostLog,
    /// The database or its raft snapshot is missing, damaged or too old. The log has every entry that is needed to
    /// rebuild the database.
    LostDatabase,
    /// Neither the database nor the log can be restored. What is left of the log still proves what was committed.
    LostData,
}

/// An entry of the member list that is stored in a data directory or a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ListedMember {
    /// The member id that etcd assigned.
    pub id: MemberId,
    /// The member's name; absent until the member has started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<Name>,
    /// The URLs at which the other members reach this member.
    #[serde(rename = "peerURLs")]
    pub peer_urls: Urls,
    /// The URLs at which clients reach this member.
    #[serde(rename = "clientURLs", default)]
    pub client_urls: Urls,
    /// Whether the member is a voter or a learner.
    pub role: Role,
}

/// A database file that can be restored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Backup {
    /// The path of the backup file on the machine that runs etcdplan.
    pub path: String,
    /// The SHA-256 digest of the whole database file, after unpacking if the backup is compressed or archived.
    pub sha256: String,
    /// The raft index of the last entry that was applied to the database.
    pub index: u64,
    /// The member list that is stored in the backup. `recover --foreign-backup` clears it.
    pub members: Vec<ListedMember>,
}

/// The extent of a raft log, and its terms.
///
/// Raft guarantees that two logs with the same term at an index are identical up to that index. The terms are
/// therefore enough to decide whether one log contains another.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Log {
    /// Maps the first known log index of each raft term to that term. Entries before the lowest index were committed,
    /// and are in the database.
    pub terms: BTreeMap<u64, u64>,
    /// The index of the last log entry.
    pub last: u64,
    /// The highest log index that is known to be committed.
    pub committed: u64,
    /// The index and checksum of the cluster's first write, if the log still has it. They distinguish clusters that
    /// have the same id.
    pub beginning: Option<(u64, u32)>,
}

/// The position of a log entry. Greater means more up to date, as in raft's voting rule.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogPosition {
    /// The term of the leader that wrote the entry.
    pub term: u64,
    /// The entry's index in the raft log.
    pub index: u64,
}

impl fmt::Display for LogPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "term {}, index {}", self.term, self.index)
    }
}

impl Log {
    /// Returns the position of the last entry.
    pub fn end(&self) -> LogPosition {
        self.at(self.last).unwrap_or_default()
    }

    /// The last entry that this log proves committed. All earlier entries are committed too.
    pub fn proves(&self) -> LogPosition {
        self.at(self.committed).unwrap_or_default()
    }

    /// Whether this log contains the given committed entry.
    pub fn has(&self, committed: LogPosition) -> bool {
        let own = self.at(committed.index).unwrap_or_default();
        // An etcd 3.4 database does not record the term.
        let is_told = own.term > 0 && committed.term > 0;
        let end = if is_told { self.last } else { self.committed };
        committed.index <= end && (own == committed || !is_told)
    }

    /// Returns `index` with the term that applies there, or `None` if it precedes all known terms. An index beyond the
    /// end of the log gets the last term.
    pub fn at(&self, index: u64) -> Option<LogPosition> {
        let (_, term) = self.terms.range(..=index).next_back()?;
        Some(LogPosition { term: *term, index })
    }
}

impl Disk {
    /// The member list that is in force.
    pub(crate) fn current_list(&self) -> &[ListedMember] {
        &self.lists[0]
    }

    /// The member list once the rest of the log is applied.
    pub(crate) fn list_after_log(&self) -> &[ListedMember] {
        &self.lists[1]
    }
    /// Whether this disk's member would win an election among `voting`, given this member list.
    pub fn is_elected(&self, list: &[ListedMember], voting: &[&Self]) -> bool {
        let voters = list.iter().filter(|member| member.role == Role::Voter);
        let voters: Vec<_> = voters.map(|voter| voter.id).collect();
        let agrees =
            |other: &&&Self| voters.contains(&other.member) && other.log.end() <= self.log.end();
        let healthy = voting.iter().filter(agrees).count();
        voters.contains(&self.member) && Standing { voters: voters.len(), healthy }.has_quorum()
    }

    /// Returns the member that owns this data, or the reason why etcd cannot recover it in place.
    pub(crate) fn survivor(&self) -> Result<&ListedMember, &'static str> {
        if self.state == DiskState::PutAside {
            return Err("its data was renamed by a recovery");
        }
        if self.flaw.is_some() {
            return Err("its data is damaged");
        }
        self.list_after_log()
            .iter()
            .find(|member| member.id == self.member)
            .ok_or("it was removed from the cluster")
    }

    /// Parses what `etcdplan inspect` printed on a member's host. Returns `None` if the host has no data.
    pub fn from_json(member: &Name, text: &str) -> Result<Option<Self>, Finding> {
        json::read(text).map_err(|error| {
            Code::NotInspectOutput
                .error(format!("this does not describe the data directory of {member}"))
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

    /// Whether a log contains every entry that any disk proves committed.
    pub fn is_complete(&self, log: &Log) -> bool {
        self.disks().all(|other| log.has(other.log.proves()))
    }
}

/// Detects a second cluster bootstrapped by members that lost their disks: etcd generates the same ids again.
pub(crate) fn second_cluster(disks: &BTreeMap<Name, Option<Disk>>) -> Result<(), Finding> {
    let disks = disks.iter().filter_map(|(name, disk)| Some((name, disk.as_ref()?)));
    same_beginning(disks.filter_map(|(name, disk)| {
        Some((disk.cluster, disk.log.beginning?, format!("`{name}` up to {}", disk.log.end())))
    }))
}

/// Refuses logs that share a cluster id but differ in their first write, as [`second_cluster`] does for disks. Each
/// item has a log's cluster id, its [`Log::beginning`] and a description.
pub(crate) fn same_beginning(
    logs: impl Iterator<Item = (ClusterId, (u64, u32), String)>,
) -> Result<(), Finding> {
    let mut clusters = BTreeMap::<_, Vec<String>>::new();
    for (cluster, beginning, described) in logs {
        clusters.entry((cluster, beginning)).or_default().push(described);
    }

    let ids: BTreeSet<_> = clusters.keys().map(|(id, _)| id).collect();
    if ids.len() == clusters.len() {
        return Ok(());
    }

    let message = "two clusters have the same id: one of them was started on empty disks";
    Err(Code::ConflictingDiskData
        .refusal(message)
        .details(clusters.values().map(|disks| disks.join(", ")))
        .help(
            HintTask::MoveForeignData
                .say("stop the members of the unwanted cluster, and move their data away"),
        ))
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
