//! A backup as a plain database file. A compressed or archived backup is unpacked into a temporary file.

use std::fs::{self, File};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf, absolute};

use super::archive_formats::{ArchiveFormat, KUBESPRAY_SNAPSHOT, UnpackError};
use super::bbolt::BoltDatabase;
use super::scratch::PrivateFolder;
use super::{entries, unreadable};
use crate::base::finding::{Code, Finding};
use crate::base::state_folder::state_folder;

/// A backup that etcd's programs can read. An unpacked copy is deleted when this is dropped.
#[derive(Debug)]
pub(crate) struct UnpackedBackup {
    source: PathBuf,
    copy: Option<UnpackedCopy>,
}

#[derive(Debug)]
struct UnpackedCopy {
    format: ArchiveFormat,
    path: PathBuf,
    _folder: PrivateFolder,
}

impl UnpackedBackup {
    /// Unpacks gzip, zip and tar, and refuses the other known formats. Any other file is used as it is.
    /// A directory stands for its `snapshot.db`. Blocks until the file is unpacked.
    pub(crate) fn open(path: &Path) -> Result<Self, Finding> {
        let path: &Path = if path.is_dir() { &sole_snapshot(path)? } else { path };
        let source = path.to_owned();
        let Some(format) = detect_format(path)? else { return Ok(Self { source, copy: None }) };

        // Unpack beside the backup, whose disk is the most likely to have room. `/tmp` is often in memory.
        let whole = absolute(path).map_err(unreadable(path))?;
        let mut copy = unpack(path, format, whole.parent().unwrap_or(&whole));
        if matches!(copy, Err(UnpackError::Write(_)))
            && let Some(folder) = state_folder()
        {
            copy = unpack(path, format, &folder);
        }

        let copy = copy.map_err(|error| error.finding(path, format))?;
        Ok(Self { source, copy: Some(copy) })
    }

    /// Returns the path of the plain database: the unpacked copy, or the source file if it was not packed.
    pub(crate) fn path(&self) -> &Path {
        self.copy.as_ref().map_or(&self.source, |copy| &copy.path)
    }

    /// Returns the path of the original backup: the file that the user named, or `snapshot.db` in a named directory.
    pub(crate) fn source(&self) -> &Path {
        &self.source
    }

    /// Returns the name of the format that the backup was packed with, if any.
    pub(crate) fn format(&self) -> Option<String> {
        self.copy.as_ref().map(|copy| copy.format.to_string())
    }

    /// Refuses a packed file. A restore script that the operator runs manually needs a plain database.
    pub(crate) fn refuse_packed(path: &Path) -> Result<(), Finding> {
        let Some(format) = detect_format(path)? else { return Ok(()) };
        let help = format.innermost(File::open(path).map_err(unreadable(path))?).help(path);
        Err(Code::BackupNeedsUnpacking.refusal(format!("`{}` is packed with {format}", path.display()))
            .detail("with this driver you run the restore script manually, and the script needs an unpacked backup")
            .help(help))
    }
}

/// Returns the snapshot in one of kubespray's backup directories. Refuses a directory that may hold newer data.
fn sole_snapshot(directory: &Path) -> Result<PathBuf, Finding> {
    let snapshot = directory.join(KUBESPRAY_SNAPSHOT);
    let mut databases = entries(directory).map_err(unreadable(directory))?;
    databases.push(directory.join("member/snap/db"));
    databases.retain(|path| {
        path.is_file() && BoltDatabase::open(path).is_ok_and(|it| it.has_key_bucket())
    });

    if snapshot.is_file() && databases.iter().all(|path| *path == snapshot) {
        return Ok(snapshot);
    }

    let message =
        format!("`{}` is a directory, and not one of kubespray's backups", directory.display());
    Err(Code::CannotReadFile
        .error(message)
        .help("name the backup file, or a directory whose only backup is `snapshot.db`"))
}

/// Detects the format of a regular file. Other files are not examined, because a pipe can be read only once.
fn detect_format(path: &Path) -> Result<Option<ArchiveFormat>, Finding> {
    if !path.is_file() {
        return Ok(None);
    }
    File::open(path).and_then(ArchiveFormat::detect).map_err(unreadable(path))
}

fn unpack(path: &Path, format: ArchiveFormat, folder: &Path) -> Result<UnpackedCopy, UnpackError> {
    let file = File::open(path).map_err(UnpackError::Read)?;
    if !format.is_built_in() {
        return Err(UnpackError::Unsupported);
    }

    let folder = fs::create_dir_all(folder).and_then(|()| PrivateFolder::new_in(folder));
    let folder = folder.map_err(UnpackError::Write)?;
    let path = folder.path().join("db");
    let mut options = File::options();
    let copy = options.read(true).write(true).create_new(true).mode(0o600).open(&path);

    format.unpack(file, &mut copy.map_err(UnpackError::Write)?)?;
    Ok(UnpackedCopy { format, path, _folder: folder })
}
