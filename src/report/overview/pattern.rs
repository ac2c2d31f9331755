//! Decides whether two clusters have the same plan: their reports must be equal apart from their own names and
//! addresses.
//!
//! Members are numbered in the order of the steps, so it does not matter which one leads:
//!
//! ```text
//! restart a2, restart a3, move leadership from a1 to a2, restart a1  ─┬─ restart ①, restart ②,
//! restart b1, restart b2, move leadership from b3 to b1, restart b3  ─┘  move leadership from ③ to ①, restart ③
//! ```
//!
//! The displayed text is compared, so a new note or section needs no change here. An unrecognized name only results in
//! an extra group.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::Finding;
use crate::base::text::Text;
use crate::model::cluster::op::Op;
use crate::plan::Plan;
use crate::report::{Report, Row, Section, SectionKind, Sign, explanation, label};

/// The names that are specific to one cluster. In equal plans, names at the same index play the same role.
pub(super) struct ClusterSpecificNames {
    file: String,
    /// The members, their hosts, and the cluster's id.
    numbered: Vec<String>,
    /// The index of each of those names, by its length.
    gaps: BTreeMap<usize, BTreeMap<String, usize>>,
}

/// Report text in which a cluster's own names are replaced by numbered gaps.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ReportPattern(Vec<PatternPiece>);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum PatternPiece {
    Words(String),
    File,
    /// A placeholder for one name or a list of names, as indexes into the cluster's own names. Lists are alphabetical,
    /// so their order is ignored.
    Gaps(BTreeSet<usize>),
}

impl ClusterSpecificNames {
    pub(super) fn new(file: &str, plan: Option<&Plan>) -> Self {
        let mut names = Self { file: file.to_owned(), numbered: Vec::new(), gaps: BTreeMap::new() };
        let Some(plan) = plan else { return names };

        for step in &plan.steps {
            names.add(&step.action.member);
            if let Op::MoveLeader { to } = step.op() {
                names.add(to);
            }
        }

        let mut live: Vec<_> =
            plan.base.members.iter().map(|live| (plan.name(live), live)).collect();
        live.sort_by_key(|(name, live)| (!plan.base.leads(live), name.clone()));
        for (name, _) in &live {
            names.add(name);
        }

        for member in names.numbered.clone() {
            let old = live.iter().filter(|(name, _)| **name == *member);
            let old = old.flat_map(|(_, live)| [&live.peer_urls, &live.client_urls]);
            let new = plan.topology.member(&member).into_iter();
            let new = new.flat_map(|entry| [&entry.peer_urls, &entry.client_urls]);
            for url in old.chain(new).flatten() {
                names.add(url.host());
            }

            let settings = plan.settings().unwrap_or_default();
            if let Some(own) = settings.iter().find(|own| *own.member == *member) {
                names.add(&own.host);
            }
        }

        for step in &plan.steps {
            if let Op::Start { at, .. } = step.op() {
                names.add(&at.host);
            }
        }
        names.add(&plan.base.cluster_id.to_string());
        names
    }

    pub(super) fn in_gap(&self, gap: usize) -> Option<&str> {
        self.numbered.get(gap).map(String::as_str)
    }

    /// Whether any added or removed row of `report` contains one of this cluster's names.
    pub(super) fn are_in_diff(&self, report: &Report) -> bool {
        let mut rows = report.sections.iter().flat_map(|section| &section.rows);
        rows.any(|row| {
            matches!(row.sign, Sign::Add | Sign::Remove) && self.row(row, false).has_gaps()
        })
    }

    /// Returns the pattern of a report's headline, notes and sections. Findings and facts are left out.
    pub(super) fn plan(&self, report: &Report) -> ReportPattern {
        let lines = [&report.headline].into_iter().chain(&report.notes);
        let lines = lines.map(|line| self.line(line.as_str()));
        lines.chain(report.sections.iter().map(|section| self.section(section))).collect()
    }

    pub(super) fn finding(&self, finding: &Finding) -> ReportPattern {
        let Finding { severity, code, message, .. } = finding;
        let head = self.line(&format!("{}{code} {}", label(*severity), message.as_str()));
        let mut lines: Vec<_> =
            explanation(finding).iter().map(|line| self.line(line.as_str())).collect();

        // Lines about one member each are in the order of the members' names.
        for run in lines.chunk_by_mut(|one, next| one.has_gaps() && next.has_gaps()) {
            run.sort();
        }
        [head].into_iter().chain(lines).collect()
    }

    fn add(&mut self, name: &str) {
        let same_length = self.gaps.entry(name.len()).or_default();
        if !name.is_empty() && !same_length.contains_key(name) {
            same_length.insert(name.to_owned(), self.numbered.len());
            self.numbered.push(name.to_owned());
        }
    }

    /// Returns a section's pattern, with its blocks of rows sorted. Each member has a block, and their order depends on
    /// the members' names. Steps are numbered, so sorting does not lose their order.
    fn section(&self, section: &Section) -> ReportPattern {
        let lists_members = section.kind == SectionKind::Members;
        let mut blocks = vec![self.line(section.title)];
        let (section, remarks) = section.split_remarks();
        for (row, remarks) in section.rows.iter().zip(remarks) {
            let mut pattern = self.row(row, lists_members);
            pattern.0.extend(remarks.iter().flat_map(|remark| self.line(remark.as_str()).0));
            let begins_block = lists_members || (row.sign == Sign::Same && pattern.has_gaps());
            if !begins_block && let Some(block) = blocks.last_mut() {
                block.0.extend(pattern.0);
            } else {
                blocks.push(pattern);
            }
        }

        blocks.get_mut(1..).unwrap_or_default().sort();
        blocks.into_iter().collect()
    }

    fn row(&self, row: &Row, is_member: bool) -> ReportPattern {
        let cells: Vec<&Text> = match row.cells.as_slice() {
            // The address of a member that stays is not part of the change. If its URLs change, another section shows
            // them.
            [name, _, state] if is_member && matches!(row.sign, Sign::Same | Sign::Change) => {
                vec![&name.text, &state.text]
            }
            cells => cells.iter().map(|cell| &cell.text).collect(),
        };

        let cells: Vec<_> = cells.into_iter().map(Text::as_str).collect();
        let standing = row.standing.map(|now| format!("{}/{}", now.healthy, now.voters));
        self.line(&[row.sign.symbol(), &cells.join("\t"), &standing.unwrap_or_default()].join("\t"))
    }

    /// Turns a line into a pattern, by replacing each known name with a gap.
    fn line(&self, line: &str) -> ReportPattern {
        let (mut pattern, mut done, mut is_in_word) = (ReportPattern::default(), 0, false);
        for (at, character) in line.char_indices() {
            if at >= done
                && !is_in_word
                && let Some((name, piece)) = self.name_at(line, at)
            {
                pattern.push(line.get(done..at).unwrap_or_default(), piece);
                done = at + name.len();
            }
            is_in_word = character.is_alphanumeric();
        }

        pattern.0.push(PatternPiece::Words([line.get(done..).unwrap_or_default(), "\n"].concat()));
        pattern
    }

    /// Returns the file name, or else the longest other name, that starts at byte `at`, with its placeholder.
    fn name_at(&self, line: &str, at: usize) -> Option<(&str, PatternPiece)> {
        let (before, rest) = line.split_at_checked(at)?;
        let is_here = |name: &str| {
            let Some(after) = rest.strip_prefix(name) else { return false };
            // A member named `debug` or `5` must not make two values of a setting look equal.
            if name.chars().all(char::is_alphabetic) || name.chars().all(char::is_numeric) {
                return before.ends_with('`') && after.starts_with('`');
            }
            !after.starts_with(char::is_alphanumeric)
        };

        if is_here(&self.file) {
            return Some((&self.file, PatternPiece::File));
        }

        let longest_first = self.gaps.iter().rev();
        let mut names =
            longest_first.filter_map(|(length, gaps)| gaps.get_key_value(rest.get(..*length)?));
        let (name, gap) = names.find(|(name, _)| is_here(name))?;
        Some((name, PatternPiece::Gaps([*gap].into())))
    }
}

impl ReportPattern {
    /// Returns the indexes of the names that the gaps replace.
    pub(super) fn gaps(&self) -> impl Iterator<Item = usize> {
        let gaps = self.0.iter().filter_map(|piece| match piece {
            PatternPiece::Gaps(gaps) => Some(gaps),
            _ => None,
        });
        gaps.flatten().copied()
    }

    fn has_gaps(&self) -> bool {
        self.gaps().next().is_some()
    }

    /// Appends words, and the name that follows them.
    fn push(&mut self, words: &str, name: PatternPiece) {
        let continues_list = [", ", " and "].contains(&words.trim_matches('`'));
        match (self.0.last_mut(), name) {
            (Some(PatternPiece::Gaps(list)), PatternPiece::Gaps(next)) if continues_list => {
                list.extend(next);
            }
            (_, name) => self.0.extend([PatternPiece::Words(words.to_owned()), name]),
        }
    }
}

impl FromIterator<Self> for ReportPattern {
    fn from_iter<I: IntoIterator<Item = Self>>(parts: I) -> Self {
        Self(parts.into_iter().flat_map(|part| part.0).collect())
    }
}
