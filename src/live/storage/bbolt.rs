//! Minimal access to etcd's bbolt database: only what a recovery and a count of the keys need.
//!
//! The file is a sequence of pages. The first two are meta pages, which point to the tree of buckets. They
//! are written alternately, so one is always intact. Each bucket is a tree too, and a small one is stored
//! inline in its entry (`page.go`, `bucket.go`, `db.go`).

mod check;

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use super::{first_bytes, member_list};
use crate::model::cluster::survey::ListedMember;

/// A database with a valid meta page.
#[derive(Debug)]
pub(super) struct BoltDatabase {
    file: File,
    pub page_size: u64,
    pages: u64,
    /// The page where the tree of buckets begins.
    root: u64,
    /// The page that lists the free pages, if there is one. etcd writes none on Linux, but bbolt's own tools do.
    free_list: Option<u64>,
    /// The transaction id. The meta page with the higher id is the current one.
    transaction: u64,
}

/// A page, and where it begins in the file.
#[derive(Debug)]
struct BoltPage {
    offset: u64,
    bytes: Vec<u8>,
}

/// Selects the leaf page to find in a tree.
#[derive(Clone, Copy, Debug)]
enum LeafSelector<'a> {
    /// The leaf that would hold this key.
    Key(&'a [u8]),
    Last,
}

/// The size of a page header, and of the bucket header before an inline page.
const HEAD: usize = 16;

/// The maximum depth to which a tree is followed. No valid tree is deeper, and a damaged one may have cycles.
const DEPTH: usize = 32;

/// Where a meta page may be. The offset of the second one is the page size, which depends on the machine.
const META_OFFSETS: [u64; 6] = [0, 1 << 12, 1 << 13, 1 << 14, 1 << 15, 1 << 16];

/// The magic number at the start of a meta page.
const MAGIC: u32 = 0xed0c_daed;

impl BoltDatabase {
    /// Whether a file begins like a database.
    pub(super) fn has_magic(path: &Path) -> io::Result<bool> {
        Ok(Self::begins(&first_bytes(File::open(path)?, 64)?))
    }

    /// Whether these are the first bytes of a database.
    pub(super) fn begins(start: &[u8]) -> bool {
        start.get(HEAD..).is_some_and(|meta| meta.starts_with(&MAGIC.to_le_bytes()))
    }

    /// Returns the size that the meta pages among the first bytes of a database declare.
    pub(super) fn declared_size(start: &[u8]) -> u64 {
        let pages = META_OFFSETS.into_iter().filter_map(|offset| {
            let bytes = start.get(offset.try_into().ok()?..)?.get(..HEAD + 64)?.to_vec();
            Some(BoltPage { offset, bytes }).filter(BoltPage::is_meta)
        });
        pages.filter_map(|page| page.declared_size()).max().unwrap_or_default()
    }

    /// Opens a database. Fails if it is truncated or both meta pages are damaged.
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        Self::from_file(&File::open(path)?)
    }

    pub(super) fn from_file(file: &File) -> io::Result<Self> {
        let found = META_OFFSETS.map(|offset| Self::read_meta(file.try_clone()?, offset));
        let whole = found.into_iter().collect::<io::Result<Vec<_>>>()?.into_iter().flatten();

        let broken = || io::Error::new(io::ErrorKind::InvalidData, "it is truncated or damaged");
        whole.max_by_key(|database| database.transaction).ok_or_else(broken)
    }

    /// Reads one of the first two pages (`meta` in bbolt).
    fn read_meta(file: File, offset: u64) -> io::Result<Option<Self>> {
        let length = file.metadata()?.len();
        let mut bytes = vec![0; HEAD + 64];
        if offset + 80 > length {
            return Ok(None);
        }

        file.read_exact_at(&mut bytes, offset)?;
        let page = BoltPage { offset, bytes };
        let number = |at, length| page.number(HEAD + at, length).unwrap_or_default();
        let (page_size, root, pages, transaction) =
            (number(8, 4), number(16, 8), number(40, 8), number(48, 8));

        let is_whole = page.is_meta() && page.declared_size().is_some_and(|end| end <= length);
        let free_list = Some(number(32, 8)).filter(|page| *page != u64::MAX);
        Ok(is_whole.then_some(Self { file, page_size, pages, root, free_list, transaction }))
    }

    /// Visits each key of a bucket with its value, the last key first. Returns the size of the bucket's pages.
    pub(super) fn visit(&self, bucket: &[u8], visit: impl FnMut(&[u8], &[u8])) -> io::Result<u64> {
        let buckets = self.leaf(self.root, LeafSelector::Key(bucket)).ok_or_else(damaged)?;
        let Some(value) = buckets.value(bucket) else { return Ok(0) };
        self.visit_tree(self.bucket_root(&buckets, value).ok_or_else(damaged)?, visit)
    }

    fn visit_tree(
        &self,
        mut page: BoltPage,
        mut visit: impl FnMut(&[u8], &[u8]),
    ) -> io::Result<u64> {
        let (mut waiting, mut size) = (Vec::new(), 0);
        loop {
            size += u64::try_from(page.bytes.len()).unwrap_or_default();
            // A damaged tree may have cycles.
            if size > self.size() {
                return Err(damaged());
            }

            let entries = page.entry_list();
            if page.is_leaf() {
                for (key, value) in entries.into_iter().rev() {
                    visit(key, page.bytes.get(value).ok_or_else(damaged)?);
                }
            } else {
                waiting.extend(entries.iter().filter_map(|(_, child)| page.number(child.start, 8)));
            }

            let Some(next) = waiting.pop() else { return Ok(size) };
            page = self
                .page(next)
                .filter(|page| page.number(0, 8) == Some(next))
                .ok_or_else(damaged)?;
        }
    }

    /// Returns the size of all pages, used or free.
    pub(super) const fn size(&self) -> u64 {
        self.pages * self.page_size
    }

    pub(super) fn bucket_names(&self) -> Vec<Vec<u8>> {
        self.entries(self.page(self.root)).map(|(name, _)| name).collect()
    }

    /// Whether the database has the bucket for v3 keys. A v2 copy does not.
    pub(super) fn has_key_bucket(&self) -> bool {
        self.bucket_names().iter().any(|name| name == b"key")
    }

    /// Returns the index of the last log entry applied to the database.
    pub(super) fn index(&self) -> u64 {
        self.number(b"consistent_index").unwrap_or_default()
    }

    /// Returns the term of the last applied log entry. Only etcd 3.5 and later record it.
    pub(super) fn term(&self) -> Option<u64> {
        self.number(b"term")
    }

    pub(super) fn has_authentication(&self) -> bool {
        self.get(b"auth", b"authEnabled").is_some_and(|value| value == [1])
    }

    pub(super) fn members(&self) -> Vec<ListedMember> {
        let entries = self.entries(self.root_of(b"members"));
        entries.filter_map(|(_, member)| member_list::in_database(&member)).collect()
    }

    /// Returns the byte ranges of the top two levels of these buckets and of the tree of buckets. In a partial copy, a
    /// page is found only if its parent is already present.
    pub(super) fn ranges_of(&self, buckets: &[&[u8]]) -> Vec<Range<u64>> {
        let mut pages = BTreeSet::new();
        for page in buckets.iter().filter_map(|name| self.root_of(name)).chain(self.page(self.root))
        {
            if !page.is_leaf() {
                pages.extend(page.entries().filter_map(|(_, child)| page.number(child.start, 8)));
            }
            pages.insert(page.offset / self.page_size);
        }
        pages.into_iter().filter_map(|number| self.range(number)).collect()
    }

    /// Returns the byte ranges of the pages on the path to a key of a bucket, or to its last key if `key` is `None`.
    pub(super) fn ranges_to(&self, bucket: &[u8], key: Option<&[u8]>) -> Vec<Range<u64>> {
        let below =
            |page: &BoltPage| self.child(page, key.map_or(LeafSelector::Last, LeafSelector::Key));
        let path = std::iter::successors(self.root_of(bucket), below).take(DEPTH);
        path.filter_map(|page| self.range(page.offset / self.page_size)).collect()
    }

    /// Returns the byte range of a page and its overflow pages.
    fn range(&self, number: u64) -> Option<Range<u64>> {
        let page = self.page(number)?;
        Some(page.offset..page.offset + u64::try_from(page.bytes.len()).ok()?)
    }

    /// Clears all alarms: the members that raised them will not be in the restored cluster.
    pub(super) fn clear_alarms(path: &Path) -> io::Result<()> {
        let Some(page) = Self::open(path)?.root_of(b"alarm") else { return Ok(()) };
        let file = File::options().write(true).open(path)?;
        // The root becomes a leaf with no entries.
        file.write_all_at(&[2, 0, 0, 0], page.offset + 8)?;
        file.sync_all()
    }

    /// Turns authentication off in a private copy, which can then be read without the passwords stored in it.
    pub(super) fn disable_authentication(path: &Path) -> io::Result<()> {
        const FLAG: &[u8] = b"authEnabled";
        let Some(page) = Self::open(path)?.bucket(b"auth", LeafSelector::Key(FLAG)) else {
            return Ok(());
        };
        let Some(value) = page.value(FLAG).filter(|value| !value.is_empty()) else { return Ok(()) };
        let offset = page.offset + u64::try_from(value.start).map_err(io::Error::other)?;
        File::options().write(true).open(path)?.write_all_at(&[0], offset)
    }

    pub(super) fn get(&self, bucket: &[u8], key: &[u8]) -> Option<Vec<u8>> {
        let page = self.bucket(bucket, LeafSelector::Key(key))?;
        page.bytes.get(page.value(key)?).map(<[u8]>::to_vec)
    }

    pub(super) fn keys(&self, bucket: &[u8]) -> Vec<Vec<u8>> {
        self.entries(self.root_of(bucket)).map(|(key, _)| key).collect()
    }

    pub(super) fn last_key(&self, bucket: &[u8]) -> Option<Vec<u8>> {
        self.bucket(bucket, LeafSelector::Last)?.entries().last().map(|(key, _)| key.to_vec())
    }

    pub(super) fn has_last_leaf(&self, bucket: &[u8]) -> bool {
        self.bucket(bucket, LeafSelector::Last).is_some()
    }

    /// Reads a number from the `meta` bucket.
    fn number(&self, key: &[u8]) -> Option<u64> {
        self.get(b"meta", key)?.try_into().map(u64::from_be_bytes).ok()
    }

    /// Reads all keys and values of a small tree into memory, in order. If it is damaged, returns those read before the
    /// damage.
    fn entries(&self, root: Option<BoltPage>) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
        let mut entries = Vec::new();
        if let Some(root) = root {
            let _ = self.visit_tree(root, |key, value| entries.push((key.into(), value.into())));
        }
        entries.into_iter().rev()
    }

    /// Finds the leaf page that `seek` selects in the named bucket.
    fn bucket(&self, name: &[u8], seek: LeafSelector<'_>) -> Option<BoltPage> {
        self.descend(self.root_of(name)?, seek)
    }

    fn root_of(&self, bucket: &[u8]) -> Option<BoltPage> {
        let buckets = self.leaf(self.root, LeafSelector::Key(bucket))?;
        self.bucket_root(&buckets, buckets.value(bucket)?)
    }

    /// Returns a bucket's root page, which may be inline. `value` is the range of the bucket's value in the page
    /// `buckets`.
    fn bucket_root(&self, buckets: &BoltPage, value: Range<usize>) -> Option<BoltPage> {
        let inner = value.start + HEAD..value.end;
        match buckets.number(value.start, 8)? {
            0 => Some(BoltPage {
                offset: buckets.offset + u64::try_from(inner.start).ok()?,
                bytes: buckets.bytes.get(inner)?.to_vec(),
            }),
            root => self.page(root),
        }
    }

    fn leaf(&self, root: u64, seek: LeafSelector<'_>) -> Option<BoltPage> {
        self.descend(self.page(root)?, seek)
    }

    fn descend(&self, page: BoltPage, seek: LeafSelector<'_>) -> Option<BoltPage> {
        let mut path = std::iter::successors(Some(page), |page| self.child(page, seek)).take(DEPTH);
        path.find(BoltPage::is_leaf)
    }

    fn child(&self, page: &BoltPage, seek: LeafSelector<'_>) -> Option<BoltPage> {
        let below = match seek {
            _ if page.is_leaf() => return None,
            LeafSelector::Key(key) => page.entries().take_while(|(first, _)| *first <= key).last(),
            LeafSelector::Last => page.entries().last(),
        };
        let (_, child) = below.or_else(|| page.entries().next())?;
        self.page(page.number(child.start, 8)?)
    }

    /// Reads a page and its overflow pages.
    fn page(&self, number: u64) -> Option<BoltPage> {
        let offset = number.checked_mul(self.page_size)?;
        let read = |pages: u64| {
            number.checked_add(pages).filter(|end| *end <= self.pages)?;
            let mut bytes = vec![0; usize::try_from(pages * self.page_size).ok()?];
            self.file.read_exact_at(&mut bytes, offset).ok()?;
            Some(BoltPage { offset, bytes })
        };

        let first = read(1)?;
        match first.number(12, 4)? {
            0 => Some(first),
            overflow => read(1 + overflow),
        }
    }
}

fn damaged() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "a page of it is damaged")
}

impl BoltPage {
    fn is_meta(&self) -> bool {
        // The checksum is FNV-1a over the preceding fields.
        let sum = self.bytes.iter().skip(HEAD).take(56).fold(0xcbf2_9ce4_8422_2325, |sum, byte| {
            (sum ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
        });
        self.number(HEAD, 4) == Some(MAGIC.into()) && self.number(HEAD + 56, 8) == Some(sum)
    }

    /// Returns the size of the database that this meta page describes.
    fn declared_size(&self) -> Option<u64> {
        self.number(HEAD + 40, 8)?.checked_mul(self.number(HEAD + 8, 4)?)
    }

    fn is_leaf(&self) -> bool {
        self.number(8, 2).is_some_and(|flags| flags & 2 != 0)
    }

    /// Returns each key and the byte range of its value. On a branch page, the value is the child's page number.
    fn entries(&self) -> impl Iterator<Item = (&[u8], Range<usize>)> {
        let count = self.number(10, 2).unwrap_or_default();
        (0..count).zip((HEAD..).step_by(16)).map_while(|(_, at)| {
            let size = |offset| usize::try_from(self.number(at + offset, 4)?).ok();
            let (key, length) =
                if self.is_leaf() { (at + size(4)?, size(8)?) } else { (at + size(0)?, size(4)?) };
            let value = if self.is_leaf() {
                key + length..key + length + size(12)?
            } else {
                at + 8..at + 16
            };
            Some((self.bytes.get(key..key + length)?, value))
        })
    }

    /// Returns `entries` as a preallocated list. `collect` would grow the list several times for each page.
    fn entry_list(&self) -> Vec<(&[u8], Range<usize>)> {
        let entries = self.entries();
        let mut list = Vec::with_capacity(entries.size_hint().1.unwrap_or_default());
        list.extend(entries);
        list
    }

    fn value(&self, key: &[u8]) -> Option<Range<usize>> {
        self.entries().find(|(found, _)| *found == key).map(|(_, value)| value)
    }

    /// Reads a little-endian number of 2, 4 or 8 bytes. bbolt uses the byte order of the machine that wrote the file.
    fn number(&self, at: usize, length: usize) -> Option<u64> {
        Some(match *self.bytes.get(at..at + length)? {
            [low, high] => u16::from_le_bytes([low, high]).into(),
            [first, second, third, fourth] => {
                u32::from_le_bytes([first, second, third, fourth]).into()
            }
            ref all => u64::from_le_bytes(all.try_into().ok()?),
        })
    }
}
