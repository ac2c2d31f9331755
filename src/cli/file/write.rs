//! Writes files atomically, so that no reader sees half of one.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;

use tempfile::NamedTempFile;

use super::{is_descriptor, is_plan, read, unwritable};
use crate::base::finding::{Code, Finding};
use crate::base::input::Input;
use crate::base::json;
use crate::plan::Plan;

/// Saves a plan atomically, readable only by its owner.
///
/// It overwrites only an earlier plan or an empty file.
pub(in crate::cli) fn save(plan: &Plan, path: &Path) -> Result<(), Finding> {
    read_back(plan)?;
    let folder = path.parent().filter(|folder| *folder != Path::new(""));
    let exists = path.exists();
    if exists && !is_replaceable(path) {
        let message = format!("`{}` exists and is not a plan", path.display());
        return Err(Code::FileExists.error(message).help("name another file"));
    }

    let folder = folder.unwrap_or(Path::new("."));
    let write = || {
        fs::create_dir_all(folder)?;
        // Write in the same folder, so that the final rename is atomic.
        let mut file = NamedTempFile::new_in(folder)?;
        file.write_all(json::write(&plan).as_bytes())?;
        file.as_file().sync_all()?;
        let placed = if exists { file.persist(path) } else { file.persist_noclobber(path) };
        placed.map_err(|error| error.error)
    };

    write().map(drop).map_err(|error: io::Error| unwritable(path, &error))
}

/// Checks that `apply` will be able to read a plan that is about to be written as JSON.
pub(in crate::cli) fn read_back(plan: &Plan) -> Result<(), Finding> {
    let Err(findings) = Plan::from_json(&json::write(plan)) else { return Ok(()) };
    let reasons = findings.into_iter().flat_map(|why| [why.message].into_iter().chain(why.details));
    Err(Code::CannotSavePlan
        .error("this plan is not saved, because `apply` could not read it")
        .details(reasons)
        .detail("this is a bug in etcdplan; nothing was changed"))
}

/// Writes a file atomically, replacing any existing one, but appends to a device such as `/dev/stdout`. The umask
/// applies to `mode`.
pub(in crate::cli) fn replace(path: &Path, text: &str, mode: u32) -> Result<(), Finding> {
    let write = || {
        // A rename would replace `/dev/stdout` itself.
        if path.starts_with("/dev/fd") || path.parent() == Some("/dev".as_ref()) {
            return File::options().append(true).open(path)?.write_all(text.as_bytes());
        }

        let mut options = tempfile::Builder::new();
        options.permissions(fs::Permissions::from_mode(mode));
        let mut file = options.tempfile_in(path.with_file_name("."))?;
        file.write_all(text.as_bytes())?;
        file.as_file().sync_all()?;
        file.persist(path).map(drop).map_err(|error| error.error)
    };
    write().map_err(|error| unwritable(path, &error))
}

/// Writes a file that must not exist yet. The umask applies to `mode`.
pub(in crate::cli) fn create(path: &Path, text: &str, mode: u32) -> Result<(), Finding> {
    check_is_new(path)?;
    let write = || {
        let mut new = File::options().write(true).create_new(true).mode(mode).open(path)?;
        // A partial file would block the next attempt.
        let written = new.write_all(text.as_bytes()).and_then(|()| new.sync_all());
        written.inspect_err(|_| drop(fs::remove_file(path)))
    };
    write().map_err(|error| unwritable(path, &error))
}

pub(in crate::cli) fn check_is_new(path: &Path) -> Result<(), Finding> {
    if path.symlink_metadata().is_err() {
        return Ok(());
    }
    Err(unwritable(path, &"it exists already")
        .help("this command does not overwrite files: choose another name"))
}

/// Whether a file is safe to overwrite: it is empty, or an earlier plan.
fn is_replaceable(path: &Path) -> bool {
    !is_descriptor(path)
        && read(path, Input::Document).is_ok_and(|bytes| bytes.is_empty() || is_plan(&bytes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shared::notation::Notation as _;
    use crate::shared::planning::{PlanOptions, build};

    #[test]
    fn a_plan_that_cannot_be_read_is_not_saved() {
        let (topology, live) = ("m1".notation(), "voters=(m1*)".notation());
        let mut plan = build(&topology, &live, &PlanOptions::default());
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(save(&plan.clone(), &folder.path().join("good.json")), Ok(()));
        plan.summary.add += 1;
        let path = folder.path().join("bad.json");
        assert_eq!(save(&plan, &path).unwrap_err().code, "E0009");
        assert!(!path.exists());
    }
}
