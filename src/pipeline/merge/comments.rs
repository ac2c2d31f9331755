//! What the `apply` job records in the comments: its beginning, and its result.

use crate::base::amount::{now, seconds};
use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::path::Path;

use crate::base::finding::Finding;
use crate::cli::fleet::from_working_directory;
use crate::pipeline::merge::ApplyJobRun;
use crate::pipeline::merge::outcome::ApplyJobOutcome;
use crate::pipeline::other_jobs::waiting_files;
use crate::pipeline::reviews::{MergedPullRequest, position_of};
use crate::plan::reviews::markers::{JobResultState, JobResultUpdate, PullRequestComment};
use crate::plan::reviews::next_change::{RolloutDecision, StopReason};
use crate::plan::reviews::stop::{RolloutAttempt, RolloutStop};
use crate::report::rollout::{RolloutResultRow, alert, list, span};

/// A cluster for which a pull request has an open review.
struct ClusterWithOpenReview<'r> {
    row: &'r RolloutResultRow,
    /// The path that the cluster's file had in the reviewed pull request.
    path: &'r Path,
    /// Whether the cluster has received the reviewed change, and the comment does not record that yet.
    is_newly_used_up: bool,
}

impl ApplyJobRun<'_> {
    /// Adds "Being applied" to a pull request's comment. The text says how to resume, because it remains if the runner
    /// is lost.
    pub(super) fn write_beginning(&mut self, number: u64) -> Result<(), Finding> {
        let (id, mut comment) = self.current_comment(number)?;
        let words = format!(
            "**Being applied** in {}. If that run has ended without a result here, {}.",
            self.job.run_link(),
            self.how_to_resume("re-run it")
        );
        let earlier = EarlierAttempts::of(&comment, &self.job.files, &BTreeSet::new());
        let text = alert("NOTE", &[words, earlier.warnings]);

        let is_resumed = self.resumed.contains(&number);
        let stop = if is_resumed { None } else { self.stops.get(&number).cloned() };
        comment.update(JobResultUpdate {
            stop,
            may_resume: true,
            ..self.update(number, JobResultState::Started, text)
        });
        self.job.write(number, id, &comment.to_string())
    }

    /// Writes the result into each comment that needs an update. A failed write is only a warning: the cluster shows
    /// the finished apply, and a later run records it.
    pub(super) fn write_results(&mut self, outcome: &ApplyJobOutcome) {
        let (job, now) = (self.job, OnceCell::new());
        let now = || {
            now.get_or_init(|| job.fetch_branch().map_or(RolloutStop::Undated, RolloutStop::At))
                .clone()
        };
        for number in self.reviews.requests.keys().copied().collect::<Vec<_>>() {
            let (has_begun, is_resumed) =
                (self.begun.contains(&number), self.resumed.contains(&number));
            let earlier = self.stops.get(&number).cloned();
            let stop = RolloutAttempt { has_begun, is_resumed, end: outcome.end }
                .stop(earlier.clone(), now);

            let matters_elsewhere = stop != earlier && !self.outside(number).is_empty();
            if (has_begun || matters_elsewhere || self.has_news(number, outcome))
                && self.write_result(number, outcome, stop).is_err()
            {
                let words = format!(
                    "The result could not be written into {} {number}. A later run records what is done.",
                    job.noun
                );
                job.annotate("warning", &words);
            }
        }
    }

    /// Whether this run has anything to report in the comment of pull request `number`.
    fn has_news(&self, number: u64, outcome: &ApplyJobOutcome) -> bool {
        let comment = self.reviews.requests.get(&number).and_then(MergedPullRequest::comment);
        let is_stale = comment.is_some_and(|it| it.unfinished_result(&self.job.files).is_some());
        let warns = comment.is_some_and(|it| !it.has_result()) && !self.outside(number).is_empty();
        let is_own = self.own == Some(number);
        let is_news = |part: &ClusterWithOpenReview<'_>| {
            part.row.verdict != RolloutDecision::Pass || part.is_newly_used_up
        };

        let rows = self.rows_for(number, outcome);
        (is_own && (outcome.failure.is_some() || is_stale || warns))
            || comment
                .is_some_and(|comment| !self.no_longer_applied(number, comment, &rows).is_empty())
            || self.parts(number, &rows).iter().any(is_news)
    }

    fn write_result(
        &mut self,
        number: u64,
        outcome: &ApplyJobOutcome,
        stop: Option<RolloutStop<String>>,
    ) -> Result<(), Finding> {
        let (id, mut comment) = self.current_comment(number)?;
        let rows = self.rows_for(number, outcome);
        let parts = self.parts(number, &rows);
        let outside = self.outside(number);

        let is_own = self.own == Some(number);
        let is_unfinished = parts.iter().any(|part| !part.row.verdict.is_settled())
            || (stop.is_some() && !outside.is_empty());
        let failure = if is_own || is_unfinished { outcome.failure.as_ref() } else { None };
        let state = if failure.is_some() {
            JobResultState::Failed
        } else if parts.iter().any(|part| part.row.has_received_change()) {
            JobResultState::Applied
        } else {
            JobResultState::Finished
        };

        let mut listed = rows.clone();
        if !is_own && failure.is_none() {
            listed.retain(|row| {
                row.reverted.is_some() || parts.iter().any(|part| part.row.file == row.file)
            });
        }
        let reverted = self.no_longer_applied(number, &comment, &rows);
        let list = EarlierAttempts::of(&comment, &self.job.files, &reverted).list_with(&listed);
        let text = self.result(failure, &list, &outside);

        // Re-running a job that failed for a different pull request must not resume this rollout.
        let has_stopped_here =
            parts.iter().any(|it| matches!(it.row.verdict, RolloutDecision::Stop(_)));
        let may_resume = has_stopped_here || (is_own && failure.is_some());
        let mut update = JobResultUpdate {
            stop,
            may_resume,
            is_held: self.is_held_by_revert(number),
            unchanged: reverted,
            ..self.update(number, state, text)
        };

        for ClusterWithOpenReview { row, path, is_newly_used_up } in parts {
            let positions = match row.verdict {
                RolloutDecision::Done if row.has_received_change() => Some(&mut update.applied),
                RolloutDecision::Done => Some(&mut update.unchanged),
                _ => is_newly_used_up.then_some(&mut update.used_up),
            };
            let file = from_working_directory(path).to_string_lossy();
            let position = position_of(&comment, path)
                .or_else(|| positions.is_some().then(|| comment.add_file(&file)));
            if let Some(positions) = positions {
                positions.extend(position);
            }
            update.ended.extend(position.zip(row.turn.as_ref().and(seconds(&now()))));
        }

        comment.drop_outside_warnings();
        comment.update(update);
        self.job.write(number, id, &comment.to_string())?;

        for (id, mut other) in
            self.reviews.requests.get(&number).iter().flat_map(|it| it.others.clone())
        {
            // Skip a comment whose own job may be about to write: GitHub and GitLab cannot reject a stale edit.
            if !other.is_being_applied() && other.drop_outside_warnings() {
                self.job.write(number, Some(id), &other.to_string())?;
            }
        }
        Ok(())
    }

    /// Returns the job's result rows for one pull request's comment. A row is marked as reverted once the revert has
    /// reached its cluster.
    fn rows_for(&self, number: u64, outcome: &ApplyJobOutcome) -> Vec<RolloutResultRow> {
        let mut rows = outcome.rows.clone();
        for (index, extent) in self.reverts.get(&number).into_iter().flatten() {
            if let Some(row) = rows.get_mut(*index)
                && (row.has_applied() || (row.verdict.is_settled() && !row.differs))
            {
                row.reverted = Some(*extent);
            }
        }
        rows
    }

    /// Returns the positions of the clusters that a comment records as applied, but whose change has since been
    /// reverted.
    fn no_longer_applied(
        &self,
        number: u64,
        comment: &PullRequestComment,
        rows: &[RolloutResultRow],
    ) -> BTreeSet<usize> {
        let reverted =
            self.rollout.stages.iter().zip(rows).filter(|(_, row)| row.reverted.is_some());
        let positions: BTreeSet<_> = reverted
            .filter_map(|(stage, _)| self.reviews.position_in(comment, number, stage.file))
            .collect();
        &positions & &comment.applied(&self.job.files)
    }

    /// Whether the job stopped because this pull request's change was reverted in an earlier cluster.
    fn is_held_by_revert(&self, number: u64) -> bool {
        let Some((stage, StopReason::Reverted)) = self.rollout.stopped_stage() else {
            return false;
        };
        stage.target.held_reviews().any(|review| review.request == Some(number))
    }

    /// Fetches the job's comment and its id again, because another job may have written its result meanwhile. If there
    /// is none, returns a new comment without an id.
    fn current_comment(
        &mut self,
        number: u64,
    ) -> Result<(Option<u64>, PullRequestComment), Finding> {
        self.reviews.reload(number)?;
        let (id, comment) =
            self.reviews.requests.get(&number).and_then(|it| it.own.clone()).unzip();
        Ok((id, comment.unwrap_or_else(|| PullRequestComment::new(&self.job.name, None, ""))))
    }

    /// Builds a comment update with this state and text, which records no stop and no cluster as done.
    fn update(&self, number: u64, state: JobResultState, text: String) -> JobResultUpdate<'_> {
        let (job, run) = (self.job.files.as_str(), self.job.run.as_str());
        let leaves_clusters = !self.outside(number).is_empty();
        JobResultUpdate { job, run, state, leaves_clusters, text, ..JobResultUpdate::default() }
    }

    /// Returns the job's clusters for which a pull request has an open review. The list is empty for a pull request
    /// that predates the pipeline, unless its merge created this run's commit.
    fn parts<'r>(
        &'r self,
        number: u64,
        rows: &'r [RolloutResultRow],
    ) -> Vec<ClusterWithOpenReview<'r>> {
        let clusters = self.rollout.stages.iter().zip(&self.places).zip(rows);
        let parts = clusters.filter_map(|((stage, places), row)| {
            let (review, place) =
                stage.target.open_reviews().zip(places).find_map(|(review, place)| {
                    Some((review, place.as_ref().filter(|place| place.number == number)?))
                })?;
            let is_used_up =
                stage.target.has_used_up(review) || (row.has_applied() && !stage.target.has_failed);
            let is_newly_used_up = is_used_up && !review.is_used_up;
            (review.request.is_some() || self.own == Some(number))
                .then_some(ClusterWithOpenReview { row, path: &place.path, is_newly_used_up })
        });
        parts.collect()
    }

    /// Returns the files of a pull request whose changes still wait for other jobs.
    fn outside(&self, number: u64) -> BTreeSet<String> {
        let request = self.reviews.requests.get(&number);
        request.map_or_default(|it| waiting_files(it, self.fleet, &self.reviews))
    }
}

/// The applied files and their warnings, as earlier attempts of a job recorded them in a comment.
struct EarlierAttempts {
    applied: Vec<String>,
    warnings: String,
}

impl EarlierAttempts {
    fn of(comment: &PullRequestComment, job: &str, reverted: &BTreeSet<usize>) -> Self {
        let positions = &comment.applied(job) - reverted;
        let applied =
            comment.files().filter(|(at, _)| positions.contains(at)).map(|(_, file)| file);
        let applied: Vec<_> = applied.collect();

        let lines = comment.unfinished_result(job).into_iter().flat_map(str::lines);
        let is_of_applied = |line: &&str| {
            applied.iter().any(|it| line.starts_with(&format!("- Warning for {}", span(it))))
        };
        let warnings = lines.filter_map(|line| line.strip_prefix("> ")).filter(is_of_applied);
        Self { warnings: warnings.collect::<Vec<_>>().join("\n"), applied }
    }

    fn list_with(&self, rows: &[RolloutResultRow]) -> String {
        let list = list(rows, &self.applied);
        let warnings = self.warnings.lines().filter(|line| !list.contains(line));
        list.lines().chain(warnings).collect::<Vec<_>>().join("\n")
    }
}
