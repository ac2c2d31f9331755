//! A view of a host's files with some edits applied.

use std::collections::BTreeMap;

use crate::model::etcd_config::{FetchedFile, FetchedFiles, FileEdit, HostConfigError};

pub(super) struct DiskOverlay<'a> {
    files: &'a FetchedFiles,
    /// The edited files by their real path, so that an edit is also visible through a symbolic link.
    edited: BTreeMap<String, FileEdit>,
    /// The paths of the files that the edits create.
    created: Vec<String>,
}

impl<'a> DiskOverlay<'a> {
    pub(super) fn new(files: &'a FetchedFiles) -> Self {
        Self { files, edited: BTreeMap::new(), created: Vec::new() }
    }

    pub(super) fn get(&self, path: &str) -> Option<FetchedFile> {
        self.matching(&FetchedFiles::literal(path)).into_iter().next()
    }

    pub(super) fn matching(&self, pattern: &str) -> Vec<FetchedFile> {
        let mut files = self.files.matching(pattern).to_vec();
        for path in self.created.iter().filter(|path| matches(pattern, path)) {
            let (path, real_path) = (path.clone(), path.clone());
            files.push(FetchedFile { path, real_path, text: None, times: <_>::default() });
        }

        for file in &mut files {
            if let Some(edit) = self.edited.get(&file.real_path) {
                file.text = Some(edit.text.clone());
            }
        }

        files.sort_by(|one, other| one.path.cmp(&other.path));
        files
    }

    /// Records an edit, or fails if it would not persist. `old` is the file that was read at this path, if any.
    pub(super) fn write(
        &mut self,
        edit: FileEdit,
        old: Option<&FetchedFile>,
    ) -> Result<(), HostConfigError> {
        let real_path = old.map_or(&edit.path, |old| &old.real_path).clone();
        if !may_edit(&real_path) {
            let why = "it belongs to a package or is generated, and no other file overrides it";
            return Err(HostConfigError::new(&edit.path, why));
        }

        if old.is_none() && !self.created.contains(&edit.path) {
            self.created.push(edit.path.clone());
        }
        self.edited.insert(real_path, edit);
        Ok(())
    }

    pub(super) fn into_edits(self) -> Vec<FileEdit> {
        self.edited.into_values().collect()
    }
}

impl FetchedFile {
    pub(super) fn readable(&self) -> Result<&str, HostConfigError> {
        let why = "it is not text, is very large, or holds a private key";
        self.text.as_deref().ok_or_else(|| HostConfigError::new(&self.path, why))
    }
}

/// Whether an edit would persist. An upgrade replaces the files of a package, and a reboot clears `/run`.
pub(super) fn may_edit(real_path: &str) -> bool {
    real_path.starts_with("/usr/local/")
        || !["/usr/", "/lib/", "/run/", "/dev/", "/nix/"]
            .iter()
            .any(|folder| real_path.starts_with(folder))
}

/// Resolves a path as a process in `directory` would.
pub(super) fn absolute(directory: &str, path: &str) -> String {
    if path.starts_with('/') {
        return path.to_owned();
    }
    format!("{}/{}", directory.trim_end_matches('/'), path.trim_start_matches("./"))
}

/// Normalizes an absolute path as container engines do: `..` is resolved without regard to symbolic links.
pub(super) fn cleaned(path: &str) -> String {
    let mut parts = Vec::new();
    for part in path.split('/').filter(|part| !matches!(*part, "" | ".")) {
        if part == ".." {
            parts.pop();
        } else {
            parts.push(part);
        }
    }
    format!("/{}", parts.join("/"))
}

pub(super) fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or_default()
}

/// Whether a shell pattern matches a path. Character classes are not supported: brackets match literally.
pub(super) fn matches(pattern: &str, path: &str) -> bool {
    let (mut pattern_rest, mut path_rest) = (pattern.chars(), path.chars());
    match (pattern_rest.next(), path_rest.next()) {
        (None, next) => next.is_none(),
        (Some('*'), next) => {
            matches(pattern_rest.as_str(), path)
                || next.is_some_and(|c| c != '/' && matches(pattern, path_rest.as_str()))
        }
        (Some(wanted), Some(c)) => {
            let is_same = match wanted {
                '\\' => pattern_rest.next() == Some(c),
                '?' => c != '/',
                _ => wanted == c,
            };
            is_same && matches(pattern_rest.as_str(), path_rest.as_str())
        }
        (Some(_), None) => false,
    }
}
