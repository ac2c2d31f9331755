//! A few pages of a database on another host, which show its members without a program there.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use super::bbolt::BoltDatabase;
use crate::cluster::observation::LiveMember;
use crate::evidence::hosts::StoredMembers;

/// A sparse file without a name, which has only the parts that were added.
#[derive(Debug)]
pub(crate) struct DatabaseExcerpt {
    file: File,
    offsets: BTreeSet<u64>,
}

impl DatabaseExcerpt {
    pub(crate) fn new(size: u64) -> io::Result<Self> {
        let file = tempfile::tempfile()?;
        file.set_len(size)?;
        Ok(Self { file, offsets: BTreeSet::new() })
    }

    /// A database on this machine. `None`: it is missing, empty or closed to this user.
    pub(crate) fn whole(path: &Path) -> Option<Self> {
        let file =
            File::open(path).ok().filter(|file| file.metadata().is_ok_and(|it| it.len() > 0))?;
        Some(Self { file, offsets: BTreeSet::new() })
    }

    pub(crate) fn add(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.offsets.insert(offset);
        self.file.write_all_at(bytes, offset)
    }

    /// Whether both headers are damaged, or the file is shorter than they say.
    pub(crate) fn is_damaged(&self) -> bool {
        BoltDatabase::from_file(&self.file)
            .is_err_and(|why| why.kind() == io::ErrorKind::InvalidData)
    }

    /// The length of a page, and the offsets of those that [`Self::members`] needs next.
    pub(crate) fn lacking(&self) -> Option<(u64, Vec<u64>)> {
        let database = BoltDatabase::from_file(&self.file).ok()?;
        let mut offsets = database.offsets_of(&[b"members", b"members_removed", b"meta"]);
        offsets.retain(|offset| !self.offsets.contains(offset));
        (!offsets.is_empty()).then_some((database.page_size, offsets))
    }

    pub(crate) fn members(&self) -> Option<StoredMembers> {
        let database = BoltDatabase::from_file(&self.file).ok()?;
        // etcd writes ids without leading zeros.
        let id = |key: &Vec<u8>| format!("{:0>16}", str::from_utf8(key).ok()?).parse().ok();
        Some(StoredMembers {
            index: database.index(),
            in_database: database.members().iter().map(LiveMember::from).collect(),
            removed: database.keys(b"members_removed").iter().filter_map(id).collect(),
            ..StoredMembers::default()
        })
    }
}
