//! Decides when a rollout counts as stopped, so that only a person may resume it.
//!
//! A stop is dated by a commit, because a runner's clock may disagree with that of GitHub or GitLab.

use std::collections::BTreeSet;

use crate::plan::reviews::next_change::{RolloutCluster, RolloutDecision};

/// The point in the commit history at which a rollout stopped, after a job began to apply it and did not succeed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RolloutStop<Commit> {
    /// The rollout stopped at an unknown point, as when the job recorded no end or could not fetch the branch. No
    /// commit counts as merged after the stop.
    Undated,
    /// The rollout stopped with the branch at this commit, so any later commit was merged after the stop.
    At(Commit),
}

/// One job's attempt to apply one pull request.
#[derive(Clone, Copy, Debug)]
pub struct RolloutAttempt {
    /// Whether the job began to apply the pull request.
    pub has_begun: bool,
    /// Whether a person has started or repeated the job to resume the pull request's rollout.
    pub is_resumed: bool,
    /// How the whole job has ended.
    pub end: JobEnd,
}

/// How a job has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobEnd {
    /// The job left no change pending on its clusters.
    Succeeded,
    /// The job left the remaining changes to the run of a newer commit.
    HandedOver,
    /// The job failed, or was cancelled.
    Failed,
}

impl RolloutAttempt {
    /// Returns the stop to record after this attempt, in place of the job's `earlier` one. `now` creates a stop dated
    /// at the present.
    pub fn stop<C>(
        self,
        earlier: Option<RolloutStop<C>>,
        now: impl FnOnce() -> RolloutStop<C>,
    ) -> Option<RolloutStop<C>> {
        match (self.end, earlier) {
            (JobEnd::Failed, _) if self.has_begun => Some(now()),
            (JobEnd::Succeeded, _) if self.is_resumed => None,
            (JobEnd::HandedOver, _) if self.is_resumed && self.has_begun => None,
            (_, Some(RolloutStop::Undated)) => Some(now()),
            (_, earlier) => earlier,
        }
    }
}

/// Finds the stopped rollouts that a new pull request resumes, because it changes the cluster at which they stopped.
///
/// `is_in_push` marks the new pull request's clusters. Returns each rollout's pull request, and the index of that
/// cluster.
pub fn fixed_rollouts(
    targets: &[RolloutCluster],
    verdicts: &[RolloutDecision],
) -> Vec<(u64, usize)> {
    let (mut met, mut fixed) = (BTreeSet::new(), Vec::new());
    let clusters = targets.iter().zip(verdicts).enumerate();
    for (position, (target, verdict)) in clusters.filter(|(_, (_, it))| !it.is_settled()) {
        let stopped = target.open_reviews().filter(|it| it.stop_age.is_some_and(|age| age > 0));
        for request in stopped.filter_map(|review| review.request) {
            if met.insert(request) && target.is_in_push && *verdict == RolloutDecision::Apply {
                fixed.push((request, position));
            }
        }
    }
    fixed
}
