//! Sums keys by prefix, and chooses the prefixes that are worth showing.
//!
//! `/registry/events/default/web.17a` counts for `/registry/`, `/registry/events/` and `/registry/events/default/`.
//! Keys such as `/jobs/UUID/state` have a prefix each, which would fill the memory. So light prefixes are dropped
//! whenever there are too many. Heavy ones are still found then, but their sums may be short, and are counted again.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::model::evidence::keyspace::{NamedUsage, SpaceUsage, password_in};

/// The maximum number of prefixes in memory. Only `MOST_LISTED` of them are reported.
const MOST_HELD: usize = 20_000;
const MOST_LISTED: usize = 200;

/// The maximum length of a prefix in segments. `LONGEST` is the limit in bytes.
const DEEPEST: usize = 8;
const LONGEST: usize = 200;

/// The approximate bytes that etcd stores for a revision besides its key and value. This lets many tiny keys count as
/// heavy.
const OVERHEAD: u64 = 50;

#[derive(Default)]
pub(super) struct PrefixTree {
    root: PrefixNode,
    held: usize,
    growth: PrefixTreeMode,
}

#[derive(Default, PartialEq)]
enum PrefixTreeMode {
    /// Every prefix that was seen is in the tree.
    #[default]
    Complete,
    /// The prefixes that take the least space were dropped to save memory, so the remaining sums may be too low.
    Pruned,
    /// The prefixes were chosen by an earlier pass, and no other is added.
    Fixed,
}

#[derive(Default)]
struct PrefixNode {
    usage: SpaceUsage,
    /// The longer prefixes, by the segment that each adds.
    children: BTreeMap<Box<[u8]>, Self>,
}

impl PrefixTree {
    pub(super) fn add(&mut self, key: &[u8], usage: SpaceUsage) {
        let mut node = &mut self.root;
        node.usage += usage;

        for segment in segments(key) {
            if !node.children.contains_key(segment) && self.growth != PrefixTreeMode::Fixed {
                node.children.insert(segment.into(), PrefixNode::default());
                self.held += 1;
            }
            let Some(child) = node.children.get_mut(segment) else { break };
            child.usage += usage;
            node = child;
        }

        if self.held > MOST_HELD {
            self.keep_heaviest(MOST_HELD / 2);
            self.growth = PrefixTreeMode::Pruned;
        }
    }

    pub(super) const fn total(&self) -> SpaceUsage {
        self.root.usage
    }

    pub(super) fn is_exact(&self) -> bool {
        self.growth != PrefixTreeMode::Pruned
    }

    /// Keeps only the prefixes to report, and resets their sums for a second pass.
    pub(super) fn into_chosen(mut self) -> Self {
        self.keep_heaviest(MOST_LISTED);
        self.root.clear();
        Self { growth: PrefixTreeMode::Fixed, ..self }
    }

    /// Returns the prefixes to report, sorted by name.
    pub(super) fn heaviest(&self) -> Vec<NamedUsage> {
        let mut all = Vec::new();
        self.root.list(&[], &mut all);

        // The sort is stable, so a prefix stays before the longer ones of the same weight.
        all.sort_by_key(|(_, usage)| Reverse(weight(*usage)));
        all.truncate(MOST_LISTED);
        all.sort_by(|(one, _), (other, _)| one.cmp(other));
        all.iter().map(|(prefix, usage)| NamedUsage::new(prefix, *usage)).collect()
    }

    /// Keeps up to `count` prefixes, those that take the most space. A prefix takes at least as much as any that
    /// extends it, so the tree stays connected.
    fn keep_heaviest(&mut self, count: usize) {
        let mut weights = Vec::new();
        self.root.weigh(&mut weights);
        weights.sort_unstable_by_key(|weight| Reverse(*weight));
        if let Some(too_light) = weights.get(count) {
            self.held = self.root.keep_above(*too_light);
        }
    }
}

impl PrefixNode {
    fn list(&self, prefix: &[u8], all: &mut Vec<(Vec<u8>, SpaceUsage)>) {
        for (segment, child) in &self.children {
            let longer = [prefix, segment].concat();
            all.push((longer.clone(), child.usage));
            child.list(&longer, all);
        }
    }

    fn weigh(&self, weights: &mut Vec<u64>) {
        for child in self.children.values() {
            weights.push(weight(child.usage));
            child.weigh(weights);
        }
    }

    /// Drops the prefixes that weigh at most `too_light`, and returns how many are left below this one.
    fn keep_above(&mut self, too_light: u64) -> usize {
        self.children.retain(|_, child| weight(child.usage) > too_light);
        self.children.values_mut().map(|child| 1 + child.keep_above(too_light)).sum()
    }

    fn clear(&mut self) {
        self.usage = SpaceUsage::default();
        self.children.values_mut().for_each(Self::clear);
    }
}

const fn weight(usage: SpaceUsage) -> u64 {
    usage.bytes() + OVERHEAD * (usage.keys + usage.history_revisions)
}

/// Splits a key into the segments of its prefixes.
///
/// Where a segment ends depends only on the bytes up to there, so that all keys with a prefix count for it. No prefix
/// reaches into a password, because a partial password could not be recognized.
fn segments(key: &[u8]) -> impl Iterator<Item = &[u8]> {
    let end = password_in(key).map_or(LONGEST, |password| password.start.min(LONGEST));
    let key = key.get(..end).unwrap_or(key);

    // In a key that is no path, such as `session:42`, other punctuation ends the first part too.
    let separators: &[u8] = if key.starts_with(b"/") { b"/" } else { b"/:.-_|#" };
    let is_separator = |byte: &u8| separators.contains(byte);
    let first = key.iter().skip(1).position(is_separator).map(|at| at + 2);
    let (first, rest) = key.split_at(first.unwrap_or_default());

    let parts = [first].into_iter().filter(|first| !first.is_empty());
    let folders = rest.split_inclusive(|byte| *byte == b'/').filter(|part| part.ends_with(b"/"));
    parts.chain(folders).take(DEEPEST)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sums(keys: &[(String, u64)]) -> Vec<(String, u64)> {
        let count = |mut tree: PrefixTree| {
            for (key, live_bytes) in keys {
                tree.add(
                    key.as_bytes(),
                    SpaceUsage { keys: 1, live_bytes: *live_bytes, ..SpaceUsage::default() },
                );
            }
            assert!(tree.held <= MOST_HELD);
            tree
        };
        let mut tree = count(PrefixTree::default());
        if !tree.is_exact() {
            tree = count(tree.into_chosen());
        }
        let listed = tree.heaviest().into_iter();
        let sums: Vec<_> = listed.map(|it| (it.name.as_str().to_owned(), it.usage.keys)).collect();
        for (prefix, counted) in &sums {
            let all = keys.iter().filter(|(key, _)| key.starts_with(prefix)).count();
            assert_eq!(usize::try_from(*counted), Ok(all), "{prefix}");
        }
        sums
    }

    #[test]
    fn a_prefix_counts_every_key_that_begins_with_it() {
        let keys = [
            "/a/b/1",
            "/a/b/",
            "/a/c",
            "/a//x",
            "//a",
            "job:1",
            "job:2/x",
            "kube-a/b-c/d",
            "k",
            "key01",
        ];
        let sums = sums(&keys.map(|key| (key.to_owned(), 1)));
        let prefixes: Vec<_> = sums.iter().map(|(prefix, _)| prefix.as_str()).collect();
        let expected =
            ["//", "/a/", "/a//", "/a/b/", "job:", "job:2/", "kube-", "kube-a/", "kube-a/b-c/"];
        assert_eq!(prefixes, expected);
    }

    #[test]
    fn no_prefix_ends_inside_a_password() {
        let sums = sums(&[("/db/pg://app:pass/word@h/x".to_owned(), 1)]);
        assert_eq!(sums.last().unwrap().0, "/db/pg://");
    }

    #[test]
    fn a_heavy_prefix_is_found_among_too_many_light_ones() {
        let key = |n: u64| match n {
            7 | 30_000.. if n.is_multiple_of(7) => (format!("/jobs/heavy/{n}"), 100),
            _ => (format!("/jobs/{n}/state"), 100),
        };
        let sums = sums(&(0..60_000).map(key).collect::<Vec<_>>());
        assert!(sums.contains(&("/jobs/".to_owned(), 60_000)), "{sums:?}");
        assert!(sums.contains(&("/jobs/heavy/".to_owned(), 4287)), "{sums:?}");
    }
}
