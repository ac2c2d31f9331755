//! Renders plans in each output format, for standard output and for the files of `--write`.

use std::path::Path;

use anstream::adapter::strip_str;

use crate::base::finding::{Code, Finding};
use crate::cli::Exit;
use crate::cli::args::{OutputFile, OutputFlags, PlanOutputFormat};
use crate::cli::console::Console;
use crate::cli::file;
use crate::plan::caveats::Caveat;
use crate::report::{self, Depth, PlanOrFailure, PlanView, Report, ReportAudience};

/// The results of planning one or more files.
#[derive(Default)]
pub(crate) struct PlanResults {
    files: Vec<PlanOrFailure>,
    /// Whether to use the multi-cluster output format even if there is only one file.
    is_for_many: bool,
}

impl<P: Into<PlanView>> From<P> for PlanResults {
    fn from(plan: P) -> Self {
        let mut results = Self::default();
        results.add_plan(plan);
        results
    }
}

impl PlanResults {
    pub(super) const fn for_many() -> Self {
        Self { files: Vec::new(), is_for_many: true }
    }

    pub(super) fn add_plan(&mut self, plan: impl Into<PlanView>) {
        self.files.push(Ok(plan.into()));
    }

    pub(super) fn add_failure(&mut self, file: &str, findings: &[Finding]) {
        self.files.push(Err(report::failure(file, findings)));
    }

    pub(super) fn files(&self) -> &[PlanOrFailure] {
        &self.files
    }

    /// Renders all results as one document in `format`.
    pub(crate) fn render(
        &self,
        format: PlanOutputFormat,
        is_verbose: bool,
        console: Console,
    ) -> String {
        let depth = if is_verbose { Depth::Verbose } else { Depth::Normal };
        let files = self.files.as_slice();
        let plans = files.iter().flatten();
        let reports = files.iter().map(|file| report_for(file, format, depth, console));
        let is_many = self.is_for_many || files.len() > 1;

        match format {
            PlanOutputFormat::Json if files.len() == 1 => plans.map(PlanView::json).collect(),
            PlanOutputFormat::Json => plans.map(|plan| plan.json_line() + "\n").collect(),
            PlanOutputFormat::Text => {
                reports.map(|report| report::text(&report, depth)).collect::<Vec<_>>().join("\n")
            }
            // An overview of no files would say "No changes." about clusters that were not planned.
            PlanOutputFormat::Markdown | PlanOutputFormat::Html if files.is_empty() => {
                String::new()
            }
            PlanOutputFormat::Markdown if is_many => report::markdown_overview(files),
            PlanOutputFormat::Markdown => reports.map(|report| report::markdown(&report)).collect(),
            PlanOutputFormat::Html if is_many => report::html_overview(files),
            PlanOutputFormat::Html => reports.map(|report| report::html(&report)).collect(),
            PlanOutputFormat::Github => reports.map(|report| report::github(&report)).collect(),
            PlanOutputFormat::Gitlab => report::gitlab_totals(files),
            PlanOutputFormat::Dot => plans.map(report::dot_graph).collect(),
            PlanOutputFormat::Mermaid => report::mermaid(files),
        }
    }

    /// Writes the files of `--write`.
    pub(super) fn write(&self, output: &OutputFlags, console: Console) -> Result<(), Finding> {
        for OutputFile { format, path } in &output.write {
            let text = self.render(*format, output.verbose, console);
            match format {
                // The JSON contains the hosts' settings, so it is as private as any saved plan.
                PlanOutputFormat::Json => file::replace(path, &text, 0o600)?,
                _ => file::replace(path, &strip_str(&text).to_string(), 0o666)?,
            }
        }
        Ok(())
    }
}

/// Reports why there is no plan: on standard error, and in the output format if that can show errors.
pub(super) fn fail(
    file: &Path,
    findings: &[Finding],
    format: PlanOutputFormat,
    console: Console,
) -> Result<Exit, Vec<Finding>> {
    let report = report::failure(&file.display().to_string(), findings);
    console.print(&match format {
        PlanOutputFormat::Markdown => report::markdown(&report),
        PlanOutputFormat::Html => report::html(&report),
        PlanOutputFormat::Github => report::github(&report),
        _ => String::new(),
    })?;
    Ok(console.fail(findings))
}

pub(super) fn print(
    plan: impl Into<PlanView>,
    format: PlanOutputFormat,
    is_verbose: bool,
    console: Console,
) -> Result<Exit, Vec<Finding>> {
    let text = PlanResults::from(plan).render(format, is_verbose, console);
    if format == PlanOutputFormat::Json { console.print_json(&text) } else { console.print(&text) }
}

/// Builds the report for one file, and completes the commands in its hints for the output format.
pub(super) fn report_for(
    file: &PlanOrFailure,
    format: PlanOutputFormat,
    depth: Depth,
    console: Console,
) -> Report {
    let reader = if format == PlanOutputFormat::Markdown {
        ReportAudience::Reviewer
    } else {
        ReportAudience::Operator
    };
    let mut report = report::of_file(file, reader, depth);

    if format == PlanOutputFormat::Text {
        let goes_ahead = console.invocation.is("apply")
            && matches!(file, Ok(PlanView::Current(plan)) if plan.applyable && !plan.has(Caveat::LeavesEarlierWork));
        for earlier in report.findings.iter_mut().filter(|it| it.is(Code::UnfinishedApply)) {
            earlier.help.clear();
            if !goes_ahead {
                earlier.help.push(
                    "to see what is left, and how to continue: `etcdplan status -f FILE`".into(),
                );
            }
        }

        console.invocation.fit(&mut report.findings);
        report.complete_commands(&console.invocation.connection_flags());
        console.complete(&mut report.findings);
    } else {
        // A comment or a page is read elsewhere, where the logins and journals of this machine mean nothing.
        report.complete_commands(&[]);
    }

    report
}
