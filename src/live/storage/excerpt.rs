//! A partial copy of a remote database. A few pages show its members and its last write, without a helper program on
//! the host.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use super::backup_contents;
use super::bbolt::BoltDatabase;
use super::keyspace::keys_if_unconfigured;
use crate::base::text::sha256;
use crate::model::cluster::member::MemberId;
use crate::model::cluster::observation::LiveMember;
use crate::model::evidence::default_ids::is_unconfigured;
use crate::model::evidence::hosts::{DatabaseHistory, StoredMembers};

/// The size limit for a page. It exceeds etcd's largest request, so only a damaged page claims to be longer.
const LONGEST_PAGE: u64 = 16 << 20;

/// A partial copy of a database, in a sparse temporary file that has only the ranges added so far.
#[derive(Debug)]
pub(crate) struct DatabaseExcerpt {
    file: File,
    added: Vec<Range<u64>>,
    /// Whether etcd may have written to the database while the parts were read.
    pub has_changed: bool,
}

/// The information to read from a database, which decides the pages that an excerpt needs.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ExcerptQuery<'a> {
    Members,
    /// The members, the last write, the authentication state and, for an unconfigured etcd, the number of keys.
    History,
    /// The database's write at the same revision as the given write.
    Write(&'a WriteFingerprint),
}

/// The revision and digest of one write, for checking whether two databases share it. It holds no key or value, so
/// neither can leak into the output.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct WriteFingerprint {
    /// The write's key in bbolt, which begins with the revision.
    position: Vec<u8>,
    digest: String,
}

impl WriteFingerprint {
    pub(crate) fn revision(&self) -> u64 {
        backup_contents::main_revision(&self.position).unwrap_or_default()
    }
}

impl DatabaseExcerpt {
    pub(crate) fn new(size: u64) -> io::Result<Self> {
        let file = tempfile::tempfile()?;
        file.set_len(size)?;
        Ok(Self { file, added: Vec::new(), has_changed: false })
    }

    /// Opens a complete local database as an excerpt. Returns `None` if it is missing, empty or unreadable.
    pub(crate) fn whole(path: &Path) -> Option<Self> {
        let file =
            File::open(path).ok().filter(|file| file.metadata().is_ok_and(|it| it.len() > 0))?;
        Some(Self { file, added: Vec::new(), has_changed: false })
    }

    pub(crate) fn add(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.added.push(offset..offset + u64::try_from(bytes.len()).map_err(io::Error::other)?);
        self.file.write_all_at(bytes, offset)
    }

    /// Whether the database cannot be opened, because both meta pages are damaged or the file is truncated.
    pub(crate) fn is_damaged(&self) -> bool {
        BoltDatabase::from_file(&self.file)
            .is_err_and(|why| why.kind() == io::ErrorKind::InvalidData)
    }

    /// Returns the byte ranges that must be fetched next for `wanted`.
    pub(crate) fn lacking(&self, wanted: ExcerptQuery<'_>) -> Vec<Range<u64>> {
        let Ok(database) = BoltDatabase::from_file(&self.file) else { return Vec::new() };

        let of_members = || database.ranges_of(&[b"members", b"members_removed", b"meta"]);
        let mut ranges = match wanted {
            ExcerptQuery::Members => of_members(),
            ExcerptQuery::History => {
                let is_counted = is_unconfigured(&database.members());
                let buckets: &[&[u8]] = if is_counted { &[b"auth", b"key"] } else { &[b"auth"] };
                [of_members(), database.ranges_of(buckets), database.ranges_to(b"key", None)]
                    .concat()
            }
            ExcerptQuery::Write(write) => {
                [database.ranges_of(&[]), database.ranges_to(b"key", Some(&write.position))]
                    .concat()
            }
        };

        ranges
            .retain(|range| !self.added.contains(range) && range.end - range.start <= LONGEST_PAGE);
        ranges
    }

    pub(crate) fn members(&self) -> Option<StoredMembers> {
        let database = BoltDatabase::from_file(&self.file).ok()?;
        Some(StoredMembers {
            index: database.index(),
            in_database: database.members().iter().map(LiveMember::from).collect(),
            removed: removed(&database),
            ..StoredMembers::default()
        })
    }

    pub(super) fn history(&self) -> Option<DatabaseHistory> {
        let database = BoltDatabase::from_file(&self.file).ok()?;
        let membership = DatabaseHistory {
            members: database.members(),
            removed: removed(&database),
            ..DatabaseHistory::default()
        };

        // A damaged tree must not pass for an empty one.
        if self.has_changed || !database.has_last_leaf(b"key") {
            return Some(membership);
        }

        let auth_revision = database.get(b"auth", b"authRevision");
        Some(DatabaseHistory {
            revision: Some(backup_contents::revision(&database)),
            keys: keys_if_unconfigured(&database),
            auth_revision: auth_revision.and_then(|it| it.try_into().ok()).map(u64::from_be_bytes),
            has_authentication: database.has_authentication(),
            ..membership
        })
    }

    pub(crate) fn last_write(&self) -> Option<WriteFingerprint> {
        if self.has_changed {
            return None;
        }

        let database = BoltDatabase::from_file(&self.file).ok()?;
        write(&database, database.last_key(b"key")?)
    }

    /// Returns this database's write at the revision of `other`, if it has one.
    pub(crate) fn write_at(&self, other: &WriteFingerprint) -> Option<WriteFingerprint> {
        write(&BoltDatabase::from_file(&self.file).ok()?, other.position.clone())
    }
}

fn write(database: &BoltDatabase, position: Vec<u8>) -> Option<WriteFingerprint> {
    Some(WriteFingerprint { digest: sha256(&database.get(b"key", &position)?), position })
}

fn removed(database: &BoltDatabase) -> BTreeSet<MemberId> {
    // etcd writes ids without leading zeros.
    let id = |key: &Vec<u8>| format!("{:0>16}", str::from_utf8(key).ok()?).parse().ok();
    database.keys(b"members_removed").iter().filter_map(id).collect()
}
