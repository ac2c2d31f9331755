//! etcd's write-ahead log (`server/storage/wal` of etcd).
//!
//! The log is a series of segments, each a series of records. Checksums are chained from record to record
//! across all segments, so reading ends at a damaged record. It can begin again only with a later segment.

mod commit;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufReader, Read, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};

use super::entries;
use super::field_numbers::{entry, hard_state, metadata, record, wal_snapshot};
use super::member_list::ConfChange;
use super::protobuf::{number, part};
use super::v2_keys::V2Write;
use crate::model::cluster::member::{ClusterId, MemberId};
use crate::model::cluster::survey::{Log, LogPosition};

/// A log, read up to its end or to the first damaged record.
#[derive(Debug, Default)]
pub(super) struct Wal {
    /// The member and cluster that the log belongs to.
    pub(super) owner: Option<(MemberId, ClusterId)>,
    pub(super) log: Log,
    /// The index after which the log has every entry.
    pub(super) continues: u64,
    /// The positions of the raft snapshots that the log records, newest last.
    pub(super) snapshots: Vec<LogPosition>,
    /// The changes to the member list, by the index of their entry.
    pub(super) changes: BTreeMap<u64, ConfChange>,
    pub(super) v2_writes: BTreeMap<u64, V2Write>,
    pub(super) is_damaged: bool,
    /// Whether the last segment has non-zero bytes after its last intact record, from damage or from a write torn by a
    /// power failure. False if reading stopped at a damaged record.
    pub(super) has_remainder: bool,
    segments: Vec<PathBuf>,
    /// The raft term in the log's latest hard state, which may be later than the term of the last entry.
    term: u64,
    vote: u64,
    /// The length of the intact records in the last segment.
    end: usize,
    checksum: u32,
}

/// A callback that receives the kind and data of each record.
type WalRecordCallback<'a> = dyn FnMut(u64, &[u8]) -> io::Result<()> + 'a;

/// The buffer size. A segment has 64 MB, so it is read and written in parts.
const BUFFER: usize = 1 << 16;

/// The size of the all-zero blocks that are skipped in the search for records after the last intact one.
const UNWRITTEN: usize = 1 << 20;

/// The kinds of records (`wal.go`).
const METADATA: u64 = 1;
const ENTRY: u64 = 2;
const STATE: u64 = 3;
const CHECKSUM: u64 = 4;
const SNAPSHOT: u64 = 5;

impl Wal {
    /// Reads all segments of a log. Returns an empty log if there are none.
    pub(super) fn read(dir: &Path) -> io::Result<Self> {
        Self::read_records(&segments(dir)?, &mut |_, _| Ok(()))
    }

    /// Reads the records that fit into the first bytes of a log.
    pub(super) fn read_head(head: &[u8]) -> Self {
        let mut wal = Self::default();
        // Reading from memory cannot fail.
        drop(wal.read_segment(head, head.len(), &mut |_, _| Ok(())));
        wal
    }

    /// Reads the log again from the segment with the entry after `applied`. Returns `None` unless damage stopped the
    /// first reading before that segment.
    pub(super) fn after_damage(&self, applied: u64) -> io::Result<Option<Self>> {
        if !self.is_damaged {
            return Ok(None);
        }

        let unread = self.log.last + 1..=applied.saturating_add(1);
        let next = self.segments.iter().rposition(|path| unread.contains(&first_index(path)));
        let Some(segments) = next.and_then(|next| self.segments.get(next..)) else {
            return Ok(None);
        };

        let rest = Self::read_records(segments, &mut |_, _| Ok(()))?;
        Ok(Some(Self { is_damaged: true, ..rest }))
    }

    /// Returns the snapshots that etcd may start from, the newest first.
    pub(super) fn committed_snapshots(&self) -> impl Iterator<Item = LogPosition> {
        let newest_first = self.snapshots.iter().rev().copied();
        newest_first.filter(|snapshot| (1..=self.log.committed).contains(&snapshot.index))
    }

    /// Whether etcd can open the log at the snapshot with this index. That needs all later entries, and a segment that
    /// begins at or before `index` (`selectWALFiles`).
    pub(super) fn opens_at(&self, index: u64) -> bool {
        self.continues <= index && self.segments.iter().any(|path| first_index(path) <= index)
    }

    /// Reads these segments, and passes each intact record to `pass_on`.
    fn read_records(segments: &[PathBuf], pass_on: &mut WalRecordCallback<'_>) -> io::Result<Self> {
        let mut wal = Self { segments: segments.to_vec(), ..Self::default() };
        for segment in segments {
            let file = File::open(segment)?;
            let size = file.metadata()?.len().try_into().map_err(io::Error::other)?;
            wal.is_damaged =
                !wal.read_segment(BufReader::with_capacity(BUFFER, file), size, pass_on)?;
            if wal.is_damaged {
                return Ok(wal);
            }
        }

        // An early end of any other segment breaks the chain of checksums.
        if let Some(last) = segments.last() {
            let (mut file, mut remainder) = (File::open(last)?, Vec::new());
            file.seek(SeekFrom::Start(wal.end.try_into().map_err(io::Error::other)?))?;

            // Zeros may be a hole, with intact records behind it.
            let (zeros, mut part) = (vec![0; UNWRITTEN], Vec::new());
            while file
                .by_ref()
                .take(UNWRITTEN.try_into().map_err(io::Error::other)?)
                .read_to_end(&mut part)?
                > 0
            {
                if !zeros.starts_with(&part) {
                    remainder.extend(&part);
                }
                part.clear();
            }

            wal.has_remainder = !remainder.is_empty();
            wal.is_damaged = wal.has_remainder && was_synced(&remainder);
        }
        Ok(wal)
    }

    /// Reads one segment, and returns whether it is intact. A write torn by a power failure is harmless: it was never
    /// acknowledged.
    fn read_segment(
        &mut self,
        mut segment: impl Read,
        size: usize,
        pass_on: &mut WalRecordCallback<'_>,
    ) -> io::Result<bool> {
        self.end = 0;
        loop {
            let mut head = [0; 8];
            if !fill(&mut segment, &mut head)? {
                return Ok(true);
            }

            let (length, padding) = lengths(head);
            // Segments are preallocated, so a zero length marks the end.
            if length == 0 {
                return Ok(true);
            }
            // From 3.5 on, etcd drops everything after such a length, as if the log had been truncated there.
            if length > size {
                return Ok(false);
            }

            let (begin, mut frame) = (self.end + head.len(), vec![0; length + padding]);
            if !fill(&mut segment, &mut frame)? {
                return Ok(true);
            }

            let record = frame.get(..length).unwrap_or_default();
            if !self.take(record) {
                return Ok(is_torn(&frame, begin));
            }

            pass_on(number(record, record::TYPE), part(record, record::DATA))?;
            self.end = begin + frame.len();
        }
    }

    /// Processes one record (kind, checksum, data). Returns false if the checksum does not match.
    fn take(&mut self, record: &[u8]) -> bool {
        let (kind, data) = (number(record, record::TYPE), part(record, record::DATA));
        let Ok(recorded) = u32::try_from(number(record, record::CRC)) else { return false };
        if kind == CHECKSUM {
            // A segment begins with the checksum of the one before.
            let is_next = self.checksum == 0 || self.checksum == recorded;
            self.checksum = recorded;
            return is_next;
        }

        if crc32c::crc32c_append(self.checksum, data) != recorded {
            return false;
        }
        self.checksum = recorded;

        match kind {
            METADATA => {
                let member = MemberId(number(data, metadata::NODE_ID));
                let cluster = ClusterId::new(number(data, metadata::CLUSTER_ID));
                self.owner = Some((member, cluster));
            }
            ENTRY => self.append(data),
            STATE => {
                self.term = number(data, hard_state::TERM);
                self.vote = number(data, hard_state::VOTE);
                self.log.committed = number(data, hard_state::COMMIT);
            }
            SNAPSHOT => {
                let index = number(data, wal_snapshot::INDEX);
                let term = number(data, wal_snapshot::TERM);
                self.snapshots.push(LogPosition { term, index });
                // This snapshot came from the leader, and the log restarts after it.
                if index > self.log.committed {
                    self.changes.clear();
                    self.continues = index;
                    let (terms, beginning) = ([(index, term)].into(), None);
                    self.log = Log { terms, last: index, committed: index, beginning };
                }
            }
            _ => {}
        }
        true
    }

    /// Appends an entry. It replaces all entries from its index on, which were never committed.
    fn append(&mut self, entry: &[u8]) {
        let (term, index) = (number(entry, entry::TERM), number(entry, entry::INDEX));
        if index <= self.continues || index - 1 > self.log.last {
            self.continues = index.saturating_sub(1);
            self.log.terms.clear();
        }

        drop_from(&mut self.log.terms, index);
        drop_from(&mut self.changes, index);
        if self.log.at(index).is_none_or(|before| before.term != term) {
            self.log.terms.insert(index, term);
        }
        self.log.last = index;

        let (kind, data) = (number(entry, entry::TYPE), part(entry, entry::DATA));
        if self.log.beginning.is_none_or(|(first, _)| index <= first) {
            let is_first_request =
                kind != ConfChange::KIND && !data.is_empty() && self.log.terms.contains_key(&1);
            self.log.beginning = is_first_request.then(|| (index, crc32c::crc32c(data)));
        }

        drop_from(&mut self.v2_writes, index);
        self.v2_writes.extend(V2Write::read(data).map(|write| (index, write)));
        let change = ConfChange::read(kind, data);
        self.changes.extend(change.map(|change| (index, change)));
    }
}

/// Removes the entries from `index` on. It checks first, because there are rarely any, and `split_off` allocates even
/// then.
fn drop_from<T>(entries: &mut BTreeMap<u64, T>, index: u64) {
    if entries.last_key_value().is_some_and(|(last, _)| *last >= index) {
        entries.split_off(&index);
    }
}

/// Fills the buffer. Returns `false` if too few bytes are left.
fn fill(segment: &mut impl Read, buffer: &mut [u8]) -> io::Result<bool> {
    match segment.read_exact(buffer) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
        read => read.map(|()| true),
    }
}

/// Returns the segments of a log, in order. Their names are fixed-width numbers, so they sort correctly.
pub(crate) fn segments(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut segments = entries(dir)?;
    segments.retain(|path| path.extension().is_some_and(|ending| ending == "wal"));
    segments.sort();
    Ok(segments)
}

/// Returns the index at which a segment begins, from its name: `SEQUENCE-INDEX.wal`.
pub(crate) fn first_index(segment: &Path) -> u64 {
    let name = segment.file_stem().and_then(|name| name.to_str()?.split_once('-'));
    name.and_then(|(_, index)| u64::from_str_radix(index, 16).ok()).unwrap_or_default()
}

/// Decodes the lengths of a record and of its padding. The padding length is in the top byte, if the highest bit is set
/// (`decodeFrameSize`).
fn lengths(head: [u8; 8]) -> (usize, usize) {
    let head = u64::from_le_bytes(head);
    let padding = if head >> 63 == 1 { head >> 56 & 7 } else { 0 };
    let number = |number| usize::try_from(number).unwrap_or(usize::MAX);
    (number(head & 0x00ff_ffff_ffff_ffff), number(padding))
}

/// Whether a power failure tore this record. Disks write whole sectors, so an all-zero sector was never
/// written (`isTornEntry`).
fn is_torn(frame: &[u8], begin: usize) -> bool {
    const SECTOR: usize = 512;
    let (first, rest) = frame.split_at((SECTOR - begin % SECTOR).min(frame.len()));
    let mut sectors = rest.chunks(SECTOR).chain([first]);
    sectors.any(|sector| sector.iter().all(|byte| *byte == 0))
}

/// Whether the records after an unreadable one prove that it had reached the disk. Then it is damage, however much it
/// looks like a torn write or the end of the log.
///
/// etcd writes entries, then its state, and syncs before it writes more (`WAL.Save`). So the proof is an entry, a state
/// and any third record whose checksums continue each other.
fn was_synced(remainder: &[u8]) -> bool {
    let is_proof = |mut rest: &[u8]| {
        let mut next = || {
            let (head, frame) = rest.split_first_chunk()?;
            let (length, padding) = lengths(*head);
            rest = frame.get(length..)?.get(padding..)?;
            frame.get(..length)
        };

        let entry = next().filter(|record| number(record, record::TYPE) == ENTRY)?;
        let state = next().filter(|record| number(record, record::TYPE) == STATE)?;
        let mut wal =
            Wal { checksum: number(entry, record::CRC).try_into().ok()?, ..Wal::default() };
        Some(wal.take(state) && wal.take(next()?))
    };

    // Records begin at multiples of eight bytes.
    (0..remainder.len()).step_by(8).any(|at| remainder.get(at..).and_then(is_proof) == Some(true))
}
