//! Whether etcd can open a database.
//!
//! etcd keeps no list of free pages on Linux. So at each start, bbolt walks all trees to find them, and panics at the
//! first inconsistency (`freepages` in `db.go`, and `tx_check.go`). etcd then decodes every revision (`restoreChunk`).

use std::collections::BTreeSet;
use std::mem;
use std::rc::Rc;

use super::{BoltDatabase, BoltPage, HEAD};
use crate::live::storage::protobuf;

/// The types of a page. A page has exactly one.
const BRANCH: u64 = 0x01;
const LEAF: u64 = 0x02;
const FREE_LIST: u64 = 0x10;

/// The kind of entries in the leaves of a tree. etcd nests no buckets.
#[derive(Clone, Copy, PartialEq)]
enum LeafContent {
    Buckets,
    Revisions,
    Other,
}

/// The constraints that a parent puts on a page: its kind of content, and keys in the range `from..until`.
struct ExpectedPage {
    content: LeafContent,
    from: Option<Rc<[u8]>>,
    until: Option<Rc<[u8]>>,
}

impl BoltDatabase {
    /// Whether every page is used once, and has the id, the type and the keys that its parent expects.
    ///
    /// Each page is read once: level by level, and each level in the order of the file, so a disk can read ahead.
    pub(in crate::live::storage) fn is_whole(&self) -> bool {
        self.check_trees().is_some()
    }

    fn check_trees(&self) -> Option<()> {
        let mut taken = BTreeSet::from([0, 1]);
        if let Some(number) = self.free_list {
            let list = self
                .take(number, &mut taken)
                .filter(|page| page.number(8, 2) == Some(FREE_LIST))?;
            // A count that does not fit into the header takes the place of the first entry.
            let count = list.number(10, 2)?;
            let (count, first) =
                if count == 0xffff { (list.number(HEAD, 8)?, HEAD + 8) } else { (count, HEAD) };
            for (_, at) in (0..count).zip((first..).step_by(8)) {
                taken.insert(list.number(at, 8)?).then_some(())?;
            }
        }

        let mut level = vec![(self.root, ExpectedPage::root(LeafContent::Buckets))];
        while !level.is_empty() {
            level.sort_unstable_by_key(|(number, _)| *number);
            for (number, expected) in mem::take(&mut level) {
                expected.check(&self.take(number, &mut taken)?, &mut level)?;
            }
        }
        Some(())
    }

    /// Reads a page and adds it to `taken`. Returns `None` if it has the wrong id or overlaps a taken page, which also
    /// ends a cycle.
    fn take(&self, number: u64, taken: &mut BTreeSet<u64>) -> Option<BoltPage> {
        let page = self.page(number).filter(|page| page.number(0, 8) == Some(number))?;
        (number..=number + page.number(12, 4)?).all(|part| taken.insert(part)).then_some(page)
    }
}

impl ExpectedPage {
    const fn root(content: LeafContent) -> Self {
        Self { content, from: None, until: None }
    }

    /// Checks a page, and adds the pages that it points to to `below`. Returns `None` if the page is damaged.
    fn check(self, page: &BoltPage, below: &mut Vec<(u64, Self)>) -> Option<()> {
        let entries = page.entry_list();
        let keys = || entries.iter().map(|(key, _)| *key);
        let is_in_order = keys().chain(self.until.as_deref()).is_sorted_by(|key, next| key < next)
            && keys().next().is_none_or(|key| !key.is_empty() && self.from.as_deref() <= Some(key));
        if !is_in_order || page.number(10, 2) != entries.len().try_into().ok() {
            return None;
        }

        if page.number(8, 2)? == BRANCH && !entries.is_empty() {
            let mut until = self.until;
            for (key, child) in entries.into_iter().rev() {
                let from = Some(Rc::from(key));
                let until = mem::replace(&mut until, from.clone());
                below.push((page.number(child.start, 8)?, Self { from, until, ..self }));
            }
            return Some(());
        }

        if page.number(8, 2)? != LEAF {
            return None;
        }
        for ((key, place), at) in entries.into_iter().zip((HEAD..).step_by(16)) {
            let value = page.bytes.get(place.clone())?;
            let is_bucket = page.number(at, 4)? & 1 == 1;
            match (self.content, is_bucket) {
                (LeafContent::Buckets, true) => {
                    let bucket = Self::root(if key == b"key" {
                        LeafContent::Revisions
                    } else {
                        LeafContent::Other
                    });
                    let inline = BoltPage { offset: 0, bytes: value.get(HEAD..)?.to_vec() };
                    match page.number(place.start, 8)? {
                        0 if inline.is_leaf() => bucket.check(&inline, below)?,
                        0 => return None,
                        root => below.push((root, bucket)),
                    }
                }
                // A revision is two numbers of 8 bytes, with `_` between them.
                (LeafContent::Revisions, false) if key.len() >= 17 && protobuf::is_whole(value) => {
                }
                (LeafContent::Other, false) => {}
                _ => return None,
            }
        }
        Some(())
    }
}
