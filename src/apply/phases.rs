//! The phases of an apply to one cluster, in order. The command line and the simulation both run this list.

use std::cell::RefCell;
use std::mem;
use std::sync::Arc;

use crate::apply::RunOptions;
use crate::apply::before_first_step::{Notices, check_before_first_step, prepare_recovery};
use crate::apply::cluster_name::ClusterCheck;
use crate::apply::ending::{ApplyEnding, FileRequest};
use crate::apply::expected_change_id::check_is_expected;
use crate::apply::operator::Operator;
use crate::apply::session::{SessionFlags, run_session};
use crate::apply::without_run::{Consent, end_without_run};
use crate::base::exit_code::Exit;
use crate::base::finding::Finding;
use crate::base::text::Text;
use crate::gather::remains::{DiskReading, current_loss};
use crate::live::backend::records::{pause, review};
use crate::live::backend::{Backend, Etcd, HostOperations};
use crate::model::evidence::hosts::HostSection;
use crate::model::evidence::remains::RecoveryEvidence;
use crate::plan::Plan;
use crate::planner::host_readiness::verdict::HostCheck;

/// Where the plan of an apply comes from.
#[derive(Debug)]
pub enum PlanOrigin<'a> {
    /// The plan was saved earlier, so its evidence may be outdated.
    Saved,
    /// This command has made the plan for a request, and has checked its hosts.
    File(FileRequest<'a>, Box<HostCheck>),
    /// The same after a survey of the disks, which the flags of a recovery ask for.
    Survey(FileRequest<'a>, Box<HostCheck>, Box<DiskReading>),
}

/// The operator's side of an apply: what it shows, what it asks, and where its run takes place.
pub trait Desk: Notices {
    /// What the run works on.
    type Backend: Backend;
    /// Who follows the run.
    type Operator: Operator + Send;

    /// Returns the run's timeouts, and the step to stop after.
    fn options(&self, plan: &Plan) -> Result<RunOptions, Finding>;

    /// Reads the backup that a plan restores. Returns `None` if the operator need not be told again what that loses.
    fn read_backup(&self, path: &str) -> Option<RecoveryEvidence>;

    /// Shows the plan, with the warnings of the checks and what they have found on the `hosts`.
    fn show_plan(
        &mut self,
        plan: &Plan,
        warnings: Vec<Finding>,
        hosts: Option<HostSection>,
    ) -> Result<(), Vec<Finding>>;

    /// Asks whether an apply without steps may do this.
    fn agrees(&self, to: Consent<'_>) -> bool;

    /// Fails unless the operator wants the plan to be applied.
    fn confirm(&mut self, plan: &Plan, cluster: ClusterCheck) -> Result<(), Finding>;

    /// Opens the journal, and takes over Ctrl-C. Returns `None` if the apply is to end before its first step.
    #[expect(clippy::type_complexity, reason = "an alias would need the same parameters")]
    fn begin_run(
        &mut self,
        plan: &Plan,
        cluster: Arc<<Self::Backend as Backend>::Etcd>,
        hosts: <Self::Backend as Backend>::Hosts,
    ) -> Result<Option<(Self::Backend, &mut Self::Operator)>, Finding>;

    /// Notes that the steps are over, and the final checks begin.
    fn end_run(&mut self) {}
}

/// How far an apply has come.
#[derive(Debug)]
pub enum Applied<B> {
    /// The plan was refused, or has nothing to run.
    WithoutRun(Exit),
    /// All checks have passed, and the desk has declined the run.
    OnlyChecked,
    /// The run has ended.
    Ran {
        /// The result, after the final checks.
        ending: Box<ApplyEnding>,
        /// Whether the run itself had done every step.
        has_run_all_steps: bool,
        /// What the run has worked on.
        backend: B,
    },
}

/// Applies a plan. `Err` says why its run has not begun.
pub async fn apply<D: Desk>(
    plan: &Plan,
    origin: PlanOrigin<'_>,
    mut flags: SessionFlags,
    cluster: Arc<<D::Backend as Backend>::Etcd>,
    mut hosts: <D::Backend as Backend>::Hosts,
    desk: &mut D,
) -> Result<Applied<D::Backend>, Vec<Finding>> {
    let (asked, while_planning, surveyed) = match origin {
        PlanOrigin::Saved => (None, None, None),
        PlanOrigin::File(asked, checked) => (Some(asked), Some(*checked), None),
        PlanOrigin::Survey(asked, checked, disks) => (Some(asked), Some(*checked), Some(*disks)),
    };
    flags.members = asked.and_then(|asked| Some(asked.request.change()?.members.clone()));
    let expected = flags.expected_id.as_deref();

    // 1. Check the plan, and show it. It is shown even if a check has failed.
    let mut notices = HeldWarnings { desk, warnings: Vec::new() };
    let checks = check(plan, while_planning, expected, &*cluster, &mut hosts, &mut notices);
    let checks = Box::pin(checks).await;
    let HeldWarnings { desk, warnings } = notices;
    let on_hosts = checks.as_ref().ok().and_then(|checks| checks.hosts.hosts.clone());
    desk.show_plan(plan, warnings, on_hosts)?;
    let mut checks = checks?;

    // 2. End here if there is nothing to run.
    let (task, shared) = (asked.map(|asked| &asked.request.task), RefCell::new(&mut *desk));
    let agrees = |to: Consent<'_>| shared.borrow().agrees(to);
    let say = &mut |line| shared.borrow_mut().say(line);
    let exit = Box::pin(end_without_run(plan, task, &flags, &cluster, &hosts, agrees, say)).await;
    if let Some(exit) = exit {
        return Ok(Applied::WithoutRun(exit));
    }

    // 3. Ask the operator.
    desk.confirm(plan, checks.cluster)?;

    if let Some(until) = &mut checks.options.until {
        let asked = mem::replace(until, pause::resolve(&*cluster, plan, *until)?);
        if *until != asked {
            desk.say(
                format!(
                    "`--until {asked}` stops where it first did, which is now after step {until}"
                )
                .into(),
            );
        }
    }

    // 4. Check that the disks of a recovery are as planned, and send its files to the hosts.
    flags.hosts = checks.hosts;
    let recovery = prepare_recovery(
        plan,
        surveyed,
        &mut checks.options,
        &*cluster,
        &hosts,
        &flags.hosts,
        desk,
    );
    flags.disks = Box::pin(recovery).await?;

    // 5. Perform the steps.
    let Some((mut backend, operator)) = desk.begin_run(plan, cluster, hosts)? else {
        return Ok(Applied::OnlyChecked);
    };
    if let Some(id) = &flags.expected_id {
        review::note(&**backend.etcd(), plan, id);
    }
    let end = Box::pin(run_session(plan, checks.options, &flags, &mut backend, operator)).await;
    let has_run_all_steps = end.result.is_ok();
    if has_run_all_steps {
        pause::forget(&**backend.etcd(), plan);
        review::forget(&**backend.etcd(), plan);
    }

    // 6. Verify the result.
    desk.end_run();
    let say = &mut |line| desk.say(line);
    let ending = ApplyEnding::after(plan, asked, end, !flags.skips_hashes, &backend, say);
    let ending = Box::new(Box::pin(ending).await);
    Ok(Applied::Ran { ending, has_run_all_steps, backend })
}

/// What the checks before the prompt have established.
struct Checks {
    options: RunOptions,
    cluster: ClusterCheck,
    hosts: HostCheck,
}

async fn check<D: Desk>(
    plan: &Plan,
    while_planning: Option<HostCheck>,
    expected: Option<&str>,
    cluster: &impl Etcd,
    hosts: &mut impl HostOperations,
    notices: &mut HeldWarnings<'_, D>,
) -> Result<Checks, Vec<Finding>> {
    if let Some(id) = expected {
        check_is_expected(plan, id, cluster).await?;
    }
    if !plan.applyable || !plan.needs_run() {
        let hosts = while_planning.unwrap_or_default();
        return Ok(Checks { options: plan.into(), cluster: ClusterCheck::Passed, hosts });
    }

    let options = notices.desk.options(plan)?;
    // A plan that this command has made already says what its backup loses now.
    let saved_backup = plan.lossy_backup().filter(|_| while_planning.is_none());
    let (cluster_check, host_check) =
        check_before_first_step(plan, while_planning, cluster, hosts, notices).await?;
    if let Some(backup) = saved_backup.and_then(|path| notices.desk.read_backup(path)) {
        notices.warnings.push(Box::pin(current_loss(plan, backup, cluster, &*hosts)).await);
    }
    Ok(Checks { options, cluster: cluster_check, hosts: host_check })
}

/// Holds back the warnings of the checks, so that they are shown with the plan.
struct HeldWarnings<'a, D> {
    desk: &'a mut D,
    warnings: Vec<Finding>,
}

impl<D: Desk> Notices for HeldWarnings<'_, D> {
    fn say(&mut self, line: Text) {
        self.desk.say(line);
    }

    fn warn(&mut self, warnings: &[Finding]) {
        self.warnings.extend_from_slice(warnings);
    }
}
