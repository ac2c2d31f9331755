//! Renders the plans of several files as one comment. If not everything fits, markers have priority, then the table,
//! then the reports. Within each, the worst clusters come first.

use std::collections::BTreeMap;

use crate::report::markdown::{LIMIT, footer, heading, inline, marker, parts, table, table_row};
use crate::report::overview::{self, ClusterGroup, OverviewCluster, PlansOverview};
use crate::report::plan::{CHANGE, CLUSTER, FILE};
use crate::report::{PlanOrFailure, ReportAudience, counted};

/// The bytes reserved for the heading, the table headers, the `<details>` tags, and the notice about omissions.
const FRAME: usize = 2200;

/// The part of a group of clusters that fits into the comment.
struct GroupExcerpt<'o> {
    group: &'o ClusterGroup,
    /// How many of the group's clusters have a row in the table.
    listed: usize,
    /// How many of the listed clusters the report covers. Only they get a change id.
    shown: usize,
    report: String,
}

pub(crate) fn markdown_overview(files: &[PlanOrFailure]) -> String {
    let overview = PlansOverview::new(files, ReportAudience::Reviewer);
    let without_ids: usize =
        overview.clusters().map(|cluster| short_marker(cluster, false).len()).sum();
    let marks_all = without_ids <= LIMIT / 2;
    let room = LIMIT - FRAME - if marks_all { without_ids } else { 0 };
    let excerpts = excerpts(&overview, room, marks_all);

    let (mut markers, mut rows, mut folded_rows) = (BTreeMap::new(), Vec::new(), Vec::new());
    let (mut reports, mut folded_reports) = (String::new(), String::new());
    for GroupExcerpt { group, listed, shown, report } in &excerpts {
        for (index, cluster) in group.clusters.iter().enumerate() {
            if index < *listed || marks_all {
                markers.insert(cluster.position, short_marker(cluster, index < *shown));
            }
            if index < *listed {
                let row = cluster.row((index < *shown).then_some(group.number));
                if cluster.is_folded() { &mut folded_rows } else { &mut rows }.push((cluster, row));
            }
        }
        if group.is_unchanged() { &mut folded_reports } else { &mut reports }.push_str(report);
    }

    let [rows, folded_rows] = [rows, folded_rows].map(|rows| {
        if rows.is_empty() { String::new() } else { table(&overview::table(rows)) + "\n" }
    });

    let mut comment: String = markers.into_values().collect();
    let title = format!("### {} · {}\n\n", overview.subject(), inline(&overview.headline()));
    comment.extend([title].into_iter().chain(omissions(&excerpts)).chain([rows, reports]));

    let folded = folded_rows + &folded_reports;
    if !folded.is_empty() {
        let title = overview.unchanged();
        comment.extend(["<details><summary>", &title, "</summary>\n\n", &folded, "</details>\n"]);
    }
    comment
}

/// Divides `room` bytes among the groups. If `marks_all`, the space for every file's marker has already been
/// subtracted.
fn excerpts(overview: &PlansOverview, mut room: usize, marks_all: bool) -> Vec<GroupExcerpt<'_>> {
    let (unchanged, others): (Vec<_>, Vec<_>) =
        overview.groups.iter().partition(|group| group.is_unchanged());
    let mut excerpts = Vec::new();
    // Unchanged clusters get only the space that the others leave, even for their rows.
    for groups in [others, unchanged] {
        let for_reports = room / 4;
        let mut listed = Vec::new();
        for group in &groups {
            let mut count = 0;
            for cluster in &group.clusters {
                let size = size_of_row(cluster, group.number, marks_all);
                if room < for_reports + size {
                    break;
                }
                (room, count) = (room - size, count + 1);
            }
            listed.push(count);
        }

        for (group, listed) in groups.into_iter().zip(listed) {
            let excerpt = largest_excerpt(group, listed, room);
            room -= excerpt.report.len();
            excerpts.push(excerpt);
        }
    }
    excerpts
}

/// Returns the most bytes that a cluster's row and marker can add, with or without a change id.
fn size_of_row(cluster: &OverviewCluster, number: usize, is_marked: bool) -> usize {
    let [shown, omitted] =
        [Some(number), None].map(|details| table_row(&cluster.row(details), false, (0, &[])).len());
    let taken = if is_marked { short_marker(cluster, false).len() } else { 0 };
    shown.max(omitted) + short_marker(cluster, true).len() - taken
}

/// Renders a group's complete report for as many of its listed clusters as fit into `room` bytes.
fn largest_excerpt(group: &ClusterGroup, listed: usize, room: usize) -> GroupExcerpt<'_> {
    let fitting = |shown| {
        let report = group.report(shown)?;
        let parts = parts(&report).into_iter().map(|part| part.text);
        let facts = report.facts.iter().filter(|(name, _)| [FILE, CHANGE].contains(name));
        let footer = (!report.facts.is_empty()).then(|| footer(facts) + "\n");
        let report =
            format!("#### {}\n\n", heading(&report)) + &parts.chain(footer).collect::<String>();
        (report.len() <= room).then_some(GroupExcerpt { group, listed, shown, report })
    };

    let counts: Vec<_> = (1..listed).collect();
    let fewer = || fitting(counts.partition_point(|shown| fitting(*shown).is_some()));
    fitting(listed).or_else(fewer).unwrap_or(GroupExcerpt {
        group,
        listed,
        shown: 0,
        report: String::new(),
    })
}

/// Renders a marker with only the cluster, the file and, if `is_shown`, the change id.
fn short_marker(cluster: &OverviewCluster, is_shown: bool) -> String {
    let is_kept = |name| name == CLUSTER || name == FILE || (name == CHANGE && is_shown);
    marker(cluster.report.facts.iter().filter(|(name, _)| is_kept(*name)))
}

fn omissions(excerpts: &[GroupExcerpt<'_>]) -> Option<String> {
    let (mut omitted, mut unlisted) = (0, 0);
    for GroupExcerpt { group, listed, shown, .. } in excerpts {
        omitted += group.clusters.len() - shown;
        unlisted += group.clusters.len() - listed;
    }

    let unlisted = (unlisted > 0).then(|| format!("> - the table also lacks {unlisted} of them\n"));
    (omitted > 0).then(|| {
        format!(
            "> [!CAUTION]\n> **Not shown, to fit the comment size limit: {}**\n{}\
             > - a change that is not shown has no id here, so merging does not apply it\n\
             > - help: split the pull request, so that each part touches fewer clusters\n\
             > - help: review and apply the remaining clusters in a manual run\n\n",
            counted(omitted, "cluster"),
            unlisted.unwrap_or_default()
        )
    })
}
