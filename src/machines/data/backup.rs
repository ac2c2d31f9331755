//! Reads and verifies a backup before it is restored.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use sha2::{Digest as _, Sha256};

use super::database::Database;
use super::unreadable;
use crate::finding::{Finding, Severity};
use crate::survey::Backup;

/// Reads a backup, and refuses one that is truncated or damaged.
pub fn read_backup(path: &Path) -> Result<Backup, Finding> {
    let broken = |reason: &str| {
        Finding::refusal("E0475", format!("`{}` is not a valid backup: {reason}", path.display()))
            .help("take another backup, or copy this one again")
    };
    // `etcdctl snapshot save` adds the digest to the pages of a database. `salvage` does not.
    let is_whole = |file: File| Ok(file.metadata()?.len() % 512 == 0 || ends_with_digest(&file)?);
    if !File::open(path).and_then(is_whole).map_err(unreadable(path))? {
        return Err(broken("its digest is wrong"));
    }
    let database = Database::open(path).map_err(|error| broken(&error.to_string()))?;
    if !database.is_whole() {
        return Err(broken("a page of it is damaged"));
    }
    let sha256 = File::open(path).and_then(digest).map_err(unreadable(path))?;
    Ok(Backup {
        path: path.display().to_string(),
        sha256: sha256.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat(),
        index: database.index(),
        members: database.members(),
    })
}

/// Like [`read_backup`], for a snapshot as etcd sends it: the digest must be there.
pub(crate) fn verify_snapshot(path: &Path) -> Result<Backup, Finding> {
    let bad = |code, what| Finding::error(code, format!("`{}` {what}", path.display()));
    let about = path.metadata().map_err(unreadable(path))?;
    if about.is_file() && about.len() == 0 {
        return Err(bad("E0476", "is empty"));
    }
    if !about.is_file() || !Database::has_magic(path).map_err(unreadable(path))? {
        return Err(bad("E0479", "is not a backup of etcd"));
    }
    if about.len() % 512 != 32 {
        return Err(bad("E0475", "has no digest at its end: it is cut off, or a bare database"));
    }
    read_backup(path).map_err(|finding| match finding.severity {
        Severity::Refusal => Finding { severity: Severity::Error, code: "E0474".into(), ..finding },
        _ => finding,
    })
}

/// Whether the last 32 bytes are the SHA-256 digest of the rest, as in a snapshot that etcd sends.
pub(crate) fn ends_with_digest(mut file: &File) -> io::Result<bool> {
    let Some(content) = file.metadata()?.len().checked_sub(32) else { return Ok(false) };
    let (computed, mut told) = (digest(file.take(content))?, Vec::new());
    file.read_to_end(&mut told)?;
    Ok(computed == told)
}

fn digest(mut content: impl Read) -> io::Result<Vec<u8>> {
    let (mut sum, mut buffer) = (Sha256::new(), vec![0; 1 << 20]);
    loop {
        match content.read(&mut buffer)? {
            0 => return Ok(sum.finalize().to_vec()),
            read => sum.update(buffer.get(..read).unwrap_or_default()),
        }
    }
}

#[cfg(test)]
#[path = "../../../tests/unit/backup.rs"]
mod tests;
