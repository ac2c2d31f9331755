//! Reads a data directory: its member and cluster ids, the extent of its log, and its member list.
//!
//! etcd's own files are the best evidence about a cluster that no longer answers. Reading changes nothing,
//! and a damaged file is reported as a [`Flaw`]. The data of an etcd that this release does not know is not judged.

mod archive_formats;
pub(crate) mod backup;
mod backup_contents;
mod bbolt;
mod excerpt;
mod field_numbers;
mod force_new_cluster;
mod histories;
mod keyspace;
mod member_list;
mod protobuf;
mod replay_point;
pub(crate) mod salvage;
mod scratch;
mod unpacked_backup;
mod v2_keys;
mod wal;

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;

use crate::base::finding::{Code, Finding};
use crate::model::cluster::member::{ClusterId, MemberId};
use crate::model::cluster::survey::{Disk, DiskState, Flaw, ListedMember, Log, LogPosition};
use crate::model::evidence::hosts::{DataDirectory, WalOwner};
use crate::model::evidence::restored_data::{MARKER_FILE, UnstartedRestore};
use crate::model::evidence::v2::{Inspection, V2Keys};

use bbolt::BoltDatabase;
use member_list::{MembersById, RaftSnapshot};
use wal::Wal;

pub(crate) use archive_formats::KUBESPRAY_SNAPSHOT;
pub(crate) use backup::{disable_authentication, members_in_database};
pub(crate) use backup_contents::{BackupContents, contents};
pub(crate) use excerpt::{DatabaseExcerpt, ExcerptQuery};
pub(crate) use histories::{DatabaseReader, LocalDatabases, add_histories};
pub(crate) use keyspace::{count_keys, read_keyspace};
pub(crate) use salvage::{WalReplay, cause_of_failure, possible_loss};
pub(crate) use scratch::{PrivateFolder, unlinked_file};
pub(crate) use unpacked_backup::UnpackedBackup;
pub(crate) use wal::{first_index, segments};

/// Reads a data directory, including data that a recovery renamed. Returns `None` if it has no data. `wal_dir` is
/// etcd's `--wal-dir`, if set.
pub fn inspection(data_dir: &Path, wal_dir: Option<&Path>) -> Result<Option<Inspection>, Finding> {
    Ok(SnapAndWalDirs::find(data_dir, wal_dir)?.map(|(_, found)| found))
}

/// Whether a process has locked the database of a data directory.
pub(crate) fn is_in_use(data_dir: &Path) -> bool {
    is_locked(&data_dir.join("member/snap/db")).unwrap_or(false)
}

/// Whether a `member` directory has a database that is not known to be unused. A failed first start leaves an unused
/// one.
pub(crate) fn has_used_database(member: &Path) -> bool {
    let path = member.join("snap/db");
    BoltDatabase::open(&path).map_or(path.exists(), |database| database.index() > 0)
}

/// Completes the facts about a data directory with its owner, its first write, and whether it is an unstarted restore.
///
/// `head` has the first bytes of the WAL, and `marker` the content of the restore marker, if there is one.
pub(crate) fn with_log(directory: DataDirectory, head: &[u8], marker: &[u8]) -> DataDirectory {
    let wal = Wal::read_head(head);
    let owner = wal.owner.map(|(member, cluster)| WalOwner { member, cluster });
    let unstarted_restore = unstarted_restore(&wal.log, marker, !directory.aside.is_empty());
    DataDirectory {
        owner,
        first_entry: wal.log.beginning.map(Into::into),
        unstarted_restore,
        ..directory
    }
}

/// Recognizes restored data on which etcd has never started: its log has only the entry that adds its one member.
fn unstarted_restore(log: &Log, marker: &[u8], has_renamed_data: bool) -> Option<UnstartedRestore> {
    let marker = serde_json::from_slice(marker).ok();
    let is_unstarted = log.end() == LogPosition { term: 1, index: 1 };
    (is_unstarted && (marker.is_some() || has_renamed_data)).then_some(UnstartedRestore { marker })
}

/// The snapshot and WAL directories of a member's data.
#[derive(Clone, Debug)]
struct SnapAndWalDirs {
    snapshots: PathBuf,
    wal: PathBuf,
    is_aside: bool,
}

impl SnapAndWalDirs {
    /// Finds the member's data. Prefers the data that is in place, and otherwise the data that was renamed
    /// last. Log indexes cannot decide, because they are not comparable across clusters.
    fn find(
        data_dir: &Path,
        wal_dir: Option<&Path>,
    ) -> Result<Option<(Self, Inspection)>, Finding> {
        let candidates = Self::candidates(data_dir, wal_dir).map_err(unreadable(data_dir))?;
        let found = candidates.into_iter().map(|place| Ok(place.read()?.map(|disk| (place, disk))));
        let mut found: Vec<_> =
            found.filter_map(Result::transpose).collect::<Result<_, Finding>>()?;

        let begun = |place: &Self| fs::metadata(&place.wal).and_then(|wal| wal.modified()).ok();
        found.sort_by_cached_key(|(place, _)| (!place.is_aside, begun(place)));
        let Some((place, mut newest)) = found.pop() else { return Ok(None) };

        if newest.disk.state == DiskState::Stopped && newest.disk.flaw.is_none() {
            let marker = fs::read(place.snapshots.with_file_name(MARKER_FILE)).unwrap_or_default();
            newest.unstarted_restore =
                unstarted_restore(&newest.disk.log, &marker, !found.is_empty());
        }
        if newest.unstarted_restore.is_some() {
            newest.replaced = found.pop().map(|(_, old)| old.into());
        }

        Ok(Some((place, newest)))
    }

    /// Lists the locations that may hold the member's data, whether in place or renamed.
    fn candidates(data_dir: &Path, wal_dir: Option<&Path>) -> io::Result<Vec<Self>> {
        let within = entries(data_dir)?.into_iter();
        let within = within.filter_map(|path| Some((suffix(&path, "member")?, path)));

        // The programs of the `exec` driver rename the data directory itself.
        let own = data_dir.file_name().and_then(OsStr::to_str).unwrap_or_default();
        let beside = entries(&data_dir.with_file_name(".")).unwrap_or_default().into_iter();
        let beside = beside.filter_map(|path| Some((suffix(&path, own)?, path.join("member"))));
        let beside = beside.filter(|(suffix, _)| !suffix.is_empty());

        // Remove a trailing slash, which would turn the suffix into a name inside the folder.
        let wal_dir = wal_dir.map(|wal| wal.components().as_path());
        let directories = within.chain(beside).map(|(suffix, member)| {
            let wal = wal_dir.map(|wal| PathBuf::from(format!("{}{suffix}", wal.display())));
            let wal = wal.unwrap_or_else(|| member.join("wal"));
            Self { snapshots: member.join("snap"), wal, is_aside: !suffix.is_empty() }
        });
        Ok(directories.collect())
    }

    /// Inspects the WAL and the database. Returns `None` if there is no data yet.
    fn read(&self) -> Result<Option<Inspection>, Finding> {
        let path = self.snapshots.join("db");
        let mut wal = self.read_log().map_err(unreadable(&self.wal))?;
        let database = BoltDatabase::open(&path).ok();

        // A member that has not joined yet has an empty database.
        let is_new = database.as_ref().map_or(!path.exists(), |database| database.index() == 0);
        // An empty WAL folder means that the log is lost. A missing folder may only mean that etcd uses
        // `--wal-dir`.
        let is_lost = || fs::read_dir(&self.wal).is_ok_and(|mut left| left.next().is_none());
        match wal.owner {
            None if is_new && !wal.is_damaged => return Ok(None),
            None if !is_lost() => return Err(self.has_no_log()),
            _ => {}
        }

        let state = match is_locked(&path).map_err(unreadable(&path))? {
            true => DiskState::Runs,
            false if self.is_aside => DiskState::PutAside,
            false => DiskState::Stopped,
        };

        // Without a log, no version of etcd starts.
        if let Some(database) = &database
            && let Some((member, cluster)) = wal.owner
            && backup_contents::state(database).unknown_version().is_some()
        {
            return Ok(Some(unjudged(
                &Disk { member, cluster, state, ..Disk::default() },
                wal,
                database,
            )));
        }

        let (begin, RaftSnapshot { members, v2_names }) = self.snapshot(&wal).unwrap_or_default();
        let is_seen = |flaw: &Flaw| state != DiskState::Runs || *flaw == Flaw::LostData;
        let whole =
            database.as_ref().filter(|database| state == DiskState::Runs || database.is_whole());
        let flaw = self.flaw(begin, &wal, whole).filter(is_seen);

        let revision = whole.map(backup_contents::revision);
        let mut in_database = whole.map_or_default(backup_contents::state);
        in_database.keys = whole.and_then(keyspace::keys_if_unconfigured);
        let v2_keys = v2_keys(begin, v2_names, &wal, flaw);

        let (member, cluster) = wal.owner.unwrap_or_default();
        let disk = Disk { member, cluster, state, flaw, ..Disk::default() };
        let index = database.as_ref().map_or_default(BoltDatabase::index);
        let members_in_database = whole.map_or_default(BoltDatabase::members);

        if flaw == Some(Flaw::LostLog)
            && let Some(database) = database
        {
            let terms = [(index, database.term().unwrap_or_default())].into();
            let log = Log { terms, last: index, committed: index, beginning: None };
            let members = database.members();
            let disk = Disk { log, lists: [members.clone(), members], ..disk };
            return Ok(Some(Inspection {
                disk,
                v2_keys,
                revision,
                has_incomplete_log: true,
                database: in_database,
                ..Inspection::default()
            }));
        }

        // The WAL's commit index can lag. Every entry applied to the database is committed too.
        wal.log.committed = wal.log.committed.max(index).min(wal.log.last);

        // Without a snapshot that the log continues, only the database has the earlier changes of members.
        let (begin, members) = if flaw.is_some()
            && begin < wal.continues
            && let Some(point) = self.shared_point(&wal)
        {
            let members = point.database.members().into_iter();
            (point.applied.index, members.map(|member| (member.id, member)).collect())
        } else {
            (begin, members)
        };

        let disk = Disk { lists: lists(begin, members, &wal), log: wal.log, ..disk };
        let is_stale = |id: &MemberId| disk.lists.iter().flatten().all(|listed| listed.id != *id);
        let stale_members =
            members_in_database.iter().map(|member| member.id).filter(is_stale).collect();
        Ok(Some(Inspection {
            disk,
            v2_keys,
            revision,
            stale_members,
            has_incomplete_log: wal.is_damaged || wal.has_remainder,
            database: in_database,
            ..Inspection::default()
        }))
    }

    /// Returns the index and content of the newest readable snapshot that the log refers to. Older entries may be gone
    /// from the log.
    fn snapshot(&self, wal: &Wal) -> Option<(u64, RaftSnapshot)> {
        wal.committed_snapshots().find_map(|snapshot| {
            Some((snapshot.index, member_list::in_snapshot(&self.snapshot_file(snapshot))?))
        })
    }

    fn snapshot_file(&self, LogPosition { term, index }: LogPosition) -> PathBuf {
        self.snapshots.join(format!("{term:016x}-{index:016x}.snap"))
    }

    /// Finds the damage that would make etcd fail to start or silently lose entries. Since 3.5, etcd drops everything
    /// after a damaged length field.
    fn flaw(&self, begin: u64, wal: &Wal, database: Option<&BoltDatabase>) -> Option<Flaw> {
        let first = wal.log.terms.keys().next().copied().unwrap_or_default();
        let has_snapshot =
            |term| wal.snapshots.iter().any(|snapshot| snapshot.index > 0 && snapshot.term <= term);
        let is_unsaved = !has_snapshot(u64::MAX);

        let fits = |database: &BoltDatabase| {
            // etcd 3.7 starts from the log's newest snapshot, even if its file is gone (`recoverSnapshot`). It also
            // runs on the databases of 3.6, which are the first to have a storage version.
            let is_recent = database.get(b"meta", b"storageVersion").is_some();
            let needed = match wal.committed_snapshots().next() {
                Some(newest) if is_recent => newest.index,
                _ => begin,
            };
            // A snapshot received from the leader replaces the database when etcd starts.
            let is_sent = || self.snapshots.join(format!("{needed:016x}.snap.db")).exists();
            wal.opens_at(begin) && (database.index() >= needed || is_sent())
        };

        match database {
            Some(database) if database.index() > wal.log.last => Some(Flaw::LostLog),
            // etcd was started on an empty directory: no leader has written to it, and its votes are lost.
            _ if wal.log.end().term < 2 && is_unsaved => Some(Flaw::LostData),
            Some(database) if fits(database) => wal.is_damaged.then_some(Flaw::BrokenLog),
            // The log is complete from its first entry. That is never true of a restored cluster, whose
            // snapshot of term 1 exists only in the database.
            _ if first == 1 && !has_snapshot(1) => {
                // etcd itself rebuilds a missing database if the log is intact and has no snapshot.
                let has_database = self.snapshots.join("db").exists();
                (has_database || !is_unsaved || wal.is_damaged).then_some(Flaw::LostDatabase)
            }
            _ if self.shared_point(wal).is_some() => {
                Some(if wal.is_damaged { Flaw::BrokenLog } else { Flaw::LostDatabase })
            }
            // A start without a database leaves an empty one behind, which must not be restored.
            Some(database) if database.index() > 0 => Some(Flaw::LostLog),
            _ => Some(Flaw::LostData),
        }
    }

    /// Builds the refusal for data without a WAL.
    fn has_no_log(&self) -> Finding {
        let place = self.wal.display();
        Code::FileDiffersFromDisks.refusal(format!("`{place}` has no write-ahead log (WAL), so the \
            member that owns the data is unknown"))
            .help(if self.wal == self.snapshots.with_file_name("wal") {
                "if etcd runs with `--wal-dir`, set `host.walDir` to that directory in the topology file"
            } else {
                "check that its disk is mounted, and that this is the directory of etcd's `--wal-dir`"
            })
            .help(format!("if the log is lost: make an empty directory `{place}`, and run this \
                again"))
    }
}

/// Describes the data of an unknown etcd version, without looking for flaws. A missing file proves nothing there: etcd
/// 3.8 writes no `.snap` files. The member list therefore comes from the database.
fn unjudged(disk: &Disk, mut wal: Wal, database: &BoltDatabase) -> Inspection {
    wal.log.committed = wal.log.committed.max(database.index()).min(wal.log.last);
    let members = database.members().into_iter().map(|member| (member.id, member)).collect();
    Inspection {
        disk: Disk { lists: lists(database.index(), members, &wal), log: wal.log, ..*disk },
        revision: Some(backup_contents::revision(database)),
        database: backup_contents::state(database),
        ..Inspection::default()
    }
}

/// Returns the committed member list, and the list after all entries are applied.
fn lists(begin: u64, mut members: MembersById, wal: &Wal) -> [Vec<ListedMember>; 2] {
    let mut changes = wal.changes.range(begin + 1..).peekable();
    [wal.log.committed, wal.log.last].map(|end| {
        while let Some((at, change)) = changes.next_if(|(index, _)| **index <= end) {
            if !change.is_refused(*at, &wal.changes, &members) {
                change.apply(&mut members);
            }
        }
        members.values().cloned().collect()
    })
}

/// Whether there are v2 keys after all entries are applied.
fn v2_keys(
    begin: u64,
    mut names: v2_keys::V2TopLevelNames,
    wal: &Wal,
    flaw: Option<Flaw>,
) -> V2Keys {
    wal.v2_writes.range(begin + 1..).for_each(|(_, write)| write.apply(&mut names));
    match flaw {
        _ if !names.is_empty() => V2Keys::Present,
        None => V2Keys::Absent,
        Some(Flaw::LostDatabase) if begin >= wal.continues => V2Keys::Absent,
        Some(_) => V2Keys::Unknown,
    }
}

/// Returns the suffix after `name` in a file's name: empty, or a dot and the id of the cluster whose data was renamed.
/// Returns `None` for any other name.
fn suffix(path: &Path, name: &str) -> Option<String> {
    let suffix = path.file_name()?.to_str()?.strip_prefix(name)?;
    let is_aside = suffix.strip_prefix('.').is_some_and(|id| id.parse::<ClusterId>().is_ok());
    (suffix.is_empty() || is_aside).then(|| suffix.to_owned())
}

/// Returns the paths in a folder. Empty if the folder does not exist.
pub(crate) fn entries(folder: &Path) -> io::Result<Vec<PathBuf>> {
    match fs::read_dir(folder) {
        Ok(entries) => entries.map(|entry| Ok(entry?.path())).collect(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

/// Reads up to `count` bytes.
fn first_bytes(content: impl Read, count: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    content.take(count).read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn unreadable(path: &Path) -> impl Fn(io::Error) -> Finding {
    let path = path.display().to_string();
    move |error| Code::CannotReadFile.error(format!("cannot read `{path}`: {error}"))
}

/// Whether etcd has this database open: bbolt locks the file while it is open (`bolt_unix.go`).
fn is_locked(database: &Path) -> io::Result<bool> {
    let file = match File::open(database) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        Err(error) => return Err(error),
    };
    match flock(&file, FlockOperation::NonBlockingLockShared) {
        Ok(()) => Ok(false),
        Err(Errno::WOULDBLOCK) => Ok(true),
        Err(error) => Err(error.into()),
    }
}
