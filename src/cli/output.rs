//! Plans in each format, for standard output and for the files of `--write`.

use anstream::adapter::strip_str;

use crate::base::finding::Finding;
use crate::cli::args::{Format, Output, OutputFile};
use crate::cli::file;
use crate::report::{self, Depth, PlanView, Report};

/// The results of planning one or more files.
#[derive(Default)]
pub(super) struct Results {
    plans: Vec<PlanView>,
    /// One for each file, including those without a plan.
    reports: Vec<Report>,
}

impl<P: Into<PlanView>> From<P> for Results {
    fn from(plan: P) -> Self {
        let mut results = Self::default();
        results.add_plan(plan);
        results
    }
}

impl Results {
    pub(super) fn add_plan(&mut self, plan: impl Into<PlanView>) {
        let plan = plan.into();
        self.reports.push(plan.report.clone());
        self.plans.push(plan);
    }

    pub(super) fn add_failure(&mut self, file: &str, findings: &[Finding]) {
        self.reports.push(report::failure(file, findings));
    }

    /// All of them as one document.
    pub(super) fn render(&self, format: Format, is_verbose: bool) -> String {
        let depth = if is_verbose { Depth::Verbose } else { Depth::Normal };
        let reports = self.reports.iter();
        let plans = self.plans.iter();
        match format {
            Format::Json if reports.len() == 1 => plans.map(|plan| plan.json.as_str()).collect(),
            Format::Json => plans.map(|plan| plan.json_line.clone() + "\n").collect(),
            Format::Text => {
                reports.map(|document| report::text(document, depth)).collect::<Vec<_>>().join("\n")
            }
            Format::Markdown => reports.map(report::markdown).collect::<Vec<_>>().join("\n"),
            Format::Html => report::html_page(&self.reports),
            Format::Github => reports.map(report::github).collect(),
            Format::Gitlab => {
                report::gitlab_totals(&plans.map(|plan| plan.summary).collect::<Vec<_>>())
            }
            Format::Dot => plans.map(|plan| report::dot_graph(&plan.steps)).collect(),
            Format::Mermaid => report::mermaid(&self.plans),
        }
    }

    /// Writes the files of `--write`.
    pub(super) fn write(&self, output: &Output) -> Result<(), Finding> {
        for OutputFile { format, path } in &output.write {
            let text = self.render(*format, output.verbose);
            match format {
                // The JSON contains the hosts' settings, so it is as private as any saved plan.
                Format::Json => file::replace(path, &text, 0o600)?,
                _ => file::replace(path, &strip_str(&text).to_string(), 0o666)?,
            }
        }
        Ok(())
    }
}
