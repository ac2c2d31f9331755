//! Which commits of a branch have touched which clusters.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use crate::base::finding::{Code, Finding};
use crate::cli::fleet::{ChangedPaths, Fleet, FleetFile, resolved};
use crate::pipeline::job::CiJob;

/// Limits how many commits `git log` reads. An older review counts as absent.
const DEPTH: &str = "--max-count=2000";

/// A commit, compared with its first parent.
#[derive(Default)]
pub(super) struct Commit {
    pub id: String,
    /// The commit time in Unix seconds, or `None` for a merge commit.
    time: Option<u64>,
    pub changed: ChangedPaths,
    /// The old and the new path of each renamed file. Its content may differ, because a moved file may need a different
    /// `extends`.
    renames: Vec<[PathBuf; 2]>,
}

impl Commit {
    /// Whether both commits may come from one rebase, which creates its commits within seconds. GitHub or GitLab may
    /// link only the last rebased commit to the pull request.
    pub(super) fn may_be_rebased_with(&self, other: &Self) -> bool {
        self.time.zip(other.time).is_some_and(|(own, other)| own.abs_diff(other) <= 10)
    }
}

/// Reads the first-parent history of `revisions`, newest first.
pub(super) fn read(job: &CiJob, revisions: &str) -> Result<Vec<Commit>, Finding> {
    let log = "log --first-parent --diff-merges=first-parent --root --name-status --find-renames --relative -z \
        --no-show-signature --format=%H%x20%ct%x20%P";
    let arguments: Vec<&OsStr> =
        log.split(' ').chain([DEPTH, revisions, "--"]).map(AsRef::as_ref).collect();
    let output = job.git(&arguments)?;

    let mut fields = output.split(|byte| *byte == 0);
    let mut commits = Vec::<Commit>::new();
    while let Some(field) = fields.next() {
        let field = String::from_utf8_lossy(field.trim_ascii());
        if let [id, time, parents @ ..] = field.split(' ').collect::<Vec<_>>().as_slice() {
            let is_merge = parents.len() > 1;
            let time = if is_merge { None } else { time.parse().ok() };
            commits.push(Commit { id: (*id).to_owned(), time, ..Commit::default() });
        } else if !field.is_empty()
            && let Some(commit) = commits.last_mut()
        {
            let paths = fields.by_ref().take(if field.starts_with('R') { 2 } else { 1 });
            let paths: Vec<_> =
                paths.map(|path| resolved(OsStr::from_bytes(path).as_ref())).collect();
            commit.changed.0.extend(paths.iter().cloned());
            commit.renames.extend(<[PathBuf; 2]>::try_from(paths));
        }
    }

    Ok(commits)
}

/// Returns the index of each commit that touched a cluster's files, with the path that its topology file had then.
pub(super) fn touches<'h>(
    commits: &'h [Commit],
    file: &'h FleetFile,
) -> impl Iterator<Item = (usize, &'h Path)> {
    let mut path = file.real_path.as_path();
    commits.iter().enumerate().filter_map(move |(index, commit)| {
        let touch = (commit.changed.touches(file) || commit.changed.0.contains(path))
            .then_some((index, path));
        if let Some([old, _]) = commit.renames.iter().find(|[_, new]| new == path) {
            path = old;
        }
        touch
    })
}

/// Follows renames forwards, and returns a file's path after `commits`, which are given newest first.
pub(super) fn path_after(commits: &[Commit], path: PathBuf) -> PathBuf {
    commits.iter().rev().fold(path, |path, commit| {
        commit.renames.iter().find(|[old, _]| *old == path).map_or(path, |[_, new]| new.clone())
    })
}

/// The path that a file had before these commits, which are given newest first.
pub(super) fn path_before<'c>(commits: impl Iterator<Item = &'c Commit>, path: PathBuf) -> PathBuf {
    commits.fold(path, |path, commit| {
        commit.renames.iter().find(|[_, new]| *new == path).map_or(path, |[old, _]| old.clone())
    })
}

/// Checks that a path in the job's `files` exists, or that its files were deleted or moved within the job. Otherwise a
/// job with a misspelt or outdated path would pass, and let the later jobs start.
pub(super) fn check_exists_or_is_deleted(
    commits: &[Commit],
    path: &Path,
    fleet: &Fleet,
) -> Result<(), Finding> {
    let real = resolved(path);
    let mut former =
        commits.iter().flat_map(|it| &it.changed.0).filter(|it| it.starts_with(&real)).peekable();
    let has_left_job = |old: &PathBuf| {
        let new = path_after(commits, old.clone());
        new.exists() && !fleet.has(&new)
    };

    if path.exists() || (former.peek().is_some() && !former.any(has_left_job)) {
        return Ok(());
    }
    Err(Code::Usage
        .error(format!("`{}` does not exist", path.display()))
        .help("correct the job's `files`"))
}
