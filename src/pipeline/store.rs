//! The recordings that the `record` job has stored, and whether one may stand in for its cluster in a pull request.
//!
//! A recording decides only what a comment shows. The merge plans again on the live cluster, and applies no more than
//! that.

use crate::base::amount::{age, date, now, seconds};
use crate::base::finding::{Code, Finding};
use crate::cli::fleet::{DuplicateDetector, FleetFile};
use crate::cli::recordings::{FleetRecording, missing, not_recorded};
use crate::model::evidence::fleet_recording::{RecordedCluster, RecordedState};
use crate::pipeline::job::CiJob;

/// The age in seconds up to which a recording is used: one day.
const OLDEST: u64 = 24 * 60 * 60;

/// The allowed clock skew between runners in seconds: how far in the future a recording may be dated.
const CLOCK_SKEW: i64 = 5 * 60;

/// The stored recordings, as the `plan` job reads them.
pub(super) struct RecordingStore<'j> {
    job: &'j CiJob,
    clusters: FleetRecording,
}

impl<'j> RecordingStore<'j> {
    pub(super) fn fetch(job: &'j CiJob) -> Result<Self, Finding> {
        let (_, lines) = job.fetch_recordings()?;
        Ok(Self { job, clusters: FleetRecording::parse(&lines) })
    }

    /// Whether the pull request adds this file, for a cluster that no job can have recorded. A file that is invalid, or
    /// names the cluster of another file, must still fail the check.
    pub(super) fn is_new(
        &self,
        file: &FleetFile,
        duplicates: &DuplicateDetector<'_>,
    ) -> Result<bool, Finding> {
        Ok(file.contents.is_ok()
            && self.clusters.of(file).is_none()
            && duplicates.finding(file).is_none()
            && self.job.file_at(&self.job.base, &file.path)?.is_none())
    }

    /// Returns the state of a file's cluster. `last_rollout` is when a job last finished with that cluster.
    pub(super) fn state_of(
        &self,
        file: &FleetFile,
        last_rollout: Option<i64>,
    ) -> Result<&RecordedState, Vec<Finding>> {
        let wanted = file.wanted()?;
        let again = format!("record again: {}. Then re-run this check", self.job.how_to_record);
        let Some(cluster) = self.clusters.of(file) else {
            let set_up = "if the pipeline has no `record` job yet, add it from etcdplan's example";
            let why = missing(file).help(again.as_str());
            return Err(if self.clusters.is_empty() { why.help(set_up) } else { why }.into());
        };

        let (path, taken) = (file.path.display(), &cluster.observed_at);
        let outdated = |message: String| {
            Vec::from(Code::NoUsableRecording.error(message).help(again.as_str()))
        };
        if is_from_the_future(cluster) {
            return Err(Code::NoUsableRecording
                .error(format!("the recording of `{path}` is dated in the future: {taken}"))
                .help("check the clocks of this runner and of the runner that records")
                .help(again.as_str())
                .into());
        }
        if age_of(cluster).is_none_or(|age| age > OLDEST) {
            return Err(outdated(format!("the recording of `{path}` is over a day old: {taken}")));
        }
        if let Some(end) = last_rollout.filter(|end| seconds(taken) < Some(*end)) {
            return Err(outdated(format!(
                "the recording of `{path}` is from {taken}, before its last rollout ended at {}",
                date(end)
            )));
        }

        let state = cluster.state.as_ref().map_err(|why| {
            let of_file = format!(
                "if this {} repairs the cause: merge it despite this check, and apply it with the manual run",
                self.job.noun
            );
            not_recorded(cluster, why).help(format!("repair that, and {again}")).help(of_file)
        })?;
        if wanted.tls.is_some() && state.recording.evidence.hosts.is_none() {
            let message = format!("`tls` needs the hosts, and the recording of `{path}` has none");
            let help = "merge `driver: { kind: ssh }` first, so that the hosts are recorded";
            return Err(Code::NoUsableRecording.error(message).help(help).into());
        }
        Ok(state)
    }

    /// Says how old the recordings of these files are, such as `from a recording that was 14 min old`.
    pub(super) fn describe_age(&self, files: &[&FleetFile]) -> Option<String> {
        let all: Vec<_> = files
            .iter()
            .filter_map(|file| self.clusters.of(file))
            .filter(|it| !is_from_the_future(it))
            .collect();
        let (seconds, taken) =
            all.iter().filter_map(|it| Some((age_of(it)?, seconds(&it.observed_at)?))).max()?;
        let what =
            if all.len() == 1 { "a recording that was" } else { "recordings that were up to" };
        Some(format!("from {what} {} old, taken at {}", age(seconds), date(taken)))
    }
}

/// Whether a recording is dated too far ahead. It would never expire, and would count as newer than every rollout.
fn is_from_the_future(cluster: &RecordedCluster) -> bool {
    seconds(&cluster.observed_at) > seconds(&now()).map(|now| now + CLOCK_SKEW)
}

/// Returns the age of a recording in seconds. Another runner's clock may be ahead, so that is never negative.
fn age_of(cluster: &RecordedCluster) -> Option<u64> {
    let age = seconds(&now())? - seconds(&cluster.observed_at)?;
    Some(age.try_into().unwrap_or(0))
}
