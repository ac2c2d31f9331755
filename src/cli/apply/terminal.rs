//! The operator's side of an apply on the command line: printing, prompts, Ctrl-C and the journal.

use std::sync::Arc;

use tokio::signal::unix::SignalKind;
use tokio::sync::watch;

use crate::apply::RunOptions;
use crate::apply::before_first_step::Notices;
use crate::apply::cluster_name::ClusterCheck;
use crate::apply::live::Access;
use crate::apply::phases::Desk;
use crate::apply::without_run::Consent;
use crate::base::finding::{Code, Finding, Severity};
use crate::base::text::Text;
use crate::cli::apply::confirmation::{agrees, check_was_confirmed, confirm};
use crate::cli::apply::{ApplyInput, ClusterApply};
use crate::cli::args::PlanOutputFormat;
use crate::cli::console::Console;
use crate::cli::output::print;
use crate::cli::progress::ProgressView;
use crate::cli::recover::request::saved_backup;
use crate::cli::{activity, listen};
use crate::diagnosis::unfinished::UnfinishedApply;
use crate::live::drivers::Machines;
use crate::live::etcd::Cluster;
use crate::live::journal::{self, Journal};
use crate::model::evidence::hosts::HostSection;
use crate::model::evidence::remains::RecoveryEvidence;
use crate::plan::Plan;
use crate::planner::draft::as_checked;
use crate::planner::host_readiness::preflight::diffs_as_warnings;

pub(super) struct Terminal<'a> {
    apply: ClusterApply<'a>,
    /// The plan as it was printed, with the warnings of the checks.
    shown: Option<Plan>,
    /// The view of the run, once that has begun.
    pub(super) progress: Option<ProgressView>,
    /// A half-done restore that the plan of a recovery leaves as it is.
    pub(super) unfinished_restore: Option<UnfinishedApply>,
}

impl<'a> Terminal<'a> {
    pub(super) const fn new(apply: ClusterApply<'a>) -> Self {
        Self { apply, shown: None, progress: None, unfinished_restore: None }
    }
}

impl Notices for Terminal<'_> {
    fn say(&mut self, line: Text) {
        self.apply.console.note(line);
    }

    fn warn(&mut self, warnings: &[Finding]) {
        self.apply.console.report(warnings);
    }
}

impl Desk for Terminal<'_> {
    type Backend = Access;
    type Operator = ProgressView;

    /// Fails if `--until` is beyond the last step.
    fn options(&self, plan: &Plan) -> Result<RunOptions, Finding> {
        let args = self.apply.args;
        if let Some(until) = args.until.filter(|until| plan.steps_until(*until).is_none()) {
            let last = plan.finished_steps() + plan.steps.len();
            let message = format!("there is no step {until}: the plan has {last}");
            return Err(Code::Usage.error(message));
        }

        let options = RunOptions::from(plan);
        let step_timeout = args.step_timeout.map_or(options.step_timeout, |time| time.0);
        Ok(RunOptions { step_timeout, timeout: args.timeout.map(|time| time.0), until: args.until })
    }

    fn read_backup(&self, path: &str) -> Option<RecoveryEvidence> {
        Some(saved_backup(path))
    }

    fn show_plan(
        &mut self,
        plan: &Plan,
        mut warnings: Vec<Finding>,
        hosts: Option<HostSection>,
    ) -> Result<(), Vec<Finding>> {
        let ClusterApply { args, wanted, input, confirmed, recorder, console } = self.apply;
        // A fresh plan has the warnings about its file among its findings.
        if let ApplyInput::SavedPlan(_) = input {
            warnings.splice(0..0, wanted.warnings.clone());
        }
        recorder.record(|result| {
            result.add_findings(&warnings);
            result.add_findings(&hosts.iter().flat_map(diffs_as_warnings).collect::<Vec<_>>());
        });

        let shown = self.shown.insert(as_checked(plan, warnings, hosts));
        if let Some(unfinished) = &self.unfinished_restore {
            unfinished.report_in(&mut shown.findings, Severity::Warning);
        }
        // The plans of several clusters were printed together. One is repeated only if it has a new finding.
        let is_known = |known| shown.findings.iter().all(|finding| finding.is_among(known));
        if confirmed.is_some_and(is_known) && shown.applyable && !args.verbose {
            return Ok(());
        }
        print(&*shown, PlanOutputFormat::Text, args.verbose, console).map(drop)
    }

    fn agrees(&self, to: Consent<'_>) -> bool {
        agrees(to, self.apply.args, self.apply.console)
    }

    fn confirm(&mut self, plan: &Plan, cluster: ClusterCheck) -> Result<(), Finding> {
        if let Some((shown, confirmed)) = self.shown.as_ref().zip(self.apply.confirmed) {
            check_was_confirmed(shown, confirmed)?;
        }
        confirm(plan, cluster, self.apply.args, self.apply.console)?;
        activity::begin("Preparing the first step");
        Ok(())
    }

    fn begin_run(
        &mut self,
        plan: &Plan,
        cluster: Arc<Cluster>,
        machines: Machines,
    ) -> Result<Option<(Access, &mut ProgressView)>, Finding> {
        let ClusterApply { args, recorder, console, .. } = self.apply;
        // From here on, the run handles Ctrl-C. Before this point, Ctrl-C ends the program at once.
        let interrupts = count_interrupts(console)?;
        let progress = self.progress.insert(ProgressView::new(plan, interrupts.clone(), console));
        progress.pauses = args.pause;

        let mut journal = Journal::open(&journal::folder()?, plan)?;
        journal.invocation = console.invocation.for_journal(args.plan.clone());
        recorder.begin_run();
        Ok(Some((Access { cluster, machines, journal, interrupts }, progress)))
    }

    fn end_run(&mut self) {
        activity::begin("Verifying the cluster");
    }
}

/// Counts Ctrl-C presses. SIGTERM and SIGHUP raise the count to 1 at most, so they never abort a step.
fn count_interrupts(console: Console) -> Result<watch::Receiver<u32>, Finding> {
    let mut interrupt = listen(SignalKind::interrupt())?;
    let mut terminate = listen(SignalKind::terminate())?;
    let mut hang_up = listen(SignalKind::hangup())?;

    let (count, interrupts) = watch::channel(0);
    tokio::spawn(async move {
        loop {
            let before = *count.borrow();
            let now = tokio::select! {
                _ = interrupt.recv() => before + 1,
                _ = terminate.recv() => before.max(1),
                _ = hang_up.recv() => before.max(1),
            };
            if now > before {
                console.note(match now {
                    1 => "    Stopping after this step. Press Ctrl-C again to stop waiting for it.",
                    _ => "    Stopping now.",
                });
                count.send_replace(now);
            }
        }
    });

    Ok(interrupts)
}
