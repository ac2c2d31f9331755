//! The permanent key that records the last apply, its intent until it has finished, the members' settings and the
//! cluster's name.

mod settings;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::base::finding::{Code, Finding};
use crate::base::help::HintTask;
use crate::base::json;
use crate::live::backend::records::deferred::{self, DeferredWrites};
use crate::live::backend::{Etcd, Keys};
use crate::live::etcd::key_unavailable;
use crate::model::cluster::member::MemberId;
use crate::model::cluster::observation::{LastApply, Observation};
use crate::model::cluster::op::Op;
use crate::model::evidence::settings_record::SettingsRecord;
use crate::model::record::intent::{Intent, LAST_APPLY_KEY};
use crate::model::record::last_change::{ApplyOutcome, CiRun, LastChange, RecordedFailure};
use crate::model::record::reboots::Reboots;

use settings::{LastApplySettings, forget_noted_starts, settings_to_store};

pub(crate) use settings::{
    cluster_name_in, has_noted_starts, note_start, settings, write_settings,
};

/// The value of the last-apply key. All parts share one value. An earlier release therefore drops those that it does
/// not know with its first write, and never leaves a stale one.
#[derive(Serialize)]
struct LastApplyValue<'a> {
    #[serde(flatten)]
    apply: LastApply,
    #[serde(skip_serializing_if = "Option::is_none")]
    intent: Option<&'a Intent>,
    #[serde(skip_serializing_if = "Option::is_none")]
    settings: Option<LastApplySettings>,
    #[serde(skip_serializing_if = "Option::is_none")]
    change: Option<LastChange>,
    #[serde(rename = "clusterName", skip_serializing_if = "Option::is_none")]
    cluster_name: Option<&'a str>,
    /// Whether `settings` also has the lists of listeners that equal the default.
    #[serde(rename = "hasListedDefaults")]
    has_listed_defaults: bool,
    #[serde(flatten)]
    outcome: ApplyOutcome,
}

/// The `intent` field of the record. Each field is parsed separately, so an unknown format in one does not hide the
/// others.
#[derive(Deserialize)]
struct IntentPart {
    intent: Option<Intent>,
}

#[derive(Deserialize)]
struct ChangePart {
    change: Option<LastChange>,
}

/// The state to record for an apply: begun, with its intent, or finished.
#[derive(Debug)]
pub(crate) enum ApplyStateToRecord<'a> {
    Begun(Option<&'a Intent>),
    /// The apply has finished. Holds the outline of its plan.
    Finished(Option<String>),
}

/// Who ran an apply.
pub(crate) struct ApplyAuthor {
    /// The person and the machine, from [`Etcd::holder`].
    pub by: String,
    pub ci: Option<CiRun>,
}

/// Where a record has been written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecordDestination {
    InCluster,
    /// An alarm blocks writes, so the record waits on this machine.
    Deferred,
}

/// Replaces the record of the last apply. If an alarm blocks the write, a record without reboots is deferred on this
/// machine.
pub(crate) async fn write(
    etcd: &impl Etcd,
    ApplyAuthor { by, ci }: ApplyAuthor,
    plan_id: &str,
    observation: &Observation,
    state: ApplyStateToRecord<'_>,
    settings: &SettingsRecord,
    change: Option<LastChange>,
) -> Result<RecordDestination, Finding> {
    let (finished, intent, summary) = match state {
        ApplyStateToRecord::Begun(intent) => (false, intent, None),
        ApplyStateToRecord::Finished(outline) => (true, None, outline.map(Into::into)),
    };
    let outcome = ApplyOutcome { finished_at: finished.then(|| etcd.date().into()), summary, ci };
    let raft_index = observation.raft_index.unwrap_or_default();
    let apply = LastApply { plan_id: plan_id.into(), by: by.into(), raft_index, finished };
    let cluster_name = settings.cluster_name.as_deref();
    let has_listed_defaults = !settings.lacks_listed_defaults;
    let settings = settings_to_store(settings, observation);

    // Serializing strings and numbers cannot fail.
    let record = serde_json::to_string(&LastApplyValue {
        apply,
        intent,
        settings,
        change,
        cluster_name,
        has_listed_defaults,
        outcome,
    })
    .unwrap_or_default();

    let Err(failure) = etcd.write_key(LAST_APPLY_KEY, &record).await.map_err(key_unavailable)
    else {
        deferred::remove(etcd, observation, LAST_APPLY_KEY);
        forget_noted_starts(etcd, observation);
        return Ok(RecordDestination::InCluster);
    };

    // A reboot must not be repeated from any machine, so only the cluster's own record will do.
    let has_reboots = intent.is_some_and(|intent| !intent.reboots.0.is_empty());
    if failure.is(Code::AlarmBlocksWrite)
        && !has_reboots
        && let Ok(present) = in_cluster(etcd, observation).await
    {
        deferred::add(etcd, observation, LAST_APPLY_KEY, record, present.as_deref())?;
        forget_noted_starts(etcd, observation);
        return Ok(RecordDestination::Deferred);
    }

    Err(failure)
}

/// Sets an observation's last apply to the one deferred on this machine, unless the cluster is known to have a newer
/// record.
pub(crate) async fn with_deferred(etcd: &impl Etcd, mut observation: Observation) -> Observation {
    let deferred = DeferredWrites::load(etcd, &observation);
    let Some(waiting) = deferred.last_value(LAST_APPLY_KEY) else { return observation };
    let Ok(waiting) = json::read::<LastApply>(waiting) else { return observation };

    let counts = match in_cluster(etcd, &observation).await {
        Ok(present) => deferred.value(LAST_APPLY_KEY, present.as_deref()).is_some(),
        Err(_) => observation.last_apply.iter().all(|last| last.raft_index < waiting.raft_index),
    };
    if counts {
        observation.last_apply = Some(waiting);
    }
    observation
}

/// Reads the newest record of the last apply, from the cluster or from this machine's deferred writes. The error is
/// etcd's message.
async fn read(etcd: &impl Etcd, observation: &Observation) -> Result<Option<Vec<u8>>, String> {
    let present = in_cluster(etcd, observation).await?;
    Ok(DeferredWrites::load(etcd, observation)
        .value(LAST_APPLY_KEY, present.as_deref())
        .map(Vec::from)
        .or(present))
}

/// Reads the record of the last apply from the cluster, ignoring deferred writes.
async fn in_cluster(
    etcd: &impl Etcd,
    observation: &Observation,
) -> Result<Option<Vec<u8>>, String> {
    let mut found =
        etcd.read_keys(Keys::One(LAST_APPLY_KEY), observation.standing().has_quorum()).await?;
    Ok(found.remove(LAST_APPLY_KEY))
}

/// Returns the intent of the unfinished apply that an observation has found. An intent in an unknown format is ignored.
pub(crate) async fn intent(
    etcd: &impl Etcd,
    observation: &Observation,
) -> Result<Option<Intent>, Finding> {
    if observation.last_apply.as_ref().is_none_or(|last| last.finished) {
        return Ok(None);
    }

    match read_intent(etcd, observation).await {
        // The CORRUPT alarm also blocks reads, and must not block its own remedy.
        Err(_) if DeferredWrites::load(etcd, observation).last_value(LAST_APPLY_KEY).is_some() => {
            Ok(None)
        }
        intent => intent,
    }
}

/// Returns the intent of the unfinished apply, or of the unfinished restore that has created this cluster.
pub(crate) async fn intent_or_restore(
    etcd: &impl Etcd,
    observation: &Observation,
) -> Option<Intent> {
    observation.last_apply.as_ref().filter(|last| !last.finished)?;
    let intent =
        serde_json::from_slice::<IntentPart>(&read(etcd, observation).await.ok()??).ok()?.intent?;

    let creates_it =
        |op: &Op| matches!(op, Op::Restore { cluster, .. } if *cluster == observation.cluster_id);
    let is_own = intent.base.cluster_id == observation.cluster_id
        || intent.steps.iter().any(|step| creates_it(step.op()));
    is_own.then_some(intent)
}

/// Reads the reboots of an unfinished apply. The key is always read, because an observation lacks the record if it
/// asked a member that was just going down.
pub(crate) async fn reboots(
    etcd: &impl Etcd,
    observation: &Observation,
) -> Result<Reboots, Finding> {
    Ok(read_intent(etcd, observation).await?.map_or_default(|intent| intent.reboots))
}

async fn read_intent(
    etcd: &impl Etcd,
    observation: &Observation,
) -> Result<Option<Intent>, Finding> {
    let found = read(etcd, observation).await.map_err(|message| {
        Code::LastApplyUnreadable
            .not_yet("cannot read the record of the unfinished apply")
            .detail(message)
            .help(HintTask::Repeat.say("run the same command again"))
    })?;

    let record = found.and_then(|value| serde_json::from_slice::<IntentPart>(&value).ok());
    // A restored cluster still has the record of the cluster that was backed up, so compare the cluster ids.
    Ok(record
        .and_then(|record| record.intent)
        .filter(|intent| intent.base.cluster_id == observation.cluster_id))
}

/// Returns the record of the last change. The error is etcd's message.
pub(crate) async fn change(
    etcd: &impl Etcd,
    observation: &Observation,
) -> Result<Option<LastChange>, String> {
    // Do not prolong an outage by requesting a key that the observation did not find.
    if observation.leader.is_none() && observation.last_apply.is_none() {
        return Ok(None);
    }

    let record = read(etcd, observation).await?;
    Ok(record.and_then(|value| serde_json::from_slice::<ChangePart>(&value).ok()?.change))
}

/// Returns the members that are suspect because they failed a change. A record that cannot be read has none.
pub(crate) async fn suspects(
    etcd: &impl Etcd,
    observation: &Observation,
) -> BTreeMap<MemberId, RecordedFailure> {
    if observation.last_apply.is_none() {
        return BTreeMap::new();
    }
    let last = change(etcd, observation).await.unwrap_or_default();
    last.map_or_default(|last| last.suspects(observation))
}

/// Adds a member's failure to the record of the last change, and leaves the rest of the key as it is. The error is
/// etcd's message.
pub(crate) async fn add_failure(
    etcd: &impl Etcd,
    member: MemberId,
    failure: RecordedFailure,
) -> Result<(), String> {
    let found = etcd.read_keys(Keys::One(LAST_APPLY_KEY), true).await?.remove(LAST_APPLY_KEY);
    let mut record: Value =
        found.and_then(|it| serde_json::from_slice(&it).ok()).unwrap_or_default();

    let Some(stored) = record.get_mut("change") else { return Ok(()) };
    let Ok(mut change) = LastChange::deserialize(&*stored) else { return Ok(()) };
    if change.failed.insert(member, failure) == Some(failure) {
        return Ok(());
    }
    *stored = serde_json::json!(change);
    etcd.write_key(LAST_APPLY_KEY, &record.to_string()).await
}

/// Reads the end time, summary and CI run of the last apply. They are only displayed, so errors are ignored.
pub(crate) async fn outcome(etcd: &impl Etcd, observation: &Observation) -> Option<ApplyOutcome> {
    observation.last_apply.as_ref()?;
    serde_json::from_slice(&read(etcd, observation).await.ok()??).ok()
}

/// Marks the last change as not finished, if it is this plan's. The error is etcd's message.
pub(crate) async fn reopen_change(etcd: &impl Etcd, plan_id: &str) -> Result<(), String> {
    let found = etcd.read_keys(Keys::One(LAST_APPLY_KEY), true).await?.remove(LAST_APPLY_KEY);
    let mut record: Value =
        found.and_then(|it| serde_json::from_slice(&it).ok()).unwrap_or_default();

    let is_own = record.pointer("/change/planID").is_some_and(|id| id == plan_id);
    if !is_own {
        return Ok(());
    }

    let Some(finished) = record.pointer_mut("/change/finished") else { return Ok(()) };
    *finished = false.into();
    etcd.write_key(LAST_APPLY_KEY, &record.to_string()).await
}
