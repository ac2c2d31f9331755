//! The directory that a backup goes to, and what several clusters need in order to share one.

use std::path::{Path, PathBuf};

use crate::base::finding::{Code, Finding};
use crate::base::local_path::local_path;
use crate::cli::args::BackupArgs;
use crate::cli::file::LoadedTopology;
use crate::cli::fleet::{Fleet, resolved};
use crate::cli::guesses::looks_like_backup_file;
use crate::report::code;

/// Returns the directory for the backup, from the arguments or `policy.backupDir`. An empty path means the working
/// directory.
pub(super) fn folder(args: &BackupArgs, wanted: Option<&LoadedTopology>) -> PathBuf {
    let of_file = || Some(local_path(&wanted?.folder(), wanted?.policy.backup_dir.as_ref()?));
    args.destination().map(Path::to_owned).or_else(of_file).unwrap_or_default()
}

/// Fails if the destination on the command line cannot take a backup of each cluster.
pub(super) fn check_for_many(args: &BackupArgs) -> Result<(), Finding> {
    let Some(path) = args.destination() else { return Ok(()) };
    let name = code(path.display());

    if path == Path::new("-") {
        return Err(Code::Usage
            .error("standard output can take only one backup, and there are several files")
            .help("name a directory for the backups: `--out DIR`"));
    }

    // `backup -f staging prod` would save the backups of staging in `prod`, and none of prod.
    let has_topology = |fleet: Fleet| fleet.files.iter().any(|file| file.contents.is_ok());
    if args.dir.is_some() && Fleet::read(&[path.to_owned()], args.recursive).is_ok_and(has_topology)
    {
        return Err(Code::Usage
            .error(format!("{name} has a topology, but is given as the directory for the backups"))
            .help("to back up its clusters too, put `-f` before it")
            .help("to save the backups there, put `--out` before it"));
    }

    if !path.is_dir() && (path.exists() || looks_like_backup_file(path)) {
        return Err(Code::Usage
            .error(format!("{name} names one file, and each cluster needs its own backup"))
            .help("name a directory for the backups: `--out DIR`"));
    }
    Ok(())
}

/// Fails if `--keep` could mistake the backups of another cluster in the fleet for those of `wanted`.
///
/// A backup's file name has the cluster's name and id, and clones share ids. Only the topology files are compared,
/// because a cluster that is down cannot report its id, and needs its old backups most. An invalid file may describe
/// any cluster.
pub(super) fn check_is_distinct(
    args: &BackupArgs,
    wanted: &LoadedTopology,
    fleet: &Fleet,
) -> Result<(), Finding> {
    if let Some(invalid) = fleet.files.iter().find(|file| file.contents.is_err()) {
        let file = code(invalid.path.display());
        return Err(Code::BackupUnderOtherName
            .error(format!("`--keep` deleted nothing: {file} cannot be loaded"))
            .detail("the new backup was saved, but that file may describe a clone whose backups have the same names")
            .help(format!("correct {file}, or leave it out of this command")));
    }

    let directory = |file| resolved(&Path::new(".").join(folder(args, Some(file))));
    let mut others = fleet.files.iter().filter_map(|file| file.wanted().ok());
    let namesake = others.find(|other| {
        let ids = other.cluster.id.zip(wanted.cluster.id);
        other.source.file != wanted.source.file
            && other.cluster.name == wanted.cluster.name
            && ids.is_none_or(|(one, other)| one == other)
            && directory(other) == directory(wanted)
    });

    let Some(namesake) = namesake else { return Ok(()) };
    let (file, name) = (code(&namesake.source.file), code(&wanted.cluster.name));
    Err(Code::BackupUnderOtherName
        .error(format!("`--keep` deleted nothing: the cluster of {file} is also named {name}"))
        .detail("the new backup was saved, but both clusters use the same directory")
        .help("give each cluster its own `cluster.name`")
        .help("or, if the clusters have different ids, set `cluster.id` in both files"))
}
