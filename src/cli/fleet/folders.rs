//! Finds the topology files in folders.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::base::finding::{Code, Finding};
use crate::cli::file::unreadable;
use crate::cli::fleet::paths::{in_resolved_folder, resolved};
use crate::model::topology::is_yaml;
use crate::report::{code, counted};

#[derive(Default)]
pub(super) struct TopologyFileListing {
    pub(super) files: Vec<PathBuf>,
    skipped_folders: BTreeSet<PathBuf>,
}

/// Expands each directory in `paths` into its YAML files. A file that is named twice keeps its first position, so
/// `-f all/staging all` puts staging first.
pub(super) fn list(paths: &[PathBuf], is_recursive: bool) -> Result<TopologyFileListing, Finding> {
    let mut listing = TopologyFileListing::default();
    for path in paths {
        if !path.is_dir() {
            listing.files.push(path.clone());
            continue;
        }

        let mut found = TopologyFileListing::default();
        found.search(path, is_recursive)?;
        if found.files.is_empty() {
            let mut error = unreadable(path, &"it has no .yaml file");
            if let Some(skipped) = found.warning(&BTreeSet::new()) {
                (error.details, error.help) = (skipped.details, skipped.help);
            }
            return Err(error);
        }

        listing.files.extend(found.files);
        listing.skipped_folders.extend(found.skipped_folders);
    }

    let mut seen = BTreeSet::new();
    listing.files.retain(|file| seen.insert(in_resolved_folder(file)));
    Ok(listing)
}

impl TopologyFileListing {
    /// Builds the warning about skipped directories. Omits those whose YAML files were all `read` anyway.
    pub(super) fn warning(&self, read: &BTreeSet<&PathBuf>) -> Option<Finding> {
        let skipped = self.skipped_folders.iter().filter(|folder| has_unread_file(folder, read));
        let (links, folders): (Vec<_>, Vec<_>) = skipped.partition(|folder| folder.is_symlink());
        let message = format!("skipped {}", counted(links.len() + folders.len(), "folder"));
        let mut warning = Code::SubdirectoriesSkipped.warning(message);

        if !folders.is_empty() {
            let named = |folder: &&PathBuf| format!("{} was not searched", code(folder.display()));
            warning = warning
                .details(folders.iter().map(named))
                .help("to include subdirectories: `--recursive`");
        }
        if !links.is_empty() {
            let named = |link: &&PathBuf| format!("{} is a link", code(link.display()));
            warning = warning
                .details(links.iter().map(named))
                .help("to include a link to a directory, name it in the command");
        }

        (!warning.details.is_empty()).then_some(warning)
    }

    /// Adds the YAML files in `folder` to the listing. Links to directories are not followed, because a pull request
    /// can add a link to any directory on this machine.
    fn search(&mut self, folder: &Path, is_recursive: bool) -> Result<(), Finding> {
        for path in visible_entries(folder)? {
            if is_yaml(&path) && path.is_file() {
                self.files.push(path);
            } else if path.is_dir() && is_recursive && !path.is_symlink() {
                self.search(&path, is_recursive)?;
            } else if path.is_dir() {
                self.skipped_folders.insert(path);
            }
        }
        Ok(())
    }
}

/// Whether a directory may contain a YAML file that is not in `read`. An unreadable directory is assumed to.
fn has_unread_file(folder: &Path, read: &BTreeSet<&PathBuf>) -> bool {
    if folder.is_symlink() {
        let target = resolved(folder);
        // The files of a directory sort directly after it.
        let next = read.range::<PathBuf, _>(&target..).next();
        return !next.is_some_and(|file| file.starts_with(&target));
    }
    let Ok(entries) = visible_entries(folder) else { return true };
    entries.iter().any(|path| {
        if path.is_dir() {
            return has_unread_file(path, read);
        }
        is_yaml(path) && !read.contains(&resolved(path))
    })
}

fn visible_entries(folder: &Path) -> Result<BTreeSet<PathBuf>, Finding> {
    let entries = fs::read_dir(folder).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let mut entries = entries.map_err(|error| unreadable(folder, &error))?;
    entries.retain(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."));
    Ok(entries.iter().map(fs::DirEntry::path).collect())
}
