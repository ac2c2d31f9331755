//! Output formats for other programs.

use petgraph::dot::Dot;
use petgraph::graph::{DiGraph, NodeIndex};

use crate::finding::Severity;
use crate::plan::{Plan, Summary};
use crate::report::aligned::bare;
use crate::report::{Report, explanation, title};
use crate::text::Text;

/// The steps as a graph, with the reasons for their order: `etcdplan plan … --format dot | dot -Tsvg`.
pub fn dot(plan: &Plan) -> String {
    let mut graph = DiGraph::new();
    for step in &plan.steps {
        let node = graph.add_node(bare(&title(plan, step)));
        for before in &step.depends_on {
            let reason = bare(&(&before.reason).into());
            graph.add_edge(NodeIndex::new(before.step - 1), node, reason);
        }
    }
    Dot::new(&graph).to_string()
}

/// The counts, as GitLab shows them in a merge request (`artifacts:reports:terraform`).
pub fn gitlab(plan: &Plan) -> String {
    let Summary { add, change, destroy, .. } = plan.summary;
    format!("{}\n", serde_json::json!({ "create": add, "update": change, "delete": destroy }))
}

/// The findings and the headline as annotations, which GitHub shows beside the lines of a change.
///
/// <https://docs.github.com/en/actions/reference/workflows-and-actions/workflow-commands>
pub fn github(report: &Report) -> String {
    let file = report.facts.iter().find(|(name, _)| *name == "file").map(|(_, file)| file.as_str());
    let findings = report.findings.iter().map(|finding| {
        let command = if finding.severity == Severity::Warning { "warning" } else { "error" };
        let place = match finding.at.first() {
            Some(at) => format!("file={},line={},col={}", property(&at.file), at.line, at.column),
            None => format!("file={}", property(file.unwrap_or_default())),
        };
        let lines = explanation(finding);
        let lines: Vec<_> =
            [&finding.message].into_iter().chain(&lines).map(Text::as_str).collect();
        let (code, message) = (property(&finding.code), value(&lines.join("\n")));
        format!("::{command} {place},title={code}::{message}\n")
    });
    let (title, headline) = (property(&bare(&report.subject)), value(report.headline.as_str()));
    let file = property(file.unwrap_or_default());
    let notice = format!("::notice file={file},title={title}::{headline}\n");
    findings.chain([notice]).collect()
}

/// Escapes the characters that would end a workflow command or start another.
fn value(text: &str) -> String {
    text.replace('%', "%25").replace('\r', "%0D").replace('\n', "%0A")
}

/// Like `value`, but also escapes the characters that end a property. File names are untrusted.
fn property(text: &str) -> String {
    value(Text::from(text).as_str()).replace(':', "%3A").replace(',', "%2C")
}
