//! The plans of many files: a row for each cluster, and one report for each group of equal plans, the worst first.

mod group;
mod kind_of_change;
mod pattern;

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::base::finding::{Finding, Severity};
use crate::base::text::{Text, listed};
use crate::plan::purpose::PlanPurpose;
use crate::plan::step_safety::unfinished_apply;
use crate::plan::{Plan, Summary};
use crate::report::notes::ONE_AT_A_TIME;
use crate::report::overview::pattern::ClusterSpecificNames;
use crate::report::plan::{CLUSTER, FILE, NO_CHANGES, STOPS_WRITES, outage};
use crate::report::status::problems;
use crate::report::{
    Cell, Column, Depth, PlanOrFailure, PlanView, Report, ReportAudience, Row, Section, Sign, code,
    counted, of_file, shortened, spare_voters, undo,
};

pub(super) use group::ClusterGroup;

/// The length to which a name or message is shortened in a cell, in bytes. The report below has the full text.
const CELL: usize = 100;

/// The number of removed members at which the headline counts them instead of naming them.
const FEW: usize = 5;

pub(super) struct PlansOverview {
    /// The groups of clusters with equal plans, worst first.
    pub(super) groups: Vec<ClusterGroup>,
}

/// The result of planning one topology file.
pub(super) struct OverviewCluster {
    /// The index of the cluster's file among all files, counted from 0.
    pub(super) position: usize,
    pub(super) report: Report,
    outcome: PlanningOutcome,
    /// The cluster's worst current problem, regardless of the plan.
    problem: Option<Text>,
    summary: Summary,
    purpose: PlanPurpose,
    /// The kind of change, in a few words.
    change: String,
    /// Whether a revert cannot undo the change.
    is_irreversible: bool,
    /// Whether the plan tolerates no failure only while one member restarts.
    is_routine: bool,
    /// The members that the cluster's plan removes.
    leaving: Vec<String>,
    /// The cluster's name, or its file if the name is missing or not unique.
    label: String,
    names: ClusterSpecificNames,
}

/// The kinds of planning result, worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum PlanningOutcome {
    Failed,
    Refused,
    /// The plan has no steps, and the cluster has no quorum.
    Down,
    /// The plan has no steps, and the cluster has a problem other than an outage.
    NeedsAttention,
    Changes,
    UnchangedWithWarnings,
    Unchanged,
}

/// The sort key of a cluster's report. In each field, the worst value sorts first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ClusterSortKey {
    outcome: PlanningOutcome,
    is_well: bool,
    destroys: Reverse<usize>,
    can_lose: i64,
}

impl PlansOverview {
    pub(super) fn new(files: &[PlanOrFailure], reader: ReportAudience) -> Self {
        let files = files.iter().enumerate();
        let mut clusters: Vec<_> =
            files.map(|(position, file)| OverviewCluster::new(position, file, reader)).collect();

        let mut uses = BTreeMap::new();
        for cluster in &clusters {
            *uses.entry(cluster.label.clone()).or_insert(0_usize) += 1;
        }
        for cluster in &mut clusters {
            if uses.get(&cluster.label) > Some(&1) {
                cluster.label = code(cluster.report.fact(FILE).unwrap_or_default());
            }
        }

        clusters.sort_by_key(OverviewCluster::rank);
        Self { groups: ClusterGroup::all(clusters) }
    }

    /// Returns all clusters, worst first.
    pub(super) fn clusters(&self) -> impl Iterator<Item = &OverviewCluster> {
        self.groups.iter().flat_map(|group| &group.clusters)
    }

    /// Returns the number of clusters as a title, such as `12 clusters`.
    pub(super) fn subject(&self) -> String {
        counted(self.clusters().count(), "cluster")
    }

    /// Summarizes all plans, as in
    /// `1 refused, 2 with changes. Removes infra2 from prod. Every step tolerates one failure.` Returns `No changes.`
    /// only if every cluster is unchanged and healthy.
    pub(super) fn headline(&self) -> Text {
        if self.groups.iter().all(ClusterGroup::is_unchanged) {
            return NO_CHANGES.into();
        }

        let words: Vec<_> = self.clusters().map(|cluster| cluster.outcome.words()).collect();
        let counts = words.chunk_by(|one, next| one == next);
        let counts = counts.filter_map(|same| Some(format!("{} {}", same.len(), same.first()?)));
        let counts = counts.collect::<Vec<_>>().join(", ");

        let mut changed: Vec<_> =
            self.clusters().filter(|it| it.outcome == PlanningOutcome::Changes).collect();
        changed.sort_by_key(|cluster| cluster.position);

        let (destroyed, kept): (Vec<_>, Vec<_>) =
            changed.into_iter().partition(|cluster| cluster.purpose == PlanPurpose::Destroy);
        let sentences = [
            Some(format!("{counts}.")),
            destructions(&destroyed),
            removals(&kept),
            tolerance(&kept),
        ];
        sentences.into_iter().flatten().collect::<Vec<_>>().join(" ").into()
    }

    /// Whether planning failed or was refused for any file.
    pub(super) fn is_blocked(&self) -> bool {
        self.clusters().any(|cluster| cluster.outcome <= PlanningOutcome::Refused)
    }

    /// Returns the title of the collapsed part, such as `8 unchanged clusters`.
    pub(super) fn unchanged(&self) -> String {
        let groups = self.groups.iter().filter(|group| group.is_unchanged());
        counted(groups.map(|group| group.clusters.len()).sum::<usize>(), "unchanged cluster")
    }
}

/// Returns the sentence that names the clusters that are stopped permanently.
fn destructions(destroyed: &[&OverviewCluster]) -> Option<String> {
    let labels = destroyed.iter().map(|cluster| shortened(&cluster.label, CELL));
    match destroyed.len() {
        0 => None,
        1..FEW => Some(format!("Destroys {}.", listed(labels))),
        count => Some(format!("Destroys {count} clusters.")),
    }
}

/// Returns the sentence that names the members that leave, by cluster.
fn removals(changed: &[&OverviewCluster]) -> Option<String> {
    let clusters = changed.iter().filter(|cluster| !cluster.leaving.is_empty());
    let phrases = clusters.map(|cluster| {
        let members = cluster.leaving.iter().map(|member| code(shortened(member, CELL)));
        format!("{} from {}", listed(members), shortened(&cluster.label, CELL))
    });
    match changed.iter().map(|cluster| cluster.leaving.len()).sum() {
        0 => None,
        1..FEW => Some(format!("Removes {}.", phrases.collect::<Vec<_>>().join(", and "))),
        count => Some(format!("Removes {count} members.")),
    }
}

/// Returns the sentence about the lowest fault tolerance. A cluster that does not exist yet has none to lose.
fn tolerance(changed: &[&OverviewCluster]) -> Option<String> {
    let existing = || changed.iter().filter(|cluster| cluster.purpose != PlanPurpose::Bootstrap);
    Some(match existing().map(|cluster| cluster.summary.min_can_lose).min()? {
        ..0 => STOPS_WRITES.to_owned(),
        0 if existing().all(|it| it.summary.min_can_lose > 0 || it.is_routine) => {
            ONE_AT_A_TIME.to_owned()
        }
        0 => "Some steps tolerate no failure.".to_owned(),
        1 => "Every step tolerates one failure.".to_owned(),
        least => format!("Every step tolerates {least} failures."),
    })
}

/// Builds the table from the rows of [`OverviewCluster::row`]. Clusters that would stop a rollout come first, and then
/// the others in rollout order.
pub(super) fn table(mut rows: Vec<(&OverviewCluster, Row)>) -> Section {
    rows.sort_by_key(|(cluster, _)| (cluster.outcome > PlanningOutcome::Down, cluster.position));
    let mut rows: Vec<_> = rows.into_iter().map(|(_, row)| row).collect();

    let [cluster, plan] = ["cluster", "plan"].map(Column::Text);
    let [order, can_lose, details] = ["order", "can lose", "details"].map(Column::Number);
    let mut columns = vec![order, cluster, plan, can_lose, details];
    if rows
        .iter()
        .all(|row| matches!(&*row.cells, [order, .., details] if order.text == details.text))
    {
        columns.pop();
        for row in &mut rows {
            row.cells.pop();
        }
    }
    Section::new("Clusters", columns, rows)
}

impl OverviewCluster {
    fn new(position: usize, file: &PlanOrFailure, reader: ReportAudience) -> Self {
        let mut report = of_file(file, reader, Depth::Normal);
        let plan = match file {
            Ok(PlanView::Current(plan)) => Some(&**plan),
            _ => None,
        };
        let problem = plan.and_then(|plan| {
            let worst = problems(&plan.base).into_iter().chain(unfinished_apply(&plan.base)).next();
            worst.map(|problem| problem.message)
        });
        let summary = file.as_ref().map_or_default(PlanView::summary);

        let outcome = match file {
            Err(_) if report.findings.iter().all(|found| found.severity < Severity::Error) => {
                PlanningOutcome::Refused
            }
            Err(_) => PlanningOutcome::Failed,
            Ok(view) if !view.is_applyable() => PlanningOutcome::Refused,
            _ if summary.steps > 0 || summary.change > 0 => PlanningOutcome::Changes,
            _ if plan.is_some_and(|plan| outage(plan).is_some()) => PlanningOutcome::Down,
            _ if problem.is_some() => PlanningOutcome::NeedsAttention,
            _ if report.findings.is_empty() => PlanningOutcome::Unchanged,
            _ => PlanningOutcome::UnchangedWithWarnings,
        };

        if outcome > PlanningOutcome::Changes {
            // Healthy, unchanged members would only take space from the changes.
            report.sections.retain(|section| !section.is_folded());
        }

        let names = ClusterSpecificNames::new(report.fact(FILE).unwrap_or_default(), plan);
        let label = code(report.fact(CLUSTER).or(report.fact(FILE)).unwrap_or_default());

        Self {
            position,
            report,
            outcome,
            problem,
            summary,
            purpose: plan.map_or_default(Plan::purpose),
            change: plan.map_or_else(|| counted(summary.steps, "step"), kind_of_change::describe),
            is_irreversible: plan.is_some_and(|plan| !undo::irreversible_effects(plan).is_empty()),
            is_routine: plan.is_some_and(Plan::only_borrows_spare_voter),
            leaving: plan.map_or_default(undo::removed_members),
            label,
            names,
        }
    }

    /// Whether the cluster's row belongs in the collapsed part: it has neither changes nor warnings.
    pub(super) fn is_folded(&self) -> bool {
        self.outcome == PlanningOutcome::Unchanged
    }

    /// Returns the cluster's table row. `details` is the number of the report that shows its plan, or `None` if the
    /// plan is not shown, and so gets no change id.
    pub(super) fn row(&self, details: Option<usize>) -> Row {
        let has_plan = self.outcome > PlanningOutcome::Refused;
        let cells = [
            (self.position + 1).into(),
            shortened(&self.label, CELL).into(),
            self.result(),
            if has_plan {
                spare_voters(self.summary.min_can_lose, self.is_routine)
            } else {
                "".into()
            },
            details.map_or(Cell { text: "not shown".into(), is_alarming: true }, Cell::from),
        ];
        Row::new(Sign::Same, cells)
    }

    fn result(&self) -> Cell {
        let result = match self.outcome {
            PlanningOutcome::Changes => {
                let warning = if self.is_irreversible { " (a revert cannot undo it)" } else { "" };
                shortened(&self.change, 2 * CELL) + warning
            }
            outcome => outcome.words().to_owned(),
        };

        let worst = self.report.findings.iter().min_by_key(|finding| Reverse(finding.severity));
        let message = worst.map(|Finding { message, .. }| message);
        let (joint, reason) = match self.outcome {
            PlanningOutcome::Failed | PlanningOutcome::Refused => (": ", message),
            PlanningOutcome::Down | PlanningOutcome::NeedsAttention => {
                (": ", self.problem.as_ref())
            }
            PlanningOutcome::Changes => ("; ", self.problem.as_ref()),
            PlanningOutcome::UnchangedWithWarnings | PlanningOutcome::Unchanged => {
                (", but ", message)
            }
        };
        let reason = reason.map(|reason| joint.to_owned() + &first_words(reason.as_str()));

        Cell {
            text: (result + &reason.unwrap_or_default()).into(),
            is_alarming: self.outcome < PlanningOutcome::Changes
                || self.problem.is_some()
                || self.summary.destroy > 0
                || self.is_irreversible,
        }
    }

    fn rank(&self) -> ClusterSortKey {
        ClusterSortKey {
            outcome: self.outcome,
            is_well: self.problem.is_none(),
            destroys: Reverse(self.summary.destroy),
            can_lose: self.summary.min_can_lose,
        }
    }
}

impl PlanningOutcome {
    const fn words(self) -> &'static str {
        match self {
            Self::Failed => "failed",
            Self::Refused => "refused",
            Self::Down => "down",
            Self::NeedsAttention => "needing attention",
            Self::Changes => "with changes",
            Self::UnchangedWithWarnings | Self::Unchanged => "unchanged",
        }
    }
}

/// Shortens a reason for a cell. The last word may be a URL, so it is kept whole unless it is longer than a cell.
fn first_words(reason: &str) -> String {
    let rest_of_word = reason.bytes().skip(CELL).take(CELL).take_while(|byte| *byte != b' ');
    shortened(reason, CELL + rest_of_word.count())
}
