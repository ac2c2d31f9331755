//! Helpers for the `manual`, `process` and `exec` drivers, which run scripts and programs on this machine.

use std::env;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{Access, access};
use tokio::task::spawn_blocking;

use crate::base::finding::{Code, Finding};
use crate::base::local_path::local_path;
use crate::base::text::Say;
use crate::live::drivers::script::{Script, UNLIMITED};
use crate::live::storage::{UnpackedBackup, contents};
use crate::model::cluster::op::{Op, Origin};
use crate::model::evidence::remains::BackupFacts;
use crate::plan::job::Job;

/// The timeout of a script that only reads. It is short, in case a disk hangs.
pub(super) const READ_TIMEOUT: Duration = Duration::from_secs(60);

/// Runs a script, and passes each line of its stdout to `say`.
pub(super) async fn run(script: &Script, say: &mut Say<'_>) -> Result<(), Finding> {
    script.run(UNLIMITED, &mut |line| say(line.into())).await
}

/// Runs a script that only reads, and returns its stdout.
pub(in crate::live) async fn output(script: &Script) -> Result<String, Finding> {
    let mut output = String::new();
    let on_line = &mut |line: String| output.extend([line.as_str(), "\n"]);
    script.run(READ_TIMEOUT, on_line).await?;
    Ok(output)
}

/// Resolves a program's path relative to the directory of the topology file. A bare name is left for a `PATH` lookup.
pub(super) fn program_path(folder: &Path, program: &str) -> PathBuf {
    if program.contains('/') { local_path(folder, program) } else { program.into() }
}

/// Whether a shell would find this program.
pub(super) fn is_on_path(name: &Path) -> bool {
    let folders = env::var_os("PATH").unwrap_or_default();
    env::split_paths(&folders).any(|folder| is_program(&folder.join(name)))
}

pub(super) fn is_program(path: &Path) -> bool {
    path.is_file() && access(path, Access::EXEC_OK).is_ok()
}

/// If the job restores a packed backup, unpacks it and returns the job with the path of the plain database. That
/// file is deleted when the second value is dropped.
///
/// A backup that is not packed is left to the script or program, because it may be on another machine.
pub(super) async fn unpack_backup(job: &Job) -> Result<(Job, Option<UnpackedBackup>), Finding> {
    let mut job = job.clone();
    let Op::Restore { from: Origin::Backup { path, sha256 }, .. } = &mut job.op else {
        return Ok((job, None));
    };

    let (source, planned) = (PathBuf::from(&*path), sha256.clone());
    // On another thread, so that the lock is renewed meanwhile.
    let unpacking = spawn_blocking(move || {
        let file = UnpackedBackup::open(&source)?;
        if file.format().is_some() {
            check_digest(&file, &planned)?;
        }
        Ok::<_, Finding>(file)
    });
    let file = unpacking.await.map_err(|error| Code::HostTaskFailed.error(error))??;

    *path = file.path().display().to_string();
    Ok((job, Some(file)))
}

/// Checks that a restore's backup is unchanged since the plan was made, and returns its facts.
///
/// Returns `None` if the job has no backup on this machine. Unless the restore `runs_locally`, the file may exist only
/// on the member's host.
pub(in crate::live) fn check_backup(
    job: &Job,
    runs_locally: bool,
) -> Result<Option<BackupFacts>, Finding> {
    match job.op() {
        Op::Restore { from: Origin::Backup { path, sha256 }, .. }
            if runs_locally || Path::new(path).exists() =>
        {
            let file = UnpackedBackup::open(Path::new(path))?;
            check_digest(&file, sha256)?;
            Ok(Some(contents(file.path())?.facts))
        }
        _ => Ok(None),
    }
}

fn check_digest(file: &UnpackedBackup, planned: &str) -> Result<(), Finding> {
    let found = file.read()?;
    if found.sha256 == planned {
        return Ok(());
    }
    Err(Code::BackupTruncatedOrChanged
        .refusal(format!("`{}` is not the backup of this plan", found.path))
        .detail(format!("the plan has the SHA-256 digest {planned}"))
        .help("copy the backup that this plan was made from to that path"))
}
