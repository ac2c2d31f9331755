//! What a job learns from git, the comments and its clusters, as `src/cli/ci` gathers it.

use etcdplan::internal::{Review, RolloutCluster, RolloutStop, fixed_rollouts, own_verdicts};

use super::job::{Rule, Start};
use super::world::{CLUSTERS, COMMITS, Cluster, JobResult, Plan, World};

/// What a job knows of a cluster.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Known {
    cluster: Cluster,
    file: u8,
    /// The open reviews, the newest first.
    reviews: [Option<KnownReview>; COMMITS],
    is_in_push: bool,
    is_outdated: bool,
    pub has_failed: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct KnownReview {
    request: Option<u64>,
    age: usize,
    plan: Option<Plan>,
    is_used_up: bool,
    stop_age: Option<usize>,
    is_resumed: bool,
    held_by_revert_in: Option<usize>,
}

impl Known {
    pub fn new(world: &World, start: Start, index: usize, without: Option<Rule>) -> Self {
        let (run, has) = (start.run, |rule| without != Some(rule));
        let is_touched =
            |index: usize| world.history[run + 1..].iter().any(|it| it.reviews[index].is_some());
        let first = if has(Rule::EarlierJobsCount) { 0 } else { index };
        let mut known = Self {
            cluster: Cluster { waits: false, is_used_up: false, ..world.clusters[index] },
            file: world.history[run].files[index],
            is_in_push: is_in_push(world, run, index) && has(Rule::ThePushMustArrive),
            is_outdated: (first..=index).any(is_touched) && has(Rule::NewerCommitsCount),
            ..Self::default()
        };
        let touches =
            (0..=run).rev().filter_map(|it| Some((it, world.history[it].reviews[index]?)));
        let open = touches.take_while(|(_, review)| !review.is_done || !has(Rule::AReviewIsUsedUp));
        let open = open.take(if has(Rule::OlderReviewsCount) { COMMITS } else { 1 });
        for (place, (commit, review)) in known.reviews.iter_mut().zip(open) {
            let is_released = !has(Rule::ARevertHoldsTheRest)
                || is_released(world, start, commit)
                || (!has(Rule::ARetryReleasesNothing) && is_resumed(world, start, commit));
            *place = Some(KnownReview {
                request: world.history[commit].is_request.then_some(commit as u64),
                age: run - commit,
                plan: review.plan,
                is_used_up: review.is_used_up && has(Rule::AReviewIsUsedUp),
                stop_age: stop_age(world, start, commit).filter(|_| has(Rule::OnlyAPersonResumes)),
                is_resumed: is_resumed(world, start, commit),
                held_by_revert_in: if is_released {
                    None
                } else {
                    find_revert(world, run, commit, index)
                        .or_else(|| find_revert(world, world.commits - 1, commit, index))
                },
            });
        }
        known
    }

    /// As the jobs before its own know it.
    pub fn unseen(self) -> Self {
        Self { cluster: Cluster { is_cut_off: true, ..Cluster::default() }, ..self }
    }

    pub fn target(&self, without: Option<Rule>) -> RolloutCluster {
        let Self { cluster, file, reviews, is_in_push, is_outdated, has_failed } = *self;
        let reviews = reviews.into_iter().flatten().map(|review| {
            let KnownReview { request, age, plan, is_used_up, stop_age, is_resumed, .. } = review;
            let held_by_revert_in = review.held_by_revert_in.map(|index| index.to_string());
            let plan = plan.map(|plan| Plan {
                from: if without == Some(Rule::OnlyWhatWasShown) { !plan.to } else { plan.from },
                ..plan
            });
            let shown = plan.map(|plan| plan.shown(cluster));
            Review {
                request,
                age,
                shown,
                is_used_up,
                stop_age,
                is_resumed,
                held_by_revert_in,
                ..Review::default()
            }
        });
        let mut seen = (!cluster.is_cut_off).then(|| cluster.seen(file));
        // Only the record's end is hidden. Its stamp also says which members a change has cost, which is another rule.
        if let Some(last) = seen.as_mut().and_then(|seen| seen.last_change.as_mut()) {
            last.finished &= without != Some(Rule::AReviewIsUsedUp);
        }
        RolloutCluster {
            live: seen,
            reviews: reviews.collect(),
            is_in_push,
            is_outdated,
            has_failed,
        }
    }
}

impl JobResult {
    pub fn stop_for_later_runs(self) -> Option<RolloutStop<u8>> {
        self.started.map(|_| RolloutStop::Undated).or(self.stop)
    }
}

/// A bit for each request whose rollout the `plan` job of the last commit promises to resume.
pub fn resumed_by_last_commit(world: &World) -> u8 {
    let start = Start { run: world.commits - 1, job: 0, is_resume: false };
    let clusters = CLUSTERS.filter(|index| world.has_file(*index));
    let targets: Vec<_> =
        clusters.map(|it| Known::new(world, start, it, None).target(None)).collect();
    fixed_rollouts(&targets, &own_verdicts(&targets, &[])).iter().map(|(it, _)| 1 << it).sum()
}

pub const fn is_in_push(world: &World, run: usize, index: usize) -> bool {
    world.history[run].reviews[index].is_some()
}

pub const fn is_resumed(world: &World, start: Start, request: usize) -> bool {
    start.is_resume || world.history[request].results[start.job].stopped_runs >> start.run & 1 == 1
}

/// Whether a person has started the workflow, or has repeated a run that reported the revert.
pub const fn is_released(world: &World, start: Start, request: usize) -> bool {
    start.is_resume || world.history[request].results[start.job].held_runs >> start.run & 1 == 1
}

/// The earlier cluster in which the commit of `run` has reverted a change that this cluster's file still has.
fn find_revert(world: &World, run: usize, request: usize, index: usize) -> Option<usize> {
    let (before, after, now) =
        (world.files_before(request), &world.history[request], &world.history[run]);
    let changed = |at: usize| before[at] ^ after.files[at];
    let kept = |at: usize| changed(at) & (before[at] ^ now.files[at]);
    if !after.is_request || kept(index) == 0 {
        return None;
    }
    (0..index).find(|earlier| now.has_file(*earlier) && kept(*earlier) != changed(*earlier))
}

fn stop_age(world: &World, start @ Start { run, job, .. }: Start, request: usize) -> Option<usize> {
    let results = world.history[request].results.into_iter().enumerate();
    let stops = results.filter_map(|(its, result)| {
        if its != job && result.started == Some(start.run_id()) {
            result.stop
        } else {
            result.stop_for_later_runs()
        }
    });
    let ages = stops.map(|stop| {
        if let RolloutStop::At(commit) = stop { run.saturating_sub(commit.into()) } else { 0 }
    });
    ages.min().filter(|age| (0..*age).all(|it| world.history[run - it].resumes >> request & 1 == 0))
}
