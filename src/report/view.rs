//! A view of a plan for the output formats. Each part is built only when a format asks for it.

use serde_json::Value;

use crate::base::json;
use crate::base::text::Text;
use crate::plan::{Dependency, Plan, Summary};
use crate::report::effects::SideEffectWriter;
use crate::report::plan::{STATE, for_reader};
use crate::report::steps::checked_title;
use crate::report::{
    Depth, Report, ReportAudience, Section, members, new_hosts, provisions, recorded_settings,
    settings, title,
};

/// A plan in either stored format: the current one, or format 1.
#[derive(Clone, Debug)]
pub(crate) enum PlanView {
    Current(Box<Plan>),
    Format1(Box<Format1View>),
}

/// A plan of the first release, which only `report/format1/` can interpret.
#[derive(Clone, Debug)]
pub(crate) struct Format1View {
    pub(crate) json: Value,
    pub(crate) report: Report,
    pub(crate) steps: Vec<GraphStep>,
    pub(crate) summary: Summary,
    pub(crate) applyable: bool,
}

/// A step, as a graph shows it.
#[derive(Clone, Debug)]
pub(crate) struct GraphStep {
    pub(crate) id: usize,
    pub(crate) title: Text,
    pub(crate) depends_on: Vec<Dependency>,
}

/// A topology file's plan, or the report of the failure to make one.
pub(crate) type PlanOrFailure = Result<PlanView, Report>;

impl From<&Plan> for PlanView {
    fn from(plan: &Plan) -> Self {
        plan.clone().into()
    }
}

impl From<Plan> for PlanView {
    fn from(plan: Plan) -> Self {
        Self::Current(Box::new(plan))
    }
}

impl PlanView {
    pub(crate) fn json(&self) -> String {
        match self {
            Self::Current(plan) => json::write(plan),
            Self::Format1(plan) => json::write(&plan.json),
        }
    }

    /// Returns the plan as JSON on a single line.
    pub(crate) fn json_line(&self) -> String {
        match self {
            Self::Current(plan) => serde_json::to_string(plan).unwrap_or_default(),
            Self::Format1(plan) => plan.json.to_string(),
        }
    }

    pub(crate) fn report(&self, reader: ReportAudience, depth: Depth) -> Report {
        match self {
            Self::Current(plan) => whole_report(plan, reader, depth),
            Self::Format1(plan) => plan.report.clone(),
        }
    }

    pub(super) fn steps(&self) -> Vec<GraphStep> {
        match self {
            Self::Current(plan) => whole_graph(plan),
            Self::Format1(plan) => plan.steps.clone(),
        }
    }

    pub(super) fn summary(&self) -> Summary {
        match self {
            Self::Current(plan) => plan.summary,
            Self::Format1(plan) => plan.summary,
        }
    }

    pub(super) fn is_applyable(&self) -> bool {
        match self {
            Self::Current(plan) => plan.applyable,
            Self::Format1(plan) => plan.applyable,
        }
    }
}

pub(crate) fn of_file(planned: &PlanOrFailure, reader: ReportAudience, depth: Depth) -> Report {
    planned.as_ref().map_or_else(Report::clone, |plan| plan.report(reader, depth))
}

/// Builds the report that `plan` and `apply` print.
pub fn printed_report(plan: &Plan) -> Report {
    whole_report(plan, ReportAudience::Operator, Depth::Normal)
}

/// Builds a plan's report, including its changes of version and settings.
fn whole_report(plan: &Plan, reader: ReportAudience, depth: Depth) -> Report {
    let mut report = for_reader(plan, reader, depth);

    // The change comes first. Where members join, leave or move, their settings only follow from that.
    let changes_members =
        plan.summary.add + plan.summary.destroy > 0 || members::difference(plan).is_some();
    let is_before = |section: &&Section| changes_members && !section.has_numbers();
    let place = report.sections.iter().take_while(is_before).count();
    report.sections.splice(
        place..place,
        members::versions(plan)
            .into_iter()
            .chain(new_hosts::section(plan))
            .chain(provisions::sections(plan))
            .chain(settings::section(plan)),
    );

    // In an outage, nothing must follow the note that says so.
    if plan.steps.is_empty() && report.fact(STATE).is_none() {
        report.notes.extend(settings::not_compared(plan, reader));
        report.notes.extend(recorded_settings::notes(plan));
    }
    report
}

/// Returns a plan's graph, with each step's side effects in its title.
fn whole_graph(plan: &Plan) -> Vec<GraphStep> {
    let effects = SideEffectWriter::new(plan, ReportAudience::Operator, Depth::Normal);
    let steps = graph(plan).into_iter().zip(&plan.steps).map(|(shown, step)| {
        let parts = [checked_title(plan, step).as_str().to_owned()]
            .into_iter()
            .chain(effects.in_full(step));
        GraphStep { title: parts.collect::<Vec<_>>().join("; ").into(), ..shown }
    });
    with_provisions(steps.collect(), plan)
}

/// Adds a node for each install and TLS file, before the start of its member, and for each deleted key, after all
/// steps.
fn with_provisions(mut steps: Vec<GraphStep>, plan: &Plan) -> Vec<GraphStep> {
    let mut nodes = Vec::new();
    for (id, (member, title)) in
        (plan.finished_steps() + steps.len() + 1..).zip(provisions::lines(plan))
    {
        let start = plan.steps_of(member).find(|step| step.op().starts());
        if let Some(start) =
            steps.iter_mut().find(|node| Some(node.id) == start.map(|it| it.number))
        {
            start.depends_on.push(Dependency { step: id, reason: "its start reads that".into() });
        }
        nodes.push(GraphStep { id, title, depends_on: Vec::new() });
    }

    let last =
        steps.last().map(|it| Dependency { step: it.id, reason: "the change is complete".into() });
    let deletions =
        (plan.finished_steps() + steps.len() + nodes.len() + 1..).zip(provisions::last_lines(plan));
    let deletions = deletions.map(|(id, title)| GraphStep {
        id,
        title,
        depends_on: Vec::from_iter(last.clone()),
    });
    nodes.into_iter().chain(steps).chain(deletions).collect()
}

pub(super) fn graph(plan: &Plan) -> Vec<GraphStep> {
    let steps = plan.steps.iter().map(|step| GraphStep {
        id: step.number,
        title: title(plan, step),
        depends_on: step.depends_on.clone(),
    });
    steps.collect()
}
