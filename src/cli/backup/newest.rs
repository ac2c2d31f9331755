//! Finds the newest backup of each cluster in a directory, and checks its age.
//!
//! Backups are selected by file name and not by contents, so that a damaged one still counts as its cluster's newest.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use crate::base::amount::{TimeSpan, age, date};
use crate::base::finding::{Code, Finding};
use crate::cli::backup::parsed_name::{NAMELESS, NamedCluster, NamedTime, ParsedBackupName};
use crate::cli::file::unreadable;
use crate::live::storage::{KUBESPRAY_SNAPSHOT, entries};
use crate::report::code;

/// The allowed clock skew in seconds: how far in the future a backup may be dated.
const CLOCK_SKEW: i64 = 3600;

/// A backup file to verify, with its cluster and its time if they are known.
#[derive(Clone)]
pub(super) struct BackupFile {
    pub path: PathBuf,
    pub cluster: Option<NamedCluster>,
    /// When the backup was taken, in Unix seconds.
    ///
    /// An exact time in the name takes precedence over the modification time, which changes when the file is copied. If
    /// another program named the file, the date in the name only caps the modification time.
    pub taken_at: Option<i64>,
}

/// Expands an argument of `backup verify`: returns the file itself, or the newest backup of each cluster in a
/// directory.
pub(super) fn select(path: &Path) -> Result<Vec<BackupFile>, Finding> {
    if !path.is_dir() {
        return Ok(vec![BackupFile::new(path)]);
    }

    let mut paths = entries(path).map_err(|error| unreadable(path, &error))?;
    // Include kubespray's newest directory even if its snapshot is missing, so that a failed backup job is noticed.
    let directories = paths.iter().filter(|path| path.is_dir() && kubespray_name(path).is_some());
    let newest_of_kubespray = directories.max().map(|it| it.join(KUBESPRAY_SNAPSHOT));

    // A link such as `latest.db` would count as a cluster of its own. A broken link stays, so that it fails.
    let folder = path.canonicalize().map_err(|error| unreadable(path, &error))?;
    let is_listed = |file: PathBuf| file.parent() == Some(&folder) && parse_name(&file).is_some();
    paths.retain(|path| match path.canonicalize() {
        Ok(file) => file.is_file() && !(path.is_symlink() && is_listed(file)),
        Err(_) => path.is_symlink(),
    });
    paths.extend(newest_of_kubespray);
    paths.sort();

    let mut files: Vec<_> = paths.iter().map(|path| BackupFile::new(path)).collect();
    files.sort_by_key(|file| file.taken_at);

    // A backup without an id belongs to the cluster that had its name last. One without a name belongs to the cluster
    // that had its id last.
    let (mut ids, mut names) = (BTreeMap::new(), BTreeMap::new());
    for NamedCluster { name, id } in files.iter().filter_map(|file| file.cluster.clone()) {
        let Some(id) = id else { continue };
        if name != NAMELESS {
            names.insert(id.clone(), name.clone());
        }
        ids.insert(name, id);
    }

    let mut newest = BTreeMap::new();
    for mut file in files {
        let Some(cluster) = &mut file.cluster else { continue };
        if cluster.id.is_none() {
            cluster.id = ids.get(&cluster.name).cloned();
        }
        if cluster.name == NAMELESS
            && let Some(name) = cluster.id.as_ref().and_then(|id| names.get(id))
        {
            cluster.name.clone_from(name);
        }
        newest.insert(cluster.clone(), file);
    }

    if newest.is_empty() {
        return Err(Code::NoBackupInDirectory
            .error(format!("there is no backup in {}", code(path.display())))
            .help("if the backups are in a subdirectory, or have unusual names, name the files"));
    }

    Ok(newest.into_values().collect())
}

/// Returns the name of a directory if it looks like one of kubespray's backups: `etcd-2026-11-28_04:15:00`.
fn kubespray_name(directory: &Path) -> Option<&str> {
    let name = directory.file_name()?.to_str()?;
    (name.replace(|it: char| it.is_ascii_digit(), "") == "etcd---_::").then_some(name)
}

fn parse_name(path: &Path) -> Option<ParsedBackupName> {
    if path.ends_with(KUBESPRAY_SNAPSHOT)
        && let Some(folder) = path.parent().and_then(kubespray_name)
    {
        return ParsedBackupName::parse(&format!("{folder}.db"));
    }
    ParsedBackupName::parse(&path.file_name()?.to_string_lossy())
}

impl BackupFile {
    fn new(path: &Path) -> Self {
        let name = parse_name(path);
        let modified =
            path.metadata().or_else(|_| path.symlink_metadata()).ok().map(|file| file.mtime());

        let taken_at = match name.as_ref().and_then(|name| name.time) {
            Some(NamedTime::Exact(time)) => Some(time),
            Some(NamedTime::Latest(time)) => Some(modified.unwrap_or(time).min(time)),
            None => modified,
        };
        Self { path: path.to_owned(), cluster: name.map(|name| name.cluster), taken_at }
    }

    /// Fails if the backup is older than `limit`, is dated in the future, or has an unknown age.
    pub(super) fn check_age(&self, limit: TimeSpan, now: i64) -> Result<(), Finding> {
        let file = code(self.path.display());
        let Some(taken_at) = self.taken_at else {
            return Err(Code::BackupTooOld.error(format!("the age of {file} is unknown")));
        };

        // Such a file would pass for the newest backup long after the backups have stopped.
        if taken_at > now + CLOCK_SKEW {
            let message = format!("{file} is dated in the future: {}", date(taken_at));
            return Err(Code::BackupTooOld
                .error(message)
                .help("correct the clock, and move that file to another directory"));
        }

        let seconds = u64::try_from(now.saturating_sub(taken_at)).unwrap_or_default();
        if seconds <= limit.0.as_secs() {
            return Ok(());
        }

        Err(Code::BackupTooOld.error(format!("{file} is {} old", age(seconds)))
            .detail(format!("`--max-age` is {}", age(limit.0.as_secs())))
            .details(self.cluster.iter().filter(|cluster| !cluster.name.is_empty()).map(
                |cluster| format!("by its name, it belongs to the cluster {}", code(&cluster.name)),
            ))
            .help("take a backup, and check the job that should have taken one")
            .help(
                "if that cluster is gone, or has a new id, move its old backups to another directory",
            ))
    }
}
