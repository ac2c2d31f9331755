//! Blocks that a host reads or writes for one request.

use std::fmt;
use std::ops::Range;

/// The size in bytes of the blocks that are compared. It is small because etcd writes to free pages all over its
/// database, so large blocks would all differ.
pub(super) const BLOCK: u64 = 32 << 10;

/// The size limit of a batch. A host keeps a batch in memory to hash it, and waits at most two minutes to receive it.
const MAX_BYTES: u64 = 256 * BLOCK;

/// Some blocks of one file. It is displayed as `OFFSET:LENGTH,OFFSET:LENGTH NAME`.
#[derive(Debug, PartialEq)]
pub(super) struct BlockBatch {
    pub name: String,
    /// The byte ranges of the blocks in the file. Adjacent blocks share a range.
    ranges: Vec<Range<u64>>,
}

impl BlockBatch {
    /// Adds block `number` of a file of `size` bytes to the last batch, or starts a new batch.
    pub(super) fn add(batches: &mut Vec<Self>, name: &str, number: u64, size: u64) {
        let block = number * BLOCK..size.min((number + 1) * BLOCK);
        let open = batches.last_mut().filter(|last| last.name == name && last.size() < MAX_BYTES);
        let Some(Self { ranges, .. }) = open else {
            return batches.push(Self { name: name.to_owned(), ranges: Vec::from([block]) });
        };
        match ranges.last_mut() {
            Some(last) if last.end == block.start => last.end = block.end,
            _ => ranges.push(block),
        }
    }

    /// Returns the numbers of the batch's blocks within the file.
    pub(super) fn blocks(&self) -> impl Iterator<Item = u64> {
        self.ranges.iter().flat_map(|range| range.start / BLOCK..range.end.div_ceil(BLOCK))
    }

    pub(super) fn size(&self) -> u64 {
        self.ranges.iter().map(|range| range.end - range.start).sum()
    }

    pub(super) fn total(batches: &[Self]) -> u64 {
        batches.iter().map(Self::size).sum()
    }
}

impl fmt::Display for BlockBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ranges =
            self.ranges.iter().map(|range| format!("{}:{}", range.start, range.end - range.start));
        write!(f, "{} {}", ranges.collect::<Vec<_>>().join(","), self.name)
    }
}
