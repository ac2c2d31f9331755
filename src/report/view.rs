//! What the output formats need of a plan.

use crate::base::json;
use crate::base::text::Text;
use crate::plan::document::Document;
use crate::plan::{Dependency, Plan, Summary};
use crate::report::{Report, alternatives, of_plan, recorded_settings, settings, title};

/// A plan, ready for every format.
#[derive(Clone, Debug)]
pub(crate) struct PlanView {
    /// The cluster's name.
    pub(crate) cluster: String,
    pub(crate) json: String,
    /// The same on one line.
    pub(crate) json_line: String,
    pub(crate) report: Report,
    pub(crate) steps: Vec<GraphStep>,
    pub(crate) summary: Summary,
}

/// A step, as a graph shows it.
#[derive(Clone, Debug)]
pub(crate) struct GraphStep {
    pub(crate) id: usize,
    pub(crate) title: Text,
    pub(crate) depends_on: Vec<Dependency>,
}

impl From<&Document> for PlanView {
    fn from(plan: &Document) -> Self {
        let mut report = of_plan(plan);
        report.sections.extend(settings::section(plan));
        // In an outage, nothing must follow the note that says so.
        if report.outage().is_none() {
            report.notes.extend(settings::not_compared(plan));
            report.notes.extend(recorded_settings::notes(plan));
        }
        let steps = graph(plan).into_iter().zip(&plan.steps).map(|(shown, step)| {
            let title = settings::titled(plan, step, &shown.title);
            let title = title.as_str().to_owned() + &alternatives::suffix(plan, step);
            GraphStep { title: title.into(), ..shown }
        });
        Self {
            cluster: plan.topology.cluster.name.clone(),
            json: json::write(plan),
            json_line: serde_json::to_string(plan).unwrap_or_default(),
            report,
            steps: steps.collect(),
            summary: plan.summary,
        }
    }
}

pub(super) fn graph(plan: &Plan) -> Vec<GraphStep> {
    let steps = plan.steps.iter().map(|step| GraphStep {
        id: step.id,
        title: title(plan, step),
        depends_on: step.depends_on.clone(),
    });
    steps.collect()
}
