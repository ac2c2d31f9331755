//! The `record` job: stores the state of each cluster in the repository, so that the `plan` job needs no credentials.

use std::collections::BTreeSet;

use crate::base::amount::now;
use crate::base::exit_code::Exit;
use crate::base::finding::Finding;
use crate::cli::args::ObserveArgs;
use crate::cli::console::Console;
use crate::cli::fleet::{Fleet, resolved};
use crate::cli::observe::record_fleet;
use crate::cli::recordings::{RecordingsByFile, parse_by_file};
use crate::model::evidence::fleet_recording::RecordedCluster;
use crate::pipeline::job::CiJob;
use crate::report::counted;
use crate::report::rollout::spans;

/// How often the job tries to store its recordings. A job for other clusters may store its own at the same moment.
const ATTEMPTS: usize = 5;

pub(super) fn run(args: &ObserveArgs, job: &CiJob, console: Console) -> Result<Exit, Vec<Finding>> {
    let fleet = Fleet::read(&args.file, args.recursive)?;
    let (clusters, exit) = record_fleet(&fleet, args, console)?;
    store(&clusters, &fleet, job)?;

    let (seen, unseen): (Vec<_>, Vec<_>) = clusters.iter().partition(|it| it.state.is_ok());
    let words = format!("Recorded {}.", counted(seen.len(), "cluster"));
    Console::quote(&words);
    job.summarize(&words);
    let lacks_hosts =
        |it: &&&RecordedCluster| it.state.iter().any(|it| !it.unread_hosts().is_empty());
    let partial: Vec<_> = seen.iter().filter(lacks_hosts).map(|cluster| &cluster.file).collect();
    if !partial.is_empty() {
        let words =
            format!("A host could not be read for {}. The log has the details.", spans(partial));
        job.annotate("warning", &words);
        job.summarize(&words);
    }
    if !unseen.is_empty() {
        let files = spans(unseen.iter().map(|cluster| &cluster.file));
        let words = format!(
            "Down, or not recorded: {files}. Only their own plans are blocked. The log has the details."
        );
        job.annotate("error", &words);
        job.summarize(&words);
    }
    Ok(exit)
}

fn store(clusters: &[RecordedCluster], fleet: &Fleet, job: &CiJob) -> Result<(), Finding> {
    let mut attempts = 0;
    loop {
        let (version, lines) = job.fetch_recordings()?;
        let all = merged(parse_by_file(&lines), clusters, fleet);
        let lines: String = all.values().map(RecordedCluster::to_line).collect();

        attempts += 1;
        match job.store_recordings(&version, &lines) {
            Err(_) if attempts < ATTEMPTS => {}
            stored => {
                let help = "this job's token must be allowed to push to the repository";
                return stored.map_err(|why| why.help(help));
            }
        }
    }
}

/// Adds `clusters` to the `stored` ones, and drops those whose files are gone.
fn merged(
    mut stored: RecordingsByFile,
    clusters: &[RecordedCluster],
    fleet: &Fleet,
) -> RecordingsByFile {
    stored.retain(|path, _| path.is_file());
    let invalid = fleet.files.iter().filter(|file| file.contents.is_err());
    let invalid: BTreeSet<_> = invalid.map(|file| &file.real_path).collect();
    let now = now();
    for cluster in clusters {
        let path = resolved(cluster.file.as_ref());
        // The pull request that repairs an invalid file needs the last recording of its cluster.
        let is_invalid = invalid.contains(&path);
        // A job that began later may have finished first. A time in the future is forged.
        let stays = stored.get(&path).is_some_and(|old| {
            is_invalid || (cluster.observed_at < old.observed_at && old.observed_at <= now)
        });
        if !stays {
            stored.insert(path, cluster.clone());
        }
    }
    stored
}
