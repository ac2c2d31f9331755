//! The comment of a request, which is the only record of what was reviewed.
//!
//! ```text
//! <!-- etcdplan:review name=DIGEST commit=COMMIT -->   the last commit of the request, when it was planned
//! <!-- etcdplan:written TIME -->                       only on GitLab: when the plan was written
//! <!-- etcdplan:v1 file=FILE change=ID -->             one line for each cluster, as `plan` writes it
//! <!-- etcdplan:shown changes=1,3 1=STAMP,FOOTPRINT -->
//! the results that are failures, the plans, and the other results
//! ```
//!
//! Each job that applies has one result: a marker, and the lines of a quotation. The numbers are positions of clusters.
//!
//! ```text
//! <!-- etcdplan:result files=DIGEST state=STATE run=RUN stopped=RUN,RUN applied=1,2 unchanged=3 -->
//! ```

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use crate::rollout::decision::{Review, Shown};
use crate::rollout::footprint::Footprint;

const REVIEW: &str = "<!-- etcdplan:review ";
const WRITTEN: &str = "<!-- etcdplan:written ";
const CLUSTER: &str = "<!-- etcdplan:v1 ";
const SHOWN: &str = "<!-- etcdplan:shown ";
const RESULT: &str = "<!-- etcdplan:result ";

/// How long a comment may be with its footprints, in bytes. GitHub takes 65,536 characters, and a result needs the rest.
const LIMIT: usize = 61_000;

/// A comment of any release.
#[derive(Clone, Debug, Default)]
pub struct Comment {
    /// The digest of the input `name`.
    pub name: String,
    /// Absent if no run may accept its ids.
    pub commit: Option<String>,
    /// When its plans were written, on a forge where more than an edit changes the time of a comment.
    pub written: Option<String>,
    markers: Vec<String>,
    plans: String,
    results: Vec<JobResult>,
}

#[derive(Clone, Debug)]
struct JobResult {
    marker: String,
    text: String,
}

/// What a job writes into a comment.
#[derive(Debug)]
pub(crate) struct Update<'a> {
    /// The digest of the job's `files`.
    pub job: &'a str,
    pub run: &'a str,
    pub state: State,
    pub applied: BTreeSet<usize>,
    /// The other clusters that are done.
    pub unchanged: BTreeSet<usize>,
    pub text: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub(crate) enum State {
    Started,
    Failed,
    /// The job has ended well, and the request's changes were made by a rollout.
    Applied,
    /// The job has ended well, and had nothing to apply.
    Finished,
}

impl Comment {
    /// A comment with the Markdown of `plan`.
    pub(crate) fn new(name: &str, commit: Option<&str>, markdown: &str) -> Self {
        let comment = Self::parse(&format!("{REVIEW}-->\n{markdown}")).unwrap_or_default();
        Self { name: name.to_owned(), commit: commit.map(str::to_owned), ..comment }
    }

    /// `None`: it is another kind of comment.
    pub fn parse(text: &str) -> Option<Self> {
        let mut lines = text.lines().peekable();
        let first = lines.next().filter(|line| line.starts_with(REVIEW))?;
        let [name, commit] = ["name", "commit"].map(|key| word(first, key).map(str::to_owned));
        let mut comment = Self { name: name.unwrap_or_default(), commit, ..Self::default() };
        // Only the markers at the beginning count, because the text below them quotes the users' files.
        while let Some(line) =
            lines.next_if(|it| it.starts_with("<!-- ") && !it.starts_with(RESULT))
        {
            match line.strip_prefix(WRITTEN) {
                Some(time) => comment.written = Some(time.trim_end_matches(" -->").to_owned()),
                None => comment.markers.push(line.to_owned()),
            }
        }
        while let Some(line) = lines.next() {
            if line.starts_with(RESULT) {
                let quoted = std::iter::from_fn(|| lines.next_if(|line| line.starts_with('>')));
                let text = quoted.collect::<Vec<_>>().join("\n");
                comment.results.push(JobResult { marker: line.to_owned(), text });
            } else {
                comment.plans.extend([line, "\n"]);
            }
        }
        Some(comment)
    }

    /// The file of each cluster, with its position.
    pub fn files(&self) -> impl Iterator<Item = (usize, String)> {
        (1..)
            .zip(self.clusters())
            .filter_map(|(position, line)| Some((position, decoded(word(line, "file")?))))
    }

    /// What it has of the cluster at this position, for the job with these `files` in this run.
    pub fn review(&self, position: usize, job: &str, run: &str) -> Review {
        let own = self.result_of(job).map(JobResult::stopped_runs).unwrap_or_default();
        let with_health = self.results.iter().filter(|it| word(&it.marker, "down").is_some());
        Review {
            shown: self.shown(position),
            is_done: self.results.iter().any(|result| result.has_done(position)),
            has_stopped_this_run: own.contains(run),
            down_before: with_health
                .map(|it| list(&it.marker, "down"))
                .reduce(|all, own| &all | &own),
        }
    }

    /// The plan that a run may apply.
    pub(crate) fn shown(&self, position: usize) -> Option<Shown> {
        self.commit.as_ref().and(self.id(position)).and(self.last_shown(position))
    }

    /// The last plan that it has shown, even if a later one has failed.
    pub(crate) fn last_shown(&self, position: usize) -> Option<Shown> {
        let marker = self.markers.iter().find(|line| line.starts_with(SHOWN));
        let is_change =
            marker.is_none_or(|marker| list::<usize>(marker, "changes").contains(&position));
        let details =
            marker.and_then(|marker| word(marker, &position.to_string())?.split_once(','));
        let stamp = details.map(|(stamp, _)| stamp.to_owned()).filter(|stamp| !stamp.is_empty());
        let footprint = details.and_then(|(_, footprint)| Footprint::parse(footprint));
        let id =
            self.id(position).or(footprint.as_ref().map(|it| it.topology.as_str()))?.to_owned();
        Some(Shown { id, is_change, footprint, stamp })
    }

    /// Adds what the ids cover, as far as there is room.
    pub(crate) fn set_shown(&mut self, all: &[(usize, Shown)]) {
        let changes = all.iter().filter(|(_, shown)| shown.is_change).map(|(position, _)| position);
        let mut marker = format!("{SHOWN}changes={} ", joined(changes));
        let room = LIMIT.saturating_sub(self.to_string().len());
        for (position, Shown { footprint, stamp, .. }) in all {
            let stamp = stamp.as_deref().unwrap_or_default();
            let details = footprint.as_ref().map(|it| format!("{position}={stamp},{it} "));
            marker.extend(details.filter(|details| marker.len() + details.len() <= room));
        }
        self.markers.push(marker + "-->");
    }

    /// Puts text below the heading.
    pub(crate) fn add_note(&mut self, note: &str) {
        let end = self.plans.find("\n\n").map_or(self.plans.len(), |heading| heading + 1);
        self.plans.insert_str(end, &format!("\n{note}\n"));
    }

    pub(crate) const fn has_result(&self) -> bool {
        !self.results.is_empty()
    }

    /// The text of a job's result, unless that job has ended well.
    pub(crate) fn unfinished_result(&self, job: &str) -> Option<&str> {
        self.result_of(job).filter(|result| !result.has_ended_well()).map(|it| it.text.as_str())
    }

    /// The clusters that a job has applied.
    pub(crate) fn applied(&self, job: &str) -> BTreeSet<usize> {
        self.result_of(job).map(|result| list(&result.marker, "applied")).unwrap_or_default()
    }

    /// Replaces a job's result, and keeps all that this has recorded.
    pub(crate) fn update(&mut self, update: Update<'_>) {
        let Update { job, run, state, mut applied, mut unchanged, text } = update;
        let is_done = |position: &usize| self.results.iter().any(|it| it.has_done(*position));
        let earlier = self.result_of(job);
        let mut stopped = earlier.map(JobResult::stopped_runs).unwrap_or_default();
        stopped.extend(matches!(state, State::Started | State::Failed).then(|| run.to_owned()));
        applied.extend(self.applied(job).into_iter().filter(is_done));
        unchanged.extend((1..=self.clusters().count()).filter(is_done));
        let down = earlier.and_then(|earlier| word(&earlier.marker, "down"));
        let marker = format!(
            "{RESULT}files={job} state={state} run={run} {}stopped={} applied={} unchanged={} -->",
            down.map(|down| format!("down={down} ")).unwrap_or_default(),
            joined(&stopped),
            joined(&applied),
            joined(&unchanged - &applied),
        );
        // Once all is done, the failure of a job that had other `files` is no longer true.
        let is_over = (&applied | &unchanged).len() == self.clusters().count();
        let is_kept = |result: &JobResult| {
            word(&result.marker, "files") != Some(job) && (!is_over || result.has_ended_well())
        };
        self.results.retain(is_kept);
        self.results.push(JobResult { marker, text });
    }

    fn id(&self, position: usize) -> Option<&str> {
        word(self.clusters().nth(position.checked_sub(1)?)?, "change")
    }

    fn clusters(&self) -> impl Iterator<Item = &String> {
        self.markers.iter().filter(|line| line.starts_with(CLUSTER))
    }

    fn result_of(&self, job: &str) -> Option<&JobResult> {
        self.results.iter().find(|result| word(&result.marker, "files") == Some(job))
    }
}

impl JobResult {
    fn has_ended_well(&self) -> bool {
        matches!(word(&self.marker, "state"), Some("applied" | "finished"))
    }

    fn stopped_runs(&self) -> BTreeSet<String> {
        let own = word(&self.marker, "run").filter(|_| !self.has_ended_well()).map(str::to_owned);
        list(&self.marker, "stopped").into_iter().chain(own).collect()
    }

    fn has_done(&self, position: usize) -> bool {
        let has = |key| word(&self.marker, key).is_some();
        // etcdplan 0.2 has no lists.
        if !has("stopped") && !has("down") {
            return self.has_ended_well();
        }
        let lists = ["applied", "unchanged", "unmade", "withdrawn"];
        let mut done: BTreeSet<usize> =
            lists.iter().flat_map(|key| list(&self.marker, key)).collect();
        // etcdplan 0.3 also lists the cluster that was changed, and then was not well.
        if !has("stopped") && self.text.contains("**Stopped after**") {
            done.pop_last();
        }
        done.contains(&position)
    }
}

impl fmt::Display for Comment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let commit = self.commit.as_ref().map(|commit| format!("commit={commit} "));
        writeln!(f, "{REVIEW}name={} {}-->", self.name, commit.unwrap_or_default())?;
        self.written.iter().try_for_each(|time| writeln!(f, "{WRITTEN}{time} -->"))?;
        self.markers.iter().try_for_each(|marker| writeln!(f, "{marker}"))?;
        let (failures, others): (Vec<_>, Vec<_>) =
            self.results.iter().partition(|it| word(&it.marker, "state") == Some("failed"));
        failures.iter().try_for_each(|it| writeln!(f, "\n{}\n{}\n", it.marker, it.text))?;
        writeln!(f, "{}", self.plans.trim())?;
        others.iter().try_for_each(|it| writeln!(f, "\n{}\n{}", it.marker, it.text))
    }
}

/// The value of `KEY=VALUE` in a marker.
fn word<'m>(marker: &'m str, key: &str) -> Option<&'m str> {
    marker.split(' ').find_map(|word| word.strip_prefix(key)?.strip_prefix('='))
}

fn list<T: FromStr + Ord>(marker: &str, key: &str) -> BTreeSet<T> {
    let items = word(marker, key).unwrap_or_default().split(',').filter(|item| !item.is_empty());
    items.filter_map(|item| item.parse().ok()).collect()
}

fn joined(items: impl IntoIterator<Item: ToString>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(",")
}

/// Before a name is percent-encoded, its control characters are spelt out, such as `\u{a}` for a line break.
fn decoded(word: &str) -> String {
    let text = percent_encoding::percent_decode_str(word).decode_utf8_lossy();
    let mut parts = text.split("\\u{");
    let start = parts.next().unwrap_or_default().to_owned();
    parts.fold(start, |name, part| {
        let spelt = part.split_once('}').and_then(|(digits, rest)| {
            Some(format!("{}{rest}", char::from_u32(u32::from_str_radix(digits, 16).ok()?)?))
        });
        name + &spelt.unwrap_or_else(|| format!("\\u{{{part}"))
    })
}
