//! `etcdplan apply`: show the plan, ask, perform it, and say how it ended.

mod conclusion;
mod confirmation;
pub(super) mod recorder;
mod result;
pub(super) mod rollout;
pub(super) mod several;

use std::path::PathBuf;
use std::sync::Arc;

use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

use crate::apply::RunOptions;
use crate::apply::before_first_step::{
    Notices, PlanAge, check_before_first_step, client_for, prepare_recovery,
};
use crate::apply::cluster_name::ClusterCheck;
use crate::apply::ending::{ApplyEnding, FileRequest};
use crate::apply::expected_change_id::check_is_expected;
use crate::apply::live::Access;
use crate::apply::session::{SessionFlags, run_session};
use crate::apply::without_run::{Consent, end_without_run};
use crate::backend::journal::{self, Journal};
use crate::backend::keys::last_apply;
use crate::base::finding::{Code, Finding};
use crate::base::text::Text;
use crate::cli::args::{ApplyArgs, LockMode, PlanOutputFormat, TextOrJson};
use crate::cli::console::Console;
use crate::cli::file::{self, LoadedTopology};
use crate::cli::guesses::refuse_topology_as_plan;
use crate::cli::output::print;
use crate::cli::planning::{plan_file, request};
use crate::cli::progress::ProgressView;
use crate::cli::recover::saved_backup;
use crate::cli::{Exit, activity, block_on, fleet};
use crate::etcd::Cluster;
use crate::evidence::hosts::HostSection;
use crate::gather::look::look;
use crate::gather::remains::current_loss;
use crate::machines::Machines;
use crate::plan::Plan;
use crate::plan::decision::EvidenceFlags;
use crate::plan::request::{PlanRequest, PlanTask};
use crate::topology::check_policy;

use conclusion::{conclude, final_check_failure, print_new_cluster_id};
use confirmation::{agrees, check_can_ask, check_was_confirmed, confirm};
use recorder::{ResultFormat, ResultRecorder};
pub(super) use result::ApplyResult;

/// The input of `apply`: a saved plan, or a request to plan a topology file.
enum ApplyInput {
    SavedPlan(Box<Plan>),
    File(Box<PlanRequest>),
}

pub(super) fn run(args: &ApplyArgs, console: Console) -> Result<Exit, Vec<Finding>> {
    let console = Console { can_ask: console.can_ask && !args.no_input, ..console };
    if fleet::is_many(&args.file, args.recursive) {
        return several::run(args, console);
    }
    if args.format == TextOrJson::Text {
        return apply_one(args, None, &ResultRecorder::unused(), console);
    }

    let recorder = ResultRecorder::start(
        ResultFormat::Document,
        args.expected_ids().next().cloned(),
        console,
    )?;
    let recording = Console { final_result: Some(recorder), ..console };
    let exit = apply_one(args, None, recorder, recording)
        .unwrap_or_else(|findings| recording.fail(&findings));

    recorder.print(exit, console);
    Ok(exit)
}

/// Applies a saved plan or a topology file to one cluster. If one prompt covered several clusters, `confirmed` has this
/// cluster's findings as they were shown then.
fn apply_one(
    args: &ApplyArgs,
    confirmed: Option<&[Finding]>,
    recorder: &ResultRecorder,
    console: Console,
) -> Result<Exit, Vec<Finding>> {
    refuse_topology_as_plan(args.plan.as_deref(), console.invocation)?;
    check_can_ask(args, console)?;
    if args.expected_ids().count() > 1 {
        return Err(Code::Usage.error("`--expect` has several ids for one cluster").into());
    }

    let (wanted, input) = &read_input(args, console)?;
    block_on(Box::pin(ClusterApply { args, wanted, input, confirmed, recorder, console }.run()))
}

fn read_input(
    args: &ApplyArgs,
    console: Console,
) -> Result<(LoadedTopology, ApplyInput), Vec<Finding>> {
    if let Some(path) = &args.plan {
        let plan = file::plan(path)?;
        console.invocation.set_file_of_plan(&plan.source.file);
        return Ok((LoadedTopology::of_plan(&plan)?, ApplyInput::SavedPlan(plan.into())));
    }

    let wanted = file::topology(args.file.first().map_or("-".as_ref(), PathBuf::as_path))?;
    check_policy(&wanted.warnings)?;
    let request = request(&wanted, &args.requests, args.hosts);
    Ok((wanted, ApplyInput::File(request.into())))
}

/// The context that all phases of an apply to one cluster share.
#[derive(Clone, Copy)]
struct ClusterApply<'a> {
    args: &'a ApplyArgs,
    wanted: &'a LoadedTopology,
    input: &'a ApplyInput,
    confirmed: Option<&'a [Finding]>,
    recorder: &'a ResultRecorder,
    console: Console,
}

impl ClusterApply<'_> {
    async fn run(self) -> Result<Exit, Vec<Finding>> {
        let Self { args, wanted, recorder, console, .. } = self;
        let mut machines = wanted.machines(console)?.with_host_program(args.host_program.path());
        let cluster = args.connection.cluster(Some(wanted), console).await?;

        let (plan, age) = self.plan(&cluster, &mut machines).await?;
        recorder.record(|result| result.set_plan(&plan));
        if plan.is_recovery() {
            machines.hash_host_program_ahead();
        }

        let cluster = Arc::new(client_for(&plan, cluster)?);
        let ended = Box::pin(self.check_and_perform(&plan, age, &cluster, machines)).await;

        if recorder.needs_health()
            && let Ok(live) = look(&*cluster).await
        {
            let failures = last_apply::suspects(&*cluster, &live).await;
            recorder.record(|result| result.set_cluster(&live, failures));
        }
        ended
    }

    /// Returns the saved plan, or else plans the topology file against the live cluster and its hosts.
    async fn plan(
        self,
        cluster: &Cluster,
        machines: &mut Machines,
    ) -> Result<(Plan, PlanAge), Vec<Finding>> {
        let Self { args, wanted, input, console, .. } = self;
        let request = match input {
            ApplyInput::SavedPlan(plan) => return Ok(((**plan).clone(), PlanAge::Saved)),
            ApplyInput::File(request) => request,
        };

        let patience = args.step_timeout.unwrap_or(wanted.topology.policy.step_timeout).0;
        let patience = args.timeout.map_or(patience, |timeout| patience.min(timeout.0));
        let flags = EvidenceFlags { is_for_apply: true, skips_hashes: args.no_verify };

        let plan =
            plan_file(wanted, request, flags, patience, (cluster, machines), console).await?;
        Ok((plan, PlanAge::Fresh))
    }

    /// Checks and prints the plan. If it needs a run, asks for confirmation and performs it.
    async fn check_and_perform(
        self,
        plan: &Plan,
        age: PlanAge,
        cluster: &Arc<Cluster>,
        mut machines: Machines,
    ) -> Result<Exit, Vec<Finding>> {
        let Self { args, wanted, input, confirmed, recorder, console } = self;
        // A fresh plan has the warnings about its file among its findings.
        let warnings = if age == PlanAge::Saved { wanted.warnings.clone() } else { Vec::new() };
        let mut checks = CheckWarnings { console, warnings };
        let options = self.check(plan, age, cluster, &mut machines, &mut checks).await;

        let checked = if options.is_ok() { machines.checked_hosts() } else { None };
        recorder.record(|result| {
            result.add_findings(&checks.warnings);
            result.add_findings(&checked.iter().flat_map(HostSection::diffs).collect::<Vec<_>>());
        });

        // The plan is printed even if a check has failed.
        let shown = plan.as_checked(checks.warnings, checked);
        print(&shown, PlanOutputFormat::Text, args.verbose, console)?;
        let (options, cluster_check) = options?;

        let expected = args.expected_ids().next().map(String::as_str);
        let say = &mut |line| console.note(line);
        let ask = |to: Consent<'_>| agrees(to, args, console);
        let early_exit =
            Box::pin(end_without_run(plan, input.task(), expected, cluster, &machines, ask, say))
                .await;
        if let Some(exit) = early_exit {
            if plan.applyable {
                recorder.record(|result| result.set_unchanged(plan, exit));
                print_new_cluster_id(plan, args, console);
            }
            return Ok(exit);
        }

        if let Some(confirmed) = confirmed {
            check_was_confirmed(&shown, confirmed)?;
        }
        confirm(plan, cluster_check, args, console)?;
        Box::pin(self.perform(plan, options, Arc::clone(cluster), machines)).await
    }

    /// Runs the checks that come before the prompt, and returns the run's options. Warnings are collected in `checks`,
    /// to be printed with the plan.
    async fn check(
        self,
        plan: &Plan,
        age: PlanAge,
        cluster: &Cluster,
        machines: &mut Machines,
        checks: &mut CheckWarnings,
    ) -> Result<(RunOptions, ClusterCheck), Vec<Finding>> {
        if let Some(id) = self.args.expected_ids().next() {
            check_is_expected(plan, id, cluster).await?;
        }
        if !plan.applyable || !plan.needs_run() {
            return Ok((RunOptions::from(plan), ClusterCheck::Passed));
        }

        let options = options(self.args, plan)?;
        let cluster_check = check_before_first_step(plan, age, cluster, machines, checks).await?;

        if let Some(path) = plan.lossy_backup() {
            let backup = saved_backup(path);
            checks.warnings.push(Box::pin(current_loss(plan, backup, cluster, &*machines)).await);
        }

        Ok((options, cluster_check))
    }

    /// Runs a confirmed plan, and reports the result.
    async fn perform(
        self,
        plan: &Plan,
        mut options: RunOptions,
        cluster: Arc<Cluster>,
        machines: Machines,
    ) -> Result<Exit, Vec<Finding>> {
        let Self { args, recorder, mut console, .. } = self;
        activity::begin("Preparing the first step");
        let disks =
            prepare_recovery(plan, &mut options, &*cluster, &machines, &mut console).await?;

        let lock_timeout = match args.lock {
            LockMode::Etcd => Some(args.lock_timeout.0),
            LockMode::None => None,
        };
        let replace = args.requests.replace.iter().map(|name| name.as_str().into()).collect();
        let (skips_hashes, expected_id) = (args.no_verify, args.expected_ids().next().cloned());
        let flags = SessionFlags { lock_timeout, disks, skips_hashes, replace, expected_id };

        // From here on, the run handles Ctrl-C. Before this point, Ctrl-C ends the program at once.
        let interrupts = count_interrupts(console)?;
        let mut progress = ProgressView::new(plan, interrupts.clone(), console);
        progress.pauses = args.pause;

        let mut journal = Journal::open(&journal::folder()?, plan)?;
        journal.invocation = console.invocation.for_journal(args.plan.clone());

        // The session reads only `flags.lock_timeout`. `Access::lock` is how callers of the library set that flag.
        let mut access = Access { cluster, machines, journal, interrupts };

        recorder.begin_run();
        let end = run_session(plan, options, &flags, &mut access, &mut progress).await;

        let say = &mut |line| console.note(line);
        activity::begin("Verifying the cluster");
        let has_run_all_steps = end.result.is_ok();
        let asked = self.input.request().map(|request| FileRequest { file: self.wanted, request });
        let ending = ApplyEnding::after(plan, asked, end, !args.no_verify, &access, say).await;

        // The journal already says that the run is complete, so add what the final checks have found.
        if ending.has_acted
            && has_run_all_steps
            && let Some(why) = final_check_failure(&ending.result)
        {
            let written = access.journal.shortfall(&format!("But {why}."));
            console.report(written.err().as_slice());
        }

        conclude(plan, &ending, &progress, &access.machines, args, console)?;
        recorder.record(|result| result.set_ending(plan, &ending, progress.done));
        let is_aborted = *access.interrupts.borrow() > 1;
        recorder.end_run(is_aborted);
        Ok(ending.exit())
    }
}

impl ApplyInput {
    fn request(&self) -> Option<&PlanRequest> {
        match self {
            Self::SavedPlan(_) => None,
            Self::File(request) => Some(request),
        }
    }

    fn task(&self) -> Option<&PlanTask> {
        self.request().map(|request| &request.task)
    }
}

/// Collects the warnings of the checks, so that they are printed with the plan.
struct CheckWarnings {
    console: Console,
    warnings: Vec<Finding>,
}

impl Notices for CheckWarnings {
    fn say(&mut self, line: Text) {
        self.console.note(line);
    }

    fn warn(&mut self, warnings: &[Finding]) {
        self.warnings.extend_from_slice(warnings);
    }
}

impl Notices for Console {
    fn say(&mut self, line: Text) {
        self.note(line);
    }

    fn warn(&mut self, warnings: &[Finding]) {
        self.report(warnings);
    }
}

/// Returns the run's timeouts and the step to stop after. Fails if `--until` is beyond the last step.
fn options(args: &ApplyArgs, plan: &Plan) -> Result<RunOptions, Finding> {
    if let Some(until) = args.until.filter(|until| *until > plan.steps.len()) {
        let message = format!("there is no step {until}: the plan has {}", plan.steps.len());
        return Err(Code::Usage.error(message));
    }

    let options = RunOptions::from(plan);
    let step_timeout = args.step_timeout.map_or(options.step_timeout, |time| time.0);
    Ok(RunOptions { step_timeout, timeout: args.timeout.map(|time| time.0), until: args.until })
}

/// Counts Ctrl-C presses. SIGTERM and SIGHUP raise the count to 1 at most, so they never abort a step.
fn count_interrupts(console: Console) -> Result<watch::Receiver<u32>, Finding> {
    let listen = |kind| signal(kind).map_err(|error| Code::LocalSystemError.error(error));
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
