//! Ends an apply that has nothing to perform. It may still have records to update.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::apply::ending::is_healthy;
use crate::apply::expected_change_id::was_reviewed_without_hosts;
use crate::backend::keys::deferred::{self, DeferredWrites};
use crate::backend::keys::last_apply::{self, ApplyStateToRecord};
use crate::backend::{Etcd, HostOperations, Lease as _, WriteError};
use crate::base::exit_code::Exit;
use crate::base::finding::{Code, Finding};
use crate::base::text::Text;
use crate::cluster::observation::Observation;
use crate::etcd::LockAttempt;
use crate::etcd::lock::key_unavailable;
use crate::evidence::hosts::MemberSites;
use crate::evidence::intent::LAST_APPLY_KEY;
use crate::evidence::settings_record::SettingsBase;
use crate::plan::caveats::Caveat;
use crate::plan::document::PlanDocument;
use crate::plan::host_settings::reverts::cleanup_jobs;
use crate::plan::outline::outline;
use crate::plan::progress::done::earlier_restarts::ProcessComparison;
use crate::plan::request::PlanTask;
use crate::safety::unfinished_apply;

/// Ends an apply that needs no run and returns its exit code, or returns `None` if a run is needed.
///
/// `task` is the requested task, for a plan made from a topology file. `expected` is the id of `--expect`.
/// `agrees_to_drop` asks the operator whether to abandon an earlier apply's work.
pub async fn end_without_run(
    plan: &PlanDocument,
    task: Option<&PlanTask>,
    expected: Option<&str>,
    cluster: &Arc<impl Etcd>,
    hosts: &impl HostOperations,
    agrees_to_drop: impl FnOnce() -> bool,
    say: &mut impl FnMut(Text),
) -> Option<Exit> {
    if !plan.applyable {
        return Some(Exit::after(&plan.findings));
    }
    if plan.needs_run() {
        return None;
    }
    if !is_healthy(plan, &plan.base) {
        return Some(Exit::Refused);
    }

    if matches!(task, Some(PlanTask::Change(_)))
        && let Some(rejection) = Box::pin(find_rejected_write(&plan.base, &**cluster)).await
    {
        say(rejection);
        return Some(Exit::Refused);
    }
    if let Some(id) = expected
        && id != plan.scope().id()
        && !was_reviewed_without_hosts(plan, id, &**cluster).await
    {
        say("This run did not make the expected change: an earlier run may have made it, or the file may no longer ask for it.".into());
    }

    // Unfinished upkeep must not hold a pipeline up.
    let is_manual_change = expected.is_none() && matches!(task, Some(PlanTask::Change(_)));
    let leaves_work = plan.has(Caveat::LeavesEarlierWork)
        || (is_manual_change && has_upkeep_left(&plan.base, &**cluster).await);
    let keeps_record = leaves_work && !agrees_to_drop();
    if keeps_record {
        say("The earlier apply still counts as unfinished, because it left work pending.".into());
    }

    let supersedes = supersedes_unfinished_apply(plan, task, &**cluster).await;
    let has_found_settings = plan.settings_base().is_some_and(SettingsBase::has_updates)
        || (matches!(task, Some(PlanTask::Change(_)))
            && Box::pin(has_found_kubespray(plan, &**cluster)).await);
    let has_new_name = matches!(task, Some(PlanTask::Change(_)) | None)
        && Box::pin(has_unrecorded_name(plan, &**cluster)).await;
    let update = if !keeps_record && (supersedes || has_found_settings) {
        Some(ApplyRecordUpdate::FinishedApply)
    } else {
        (has_found_settings || has_new_name).then_some(ApplyRecordUpdate::SettingsAndName)
    };

    if update.is_none() && DeferredWrites::load(&**cluster, &plan.base).keys().next().is_none() {
        return Some(Exit::Done);
    }

    if let Err(why) = update_records(plan, update, cluster, hosts).await {
        let result = match (supersedes && !keeps_record, has_found_settings) {
            (true, true) => {
                "The earlier apply still counts as unfinished, and the settings were not recorded"
            }
            (true, false) => "The earlier apply still counts as unfinished",
            (false, true) => "The settings were not recorded",
            (false, false) if has_new_name => "The cluster's name was not recorded",
            (false, false) => "The cluster did not record the updates queued on this machine",
        };
        say(format!("{result}: {}", why.message.as_str()).into());
    } else if has_new_name {
        say(format!("Recorded the cluster's name, `{}`.", plan.topology.cluster.name).into());
    }
    Some(Exit::Done)
}

/// Whether the hosts show that kubespray manages them, and the cluster has not recorded that yet.
async fn has_found_kubespray(plan: &PlanDocument, cluster: &impl Etcd) -> bool {
    plan.sites().and_then(MemberSites::are_managed_by_kubespray) == Some(true)
        && last_apply::settings(cluster, &plan.base)
            .await
            .is_ok_and(|it| !it.is_managed_by_kubespray)
}

/// Whether the plan gives the cluster its first name or a new one. A record that cannot be read is left alone.
async fn has_unrecorded_name(plan: &PlanDocument, cluster: &impl Etcd) -> bool {
    let Ok(mut record) = last_apply::settings(cluster, &plan.base).await else { return false };
    let recorded = record.cluster_name.clone();
    plan.record_name(&mut record);
    record.cluster_name != recorded
}

/// Whether an unfinished compaction or defragmentation has steps left.
async fn has_upkeep_left(live: &Observation, cluster: &impl Etcd) -> bool {
    let intent = last_apply::intent(cluster, live).await.unwrap_or_default();
    intent.is_some_and(|intent| {
        intent.is_upkeep() && !intent.remaining(live, &ProcessComparison::default()).is_empty()
    })
}

/// Repeats the write check on the voters with an unfinished change, and describes the first rejection. If that check
/// failed after the last step, the retry has no steps that would repeat it.
async fn find_rejected_write(live: &Observation, cluster: &impl Etcd) -> Option<Text> {
    let change = last_apply::change(cluster, live).await.ok()??;
    for member in live.voters().filter(|member| change.unfinished_start(member).is_some()) {
        if let Some(endpoint) = &member.endpoint
            && let Err(WriteError::Rejected(why)) =
                cluster.rewrite_key_through(endpoint, LAST_APPLY_KEY).await
        {
            let code = Code::MemberRejectsWrites.as_str();
            return Some(format!("But {member} still rejects writes: {why}  [{code}]").into());
        }
    }
    None
}

/// Whether this empty apply ends an earlier, unfinished one. Upkeep ends only earlier upkeep, because it says nothing
/// about an unfinished change of members.
async fn supersedes_unfinished_apply(
    plan: &PlanDocument,
    task: Option<&PlanTask>,
    cluster: &impl Etcd,
) -> bool {
    match task {
        Some(PlanTask::Change(_)) => {
            unfinished_apply(&plan.base).is_some()
                || matches!(last_apply::intent(cluster, &plan.base).await, Ok(Some(_)))
                || matches!(last_apply::change(cluster, &plan.base).await, Ok(Some(last)) if !last.finished)
        }
        Some(PlanTask::Upkeep(_)) => {
            matches!(last_apply::intent(cluster, &plan.base).await, Ok(Some(intent)) if intent.is_upkeep())
        }
        Some(PlanTask::Destroy | PlanTask::Recover { .. }) | None => false,
    }
}

/// The update that an apply without steps makes to the record of the last apply.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ApplyRecordUpdate {
    /// Only the settings that were found on the hosts, and the cluster's name. The earlier apply stays as it is.
    SettingsAndName,
    /// A complete record that names this apply as the last, finished one.
    FinishedApply,
}

/// Takes the lock, and writes the `update` and the records that are queued on this machine.
async fn update_records(
    plan: &PlanDocument,
    update: Option<ApplyRecordUpdate>,
    cluster: &Arc<impl Etcd>,
    hosts: &impl HostOperations,
) -> Result<(), Finding> {
    let lock = match cluster.try_lock().await? {
        LockAttempt::Taken(lock) => lock,
        LockAttempt::Held(why) | LockAttempt::BlockedByAlarm(why) => return Err(why),
    };

    let written = match update {
        Some(update) => Box::pin(write_unless_stale(plan, update, &**cluster, hosts)).await,
        None => Ok(()),
    };

    let flushed = deferred::flush(&**cluster, &plan.base).await.map_err(key_unavailable);
    lock.release().await;
    written.and(flushed)
}

async fn write_unless_stale(
    plan: &PlanDocument,
    update: ApplyRecordUpdate,
    cluster: &impl Etcd,
    hosts: &impl HostOperations,
) -> Result<(), Finding> {
    let now = cluster.look().await.ok();
    let is_current = |now: &Observation| {
        now.cluster_id == plan.base.cluster_id && now.last_apply == plan.base.last_apply
    };
    let Some(now) = now.filter(is_current) else {
        return Err(Code::StalePlan.refusal("the cluster has changed since this plan was made"));
    };

    for job in cleanup_jobs(plan) {
        hosts.forget_obsolete_originals(&job).await?;
    }

    let mut settings = last_apply::settings(cluster, &now).await.unwrap_or_default();
    plan.update_record(&mut settings);
    plan.record_name(&mut settings);
    if update == ApplyRecordUpdate::SettingsAndName {
        // The unfinished record may itself still wait on this machine.
        deferred::flush(cluster, &now).await.map_err(key_unavailable)?;
        return last_apply::write_settings(cluster, &now, &settings).await.map_err(key_unavailable);
    }

    let earlier = last_apply::change(cluster, &now).await.unwrap_or_default();
    last_apply::write(
        cluster,
        &cluster.holder(),
        &plan.plan_id,
        &plan.base,
        ApplyStateToRecord::Finished(Some(outline(plan))),
        &settings,
        plan.last_change(earlier.as_ref(), &BTreeSet::new(), true),
    )
    .await
    .map(drop)
}
