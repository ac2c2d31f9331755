//! Finds the reviews of a cluster: the comments of the requests that have touched its file.

use std::collections::BTreeMap;
use std::path::Path;

use crate::base::finding::Finding;
use crate::cli::ci::history::{self, Commit};
use crate::cli::ci::job::{Job, Merge, Posted, Time};
use crate::cli::fleet::{FleetFile, resolved};
use crate::rollout::comment::Comment;
use crate::rollout::decision::Review;

/// How many commits are asked about for one cluster. One that is older than its pipeline has no comment in any.
const DEPTH: usize = 8;

/// The same for the commits of one rebase.
const REBASED: usize = 20;

/// The forge's answers, each of which is asked for once.
pub(super) struct Reviews<'j> {
    job: &'j Job,
    pub commits: Vec<Commit>,
    /// The request of each commit that was asked about, by the commit's index.
    numbers: BTreeMap<usize, Option<u64>>,
    pub requests: BTreeMap<u64, Request>,
}

/// A merged request.
pub(super) struct Request {
    pub merge: Merge,
    /// The comment with the job's `name`, and its id.
    pub own: Option<(u64, Comment)>,
    /// The comments with other names.
    pub others: Vec<Comment>,
}

/// Where a review is.
#[derive(Clone, Copy)]
pub(super) struct Place {
    pub number: u64,
    /// The position of the cluster in the comment, if it has one.
    pub position: Option<usize>,
}

impl<'j> Reviews<'j> {
    pub(super) fn new(job: &'j Job, commit: &str) -> Result<Self, Finding> {
        let commits = history::read(job, commit)?;
        Ok(Self { job, commits, numbers: BTreeMap::new(), requests: BTreeMap::new() })
    }

    /// The reviews of a cluster back to one that is done, the newest first. A direct push has no place.
    pub(super) fn of(&mut self, file: &FleetFile) -> Result<Vec<(Review, Option<Place>)>, Finding> {
        let touches = history::touches(&self.commits, file).take(DEPTH);
        let touches: Vec<_> = touches.map(|(index, path)| (index, path.to_owned())).collect();
        let (mut all, mut last) = (Vec::new(), None);
        for (index, path) in touches {
            let number = self.request_of(index)?;
            if number.is_some() && number == last {
                continue;
            }
            last = number;
            let found = number.and_then(|number| self.review(number, &path));
            let (review, place) =
                found.map_or((Review::default(), None), |(it, place)| (it, Some(place)));
            let is_done = review.is_done;
            all.push((review, place));
            if is_done {
                break;
            }
        }
        Ok(all)
    }

    /// Goes back from the commit with this index, until it finds a change that has its result. The others were finished
    /// by hand, or their result was lost. Left open, they would stop a later run at a cluster that does not answer.
    pub(super) fn ask_about_earlier_changes(
        &mut self,
        start: usize,
        files: &[&FleetFile],
    ) -> Result<(), Finding> {
        let last_touch = |file| Some((history::touches(&self.commits, file).next()?.0, file));
        let touched: BTreeMap<_, _> = files.iter().copied().filter_map(last_touch).collect();
        for (_, file) in touched.range(start..).take(DEPTH) {
            let is_open = |review: &Review| !review.is_done && review.shown.is_some();
            if !self.of(file)?.first().is_some_and(|(review, _)| is_open(review)) {
                break;
            }
        }
        Ok(())
    }

    /// Whether the request that has last touched this file was already asked about.
    pub(super) fn has_asked_about(&self, file: &FleetFile) -> bool {
        let last = history::touches(&self.commits, file).next();
        last.is_some_and(|(index, _)| self.numbers.get(&index).is_some_and(Option::is_some))
    }

    /// The number of the request that has brought the commit with this index.
    pub(super) fn request_of(&mut self, index: usize) -> Result<Option<u64>, Finding> {
        if let Some(known) = self.numbers.get(&index) {
            return Ok(*known);
        }
        let Some(commit) = self.commits.get(index) else { return Ok(None) };
        let later = self.commits.iter().take(index + 1).rev();
        let merges = self.job.merges_of(&commit.id)?;
        let merge = later.clone().find_map(|it| merges.iter().find(|merge| merge.result == it.id));
        let is_rebased =
            (2..=REBASED).contains(&later.take_while(|it| it.may_be_rebased_with(commit)).count());
        let number = match merge {
            Some(merge) if self.requests.contains_key(&merge.number) => Some(merge.number),
            Some(merge) => Some(self.load(merge.clone())?),
            None if is_rebased => self.request_of(index - 1)?,
            None => None,
        };
        self.numbers.insert(index, number);
        Ok(number)
    }

    /// Reads a request's comments, or reads them again.
    pub(super) fn load(&mut self, merge: Merge) -> Result<u64, Finding> {
        let (number, mut own, mut others) = (merge.number, None, Vec::new());
        for posted in self.job.comments(number)? {
            let Some(mut comment) = Comment::parse(&posted.body) else { continue };
            // The merge can come between the check that the request is open and the comment. Each result is written
            // after this check, and a new plan replaces the whole comment.
            let is_late = !comment.has_result() && written_at(&comment, &posted) > merge.time;
            comment.commit.take_if(|commit| is_late || *commit != merge.commit);
            if comment.name != self.job.name {
                others.push(comment);
            } else if own.is_none() {
                own = Some((posted.id, comment));
            }
        }
        self.requests.insert(number, Request { merge, own, others });
        Ok(number)
    }

    fn review(&self, number: u64, path: &Path) -> Option<(Review, Place)> {
        let comment = self.requests.get(&number)?.own.as_ref().map(|(_, comment)| comment);
        let position = comment.and_then(|comment| position_of(comment, path));
        let review =
            comment.zip(position).map(|(it, at)| it.review(at, &self.job.files, &self.job.run));
        Some((review.unwrap_or_default(), Place { number, position }))
    }
}

/// The jobs may spell one path in different ways.
pub(super) fn position_of(comment: &Comment, path: &Path) -> Option<usize> {
    let is_it = |file: &str| {
        // A link has another name than its target.
        let file = Path::new(file);
        (file.file_name() == path.file_name() || file.is_symlink()) && resolved(file) == path
    };
    comment.files().find(|(_, file)| is_it(file)).map(|(position, _)| position)
}

fn written_at(comment: &Comment, posted: &Posted) -> Time {
    comment.written.clone().and_then(|time| time.try_into().ok()).unwrap_or(posted.updated)
}
