//! Predicts what the run after a merge will do besides the pull request's own plans, with the same decision function as
//! that run.

use crate::pipeline::plans::PullRequestPlans;
use std::collections::BTreeSet;

use crate::base::finding::Finding;
use crate::cli::apply::rollout::RolloutStage;
use crate::cli::fleet::Fleet;
use crate::pipeline::job::CiJob;
use crate::pipeline::other_jobs::later_clusters;
use crate::pipeline::reverts::RevertFinder;
use crate::pipeline::reviews::{MergedPullRequest, ReviewFinder};
use crate::plan::reviews::markers::PullRequestComment;
use crate::plan::reviews::next_change::{
    Review, RolloutCluster, RolloutDecision, StopReason, own_verdicts,
};
use crate::plan::reviews::revert::RevertExtent;
use crate::plan::reviews::stop::fixed_rollouts;
use crate::report::rollout::{IF_CLUSTER_IS_DOWN, alert, span};

/// The maximum number of clusters in a comment's list of pending changes.
const LISTED: usize = 5;

/// The predicted effects of a merge on the rollout, for the pull request's comment.
#[derive(Default)]
pub(super) struct MergeForecast {
    /// The pull requests whose stopped rollouts the merge resumes.
    pub resumes: BTreeSet<u64>,
    /// The other pull requests whose pending changes the merge will apply to clusters that this one does not touch.
    applies: BTreeSet<u64>,
    /// A sentence for the comment's heading that says what would hold back the run after the merge.
    hold: Option<String>,
    /// The lines of the "Pending in the rollout" box, one per cluster. The flag is true if the comment's plans already
    /// show that cluster's change.
    lines: Vec<(bool, String)>,
}

impl MergeForecast {
    /// Predicts the run after the merge of pull request `number`.
    pub(super) fn new(
        number: u64,
        planned: &PullRequestPlans<'_>,
        fleet: &Fleet,
        mut reviews: ReviewFinder<'_>,
    ) -> Result<Self, Finding> {
        let (mut forecast, stages, job) = (Self::default(), &planned.stages, reviews.job);
        if planned.is_recorded {
            // A recording may hide a pending change. Its comment does not.
            reviews.ask_about_earlier_changes(1, &fleet.clusters())?;
        }
        let targets = stages.iter().map(|stage| after_merge(number, stage, &mut reviews));
        let mut targets = targets.collect::<Result<Vec<_>, _>>()?;
        let later = later_clusters(&targets, fleet, &mut reviews)?;

        let mut reverts = RevertFinder::new(&mut reviews);
        let clusters = stages.iter().map(|stage| stage.file).zip(&mut targets);
        reverts.hold_reverted_changes(fleet, clusters)?;

        for (request, position) in fixed_rollouts(&targets, &own_verdicts(&targets, &later)) {
            // Fully reverting a change in staging must not resume its rollout to production.
            if let Some(stage) = stages.get(position)
                && reverts.extent(request, stage.file)? != Some(RevertExtent::Whole)
            {
                forecast.resumes.insert(request);
            }
        }

        for review in targets.iter_mut().flat_map(|target| &mut target.reviews) {
            if review.request.is_some_and(|it| forecast.resumes.contains(&it)) {
                review.stop_age = None;
            }
        }

        for ((stage, target), verdict) in
            stages.iter().zip(&targets).zip(own_verdicts(&targets, &later))
        {
            let file = span(&stage.file.path.to_string_lossy());
            let mut sentences = Vec::from_iter(forecast.add(&file, target, verdict, &reviews));
            let is_stopped = matches!(verdict, RolloutDecision::Stop(_));
            if !sentences.is_empty() && is_stopped && stage.may_be_down() {
                sentences.push(IF_CLUSTER_IS_DOWN.to_owned());
            }
            if planned.is_recorded && !target.is_in_push && verdict != RolloutDecision::Apply {
                sentences.extend(despite_recording(target, job));
            }
            if !sentences.is_empty() {
                forecast.lines.push((
                    target.is_in_push && verdict == RolloutDecision::Apply,
                    format!("- {file}: {}.", sentences.join(". ")),
                ));
            }
        }

        forecast.lines.sort_by_key(|(is_shown, _)| *is_shown);
        let matters = !forecast.applies.is_empty()
            || !planned.new_files.is_empty()
            || targets.iter().any(|it| it.is_in_push);
        Ok(if matters { forecast } else { Self::default() })
    }

    /// Returns the text to add to the comment's heading: which other pull requests the merge applies, and what holds it
    /// back.
    pub(super) fn heading(&self, job: &CiJob) -> Option<String> {
        let applies = (!self.applies.is_empty())
            .then(|| format!("The merge also applies {}.", names(&self.applies, job)));
        applies
            .into_iter()
            .chain(self.hold.clone())
            .reduce(|first, second| format!("{first} {second}"))
    }

    /// Returns the "Pending in the rollout" box, unless it would be empty.
    pub(super) fn note(&self) -> Option<String> {
        let more = self.lines.len().saturating_sub(LISTED);
        let more = (more > 0).then(|| format!("- And {more} more."));
        let lines: Vec<_> =
            self.lines.iter().take(LISTED).map(|(_, line)| line.clone()).chain(more).collect();
        (!lines.is_empty()).then(|| {
            alert("IMPORTANT", &["**Pending in the rollout**".to_owned(), lines.join("\n")])
        })
    }

    /// Adds the next cluster to the forecast, and returns a note for reviewers if the cluster needs one.
    fn add(
        &mut self,
        file: &str,
        target: &RolloutCluster,
        verdict: RolloutDecision,
        reviews: &ReviewFinder<'_>,
    ) -> Option<String> {
        let job = reviews.job;
        let earlier = target.open_reviews().skip(target.is_in_push.into());
        let open: BTreeSet<_> = earlier.filter_map(|review| review.request).collect();
        let awaited: BTreeSet<_> =
            target.awaited_requests().filter(|it| open.contains(it)).collect();
        let requests = names(if awaited.is_empty() { &open } else { &awaited }, job);
        let comments = awaited.iter().filter_map(|it| reviews.requests.get(it));
        let is_running = comments
            .flat_map(MergedPullRequest::comments)
            .any(PullRequestComment::is_being_applied);
        let is_stopped = target.open_reviews().any(|review| review.stop_age.is_some());

        let included = format!(
            "the plan here includes the change of {requests}, which may still be pending. If this \
             {} undoes a part of that change, plan again after its rollout",
            job.noun
        );

        match verdict {
            RolloutDecision::Stop(StopReason::Unwell) if target.is_in_push => {
                self.hold.get_or_insert(format!("Held back by {file}."));
                Some(
                    "it is not healthy, and holds back the clusters after it until it is repaired"
                        .to_owned(),
                )
            }
            RolloutDecision::Stop(StopReason::Stopped | StopReason::FailedBefore) if is_running => {
                self.hold.get_or_insert(format!("Waits for {requests}."));
                Some(if target.is_in_push {
                    format!(
                        "{included}. **If that rollout stops, a merge after the stop resumes it \
                         for this cluster**"
                    )
                } else {
                    format!(
                        "{requests} is being applied. If its run stops, this cluster holds back \
                         all after it until somebody resumes the rollout"
                    )
                })
            }
            RolloutDecision::Stop(StopReason::Reverted) => {
                let held = names(
                    &target.held_reviews().filter_map(|review| review.request).collect(),
                    job,
                );
                self.hold.get_or_insert(format!("Held back by {held}."));
                Some(format!(
                    "it still waits for the change of {held}, which is reverted in an earlier \
                     cluster. Runs stop here until you revert that change here too, or resume \
                     the rollout to apply it"
                ))
            }
            RolloutDecision::Stop(_) if !open.is_empty() => {
                self.hold.get_or_insert(format!("Held back by {requests}."));
                Some(format!(
                    "the rollout of {requests} has not got past this cluster, which holds back all \
                     after it"
                ))
            }
            RolloutDecision::Apply if target.is_in_push && is_stopped && !awaited.is_empty() => {
                Some(format!(
                    "the rollout of {requests} has stopped. **The merge resumes it for this \
                     cluster,** with the plan below"
                ))
            }
            RolloutDecision::Apply if !awaited.is_empty() => {
                let when = if self.hold.is_some() {
                    "once nothing holds it back, the next run"
                } else if awaited.is_disjoint(&self.resumes) {
                    "the next run"
                } else {
                    "this resumes the stopped rollout, so the next run"
                };
                if self.hold.is_none() && !target.is_in_push {
                    self.applies.extend(&awaited);
                }
                Some(if target.is_in_push {
                    included
                } else {
                    format!("{when} also applies the change of {requests}")
                })
            }
            RolloutDecision::Apply if target.live.as_ref().is_some_and(|live| !live.is_sound) => {
                Some(
                    "it is not healthy. Unless its change repairs that, it holds back the clusters \
                     after it"
                        .to_owned(),
                )
            }
            // This pull request reverts a pending change, which its rollout may still apply before the merge.
            RolloutDecision::Done if target.is_in_push && target.waits() => Some(included),
            _ => None,
        }
    }
}

/// Returns a cluster and its reviews as the run after the merge will find them, if nothing changes until then.
fn after_merge(
    number: u64,
    stage: &RolloutStage<'_>,
    reviews: &mut ReviewFinder<'_>,
) -> Result<RolloutCluster, Finding> {
    let mut target = stage.target.clone();
    if target.is_in_push {
        target.reviews.push(Review {
            request: Some(number),
            shown: stage.shown(),
            ..Review::default()
        });
    }
    if target.is_in_push || !target.is_settled() || reviews.has_asked_about(stage.file) {
        target.reviews.extend(reviews.of(stage.file)?.into_iter().map(|(review, _)| review));
    }
    Ok(target)
}

/// Names the reviewed changes that only its recording keeps the next run from applying to a cluster.
fn despite_recording(target: &RolloutCluster, job: &CiJob) -> Option<String> {
    let is_free = |review: &&Review| {
        review.is_change()
            && !review.is_used_up
            && review.stop_age.is_none()
            && review.held_by_revert_in.is_none()
    };
    let requests: BTreeSet<_> =
        target.open_reviews().filter(is_free).filter_map(|review| review.request).collect();
    (!requests.is_empty()).then(|| {
        let requests = names(&requests, job);
        format!("{requests} is not marked as done, so the next run may apply that change here")
    })
}

/// Formats pull request numbers as a list, such as `#12, #15`.
fn names(requests: &BTreeSet<u64>, job: &CiJob) -> String {
    let names = requests.iter().map(|number| format!("{}{number}", job.sign));
    names.collect::<Vec<_>>().join(", ")
}
