//! A repository, its requests, and three clusters. A topology is a set of members, with one bit for each.

use std::array::from_fn;
use std::hash::{BuildHasherDefault, Hasher};
use std::ops::Range;

use etcdplan::internal::{
    Footprint, LastChange, LiveClusterState, MemberId, PlanStatus, ReviewedPlan, RolloutStop,
};

use super::job::{Judge, Rule};
use super::knowledge::resumed_by_last_commit;

pub const CLUSTERS: Range<usize> = 0..3;
pub const STAGING: usize = 1;
pub const COMMITS: usize = 3;

/// A member that somebody adds without etcdplan.
const STRAY: u8 = 0b1000;

/// Each has a bit for every cluster that it touches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Edit {
    /// Adds a member.
    Change(u8),
    Remark(u8),
    /// Takes the last member out that was added.
    Revert(u8),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct World {
    pub clusters: [Cluster; 3],
    pub history: [Commit; COMMITS],
    pub commits: usize,
    pub request: Option<Request>,
    /// How many more may happen.
    pub mishaps: u8,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Cluster {
    pub members: u8,
    /// The topology of the last apply, and whether that has finished.
    pub last_change: Option<(u8, bool)>,
    /// A member is down since its last change.
    pub is_sick: bool,
    pub is_cut_off: bool,
    /// For the invariants: main asks for a change that was reviewed, and the cluster has not had it yet.
    pub waits: bool,
    /// For the invariants: an apply has finished since its file was last touched.
    pub is_used_up: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Commit {
    pub files: [u8; 3],
    /// `None`: that file is not touched.
    pub reviews: [Option<Review>; 3],
    pub is_request: bool,
    /// Whether staging's file is deleted, by this commit or an earlier one.
    pub lacks_staging: bool,
    /// What its comment has of each job.
    pub results: [JobResult; 2],
    /// A bit for each request whose stopped rollout its comment has promised to resume.
    pub resumes: u8,
    pub is_first_job_green: bool,
    /// For the invariants: how many commits there were when its rollout stopped.
    pub stopped_at: Option<u8>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct JobResult {
    /// The run that has recorded its beginning, and no end.
    pub started: Option<u8>,
    pub stop: Option<RolloutStop<u8>>,
    /// A bit for every run that has stopped there.
    pub stopped_runs: u8,
    /// A bit for every run that has reported a revert in an earlier cluster.
    pub held_runs: u8,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Review {
    pub plan: Option<Plan>,
    /// For the invariants: the plan that was last approved.
    pub approved: Option<Plan>,
    pub is_done: bool,
    pub is_used_up: bool,
    /// For the invariants: the request has changed the file, and the cluster has not had that change yet.
    pub is_lacking: bool,
    /// For the invariants: a run has since seen the cluster match its file and be healthy.
    pub was_seen: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Plan {
    pub from: u8,
    pub to: u8,
    /// Whether an apply has begun or finished since.
    pub is_older_than_record: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Request {
    edit: Edit,
    reviews: [Option<Review>; 3],
    needs_approval: bool,
    resumes: u8,
}

impl World {
    pub fn files(&self) -> [u8; 3] {
        self.files_before(self.commits)
    }

    pub fn files_before(&self, commit: usize) -> [u8; 3] {
        commit.checked_sub(1).map_or([0; 3], |last| self.history[last].files)
    }

    pub fn differs(&self, index: usize) -> bool {
        self.has_file(index) && self.clusters[index].members != self.files()[index]
    }

    pub fn has_file(&self, index: usize) -> bool {
        self.history.iter().all(|commit| commit.has_file(index))
    }

    pub fn opened(mut self, edit: Edit) -> Option<Self> {
        (self.request.is_none() && self.commits < COMMITS).then_some(())?;
        self.request =
            Some(Request { edit, reviews: self.planned(edit)?, needs_approval: false, resumes: 0 });
        let may_fix = matches!(edit, Edit::Change(_) | Edit::Remark(_))
            && self.history.iter().any(|it| it.stopped_at.is_some());
        if may_fix {
            self.request.as_mut()?.resumes = resumed_by_last_commit(&self.merged()?);
        }
        Some(self.approved())
    }

    /// The plan of staging is refused, and somebody merges the request anyway.
    pub fn bypassed(mut self) -> Option<Self> {
        *self.request.as_mut()?.reviews[STAGING].as_mut()? = Review::default();
        self.merged()
    }

    pub fn without_staging(self) -> Option<Self> {
        let mut after = self.pushed(Edit::Remark(1 << STAGING))?;
        after.history[after.commits - 1].lacks_staging = true;
        after.clusters[STAGING].waits = false;
        Some(after)
    }

    /// Also for a changed base, whose difference was approved in another request.
    pub fn planned_again(mut self, judge: &Judge) -> Self {
        let Some(mut request) = self.request else { return self };
        let Some(new) = self.planned(request.edit) else { return self };
        for index in CLUSTERS {
            let Some((old, new)) =
                request.reviews[index].as_mut().zip(new[index].and_then(|it| it.plan))
            else {
                continue;
            };
            let cluster = self.clusters[index];
            request.needs_approval |= judge.has(Rule::ALargerPlanNeedsAnApproval)
                && old
                    .plan
                    .is_some_and(|old| old.shown(cluster).is_exceeded_by(&cluster.seen(new.to)));
            old.approved = old.approved.filter(|it| it.to == new.to).or(Some(new));
            old.plan = Some(new);
        }
        self.request = Some(request);
        self
    }

    pub fn approved(mut self) -> Self {
        if let Some(request) = &mut self.request {
            request.needs_approval = false;
            request.reviews.iter_mut().flatten().for_each(|review| review.approved = review.plan);
        }
        self
    }

    pub fn merged(mut self) -> Option<Self> {
        let request = self.request.take().filter(|request| !request.needs_approval)?;
        let (before, mut after) = (self.files(), self.committed(request.edit, request.reviews)?);
        let commit = &mut after.history[self.commits];
        (commit.is_request, commit.resumes) = (true, request.resumes);
        for index in CLUSTERS.filter(|index| before[*index] != commit.files[*index]) {
            let review = commit.reviews[index].as_mut()?;
            // A request that another has overtaken with the same edit has no change of its own in its plan.
            review.is_lacking =
                review.plan.is_none_or(|plan| ![plan.from, before[index]].contains(&plan.to));
        }
        Some(after.settled())
    }

    /// The queue's check is green only if the merge can be applied.
    pub fn queued(self, judge: &Judge) -> Option<Result<Self, &'static str>> {
        let after = self.merged()?;
        let commit = after.history[after.commits - 1];
        let plans = CLUSTERS.filter_map(|index| {
            Some((commit.reviews[index]?.plan?, self.clusters[index], commit.files[index]))
        });
        let mut differing = plans.filter(|(_, cluster, file)| cluster.members != *file);
        let is_green = differing
            .clone()
            .all(|(plan, cluster, file)| plan.shown(cluster).covers(&cluster.seen(file)));
        let can_be_applied =
            differing.all(|(plan, cluster, file)| plan.has_shown(cluster.members, file));
        (is_green || !judge.has(Rule::TheQueueChecks)).then_some(if can_be_applied {
            Ok(after)
        } else {
            Err("Honest: a green check cannot be applied")
        })
    }

    pub fn pushed(self, edit: Edit) -> Option<Self> {
        let room = COMMITS - usize::from(self.request.is_some());
        let touched = from_fn(|index| edit.touches(index).then(Review::default));
        self.committed(edit, touched).filter(|after| after.commits <= room)
    }

    pub fn overtaken(self, edit: Edit) -> Option<Self> {
        let request = self.request?;
        let after = Self { request: None, ..self }.opened(edit)?.merged()?;
        (after.commits < COMMITS).then_some(Self { request: Some(request), ..after })
    }

    pub fn repaired(mut self, index: usize) -> Self {
        (self.clusters[index].is_sick, self.clusters[index].is_cut_off) = (false, false);
        self
    }

    pub fn cut_off(mut self, index: usize) -> Self {
        self.clusters[index].is_cut_off = true;
        self
    }

    /// The last member that was added goes again, so that the reviewed change is once more what is needed.
    pub fn drifted(mut self, index: usize) -> Self {
        let members = self.clusters[index].members;
        self.clusters[index].members = without_last(members).unwrap_or(STRAY);
        self.settled()
    }

    /// The person on call applies the file from before the change, and the cluster is healthy again.
    pub fn undone(self, index: usize) -> Option<Self> {
        let Cluster { members, is_sick, is_used_up, .. } = self.clusters[index];
        let mut after = self.applied(index, without_last(members).filter(|_| is_sick)?, true);
        // That overwrites the cluster's record. If no job has copied it, no trace of the first apply is left.
        let last = self.history.iter().rev().find_map(|commit| commit.reviews[index]);
        after.clusters[index].is_used_up =
            is_used_up && last.is_some_and(|it| it.is_used_up || it.is_done);
        Some(after.repaired(index))
    }

    pub fn applied_by_hand(self, index: usize) -> Self {
        self.applied(index, self.files()[index], true)
    }

    pub fn applied(mut self, index: usize, topology: u8, finishes: bool) -> Self {
        let cluster = &mut self.clusters[index];
        cluster.last_change = Some((topology, finishes));
        if finishes {
            (cluster.members, cluster.is_used_up) = (topology, true);
        }
        let open = self.request.iter_mut().map(|request| &mut request.reviews);
        for reviews in self.history.iter_mut().map(|commit| &mut commit.reviews).chain(open) {
            let plans = reviews[index].iter_mut().flat_map(|review| &mut review.plan);
            plans.for_each(|plan| plan.is_older_than_record = true);
        }
        self.settled()
    }

    /// Forgets what nothing reads again, so that such states count as one.
    pub fn simplified(mut self) -> Self {
        let (history, newest) = (self.history, self.commits.saturating_sub(1));
        // Only the newest run, or one before a commit that leaves dev alone, can still apply anything.
        let first_current = history.iter().rposition(|it| it.reviews[0].is_some()).unwrap_or(0);
        for (at, commit) in self.history.iter_mut().enumerate() {
            let mut is_awaited = false;
            for index in CLUSTERS.rev() {
                let Some(review) = &mut commit.reviews[index] else { continue };
                let mut since = history[at..].iter().filter_map(|it| it.reviews[index]);
                if since.any(|it| it.is_done) {
                    *review = Review {
                        plan: None,
                        approved: None,
                        is_done: true,
                        is_used_up: false,
                        ..*review
                    };
                }
                review.was_seen |= !is_awaited;
                is_awaited |= review.is_lacking;
            }
            let is_pending = |it: &Review| !it.is_done && it.plan.is_none_or(|it| it.from != it.to);
            if !commit.reviews.iter().flatten().any(is_pending) {
                (commit.results, commit.stopped_at) = Default::default();
            }
            commit.results[0].stopped_runs &= u8::MAX << first_current;
            commit.results[1].stopped_runs &= 1 << newest;
            for result in &mut commit.results {
                result.held_runs &= result.stopped_runs;
            }
            commit.is_first_job_green &= at + 1 >= newest;
        }
        self
    }

    /// `None`: the check fails, or the edit changes nothing.
    fn planned(&self, edit: Edit) -> Option<[Option<Review>; 3]> {
        let files = self.edited(edit)?;
        CLUSTERS
            .clone()
            .all(|index| !edit.touches(index) || !self.clusters[index].is_cut_off)
            .then_some(())?;
        Some(from_fn(|index| {
            let plan = Plan {
                from: self.clusters[index].members,
                to: files[index],
                is_older_than_record: false,
            };
            edit.touches(index).then_some(Review { plan: Some(plan), ..Review::default() })
        }))
    }

    fn edited(&self, edit: Edit) -> Option<[u8; 3]> {
        (self.has_file(STAGING) || !edit.touches(STAGING)).then_some(())?;
        let mut files = self.files();
        for (_, file) in files.iter_mut().enumerate().filter(|(index, _)| edit.touches(*index)) {
            *file = match edit {
                Edit::Change(_) => *file << 1 | 1,
                Edit::Remark(_) => *file,
                Edit::Revert(_) => without_last(*file)?,
            };
        }
        Some(files)
    }

    fn committed(mut self, edit: Edit, reviews: [Option<Review>; 3]) -> Option<Self> {
        let (before, files) = (self.files(), self.edited(edit)?);
        let lacks_staging = !self.has_file(STAGING);
        *self.history.get_mut(self.commits)? =
            Commit { files, reviews, lacks_staging, ..Commit::default() };
        self.commits += 1;
        for (index, review) in
            reviews.iter().enumerate().filter_map(|(index, it)| Some((index, (*it)?)))
        {
            let cluster = &mut self.clusters[index];
            let is_reviewed = review.plan.is_some_and(|plan| {
                plan.has_shown(cluster.members, files[index])
                    && (!plan.is_older_than_record || before[index] != files[index])
            });
            cluster.waits = is_reviewed || (cluster.waits && before[index] == files[index]);
            cluster.is_used_up = false;
            let reverted = self.history.iter_mut().filter(|it| it.files[index] > files[index]);
            reverted.flat_map(|it| &mut it.reviews[index]).for_each(|it| it.is_lacking = false);
        }
        Some(self.settled())
    }

    fn settled(mut self) -> Self {
        for index in CLUSTERS {
            self.clusters[index].waits &= self.differs(index);
            let (history, members) =
                (&mut self.history[..self.commits], self.clusters[index].members);
            let reached = history.iter_mut().rev().skip_while(|it| it.files[index] != members);
            reached.flat_map(|it| &mut it.reviews[index]).for_each(|it| it.is_lacking = false);
        }
        self
    }
}

impl Commit {
    pub const fn has_file(&self, index: usize) -> bool {
        index != STAGING || !self.lacks_staging
    }
}

impl Edit {
    const fn touches(self, index: usize) -> bool {
        let (Self::Change(clusters) | Self::Remark(clusters) | Self::Revert(clusters)) = self;
        clusters >> index & 1 == 1
    }
}

impl Cluster {
    /// As the program sees it, beside this topology.
    pub fn seen(self, topology: u8) -> LiveClusterState {
        let plan =
            Plan { from: self.members, to: topology, is_older_than_record: false }.shown(self);
        LiveClusterState {
            need: if plan.is_change {
                PlanStatus::Change(vec![plan.id])
            } else {
                PlanStatus::Nothing
            },
            footprint: plan.footprint.unwrap(),
            members: self.members.to_string(),
            is_sound: true,
            down: self.is_sick.then_some(MemberId(1)).into_iter().collect(),
            is_unfinished: self.last_change.is_some_and(|(_, finished)| !finished),
            last_change: self.record(),
        }
    }

    fn record(self) -> Option<LastChange> {
        let (topology, finished) = self.last_change?;
        Some(LastChange {
            started: [].into(),
            failed: [].into(),
            plan_id: "last".into(),
            topology: format!("{topology:02}"),
            finished,
            down_before: [].into(),
        })
    }
}

impl Plan {
    /// Whether it has all that the way from `members` to `topology` does.
    pub const fn has_shown(self, members: u8, topology: u8) -> bool {
        self.to == topology && (members ^ topology) & !(self.from ^ self.to) == 0
    }

    /// As a comment has it.
    pub fn shown(self, cluster: Cluster) -> ReviewedPlan {
        let Self { from, to, is_older_than_record } = self;
        let effects = (0..8)
            .filter(|bit| (from ^ to) >> bit & 1 == 1)
            .map(|bit| format!("{bit} {}", to >> bit & 1));
        let stamp = if is_older_than_record {
            "older".into()
        } else {
            LastChange::stamp(cluster.record().as_ref())
        };
        ReviewedPlan {
            id: format!("{from} {to}"),
            is_change: from != to,
            footprint: Some(Footprint {
                topology: format!("{to:02}"),
                can_lose: 1,
                effects: effects.collect(),
            }),
            stamp: Some(stamp),
            members: Some(from.to_string()),
        }
    }
}

/// Millions of states are kept, so they store their numbers in a byte.
pub fn byte(number: usize) -> u8 {
    number.try_into().unwrap()
}

fn without_last(members: u8) -> Option<u8> {
    Some(members ^ 1 << members.checked_ilog2()?)
}

/// Without optimization, the standard hash would take most of the time.
pub type Sum = BuildHasherDefault<Multiplier>;

#[derive(Default)]
pub struct Multiplier(u64);

impl Hasher for Multiplier {
    fn finish(&self) -> u64 {
        self.0.rotate_left(26)
    }

    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.write_u8(*byte);
        }
    }

    fn write_u8(&mut self, byte: u8) {
        self.write_usize(byte as usize);
    }

    fn write_isize(&mut self, number: isize) {
        self.write_usize(number as usize);
    }

    fn write_usize(&mut self, number: usize) {
        self.0 = self.0.wrapping_add(number as u64).wrapping_mul(0xf135_7aea_2e62_a9c5);
    }
}
