//! Reads and salvages a member's data directory.

use std::path::Path;

use etcdplan::internal::{Disk, Finding, WalReplay, inspection};

/// Returns `None` if the directory has no data.
pub fn inspect(data_dir: &Path, wal_dir: Option<&Path>) -> Result<Option<Disk>, Finding> {
    Ok(inspection(data_dir, wal_dir)?.map(|found| found.disk))
}

/// Writes a stopped member's database to a new file.
pub async fn salvage(
    data_dir: &Path,
    wal_dir: Option<&Path>,
    etcd: &Path,
    file: &Path,
) -> Result<Disk, Finding> {
    let replay = WalReplay { data_dir, wal_dir, etcd, quota: None, may_link: false };
    replay.to_file(file).await.map(|found| found.disk)
}
