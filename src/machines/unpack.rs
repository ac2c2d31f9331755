//! Unpacks the backup of a plan for the scripts and programs that run on this machine.

use std::path::PathBuf;

use tokio::task::spawn_blocking;

use crate::base::finding::Finding;
use crate::cluster::action::{HostTask, Origin};
use crate::plan::job::Job;
use crate::storage::Unpacked;

/// The job with the path of a plain database, which exists for as long as the second value does.
///
/// A backup that is not packed is left to the script or program: it may be on another machine.
pub(super) async fn backup(job: &Job) -> Result<(Job, Option<Unpacked>), Finding> {
    let mut job = job.clone();
    let HostTask::Restore { from: Origin::Backup { path, sha256 }, .. } = &mut job.task else {
        return Ok((job, None));
    };
    let (source, planned) = (PathBuf::from(&*path), sha256.clone());
    // On another thread, so that the lock is renewed meanwhile.
    let unpacking = spawn_blocking(move || {
        let file = Unpacked::open(&source)?;
        if file.format().is_some() && file.read()?.sha256 != planned {
            let message = format!("`{}` is not the backup of this plan", source.display());
            return Err(Finding::refusal("E0475", message)
                .detail(format!("the plan has the SHA-256 digest {planned}"))
                .help("take another backup, or copy this one again"));
        }
        Ok(file)
    });
    let file = unpacking.await.map_err(|error| Finding::error("E0511", error))??;
    *path = file.path().display().to_string();
    Ok((job, Some(file)))
}
