//! Ends an apply that has nothing to perform. It may still have records to update.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crate::apply::ending::is_healthy;
use crate::apply::expected_change_id::was_reviewed_without_hosts;
use crate::apply::session::SessionFlags;
use crate::apply::session::provisions::store_lone_records;
use crate::base::exit_code::Exit;
use crate::base::finding::{Code, Finding};
use crate::base::text::Text;
use crate::live::backend::records::deferred::{self, DeferredWrites};
use crate::live::backend::records::last_apply;
use crate::live::backend::{Etcd, HostOperations, Lease as _, WriteError};
use crate::live::etcd::LockAttempt;
use crate::live::etcd::lock::key_unavailable;
use crate::model::cluster::observation::Observation;
use crate::model::evidence::hosts::MemberSites;
use crate::model::evidence::settings_record::SettingsBase;
use crate::model::record::Record;
use crate::model::record::earlier_restarts::ProcessComparison;
use crate::model::record::intent::LAST_APPLY_KEY;
use crate::model::record::last_change::CiRun;
use crate::plan::Plan;
use crate::plan::caveats::Caveat;
use crate::plan::outline::outline;
use crate::planner::drift::reverts::cleanup_jobs;
use crate::planner::likely_mistakes::cluster_name::put_name_into;
use crate::planner::request::PlanTask;

const LOCK_RETRY: Duration = Duration::from_millis(500);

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

    let is_change = matches!(task, Some(PlanTask::Change(_)));
    let record = &match Box::pin(record_if_healthy(plan, is_change, flags, &**cluster)).await {
        Ok(record) => record,
        Err(why) => {
            why.into_iter().for_each(say);
            return Some(Exit::Refused);
        }
    };
    let unfinished = record.unfinished(&plan.base);

    let mut named = record.settings.clone();
    put_name_into(plan, &mut named);
    let has_new_name = (is_change || task.is_none())
        && record.unread.is_none()
        && named.cluster_name != record.settings.cluster_name;
    let old_name = record.settings.cluster_name.as_deref().filter(|_| has_new_name);
    let not_renamed = |from: &str| format!("The cluster keeps its name, `{from}`.").into();

    let expected = flags.expected_id.as_deref();
    if let Some(id) = expected
        && id != plan.scope().id()
        && plan.requires().continues.iter().flat_map(|it| &it.scopes).all(|it| it.id() != id)
        && !was_reviewed_without_hosts(plan, id, &**cluster).await
    {
        say("This run did not make the expected change: an earlier run may have made it, or the \
            file may no longer ask for it."
            .into());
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
    let upkeep = unfinished.filter(|intent| intent.is_upkeep());
    let has_upkeep_left = upkeep
        .is_some_and(|it| !it.remaining(&plan.base, &ProcessComparison::default()).is_empty());
    let leaves_work =
        plan.has(Caveat::LeavesEarlierWork) || (is_change && expected.is_none() && has_upkeep_left);
    let keeps_record = leaves_work && !agrees(Consent::DropEarlierWork);
    if keeps_record {
        say("The earlier apply still counts as unfinished, because it left work pending.".into());
    }

    // Upkeep ends only earlier upkeep, because it says nothing about an unfinished change of members.
    let supersedes = match task {
        Some(PlanTask::Change(_)) => {
            record.intent.is_some()
                || record.apply.iter().any(|last| !last.finished)
                || record.change.iter().any(|last| !last.finished)
        }
        Some(PlanTask::Upkeep(_)) => upkeep.is_some(),
        Some(PlanTask::Destroy | PlanTask::Recover { .. }) | None => false,
    };
    let has_found_kubespray = plan.sites().and_then(MemberSites::are_managed_by_kubespray)
        == Some(true)
        && record.unread.is_none()
        && !record.settings.is_managed_by_kubespray;
    let has_found_settings = plan.settings_base().is_some_and(SettingsBase::has_updates)
        || (is_change && has_found_kubespray);
    let update = if !keeps_record && (supersedes || has_found_settings) {
        Some(ApplyRecordUpdate::FinishedApply)
    } else {
        (has_found_settings || has_new_name).then_some(ApplyRecordUpdate::SettingsAndName)
    };

    if update.is_none() && DeferredWrites::load(&**cluster, &plan.base).keys().next().is_none() {
        return Some(done);
    }

    if let Err(why) = update_records(plan, update, old_name, flags, cluster, hosts).await {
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

/// Reads the record, unless the cluster is not healthy. The error says why, if the plan does not.
async fn record_if_healthy(
    plan: &Plan,
    is_change: bool,
    flags: &SessionFlags,
    cluster: &impl Etcd,
) -> Result<Record, Option<Text>> {
    let record =
        last_apply::read_with_intent(cluster, &plan.base).await.map_err(|it| it.message)?;

    let live = &plan.base;
    if !is_healthy(plan, record.unfinished(live).filter(|it| flags.shares_success_of(it)), live) {
        return Err(None);
    }
    if is_change && let Some(rejection) = find_rejected_write(&record, live, cluster).await {
        return Err(Some(rejection));
    }
    Ok(record)
}

/// Repeats the write check on the voters with an unfinished change, and describes the first rejection. If that check
/// failed after the last step, the retry has no steps that would repeat it.
async fn find_rejected_write(
    record: &Record,
    live: &Observation,
    cluster: &impl Etcd,
) -> Option<Text> {
    let change = record.change.as_ref()?;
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
    flags: &SessionFlags,
    cluster: &Arc<impl Etcd>,
    hosts: &impl HostOperations,
) -> Result<(), Finding> {
    // A run that was killed after its last step holds the lock until that expires.
    let (ci, until) = (flags.ci.clone(), cluster.now() + flags.lock_timeout.unwrap_or_default());
    let lock = loop {
        match cluster.try_lock().await? {
            LockAttempt::Taken(lock) => break Some(lock),
            LockAttempt::BlockedByAlarm(_) if plan.continues() => break None,
            LockAttempt::Held(_) if cluster.now() < until => cluster.sleep(LOCK_RETRY).await,
            LockAttempt::Held(why) | LockAttempt::BlockedByAlarm(why) => return Err(why),
        }
    };

    let written = match update {
        Some(update) => {
            Box::pin(write_unless_stale(plan, update, old_name, ci, &**cluster, hosts)).await
        }
        None => Ok(()),
    };

    let Some(lock) = lock else { return written };
    let flushed = deferred::flush(&**cluster, &plan.base).await.map_err(key_unavailable);
    lock.release().await;
    written.and(flushed)
}

async fn write_unless_stale(
    plan: &Plan,
    update: ApplyRecordUpdate,
    old_name: Option<&str>,
    ci: Option<CiRun>,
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

    let Record { mut settings, change, unread, .. } = last_apply::read(cluster, &now).await;
    if let Some(refusal) = unread.and_then(|unread| unread.refusal()) {
        return Err(refusal);
    }
    let recorded = settings.cluster_name.clone();
    plan.update_record(&mut settings);
    put_name_into(plan, &mut settings);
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
        return last_apply::update(cluster, &now, |it| it.settings = settings).await.map(drop);
    }

    let change = plan.last_change(change.as_ref(), &BTreeSet::new(), true);
    let apply = last_apply::of_apply(cluster, &plan.plan_id, &plan.base, ci, Some(outline(plan)));
    last_apply::write(cluster, &plan.base, Record { change, settings, ..apply }).await.map(drop)
}
