//! What a data directory holds: whose it is, how far its log goes, and who the members are.
//!
//! What etcd itself wrote there is the best evidence of a cluster that nobody can ask any more. Reading
//! changes nothing, and a damaged file becomes a [`Flaw`].

mod backup;
mod database;
mod members;
mod message;
mod salvage;
mod wal;

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;

use crate::finding::Finding;
use crate::member::ClusterId;
use crate::survey::{Disk, DiskState, Flaw, ListedMember, Log};

use database::Database;
use members::Members;
use wal::Wal;

pub(crate) use backup::ends_with_digest;
pub use backup::read_backup;
pub use salvage::salvage;

/// Reads a data directory of etcd 3.4 to 3.7, also one that a recovery has put aside. None: it has no
/// data. `wal_dir` is etcd's `--wal-dir`, where the log is kept apart.
pub fn inspect(data_dir: &Path, wal_dir: Option<&Path>) -> Result<Option<Disk>, Finding> {
    Ok(Directories::find(data_dir, wal_dir)?.map(|(_, disk)| disk))
}

/// The name that a recovery gives to `member` in the data directory, and to a log that is kept apart
/// (`put_aside.sh`). They stay beside their places: a data directory may be a mount point.
pub fn aside(name: &str, cluster: ClusterId) -> String {
    format!("{name}.{cluster}")
}

/// Where the parts of a member's data are.
#[derive(Clone, Debug)]
struct Directories {
    snapshots: PathBuf,
    wal: PathBuf,
    is_aside: bool,
}

impl Directories {
    /// What is at its place counts, else what was put aside last: each cluster counts its entries anew.
    fn find(data_dir: &Path, wal_dir: Option<&Path>) -> Result<Option<(Self, Disk)>, Finding> {
        let candidates = Self::candidates(data_dir, wal_dir).map_err(unreadable(data_dir))?;
        let found = candidates.into_iter().map(|place| Ok(place.read()?.map(|disk| (place, disk))));
        let found = found.collect::<Result<Vec<_>, Finding>>()?.into_iter().flatten();
        let begun = |place: &Self| fs::metadata(&place.wal).and_then(|wal| wal.modified()).ok();
        Ok(found.max_by_key(|(place, _)| (!place.is_aside, begun(place))))
    }

    fn candidates(data_dir: &Path, wal_dir: Option<&Path>) -> io::Result<Vec<Self>> {
        let within = entries(data_dir)?.into_iter();
        let within = within.filter_map(|path| Some((ending(&path, "member")?, path)));
        // Programs of the operator's rename the data directory itself.
        let own = data_dir.file_name().and_then(OsStr::to_str).unwrap_or_default();
        let beside = entries(&data_dir.with_file_name(".")).unwrap_or_default().into_iter();
        let beside = beside.filter_map(|path| Some((ending(&path, own)?, path.join("member"))));
        let beside = beside.filter(|(ending, _)| !ending.is_empty());
        let directories = within.chain(beside).map(|(ending, member)| {
            let wal = wal_dir.map(|wal| PathBuf::from(format!("{}{ending}", wal.display())));
            let wal = wal.unwrap_or_else(|| member.join("wal"));
            Self { snapshots: member.join("snap"), wal, is_aside: !ending.is_empty() }
        });
        Ok(directories.collect())
    }

    fn read(&self) -> Result<Option<Disk>, Finding> {
        let path = self.snapshots.join("db");
        let mut wal = Wal::read(&self.wal).map_err(unreadable(&self.wal))?;
        let database = Database::open(&path).ok();
        // A member that has not joined yet has an empty database.
        let is_new = database.as_ref().map_or(!path.exists(), |database| database.index() == 0);
        // With `--wal-dir` etcd makes no folder here.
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
        let (begin, members) = self.snapshot(&wal).unwrap_or_default();
        let is_seen = |flaw: &Flaw| state != DiskState::Runs || *flaw == Flaw::LostData;
        let whole = database.as_ref().filter(|it| state == DiskState::Runs || it.is_whole());
        let flaw = self.flaw(begin, &wal, whole).filter(is_seen);
        let (member, cluster) = wal.owner.unwrap_or_default();
        let disk = Disk { member, cluster, state, flaw, ..Disk::default() };
        let index = database.as_ref().map(Database::index).unwrap_or_default();
        if let Some(database) = database.filter(|_| flaw == Some(Flaw::LostLog)) {
            let terms = [(index, database.term().unwrap_or_default())].into();
            let log = Log { terms, last: index, committed: index, beginning: None };
            let members = database.members();
            return Ok(Some(Disk { log, lists: [members.clone(), members], ..disk }));
        }
        // The log records late what is committed, and only that is applied to the database.
        wal.log.committed = wal.log.committed.max(index).min(wal.log.last);
        Ok(Some(Disk { lists: lists(begin, members, &wal), log: wal.log, ..disk }))
    }

    /// The newest snapshot that the log relies on and that can be read: the last entry in it, and the
    /// members then. Older entries may be gone from the log.
    fn snapshot(&self, wal: &Wal) -> Option<(u64, Members)> {
        let is_committed = |index| index <= wal.log.committed;
        let newest_first = wal.snapshots.iter().rev().filter(|it| is_committed(it.index));
        newest_first.filter(|it| it.index > 0).find_map(|it| {
            let name = format!("{:016x}-{:016x}.snap", it.term, it.index);
            Some((it.index, members::in_snapshot(&self.snapshots.join(name))?))
        })
    }

    /// Why etcd would not start, or would lose entries without a word: from 3.5 on it drops what is behind
    /// a damaged length.
    fn flaw(&self, begin: u64, wal: &Wal, database: Option<&Database>) -> Option<Flaw> {
        let first = wal.log.terms.keys().next().copied().unwrap_or_default();
        let has_snapshot = |term| wal.snapshots.iter().any(|it| it.index > 0 && it.term <= term);
        let is_unsaved = !has_snapshot(u64::MAX);
        // What a leader has sent takes the place of the database when etcd starts.
        let is_sent = || self.snapshots.join(format!("{begin:016x}.snap.db")).exists();
        let fits = |it: &Database| first <= begin + 1 && (it.index() >= begin || is_sent());
        match database {
            Some(database) if database.index() > wal.log.last => Some(Flaw::LostLog),
            // A start on an empty directory: no leader has written there, and the votes are forgotten.
            _ if wal.log.end().term < 2 && is_unsaved => Some(Flaw::LostData),
            Some(database) if fits(database) => wal.is_damaged.then_some(Flaw::BrokenLog),
            // A restored cluster begins in the first term with a snapshot, which only the database has.
            _ if first == 1 && !has_snapshot(1) => {
                // etcd itself makes it anew if nothing is in the way.
                let has_database = self.snapshots.join("db").exists();
                (has_database || !is_unsaved || wal.is_damaged).then_some(Flaw::LostDatabase)
            }
            Some(_) => Some(Flaw::LostLog),
            None => Some(Flaw::LostData),
        }
    }

    fn has_no_log(&self) -> Finding {
        let place = self.wal.display();
        Finding::refusal("E0486", format!("`{place}` has no log that tells whose data this is"))
            .help("if etcd runs with `--wal-dir`: write it into the file as `host.walDir`")
            .help(format!("if the log is lost: make an empty folder `{place}`, and run this again"))
    }
}

/// The member list in force, and the one when all entries are applied.
fn lists(begin: u64, mut members: Members, wal: &Wal) -> [Vec<ListedMember>; 2] {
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

/// What follows `name` in a file's name: nothing, or the id of the cluster whose data was put aside.
fn ending(path: &Path, name: &str) -> Option<String> {
    let ending = path.file_name()?.to_str()?.strip_prefix(name)?;
    let is_aside = ending.strip_prefix('.').is_some_and(|id| id.parse::<ClusterId>().is_ok());
    (ending.is_empty() || is_aside).then(|| ending.to_owned())
}

/// The paths of what is in a folder; none if it is not there.
pub(crate) fn entries(folder: &Path) -> io::Result<Vec<PathBuf>> {
    match fs::read_dir(folder) {
        Ok(entries) => entries.map(|entry| Ok(entry?.path())).collect(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

fn unreadable(path: &Path) -> impl Fn(io::Error) -> Finding {
    let path = path.display().to_string();
    move |error| Finding::error("E0130", format!("cannot read `{path}`: {error}"))
}

/// Whether etcd uses this database: bbolt holds a lock on it for as long (`bolt_unix.go`).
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
