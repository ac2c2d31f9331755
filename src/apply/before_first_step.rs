//! What `apply` checks before it asks for confirmation: the hosts, the user's rights, and the evidence for a saved
//! plan.

use std::collections::{BTreeMap, BTreeSet};

use crate::apply::RunOptions;
use crate::apply::cluster_name::{self, ClusterCheck};
use crate::apply::run::out_of_time;
use crate::apply::session::deadline::Deadline;
use crate::base::finding::{Code, Finding, permit};
use crate::base::help::{Hint, StockHint};
use crate::base::text::Text;
use crate::gather::hosts::check_hosts;
use crate::gather::look::look_past_silence;
use crate::gather::lost_members;
use crate::gather::remains::{DiskReading, add_disks, client_urls_to_ask, current_disks};
use crate::live::backend::records::last_apply;
use crate::live::backend::{Etcd, HostOperations};
use crate::model::cluster::member::Name;
use crate::model::cluster::op::Op;
use crate::model::cluster::survey::DiskState;
use crate::model::evidence::recording::{Evidence, Recording};
use crate::model::evidence::v2;
use crate::plan::job::Job;
use crate::plan::purpose::PlanPurpose;
use crate::plan::{Plan, Step};
use crate::planner::advice::check_hints_of_run;
use crate::planner::host_readiness::verdict::HostCheck;
use crate::planner::progress::stale::disks::check_disks;
use crate::planner::progress::stale::later_apply::apply_since;
use crate::planner::repairs::revives;
use crate::planner::saved_plan::check_safe_now;

/// A receiver for the progress lines and warnings of the checks before the first step.
pub trait Notices: Send {
    /// Shows a line of progress.
    fn say(&mut self, line: Text);

    /// Shows warnings that are not already in the plan.
    fn warn(&mut self, warnings: &[Finding]);
}

/// The state of the members and their disks, read from the hosts just before a recovery.
#[derive(Clone, Debug, Default)]
pub struct DisksAtStart {
    /// The members that are not serving, from which the run expects no answer.
    pub down: BTreeSet<Name>,
    /// The `down` members that keep crashing, and may be up for a moment before their start.
    pub crashing: BTreeSet<Name>,
    /// The last index of the longest raft log. A record with a higher index was written after the outage.
    pub last_index: Option<u64>,
    /// Whether the recovered data is known to have no alarm, so that a later NOSPACE alarm counts as new.
    pub has_no_alarm: bool,
}

/// Whether the backup and the programs of a restore are provided on its host.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RestoreFiles {
    Provide,
    /// The `prepare` hook may have to install etcd there first.
    Defer,
}

impl RestoreFiles {
    /// Defers the files while the host of the restore `is_unprepared`.
    pub(super) fn when(plan: &Plan, is_unprepared: impl Fn(&Name) -> bool) -> Self {
        let waits = plan
            .starts_to_prepare()
            .any(|start| !plan.is_join(start) && is_unprepared(&start.action.member));
        if waits { Self::Defer } else { Self::Provide }
    }
}

/// Returns the etcd client for a plan's run.
///
/// To recover or destroy a cluster, the client takes the member list from the plan, because the survivors may be unable
/// to provide it. It also asks the members that the file omits: they may have come back.
pub fn client_for<E: Etcd>(plan: &Plan, cluster: E) -> Result<E, Finding> {
    if plan.is_recovery() || plan.purpose() == PlanPurpose::Destroy {
        let listed = client_urls_to_ask(&plan.base, &plan.topology).into_iter().collect();
        let cluster = cluster.for_lost_cluster(&plan.base, &listed)?;
        cluster.continue_silence(plan.silence());
        return Ok(cluster);
    }
    Ok(cluster)
}

/// Checks the safety rules, the user's rights and, for a saved plan, the hosts. The cluster is not changed.
///
/// `while_planning` is the check of the hosts, if this command has made the plan. A saved plan has none.
pub(super) async fn check_before_first_step(
    plan: &Plan,
    while_planning: Option<HostCheck>,
    cluster: &impl Etcd,
    hosts: &mut impl HostOperations,
    notices: &mut impl Notices,
) -> Result<(ClusterCheck, HostCheck), Vec<Finding>> {
    let by_todays_rules = check_safe_now(plan)?;
    notices.warn(&by_todays_rules);
    check_is_alone(plan, cluster).await?;
    check_rights(plan, cluster).await?;
    let mut warnings = Vec::new();
    let checks = if let Some(checked) = while_planning {
        // The plan of a recovery leaves out the warnings about its hosts, so that a saved one is not tied to them.
        if plan.is_recovery() {
            warnings
                .extend(checked.findings.iter().filter(|it| !it.is_among(&plan.findings)).cloned());
        }
        (ClusterCheck::as_planned(plan), checked)
    } else {
        let warn = |warning| notices.warn(&[warning]);
        let cluster_check = Box::pin(cluster_name::check_saved(plan, cluster, warn)).await?;
        let checked = check_hosts_of_saved(plan, cluster, hosts).await;

        let checked = checked.map_err(|mut refusals| {
            check_hints_of_run(plan, &plan.base, &mut refusals);
            refusals
        })?;
        warnings.clone_from(&checked.findings);
        warnings.extend(judge_starts(plan, cluster, &checked).await?);
        (cluster_check, checked)
    };

    warnings
        .retain(|warning| !plan.findings.contains(warning) && !by_todays_rules.contains(warning));
    if plan.goal().has_backup {
        let reports = cluster.v2_keys(&plan.base).await;
        warnings.extend(v2::warning("the backup", &reports, Some(&plan.topology)));
    }

    notices.warn(&warnings);
    Ok(checks)
}

/// Checks the disks after a recovery is confirmed, and uploads the files for the restore. The time spent is subtracted
/// from the timeout in `options`. `surveyed` has the disks, if this command has made the plan from them.
pub(super) async fn prepare_recovery(
    plan: &Plan,
    surveyed: Option<DiskReading>,
    options: &mut RunOptions,
    cluster: &impl Etcd,
    hosts: &impl HostOperations,
    checked: &HostCheck,
    notices: &mut impl Notices,
) -> Result<DisksAtStart, Vec<Finding>> {
    if !plan.is_recovery() {
        return Ok(DisksAtStart::default());
    }

    let files = RestoreFiles::when(plan, |member| {
        checked
            .hosts
            .as_ref()
            .is_none_or(|hosts| hosts.unprepared.iter().any(|it| it.member == *member))
    });

    let deadline = Deadline::after(options.timeout, cluster);
    let disks = tokio::select! {
        biased;
        disks = check_disks_and_upload(plan, surveyed, cluster, hosts, checked, files, notices) => disks?,
        () = deadline.passed(cluster) => return Err(out_of_time().into()),
    };
    options.timeout = deadline.time_left(cluster);
    Ok(disks)
}

pub(super) async fn check_disks_and_upload(
    plan: &Plan,
    surveyed: Option<DiskReading>,
    cluster: &impl Etcd,
    hosts: &impl HostOperations,
    checked: &HostCheck,
    files: RestoreFiles,
    notices: &mut impl Notices,
) -> Result<DisksAtStart, Vec<Finding>> {
    // A lost host may have come back since the survey. One that is still off costs no second wait.
    let (remains, traces) = tokio::join!(
        Box::pin(current_disks(surveyed, &plan.topology, cluster, hosts)),
        Box::pin(lost_members::search(plan, BTreeMap::new(), cluster, hosts))
    );

    let what = "whether the data has changed since this plan was made";
    let lost: Vec<_> = plan
        .confirm_lost
        .iter()
        .filter(|name| remains.hosts.unreachable.contains(*name))
        .cloned()
        .collect();
    notices.warn(remains.unchecked(&plan.topology, &lost, what).as_slice());

    let mut crashing = remains.hosts.crashing.clone();
    crashing.retain(|name| revives(plan, name));
    let mut disks = remains.disks();
    for name in &crashing {
        // Its log grows whenever it is up, like that of a running member.
        if let Some(Some(disk)) = disks.get_mut(name) {
            disk.state = DiskState::Runs;
        }
    }
    check_disks(plan, disks)?;
    permit(Box::pin(lost_members::refusals(plan, &traces, cluster)).await)?;

    let found = || remains.inspections.values().flatten();
    let last_index = found().map(|it| it.disk.log.last).max();
    let has_no_alarm = last_index.is_some()
        && !plan.awaits_backup(&plan.base)
        && found().all(|it| it.database.db_size.is_some() && !it.database.has_alarm);
    let down = remains.down().chain(crashing.iter().cloned()).collect();
    let disks = DisksAtStart { down, crashing, last_index, has_no_alarm };

    let mut recording = Recording::from(plan.base.clone());
    add_disks(&mut recording.evidence.remains, remains);
    recording.evidence.quotas_on_hosts.clone_from(&checked.quotas);
    notices.warn(&permit(plan.judge_remaining_steps(&recording))?);

    // Where disks cannot be read, only the restored cluster shows that the backup is no longer needed.
    if files == RestoreFiles::Provide
        && let Some(restore) = Job::restore(plan).map(|job| checked.approve(job))
        && let Err(lacking) =
            hosts.prepare_restore(plan, &restore, &mut |line| notices.say(line)).await
        && !cluster.look().await.is_ok_and(|live| Some(live.cluster_id) == plan.new_cluster())
    {
        return Err(lacking.into());
    }
    Ok(disks)
}

/// Checks the hosts of the steps that are left of a saved plan.
async fn check_hosts_of_saved(
    plan: &Plan,
    cluster: &impl Etcd,
    hosts: &mut impl HostOperations,
) -> Result<HostCheck, Vec<Finding>> {
    let driver = &plan.topology.driver;
    let may_be_begun = match plan.purpose() {
        PlanPurpose::Change | PlanPurpose::Upkeep => {
            driver.capabilities().probes_hosts || driver.has_check()
        }
        PlanPurpose::Bootstrap => true,
        PlanPurpose::Recovery
        | PlanPurpose::RollBack
        | PlanPurpose::Renewal
        | PlanPurpose::Destroy => false,
    };

    // If the cluster does not answer, the run reports that.
    let now = if may_be_begun { look_past_silence(cluster).await.ok() } else { None };
    let mut left = now.as_ref().map_or_else(|| plan.clone(), |now| plan.rest(now));
    if plan.reboots_hosts()
        && let Some(now) = now
    {
        let earlier = last_apply::read(cluster, &now).await.into_evidence(&now);
        left = left.without_begun_reboots(&earlier.reboots());
    }

    let checked = Box::pin(check_hosts(&left, hosts)).await;
    // Nobody should repair a host for a plan that a later apply has outdated.
    if checked.is_refused()
        && matches!(plan.purpose(), PlanPurpose::Change | PlanPurpose::Upkeep)
        && let Ok(now) = cluster.look().await
        && let Some(outdated) = apply_since(&now, &plan.base, &plan.plan_id)
    {
        return Err(outdated.into());
    }
    checked.verdict().map(|_| checked)
}

/// Refuses to destroy a cluster while another one answers at its endpoints: the operator may mean that one.
async fn check_is_alone(plan: &Plan, cluster: &impl Etcd) -> Result<(), Finding> {
    if plan.purpose() == PlanPurpose::Destroy
        && let Ok(live) = cluster.look().await
        && let Some(other) = live.another_cluster()
    {
        return Err(Finding {
            details: other.details,
            ..Code::DestroyTargetUnverified.refusal("another cluster answers too")
        }
        .help(Hint::correct_endpoints()));
    }
    Ok(())
}

/// Refuses a user whom etcd would refuse at some step, perhaps after a member has stopped.
async fn check_rights(plan: &Plan, cluster: &impl Etcd) -> Result<(), Finding> {
    if !plan.steps.iter().any(|step| plan.needs_root(step)) {
        return Ok(());
    }

    let Some(denial) = cluster.denies_root().await else { return Ok(()) };
    let left = match cluster.look().await {
        Ok(now) => plan.rest(&now),
        Err(_) => plan.clone(),
    };
    let Some(Step { action, .. }) = left.steps.iter().find(|step| plan.needs_root(step)) else {
        return Ok(());
    };
    Err(Code::PermissionDenied
        .refusal(format!("etcd would refuse a step to this user: {}", action.doing()))
        .detail(denial)
        .help(StockHint::LogInAsRoot))
}

/// Judges the steps that are left, now that the hosts' quotas are known. Since a plan was saved, its certificates may
/// have expired, and its database may have grown. A recovery is judged once its disks are read again.
pub(super) async fn judge_starts(
    plan: &Plan,
    cluster: &impl Etcd,
    checked: &HostCheck,
) -> Result<Vec<Finding>, Vec<Finding>> {
    let mut evidence = Evidence { quotas_on_hosts: checked.quotas.clone(), ..Evidence::default() };
    if plan.purpose() != PlanPurpose::Change || !plan.has_step(Op::starts) {
        return Ok(Vec::new());
    }

    // If the cluster does not answer, or the plan is stale, the run reports that.
    let Ok(live) = cluster.look().await else { return Ok(Vec::new()) };
    let is_stale = live.cluster_id != plan.base.cluster_id
        || apply_since(&live, &plan.base, &plan.plan_id).is_some();
    if is_stale {
        return Ok(Vec::new());
    }

    let starts_again = |step: &Step| step.op().starts() && step.member_id.is_some();
    if plan.base.has_tls_peers() && plan.steps.iter().any(starts_again) {
        evidence.certificates = cluster.fresh_certificates(&live, &plan.topology).await;
    }
    permit(plan.judge_remaining_steps(&Recording { live, evidence }))
}
