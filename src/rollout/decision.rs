//! What a run does with each cluster.

use std::collections::BTreeSet;

use crate::cluster::member::MemberId;
use crate::evidence::last_change::LastChange;
use crate::rollout::footprint::Footprint;

/// All that a run knows of one cluster.
#[derive(Clone, Debug, Default)]
pub struct Target {
    /// `None`: there is no plan, as for a cluster that cannot be reached.
    pub seen: Option<Seen>,
    /// One for each request or direct push that has touched its file, the newest first.
    pub reviews: Vec<Review>,
    /// Whether the push that has started this run has touched its file.
    pub is_in_push: bool,
    /// Whether a commit after this run's has touched its file.
    pub is_outdated: bool,
    /// Whether this job has applied it, and that apply has failed.
    pub has_failed: bool,
}

/// The live cluster, beside its file.
#[derive(Clone, Debug)]
pub struct Seen {
    /// What its plan does.
    pub need: Need,
    /// The footprint of that plan.
    pub footprint: Footprint,
    /// Whether it has a quorum, no alarm, and no members that are known to hold different data.
    pub is_sound: bool,
    /// The members that do not serve.
    pub down: BTreeSet<MemberId>,
    /// Whether it shows an apply that has not finished.
    pub is_unfinished: bool,
    /// Its record of the last change.
    pub last_change: Option<LastChange>,
}

/// What a cluster needs to match its file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Need {
    /// It matches.
    Nothing,
    /// The change with the first of these ids. It is the rest of the interrupted changes that have the others.
    Change(Vec<String>),
    /// Its plan is refused.
    Refused,
}

/// What a request's comment has of a cluster.
#[derive(Clone, Debug, Default)]
pub struct Review {
    /// `None`: there is no comment, or it does not show a whole plan for this cluster.
    pub shown: Option<Shown>,
    /// Whether a run has found the cluster changed and well.
    pub is_done: bool,
    /// Whether an earlier attempt of this run has stopped, so that somebody has repeated it on purpose.
    pub has_stopped_this_run: bool,
    /// The members that were down before a rollout of etcdplan 0.3, which has left no such record in the cluster.
    pub down_before: Option<BTreeSet<MemberId>>,
}

/// A plan that reviewers have seen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shown {
    /// Its change id.
    pub id: String,
    /// False only if it is known to have said "No changes."
    pub is_change: bool,
    /// Absent if the comment had no room for it, or is from an earlier release.
    pub footprint: Option<Footprint>,
    /// The [`LastChange::stamp`] of the cluster then, if that is known.
    pub stamp: Option<String>,
}

/// What a run does with a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// No review is open. A difference is drift.
    Pass,
    /// The open reviews are used up. A difference is drift.
    Done,
    /// It gets its reviewed change.
    Apply,
    /// The run fails here.
    Stop(Cause),
    /// An earlier cluster comes first.
    Wait,
}

/// Why a run stops at a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// It has no plan.
    Unseen,
    /// Its plan is refused.
    Refused,
    /// No comment shows a plan for its file.
    Unreviewed,
    /// Its plan is not the reviewed one.
    Changed,
    /// This job's apply has failed.
    Failed,
    /// The apply of another run has failed, and nobody has asked for another attempt.
    FailedBefore,
    /// It has not been well since its change.
    Unwell,
    /// A newer commit has touched it, or a cluster before it.
    Outdated,
}

/// The verdicts for the clusters of a job, in their order. After an apply, the job decides again.
pub fn decide(targets: &[Target]) -> Vec<Verdict> {
    let (mut is_held, mut is_outdated) = (false, false);
    let mut verdicts = Vec::new();
    for target in targets {
        is_outdated |= target.is_outdated;
        let own = target.verdict();
        let is_settled = matches!(own, Verdict::Pass | Verdict::Done);
        verdicts.push(match own {
            _ if is_settled => own,
            _ if is_held => Verdict::Wait,
            _ if is_outdated => Verdict::Stop(Cause::Outdated),
            _ => own,
        });
        is_held |= !is_settled;
    }
    verdicts
}

impl Target {
    /// The verdict if it were the only cluster, and main had no newer commit.
    pub fn verdict(&self) -> Verdict {
        let is_unproven = self.open_reviews().any(Review::is_change);
        let Some(newest) = self.open_reviews().next().filter(|_| is_unproven || self.is_in_push)
        else {
            return Verdict::Pass;
        };
        let seen = match &self.seen {
            _ if self.has_failed => return Verdict::Stop(Cause::Failed),
            Some(seen) => seen,
            None => return Verdict::Stop(Cause::Unseen),
        };
        let is_wanted = self.waits() || (self.is_in_push && !seen.has_used_up(newest));
        if seen.need == Need::Nothing || !is_wanted {
            let is_well = seen.is_sound && self.lost_members().is_empty();
            return if is_well { Verdict::Done } else { Verdict::Stop(Cause::Unwell) };
        }
        let may_retry = self.is_in_push || newest.has_stopped_this_run;
        match &newest.shown {
            None => Verdict::Stop(Cause::Unreviewed),
            Some(_) if seen.need == Need::Refused => Verdict::Stop(Cause::Refused),
            Some(shown) if !shown.covers(seen) => Verdict::Stop(Cause::Changed),
            Some(shown) if seen.has_begun(shown) && !may_retry => {
                Verdict::Stop(Cause::FailedBefore)
            }
            Some(_) => Verdict::Apply,
        }
    }

    /// Whether a reviewed change has yet to be made. A later commit does not hide that, as its own plan may have
    /// been made without that change.
    pub fn waits(&self) -> bool {
        let is_used_up = |review: &Review| self.seen.iter().any(|seen| seen.has_used_up(review));
        self.open_reviews().any(|review| review.is_change() && !is_used_up(review))
    }

    /// The members that are down, and were up before a change that an open review has led to.
    pub(crate) fn lost_members(&self) -> BTreeSet<MemberId> {
        let Some(seen) = &self.seen else { return BTreeSet::new() };
        let stamp = Some(LastChange::stamp(seen.last_change.as_ref()));
        let mut shown = self.open_reviews().filter_map(|review| review.shown.as_ref());
        if !shown.any(|shown| shown.is_change && shown.stamp != stamp) {
            return BTreeSet::new();
        }
        let recorded = seen.last_change.as_ref().map(|last| &last.down_before);
        let before =
            recorded.or_else(|| self.open_reviews().find_map(|it| it.down_before.as_ref()));
        before.map(|before| &seen.down - before).unwrap_or_default()
    }

    /// Whether it matches its file and is well, so that no review could make a run stop there.
    pub(crate) fn is_settled(&self) -> bool {
        let is_calm = |seen: &Seen| seen.need == Need::Nothing && seen.is_sound;
        self.seen.as_ref().is_some_and(|seen| is_calm(seen) && seen.down.is_empty())
    }

    fn open_reviews(&self) -> impl Iterator<Item = &Review> {
        self.reviews.iter().take_while(|review| !review.is_done)
    }
}

impl Seen {
    /// Whether an apply has finished since the review, of the reviewed topology or of today's.
    fn has_used_up(&self, review: &Review) -> bool {
        let Some((shown, last)) = review.shown.as_ref().zip(self.last_change.as_ref()) else {
            return false;
        };
        let mut topologies = shown.footprint.iter().chain([&self.footprint]);
        last.finished
            && shown.stamp.as_ref().is_some_and(|then| *then != LastChange::stamp(Some(last)))
            && topologies.any(|footprint| last.topology.starts_with(&footprint.topology))
    }

    fn has_begun(&self, shown: &Shown) -> bool {
        self.is_unfinished && shown.stamp != Some(LastChange::stamp(self.last_change.as_ref()))
    }
}

impl Review {
    fn is_change(&self) -> bool {
        self.shown.as_ref().is_some_and(|shown| shown.is_change)
    }
}

impl Shown {
    /// Whether the cluster needs nothing but this change, or a part of it.
    pub fn covers(&self, seen: &Seen) -> bool {
        match &seen.need {
            Need::Nothing => true,
            Need::Change(ids) => {
                ids.contains(&self.id) || self.footprint.iter().any(|it| it.covers(&seen.footprint))
            }
            Need::Refused => false,
        }
    }

    /// Whether a new plan of the same topology does more than this one. No diff of a file shows that to a reviewer.
    pub fn is_exceeded_by(&self, seen: &Seen) -> bool {
        let is_same = |footprint: &Footprint| footprint.topology == seen.footprint.topology;
        seen.need != Need::Refused && !self.covers(seen) && self.footprint.iter().all(is_same)
    }
}
