//! Finds the reviews of a cluster: the comments on the pull requests that touched its file.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use crate::base::finding::Finding;
use crate::cli::fleet::{FleetFile, resolved};
use crate::pipeline::history::{self, Commit};
use crate::pipeline::job::{ApiTimestamp, CiJob, MergeInfo, PostedComment};
use crate::plan::reviews::markers::PullRequestComment;
use crate::plan::reviews::next_change::Review;
use crate::plan::reviews::stop::RolloutStop;

/// How many commits without a plan comment are looked up for one cluster. The limit is needed because a cluster that
/// predates its pipeline has no comment in its whole history.
const DEPTH: usize = 8;

/// The maximum number of commits that are assumed to come from one rebase.
const REBASED: usize = 20;

/// A branch's history, with a cache of the pull requests and comments fetched from GitHub or GitLab.
pub(super) struct ReviewFinder<'j> {
    pub job: &'j CiJob,
    pub commits: Vec<Commit>,
    /// The commits that are newer than `commits`: those of the pull request being planned, or those pushed since the
    /// run began.
    pub newer: Vec<Commit>,
    /// The pull request number of each commit that was looked up, by the commit's index.
    numbers: BTreeMap<usize, Option<u64>>,
    /// The indexes of the commits whose pull request was guessed from their commit time.
    guessed: BTreeSet<usize>,
    pub requests: BTreeMap<u64, MergedPullRequest>,
}

/// A merged pull request.
pub(super) struct MergedPullRequest {
    merge: MergeInfo,
    /// How many commits ago this pull request was merged. If it added several commits, this counts from the one that
    /// was looked up first.
    pub age: usize,
    /// The id and contents of this job's comment on the pull request, which is recognised by the job's `name`.
    pub own: Option<(u64, PullRequestComment)>,
    /// The ids and contents of the pull request's comments from CI jobs whose `name` differs from this job's.
    pub others: Vec<(u64, PullRequestComment)>,
}

/// The location of a review: a pull request, and a file in it.
#[derive(Clone)]
pub(super) struct ReviewLocation {
    pub number: u64,
    /// The path that the cluster's file had in the reviewed pull request.
    pub path: PathBuf,
}

/// A cluster's reviews with their locations, newest first, back to the first one that is done. A direct push has no
/// location.
pub(super) type LocatedReviews = Vec<(Review, Option<ReviewLocation>)>;

impl MergedPullRequest {
    pub(super) fn comment(&self) -> Option<&PullRequestComment> {
        self.own.as_ref().map(|(_, comment)| comment)
    }

    pub(super) fn comments(&self) -> impl Iterator<Item = &PullRequestComment> {
        self.own.iter().chain(&self.others).map(|(_, comment)| comment)
    }

    /// Whether this run resumes the pull request's rollout: a person started it, or it re-runs the run that stopped.
    pub(super) fn is_resumed_by(&self, job: &CiJob) -> bool {
        job.is_resume || self.comment().is_some_and(|it| it.has_stopped(&job.files, &job.run))
    }

    /// Whether a person has asked to apply this pull request despite a revert. Re-running a failed revert does not
    /// count.
    pub(super) fn is_released_by(&self, job: &CiJob) -> bool {
        job.is_resume
            || self.comment().is_some_and(|comment| comment.was_held(&job.files, &job.run))
    }

    /// Whether a comment on this pull request lists a cluster that is not done.
    pub(super) fn is_unfinished(&self) -> bool {
        self.comments()
            .any(|comment| comment.files().any(|(position, _)| !comment.review(position).is_done))
    }
}

impl<'j> ReviewFinder<'j> {
    pub(super) fn new(job: &'j CiJob, commit: &str) -> Result<Self, Finding> {
        let commits = history::read(job, commit)?;
        Ok(Self {
            job,
            commits,
            newer: Vec::new(),
            numbers: BTreeMap::new(),
            guessed: BTreeSet::new(),
            requests: BTreeMap::new(),
        })
    }

    /// Reads the history as the run after the merge of the job's pull request will find it, without that pull request's
    /// own review.
    pub(super) fn after_merge(job: &'j CiJob) -> Result<Self, Finding> {
        let mut reviews = Self::new(job, &job.base)?;
        reviews.commits.insert(0, Commit::default());
        reviews.newer = history::read(job, &format!("{}..HEAD", job.base))?;
        Ok(reviews)
    }

    /// Returns the reviews of one of the job's clusters, from the comments with the job's `name`.
    pub(super) fn of(&mut self, file: &FleetFile) -> Result<LocatedReviews, Finding> {
        self.find(file, |request| request.comment().into_iter().collect())
    }

    /// Returns the reviews of another job's cluster. All comments are searched, because that job's `name` is unknown.
    pub(super) fn under_any_name(&mut self, file: &FleetFile) -> Result<LocatedReviews, Finding> {
        self.find(file, |request| request.comments().collect())
    }

    fn find(
        &mut self,
        file: &FleetFile,
        comments: fn(&MergedPullRequest) -> Vec<&PullRequestComment>,
    ) -> Result<LocatedReviews, Finding> {
        let touches = history::touches(&self.commits, file);
        let touches: Vec<_> = touches.map(|(index, path)| (index, path.to_owned())).collect();

        let (mut all, mut last) = (LocatedReviews::new(), None);
        for (index, path) in touches {
            let misses = all.iter().filter(|(review, _)| review.request.is_none()).count();
            if misses >= DEPTH && !self.is_known(index) {
                continue;
            }

            let number = self.request_of(index)?;
            let lists_it = |request: &MergedPullRequest| {
                request.comments().any(|it| position_of(it, &path).is_some())
            };
            let number = number.filter(|it| {
                !self.guessed.contains(&index) || self.requests.get(it).is_some_and(lists_it)
            });
            if number.is_some() && number == last {
                continue;
            }
            last = number;

            let request = number.and_then(|number| self.requests.get(&number));
            let review = request.map_or_default(|it| self.review(it, &comments(it), &path));
            let is_done = review.is_done;
            all.push((review, number.map(|number| ReviewLocation { number, path })));
            if is_done {
                break;
            }
        }

        // A pull request without a comment is not older than the pipeline if an earlier one has a comment.
        for (review, place) in all.iter_mut().rev().skip_while(|(it, _)| it.request.is_none()) {
            review.request = place.as_ref().map(|place| place.number);
        }
        Ok(all)
    }

    /// Loads the open reviews of earlier changes, so that this run can close them. It goes back from the commit at
    /// index `start`, and stops at the first review that is not open.
    ///
    /// Such changes were finished manually, or their result was lost. If their reviews stayed open, a later run would
    /// stop at a cluster that does not answer.
    pub(super) fn ask_about_earlier_changes(
        &mut self,
        start: usize,
        files: &[&FleetFile],
    ) -> Result<(), Finding> {
        let last_touch = |file| Some((history::touches(&self.commits, file).next()?.0, file));
        let touched: BTreeMap<_, _> = files.iter().copied().filter_map(last_touch).collect();
        for (_, file) in touched.range(start..).take(DEPTH) {
            let is_open = |review: &Review| !review.is_done && review.request.is_some();
            if !self.of(file)?.first().is_some_and(|(review, _)| is_open(review)) {
                break;
            }
        }
        Ok(())
    }

    /// Whether any pull request that touched this file is already loaded.
    pub(super) fn has_asked_about(&self, file: &FleetFile) -> bool {
        history::touches(&self.commits, file).any(|(index, _)| self.is_known(index))
    }

    /// Waits up to seven seconds for the commit at `index` to have a pull request. Just after a merge, GitHub or GitLab
    /// may not list it yet.
    pub(super) fn await_request_of(&mut self, index: usize) -> Result<(), Finding> {
        for seconds in [1, 2, 4] {
            if self.request_of(index)?.is_some() {
                break;
            }
            thread::sleep(Duration::from_secs(seconds));
            self.numbers.retain(|_, number| number.is_some());
        }
        Ok(())
    }

    /// The index of the newest commit of a merged pull request.
    pub(super) fn last_commit_of(&self, number: u64) -> Option<usize> {
        let request = self.requests.get(&number)?;
        let result = self.commits.iter().position(|commit| commit.id == request.merge.result);
        result.or_else(|| self.known_commits_of(number).min())
    }

    /// The indexes of the commits that a pull request may be based on. After a rebase, its first commit is a guess.
    pub(super) fn bases_of(&mut self, number: u64) -> Result<Vec<usize>, Finding> {
        let Some(mut first) = self.known_commits_of(number).max() else { return Ok(Vec::new()) };
        while let Some([commit, parent]) = self.commits.get(first..first + 2)
            && commit.may_be_rebased_with(parent)
            && self.request_of(first + 1)? == Some(number)
        {
            first += 1;
        }

        let certain = self.known_commits_of(number).filter(|index| !self.guessed.contains(index));
        Ok((certain.max().unwrap_or(first)..=first).map(|index| index + 1).collect())
    }

    /// The commits that are newer than a merged pull request.
    pub(super) fn since(&self, number: u64) -> impl Iterator<Item = &Commit> {
        self.last_commit_of(number).into_iter().flat_map(|index| self.newer_than(index))
    }

    /// Whether a commit after a merged pull request has touched this cluster.
    pub(super) fn is_touched_since(&self, number: u64, file: &FleetFile) -> bool {
        self.since(number).any(|commit| commit.changed.touches(file))
    }

    /// The path that a cluster's file had at the commit with this index.
    pub(super) fn path_at(&self, index: usize, file: &FleetFile) -> PathBuf {
        history::path_before(self.newer_than(index), file.real_path.clone())
    }

    /// The position of a cluster in a comment of this pull request, even if its file was renamed since.
    pub(super) fn position_in(
        &self,
        comment: &PullRequestComment,
        number: u64,
        file: &FleetFile,
    ) -> Option<usize> {
        position_of(comment, &self.path_at(self.last_commit_of(number)?, file))
    }

    /// Returns the number of the pull request that introduced the commit at `index`, and loads its comments.
    pub(super) fn request_of(&mut self, index: usize) -> Result<Option<u64>, Finding> {
        if let Some(known) = self.numbers.get(&index) {
            return Ok(*known);
        }

        let Some(commit) = self.commits.get(index) else { return Ok(None) };
        let later = self.commits.iter().take(index + 1).rev();
        let merges = self.job.merges_of(&commit.id)?;
        let merge = later.clone().find_map(|it| merges.iter().find(|merge| merge.result == it.id));
        let merge = merge.or_else(|| merges.iter().find(|merge| merge.may_be_rebased));
        let is_rebased =
            (2..=REBASED).contains(&later.take_while(|it| it.may_be_rebased_with(commit)).count());

        let number = match merge {
            Some(merge) if self.requests.contains_key(&merge.number) => Some(merge.number),
            Some(merge) => Some(self.load(merge.clone(), index)?),
            None if is_rebased => {
                self.guessed.insert(index);
                self.request_of(index - 1)?
            }
            None => None,
        };

        self.numbers.insert(index, number);
        Ok(number)
    }

    /// Reads a pull request's comments again.
    pub(super) fn reload(&mut self, number: u64) -> Result<(), Finding> {
        let Some(MergedPullRequest { merge, age, .. }) = self.requests.get(&number) else {
            return Ok(());
        };
        self.load(merge.clone(), *age).map(drop)
    }

    /// Fetches and caches the comments of a merged pull request, and returns its number.
    fn load(&mut self, merge: MergeInfo, age: usize) -> Result<u64, Finding> {
        let (number, mut own, mut others) = (merge.number, None, Vec::new());
        for posted in self.job.comments(number)? {
            let Some(mut comment) = PullRequestComment::parse(&posted.body) else { continue };
            // A plan written after the merge is not a review. That happens if the merge comes just after the `plan` job
            // saw the pull request open. A comment with a result has been through this check, and a new plan would have
            // replaced it entirely.
            let is_late = !comment.has_result() && written_at(&comment, &posted) > merge.time;
            comment.commit.take_if(|commit| is_late || *commit != merge.commit);
            if comment.name != self.job.name {
                others.push((posted.id, comment));
            } else if own.is_none() {
                own = Some((posted.id, comment));
            }
        }

        self.requests.insert(number, MergedPullRequest { merge, age, own, others });
        Ok(number)
    }

    fn known_commits_of(&self, number: u64) -> impl Iterator<Item = usize> {
        self.numbers
            .iter()
            .filter(move |(_, known)| **known == Some(number))
            .map(|(index, _)| *index)
    }

    fn newer_than(&self, index: usize) -> impl Iterator<Item = &Commit> {
        self.newer.iter().chain(self.commits.iter().take(index))
    }

    fn is_known(&self, index: usize) -> bool {
        self.numbers.get(&index).is_some_and(Option::is_some)
    }

    fn review(
        &self,
        request: &MergedPullRequest,
        comments: &[&PullRequestComment],
        path: &Path,
    ) -> Review {
        let listed = comments.iter().find_map(|it| Some(it.review(position_of(it, path)?)));
        Review {
            request: request.comments().next().map(|_| request.merge.number),
            age: request.age,
            stop_age: self.stop_age(request),
            is_resumed: request.is_resumed_by(self.job),
            ..listed.unwrap_or_default()
        }
    }

    /// Returns how many commits are newer than the latest stop of a pull request's rollout, or `None` if it is not
    /// stopped.
    ///
    /// A stop counts for every job, under any name, until a later pull request resumes the rollout.
    fn stop_age(&self, request: &MergedPullRequest) -> Option<usize> {
        let CiJob { files, run, .. } = self.job;
        let own = request.comment().into_iter().flat_map(|it| it.stops(Some(files), run));
        let others = request.others.iter().flat_map(|(_, it)| it.stops(None, run));
        let ages = own.chain(others).map(|stop| match stop {
            RolloutStop::At(commit) => {
                self.commits.iter().position(|it| it.id == commit).unwrap_or(0)
            }
            RolloutStop::Undated => 0,
        });
        let age = ages.min()?;

        let mut later =
            self.requests.values().filter(|it| it.age < age).filter_map(MergedPullRequest::comment);
        (!later.any(|comment| comment.resumes(request.merge.number))).then_some(age)
    }
}

/// Returns the position of a file in a comment. Resolved paths are compared, because jobs may spell one path
/// differently.
pub(super) fn position_of(comment: &PullRequestComment, path: &Path) -> Option<usize> {
    let is_it = |file: &str| {
        // A link has another name than its target.
        let file = Path::new(file);
        (file.file_name() == path.file_name() || file.is_symlink()) && resolved(file) == path
    };
    comment.files().find(|(_, file)| is_it(file)).map(|(position, _)| position)
}

fn written_at(comment: &PullRequestComment, posted: &PostedComment) -> ApiTimestamp {
    comment.written.clone().and_then(|time| time.try_into().ok()).unwrap_or(posted.updated)
}
