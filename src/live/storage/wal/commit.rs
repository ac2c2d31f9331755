//! Writes logs in which every entry is committed, for etcd to replay.

use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::path::Path;

use super::{BUFFER, CHECKSUM, ENTRY, METADATA, SNAPSHOT, STATE, Wal, segments};
use crate::live::storage::bbolt::BoltDatabase;
use crate::live::storage::field_numbers::internal_raft_request::{HEADER, PUT, TXN};
use crate::live::storage::field_numbers::{entry, wal_snapshot};
use crate::live::storage::member_list::ConfChange;
use crate::live::storage::protobuf::{encode, number, part, parts};
use crate::model::cluster::member::MemberId;
use crate::model::cluster::survey::LogPosition;

impl Wal {
    /// Copies the readable records into a new log, and marks every entry as committed. `learner`, if given,
    /// is promoted to a voter. If the copy has no database, etcd rebuilds one from the whole log.
    ///
    /// This is needed because `--force-new-cluster` drops entries that are not known to be committed
    /// (`bootstrapRaftFromWAL` in etcd), and a follower learns of a commit only from the leader's next
    /// message.
    pub(in crate::live::storage) fn commit_all(
        dir: &Path,
        new: &Path,
        learner: Option<MemberId>,
    ) -> io::Result<()> {
        let database = new.with_file_name("snap").join("db");
        let has_database = database.exists();
        let applied = BoltDatabase::open(&database).map_or_default(|opened| opened.index());

        let (mut copy, mut checksum) = (new_log(new)?, 0);
        let wal = Self::read_records(&segments(dir)?, &mut |kind, data| {
            let is_left_out =
                kind == SNAPSHOT && number(data, wal_snapshot::INDEX) > 0 && !has_database;
            if kind == CHECKSUM || is_left_out {
                return Ok(());
            }
            let short = if kind == ENTRY { shortened(data, applied) } else { None };
            copy.write_all(&record(&mut checksum, kind, short.as_deref().unwrap_or(data)))
        })?;

        copy.write_all(&wal.commit_records(checksum, learner.map(ConfChange::promotion)))?;
        copy.flush()
    }

    /// Writes a new log with a snapshot at `point` and this log's later entries, all marked as committed. `learner`, if
    /// given, is promoted to a voter.
    ///
    /// Changes of members become empty entries. A restore replaces the member list anyway, and etcd may panic on a
    /// change that does not fit the list in the database.
    pub(in crate::live::storage) fn commit_after(
        &self,
        point: LogPosition,
        configuration: &[u8],
        new: &Path,
        learner: Option<MemberId>,
    ) -> io::Result<()> {
        let (mut copy, mut checksum) = (new_log(new)?, 0);
        let mut write = |kind, data: &[u8]| copy.write_all(&record(&mut checksum, kind, data));
        let LogPosition { term, index: applied } = point;
        write(SNAPSHOT, &encode(&[applied, term], configuration))?;

        let mut last = applied;
        Self::read_records(&self.segments, &mut |kind, data| match kind {
            METADATA => write(kind, data),
            ENTRY if (applied + 1..=last + 1).contains(&number(data, entry::INDEX)) => {
                last = number(data, entry::INDEX);
                match ConfChange::read(number(data, entry::TYPE), part(data, entry::DATA)) {
                    Some(_) => write(kind, &encode(&[0, number(data, entry::TERM), last], &[])),
                    None => write(kind, data),
                }
            }
            _ => Ok(()),
        })?;

        copy.write_all(&self.commit_records(checksum, learner.map(ConfChange::promotion)))?;
        copy.flush()
    }

    /// Appends changes of the member list to an intact log, and marks every entry as committed.
    pub(in crate::live::storage) fn commit_in_place(
        dir: &Path,
        changes: impl IntoIterator<Item = Vec<u8>>,
    ) -> io::Result<()> {
        let wal = Self::read(dir)?;
        let last = segments(dir)?.pop().ok_or(io::ErrorKind::InvalidData)?;
        if wal.is_damaged {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let mut file = File::options().append(true).open(last)?;

        // After the last intact record comes preallocated space or a torn write. Cut it off.
        file.set_len(wal.end.try_into().map_err(io::Error::other)?)?;
        file.write_all(&wal.commit_records(wal.checksum, changes))?;
        file.sync_all()
    }

    /// Encodes the records that append `changes` to this log and mark every entry as committed.
    fn commit_records(
        &self,
        mut checksum: u32,
        changes: impl IntoIterator<Item = Vec<u8>>,
    ) -> Vec<u8> {
        let (term, mut last) = (self.term.max(self.log.end().term), self.log.last);
        let mut records = Vec::new();
        for change in changes {
            last += 1;
            let entry = encode(&[ConfChange::KIND, term, last], &change);
            records.extend(record(&mut checksum, ENTRY, &entry));
        }

        records.extend(record(&mut checksum, STATE, &encode(&[term, self.vote, last], &[])));
        records
    }
}

/// Creates the first segment of a log, whose checksum begins at zero.
fn new_log(dir: &Path) -> io::Result<BufWriter<File>> {
    let mut file = File::create(dir.join("0000000000000000-0000000000000000.wal"))?;
    file.write_all(&record(&mut 0, CHECKSUM, &[]))?;
    Ok(BufWriter::with_capacity(BUFFER, file))
}

/// Returns a short replacement for an entry that writes v3 keys, if the database already has that write.
///
/// etcd skips such entries (`applyEntryNormal`), but first reads all of them into memory, and together they can
/// be as large as the database. The replacement is a read and not an empty entry, because a leader renews all
/// leases at each empty entry.
fn shortened(entry: &[u8], applied: u64) -> Option<Vec<u8>> {
    const EMPTY_RANGE_AND_HEADER: [u8; 5] = [0x1a, 0, 0xa2, 0x06, 0];

    let [kind, term, index] =
        [entry::TYPE, entry::TERM, entry::INDEX].map(|field| number(entry, field));
    let has = |field| parts(part(entry, entry::DATA), field).next().is_some();
    // A request of the v2 API has no header.
    let is_in_database = kind == 0 && index <= applied && has(HEADER) && (has(PUT) || has(TXN));
    is_in_database.then(|| encode(&[kind, term, index], &EMPTY_RANGE_AND_HEADER))
}

/// Encodes the next record, prefixed with its length and padded to a multiple of eight bytes.
fn record(checksum: &mut u32, kind: u64, data: &[u8]) -> Vec<u8> {
    *checksum = crc32c::crc32c_append(*checksum, data);
    let mut record = encode(&[kind, (*checksum).into()], data);
    let length = u64::try_from(record.len()).unwrap_or_default();
    let padding = length.wrapping_neg() % 8;
    let filled = if padding > 0 { (0x80 | padding) << 56 } else { 0 };
    record.resize(record.len().next_multiple_of(8), 0);
    [&(length | filled).to_le_bytes()[..], &record].concat()
}
