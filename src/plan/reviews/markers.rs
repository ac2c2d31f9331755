//! Reads and writes the comment on a pull request, which is the only record of what was reviewed.
//!
//! ```text
//! <!-- etcdplan:review name=DIGEST commit=COMMIT -->   the last commit of the request, when it was planned
//! <!-- etcdplan:written TIME -->                       only on GitLab: when the plan was written
//! <!-- etcdplan:v1 file=FILE change=ID -->             one line for each cluster, as `plan` writes it
//! <!-- etcdplan:shown changes=1,3 resumes=17 1=STAMP,FOOTPRINT m1=MEMBERS -->
//! the results that are failures, the plans, and the other results
//! ```
//!
//! The numbers are positions of clusters, except in `resumes`, which names the pull requests whose stopped rollouts the
//! merge resumes.

mod results;

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::plan::reviews::footprint::Footprint;
use crate::plan::reviews::next_change::{Review, ReviewedPlan};

use results::JobResult;
pub(crate) use results::{JobResultState, JobResultUpdate, OUTSIDE};

const REVIEW: &str = "<!-- etcdplan:review ";
const WRITTEN: &str = "<!-- etcdplan:written ";
const CLUSTER: &str = "<!-- etcdplan:v1 ";
const SHOWN: &str = "<!-- etcdplan:shown ";
const RESULT: &str = "<!-- etcdplan:result ";

/// How long a comment may be with its footprints, in bytes. GitHub takes 65,536 characters, and a result needs the
/// rest.
const LIMIT: usize = 61_000;

/// The parsed comment on a pull request, as written by this or an earlier release.
#[derive(Clone, Debug, Default)]
pub struct PullRequestComment {
    /// The digest of the workflow's `name` input.
    pub name: String,
    /// The pull request's last commit when it was planned. `None` if no run may accept the comment's change ids.
    pub commit: Option<String>,
    /// When the plans were written. Set only on GitLab, where a comment's time also changes without an edit.
    pub written: Option<String>,
    markers: Vec<String>,
    plans: String,
    results: Vec<JobResult>,
}

impl PullRequestComment {
    /// Builds a comment from the Markdown that `plan` prints.
    pub(crate) fn new(name: &str, commit: Option<&str>, markdown: &str) -> Self {
        let comment = Self::parse(&format!("{REVIEW}-->\n{markdown}")).unwrap_or_default();
        Self { name: name.to_owned(), commit: commit.map(str::to_owned), ..comment }
    }

    /// Parses a comment. Returns `None` if the text does not begin with etcdplan's review marker.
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

    /// Returns each cluster's position, counted from 1, and its topology file.
    pub fn files(&self) -> impl Iterator<Item = (usize, String)> {
        (1..)
            .zip(self.clusters())
            .filter_map(|(position, line)| Some((position, decoded(word(line, "file")?))))
    }

    /// Returns the reviewed plan and the recorded results of the cluster at this position, counted from 1.
    pub fn review(&self, position: usize) -> Review {
        let with_health = self.results.iter().filter(|it| word(&it.marker, "down").is_some());
        Review {
            shown: self.shown(position),
            is_done: self.results.iter().any(|result| result.has_done(position)),
            is_used_up: self
                .results
                .iter()
                .any(|it| list::<usize>(&it.marker, "used").contains(&position)),
            ended: self.results.iter().filter_map(|it| it.ends().remove(&position)).max(),
            down_before: with_health
                .map(|it| list(&it.marker, "down"))
                .reduce(|all, own| &all | &own),
            ..Review::default()
        }
    }

    /// Returns the reviewed plan of the cluster at this position, if a run may apply it.
    pub(crate) fn shown(&self, position: usize) -> Option<ReviewedPlan> {
        self.commit.as_ref().and(self.id(position)).and(self.last_shown(position))
    }

    /// Returns the last plan that the comment showed for this position, even if planning has failed since.
    pub(crate) fn last_shown(&self, position: usize) -> Option<ReviewedPlan> {
        let marker = self.shown_marker();
        let is_change =
            marker.is_none_or(|marker| list::<usize>(marker, "changes").contains(&position));

        let details =
            marker.and_then(|marker| word(marker, &position.to_string())?.split_once(','));
        let stamp = details.map(|(stamp, _)| stamp.to_owned()).filter(|stamp| !stamp.is_empty());
        let footprint = details.and_then(|(_, footprint)| Footprint::parse(footprint));

        let id =
            self.id(position).or(footprint.as_ref().map(|it| it.topology.as_str()))?.to_owned();
        let members = marker.and_then(|it| word(it, &format!("m{position}"))).map(str::to_owned);
        Some(ReviewedPlan { id, is_change, footprint, stamp, members })
    }

    /// Whether the comment told its reviewers that the merge resumes the rollout of the pull request `request`.
    pub(crate) fn resumes(&self, request: u64) -> bool {
        self.commit.is_some()
            && self.shown_marker().is_some_and(|it| list::<u64>(it, "resumes").contains(&request))
    }

    /// Gives a position to a cluster that the `plan` job has not listed, so that it can be recorded as done.
    pub(crate) fn add_file(&mut self, file: &str) -> usize {
        self.markers
            .push(format!("{CLUSTER}file={} -->", utf8_percent_encode(file, NON_ALPHANUMERIC)));
        self.clusters().count()
    }

    /// Adds the `shown` marker: the clusters that have changes, the rollouts that the merge resumes, and as many
    /// footprints as fit.
    pub(crate) fn set_shown(&mut self, all: &[(usize, ReviewedPlan)], resumes: &BTreeSet<u64>) {
        let changes = all.iter().filter(|(_, shown)| shown.is_change).map(|(position, _)| position);
        let mut marker = format!("{SHOWN}changes={} ", joined(changes));
        marker.extend((!resumes.is_empty()).then(|| format!("resumes={} ", joined(resumes))));

        let room = LIMIT.saturating_sub(self.to_string().len());
        for (position, ReviewedPlan { footprint, stamp, members, .. }) in all {
            let [stamp, members] = [stamp, members].map(|it| it.as_deref().unwrap_or_default());
            let details = footprint
                .as_ref()
                .map(|it| format!("{position}={stamp},{it} m{position}={members} "));
            marker.extend(details.filter(|details| marker.len() + details.len() <= room));
        }

        self.markers.push(marker + "-->");
    }

    /// Adds a sentence to the heading.
    pub(crate) fn extend_heading(&mut self, sentence: &str) {
        let end = self.plans.find('\n').unwrap_or(self.plans.len());
        self.plans.insert_str(end, &format!(" {sentence}"));
    }

    /// Puts text below the heading.
    pub(crate) fn add_note(&mut self, note: &str) {
        let end = self.plans.find("\n\n").map_or(self.plans.len(), |heading| heading + 1);
        self.plans.insert_str(end, &format!("\n{note}\n"));
    }

    fn shown_marker(&self) -> Option<&String> {
        self.markers.iter().find(|line| line.starts_with(SHOWN))
    }

    fn id(&self, position: usize) -> Option<&str> {
        word(self.clusters().nth(position.checked_sub(1)?)?, "change")
    }

    fn clusters(&self) -> impl Iterator<Item = &String> {
        self.markers.iter().filter(|line| line.starts_with(CLUSTER))
    }
}

impl fmt::Display for PullRequestComment {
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

/// Parses the comma-separated value of `key` in a marker, skipping invalid items.
fn list<T: FromStr + Ord>(marker: &str, key: &str) -> BTreeSet<T> {
    let items = word(marker, key).unwrap_or_default().split(',').filter(|item| !item.is_empty());
    items.filter_map(|item| item.parse().ok()).collect()
}

fn joined(items: impl IntoIterator<Item: ToString>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(",")
}

/// Decodes a file name from a marker. Before a name is percent-encoded, its control characters are spelt out, such as
/// `\u{a}` for a line break.
fn decoded(word: &str) -> String {
    let text = percent_decode_str(word).decode_utf8_lossy();
    let mut parts = text.split("\\u{");
    let start = parts.next().unwrap_or_default().to_owned();
    parts.fold(start, |name, part| {
        let spelt = part.split_once('}').and_then(|(digits, rest)| {
            Some(format!("{}{rest}", char::from_u32(u32::from_str_radix(digits, 16).ok()?)?))
        });
        name + &spelt.unwrap_or_else(|| format!("\\u{{{part}"))
    })
}
