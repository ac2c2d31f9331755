//! The topology files of a command that takes many.

mod changed;
mod duplicates;
mod folders;
mod names;
mod one_at_a_time;
mod order;
mod paths;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use futures_util::StreamExt as _;
use futures_util::stream::iter;

use crate::base::finding::{Code, Finding};
use crate::cli::block_on;
use crate::cli::connection::ConnectionFlags;
use crate::cli::console::Console;
use crate::cli::file::{self, LoadedTopology};
use crate::model::topology::{self, TopologyContents};
use crate::report::code;

pub(crate) use changed::ChangedPaths;
pub(crate) use duplicates::DuplicateDetector;
pub(crate) use names::FileNames;
pub(super) use one_at_a_time::failure_document;
use order::RolloutOrder;
use paths::PathPositions;
pub(super) use paths::is_many;
pub(crate) use paths::{from_working_directory, resolved};

/// How many clusters are contacted concurrently.
const AT_ONCE: usize = 16;

/// The topology files of a command, in the order of its arguments and by name within a directory, unless an order file
/// sorts them.
pub(crate) struct Fleet {
    pub(crate) files: Vec<FleetFile>,
    /// The warning that lists the directories that were not searched.
    pub(super) skipped_folders: Option<Finding>,
    pub(crate) order: Option<RolloutOrder>,
    is_recursive: bool,
    /// The first index in `files` of each resolved path.
    positions: BTreeMap<PathBuf, usize>,
}

/// One topology file, with its contents or the errors from reading it.
pub(crate) struct FleetFile {
    pub(crate) path: PathBuf,
    pub(crate) contents: Result<TopologyContents<LoadedTopology>, Vec<Finding>>,
    /// The canonical path of the topology file, from [`resolved`].
    pub(crate) real_path: PathBuf,
    /// The resolved paths of the files that this one extends, including any that could not be read.
    extended: Vec<PathBuf>,
}

impl Fleet {
    /// Reads the files in `paths`, and the YAML files in any directories among them.
    pub(crate) fn read(paths: &[PathBuf], is_recursive: bool) -> Result<Self, Finding> {
        let listing = folders::list(paths, is_recursive)?;
        let files: Vec<_> = listing.files.iter().map(|path| FleetFile::read(path)).collect();
        let read: BTreeSet<_> = files.iter().flat_map(FleetFile::inputs).collect();
        let skipped_folders = listing.warning(&read);
        let mut fleet =
            Self { files, skipped_folders, order: None, is_recursive, positions: BTreeMap::new() };
        fleet.index_files();
        Ok(fleet)
    }

    /// Reads the files like `read`, but treats a file that violates its own `policy` as invalid, because such a file
    /// must not be applied.
    pub(super) fn for_change(paths: &[PathBuf], is_recursive: bool) -> Result<Self, Finding> {
        let mut fleet = Self::read(paths, is_recursive)?;
        for file in &mut fleet.files {
            if let Ok(Err(errors)) = file.wanted().map(|it| topology::check_policy(&it.warnings)) {
                file.contents = Err(errors);
            }
        }
        Ok(fleet)
    }

    /// Reads the files like `for_change`, and sorts them by the repository's order file if there is one.
    pub(crate) fn in_order(paths: &[PathBuf], is_recursive: bool) -> Result<Self, Finding> {
        let mut fleet = Self::for_change(paths, is_recursive)?;
        let order = fleet.find_order(paths)?;
        if let Some(order) = &order
            && fleet.clusters().len() > 1
        {
            fleet.files.sort_by_cached_key(|file| order.position(file));
            fleet.index_files();
        }
        Ok(Self { order, ..fleet })
    }

    /// Reads the order file. With several clusters, fails if it omits one, or lists a path that does not exist.
    pub(super) fn find_order(&self, paths: &[PathBuf]) -> Result<Option<RolloutOrder>, Finding> {
        let order = paths.first().map(|path| RolloutOrder::find(path)).transpose()?.flatten();
        let clusters = self.clusters();
        if let Some(order) = order.as_ref().filter(|_| clusters.len() > 1) {
            let mut valid = clusters.into_iter().filter(|file| file.contents.is_ok());
            valid.try_for_each(|file| order.check_has(file))?;
            order.check_entries_exist()?;
        }
        Ok(order)
    }

    /// Reads the files like `in_order`, for an apply or a job of the pipeline. Fails if their order is undefined.
    pub(crate) fn for_rollout(paths: &[PathBuf], is_recursive: bool) -> Result<Self, Finding> {
        let fleet = Self::in_order(paths, is_recursive)?;
        fleet.check_order_is_known(paths)?;
        Ok(fleet)
    }

    /// Fails if one of `paths` adds clusters from several directories, and no order file says which comes first.
    pub(crate) fn check_order_is_known(&self, paths: &[PathBuf]) -> Result<(), Finding> {
        if self.order.is_some() {
            return Ok(());
        }

        let arguments = PathPositions::new(paths.iter().cloned().enumerate());
        let mut folders = BTreeMap::<_, BTreeSet<_>>::new();
        for file in self.clusters() {
            folders.entry(arguments.first_with(&file.path)).or_default().insert(file.path.parent());
        }
        for (position, path) in paths.iter().enumerate() {
            if folders.get(&Some(position)).is_some_and(|folders| folders.len() > 1) {
                return Err(RolloutOrder::is_missing(path));
            }
        }
        Ok(())
    }

    /// Returns a warning if two `changing` clusters are ordered only by their names. Clusters that share a line of an
    /// order file count as deliberately ordered, unless that line covers every cluster.
    pub(crate) fn order_warning(
        &self,
        paths: &[PathBuf],
        changing: &[&FleetFile],
    ) -> Option<&'static str> {
        let arguments = PathPositions::new(paths.iter().cloned().enumerate());
        let place = |file: &&FleetFile| match &self.order {
            Some(order) => order.position(file),
            None => arguments.first_with(&file.path),
        };
        let places = |files: &[&FleetFile]| files.iter().map(place).collect::<BTreeSet<_>>().len();
        let is_chosen = self.order.is_some() && places(&self.clusters()) > 1;
        (!is_chosen && places(changing) < changing.len()).then_some(order::BY_NAME)
    }

    /// Whether the fleet includes the file with this [`resolved`] path.
    pub(crate) fn has(&self, path: &Path) -> bool {
        self.position(path).is_some()
    }

    /// Returns the index in `files` of the file with this [`resolved`] path.
    pub(crate) fn position(&self, path: &Path) -> Option<usize> {
        self.positions.get(path).copied()
    }

    /// Returns the files that describe clusters. An invalid file may describe one, so it is included unless a file that
    /// extends it reports its errors. Files that extend each other both report their own.
    pub(crate) fn clusters(&self) -> Vec<&FleetFile> {
        let invalid = self.invalid_by_extended();
        let fails_through_another = |file: &FleetFile| {
            invalid.get(&file.real_path).into_iter().flatten().any(|other| !file.extends(other))
        };
        let is_cluster = |file: &&FleetFile| match file.contents {
            Ok(TopologyContents::Cluster(_)) => true,
            Ok(TopologyContents::Shared { .. }) => false,
            Err(_) => !fails_through_another(file),
        };
        self.files.iter().filter(is_cluster).collect()
    }

    /// Returns [`Self::clusters`], or an error if there are only shared files. A command that finds no cluster must not
    /// look successful.
    pub(crate) fn at_least_one_cluster(&self) -> Result<Vec<&FleetFile>, Finding> {
        let clusters = self.clusters();
        if clusters.is_empty()
            && let Some(shared) = self.files.first()
        {
            return Err(topology::not_a_cluster(&shared.path.to_string_lossy()));
        }
        Ok(clusters)
    }

    /// Names what was skipped, and returns [`Self::at_least_one_cluster`]. Fails if several would share `--endpoints`.
    pub(super) fn clusters_to_contact(
        &self,
        connection: &ConnectionFlags,
        console: Console,
    ) -> Result<Vec<&FleetFile>, Finding> {
        self.name_skipped(console);
        let files = self.at_least_one_cluster()?;
        refuse_flags(&[(connection.has_endpoints() && files.len() > 1, "--endpoints")])?;
        Ok(files)
    }

    /// Reports the skipped directories, and the shared files that no file extends: such a file may be an unfinished
    /// cluster file.
    pub(crate) fn name_skipped(&self, console: Console) {
        console.report(self.skipped_folders.as_slice());
        let extended: BTreeSet<_> = self.files.iter().flat_map(|file| &file.extended).collect();
        for file in &self.files {
            let is_shared = matches!(file.contents, Ok(TopologyContents::Shared { .. }));
            if is_shared && self.files.len() > 1 && !extended.contains(&file.real_path) {
                let file = code(file.path.display());
                console.note(format!(
                    "Skipped {file}: it has no cluster, and none of these files extends it."
                ));
            }
        }
    }

    /// Returns the invalid files by the resolved paths of the files that they extend.
    fn invalid_by_extended(&self) -> BTreeMap<&PathBuf, Vec<&FleetFile>> {
        let mut invalid = BTreeMap::<_, Vec<_>>::new();
        for file in self.files.iter().filter(|file| file.contents.is_err()) {
            for path in &file.extended {
                invalid.entry(path).or_default().push(file);
            }
        }
        invalid
    }

    fn index_files(&mut self) {
        let paths = self.files.iter().map(|file| file.real_path.clone());
        self.positions = paths.enumerate().rev().map(|(position, path)| (path, position)).collect();
    }
}

impl FleetFile {
    pub(crate) fn wanted(&self) -> Result<&LoadedTopology, Vec<Finding>> {
        match self.contents.as_ref().map_err(Clone::clone)? {
            TopologyContents::Cluster(wanted) => Ok(wanted),
            TopologyContents::Shared { .. } => {
                Err(topology::not_a_cluster(&self.path.to_string_lossy()).into())
            }
        }
    }

    fn read(path: &Path) -> Self {
        let mut extended = file::ExtendedFiles::default();
        let contents = file::contents(path, &mut extended);
        let extended = extended.paths.iter().map(|path| resolved(path)).collect();
        Self { path: path.to_owned(), contents, real_path: resolved(path), extended }
    }

    fn inputs(&self) -> impl Iterator<Item = &PathBuf> {
        self.extended.iter().chain([&self.real_path])
    }

    fn extends(&self, other: &Self) -> bool {
        self.extended.contains(&other.real_path)
    }
}

/// Fails if a flag that only works with one cluster is given. Each pair has whether the flag is given, and its name.
pub(super) fn refuse_flags(for_one_cluster: &[(bool, &str)]) -> Result<(), Finding> {
    let Some((_, flag)) = for_one_cluster.iter().find(|(is_given, _)| *is_given) else {
        return Ok(());
    };
    Err(Code::Usage.error(format!("`{flag}` is for one cluster, and there are several files")))
}

/// Runs up to `AT_ONCE` tasks at a time, and returns their results in the original order. A cluster that does not
/// answer does not delay the others.
pub(super) fn concurrently<T>(
    tasks: impl Iterator<Item: Future<Output = T>>,
) -> Result<Vec<T>, Vec<Finding>> {
    let tasks = tasks.map(Box::pin).enumerate();
    let numbered = tasks.map(|(index, task)| async move { (index, task.await) });
    let mut results: Vec<_> =
        block_on(async { Ok(iter(numbered).buffer_unordered(AT_ONCE).collect().await) })?;
    results.sort_by_key(|(index, _)| *index);
    Ok(results.into_iter().map(|(_, result)| result).collect())
}
