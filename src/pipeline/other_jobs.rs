//! The clusters outside a job's `files`. The job cannot observe them, and knows them only from git and the comments.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::slice;

use crate::base::finding::Finding;
use crate::cli::fleet::{Fleet, FleetFile, resolved};
use crate::model::topology::is_yaml;
use crate::pipeline::history;
use crate::pipeline::reviews::{MergedPullRequest, ReviewFinder};
use crate::plan::reviews::markers::PullRequestComment;
use crate::plan::reviews::next_change::{Review, RolloutCluster};

/// A cluster that a comment lists.
struct ListedCluster {
    /// The cluster's topology file, as the comment names it.
    file: String,
    /// The current path of the cluster's topology file, after any renames.
    path: PathBuf,
    review: Review,
}

/// Returns the clusters of later jobs with their reviews. The list is empty unless one of the job's `own` clusters may
/// hold them back.
pub(super) fn later_clusters(
    own: &[RolloutCluster],
    fleet: &Fleet,
    reviews: &mut ReviewFinder<'_>,
) -> Result<Vec<RolloutCluster>, Finding> {
    let may_hold = |target: &RolloutCluster| {
        target.open_reviews().any(|review| review.request.is_some())
            && target.verdict(true) != target.verdict(false)
    };
    if !own.iter().any(may_hold) {
        return Ok(Vec::new());
    }

    let paths = by_written_order(fleet).unwrap_or_else(|| by_comments(reviews));
    let mut later = Vec::new();
    for others in read_each(&paths) {
        for file in others.clusters().into_iter().filter(|it| !fleet.has(&it.real_path)) {
            let reviews = reviews.under_any_name(file)?.into_iter().map(|(it, _)| it).collect();
            later.push(RolloutCluster { reviews, ..RolloutCluster::default() });
        }
    }

    Ok(later)
}

/// Reads the topology files in which to look for a revert of pull request `number` in other jobs' clusters.
pub(super) fn fleets_with_earlier_clusters(
    number: u64,
    fleet: &Fleet,
    reviews: &ReviewFinder<'_>,
) -> Vec<Fleet> {
    if let Some(order) = &fleet.order {
        return read_each(&order.paths);
    }

    let changed = reviews.since(number).flat_map(|commit| &commit.changed.0);
    let mut paths: BTreeSet<_> = changed.filter(|path| is_yaml(path)).cloned().collect();
    if let Some(request) = reviews.requests.get(&number) {
        let all = request.comments().flat_map(|comment| listed(comment, request, reviews));
        paths.extend(all.map(|cluster| cluster.path));
    }
    paths.retain(|path| path.is_file() && !fleet.has(path));

    // Not every YAML file of a repository is a topology.
    let mut fleets = read_each(&Vec::from_iter(paths));
    fleets.retain(|fleet| fleet.files.iter().all(|file| file.contents.is_ok()));
    fleets
}

/// Whether the cluster `other` may come before the job's cluster `own` in the rollout of pull request `number`.
pub(super) fn comes_before(
    other: &FleetFile,
    own: &FleetFile,
    number: u64,
    fleet: &Fleet,
    reviews: &ReviewFinder<'_>,
) -> bool {
    let in_job = |file: &FleetFile| fleet.position(&file.real_path);
    if in_job(other).is_some() {
        return in_job(other) < in_job(own);
    }

    if let Some(order) = &fleet.order
        && order.position(own).is_some()
    {
        return order.position(other) <= order.position(own);
    }

    // A comment's order may be only alphabetical. So `other` counts as later only if it is also not done, as an earlier
    // job's cluster would be.
    let mut comments =
        reviews.requests.get(&number).into_iter().flat_map(MergedPullRequest::comments);
    !comments.any(|comment| {
        let [other, own] = [other, own].map(|file| reviews.position_in(comment, number, file));
        other.zip(own).is_some_and(|(other, own)| other > own && !comment.review(other).is_done)
    })
}

/// The files of a pull request whose reviewed changes this job cannot make, and no other job has made.
pub(super) fn waiting_files(
    request: &MergedPullRequest,
    fleet: &Fleet,
    reviews: &ReviewFinder<'_>,
) -> BTreeSet<String> {
    let all = request.comments().flat_map(|comment| listed(comment, request, reviews));
    let waits = |review: &Review| review.is_change() && !review.is_done && !review.is_used_up;
    let waiting = all.filter(|it| waits(&it.review) && it.path.exists() && !fleet.has(&it.path));
    waiting.map(|it| it.file).collect()
}

/// Reads the topology files under each path. Skips paths that were deleted or cannot be listed.
pub(super) fn read_each(paths: &[PathBuf]) -> Vec<Fleet> {
    let existing = paths.iter().filter(|path| path.exists());
    existing.filter_map(|path| Fleet::read(slice::from_ref(path), true).ok()).collect()
}

/// Returns the order file's paths from the job's first cluster onwards.
fn by_written_order(fleet: &Fleet) -> Option<Vec<PathBuf>> {
    let order = fleet.order.as_ref()?;
    let first = fleet.clusters().into_iter().filter_map(|file| order.position(file)).min()?;
    Some(order.paths.get(first..)?.to_vec())
}

/// Returns the files of all clusters that the comments list as not done. Without an order file, only the workflow knows
/// the order of its jobs, so any of them may come later.
fn by_comments(reviews: &ReviewFinder<'_>) -> Vec<PathBuf> {
    let all = reviews.requests.values().flat_map(|request| {
        request.comments().flat_map(|comment| listed(comment, request, reviews))
    });
    let open = all.filter(|it| !it.review.is_done && it.path.is_file());
    open.map(|it| it.path).collect::<BTreeSet<_>>().into_iter().collect()
}

fn listed(
    comment: &PullRequestComment,
    request: &MergedPullRequest,
    reviews: &ReviewFinder<'_>,
) -> Vec<ListedCluster> {
    let since = reviews.commits.get(..request.age).unwrap_or_default();
    let all = comment.files().map(|(position, file)| ListedCluster {
        path: history::path_after(since, resolved(file.as_ref())),
        review: comment.review(position),
        file,
    });
    all.collect()
}
