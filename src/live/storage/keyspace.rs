//! Measures the space usage of a database, by key and prefix.
//!
//! The bucket `key` has an entry for each revision of each key, in the order of the revisions. It is read backwards, so
//! the first entry of a key is its current value, and all others are history. No name is kept for each key, only a
//! hash: memory grows by some 50 bytes for each key, however large the database is.

mod prefixes;

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::collections::hash_map::Entry;
use std::fs::File;
use std::hash::{DefaultHasher, Hasher as _};
use std::io;
use std::num::NonZeroU32;

use super::backup_contents::{compacted_revision, revision};
use super::bbolt::BoltDatabase;
use super::field_numbers::{key_value, lease};
use super::protobuf::{fields, number};
use crate::model::evidence::default_ids::is_unconfigured;
use crate::model::evidence::keyspace::{Keyspace, NamedUsage, SpaceUsage};

use prefixes::PrefixTree;

/// The length of the lists of the largest and the most rewritten keys.
const LISTED_KEYS: usize = 10;

/// Measures the space usage of a snapshot. `progress` receives the number of bytes counted so far.
pub(crate) fn read_keyspace(file: &File, mut progress: impl FnMut(u64)) -> io::Result<Keyspace> {
    let database = BoltDatabase::from_file(file)?;
    let mut count = KeyspaceTotals::of(&database, PrefixTree::default(), &mut progress)?;
    if !count.prefixes.is_exact() {
        let chosen = count.into_chosen_prefixes();
        count = KeyspaceTotals::of(&database, chosen, &mut progress)?;
    }

    let (mut leases, mut leases_without_keys) = (0, 0);
    let mut used = count.used;
    used += database.visit(b"lease", |_, lease| {
        leases += 1;
        leases_without_keys +=
            u64::from(!count.leases_with_keys.contains(&number(lease, lease::ID)));
    })?;
    for bucket in database.bucket_names().iter().filter(|name| *name != b"key" && *name != b"lease")
    {
        used += database.visit(bucket, |_, _| {})?;
    }

    Ok(Keyspace {
        revision: revision(&database),
        compacted_revision: compacted_revision(&database),
        file_bytes: database.size(),
        free_bytes: database.size().saturating_sub(used),
        total: count.prefixes.total(),
        prefixes: count.prefixes.heaviest(),
        largest_keys: count.largest.named(),
        most_rewritten_keys: count.most_rewritten.named(),
        leases,
        leases_without_keys,
        ..Keyspace::default()
    })
}

/// Counts the keys that exist. Up to 3.5, `etcdutl snapshot status` counts all their revisions instead.
pub(crate) fn count_keys(file: &File) -> io::Result<u64> {
    keys_in(&BoltDatabase::from_file(file)?)
}

/// Counts the keys of an unconfigured etcd, so that the operator can tell whether anyone has used it.
pub(super) fn keys_if_unconfigured(database: &BoltDatabase) -> Option<u64> {
    if is_unconfigured(&database.members()) { keys_in(database).ok() } else { None }
}

fn keys_in(database: &BoltDatabase) -> io::Result<u64> {
    let (mut seen, mut keys) = (ByHash::default(), 0);
    database.visit(b"key", |revision, entry| {
        let Some(entry) = KeyRevision::new(revision, entry) else { return };
        seen.entry(entry.key_hash()).or_insert_with(|| keys += u64::from(!entry.is_deletion));
    })?;
    Ok(keys)
}

/// An entry of the bucket `key`: `KeyValue` in etcd's `kv.proto`.
struct KeyRevision<'a> {
    key: &'a [u8],
    /// The combined size of the key and the value.
    bytes: u64,
    lease: Option<u64>,
    is_deletion: bool,
}

impl<'a> KeyRevision<'a> {
    /// Parses an entry. Returns `None` for the empty entry with which a restore raises the revision. No real key is
    /// empty.
    fn new(revision: &[u8], entry: &'a [u8]) -> Option<Self> {
        let (mut key, mut value, mut lease): (&[u8], &[u8], _) = Default::default();
        for (field, number, part) in fields(entry) {
            match field {
                key_value::KEY => key = part,
                key_value::VALUE => value = part,
                key_value::LEASE => lease = Some(number).filter(|lease| *lease != 0),
                _ => {}
            }
        }

        (!key.is_empty()).then(|| Self {
            key,
            bytes: (key.len() + value.len()).try_into().unwrap_or_default(),
            lease,
            // The revision has 17 bytes, and a tombstone has a mark after them.
            is_deletion: revision.get(17) == Some(&b't'),
        })
    }

    /// Returns a 64-bit hash of the key. Among ten million keys, two have the same hash in one of 370,000 databases.
    fn key_hash(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        hasher.write(self.key);
        hasher.finish()
    }
}

#[expect(clippy::disallowed_types, reason = "it is never iterated")]
type KeyHashShard<V> = std::collections::HashMap<u64, V>;

/// A map from key hashes to values, split into 32 tables. A single table would need 50% more memory while it grows.
#[derive(Default)]
struct ByHash<V>([KeyHashShard<V>; 32]);

impl<V> ByHash<V> {
    #[expect(clippy::indexing_slicing, reason = "the index is a remainder")]
    fn entry(&mut self, hash: u64) -> Entry<'_, u64, V> {
        let [low, ..] = hash.to_le_bytes();
        let index = usize::from(low) % self.0.len();
        self.0[index].entry(hash)
    }
}

/// The totals of one pass over all revisions.
#[derive(Default)]
struct KeyspaceTotals {
    keys: ByHash<KeyCount>,
    prefixes: PrefixTree,
    largest: Ranking,
    most_rewritten: Ranking,
    leases_with_keys: BTreeSet<u64>,
    /// The size of the pages of the `key` bucket, in bytes.
    used: u64,
}

/// A compact form of [`SpaceUsage`] for one key. A value is smaller than 4 GiB, so its size fits into 32 bits.
#[derive(Clone, Copy, Default)]
struct KeyCount {
    /// The size of the key and its current value, or `None` for a deleted key.
    live_bytes: Option<NonZeroU32>,
    has_lease: bool,
    history_revisions: u32,
    history_bytes: u64,
}

impl KeyspaceTotals {
    fn of(
        database: &BoltDatabase,
        prefixes: PrefixTree,
        progress: &mut impl FnMut(u64),
    ) -> io::Result<Self> {
        let mut count = Self { prefixes, ..Self::default() };
        count.used = database.visit(b"key", |revision, entry| {
            let Some(revision) = KeyRevision::new(revision, entry) else { return };
            count.add(&revision);
            progress(count.prefixes.total().bytes());
        })?;
        Ok(count)
    }

    fn add(&mut self, revision: &KeyRevision<'_>) {
        let KeyRevision { key, bytes, lease, is_deletion } = *revision;
        let mut is_live = false;
        let of_key = self.keys.entry(revision.key_hash()).or_insert_with(|| {
            is_live = !is_deletion;
            let size = NonZeroU32::new(bytes.try_into().unwrap_or(u32::MAX));
            let live_bytes = if is_live { size } else { None };
            KeyCount { live_bytes, has_lease: lease.is_some(), ..KeyCount::default() }
        });

        if is_live {
            self.leases_with_keys.extend(lease);
            self.prefixes.add(key, of_key.usage());
        } else {
            of_key.history_revisions = of_key.history_revisions.saturating_add(1);
            of_key.history_bytes += bytes;
            let usage =
                SpaceUsage { history_revisions: 1, history_bytes: bytes, ..SpaceUsage::default() };
            self.prefixes.add(key, usage);
        }

        let usage = of_key.usage();
        self.largest.offer(usage.live_bytes, key, usage);
        self.most_rewritten.offer(usage.history_revisions, key, usage);
    }

    /// Frees the memory of this pass, and keeps only the prefixes to count in the next.
    fn into_chosen_prefixes(self) -> PrefixTree {
        self.prefixes.into_chosen()
    }
}

impl KeyCount {
    fn usage(self) -> SpaceUsage {
        SpaceUsage {
            keys: self.live_bytes.is_some().into(),
            live_bytes: self.live_bytes.map_or(0, NonZeroU32::get).into(),
            history_revisions: self.history_revisions.into(),
            history_bytes: self.history_bytes,
            keys_with_lease: self.has_lease.into(),
        }
    }
}

/// The top keys by one measure, such as size or number of old revisions, in descending order.
#[derive(Default)]
struct Ranking(Vec<Ranked>);

struct Ranked {
    score: u64,
    key: Vec<u8>,
    usage: SpaceUsage,
}

impl Ranking {
    /// Adds a key to the ranking, or updates it, if its score is high enough. A key's score must never fall between
    /// calls.
    fn offer(&mut self, score: u64, key: &[u8], usage: SpaceUsage) {
        let lowest = self.0.get(LISTED_KEYS - 1).map_or(1, |last| last.score);
        if score < lowest {
            return;
        }

        let is_full = self.0.len() == LISTED_KEYS;
        match self.0.iter_mut().find(|ranked| ranked.key == key) {
            Some(ranked) => (ranked.score, ranked.usage) = (score, usage),
            None if score == lowest && is_full => return,
            None => self.0.push(Ranked { score, key: key.to_vec(), usage }),
        }

        self.0.sort_by_key(|ranked| Reverse(ranked.score));
        self.0.truncate(LISTED_KEYS);
    }

    fn named(&self) -> Vec<NamedUsage> {
        self.0.iter().map(|ranked| NamedUsage::new(&ranked.key, ranked.usage)).collect()
    }
}
