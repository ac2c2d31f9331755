//! Reads and verifies a backup before it is restored.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, Read, Write as _};
use std::path::Path;
use std::thread;

use sha2::{Digest as _, Sha256};

use super::bbolt::BoltDatabase;
use super::unpacked_backup::UnpackedBackup;
use super::{first_bytes, unreadable};
use crate::base::finding::{Code, Finding, Severity};
use crate::model::cluster::survey::{Backup, ListedMember};

/// Reads a backup, and refuses one that is truncated or damaged. If it is packed with gzip, zip or tar, the digest is
/// that of the database inside.
pub fn read_backup(path: &Path) -> Result<Backup, Finding> {
    UnpackedBackup::open(path)?.read()
}

impl UnpackedBackup {
    /// Reads and verifies this backup, as [`read_backup`] does.
    pub(crate) fn read(&self) -> Result<Backup, Finding> {
        let path = self.source();
        let file = File::open(self.path()).map_err(unreadable(path))?;
        let size = file.metadata().map_err(unreadable(path))?.len();
        let database = BoltDatabase::open(self.path());

        // The page check and the digests each read the whole file, so run them in parallel.
        let mut is_whole = false;
        let digests = thread::scope(|scope| {
            scope.spawn(|| is_whole = database.as_ref().is_ok_and(BoltDatabase::is_whole));
            Digests::read(&file).map_err(unreadable(path))
        })?;

        // `etcdctl snapshot save` appends a digest to the pages of the database.
        if size % 512 != 0 && !digests.is_at_end {
            return Err(broken(path, "its digest is wrong"));
        }
        let database = database.map_err(|error| broken(path, error))?;
        if !is_whole {
            return Err(broken(path, "a page of it is damaged"));
        }
        check_is_restorable(&database, path)?;

        Ok(Backup {
            path: path.display().to_string(),
            sha256: digests.of_all,
            index: database.index(),
            members: database.members(),
        })
    }

    /// Reads and verifies this backup, and fails unless it ends with the digest that etcd appends to every snapshot
    /// that it sends.
    pub(crate) fn verify_snapshot(&self) -> Result<Backup, Finding> {
        let path = self.source();
        let bad = |code: Code, what| code.error(format!("`{}` {what}", path.display()));

        let metadata = self.path().metadata().map_err(unreadable(path))?;
        if metadata.is_file() && metadata.len() == 0 {
            return Err(bad(Code::EmptyBackup, "is empty"));
        }
        if !metadata.is_file() || !BoltDatabase::has_magic(self.path()).map_err(unreadable(path))? {
            return Err(bad(Code::NotABackup, "is not an etcd backup"));
        }
        if metadata.len() % 512 != 32 {
            return Err(bad(
                Code::BackupTruncatedOrChanged,
                "has no digest at its end: the file is truncated, or is a plain copy of a database file",
            ));
        }

        self.read().map_err(|finding| match finding.severity {
            Severity::Refusal => Finding {
                severity: Severity::Error,
                code: Code::DamagedBackup.as_str().into(),
                ..finding
            },
            _ => finding,
        })
    }

    /// Opens the database file and passes it to `read`. An error from `read` is reported as an invalid backup.
    pub(crate) fn scan<T>(&self, read: impl FnOnce(&File) -> io::Result<T>) -> Result<T, Finding> {
        let file = File::open(self.path()).map_err(unreadable(self.source()))?;
        read(&file).map_err(|error| broken(self.source(), error).into_error())
    }
}

/// Turns authentication off in a data directory that was restored for a drill.
pub(crate) fn disable_authentication(data_dir: &Path) -> io::Result<()> {
    BoltDatabase::disable_authentication(&data_dir.join("member/snap/db"))
}

/// Returns the members that the database of a restored data directory lists.
pub(crate) fn members_in_database(data_dir: &Path) -> io::Result<Vec<ListedMember>> {
    Ok(BoltDatabase::open(&data_dir.join("member/snap/db"))?.members())
}

/// Refuses a database without the bucket for keys, on which a restore fails. `etcdctl backup` writes such a database.
pub(super) fn check_is_restorable(database: &BoltDatabase, path: &Path) -> Result<(), Finding> {
    if database.has_key_bucket() {
        return Ok(());
    }

    let message = format!("`{}` has no v3 keys, and etcd cannot restore it", path.display());
    Err(Code::NotABackup
        .refusal(message)
        .detail("it may be a v2 backup, or the database of a different program")
        .help("use a snapshot instead, such as `snapshot.db` in a backup directory of kubespray"))
}

/// Appends the digest with which etcd ends a snapshot.
pub(super) fn append_digest(database: &Path) -> io::Result<()> {
    let mut file = File::options().read(true).append(true).open(database)?;
    let sum = digest(&file)?.finalize();
    file.write_all(&sum)
}

/// Builds the refusal for an invalid backup.
pub(super) fn broken(path: &Path, reason: impl Display) -> Finding {
    Code::BackupTruncatedOrChanged
        .refusal(format!("`{}` is not a valid backup: {reason}", path.display()))
        .help("take another backup, or copy this one again")
}

/// The digests that are computed in one pass over a file.
struct Digests {
    /// Whether the file ends with the digest of the rest.
    is_at_end: bool,
    of_all: String,
}

impl Digests {
    fn read(file: &File) -> io::Result<Self> {
        let mut sum = digest(file.take(file.metadata()?.len().saturating_sub(32)))?;
        let trailer = first_bytes(file, 32)?;
        let is_at_end = *sum.clone().finalize() == *trailer;
        sum.update(trailer);
        let of_all = sum.finalize().iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>();
        Ok(Self { is_at_end, of_all: of_all.concat() })
    }
}

fn digest(mut content: impl Read) -> io::Result<Sha256> {
    let (mut sum, mut buffer) = (Sha256::new(), vec![0; 1 << 20]);
    loop {
        match content.read(&mut buffer)? {
            0 => return Ok(sum),
            read => sum.update(buffer.get(..read).unwrap_or_default()),
        }
    }
}

#[cfg(test)]
mod tests;
