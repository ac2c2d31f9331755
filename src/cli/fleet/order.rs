//! The order file, `etcdplan-order.txt`, in which a repository defines the order of its rollouts.

use std::path::{Path, PathBuf};

use crate::base::finding::{Code, Finding};
use crate::base::input::{Input, decode};
use crate::cli::file;
use crate::cli::fleet::FleetFile;
use crate::cli::fleet::paths::{
    PathPositions, from_working_directory, in_resolved_folder, resolved,
};
use crate::report::code;

const NAME: &str = "etcdplan-order.txt";

pub(super) const BY_NAME: &str = "The clusters in a directory are applied in the order of their file names. \
    To choose the order, list them in `etcdplan-order.txt`.";

/// A parsed order file. It lists files and directories, one per line, relative to itself.
pub(crate) struct RolloutOrder {
    file: PathBuf,
    pub(crate) paths: Vec<PathBuf>,
    /// The index of each entry. A link is also found by its target.
    positions: PathPositions,
}

impl RolloutOrder {
    /// Reads the nearest order file in `path` or its ancestors, up to the root of the repository.
    pub(super) fn find(path: &Path) -> Result<Option<Self>, Finding> {
        for folder in resolved(path).ancestors() {
            let file = folder.join(NAME);
            if file.is_file() {
                let bytes = file::read(&file, Input::PathList)?;
                let text = decode(&bytes).text;
                let lines = text.split(['\r', '\n']).map(str::trim);
                let lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
                let paths = lines.map(|line| in_resolved_folder(&folder.join(line))).collect();
                return Ok(Some(Self::new(file, paths)));
            }
            if folder.join(".git").exists() {
                break;
            }
        }
        Ok(None)
    }

    /// Returns the index of the first entry that is this file or contains it.
    pub(crate) fn position(&self, file: &FleetFile) -> Option<usize> {
        self.positions.first_with(&in_resolved_folder(&file.path))
    }

    /// Fails if no entry covers `file`. Otherwise a misspelt line could put production before staging.
    pub(super) fn check_has(&self, file: &FleetFile) -> Result<(), Finding> {
        if self.position(file).is_some() {
            return Ok(());
        }

        let message = format!("{} is missing from the rollout order", code(file.path.display()));
        Err(Code::RolloutOrderUndefined
            .error(message)
            .help(format!("add the file or its directory to {}", from_here(&self.file))))
    }

    /// Fails if an entry names nothing. The file that it meant would get the position of a later directory.
    pub(super) fn check_entries_exist(&self) -> Result<(), Finding> {
        let Some(missing) = self.paths.iter().find(|path| path.symlink_metadata().is_err()) else {
            return Ok(());
        };
        let message =
            format!("the rollout order lists {}, which does not exist", from_here(missing));
        Err(Code::RolloutOrderUndefined
            .error(message)
            .help(format!("correct or delete that line in {}", from_here(&self.file))))
    }

    /// Builds the error for subdirectories without an order file. Sorting them by name would put `prod` before
    /// `staging`.
    pub(super) fn is_missing(folder: &Path) -> Finding {
        let message =
            format!("the order of the subdirectories of {} is unknown", code(folder.display()));
        let file = code(folder.join(NAME).display());
        Code::RolloutOrderUndefined
            .error(message)
            .help(format!("list them in {file}, one per line, or name each of them in turn"))
    }

    fn new(file: PathBuf, paths: Vec<PathBuf>) -> Self {
        let entries = paths.iter().enumerate();
        let spellings =
            entries.flat_map(|(index, path)| [(index, path.clone()), (index, resolved(path))]);
        Self { file, positions: PathPositions::new(spellings), paths }
    }
}

/// Formats a resolved path as code, relative to the working directory if it is below that.
fn from_here(path: &Path) -> String {
    code(from_working_directory(path).display())
}
