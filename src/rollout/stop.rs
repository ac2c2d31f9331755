//! When a rollout has stopped, so that only a person may resume it.
//!
//! A stop is dated by a commit, because the clocks of a runner and a forge do not agree on what came first.

use std::collections::BTreeSet;

use crate::rollout::decision::{Target, Verdict};

/// A job has begun to apply a pull request, and has not succeeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Stop<Commit> {
    /// The job recorded no end, so any commit may be older than the stop.
    Undated,
    /// The commits after this one were merged after the stop.
    At(Commit),
}

/// What one job has done about one pull request.
#[derive(Clone, Copy, Debug)]
pub struct Attempt {
    /// Whether it began to apply the pull request.
    pub has_begun: bool,
    /// Whether a person has started or repeated the job to resume that rollout.
    pub is_resumed: bool,
    /// How the whole job has ended.
    pub end: JobEnd,
}

/// How a job has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobEnd {
    /// Nothing of its clusters waits.
    Succeeded,
    /// It has left the rest to the run of a newer commit.
    HandedOver,
    /// It failed, or was cancelled.
    Failed,
}

impl Attempt {
    /// The stop that the job leaves in place of its `earlier` one. `now` dates a stop.
    pub fn stop<C>(
        self,
        earlier: Option<Stop<C>>,
        now: impl FnOnce() -> Stop<C>,
    ) -> Option<Stop<C>> {
        match (self.end, earlier) {
            (JobEnd::Failed, _) if self.has_begun => Some(now()),
            (JobEnd::Succeeded, _) if self.is_resumed => None,
            (JobEnd::HandedOver, _) if self.is_resumed && self.has_begun => None,
            (_, Some(Stop::Undated)) => Some(now()),
            (_, earlier) => earlier,
        }
    }
}

/// The stopped rollouts that a new pull request fixes, and so resumes: it changes the cluster at which they stand. Its
/// clusters are those of the push. Returns each rollout's pull request, and the position of that cluster.
pub fn fixed_rollouts(targets: &[Target], verdicts: &[Verdict]) -> Vec<(u64, usize)> {
    let (mut met, mut fixed) = (BTreeSet::new(), Vec::new());
    let clusters = targets.iter().zip(verdicts).enumerate();
    for (position, (target, verdict)) in clusters.filter(|(_, (_, it))| !it.is_settled()) {
        let stopped = target.open_reviews().filter(|it| it.stop_age.is_some_and(|age| age > 0));
        for request in stopped.filter_map(|review| review.request) {
            if met.insert(request) && target.is_in_push && *verdict == Verdict::Apply {
                fixed.push((request, position));
            }
        }
    }
    fixed
}
