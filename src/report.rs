//! Human-readable reports: a plan, the reasons why there is none, or a cluster's status.
//!
//! ```text
//! Plan         report()  ─┐           ┌─ text()      a terminal of 80 columns
//! findings     failure() ─┼─ Report ──┼─ markdown()  a comment on a pull request
//! Observation  status()  ─┘           ├─ html()      a page that loads nothing
//!                                     └─ github()    annotations beside a change
//! ```
//!
//! A report holds no markup. Untrusted strings are [`Text`] values, which each writer escapes for its format.
//! [`dot`] and the totals for GitLab are for programs, and are built directly from the plan. For many files, Markdown
//! and HTML begin with an overview, and have one report for each group of equal plans.

pub(crate) mod adopt;
mod aligned;
mod alternatives;
mod canaries;
mod chart;
mod diagnostics;
pub(crate) mod doctor;
mod effects;
mod finding_order;
mod footnotes;
pub(crate) mod format1;
pub(crate) mod gauges;
mod host_effects;
pub(crate) mod html;
pub(crate) mod init;
pub(crate) mod integrations;
pub(crate) mod journal_line;
pub(crate) mod markdown;
mod members;
mod new_hosts;
mod notes;
mod overview;
pub(crate) mod pasteable_commands;
pub(crate) mod plan;
mod provisions;
mod recorded_settings;
mod repeats;
pub(crate) mod rollout;
mod routine;
pub(crate) mod runs;
mod settings;
pub(crate) mod status;
mod steps;
pub(crate) mod text;
mod undo;
pub(crate) mod view;

use std::fmt::Display;

use crate::base::finding::{Finding, Severity};
use crate::base::text::{Text, shortened};
use crate::model::cluster::quorum::Standing;

pub(crate) use aligned::bare;
pub(crate) use diagnostics::{OUTPUT_VERSION, diagnostics};
pub(crate) use doctor::DoctorReport;
pub(crate) use finding_order::concerns_data_or_tls;
pub(crate) use html::{html, html_overview};
pub(crate) use integrations::{dot_graph, github, gitlab_totals, mermaid};
pub(crate) use markdown::{markdown, markdown_overview};
pub(crate) use notes::outlook;
pub(crate) use plan::{failure, headline, outage};
pub(crate) use repeats::without_repeats;
pub(crate) use status::{ClusterStatus, FleetClusterStatus, HostStatus, status};
pub(crate) use steps::{checked_title, title};
pub(crate) use text::text;
pub(crate) use undo::deletes_data;
pub(crate) use view::{Format1View, GraphStep, PlanOrFailure, PlanView, of_file};

/// The content of a report, independent of the output format.
#[derive(Clone, Debug)]
pub struct Report {
    /// The report's title, usually the name of its cluster or file. For a status or an empty plan, it includes the
    /// cluster's worst problems.
    pub subject: Text,
    /// Metadata as (name, value): first the cluster or the file, then ids and dates.
    pub facts: Vec<(&'static str, Text)>,
    /// The one-line result: `Plan: 1 to add, 0 to change, 1 to destroy.`
    pub headline: Text,
    /// Notes shown below the headline.
    pub notes: Vec<Text>,
    /// Errors, refusals and warnings. In the report of a plan, the worst come first.
    pub findings: Vec<Finding>,
    /// The tables, such as members and steps.
    pub sections: Vec<Section>,
}

/// A table with a title.
#[derive(Clone, Debug)]
pub struct Section {
    /// What the section holds.
    pub kind: SectionKind,
    /// The table's heading.
    pub title: &'static str,
    /// The lowest level of detail at which the table is shown.
    pub depth: Depth,
    /// The columns, from left to right.
    pub columns: Vec<Column>,
    /// The rows, each with a cell for every column.
    pub rows: Vec<Row>,
}

/// What a section holds, where a format treats it differently from other tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SectionKind {
    /// Any other table or diff.
    Table,
    /// The table of a plan's members.
    Members,
    /// A diff of what is written on the hosts: settings, binaries or certificates.
    Settings,
    /// A table whose text columns need their headings in a terminal too.
    Labeled,
    /// Paragraphs, one in each row.
    Notes,
}

/// The level of detail of a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Depth {
    /// Enough to approve and perform a plan.
    Normal,
    /// Everything, including reasons: `-v`.
    Verbose,
}

/// The audience of a report, which determines the advice that it can give.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReportAudience {
    /// Someone at a command line, who can pass flags and run commands.
    Operator,
    /// Someone who reads a pull request, and can only change files.
    Reviewer,
}

/// A column of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Column {
    /// A left-aligned column, with its heading.
    Text(&'static str),
    /// A right-aligned column, with its heading.
    Number(&'static str),
}

/// A row of a table.
#[derive(Clone, Debug)]
pub struct Row {
    /// Whether the row's item is added, changed or removed.
    pub sign: Sign,
    /// The cells, in column order.
    pub cells: Vec<Cell>,
    /// The voter counts at this row, shown as three numbers or as part of a chart. If other rows have them, a row
    /// without them is a remark on the row above, with the text in its last cell.
    pub standing: Option<Standing>,
    /// Whether a lack of spare voters at this row is brief and expected, and so is not highlighted.
    pub is_routine: bool,
    /// Explanations, such as why a step is needed and why it comes at this position.
    pub reasons: Vec<Text>,
}

/// A cell of a table.
#[derive(Clone, Debug)]
pub struct Cell {
    /// The cell's content.
    pub text: Text,
    /// Whether the cell is highlighted as a problem.
    pub is_alarming: bool,
}

/// The kind of change, as `diff` and terraform mark it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Sign {
    /// The row has no mark: its item is unchanged, or it is a step such as a restart.
    Same,
    /// The row's item is removed: `-`.
    Remove,
    /// The row's item is changed: `~`.
    Change,
    /// The row's item is added: `+`.
    Add,
}

impl Report {
    fn fact(&self, name: &str) -> Option<&str> {
        self.facts.iter().find(|(known, _)| *known == name).map(|(_, fact)| fact.as_str())
    }
}

impl Section {
    fn new(
        title: &'static str,
        columns: impl IntoIterator<Item = Column>,
        rows: impl IntoIterator<Item = Row>,
    ) -> Self {
        let (columns, rows) = (Vec::from_iter(columns), Vec::from_iter(rows));
        Self { kind: SectionKind::Table, title, depth: Depth::Normal, columns, rows }
    }

    /// Builds a table with the text columns first, and then the numeric columns.
    fn table(
        title: &'static str,
        texts: &[&'static str],
        numbers: &[&'static str],
        rows: impl IntoIterator<Item = Row>,
    ) -> Self {
        let texts = texts.iter().copied().map(Column::Text);
        Self::new(title, texts.chain(numbers.iter().copied().map(Column::Number)), rows)
    }

    /// Builds a one-column section from the lines of a diff. Returns `None` if there are none.
    fn diff(title: &'static str, lines: impl IntoIterator<Item = Row>) -> Option<Self> {
        Self::table(title, &[""], &[], lines).unless_empty()
    }

    /// Builds a section that is shown as plain paragraphs. Returns `None` if there are none.
    fn notes(paragraphs: impl IntoIterator<Item = Text>) -> Option<Self> {
        let rows = paragraphs.into_iter().map(|paragraph| Row::new(Sign::Same, [paragraph]));
        Self { kind: SectionKind::Notes, ..Self::table("Notes", &[""], &[], rows) }.unless_empty()
    }

    /// Returns the paragraphs of a section of [notes](Self::notes), or `None` for a table or a diff.
    fn paragraphs(&self) -> Option<impl Iterator<Item = &Text>> {
        let cells = self.rows.iter().flat_map(|row| &row.cells);
        (self.kind == SectionKind::Notes).then(|| cells.map(|cell| &cell.text))
    }

    fn unless_empty(self) -> Option<Self> {
        (!self.rows.is_empty()).then_some(self)
    }

    /// Whether any row is added, changed or removed.
    fn is_signed(&self) -> bool {
        self.rows.iter().any(|row| row.sign != Sign::Same)
    }

    /// Whether Markdown and HTML show the section collapsed. A diff is never collapsed.
    fn is_folded(&self) -> bool {
        self.depth == Depth::Verbose && !self.is_signed()
    }

    /// Whether the table has a numeric column.
    fn has_numbers(&self) -> bool {
        self.columns.iter().any(|column| matches!(column, Column::Number(_)))
    }

    /// Returns a copy without the remark rows, and the remarks that belong to each remaining row.
    fn split_remarks(&self) -> (Self, Vec<Vec<Text>>) {
        let has_standings = self.rows.iter().any(|row| row.standing.is_some());
        let mut rows = Vec::new();
        let mut remarks = Vec::<Vec<_>>::new();
        for row in &self.rows {
            let is_remark = has_standings && row.standing.is_none();
            if is_remark && let Some(own) = remarks.last_mut() {
                own.extend(row.cells.last().map(|cell| cell.text.clone()));
            } else {
                rows.push(row.clone());
                remarks.push(Vec::new());
            }
        }

        (Self { rows, ..self.clone() }, remarks)
    }

    /// Returns a copy with each row's voter counts as three numeric columns, for formats without a chart.
    fn in_numbers(&self) -> Self {
        let mut section = self.clone();
        if section.rows.iter().any(|row| row.standing.is_some()) {
            section.columns.extend(["voters", "quorum", "can lose"].map(Column::Number));
        }

        for row in &mut section.rows {
            let is_routine = row.is_routine;
            row.cells.extend(row.standing.into_iter().flat_map(|standing| {
                let Standing { voters, healthy } = standing;
                let is_whole = healthy == voters;
                let voters =
                    if is_whole { voters.to_string() } else { format!("{healthy}/{voters}") };
                [
                    voters.into(),
                    standing.quorum().into(),
                    spare_voters(standing.can_lose(), is_routine),
                ]
            }));
        }
        section
    }
}

impl Row {
    /// Builds a row from its cells, without voter counts or reasons.
    pub fn new<T: Into<Cell>>(sign: Sign, cells: impl IntoIterator<Item = T>) -> Self {
        let cells = cells.into_iter().map(Into::into).collect();
        Self { sign, cells, standing: None, is_routine: false, reasons: Vec::new() }
    }

    /// Sets the cluster's standing at this row.
    #[must_use]
    pub fn at(self, standing: Standing) -> Self {
        Self { standing: Some(standing), ..self }
    }
}

impl Cell {
    /// A figure, or a dash if it is not known.
    fn or_dash(figure: Option<impl Display>) -> Self {
        figure.map_or_else(|| "-".into(), Self::from)
    }
}

impl<T: Into<Text>> From<T> for Cell {
    fn from(text: T) -> Self {
        Self { text: text.into(), is_alarming: false }
    }
}

impl Sign {
    const fn symbol(self) -> &'static str {
        match self {
            Self::Same => " ",
            Self::Remove => "-",
            Self::Change => "~",
            Self::Add => "+",
        }
    }

    /// Returns the sign's CSS class.
    const fn class(self) -> &'static str {
        match self {
            Self::Same => "same",
            Self::Remove => "removed",
            Self::Change => "changed",
            Self::Add => "added",
        }
    }
}

/// Returns the cell for a number of spare voters. Having none is a problem, unless that `is_routine`.
fn spare_voters(count: i64, is_routine: bool) -> Cell {
    let text = match count {
        ..0 => "no quorum".into(),
        more => more.into(),
    };
    Cell { text, is_alarming: count < 1 && !is_routine }
}

/// Marks a name, an address or a command as code for a [`Text`].
pub(crate) fn code(name: impl Display) -> String {
    format!("`{}`", name.to_string().replace('`', "\\u{60}"))
}

/// The prefix of a finding's message. Other tools look for `Error: `.
pub(crate) fn label(severity: Severity) -> &'static str {
    match severity {
        Severity::Warning => "Warning: ",
        Severity::NotYet | Severity::Refusal => "Refused: ",
        Severity::Error => "Error: ",
    }
}

/// The lines below a finding's message: its location, details and help.
fn explanation(finding: &Finding) -> Vec<Text> {
    let help = finding.help.iter().map(|way| format!("help: {}", way.text().as_str()).into());
    evidence(finding).chain(help).collect()
}

/// Whether two adjacent lines of a finding belong to one code block.
fn is_same_block(line: &Text, next: &Text) -> bool {
    line.as_verbatim().is_some() && next.as_verbatim().is_some()
}

/// Returns a finding's locations and details as lines.
fn evidence(finding: &Finding) -> impl Iterator<Item = Text> {
    let places = finding.at.iter().map(|at| {
        let place = format!("{}:{}:{}", at.file, at.line, at.column);
        format!("at {}", code(place)).into()
    });
    places.chain(finding.details.iter().cloned())
}

/// Formats a count with its noun: `1 step`, `2 steps`.
pub(crate) fn counted(count: impl Display, what: &str) -> String {
    let count = count.to_string();
    let plural = if count == "1" { "" } else { "s" };
    format!("{count} {what}{plural}")
}
