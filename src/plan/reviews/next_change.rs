//! Decides what a rollout does with each cluster: skip it, apply its change, wait, or stop.

use std::collections::BTreeSet;

use crate::model::cluster::member::MemberId;
use crate::model::record::last_change::LastChange;
use crate::plan::reviews::footprint::Footprint;

/// One cluster of a rollout, with its live state and the reviews of its file.
#[derive(Clone, Debug, Default)]
pub struct RolloutCluster {
    /// The cluster's live state and plan. `None` if there is no plan, or the cluster was not observed after its apply.
    pub live: Option<LiveClusterState>,
    /// One review for each pull request or direct push that changed the cluster's file, newest first.
    pub reviews: Vec<Review>,
    /// Whether this run is for the cluster's file: its push or pull request changed the file, or `apply` was given it.
    pub is_in_push: bool,
    /// Whether a commit newer than this run's has changed the file of this cluster, or of a cluster before it in the
    /// configured rollout order.
    pub is_outdated: bool,
    /// Whether this job's apply of the cluster failed.
    pub has_failed: bool,
}

/// The state of a live cluster, and how it differs from its file.
#[derive(Clone, Debug)]
pub struct LiveClusterState {
    /// Whether the cluster's plan is empty, has changes, or is refused.
    pub need: PlanStatus,
    /// The footprint of the cluster's current plan.
    pub footprint: Footprint,
    /// A digest of the cluster's member list.
    pub members: String,
    /// Whether the cluster has a leader, a healthy voter, no alarm, and no members known to hold different data.
    pub is_sound: bool,
    /// The members that do not serve.
    pub down: BTreeSet<MemberId>,
    /// Whether the cluster records an apply that has not finished.
    pub is_unfinished: bool,
    /// The cluster's record of its last change.
    pub last_change: Option<LastChange>,
}

/// Whether a cluster's plan is empty, has changes, or is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PlanStatus {
    /// The cluster already matches its file.
    Nothing,
    /// The cluster needs a change. The first id is that of its plan, and the others are those of the interrupted
    /// changes that the plan continues.
    Change(Vec<String>),
    /// The cluster's plan is refused.
    Refused,
}

/// What one pull request's comment records about one cluster: the reviewed plan, and the state of its rollout.
#[derive(Clone, Debug, Default)]
pub struct Review {
    /// The pull request's number. `None` without a pull request, as for a direct push, or if it has no etcdplan
    /// comment.
    pub request: Option<u64>,
    /// How many commits are newer than the pull request's merge.
    pub age: usize,
    /// The plan that reviewers saw. `None` if there is no comment, or it does not show a whole plan for this cluster.
    pub shown: Option<ReviewedPlan>,
    /// Whether a run has seen the cluster match its file and be healthy.
    pub is_done: bool,
    /// Whether the comment records the change as applied. It is recorded there because the cluster remembers only its
    /// last change.
    pub is_used_up: bool,
    /// When a job of this rollout last finished with the cluster, in seconds since 1970. An older recording is stale.
    pub ended: Option<i64>,
    /// The number of commits known to be newer than the stop of the pull request's rollout. `None` if no stop applies.
    pub stop_age: Option<usize>,
    /// Whether a person has started or repeated this run to resume the pull request's stopped rollout.
    pub is_resumed: bool,
    /// The file of the earlier cluster whose revert of this change holds it back here. `None` if there is no such
    /// revert, or a person has overridden the hold with this run.
    pub held_by_revert_in: Option<String>,
    /// The members that were down before the rollout. Only comments of etcdplan 0.3 have this list, because that
    /// release did not record it in the cluster.
    pub down_before: Option<BTreeSet<MemberId>>,
}

/// A plan that reviewers have seen.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReviewedPlan {
    /// The plan's change id.
    pub id: String,
    /// Whether the plan had changes. False only if it is known to have said "No changes."
    pub is_change: bool,
    /// The plan's footprint. `None` if the comment had no room for it, or is from an earlier release.
    pub footprint: Option<Footprint>,
    /// The cluster's [`LastChange::stamp`] when the plan was made, if known.
    pub stamp: Option<String>,
    /// The digest of the cluster's member list when the plan was made, if known.
    pub members: Option<String>,
}

/// A rollout's decision for one cluster: skip it, apply its change, wait, or stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RolloutDecision {
    /// The cluster is skipped: no change is due, and it does not block later clusters. Any difference from its file is
    /// drift.
    Pass,
    /// The cluster matches its file and is healthy, which closes its reviews.
    Done,
    /// The reviewed change is applied to the cluster.
    Apply,
    /// The run fails at this cluster.
    Stop(StopReason),
    /// The cluster waits until an earlier cluster is done.
    Wait,
}

/// Why a run stops at a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopReason {
    /// No plan could be made for the cluster, or it could not be observed after its apply.
    Unseen,
    /// The cluster's plan is refused.
    Refused,
    /// No comment shows a plan for the newest change to the cluster's file.
    Unreviewed,
    /// The reviewed plan does not cover the cluster's current plan.
    Changed,
    /// This job's apply has failed.
    Failed,
    /// The apply of another run has failed, and nobody has asked for another attempt.
    FailedBefore,
    /// The rollout of the change has stopped, and nobody has resumed it.
    Stopped,
    /// The change was reverted in an earlier cluster, and nobody has resumed the rollout.
    Reverted,
    /// The cluster got its change, and lost it again before a run saw it healthy.
    Undone,
    /// The cluster has no reviewed change left to apply, but it is unhealthy.
    Unwell,
    /// A newer commit has changed the file of this cluster, or of an earlier one.
    Outdated,
}

/// Returns a verdict for each cluster of a job, in order. The job calls this again after each apply. `later` has the
/// clusters of later jobs, whose live state this job cannot see.
pub fn decide(targets: &[RolloutCluster], later: &[RolloutCluster]) -> Vec<RolloutDecision> {
    let mut is_held = false;
    let mut is_outdated = false;
    let mut verdicts = Vec::new();
    for (target, own) in targets.iter().zip(own_verdicts(targets, later)) {
        is_outdated |= target.is_outdated;
        let verdict = if own.is_settled() {
            own
        } else if is_held {
            RolloutDecision::Wait
        } else if is_outdated {
            RolloutDecision::Stop(StopReason::Outdated)
        } else {
            own
        };
        verdicts.push(verdict);
        is_held |= !own.is_settled();
    }
    verdicts
}

/// Returns the verdict that each cluster would get if no earlier cluster blocked it, and the main branch had no newer
/// commit.
pub fn own_verdicts(targets: &[RolloutCluster], later: &[RolloutCluster]) -> Vec<RolloutDecision> {
    let mut awaited: BTreeSet<_> =
        later.iter().flat_map(RolloutCluster::awaited_requests).collect();
    let mut verdicts = Vec::new();
    for target in targets.iter().rev() {
        let mut requests = target.open_reviews().filter_map(|review| review.request);
        let is_canary = requests.any(|request| awaited.contains(&request));
        verdicts.push(target.verdict(is_canary));
        awaited.extend(target.awaited_requests());
    }

    verdicts.reverse();
    verdicts
}

impl RolloutDecision {
    /// Whether the run gets past the cluster without an apply.
    pub const fn is_settled(self) -> bool {
        matches!(self, Self::Pass | Self::Done)
    }
}

impl RolloutCluster {
    /// Decides what to do with this cluster, assuming that no earlier cluster blocks it. `is_canary` is true if a later
    /// cluster waits for a pull request that also changed this one.
    pub(crate) fn verdict(&self, is_canary: bool) -> RolloutDecision {
        let Some(newest) = self.open_reviews().next() else { return RolloutDecision::Pass };
        let is_unproven = is_canary || self.open_reviews().any(Review::is_change);
        let is_due = is_unproven || self.is_in_push;
        let has_comment = self.open_reviews().any(|review| review.request.is_some());
        if !is_due && !has_comment {
            return RolloutDecision::Pass;
        }
        if self.has_failed {
            return RolloutDecision::Stop(StopReason::Failed);
        }

        let stop_or_pass = |stops, reason| {
            if stops { RolloutDecision::Stop(reason) } else { RolloutDecision::Pass }
        };
        let Some(live) = &self.live else { return stop_or_pass(is_due, StopReason::Unseen) };

        let is_healthy = live.is_sound && self.lost_members().is_empty();
        if live.need == PlanStatus::Nothing {
            if is_healthy {
                return RolloutDecision::Done;
            }
            let is_unreviewed_push = self.is_in_push && newest.shown.is_none();
            return stop_or_pass(is_unproven || is_unreviewed_push, StopReason::Unwell);
        }

        let is_wanted =
            self.waits() || ((self.is_in_push || is_canary) && !self.has_used_up(newest));
        if is_wanted {
            return match self.objection(newest, live) {
                Some(reason) => RolloutDecision::Stop(reason),
                None => RolloutDecision::Apply,
            };
        }

        // The cluster's plan is not empty, but no review asks for a change.
        if is_canary {
            return RolloutDecision::Stop(StopReason::Undone);
        }
        stop_or_pass(is_unproven && !is_healthy, StopReason::Unwell)
    }

    /// Returns why the cluster's plan must not be applied, or `None` if it may be.
    fn objection(&self, newest: &Review, live: &LiveClusterState) -> Option<StopReason> {
        let Some(shown) = &newest.shown else { return Some(StopReason::Unreviewed) };
        if live.need == PlanStatus::Refused {
            return Some(StopReason::Refused);
        }
        if !shown.covers(live) {
            return Some(StopReason::Changed);
        }
        if self.held_reviews().next().is_some() {
            return Some(StopReason::Reverted);
        }

        let may_retry = self.is_in_push || newest.is_resumed;
        if live.has_begun(shown) && !may_retry {
            return Some(StopReason::FailedBefore);
        }
        if self.stopped_review().is_some() {
            return Some(StopReason::Stopped);
        }
        None
    }

    /// Returns a pending review whose rollout has stopped and must be resumed by a person.
    ///
    /// A stop no longer counts once a pull request for this cluster is merged after it, because that one has shown the
    /// change again.
    pub(crate) fn stopped_review(&self) -> Option<&Review> {
        let newest = self.reviews.first()?;
        self.pending_reviews().find(|review| {
            !review.is_resumed && review.stop_age.is_some_and(|age| age <= newest.age)
        })
    }

    /// The reviews whose change waits for a person, because it was reverted in an earlier cluster.
    pub fn held_reviews(&self) -> impl Iterator<Item = &Review> {
        self.pending_reviews().filter(|review| review.held_by_revert_in.is_some())
    }

    /// Whether a reviewed change has yet to be applied. Older reviews count too, because the plan of a later commit may
    /// have been made without their change.
    pub fn waits(&self) -> bool {
        self.pending_reviews().any(Review::is_change)
    }

    /// The pull requests whose changes an apply of this cluster would make.
    pub fn awaited_requests(&self) -> impl Iterator<Item = u64> {
        let may_get_change = self.reviews.first().is_some_and(Review::is_change)
            && self.live.as_ref().is_none_or(|live| live.need != PlanStatus::Nothing);

        self.pending_reviews().filter(move |_| may_get_change).filter_map(|review| review.request)
    }

    /// Whether the change of this review has been applied.
    pub fn has_used_up(&self, review: &Review) -> bool {
        review.is_used_up || self.live.iter().any(|live| live.has_used_up(review))
    }

    /// Returns the members that are down now, but were up before the change of an open review was applied.
    pub(crate) fn lost_members(&self) -> BTreeSet<MemberId> {
        let Some(live) = &self.live else { return BTreeSet::new() };
        let stamp = Some(LastChange::stamp(live.last_change.as_ref()));
        let has_led_to_change = |review: &Review| match &review.shown {
            Some(shown) => shown.is_change && shown.stamp != stamp,
            // A plan that was refused is applied in a manual run.
            None => review.request.is_some() && live.was_last_changed_to(&live.footprint),
        };
        if !self.open_reviews().any(has_led_to_change) {
            return BTreeSet::new();
        }

        let down_before = match &live.last_change {
            Some(last) => Some(&last.down_before),
            None => self.open_reviews().find_map(|review| review.down_before.as_ref()),
        };
        down_before.map_or_default(|down_before| &live.down - down_before)
    }

    /// Whether the cluster matches its file and is healthy, so that no review could make a run stop there.
    pub(crate) fn is_settled(&self) -> bool {
        let Some(live) = &self.live else { return false };
        live.need == PlanStatus::Nothing && live.is_sound && live.down.is_empty()
    }

    /// Returns the reviews that are newer than the most recent one that is done, newest first.
    pub(crate) fn open_reviews(&self) -> impl Iterator<Item = &Review> {
        self.reviews.iter().take_while(|review| !review.is_done)
    }

    /// Returns the open reviews whose change may still have to be applied, including those without a reviewed plan.
    fn pending_reviews(&self) -> impl Iterator<Item = &Review> {
        self.open_reviews().filter(|review| {
            (review.is_change() || review.shown.is_none()) && !self.has_used_up(review)
        })
    }
}

impl LiveClusterState {
    /// Whether an apply of the reviewed or the current topology has finished since the review.
    fn has_used_up(&self, review: &Review) -> bool {
        let Some(shown) = &review.shown else { return false };
        let Some(last) = &self.last_change else { return false };

        let is_after_review =
            shown.stamp.as_ref().is_some_and(|then| *then != LastChange::stamp(Some(last)));
        let got_reviewed = shown.footprint.as_ref().is_some_and(|it| self.was_last_changed_to(it));
        let got_current = self.was_last_changed_to(&self.footprint);
        last.finished && is_after_review && (got_reviewed || got_current)
    }

    fn was_last_changed_to(&self, footprint: &Footprint) -> bool {
        self.last_change.iter().any(|last| last.topology.starts_with(&footprint.topology))
    }

    /// Whether the cluster has an unfinished apply that may have begun after `shown` was planned.
    fn has_begun(&self, shown: &ReviewedPlan) -> bool {
        self.is_unfinished && shown.stamp != Some(LastChange::stamp(self.last_change.as_ref()))
    }
}

impl Review {
    pub(crate) fn is_change(&self) -> bool {
        self.shown.as_ref().is_some_and(|shown| shown.is_change)
    }
}

impl ReviewedPlan {
    /// Whether the cluster needs nothing but this change, or a part of it.
    pub fn covers(&self, live: &LiveClusterState) -> bool {
        match &live.need {
            PlanStatus::Nothing => true,
            PlanStatus::Change(ids) => {
                ids.contains(&self.id) || self.footprint.iter().any(|it| it.covers(&live.footprint))
            }
            PlanStatus::Refused => false,
        }
    }

    /// Whether the current plan goes beyond this reviewed one in a way that edits to the file alone may not explain.
    /// Reviewers cannot see a change of the live cluster in the file's diff.
    pub fn is_exceeded_by(&self, live: &LiveClusterState) -> bool {
        let is_same_cluster = self.members.as_ref() == Some(&live.members)
            && self.stamp.iter().all(|it| *it == LastChange::stamp(live.last_change.as_ref()));
        let is_explained = |then: &Footprint| {
            then.topology != live.footprint.topology
                && (is_same_cluster || then.covers_effects_of(&live.footprint))
        };

        live.need != PlanStatus::Refused
            && !self.covers(live)
            && !self.footprint.iter().any(is_explained)
    }
}
