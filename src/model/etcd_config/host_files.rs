//! The files that were fetched from a host so far.
//!
//! Which files matter is known only after others have been read. So a reader asks for whatever it needs, and
//! the requests that cannot be answered are recorded. The probe fetches those files and runs the reader again,
//! until nothing is missing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};
use std::{fmt, mem, slice};

/// The files that were fetched from one host. They may hold secrets, so their text is never serialized or printed.
#[derive(Default)]
pub(crate) struct FetchedFiles {
    /// The regular files that each pattern matches, sorted bytewise by path.
    matches: BTreeMap<String, Vec<FetchedFile>>,
    /// The paths of files that do not exist on the host yet, but are assumed to.
    assumed: BTreeSet<String>,
    /// The patterns that a reader requested, and that have not been fetched.
    lacking: Mutex<BTreeSet<String>>,
}

/// A regular file, or a link to one.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct FetchedFile {
    pub path: String,
    /// The path with symbolic links resolved. It is `/dev/null` for a masked unit or drop-in, whose text is
    /// empty.
    pub real_path: String,
    /// The file's content. `None` if the file is binary, is very large, or holds a private key.
    pub text: Option<String>,
    pub times: FileTimes,
}

/// When a file last changed, in milliseconds since 1970. All are 0 for a file that does not exist on the host yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct FileTimes {
    /// The modification time, which a copy may have kept.
    pub written: i64,
    /// When the file, or a link or directory on its path, got its name.
    pub moved: i64,
    /// The change time, which any write sets, but so does `chown`.
    pub inode: i64,
}

/// The new text of a file, which may not exist yet.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct FileEdit {
    pub path: String,
    pub text: String,
}

impl FetchedFiles {
    /// Returns the file at this path, or `None` if there is none, or it was not fetched yet.
    pub(crate) fn get(&self, path: &str) -> Option<&FetchedFile> {
        self.matching(&Self::literal(path)).first()
    }

    /// Returns the file at this path, whichever pattern fetched it. Assumed files do not count.
    pub(crate) fn fetched(&self, path: &str) -> Option<&FetchedFile> {
        self.matches.values().flatten().find(|file| file.path == path && !self.is_assumed(path))
    }

    /// Returns the files that match a glob, or records the glob as not fetched yet. `*` does not match a leading dot.
    pub(crate) fn matching(&self, pattern: &str) -> &[FetchedFile] {
        if let Some(files) = self.matches.get(pattern) {
            return files;
        }
        // A wildcard may have fetched this very file.
        let mut fetched = self.matches.values().flatten();
        if let Some(file) = fetched.find(|file| Self::literal(&file.path) == pattern) {
            return slice::from_ref(file);
        }
        self.lacking.lock().unwrap_or_else(PoisonError::into_inner).insert(pattern.into());
        &[]
    }

    /// Escapes a path into a glob that matches only that path.
    pub(crate) fn literal(path: &str) -> String {
        let escaped = |c: char| "\\*?[".contains(c).then_some('\\').into_iter().chain([c]);
        path.chars().flat_map(escaped).collect()
    }

    /// Returns the patterns that were requested since the last call, and have not been fetched.
    pub(crate) fn take_lacking(&mut self) -> BTreeSet<String> {
        mem::take(self.lacking.get_mut().unwrap_or_else(PoisonError::into_inner))
    }

    /// Lets [`get`](Self::get) find a file that the host does not have.
    pub(crate) fn assume(&mut self, file: FetchedFile) {
        self.assumed.insert(file.path.clone());
        self.insert(Self::literal(&file.path), vec![file]);
    }

    pub(crate) fn is_assumed(&self, path: &str) -> bool {
        self.assumed.contains(path)
    }

    pub(crate) fn insert(&mut self, pattern: String, mut files: Vec<FetchedFile>) {
        files.sort_by(|one, other| one.path.cmp(&other.path));
        self.matches.insert(pattern, files);
    }
}

impl fmt::Debug for FetchedFiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.matches.values().flatten()).finish()
    }
}

impl fmt::Debug for FetchedFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.path)
    }
}

impl fmt::Debug for FileEdit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.path)
    }
}
