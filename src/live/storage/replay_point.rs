//! The newest point that a database and the log share, from which damaged data is replayed.
//!
//! etcd starts only from a raft snapshot that its database has reached. Yet a database records the last entry that
//! it has applied, so the entries after that one are all that it lacks. The copy for the replay therefore gets a
//! new snapshot at that entry, and needs none of the member's own snapshots.

use std::fs;
use std::io;
use std::path::PathBuf;

use prost::encoding::{bytes, uint64};
use serde_json::json;

use super::bbolt::BoltDatabase;
use super::field_numbers::{raft_snapshot, snapshot_metadata};
use super::protobuf::encode;
use super::wal::Wal;
use super::{SnapAndWalDirs, entries};
use crate::model::cluster::member::Role;
use crate::model::cluster::survey::{ListedMember, LogPosition};

/// An intact database that the log continues without a gap.
#[derive(Debug)]
pub(super) struct ReplayPoint {
    path: PathBuf,
    pub database: BoltDatabase,
    /// The last entry that the database has applied.
    pub applied: LogPosition,
    /// The owner of the log, as the database lists it.
    pub owner: ListedMember,
}

impl SnapAndWalDirs {
    /// Reads the log, and passes over missing or damaged segments whose entries the database has.
    pub(super) fn read_log(&self) -> io::Result<Wal> {
        let wal = Wal::read(&self.wal)?;
        let Ok(database) = BoltDatabase::open(&self.snapshots.join("db")) else { return Ok(wal) };
        let rest = wal.after_damage(database.index())?;
        Ok(rest.filter(|rest| self.shared_point(rest).is_some()).unwrap_or(wal))
    }

    /// Finds the newest intact database that the log continues. Besides `db`, there may be one that the leader sent:
    /// `INDEX.snap.db`.
    pub(super) fn shared_point(&self, wal: &Wal) -> Option<ReplayPoint> {
        let mut files = entries(&self.snapshots).ok()?;
        files.retain(|path| path.ends_with("db") || path.to_string_lossy().ends_with(".snap.db"));
        let points = files.into_iter().filter_map(|path| ReplayPoint::between(path, wal));
        points.max_by_key(|point| point.applied)
    }
}

impl ReplayPoint {
    /// Prepares the empty data directory `copy` for a replay, with this database, a matching raft snapshot, and the log
    /// entries that the database lacks.
    pub(super) fn copy_to(&self, copy: &SnapAndWalDirs, wal: &Wal) -> io::Result<()> {
        fs::copy(&self.path, copy.snapshots.join("db"))?;
        let snapshot = snapshot_of(&self.database, self.applied);
        fs::write(copy.snapshot_file(self.applied), snapshot)?;
        let learner = (self.owner.role == Role::Learner).then_some(self.owner.id);
        wal.commit_after(self.applied, &configuration(&self.database), &copy.wal, learner)
    }

    /// Returns the point where the log continues the database at `path`, if that is intact and has the same history.
    fn between(path: PathBuf, wal: &Wal) -> Option<Self> {
        let database = BoltDatabase::open(&path).ok()?;
        let index = database.index();
        if index == 0 || !(wal.continues..=wal.log.last).contains(&index) {
            return None;
        }

        // A database that has another term at this index, or does not list the log's owner, has another history.
        let (logged, recorded) = (wal.log.at(index), database.term().filter(|term| *term > 0));
        if logged.zip(recorded).is_some_and(|(logged, recorded)| logged.term != recorded) {
            return None;
        }

        let (id, _) = wal.owner?;
        let owner = database.members().into_iter().find(|member| member.id == id)?;
        let applied = LogPosition { index, ..logged.or_else(|| wal.log.at(index + 1))? };
        database.is_whole().then_some(Self { path, database, applied, owner })
    }
}

/// Encodes a raft snapshot file with the members and the cluster version of a database. Up to 3.5, etcd reads them from
/// that file.
#[expect(clippy::indexing_slicing, reason = "indexing a JSON object adds the missing key")]
fn snapshot_of(database: &BoltDatabase, at: LogPosition) -> Vec<u8> {
    let mut root = json!({ "Path": "/" });
    let mut set = |path: &str, value: Option<Vec<u8>>| {
        let Some(value) = value else { return };
        let (mut node, mut reached) = (&mut root, String::new());
        for name in path.split('/') {
            reached.extend(["/", name]);
            node = &mut node["Children"][name];
            node["Path"] = json!(reached);
        }
        node["Value"] = json!(String::from_utf8_lossy(&value));
    };

    set("0/version", database.get(b"cluster", b"clusterVersion"));
    for key in database.keys(b"members") {
        let id = String::from_utf8_lossy(&key);
        set(&format!("0/members/{id}/raftAttributes"), database.get(b"members", &key));
    }

    let mut metadata = encode(&[], &configuration(database));
    uint64::encode(snapshot_metadata::INDEX, &at.index, &mut metadata);
    uint64::encode(snapshot_metadata::TERM, &at.term, &mut metadata);

    let mut snapshot = encode(&[], json!({ "Root": root }).to_string().as_bytes());
    bytes::encode(raft_snapshot::METADATA, &metadata, &mut snapshot);
    encode(&[crc32c::crc32c(&snapshot).into()], &snapshot)
}

/// Encodes a `raftpb.ConfState` in which all members of a database vote, because `--force-new-cluster` may overlook
/// learners.
fn configuration(database: &BoltDatabase) -> Vec<u8> {
    database.members().iter().flat_map(|member| encode(&[member.id.0], &[])).collect()
}
