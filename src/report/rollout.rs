//! What a rollout will do, as a table, and what it has done, as a list in Markdown.

use crate::base::exit_code::Exit;
use crate::base::text::{Text, shortened};
use crate::plan::reviews::next_change::{RolloutDecision, StopReason};
use crate::plan::reviews::revert::RevertExtent;
use crate::report::markdown::inline;
use crate::report::overview::{self, PlansOverview};
use crate::report::text::{STRONG, paragraph, table};
use crate::report::{Depth, PlanOrFailure, ReportAudience, code};

/// The hint for getting a pipeline past a cluster that is down. No pull request can be planned for such a cluster.
pub(crate) const IF_CLUSTER_IS_DOWN: &str = "If that cluster is down, start the manual run for its file to bring it \
    back, or delete its file so that it no longer holds back the later clusters";

/// The maximum number of warnings in a rollout's result. The plans leave little space in the comment.
const WARNINGS: usize = 6;
/// The approximate length limit of a message or a list of names, in bytes.
const LINE: usize = 200;

/// The state of one cluster after a rollout.
#[derive(Clone, Debug)]
pub(crate) struct RolloutResultRow {
    pub file: String,
    pub verdict: RolloutDecision,
    /// Whether the cluster's plan has changes or is refused.
    pub differs: bool,
    pub trouble: Option<Text>,
    pub turn: Option<ClusterApplyResult>,
    /// In a pull request's comment: how much of that pull request's change was reverted here.
    pub reverted: Option<RevertExtent>,
}

/// The result of one cluster's apply.
#[derive(Clone, Debug)]
pub(crate) struct ClusterApplyResult {
    pub exit: Exit,
    pub has_applied: bool,
    pub has_destroyed: bool,
    /// Why the change is not complete.
    pub reason: Option<Text>,
    /// The titles of the remaining steps if the apply stopped partway, and otherwise empty.
    pub steps_left: Vec<String>,
    /// The members that already ran with the file's settings, and were not restarted.
    pub skipped_restarts: Vec<String>,
    /// The warnings that no reviewer has seen, or that ask for further work.
    pub warnings: Vec<Text>,
}

impl RolloutResultRow {
    pub(crate) fn has_applied(&self) -> bool {
        self.turn.as_ref().is_some_and(|turn| turn.has_applied)
    }

    /// Whether the cluster was changed, other than by a revert of the change being reported.
    pub(crate) fn has_received_change(&self) -> bool {
        self.has_applied() && self.reverted.is_none()
    }

    /// Returns the list item that says why the rollout stopped at this cluster, if it did.
    fn stop(&self) -> Option<String> {
        let RolloutDecision::Stop(cause) = self.verdict else { return None };
        let why = match cause {
            StopReason::Unreviewed => "no comment of a merged request shows its plan",
            StopReason::Changed => "it or its file has changed since the review",
            StopReason::FailedBefore => "its apply failed in another run",
            StopReason::Stopped => "an earlier run began this rollout, and failed or was cancelled",
            StopReason::Reverted => "its change was reverted in an earlier cluster",
            StopReason::Undone => {
                "it lost its change before any run saw it healthy with that change"
            }
            StopReason::Outdated => "a newer commit has changed it, or a cluster before it",
            StopReason::Unseen | StopReason::Refused | StopReason::Failed | StopReason::Unwell => {
                &self.trouble.as_ref().map_or("its change is not complete".to_owned(), words)
            }
        };

        let place = if self.has_applied() { "after" } else { "at" };
        Some(format!("- **Stopped {place}** {}: {why}", span(&self.file)))
    }

    /// Describes the drift or problem of a cluster that does not block the rollout.
    fn drift(&self) -> Option<String> {
        if !self.verdict.is_settled() {
            return None;
        }
        if self.differs {
            return Some("it differs from its file, and no reviewed change is pending".to_owned());
        }
        self.trouble.as_ref().map(words)
    }
}

/// Renders a rollout's result as a Markdown list. `earlier` are the files that an earlier attempt applied.
pub(crate) fn list(rows: &[RolloutResultRow], earlier: &[String]) -> String {
    let files = |is_meant: fn(&RolloutResultRow) -> bool| {
        rows.iter().filter(move |row| is_meant(row)).map(|row| &row.file)
    };
    let is_new = |file: &&String| !earlier.contains(file);
    let turns = || rows.iter().filter_map(|row| Some((&row.file, row.turn.as_ref()?)));
    let had_nothing = |row: &RolloutResultRow| {
        row.verdict == RolloutDecision::Done && !row.has_applied() && row.reverted.is_none()
    };

    let lists: [(&str, Vec<&String>); 6] = [
        ("Remaining steps", turns().flat_map(|(_, turn)| &turn.steps_left).collect()),
        (
            "Applied",
            earlier
                .iter()
                .chain(files(RolloutResultRow::has_received_change).filter(is_new))
                .collect(),
        ),
        ("Reverted", files(|row| row.reverted == Some(RevertExtent::Whole)).collect()),
        ("Partly reverted", files(|row| row.reverted == Some(RevertExtent::Part)).collect()),
        ("Nothing left to do", files(had_nothing).filter(is_new).collect()),
        ("Not started", files(|row| row.verdict == RolloutDecision::Wait).collect()),
    ];
    let lists = lists.into_iter().filter(|(_, names)| !names.is_empty());

    let mut lines: Vec<_> = rows.iter().filter_map(RolloutResultRow::stop).collect();
    lines.extend(lists.map(|(title, names)| format!("- {title}: {}", spans(names))));
    for (file, turn) in turns().filter(|(_, turn)| !turn.skipped_restarts.is_empty()) {
        let (file, members) = (span(file), spans(&turn.skipped_restarts));
        lines.push(format!("- Not restarted in {file}: {members} already ran with its settings"));
    }

    let warnings = warnings(rows);
    lines.extend(warnings.iter().take(WARNINGS).map(|warning| format!("- {warning}")));
    let more = warnings.len().saturating_sub(WARNINGS);
    lines.extend((more > 0).then(|| format!("- The log has {more} more warnings.")));
    lines.join("\n")
}

/// Returns a line for each warning from the applies, and then for each cluster's drift.
pub(crate) fn warnings(rows: &[RolloutResultRow]) -> Vec<String> {
    let of_turns = rows.iter().flat_map(|row| {
        row.turn.iter().flat_map(|turn| &turn.warnings).map(move |it| (row, words(it)))
    });
    let all = of_turns.chain(rows.iter().filter_map(|row| Some((row, row.drift()?))));
    all.map(|(row, what)| format!("Warning for {}: {what}", span(&row.file))).collect()
}

/// Renders text as a code span of limited length, in which nothing is markup or a mention.
pub(crate) fn span(name: &str) -> String {
    inline(&code(shortened(name, LINE)).into())
}

/// Renders as many names as fit into about `LINE` bytes as code spans, and counts the rest.
pub(crate) fn spans<'n>(names: impl IntoIterator<Item = &'n String>) -> String {
    let (mut shown, mut more) = (Vec::<String>::new(), 0);
    for name in names {
        if shown.concat().len() < LINE {
            shown.push(span(name));
        } else {
            more += 1;
        }
    }
    shown.join(", ") + &if more > 0 { format!(" and {more} more") } else { String::new() }
}

/// Renders paragraphs as a Markdown alert of the given kind, such as `WARNING`.
pub(crate) fn alert(kind: &str, paragraphs: &[String]) -> String {
    let paragraphs: Vec<_> = paragraphs.iter().filter(|it| !it.is_empty()).cloned().collect();
    let text = format!("[!{kind}]\n{}", paragraphs.join("\n\n"));
    text.lines()
        .map(|line| format!("> {line}").trim_end().to_owned())
        .collect::<Vec<_>>()
        .join("\n")
}

fn words(text: &Text) -> String {
    inline(&shortened(text.as_str(), LINE).into())
}

/// Renders the table of clusters and the summary of their plans, for a terminal.
pub(crate) fn overview(files: &[PlanOrFailure]) -> String {
    let overview = PlansOverview::new(files, ReportAudience::Operator);
    // The plans above are in the order of the rollout.
    let clusters = overview::table(
        overview.clusters().map(|it| (it, it.row(Some(it.position + 1)))).collect(),
    );
    let headline = paragraph("", STRONG, &overview.headline());
    format!("\n{}\n\n{}\n", table(&clusters, Depth::Normal).join("\n"), headline.join("\n"))
}
