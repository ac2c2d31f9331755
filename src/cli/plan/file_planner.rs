//! The work of `plan` for one file: make its plan, print and save it, and suggest the next command.

use std::path::Path;

use crate::base::finding::{Code, Finding};
use crate::cli::Exit;
use crate::cli::args::{self, PlanOutputFormat};
use crate::cli::console::Console;
use crate::cli::file;
use crate::cli::fleet::{self, FileNames, FleetFile};
use crate::cli::output::{fail, print};
use crate::cli::planning::{plan_file, request};
use crate::cli::recordings::Recordings;
use crate::model::evidence::recording::Recording;
use crate::plan::Plan;
use crate::plan::caveats::Caveat;
use crate::planner::advice::make_with_advice;
use crate::planner::plan_or_fetch::EvidenceFlags;
use crate::planner::recorded_hosts::fitted_to;
use crate::report::{self, outage};

/// Whether plans are printed together at the end, as one comment, page or chart.
pub(super) fn is_joined(format: PlanOutputFormat, is_one: bool) -> bool {
    !is_one
        && matches!(
            format,
            PlanOutputFormat::Markdown | PlanOutputFormat::Html | PlanOutputFormat::Mermaid
        )
}

/// The context for planning one file and reporting its result.
#[derive(Clone, Copy)]
pub(crate) struct FilePlanner<'a> {
    file: &'a FleetFile,
    names: &'a FileNames<'a>,
    args: &'a args::PlanArgs,
    /// Whether the command uses the output format for a single cluster.
    is_one: bool,
}

impl<'a> FilePlanner<'a> {
    pub(crate) fn new(
        file: &'a FleetFile,
        names: &'a FileNames<'a>,
        args: &'a args::PlanArgs,
    ) -> Self {
        Self { file, names, args, is_one: !fleet::is_many(&args.file, args.recursive) }
    }

    /// Plans against the `recordings` that `--live` names, or else against the cluster.
    pub(crate) async fn plan(
        self,
        recordings: Option<&Recordings>,
        console: Console,
    ) -> Result<Plan, Vec<Finding>> {
        let args = self.args;
        let wanted = self.file.wanted()?;
        if let Some(recordings) = recordings {
            return self.plan_from(recordings.of(self.file, self.names)?);
        }

        let request = request(wanted, &args.requests, args.hosts);
        let machines = &mut wanted.machines(console);
        // The client may need logins of its own, which these overlap.
        if request.reads_hosts(&wanted.file) {
            machines.log_in_ahead();
        }
        let cluster = args.connection.cluster_to_change(Some(wanted), console).await?;
        let flags = EvidenceFlags::default();
        let patience = wanted.topology.policy.step_timeout.0;
        let (plan, _) =
            plan_file(wanted, &request, flags, patience, (&cluster, machines), console).await?;
        Ok(plan)
    }

    /// Plans against a recording, without contacting the cluster.
    pub(crate) fn plan_from(self, recording: Recording) -> Result<Plan, Vec<Finding>> {
        let wanted = self.file.wanted()?;
        let probes_hosts = wanted.topology.driver.capabilities().probes_hosts;
        if self.args.hosts.refresh && probes_hosts && recording.evidence.hosts.is_none() {
            return Err(Code::Usage
                .error("`--refresh` needs the hosts, and the recording has none")
                .help("record the hosts of this file: `etcdplan observe -f FILE --hosts`")
                .into());
        }

        let request = request(wanted, &self.args.requests, self.args.hosts);
        Ok(make_with_advice(&wanted.file, &fitted_to(wanted, recording), &request))
    }

    /// Prints and saves the plan, and suggests the next command.
    pub(super) fn finish(self, plan: &Plan, console: Console) -> Result<Exit, Vec<Finding>> {
        let args = self.args;
        if args.output.has_json() {
            file::read_back(plan)?;
        }

        if args.output.format == PlanOutputFormat::Json && !self.is_one {
            console.print_json(&(serde_json::to_string(plan).unwrap_or_default() + "\n"))?;
        } else if !is_joined(args.output.format, self.is_one) {
            print(plan, args.output.format, args.output.verbose, console)?;
        }

        let saved = args.out.as_ref().map(|out| {
            if self.is_folder(out) { self.names.plan(out, self.file) } else { out.clone() }
        });
        if let Some(path) = &saved {
            file::save(plan, path)?;
        }

        if !plan.applyable {
            // Other formats go to a program or a file, so repeat the reasons on standard error.
            if args.output.format != PlanOutputFormat::Text {
                console.report(&plan.findings);
            }
            return Ok(Exit::after(&plan.findings));
        }

        if !plan.changes_anything() {
            // These formats have no place for a sentence.
            let is_data = matches!(
                args.output.format,
                PlanOutputFormat::Json | PlanOutputFormat::Dot | PlanOutputFormat::Gitlab
            );
            if is_data && let Some(words) = outage(plan) {
                console.note(words);
            }
        } else if args.output.format == PlanOutputFormat::Text {
            let command = self.apply_command(saved.as_deref(), console);
            console.note(format!("To apply it: `{command}`"));
        }

        let has_work = plan.needs_run() || plan.has(Caveat::LeavesEarlierWork);
        Ok(if args.detailed_exitcode && has_work { Exit::Changes } else { Exit::Done })
    }

    /// Builds the command that applies the `saved` plan, or the topology file if no plan was saved.
    fn apply_command(self, saved: Option<&Path>, console: Console) -> String {
        let Some(path) = saved else {
            let file = self.file.path.to_string_lossy();
            let left_out = ["file", "recursive", "format"];
            return console.invocation.command_line(&["apply", "-f", &file], &left_out);
        };

        let planning_flags = [
            "file",
            "recursive",
            "format",
            "restart",
            "reboot",
            "replace",
            "defragment",
            "free_space",
            "if_free",
            "trust",
            "allow_outage",
            "bootstrap",
            "downgrade",
            "destroy",
            "refresh",
            "no_refresh",
        ];
        console.invocation.command_line(&["apply", &path.to_string_lossy()], &planning_flags)
    }

    pub(super) fn fail(self, findings: &[Finding], console: Console) -> Result<Exit, Vec<Finding>> {
        let findings = &mut findings.to_vec();
        if !self.is_one {
            console.note(format!("`{}`:", self.file.path.display()));
            console.invocation.fit(findings);
            report::pasteable_commands::complete(findings, &self.file.path.to_string_lossy(), &[]);
        }

        let format = self.args.output.format;
        let format = if is_joined(format, self.is_one) { PlanOutputFormat::Text } else { format };
        fail(&self.file.path, findings, format, console)
    }

    /// Whether the value of `--out` is a folder, with a file for each cluster.
    fn is_folder(self, path: &Path) -> bool {
        !self.is_one || path.is_dir() || path.as_os_str().as_encoded_bytes().ends_with(b"/")
    }
}
