//! etcd's write-ahead log (`server/storage/wal` of etcd).
//!
//! It is a series of segments, each a series of records. The checksum of a record goes on from the one
//! before, over all segments, so nothing behind a damaged record can be trusted.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::entries;
use super::members::ConfChange;
use super::message::{encode, number, part};
use crate::member::{ClusterId, MemberId};
use crate::survey::{Log, LogPosition};

/// A log that was read to its end, or until it is damaged.
#[derive(Debug, Default)]
pub(super) struct Wal {
    /// Whose it is.
    pub(super) owner: Option<(MemberId, ClusterId)>,
    pub(super) log: Log,
    /// The snapshots that it relies on, the newest last.
    pub(super) snapshots: Vec<LogPosition>,
    /// How its entries change the member list, by their index.
    pub(super) changes: BTreeMap<u64, ConfChange>,
    pub(super) is_damaged: bool,
    vote: u64,
    checksum: u32,
}

/// The kinds of records (`wal.go`).
const METADATA: u64 = 1;
const ENTRY: u64 = 2;
const STATE: u64 = 3;
const CHECKSUM: u64 = 4;
const SNAPSHOT: u64 = 5;

impl Wal {
    /// Reads all segments of a log; an empty one if there are none.
    pub(super) fn read(dir: &Path) -> io::Result<Self> {
        Self::read_records(dir, &mut |_, _| ())
    }

    /// The same, and passes on each record: its kind and what it holds.
    fn read_records(dir: &Path, pass_on: &mut dyn FnMut(u64, &[u8])) -> io::Result<Self> {
        let mut wal = Self::default();
        for segment in segments(dir)? {
            wal.is_damaged = !wal.read_segment(&fs::read(&segment)?, pass_on);
            if wal.is_damaged {
                break;
            }
        }
        Ok(wal)
    }

    /// Whether the segment is whole. What a power failure has cut off was never acknowledged.
    fn read_segment(&mut self, segment: &[u8], pass_on: &mut dyn FnMut(u64, &[u8])) -> bool {
        let mut end = 0;
        loop {
            let rest = segment.get(end..).unwrap_or_default();
            let Some((head, rest)) = rest.split_first_chunk::<8>() else { return true };
            let (length, padding) = lengths(*head);
            // A segment is reserved before it is used.
            if length == 0 {
                return true;
            }
            // etcd from 3.5 on drops whatever follows, as if it had been cut off.
            if length > segment.len() {
                return false;
            }
            let Some(frame) = rest.get(..length + padding) else { return true };
            let (begin, record) = (end + head.len(), frame.get(..length).unwrap_or_default());
            if !self.take(record) {
                return is_torn(frame, begin);
            }
            pass_on(number(record, 1), part(record, 3));
            end = begin + frame.len();
        }
    }

    /// Takes a record: its kind, its checksum, and what it holds. False: that is not what was written.
    fn take(&mut self, record: &[u8]) -> bool {
        let (kind, data) = (number(record, 1), part(record, 3));
        let Ok(told) = u32::try_from(number(record, 2)) else { return false };
        if kind == CHECKSUM {
            // A segment begins with the checksum of the one before.
            let is_next = self.checksum == 0 || self.checksum == told;
            self.checksum = told;
            return is_next;
        }
        if crc32c::crc32c_append(self.checksum, data) != told {
            return false;
        }
        self.checksum = told;
        match kind {
            METADATA => self.owner = Some((MemberId(number(data, 1)), ClusterId(number(data, 2)))),
            ENTRY => self.append(data),
            STATE => (self.vote, self.log.committed) = (number(data, 2), number(data, 3)),
            SNAPSHOT => {
                let (index, term) = (number(data, 1), number(data, 2));
                self.snapshots.push(LogPosition { term, index });
                // A leader sent it, and the log begins anew behind it.
                if index > self.log.committed {
                    self.changes.clear();
                    let (terms, beginning) = ([(index, term)].into(), None);
                    self.log = Log { terms, last: index, committed: index, beginning };
                }
            }
            _ => {}
        }
        true
    }

    /// An entry takes the place of all from its index on: they were never committed.
    fn append(&mut self, entry: &[u8]) {
        let (term, index) = (number(entry, 2), number(entry, 3));
        self.log.terms.split_off(&index);
        self.changes.split_off(&index);
        if self.log.at(index).is_none_or(|before| before.term != term) {
            self.log.terms.insert(index, term);
        }
        self.log.last = index;
        let (kind, data) = (number(entry, 1), part(entry, 4));
        if self.log.beginning.is_none_or(|(first, _)| index <= first) {
            let is_it =
                kind != ConfChange::KIND && !data.is_empty() && self.log.terms.contains_key(&1);
            self.log.beginning = is_it.then(|| (index, crc32c::crc32c(data)));
        }
        let change = ConfChange::read(kind, data);
        self.changes.extend(change.map(|change| (index, change)));
    }

    /// Writes a new log with what can be read of another, and says that all of it is committed. A learner
    /// becomes a voter, if it is given. Without a database beside it, etcd makes one of the whole log.
    ///
    /// A member that begins anew alone drops what it does not know to be committed
    /// (`bootstrapRaftFromWAL` of etcd), and it learns that a write was acknowledged only with the next
    /// message of its leader.
    pub(super) fn commit_all(dir: &Path, new: &Path, learner: Option<MemberId>) -> io::Result<()> {
        let has_database = new.with_file_name("snap").join("db").exists();
        let mut checksum = 0;
        let mut records = record(&mut checksum, CHECKSUM, &[]);
        let wal = Self::read_records(dir, &mut |kind, data| {
            let is_left_out = kind == SNAPSHOT && number(data, 1) > 0 && !has_database;
            if kind != CHECKSUM && !is_left_out {
                records.extend(record(&mut checksum, kind, data));
            }
        })?;
        let (term, mut last) = (wal.log.end().term, wal.log.last);
        if let Some(learner) = learner {
            last += 1;
            let entry = encode(&[ConfChange::KIND, term, last], &ConfChange::promotion(learner));
            records.extend(record(&mut checksum, ENTRY, &entry));
        }
        records.extend(record(&mut checksum, STATE, &encode(&[term, wal.vote, last], &[])));
        fs::write(new.join("0000000000000000-0000000000000000.wal"), records)
    }
}

/// The next record, with its length before it and filled up to a multiple of eight bytes.
fn record(checksum: &mut u32, kind: u64, data: &[u8]) -> Vec<u8> {
    *checksum = crc32c::crc32c_append(*checksum, data);
    let mut record = encode(&[kind, (*checksum).into()], data);
    let length = u64::try_from(record.len()).unwrap_or_default();
    let padding = length.wrapping_neg() % 8;
    let filled = if padding > 0 { (0x80 | padding) << 56 } else { 0 };
    record.resize(record.len().next_multiple_of(8), 0);
    [&(length | filled).to_le_bytes()[..], &record].concat()
}

/// The segments of a log in their order: their names are numbers of one length.
fn segments(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut segments = entries(dir)?;
    segments.retain(|path| path.extension().is_some_and(|ending| ending == "wal"));
    segments.sort();
    Ok(segments)
}

/// The length of a record, and how many bytes fill it up: they are in the top byte, if its first bit is
/// set (`decodeFrameSize`).
fn lengths(head: [u8; 8]) -> (usize, usize) {
    let head = u64::from_le_bytes(head);
    let padding = if head >> 63 == 1 { head >> 56 & 7 } else { 0 };
    let number = |number| usize::try_from(number).unwrap_or(usize::MAX);
    (number(head & 0x00ff_ffff_ffff_ffff), number(padding))
}

/// Whether the power failed while it was written: a disk writes whole sectors, and one of these was never
/// reached (`isTornEntry`).
fn is_torn(frame: &[u8], begin: usize) -> bool {
    const SECTOR: usize = 512;
    let (first, rest) = frame.split_at((SECTOR - begin % SECTOR).min(frame.len()));
    let mut sectors = rest.chunks(SECTOR).chain([first]);
    sectors.any(|sector| sector.iter().all(|byte| *byte == 0))
}
