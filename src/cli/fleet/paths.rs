//! Resolves the paths of a fleet's files, and matches them against other paths.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf, absolute};

/// The positions in a list of files and directories, such as a command's arguments or the lines of an order file.
pub(super) struct PathPositions(BTreeMap<PathBuf, usize>);

impl PathPositions {
    /// Indexes paths that are sorted by position. A path that is listed twice keeps its first position.
    pub(super) fn new(paths: impl IntoIterator<Item = (usize, PathBuf)>) -> Self {
        let mut positions = BTreeMap::new();
        for (position, path) in paths {
            positions.entry(path).or_insert(position);
        }
        Self(positions)
    }

    /// Returns the position of the first entry that is `file` or contains it.
    pub(super) fn first_with(&self, file: &Path) -> Option<usize> {
        file.ancestors().filter_map(|path| self.0.get(path)).min().copied()
    }
}

/// Whether to use the output format for many clusters. It depends on the arguments and not on the number of files
/// found, so that scripts can rely on it.
pub(in crate::cli) fn is_many(paths: &[PathBuf], is_recursive: bool) -> bool {
    is_recursive || paths.len() > 1 || paths.iter().any(|path| path.is_dir())
}

/// Returns the canonical form of a path, even if the file or its directory was deleted.
pub(crate) fn resolved(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| in_resolved_folder(path))
}

/// Makes a resolved path relative to the working directory, if it is below that.
pub(crate) fn from_working_directory(path: &Path) -> &Path {
    path.strip_prefix(resolved(".".as_ref())).unwrap_or(path)
}

/// Like [`resolved`], but a link to a file keeps its own name.
pub(super) fn in_resolved_folder(path: &Path) -> PathBuf {
    let path = absolute(path).unwrap_or_default();
    let found = path
        .ancestors()
        .skip(1)
        .find_map(|folder| Some(folder.canonicalize().ok()?.join(path.strip_prefix(folder).ok()?)));
    found.unwrap_or(path)
}

/// Returns the relative paths that `path` ends with, shortest first: `eu.yaml`, `prod/eu.yaml`, and so on.
pub(super) fn endings(path: &Path) -> impl Iterator<Item = &Path> {
    path.ancestors().skip(1).filter_map(move |start| path.strip_prefix(start).ok())
}
