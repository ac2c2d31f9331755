//! Ends an apply that has nothing to perform. It may still have records to update.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::apply::ending::is_healthy;
use crate::apply::expected_change_id::was_reviewed_without_hosts;
use crate::apply::session::SessionFlags;
use crate::apply::session::provisions::store_lone_records;
use crate::base::exit_code::Exit;
use crate::base::finding::{Code, Finding};
use crate::base::text::Text;
use crate::live::backend::records::deferred::{self, DeferredWrites};
use crate::live::backend::records::last_apply::{self, ApplyAuthor, ApplyStateToRecord};
use crate::live::backend::{Etcd, HostOperations, Lease as _, WriteError};
use crate::live::etcd::LockAttempt;
use crate::live::etcd::lock::key_unavailable;
use crate::model::cluster::observation::Observation;
use crate::model::evidence::hosts::MemberSites;
use crate::model::evidence::settings_record::SettingsBase;
use crate::model::record::intent::LAST_APPLY_KEY;
use crate::plan::Plan;
use crate::plan::caveats::Caveat;
use crate::plan::outline::outline;
use crate::plan::step_safety::unfinished_apply;
use crate::planner::drift::reverts::cleanup_jobs;
use crate::planner::progress::done::earlier_restarts::ProcessComparison;
use crate::planner::request::PlanTask;

/// What an apply without steps does only if the operator agrees.
#[derive(Clone, Copy, Debug)]
pub enum Consent<'a> {
    /// Abandon the work that an earlier apply has left.
    DropEarlierWork,
    /// Replace the cluster's recorded name, which protects it from a copied file.
    Rename {
        /// The recorded name.
        from: &'a str,
    },
}

/// Ends an apply that needs no run and returns its exit code, or returns `None` if a run is needed.
///
/// `task` is the requested task, for a plan made from a topology file. `agrees` asks the operator.
pub(super) async fn end_without_run(
    plan: &Plan,
    task: Option<&PlanTask>,
    flags: &SessionFlags,
    cluster: &Arc<impl Etcd>,
    hosts: &impl HostOperations,
    agrees: impl Fn(Consent<'_>) -> bool,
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

    let new_name = match task {
        Some(PlanTask::Change(_)) | None => Box::pin(name_to_record(plan, &**cluster)).await,
        Some(_) => None,
    };
    let old_name = new_name.as_ref().and_then(|it| it.replaces.as_deref());
    let not_renamed = |from: &str| format!("The cluster keeps its name, `{from}`.").into();

    let expected = flags.expected_id.as_deref();
    if let Some(id) = expected
        && id != plan.scope().id()
        && !was_reviewed_without_hosts(plan, id, &**cluster).await
    {
        say("This run did not make the expected change: an earlier run may have made it, or the file may no longer ask for it.".into());
        if let Some(from) = old_name {
            say(not_renamed(from));
            return Some(Exit::Done);
        }
    }
    if let Some(from) = old_name.filter(|from| !agrees(Consent::Rename { from })) {
        say(not_renamed(from));
        return Some(Exit::Refused);
    }

    if let Some(section) = &plan.hosts
        && let Err(line) = Box::pin(store_lone_records(section, hosts)).await
    {
        say(line);
    }
    let is_renewal_left = plan.requires().renews_by_age
        && plan.findings.iter().any(|finding| finding.is(Code::RenewalLeftOut));
    let done = if is_renewal_left { Exit::Partial } else { Exit::Done };

    // Unfinished upkeep must not hold a pipeline up.
    let is_manual_change = expected.is_none() && matches!(task, Some(PlanTask::Change(_)));
    let leaves_work = plan.has(Caveat::LeavesEarlierWork)
        || (is_manual_change && has_upkeep_left(&plan.base, &**cluster).await);
    let keeps_record = leaves_work && !agrees(Consent::DropEarlierWork);
    if keeps_record {
        say("The earlier apply still counts as unfinished, because it left work pending.".into());
    }

    let supersedes = supersedes_unfinished_apply(plan, task, &**cluster).await;
    let has_found_settings = plan.settings_base().is_some_and(SettingsBase::has_updates)
        || (matches!(task, Some(PlanTask::Change(_)))
            && Box::pin(has_found_kubespray(plan, &**cluster)).await);
    let has_new_name = new_name.is_some();
    let update = if !keeps_record && (supersedes || has_found_settings) {
        Some(ApplyRecordUpdate::FinishedApply)
    } else {
        (has_found_settings || has_new_name).then_some(ApplyRecordUpdate::SettingsAndName)
    };

    if update.is_none() && DeferredWrites::load(&**cluster, &plan.base).keys().next().is_none() {
        return Some(done);
    }

    let author = ApplyAuthor { by: cluster.holder(), ci: flags.ci.clone() };
    if let Err(why) = update_records(plan, update, old_name, author, cluster, hosts).await {
        let omissions = [
            (supersedes && !keeps_record, "The earlier apply still counts as unfinished"),
            (has_found_settings, "The settings were not recorded"),
            (has_new_name, "The cluster's name was not recorded"),
        ];
        let mut omissions: Vec<_> = omissions.iter().filter(|it| it.0).map(|it| it.1).collect();
        if omissions.is_empty() {
            omissions.push("The cluster did not record the updates queued on this machine");
        }
        say(format!("{}: {}", omissions.join(". "), why.message.as_str()).into());
        if old_name.is_some() || why.is(Code::ClusterNameMismatch) {
            return Some(Exit::Refused);
        }
    } else if has_new_name {
        say(format!("Recorded the cluster's name, `{}`.", plan.topology.cluster.name).into());
    }
    Some(done)
}

/// Whether the hosts show that kubespray manages them, and the cluster has not recorded that yet.
async fn has_found_kubespray(plan: &Plan, cluster: &impl Etcd) -> bool {
    plan.sites().and_then(MemberSites::are_managed_by_kubespray) == Some(true)
        && last_apply::settings(cluster, &plan.base)
            .await
            .is_ok_and(|it| !it.is_managed_by_kubespray)
}

/// A name that the cluster's record lacks.
struct NewName {
    /// `None` if it is the first one.
    replaces: Option<String>,
}

/// Returns `None` if the plan leaves the recorded name as it is. A record that cannot be read is left alone.
async fn name_to_record(plan: &Plan, cluster: &impl Etcd) -> Option<NewName> {
    let mut record = last_apply::settings(cluster, &plan.base).await.ok()?;
    let replaces = record.cluster_name.clone();
    plan.record_name(&mut record);
    (record.cluster_name != replaces).then_some(NewName { replaces })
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
    plan: &Plan,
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

/// Takes the lock, and writes the `update` and the records that are queued on this machine. `old_name` is the
/// name that the operator agreed to replace.
async fn update_records(
    plan: &Plan,
    update: Option<ApplyRecordUpdate>,
    old_name: Option<&str>,
    author: ApplyAuthor,
    cluster: &Arc<impl Etcd>,
    hosts: &impl HostOperations,
) -> Result<(), Finding> {
    let lock = match cluster.try_lock().await? {
        LockAttempt::Taken(lock) => lock,
        LockAttempt::Held(why) | LockAttempt::BlockedByAlarm(why) => return Err(why),
    };

    let written = match update {
        Some(update) => {
            Box::pin(write_unless_stale(plan, update, old_name, author, &**cluster, hosts)).await
        }
        None => Ok(()),
    };

    let flushed = deferred::flush(&**cluster, &plan.base).await.map_err(key_unavailable);
    lock.release().await;
    written.and(flushed)
}

async fn write_unless_stale(
    plan: &Plan,
    update: ApplyRecordUpdate,
    old_name: Option<&str>,
    author: ApplyAuthor,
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

    let mut settings = last_apply::settings(cluster, &now).await.unwrap_or_default();
    let recorded = settings.cluster_name.clone();
    plan.update_record(&mut settings);
    plan.record_name(&mut settings);
    if let Some(name) = recorded.as_deref()
        && recorded != settings.cluster_name
        && Some(name) != old_name
    {
        let message = format!("another apply has just named the cluster `{name}`");
        return Err(Code::ClusterNameMismatch.refusal(message));
    }

    for job in cleanup_jobs(plan) {
        hosts.forget_obsolete_originals(&job).await?;
    }
    if update == ApplyRecordUpdate::SettingsAndName {
        // The unfinished record may itself still wait on this machine.
        deferred::flush(cluster, &now).await.map_err(key_unavailable)?;
        return last_apply::write_settings(cluster, &now, &settings).await.map_err(key_unavailable);
    }

    let earlier = last_apply::change(cluster, &now).await.unwrap_or_default();
    last_apply::write(
        cluster,
        author,
        &plan.plan_id,
        &plan.base,
        ApplyStateToRecord::Finished(Some(outline(plan))),
        &settings,
        plan.last_change(earlier.as_ref(), &BTreeSet::new(), true),
    )
    .await
    .map(drop)
}
