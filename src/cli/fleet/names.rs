//! The file names of each cluster's plan in the `--out` directory, and of its recording in the `--live` directory.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::cli::fleet::paths::{endings, in_resolved_folder, resolved};
use crate::cli::fleet::{Fleet, FleetFile};

/// Maps each topology file to the paths of its plan and its recording. The names are derived from all files, so
/// `--changed` does not alter them.
pub(crate) struct FileNames<'f> {
    /// The absolute path of each topology file without its extension. All extensions are kept if two files differ only
    /// in theirs.
    stems: BTreeMap<&'f Path, PathBuf>,
    /// How many of the stems end with each relative path.
    ending_counts: BTreeMap<PathBuf, usize>,
    /// The directory whose layout the plan and recording paths mirror. If `None`, they use only the file name.
    root: Option<PathBuf>,
}

impl<'f> FileNames<'f> {
    /// Chooses a distinct file name for each cluster's plan and recording. `paths` are the arguments that the fleet was
    /// read from.
    pub(crate) fn new(fleet: &'f Fleet, paths: &[PathBuf]) -> Self {
        let clusters = fleet.clusters();
        let whole: Vec<_> = clusters.iter().map(|file| in_resolved_folder(&file.path)).collect();
        let mut stems: Vec<_> = whole.iter().map(|path| path.with_extension("")).collect();
        // `eu.yaml` and `eu.yml` differ only in their extensions.
        if !are_distinct(stems.iter()) {
            stems = whole;
        }

        let mut ending_counts = BTreeMap::new();
        for ending in stems.iter().flat_map(|stem| endings(stem)) {
            *ending_counts.entry(ending.to_owned()).or_insert(0) += 1;
        }

        let is_flat =
            !fleet.is_recursive && are_distinct(stems.iter().map(|stem| stem.file_name()));
        Self {
            root: (!is_flat).then(|| common_folder(paths)),
            stems: clusters.iter().map(|file| file.path.as_path()).zip(stems).collect(),
            ending_counts,
        }
    }

    pub(in crate::cli) fn plan(&self, folder: &Path, file: &FleetFile) -> PathBuf {
        named(folder, self.name(file), ".plan.json")
    }

    /// Returns the path of a cluster's recording in `folder`.
    ///
    /// If the usual one is missing, the name may have more or fewer parent directories, provided that it fits no other
    /// file. So one directory of recordings works for any subset of the clusters.
    pub(in crate::cli) fn recording(&self, folder: &Path, file: &FleetFile) -> PathBuf {
        let usual = named(folder, self.name(file), ".json");
        if usual.exists() {
            return usual;
        }

        let unique =
            endings(self.stem(file)).filter(|name| self.ending_counts.get(*name) == Some(&1));
        let found = unique.filter(|name| named(folder, name, ".json").exists());
        found.last().map_or(usual, |name| named(folder, name, ".json"))
    }

    fn name<'s>(&'s self, file: &'s FleetFile) -> &'s Path {
        let stem = self.stem(file);
        let below_root = self.root.as_ref().and_then(|root| stem.strip_prefix(root).ok());
        below_root.unwrap_or(stem.file_name().unwrap_or_default().as_ref())
    }

    fn stem<'s>(&'s self, file: &'s FleetFile) -> &'s Path {
        self.stems.get(file.path.as_path()).unwrap_or(&file.path)
    }
}

fn are_distinct(mut items: impl Iterator<Item: Ord>) -> bool {
    let mut seen = BTreeSet::new();
    items.all(|item| seen.insert(item))
}

/// The deepest folder that contains all of these files and folders.
fn common_folder(paths: &[PathBuf]) -> PathBuf {
    let folders = paths.iter().map(|path| {
        if path.is_dir() { resolved(path) } else { resolved(&path.with_file_name(".")) }
    });
    let common = folders.reduce(|one, other| {
        one.ancestors().find(|folder| other.starts_with(folder)).unwrap_or(&one).to_owned()
    });
    common.unwrap_or_default()
}

fn named(folder: &Path, name: &Path, extension: &str) -> PathBuf {
    let mut path = folder.join(name);
    path.as_mut_os_string().push(extension);
    path
}
