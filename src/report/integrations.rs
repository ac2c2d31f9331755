//! Output formats for other programs.

use std::collections::BTreeMap;

use petgraph::dot::Dot;
use petgraph::graph::DiGraph;

use crate::base::finding::Severity;
use crate::base::text::Text;
use crate::plan::{Plan, Summary};
use crate::report::aligned::bare;
use crate::report::plan::{CLUSTER, FILE, REFUSED, STATE};
use crate::report::view::graph;
use crate::report::{
    Depth, GraphStep, PlanOrFailure, PlanView, Report, ReportAudience, Section, SectionKind,
    explanation, of_file,
};

/// The steps as a graph, with the reasons for their order: `etcdplan plan … --format dot | dot -Tsvg`.
pub fn dot(plan: &Plan) -> String {
    dot_steps(&graph(plan), plan.applyable)
}

pub(crate) fn dot_graph(plan: &PlanView) -> String {
    dot_steps(&plan.steps(), plan.is_applyable())
}

fn dot_steps(steps: &[GraphStep], is_applyable: bool) -> String {
    let (mut graph, mut nodes) = (DiGraph::new(), BTreeMap::new());
    for step in steps {
        let node = graph.add_node(bare(&step.title));
        for before in &step.depends_on {
            if let Some(earlier) = nodes.get(&before.step) {
                graph.add_edge(*earlier, node, bare(&(&before.reason).into()));
            }
        }
        nodes.insert(step.id, node);
    }

    let text = Dot::new(&graph).to_string();
    if is_applyable {
        return text;
    }

    // An empty graph would mean that there are no changes. Each node is a step, so this is the label of the graph.
    text.replacen('{', &format!("{{\n    label=\"{REFUSED}\""), 1)
}

/// Renders each file's steps as a Mermaid flowchart, which GitHub and GitLab can draw.
pub(crate) fn mermaid(files: &[PlanOrFailure]) -> String {
    let mut lines = vec!["flowchart TD".to_owned()];
    for (number, file) in (1..).zip(files) {
        let (report, steps) = (
            of_file(file, ReportAudience::Operator, Depth::Normal),
            file.as_ref().map_or_default(PlanView::steps),
        );
        let name = report.fact(CLUSTER).or(report.fact(FILE)).unwrap_or_default();
        lines.push(format!("  subgraph c{number} [{}]", quoted(name)));
        if steps.is_empty() || !file.as_ref().is_ok_and(PlanView::is_applyable) {
            lines.push(format!("    c{number}s0[{}]", quoted(result(&report))));
        }

        for step in &steps {
            lines.push(format!("    c{number}s{}[{}]", step.id, quoted(step.title.clone())));
            for before in &step.depends_on {
                let (from, reason, to) = (before.step, quoted(&before.reason), step.id);
                lines.push(format!("    c{number}s{from} -->|{reason}| c{number}s{to}"));
            }
        }
        lines.push("  end".to_owned());
    }

    lines.join("\n") + "\n"
}

/// Returns the headline, followed by the cluster's state in an outage, so that `No changes.` does not read as good
/// news.
fn result(report: &Report) -> String {
    let parts = [report.headline.as_str()].into_iter().chain(report.fact(STATE));
    parts.collect::<Vec<_>>().join(" ")
}

/// Quotes text as a Mermaid label. Characters that could be syntax or markup become entities.
fn quoted(text: impl Into<Text>) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || " .,-()/".contains(c);
    let escape = |c| if is_plain(c) { c.to_string() } else { format!("#{};", u32::from(c)) };
    format!("\"{}\"", bare(&text.into()).chars().map(escape).collect::<String>())
}

pub(crate) fn gitlab_totals(files: &[PlanOrFailure]) -> String {
    let plans = files.iter().flatten();
    let applyable = plans.clone().filter(|plan| plan.is_applyable()).count();
    totals(&plans.map(PlanView::summary).collect::<Vec<_>>(), files.len() - applyable)
}

/// Sums the plans' change counts as JSON. `failed` counts the files with no plan or a refused one, whose zeros would
/// otherwise read as no changes.
pub fn totals(plans: &[Summary], failed: usize) -> String {
    let sum = |of: fn(Summary) -> usize| plans.iter().copied().map(of).sum::<usize>();
    let (add, change, destroy) =
        (sum(|summary| summary.add), sum(|summary| summary.change), sum(|summary| summary.destroy));
    let mut totals = BTreeMap::from([("create", add), ("update", change), ("delete", destroy)]);
    totals.extend((failed > 0).then_some(("failed", failed)));
    format!("{}\n", serde_json::json!(totals))
}

/// The findings, the notes and the headline as annotations, which GitHub shows beside the lines of a change.
///
/// <https://docs.github.com/en/actions/reference/workflows-and-actions/workflow-commands>
pub fn github(report: &Report) -> String {
    let file = property(report.fact(FILE).unwrap_or_default());
    let findings = report.findings.iter().map(|finding| {
        let command = if finding.severity == Severity::Warning { "warning" } else { "error" };
        let place = match finding.at.first() {
            Some(at) => format!("file={},line={},col={}", property(&at.file), at.line, at.column),
            None => format!("file={file}"),
        };
        let lines = explanation(finding);
        let lines: Vec<_> =
            [&finding.message].into_iter().chain(&lines).map(Text::as_str).collect();
        let (code, message) = (property(&finding.code), value(&lines.join("\n")));
        format!("::{command} {place},title={code}::{message}\n")
    });

    let (title, headline) = (property(&bare(&report.subject)), value(&result(report)));
    let notice = format!("::notice file={file},title={title}::{headline}\n");

    let diffs = report.sections.iter().filter(|section| section.kind == SectionKind::Settings).map(
        |section| {
            let rows = section.rows.iter().flat_map(|row| {
                row.cells.iter().map(|cell| format!("{} {}", row.sign.symbol(), bare(&cell.text)))
            });
            let diff = value(&rows.collect::<Vec<_>>().join("\n"));
            format!("::notice file={file},title={}::{diff}\n", section.title)
        },
    );

    let mut notes = Vec::new();
    for (section, remarks) in report.sections.iter().map(Section::split_remarks) {
        for (row, remarks) in section.rows.iter().zip(remarks) {
            let step = row.cells.last().map_or_default(|cell| cell.text.as_str());
            notes.extend(remarks.iter().map(|remark| format!("{step}: {}", remark.as_str())));
        }
    }
    let paragraphs = report.sections.iter().filter_map(Section::paragraphs).flatten();
    notes.extend(paragraphs.chain(&report.notes).map(|note| note.as_str().to_owned()));
    let notes = (!notes.is_empty())
        .then(|| format!("::notice file={file},title=Notes::{}\n", value(&notes.join("\n"))));

    findings.chain(diffs).chain(notes).chain([notice]).collect()
}

/// Escapes the characters that would end a workflow command or start another.
fn value(text: &str) -> String {
    text.replace('%', "%25").replace('\r', "%0D").replace('\n', "%0A")
}

/// Escapes text for a property of a GitHub workflow command, such as `file=`. File names are untrusted.
fn property(text: &str) -> String {
    value(Text::from(text).as_str()).replace(':', "%3A").replace(',', "%2C")
}
