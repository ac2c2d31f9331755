//! Identifies the CI run that this process belongs to, and the commit that it applies.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use tokio::process::Command;

use crate::cli::connection::variable;
use crate::cli::file::{self, ExtendedFiles, LoadedTopology};
use crate::cli::fleet::resolved;
use crate::live::drivers::without_password;
use crate::model::record::last_change::CiRun;

/// Returns the run of GitHub Actions or GitLab CI that applies `wanted`, or `None` outside CI.
pub(super) async fn current(wanted: &LoadedTopology) -> Option<CiRun> {
    let run_url = github_run_url().or_else(|| variable("CI_JOB_URL"))?.into();
    Some(CiRun { run_url, commit: commit(wanted).await.map(Into::into) })
}

fn github_run_url() -> Option<String> {
    let (server, repository) = (variable("GITHUB_SERVER_URL")?, variable("GITHUB_REPOSITORY")?);
    Some(format!("{server}/{repository}/actions/runs/{}", variable("GITHUB_RUN_ID")?))
}

/// Returns the commit that is checked out, if it has the topology file and the files that it extends exactly as they
/// are applied. `GITHUB_SHA` and `CI_COMMIT_SHA` are not used, because a job may check out a different commit.
async fn commit(wanted: &LoadedTopology) -> Option<String> {
    let (folder, files) = (&wanted.folder(), &files_on_disk(wanted)?);
    git(folder, &["ls-files", "--error-unmatch", "--"], files).await?;
    git(folder, &["diff", "--quiet", "HEAD", "--"], files).await?;
    git(folder, &["rev-parse", "--verify", "HEAD"], &[]).await
}

/// Returns the paths of the topology file and of the files that it extends. Returns `None` if they no longer hold what
/// is applied, as when a saved plan is older than its file.
fn files_on_disk(wanted: &LoadedTopology) -> Option<Vec<PathBuf>> {
    let path = Path::new(&wanted.source.file);
    if !file::can_be_read_again(path) {
        return None;
    }

    let mut extended = ExtendedFiles::default();
    let now = file::contents(path, &mut extended).ok()?.cluster(&wanted.source.file).ok()?;
    let paths = extended.paths.iter().map(|path| resolved(path)).chain([resolved(path)]);
    (now.source.sha256 == wanted.source.sha256).then(|| paths.collect())
}

/// Runs git in `folder`, and returns its output if it succeeds.
async fn git(folder: &Path, arguments: &[&str], files: &[PathBuf]) -> Option<String> {
    let mut git = Command::new("git");
    git.arg("--literal-pathspecs").args(arguments).args(files).current_dir(folder);
    let output = without_password(&mut git).stdin(Stdio::null()).output().await.ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
