//! The files of a data directory with the digests of their blocks, and the changes that bring a copy up to date.

use std::collections::BTreeMap;

use crate::base::text::sha256;
use crate::live::drivers::ssh::transfer::batch::{BLOCK, BlockBatch};

/// The known files and block digests of a data directory. File names are relative to `member/`.
#[derive(Debug, Default)]
pub(super) struct DirectoryDigests {
    files: BTreeMap<String, FileDigests>,
    /// The digest of the last listing, or empty before the first one.
    listing: String,
    /// The digest of a block of zeros.
    zero: Option<u128>,
}

#[derive(Debug, Default)]
struct FileDigests {
    size: u64,
    /// The time of the last change, as the host prints it. `None` if it is so recent that a later write could get the
    /// same time.
    changed: Option<String>,
    /// The known digests, by block number.
    digests: BTreeMap<u64, u128>,
}

/// The program that writes to a listed directory. This decides whether a very recent change time can be trusted.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum DirectoryWriter {
    /// etcd may write at any moment.
    Etcd,
    /// The transfer never writes during a listing, because the listing holds the host's lock.
    Transfer,
}

/// The changes that make a copy equal to its source.
#[derive(Debug, Default, PartialEq)]
pub(super) struct CopyDelta {
    pub removed: Vec<String>,
    /// The files that are missing or have the wrong size, each with its correct size.
    pub resized: Vec<(String, u64)>,
    pub batches: Vec<BlockBatch>,
}

impl DirectoryDigests {
    /// Updates the files from a host's listing, and forgets the digests of each file that may have changed.
    pub(super) fn list(&mut self, lines: &[String], writer: DirectoryWriter) {
        let seconds = |time: &str| time.split('.').next()?.parse::<u64>().ok();
        let now = lines.iter().find_map(|line| seconds(line.strip_prefix("time ")?));

        let (mut before, mut listing) = (std::mem::take(&mut self.files), String::new());
        for line in lines {
            let Some([size, time, name]) = file_fields(line) else { continue };
            listing.extend([line, "\n"]);

            // Some file systems count whole seconds.
            let has_settled = seconds(time).zip(now).is_some_and(|(then, now)| then + 2 <= now);
            let changed =
                (has_settled || writer == DirectoryWriter::Transfer).then(|| time.to_owned());
            let size = size.parse().unwrap_or_default();
            let same = |old: &FileDigests| old.size == size && old.changed.as_deref() == Some(time);
            let digests = before.remove(name).filter(same).map(|old| old.digests);
            let file = FileDigests { size, changed, digests: digests.unwrap_or_default() };
            self.files.insert(name.to_owned(), file);
        }

        self.listing = sha256(listing.as_bytes());
    }

    /// Stores the digests that a host has printed for these batches. An incomplete answer is ignored, because its
    /// digests cannot be matched to blocks.
    pub(super) fn add_digests(&mut self, batches: &[BlockBatch], lines: &[String]) {
        for line in lines {
            let mut words = line.split_whitespace();
            let parse = |word| u128::from_str_radix(word, 16).ok();
            let batch = match (words.next(), words.next()) {
                (Some("zero"), Some(digest)) => {
                    self.zero = parse(digest);
                    continue;
                }
                (Some("batch"), Some(number)) => number.parse::<usize>().ok(),
                _ => None,
            };

            // Each digest is followed by the name of a scratch file.
            let digests: Vec<_> = words.step_by(2).filter_map(parse).collect();
            if let Some(batch) = batch.and_then(|number| batches.get(number))
                && let Some(file) = self.files.get_mut(&batch.name)
                && digests.len() == batch.blocks().count()
            {
                file.digests.extend(batch.blocks().zip(digests));
            }
        }
    }

    /// Returns the blocks whose digests are not known yet.
    pub(super) fn unknown(&self) -> Vec<BlockBatch> {
        let mut batches = Vec::new();
        for (name, file) in &self.files {
            for number in file.blocks().filter(|number| !file.digests.contains_key(number)) {
                BlockBatch::add(&mut batches, name, number, file.size);
            }
        }
        batches
    }

    /// Computes the changes that make `copy` equal to this directory. Resizing fills a file with zeros, so most of a
    /// new WAL segment need not be sent.
    pub(super) fn delta(&self, copy: &Self) -> CopyDelta {
        let removed = copy.files.keys().filter(|name| !self.files.contains_key(*name));
        let mut delta = CopyDelta { removed: removed.cloned().collect(), ..CopyDelta::default() };
        for (name, file) in &self.files {
            let theirs = copy.files.get(name);
            if theirs.is_none_or(|theirs| theirs.size != file.size) {
                delta.resized.push((name.clone(), file.size));
            }

            for number in file.blocks() {
                let has = match theirs.filter(|theirs| number * BLOCK < theirs.size) {
                    Some(theirs) => theirs.digests.get(&number),
                    None => self.zero.as_ref(),
                };
                if has.is_none() || has != file.digests.get(&number) {
                    BlockBatch::add(&mut delta.batches, name, number, file.size);
                }
            }
        }

        delta
    }

    /// Forgets the digest of each block that a delta touches.
    pub(super) fn forget(&mut self, delta: &CopyDelta) {
        self.files.retain(|name, _| !delta.removed.contains(name));
        for (name, size) in &delta.resized {
            let file = self.files.entry(name.clone()).or_default();
            let whole = file.size.min(*size) / BLOCK;
            file.digests.retain(|number, _| *number < whole);
            file.size = *size;
        }

        for batch in &delta.batches {
            let Some(file) = self.files.get_mut(&batch.name) else { continue };
            for number in batch.blocks() {
                file.digests.remove(&number);
            }
        }
    }

    /// Updates the files from the listing after a delta was written. Only those writes have changed the times, so the
    /// other digests stay valid.
    pub(super) fn list_after_writing(&mut self, lines: &[String]) {
        for [_, time, name] in lines.iter().filter_map(|line| file_fields(line)) {
            if let Some(file) = self.files.get_mut(name) {
                file.changed = Some(time.to_owned());
            }
        }
        self.list(lines, DirectoryWriter::Transfer);
    }

    /// The first file that is not known to be the same in both directories.
    pub(super) fn first_difference<'a>(&'a self, other: &'a Self) -> Option<&'a str> {
        let is_same = |name: &String| {
            self.files.get(name).zip(other.files.get(name)).is_some_and(|(one, other)| {
                let is_known = one.blocks().all(|number| one.digests.contains_key(&number));
                is_known && one.size == other.size && one.digests == other.digests
            })
        };
        self.files.keys().chain(other.files.keys()).find(|name| !is_same(name)).map(String::as_str)
    }

    pub(super) fn size(&self) -> u64 {
        self.files.values().map(|file| file.size).sum()
    }

    /// The digest of the listing. A script compares it with the directory before it relies on these files.
    pub(super) fn listing(&self) -> &str {
        &self.listing
    }
}

impl FileDigests {
    fn blocks(&self) -> std::ops::Range<u64> {
        0..self.size.div_ceil(BLOCK)
    }
}

/// The size, time and name in a line of a listing. The name may have spaces.
fn file_fields(line: &str) -> Option<[&str; 3]> {
    let mut fields = line.strip_prefix("file ")?.splitn(3, ' ');
    Some([fields.next()?, fields.next()?, fields.next()?])
}

#[cfg(test)]
mod tests;
