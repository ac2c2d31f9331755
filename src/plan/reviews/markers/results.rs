//! The results in a comment. Each job that applies has one: a marker, and the lines of a quotation.
//!
//! ```text
//! <!-- etcdplan:result files=DIGEST state=STATE run=RUN stopped=RUN,RUN applied=1,2 unchanged=3 used=4 stop=COMMIT -->
//! ```
//!
//! The clusters in `applied` and `unchanged` are done, and those in `used` have only had their change. `stop` may also
//! be `none` or `undated`. A re-run of a run in `stopped` resumes the rollout. The optional `held=RUN,RUN` lists the
//! runs that stopped because the change was reverted in an earlier cluster. No other re-run releases such a change. The
//! optional `ended=1:TIME,2:TIME` says when the job last finished with each cluster, in seconds since 1970.

use std::collections::{BTreeMap, BTreeSet};

use crate::plan::reviews::markers::{PullRequestComment, RESULT, joined, list, word};
use crate::plan::reviews::stop::RolloutStop;

/// The beginning of the line that names the clusters which are left to other jobs. Later jobs look for it.
pub(crate) const OUTSIDE: &str = "- Reviewed, but not done, and not among the files of this job: ";

/// One job's result in a comment: its marker line, and the quoted text for people.
#[derive(Clone, Debug)]
pub(super) struct JobResult {
    pub marker: String,
    pub text: String,
}

/// The new result that a job writes into a comment.
#[derive(Debug, Default)]
pub(crate) struct JobResultUpdate<'a> {
    /// The digest of the job's `files`.
    pub job: &'a str,
    pub run: &'a str,
    pub state: JobResultState,
    pub applied: BTreeSet<usize>,
    /// The positions of the clusters that are done without a change by this job, or whose applied change was reverted.
    pub unchanged: BTreeSet<usize>,
    pub used_up: BTreeSet<usize>,
    /// For each cluster that has had its turn in this run: when the run ended, in seconds since 1970.
    pub ended: BTreeMap<usize, i64>,
    pub stop: Option<RolloutStop<String>>,
    /// Whether a re-run of this run resumes the rollout.
    pub may_resume: bool,
    /// Whether this run stopped because the change was reverted in an earlier cluster.
    pub is_held: bool,
    /// Whether clusters of the pull request are left to other jobs.
    pub leaves_clusters: bool,
    pub text: String,
}

/// The state of a job, as its result marker records it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub(crate) enum JobResultState {
    #[default]
    Started,
    Failed,
    /// A rollout has applied the pull request's changes. The job succeeded, or failed only for another pull request.
    Applied,
    /// The job ended without a failure for this pull request, whose clusters got no change other than a revert.
    Finished,
}

impl PullRequestComment {
    pub(crate) const fn has_result(&self) -> bool {
        !self.results.is_empty()
    }

    /// Returns the text of a job's result, unless its state is `applied` or `finished`.
    pub(crate) fn unfinished_result(&self, job: &str) -> Option<&str> {
        self.result_of(job).filter(|result| !result.has_ended_well()).map(|it| it.text.as_str())
    }

    /// Returns the positions of the clusters that a job has applied.
    pub(crate) fn applied(&self, job: &str) -> BTreeSet<usize> {
        self.result_of(job).map_or_default(|result| list(&result.marker, "applied"))
    }

    /// Returns the stop of each job that has stopped the rollout. `job` and `run` identify the caller, and `job` is
    /// `None` if the comment has a different `name` from the caller's.
    pub fn stops(&self, job: Option<&str>, run: &str) -> Vec<RolloutStop<String>> {
        let stop = |result: &JobResult| {
            // Another job of this very run is still at work, or has passed: a failed one would have ended the run.
            let is_sibling =
                word(&result.marker, "run") == Some(run) && word(&result.marker, "files") != job;
            if is_sibling { result.recorded_stop() } else { result.stop() }
        };
        self.results.iter().filter_map(stop).collect()
    }

    pub(crate) fn stop_of(&self, job: &str) -> Option<RolloutStop<String>> {
        self.result_of(job)?.stop()
    }

    /// Whether a job has begun, and recorded no end.
    pub(crate) fn is_being_applied(&self) -> bool {
        self.results.iter().any(JobResult::lacks_end)
    }

    /// Whether an earlier attempt of this job and run stopped the rollout, which makes this attempt a deliberate retry.
    pub fn has_stopped(&self, job: &str, run: &str) -> bool {
        self.result_of(job).is_some_and(|result| result.stopped_runs().contains(run))
    }

    /// Whether an earlier attempt of this job and run has reported that a revert holds the change back.
    pub(crate) fn was_held(&self, job: &str, run: &str) -> bool {
        self.result_of(job).is_some_and(|result| result.held_runs().contains(run))
    }

    /// Removes the warnings of earlier jobs about clusters that were left to other jobs. Returns whether there were
    /// any.
    pub(crate) fn drop_outside_warnings(&mut self) -> bool {
        let is_warning = |line: &str| line.trim_start_matches("> ").starts_with(OUTSIDE);
        let mut has_dropped = false;
        for result in self.results.iter_mut().filter(|it| it.text.lines().any(is_warning)) {
            let kept: Vec<_> = result.text.lines().filter(|line| !is_warning(line)).collect();
            result.text = kept.join("\n").replacen("> [!WARNING]", "> [!NOTE]", 1);
            has_dropped = true;
        }
        has_dropped
    }

    /// Replaces a job's result, and carries over the clusters and runs that its earlier result recorded.
    pub(crate) fn update(&mut self, update: JobResultUpdate<'_>) {
        let JobResultUpdate {
            job,
            run,
            state,
            mut applied,
            mut unchanged,
            mut used_up,
            ended,
            stop,
            may_resume,
            is_held,
            leaves_clusters,
            text,
        } = update;

        let is_done = |position: &usize| self.results.iter().any(|it| it.has_done(*position));
        let earlier = self.result_of(job);
        let mut stopped = earlier.map_or_default(JobResult::stopped_runs);
        stopped.extend(may_resume.then(|| run.to_owned()));
        let mut held = earlier.map_or_default(JobResult::held_runs);
        held.extend(is_held.then(|| run.to_owned()));

        applied.extend((&self.applied(job) - &unchanged).into_iter().filter(is_done));
        unchanged.extend((1..=self.clusters().count()).filter(is_done));
        let done = &applied | &unchanged;
        used_up.extend(earlier.iter().flat_map(|it| list::<usize>(&it.marker, "used")));

        let mut ends = earlier.map_or_default(JobResult::ends);
        ends.extend(ended);
        let ends = joined(ends.iter().map(|(position, time)| format!("{position}:{time}")));

        let stop = match &stop {
            None => "none",
            Some(RolloutStop::Undated) => "undated",
            Some(RolloutStop::At(commit)) => commit,
        };
        let down = earlier.and_then(|earlier| word(&earlier.marker, "down"));
        let marker = format!(
            "{RESULT}files={job} state={state} run={run} {}stopped={} applied={} unchanged={} \
             used={} stop={stop} {}{}-->",
            down.map_or_default(|down| format!("down={down} ")),
            joined(&stopped),
            joined(&applied),
            joined(&unchanged - &applied),
            joined(&used_up - &done),
            if held.is_empty() { String::new() } else { format!("held={} ", joined(&held)) },
            if ends.is_empty() { ends } else { format!("ended={ends} ") },
        );

        // Once all is done, the failure of a job that had other `files` is no longer true.
        let is_over = done.len() == self.clusters().count() && !leaves_clusters;
        let is_kept = |result: &JobResult| {
            word(&result.marker, "files") != Some(job) && (!is_over || result.has_ended_well())
        };
        self.results.retain(is_kept);
        self.results.push(JobResult { marker, text });
    }

    fn result_of(&self, job: &str) -> Option<&JobResult> {
        self.results.iter().find(|result| word(&result.marker, "files") == Some(job))
    }
}

impl JobResult {
    fn has_ended_well(&self) -> bool {
        matches!(word(&self.marker, "state"), Some("applied" | "finished"))
    }

    fn lacks_end(&self) -> bool {
        word(&self.marker, "state") == Some("started")
    }

    /// Returns the point at which this job stopped the rollout, if it did. A job that recorded no end counts as stopped
    /// at an unknown time.
    fn stop(&self) -> Option<RolloutStop<String>> {
        if self.lacks_end() { Some(RolloutStop::Undated) } else { self.recorded_stop() }
    }

    fn recorded_stop(&self) -> Option<RolloutStop<String>> {
        match word(&self.marker, "stop") {
            Some("none") => None,
            Some("undated") => Some(RolloutStop::Undated),
            Some(commit) => Some(RolloutStop::At(commit.to_owned())),
            // Before 0.5, a failure does not say whether the job had begun, and only its text shows a handover.
            None => (!self.has_ended_well()
                && !self.text.contains(": a newer commit has changed it"))
            .then_some(RolloutStop::Undated),
        }
    }

    fn stopped_runs(&self) -> BTreeSet<String> {
        let mut runs = list(&self.marker, "stopped");

        // Before 0.4, there is no list.
        let is_unlisted = word(&self.marker, "stopped").is_none() && !self.has_ended_well();
        if is_unlisted && let Some(own) = word(&self.marker, "run") {
            runs.insert(own.to_owned());
        }
        runs
    }

    fn held_runs(&self) -> BTreeSet<String> {
        list(&self.marker, "held")
    }

    pub(super) fn ends(&self) -> BTreeMap<usize, i64> {
        let parse = |item: &String| {
            let (position, time) = item.split_once(':')?;
            Some((position.parse().ok()?, time.parse().ok()?))
        };
        list::<String>(&self.marker, "ended").iter().filter_map(parse).collect()
    }

    /// Whether this result records the cluster at this position as done.
    pub(super) fn has_done(&self, position: usize) -> bool {
        let has = |key| word(&self.marker, key).is_some();
        // etcdplan 0.2 has no lists.
        if !has("stopped") && !has("down") {
            return self.has_ended_well();
        }

        let lists = ["applied", "unchanged", "unmade", "withdrawn"];
        let mut done: BTreeSet<usize> =
            lists.iter().flat_map(|key| list(&self.marker, key)).collect();
        // etcdplan 0.3 also lists the cluster that was unhealthy after its change.
        if !has("stopped") && self.text.contains("**Stopped after**") {
            done.pop_last();
        }
        done.contains(&position)
    }
}
