//! `etcdplan apply`: show the plan, ask, perform it, and say how it ended.

mod ci_run;
mod conclusion;
mod confirmation;
mod lost_consent;
pub(crate) mod recorder;
mod result;
pub(crate) mod rollout;
pub(crate) mod several;
mod terminal;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::apply::before_first_step::client_for;
use crate::apply::ending::FileRequest;
use crate::apply::phases::{self, Applied, PlanOrigin};
use crate::apply::session::SessionFlags;
use crate::base::finding::{Code, Finding};
use crate::cli::args::{ApplyArgs, LockMode, TextOrJson};
use crate::cli::connection::Overrides;
use crate::cli::console::Console;
use crate::cli::file::{self, LoadedTopology};
use crate::cli::guesses::refuse_topology_as_plan;
use crate::cli::planning::{plan_file, request};
use crate::cli::recover::request::RecoveryRequest;
use crate::cli::{Exit, block_on, fleet};
use crate::gather::look::look;
use crate::gather::recovery::{FilePlan, plan_recovery_or_rest};
use crate::live::backend::records::last_apply;
use crate::live::drivers::Machines;
use crate::live::etcd::Cluster;
use crate::model::topology::check_policy;
use crate::plan::Plan;
use crate::planner::plan_or_fetch::EvidenceFlags;
use crate::planner::request::PlanRequest;

use conclusion::{conclude, final_check_failure, print_new_cluster_id};
use confirmation::check_can_ask;
use recorder::{ResultFormat, ResultRecorder};
pub(super) use result::ApplyResult;
use terminal::Terminal;

/// The input of `apply`: a saved plan, or a request to plan a topology file or a recovery.
enum ApplyInput {
    SavedPlan(Box<Plan>),
    File(Box<PlanRequest>),
    Recovery(Box<RecoveryRequest>),
}

pub(super) fn run(args: &ApplyArgs, console: Console) -> Result<Exit, Vec<Finding>> {
    let console = Console { can_ask: console.can_ask && !args.no_input, ..console };
    if fleet::is_many(&args.file, args.recursive) {
        return several::run(args, console);
    }
    if args.format == TextOrJson::Text {
        return apply_one(args, None, &ResultRecorder::default(), console);
    }

    let expected_id = args.expected_ids().next().cloned();
    let recorder = ResultRecorder::start(ResultFormat::Document, expected_id, console)?;
    Ok(recorder.print_after(console, |console| apply_one(args, None, recorder, console)))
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
        .map_err(|why| Overrides::new(Some(wanted), console).explain(why))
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
    if let Some(flag) = args.recovery.first() {
        let allow_outage = args.requests.allow_outage;
        if allow_outage && args.recovery.backup.is_none() {
            let message = format!("with `{flag}`, `--allow-outage` needs `--backup`");
            let help = format!("to change a cluster that has a quorum, leave out `{flag}`");
            return Err(Code::Usage.error(message).help(help).into());
        }
        let request =
            RecoveryRequest::read(&args.recovery, allow_outage, &args.connection, &wanted)
                .map_err(|why| Overrides::new(Some(&wanted), console).explain(why))?;
        return Ok((wanted, ApplyInput::Recovery(request.into())));
    }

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

impl<'a> ClusterApply<'a> {
    async fn run(self) -> Result<Exit, Vec<Finding>> {
        let Self { args, wanted, input, console, .. } = self;
        let mut machines = wanted.machines(console).with_host_program(args.host_program.path());
        // The client may need logins of its own, which these overlap.
        if matches!(self.input, ApplyInput::File(request) if request.reads_hosts(&wanted.file)) {
            machines.log_in_ahead();
        }
        let cluster = args.connection.cluster_to_change(Some(wanted), console).await?;
        let flags = EvidenceFlags { is_for_apply: true, skips_hashes: args.no_verify };
        let mut terminal = Terminal::new(self);

        match input {
            ApplyInput::SavedPlan(plan) => {
                Box::pin(self.perform(plan, PlanOrigin::Saved, cluster, machines, terminal)).await
            }
            ApplyInput::File(request) => {
                let (access, patience) = ((&cluster, &mut machines), self.patience());
                let (plan, checked) =
                    plan_file(wanted, request, flags, patience, access, console).await?;
                let origin =
                    PlanOrigin::File(FileRequest { file: wanted, request }, checked.into());
                Box::pin(self.perform(&plan, origin, cluster, machines, terminal)).await
            }
            ApplyInput::Recovery(asked) => {
                let (lost, disks) = asked.survey(&cluster, &machines, console).await?;
                let (file, request, seen) = (&wanted.file, &asked.request, lost.recording.clone());
                let made =
                    plan_recovery_or_rest(file, seen, request, flags, &cluster, &mut machines);
                let FilePlan { plan, file, request, hosts } = Box::pin(made).await?;

                let plan = Overrides::new(Some(wanted), console).explain_plan(plan);
                if request.change().is_none() {
                    terminal.unfinished_restore = lost.unfinished_restore(&plan, wanted);
                }
                let asked = FileRequest { file: &file, request: &request };
                let origin = PlanOrigin::Survey(asked, hosts.into(), disks.into());
                Box::pin(self.perform(&plan, origin, cluster, machines, terminal)).await
            }
        }
    }

    /// How long planning may wait for a running defragmentation.
    fn patience(self) -> Duration {
        let step = self.args.step_timeout.unwrap_or(self.wanted.topology.policy.step_timeout).0;
        self.args.timeout.map_or(step, |timeout| step.min(timeout.0))
    }

    /// Applies a plan, and records it with the health of the cluster afterwards.
    async fn perform(
        self,
        plan: &Plan,
        origin: PlanOrigin<'_>,
        cluster: Cluster,
        machines: Machines,
        terminal: Terminal<'a>,
    ) -> Result<Exit, Vec<Finding>> {
        let recorder = self.recorder;
        recorder.record(|result| result.set_plan(plan));
        if plan.is_recovery() {
            machines.hash_host_program_ahead();
        }

        let cluster = Arc::new(client_for(plan, cluster)?);
        let ended =
            Box::pin(self.apply(plan, origin, Arc::clone(&cluster), machines, terminal)).await;

        if recorder.needs_health()
            && let Ok(live) = look(&*cluster).await
        {
            let failures = last_apply::read(&*cluster, &live).await.suspects(&live);
            recorder.record(|result| result.set_cluster(&live, failures));
        }
        ended
    }

    /// Runs the phases of the apply, and reports the result.
    async fn apply(
        self,
        plan: &Plan,
        origin: PlanOrigin<'_>,
        cluster: Arc<Cluster>,
        machines: Machines,
        mut terminal: Terminal<'a>,
    ) -> Result<Exit, Vec<Finding>> {
        let Self { args, wanted, recorder, console, .. } = self;
        let flags = SessionFlags {
            lock_timeout: (args.lock == LockMode::Etcd).then_some(args.lock_timeout.0),
            skips_hashes: args.no_verify,
            expected_id: args.expected_ids().next().cloned(),
            ci: ci_run::current(wanted).await,
            ..SessionFlags::default()
        };

        let applied = phases::apply(plan, origin, flags, cluster, machines, &mut terminal);
        let (mut ending, has_run_all_steps, mut access) = match Box::pin(applied).await? {
            Applied::Ran { ending, has_run_all_steps, backend } => {
                (ending, has_run_all_steps, backend)
            }
            Applied::OnlyChecked => return Ok(Exit::Done),
            Applied::WithoutRun(exit) => {
                if plan.applyable {
                    recorder.record(|result| result.set_unchanged(plan, exit));
                    print_new_cluster_id(plan, self);
                }
                return Ok(exit);
            }
        };

        Overrides::new(Some(wanted), console)
            .name_in(ending.result.as_mut().err().into_iter().flatten());

        // The journal already says that the run is complete, so add what the final checks have found.
        if ending.has_acted
            && has_run_all_steps
            && let Some(why) = final_check_failure(&ending.result)
        {
            let written = access.journal.shortfall(&format!("But {why}."));
            console.report(written.err().as_slice());
        }

        if let Some(progress) = &terminal.progress {
            conclude(plan, &ending, progress, &access.machines, self)?;
            recorder.record(|result| result.set_ending(plan, &ending, progress.done));
        }
        let is_aborted = *access.interrupts.borrow() > 1;
        recorder.end_run(is_aborted);
        Ok(ending.exit())
    }
}
