//! Clusters whose plans differ only in names and addresses, and the one report that stands for all of them.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::Finding;
use crate::report::overview::pattern::ReportPattern;
use crate::report::overview::{OverviewCluster, PlanningOutcome};
use crate::report::plan::{CLUSTER, FILE};
use crate::report::{Depth, Report, Row, Section, Sign, code};

pub(crate) struct ClusterGroup {
    /// The group's number, starting at 1, by which the table refers to its report.
    pub(in crate::report) number: usize,
    pub(in crate::report) clusters: Vec<OverviewCluster>,
    plan: ReportPattern,
}

/// A finding, as worded for the first cluster that has it, with the files of all clusters that have it.
struct SharedFinding<'c> {
    finding: &'c Finding,
    pattern: ReportPattern,
    files: BTreeMap<usize, &'c str>,
}

impl ClusterGroup {
    /// Groups the clusters whose plans differ only in names and addresses, in the order of each group's first cluster.
    pub(super) fn all(clusters: Vec<OverviewCluster>) -> Vec<Self> {
        let mut groups = Vec::<Self>::new();
        let mut known = BTreeMap::new();
        for cluster in clusters {
            let OverviewCluster { report, names, outcome, .. } = &cluster;
            let plan = names.plan(report);
            // For a failed, refused or unhealthy cluster, the findings are the result, so they must match too.
            let reasons: BTreeSet<_> = if *outcome < PlanningOutcome::Changes {
                report.findings.iter().map(|finding| names.finding(finding)).collect()
            } else {
                BTreeSet::new()
            };

            let index =
                *known.entry((cluster.rank(), plan.clone(), reasons)).or_insert(groups.len());
            match groups.get_mut(index) {
                Some(group) => group.clusters.push(cluster),
                None => groups.push(Self { number: index + 1, clusters: vec![cluster], plan }),
            }
        }
        groups
    }

    pub(in crate::report) fn is_unchanged(&self) -> bool {
        self.clusters.iter().all(|cluster| cluster.outcome > PlanningOutcome::Changes)
    }

    /// Builds one report for the group's first `count` clusters: the first cluster's report, plus the names and
    /// findings in which the others differ.
    pub(in crate::report) fn report(&self, count: usize) -> Option<Report> {
        let clusters = self.clusters.get(..count)?;
        let mut report = clusters.first()?.report.clone();
        if count == 1 {
            report.complete_commands(&[]);
            report.subject = format!("{}. {}", self.number, report.subject.as_str()).into();
            return Some(report);
        }

        let first = code(report.fact(CLUSTER).or(report.fact(FILE))?);
        report.subject = format!("{}. {first} and {} more like it", self.number, count - 1).into();

        // These were not compared, so they may be true of the first cluster alone.
        report.facts.clear();
        for row in report.sections.iter_mut().flat_map(|section| &mut section.rows) {
            row.reasons.clear();
        }

        let findings = shared_findings(clusters);
        let patterns = findings.iter().map(|shared| &shared.pattern).chain([&self.plan]);
        report
            .sections
            .extend(own_names(clusters, &patterns.flat_map(ReportPattern::gaps).collect()));
        report.findings = findings.iter().map(|shared| shared.among(count)).collect();
        Some(report)
    }
}

impl SharedFinding<'_> {
    /// Returns the finding, with a list of the affected files unless all `count` clusters have it.
    fn among(&self, count: usize) -> Finding {
        let only = (self.files.len() < count).then(|| {
            let files: Vec<_> = self.files.values().map(code).collect();
            format!("only for {}", files.join(", "))
        });
        self.finding.clone().details(only)
    }
}

fn shared_findings(clusters: &[OverviewCluster]) -> Vec<SharedFinding<'_>> {
    let mut all: Vec<SharedFinding<'_>> = Vec::new();
    let mut indexes = BTreeMap::new();
    for OverviewCluster { position, report, names, .. } in clusters {
        let file = (*position, report.fact(FILE).unwrap_or_default());
        for finding in &report.findings {
            let pattern = names.finding(finding);
            let index = *indexes.entry(pattern.clone()).or_insert(all.len());
            match all.get_mut(index) {
                Some(known) => known.files.extend([file]),
                None => all.push(SharedFinding { finding, pattern, files: [file].into() }),
            }
        }
    }
    all
}

/// Builds a table of the names and addresses that differ between the clusters, so that a reader can derive each plan
/// from the shared report.
fn own_names(clusters: &[OverviewCluster], gaps: &BTreeSet<usize>) -> Option<Section> {
    let OverviewCluster { names: first, report, .. } = clusters.first()?;
    let differs = |gap: &&usize| {
        clusters.iter().any(|cluster| cluster.names.in_gap(**gap) != first.in_gap(**gap))
    };
    let gaps: Vec<_> = gaps.iter().filter(differs).collect();

    let rows = clusters.iter().map(|OverviewCluster { report, names, .. }| {
        let own: Vec<_> = gaps.iter().map(|gap| names.in_gap(**gap).unwrap_or("-")).collect();
        Row::new(Sign::Same, [code(report.fact(FILE).unwrap_or_default()), code(own.join(", "))])
    });

    let title = "Each cluster's own names, in place of those in the first line";
    (!gaps.is_empty()).then(|| Section {
        // Which member is destroyed, or which value is written, must not be folded away.
        depth: if first.are_in_diff(report) { Depth::Normal } else { Depth::Verbose },
        ..Section::table(title, &["file", "names and addresses"], &[], rows)
    })
}
