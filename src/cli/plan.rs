//! `etcdplan plan`: what would change, and how. Nothing is changed.

use std::path::Path;
use std::time::Duration;

use crate::base::finding::{Code, Finding};
use crate::base::text::listed;
use crate::cli::args::{self, ChangeRequestFlags, HostFlags, PlanOutputFormat};
use crate::cli::connection::ConnectionFlags;
use crate::cli::console::Console;
use crate::cli::file::{self, LoadedTopology};
use crate::cli::fleet::{self, ChangedPaths, FileNames, Fleet, FleetFile};
use crate::cli::output::PlanResults;
use crate::cli::{Exit, block_on, unfinished};
use crate::etcd::Cluster;
use crate::gather::planning::{plan_live, wait_for_defragmentation};
use crate::machines::Machines;
use crate::plan::advice::make_with_advice;
use crate::plan::caveats::Caveat;
use crate::plan::cluster_identity::offer_bootstrap;
use crate::plan::decision::EvidenceFlags;
use crate::plan::diff;
use crate::plan::document::PlanDocument;
use crate::plan::purpose::PlanPurpose;
use crate::plan::request::{ChangeRequest, DriftMode, PlanRequest, PlanTask};
use crate::report::{self, PlanView, failure, github, html, markdown, outage};
use crate::topology::DriverKind;

pub(super) fn run(args: &args::PlanArgs, console: Console) -> Result<Exit, Vec<Finding>> {
    let fleet = match Fleet::in_order(&args.file, args.recursive) {
        Ok(fleet) => fleet,
        Err(finding) => return fail_as_a_whole(finding, args, console),
    };
    fleet.name_skipped(console);

    let files = match files_to_plan(&fleet, args, console) {
        Ok(files) => files,
        Err(finding) => return fail_as_a_whole(finding, args, console),
    };

    let names = &FileNames::new(&fleet, &args.file);
    let planning =
        files.iter().map(|file| Box::pin(FilePlanner::new(file, names, args).plan(console)));
    let plans = block_on(async { Ok(fleet::concurrently(planning).await) })?;
    let plans = with_duplicates(plans, &files, &fleet);

    let (_, exit) = report(&files, plans, names, args, console)?;
    Ok(exit)
}

/// Prints and saves the plans of these files.
pub(super) fn report(
    files: &[&FleetFile],
    plans: Vec<Result<PlanDocument, Vec<Finding>>>,
    names: &FileNames<'_>,
    args: &args::PlanArgs,
    console: Console,
) -> Result<(PlanResults, Exit), Vec<Finding>> {
    if files.is_empty() {
        console.note("The changed files touch no cluster.");
        // Overwrite the `--write` files, so that an earlier run's output is not mistaken for this one's.
        PlanResults::default().write(&args.output, console)?;
        return Ok((PlanResults::default(), Exit::Done));
    }

    let is_one = !fleet::is_many(&args.file, args.recursive);
    let mut results = if is_one { PlanResults::default() } else { PlanResults::for_many() };
    let mut exits = Vec::new();

    for (file, made) in files.iter().zip(plans) {
        if args.output.format == PlanOutputFormat::Text && !exits.is_empty() {
            console.print("\n")?;
        }

        let planner = FilePlanner::new(file, names, args);
        match made {
            Ok(plan) => {
                exits.push(planner.finish(&plan, console)?);
                results.add_plan(plan);
            }
            Err(findings) => {
                results.add_failure(&file.path.to_string_lossy(), &findings);
                exits.push(planner.fail(&findings, console)?);
            }
        }
    }

    if is_joined(args.output.format, is_one) {
        console.print(&results.render(args.output.format, args.output.verbose, console))?;
    }
    results.write(&args.output, console)?;
    Ok((results, Exit::worst(&exits)))
}

/// Reports an error that keeps all files from being planned.
fn fail_as_a_whole(
    finding: Finding,
    args: &args::PlanArgs,
    console: Console,
) -> Result<Exit, Vec<Finding>> {
    let file = args.file.first().cloned().unwrap_or_default();
    let findings = [finding];
    let exit = fail(&file, &findings, args.output.format, console)?;

    let mut results = PlanResults::default();
    results.add_failure(&file.to_string_lossy(), &findings);
    results.write(&args.output, console)?;
    Ok(exit)
}

/// Returns the files of all clusters, or with `--changed` only those that are touched or do not exist. Fails if a
/// single-cluster flag is used with several files.
pub(super) fn files_to_plan<'f>(
    fleet: &'f Fleet,
    args: &args::PlanArgs,
    console: Console,
) -> Result<Vec<&'f FleetFile>, Finding> {
    let mut files = fleet.at_least_one_cluster()?;
    if let Some(list) = &args.changed {
        if list == Path::new("-") && args.file.contains(list) {
            let message = "`--file` and `--changed` cannot both read standard input";
            return Err(Code::Usage.error(message));
        }

        let changed = ChangedPaths::read(list)?;
        // A misspelt argument must fail, or no change would ever touch its clusters.
        let untouched = files.extract_if(.., |file| !changed.touches(file) && file.path.exists());
        for invalid in untouched.filter(|file| file.contents.is_err()) {
            console.note(format!(
                "Skipped {}, which is unchanged and invalid.",
                report::code(invalid.path.display())
            ));
        }
    }

    if files.len() > 1 {
        refuse_flags_for_one(&args.requests, &args.connection)?;
    }
    Ok(files)
}

/// Adds a finding to each result whose cluster is also described by another file, even one that is not being planned.
pub(super) fn with_duplicates(
    plans: Vec<Result<PlanDocument, Vec<Finding>>>,
    files: &[&FleetFile],
    fleet: &Fleet,
) -> Vec<Result<PlanDocument, Vec<Finding>>> {
    let observed = files.iter().zip(&plans);
    let observed = observed.filter_map(|(file, made)| Some((*file, &made.as_ref().ok()?.base)));
    let duplicates = fleet.duplicates(&observed.collect::<Vec<_>>());
    let marked =
        files.iter().zip(plans).map(|(file, made)| match (made, duplicates.finding(file)) {
            (made, None) => made,
            (Ok(plan), Some(finding)) => Ok(plan.with_finding(finding)),
            (Err(findings), Some(finding)) => Err([findings, vec![finding]].concat()),
        });
    marked.collect()
}

/// Whether plans are printed together at the end, as one comment, page or chart.
fn is_joined(format: PlanOutputFormat, is_one: bool) -> bool {
    !is_one
        && matches!(
            format,
            PlanOutputFormat::Markdown | PlanOutputFormat::Html | PlanOutputFormat::Mermaid
        )
}

/// The context for planning one file and reporting its result.
#[derive(Clone, Copy)]
pub(super) struct FilePlanner<'a> {
    file: &'a FleetFile,
    names: &'a FileNames<'a>,
    args: &'a args::PlanArgs,
    /// Whether the command uses the output format for a single cluster.
    is_one: bool,
}

impl<'a> FilePlanner<'a> {
    pub(super) fn new(
        file: &'a FleetFile,
        names: &'a FileNames<'a>,
        args: &'a args::PlanArgs,
    ) -> Self {
        Self { file, names, args, is_one: !fleet::is_many(&args.file, args.recursive) }
    }

    pub(super) async fn plan(self, console: Console) -> Result<PlanDocument, Vec<Finding>> {
        let args = self.args;
        let wanted = self.file.wanted()?;
        let request = request(wanted, &args.requests, args.hosts);
        if let Some(recording) = &args.live {
            return self.plan_from_recording(wanted, &request, recording);
        }

        let cluster = args.connection.cluster(Some(wanted), console).await?;
        let flags =
            EvidenceFlags { checks_hosts: args.hosts.check_hosts, ..EvidenceFlags::default() };
        let patience = wanted.topology.policy.step_timeout.0;
        let machines = &mut wanted.machines(console)?;
        plan_file(wanted, &request, flags, patience, (&cluster, machines), console).await
    }

    /// Plans against the recording that `--live` names, without contacting the cluster.
    fn plan_from_recording(
        self,
        wanted: &LoadedTopology,
        request: &PlanRequest,
        recording: &Path,
    ) -> Result<PlanDocument, Vec<Finding>> {
        let recording = if self.is_folder(recording) {
            self.names.recording(recording, self.file)
        } else {
            recording.to_path_buf()
        };
        let live = file::observation(&recording)?;

        let HostFlags { refresh, check_hosts, sync_settings, .. } = self.args.hosts;
        if (refresh || check_hosts || sync_settings) && live.evidence.hosts.is_none() {
            let message = format!("`{}` contains no recording of the hosts", recording.display());
            return Err(Code::Usage
                .error(message)
                .help("record the hosts of this file: `etcdplan observe -f FILE --check-hosts`")
                .into());
        }

        Ok(make_with_advice(&wanted.file, &live, request))
    }

    /// Prints and saves the plan, and suggests the next command.
    fn finish(self, plan: &PlanDocument, console: Console) -> Result<Exit, Vec<Finding>> {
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

        if plan.steps.is_empty() && plan.requires().start_api_servers.is_empty() {
            // These formats have no place for a sentence.
            let is_data = matches!(
                args.output.format,
                PlanOutputFormat::Json | PlanOutputFormat::Dot | PlanOutputFormat::Gitlab
            );
            if is_data && let Some(words) = outage(plan) {
                console.note(words);
            }
        } else if args.output.format == PlanOutputFormat::Text {
            let unchecked = self.left_to_apply(plan);
            if !unchecked.is_empty() {
                console.note(format!("Not checked until `apply`: {}.", listed(unchecked)));
            }
            let command = self.apply_command(saved.as_deref(), console);
            console.note(format!("To apply it: `{command}`"));
        }

        let has_work = plan.needs_run() || plan.has(Caveat::LeavesEarlierWork);
        Ok(if args.detailed_exitcode && has_work { Exit::Changes } else { Exit::Done })
    }

    /// Names what `apply` checks before its first step, and this command has not.
    fn left_to_apply(self, plan: &PlanDocument) -> Vec<&'static str> {
        let (Ok(wanted), None) = (self.file.wanted(), &self.args.live) else { return Vec::new() };
        let request = request(wanted, &self.args.requests, self.args.hosts);
        let is_checked = self.args.hosts.check_hosts
            || request.drift.reads_hosts()
            || plan.purpose() == PlanPurpose::Bootstrap;
        let logs_in = self.args.connection.has_user() || wanted.topology.connect.user.is_some();

        let checks = [
            (!is_checked && wanted.driver.kind != DriverKind::Manual, "the hosts"),
            (!is_checked && plan.hooks().programs().next().is_some(), "the hooks"),
            (logs_in && plan.steps.iter().any(|it| plan.needs_root(it)), "the user's `root` role"),
        ];
        checks.into_iter().filter_map(|(is_left, name)| is_left.then_some(name)).collect()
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
            "check_hosts",
            "sync_settings",
        ];
        console.invocation.command_line(&["apply", &path.to_string_lossy()], &planning_flags)
    }

    fn fail(self, findings: &[Finding], console: Console) -> Result<Exit, Vec<Finding>> {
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

    /// Whether the value of `--out` or `--live` is a folder, with a file for each cluster.
    fn is_folder(self, path: &Path) -> bool {
        !self.is_one || path.is_dir() || path.as_os_str().as_encoded_bytes().ends_with(b"/")
    }
}

/// Plans a file against its live cluster. May first wait up to `patience` for a running defragmentation to finish.
pub(super) async fn plan_file(
    wanted: &LoadedTopology,
    request: &PlanRequest,
    flags: EvidenceFlags,
    patience: Duration,
    (cluster, machines): (&Cluster, &mut Machines),
    console: Console,
) -> Result<PlanDocument, Vec<Finding>> {
    let on_wait = || console.note("Waiting for a member that is still defragmenting.");
    wait_for_defragmentation(request, patience, cluster, on_wait).await;
    let made = Box::pin(plan_live(&wanted.file, request, flags, cluster, machines)).await;
    let file = &wanted.topology;
    made.map_err(|why| unfinished::explain(offer_bootstrap(why, file), Some(wanted)))
}

/// Builds the planner's request from the file and the flags of `plan` or `apply -f`.
pub(super) fn request(
    wanted: &LoadedTopology,
    requests: &ChangeRequestFlags,
    flags: HostFlags,
) -> PlanRequest {
    let named = |names: &[String]| names.iter().map(|name| name.as_str().into()).collect();
    let reboots = !requests.reboot.is_empty();
    let asked = if reboots { &requests.reboot } else { &requests.restart };
    let restart = if *asked == ["all"] {
        wanted.topology.members.iter().map(|member| member.name.clone()).collect()
    } else {
        named(asked)
    };

    let change = ChangeRequest {
        members: diff::Requests { restart, replace: named(&requests.replace) },
        reboots,
        trust: requests.trust.clone(),
        downgrade: requests.downgrade,
        bootstrap: requests.bootstrap,
    };

    let task = if requests.destroy {
        PlanTask::Destroy
    } else if let Some(upkeep) = requests.upkeep() {
        PlanTask::Upkeep(upkeep)
    } else {
        PlanTask::Change(change)
    };

    let refreshes = flags.refresh || (wanted.extra_policy.refreshes && !flags.no_refresh);
    let drift = if flags.sync_settings && matches!(task, PlanTask::Change(_)) {
        DriftMode::Sync { otherwise_refreshes: refreshes }
    } else {
        DriftMode::refresh_if(refreshes)
    };
    PlanRequest { task, allow_outage: requests.allow_outage, drift }
}

/// Reports why there is no plan: on standard error, and in the output format if that can show errors.
pub(super) fn fail(
    file: &Path,
    findings: &[Finding],
    format: PlanOutputFormat,
    console: Console,
) -> Result<Exit, Vec<Finding>> {
    let report = failure(&file.display().to_string(), findings);
    console.print(&match format {
        PlanOutputFormat::Markdown => markdown(&report),
        PlanOutputFormat::Html => html(&report),
        PlanOutputFormat::Github => github(&report),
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

/// Refuses the flags that only work with a single cluster.
pub(super) fn refuse_flags_for_one(
    requests: &ChangeRequestFlags,
    connection: &ConnectionFlags,
) -> Result<(), Finding> {
    fleet::refuse_flags(&[
        (connection.has_endpoints(), "--endpoints"),
        (!requests.replace.is_empty(), "--replace"),
        (!requests.restart.is_empty(), "--restart"),
        (!requests.reboot.is_empty(), "--reboot"),
        (!requests.defragment.is_empty(), "--defragment"),
        (requests.free_space, "--free-space"),
        (requests.trust.is_some(), "--trust"),
        (requests.allow_outage, "--allow-outage"),
        (requests.bootstrap, "--bootstrap"),
        (requests.downgrade, "--downgrade"),
        (requests.destroy, "--destroy"),
    ])
}
