//! What the output formats need of a plan. Each part is made only when a format asks for it.

use serde_json::Value;

use crate::base::json;
use crate::base::text::Text;
use crate::plan::document::Document;
use crate::plan::{Dependency, Plan, Summary};
use crate::report::note::Reader;
use crate::report::notes::routine_notes;
use crate::report::plan::for_reader;
use crate::report::{Report, Section, alternatives, members, recorded_settings, settings, title};

/// A plan of any format.
#[derive(Clone, Debug)]
pub(crate) enum PlanView {
    Current(Box<Document>),
    Format1(Box<Format1View>),
}

/// A plan of the first release, which only `compat/` can interpret.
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

/// The plan of a file, or the report of why it has none.
pub(crate) type Planned = Result<PlanView, Report>;

impl From<&Document> for PlanView {
    fn from(plan: &Document) -> Self {
        plan.clone().into()
    }
}

impl From<Document> for PlanView {
    fn from(plan: Document) -> Self {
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

    /// The JSON on one line.
    pub(crate) fn json_line(&self) -> String {
        match self {
            Self::Current(plan) => serde_json::to_string(plan).unwrap_or_default(),
            Self::Format1(plan) => plan.json.to_string(),
        }
    }

    pub(crate) fn report(&self, reader: Reader) -> Report {
        match self {
            Self::Current(plan) => whole_report(plan, reader),
            Self::Format1(plan) => plan.report.clone(),
        }
    }

    /// The notes that only `-v` shows.
    pub(crate) fn routine_notes(&self, reader: Reader) -> Vec<Text> {
        match self {
            Self::Current(plan) => reader.words_of(routine_notes(plan)).collect(),
            Self::Format1(_) => Vec::new(),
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

pub(crate) fn of_file(planned: &Planned, reader: Reader) -> Report {
    planned.as_ref().map_or_else(Report::clone, |plan| plan.report(reader))
}

fn whole_report(plan: &Document, reader: Reader) -> Report {
    let mut report = for_reader(plan, reader);
    // The change comes first. Where members join, leave or move, their settings only follow from that.
    let changes_members =
        plan.summary.add + plan.summary.destroy > 0 || members::difference(plan).is_some();
    let is_before = |section: &&Section| changes_members && !section.has_numbers();
    let place = report.sections.iter().take_while(is_before).count();
    report
        .sections
        .splice(place..place, members::versions(plan).into_iter().chain(settings::section(plan)));
    // In an outage, nothing must follow the note that says so.
    if report.outage().is_none() {
        report.notes.extend(reader.words_of(settings::not_compared(plan)));
        report.notes.extend(recorded_settings::notes(plan));
    }
    report
}

fn whole_graph(plan: &Document) -> Vec<GraphStep> {
    let steps = graph(plan).into_iter().zip(&plan.steps).map(|(shown, step)| {
        let title = settings::titled(plan, step, &title(plan, step));
        let title = title.as_str().to_owned() + &alternatives::suffix(plan, step);
        GraphStep { title: title.into(), ..shown }
    });
    steps.collect()
}

pub(super) fn graph(plan: &Plan) -> Vec<GraphStep> {
    let steps = plan.steps.iter().map(|step| GraphStep {
        id: step.id,
        title: title(plan, step),
        depends_on: step.depends_on.clone(),
    });
    steps.collect()
}
