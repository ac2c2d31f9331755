//! The permanent key that records the last apply, its intent until it has finished, the members' settings and the
//! cluster's name.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::backend::keys::deferred::{self, DeferredWrites, START_ORIGINALS, STARTS};
use crate::backend::{Etcd, Keys};
use crate::base::finding::{Code, Finding};
use crate::base::json;
use crate::cluster::member::{ClusterId, MemberId};
use crate::cluster::observation::{LastApply, Observation};
use crate::cluster::op::Op;
use crate::config::SettingValues;
use crate::etcd::{is_auth_error, key_unavailable};
use crate::evidence::given_settings::GivenSettings;
use crate::evidence::intent::{Intent, LAST_APPLY_KEY};
use crate::evidence::last_change::{ApplyOutcome, LastChange, RecordedFailure};
use crate::evidence::reboots::Reboots;
use crate::evidence::settings_record::{RecordedOriginals, SettingsRecord};
use crate::evidence::unread_keys::UnreadKeys;
use crate::topology::MemberSpec;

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
    #[serde(flatten)]
    outcome: ApplyOutcome,
}

#[derive(Serialize, Deserialize)]
struct LastApplySettings {
    #[serde(rename = "clusterID")]
    cluster: ClusterId,
    members: GivenSettings,
    #[serde(default, skip_serializing_if = "json::is_default")]
    originals: RecordedOriginals,
    #[serde(default, skip_serializing_if = "json::is_default")]
    kubespray: bool,
}

impl From<LastApplySettings> for SettingsRecord {
    fn from(settings: LastApplySettings) -> Self {
        Self {
            given: settings.members,
            originals: settings.originals,
            is_managed_by_kubespray: settings.kubespray,
            cluster_name: None,
        }
    }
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

#[derive(Deserialize)]
struct SettingsPart {
    settings: Option<LastApplySettings>,
}

#[derive(Deserialize)]
struct NamePart {
    #[serde(rename = "clusterName")]
    name: String,
}

/// The state to record for an apply: begun, with its intent, or finished.
#[derive(Debug)]
pub(crate) enum ApplyStateToRecord<'a> {
    Begun(Option<&'a Intent>),
    /// The apply has finished. Holds the outline of its plan.
    Finished(Option<String>),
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
    holder: &str,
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
    let outcome = ApplyOutcome { finished_at: finished.then(|| etcd.date().into()), summary };
    let raft_index = observation.raft_index.unwrap_or_default();
    let apply = LastApply { plan_id: plan_id.into(), by: holder.into(), raft_index, finished };
    let cluster_name = settings.cluster_name.as_deref();
    let settings = settings_to_store(settings, observation);

    // Serializing strings and numbers cannot fail.
    let record = serde_json::to_string(&LastApplyValue {
        apply,
        intent,
        settings,
        change,
        cluster_name,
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
        |op| matches!(op, Op::Restore { cluster, .. } if cluster == observation.cluster_id);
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
    Ok(read_intent(etcd, observation).await?.map(|intent| intent.reboots).unwrap_or_default())
}

async fn read_intent(
    etcd: &impl Etcd,
    observation: &Observation,
) -> Result<Option<Intent>, Finding> {
    let found = read(etcd, observation).await.map_err(|message| {
        Code::LastApplyUnreadable
            .not_yet("cannot read the record of the unfinished apply")
            .detail(message)
            .help("run the same command again")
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
    last.map(|last| last.suspects(observation)).unwrap_or_default()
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

/// Reads the end time and summary of the last apply, if it finished. They are only displayed, so errors are ignored.
pub(crate) async fn outcome(etcd: &impl Etcd, observation: &Observation) -> Option<ApplyOutcome> {
    observation.last_apply.as_ref().filter(|last| last.finished)?;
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

/// Replaces only the settings and the name in the record, and leaves its apply as it is. The error is etcd's message.
///
/// A missing record is created without an apply. Every release reads that as "never applied", so no plan becomes stale.
pub(crate) async fn write_settings(
    etcd: &impl Etcd,
    observation: &Observation,
    settings: &SettingsRecord,
) -> Result<(), String> {
    let mut record: Map<String, Value> = match in_cluster(etcd, observation).await? {
        Some(found) => serde_json::from_slice(&found)
            .map_err(|why| format!("`{LAST_APPLY_KEY}` is damaged: {why}"))?,
        None => Map::new(),
    };

    if let Some(name) = &settings.cluster_name {
        record.insert("clusterName".into(), name.as_str().into());
    }
    record.insert("settings".into(), serde_json::json!(settings_to_store(settings, observation)));
    etcd.write_key(LAST_APPLY_KEY, &Value::Object(record).to_string()).await?;
    forget_noted_starts(etcd, observation);
    Ok(())
}

/// Builds the settings part of the record for the members that still exist. Returns `None` if there is nothing to
/// store.
fn settings_to_store(
    settings: &SettingsRecord,
    observation: &Observation,
) -> Option<LastApplySettings> {
    let SettingsRecord {
        given: mut members,
        mut originals,
        is_managed_by_kubespray: kubespray,
        ..
    } = settings.clone();
    members.0.retain(|id, _| observation.member(*id).is_some());
    originals.retain(|id, key| members.contains(id, key));
    (kubespray || !members.0.is_empty()).then_some(LastApplySettings {
        cluster: observation.cluster_id,
        members,
        originals,
        kubespray,
    })
}

/// Reads the settings that the members were last given, and the cluster's name. Settings that were restored from a
/// backup are ignored. The name stays with the data, so a restored cluster is still protected by it.
pub(crate) async fn settings(
    etcd: &impl Etcd,
    observation: &Observation,
) -> Result<SettingsRecord, UnreadKeys> {
    // Do not prolong an outage by requesting a key that the observation did not find.
    if observation.leader.is_none() && observation.last_apply.is_none() {
        return Ok(SettingsRecord::default());
    }

    let found = match read(etcd, observation).await {
        Ok(found) => found,
        Err(why) if is_auth_error(&why) => return Err(UnreadKeys::Denied(why.into())),
        Err(why) => return Err(UnreadKeys::Failed(why.into())),
    };

    let Some(value) = &found else { return Ok(SettingsRecord::default()) };
    let SettingsPart { settings } = json::read(&String::from_utf8_lossy(value)).map_err(|why| {
        UnreadKeys::Failed(format!("`{LAST_APPLY_KEY}` is damaged: {why}").into())
    })?;

    let settings = settings
        .filter(|settings| settings.cluster == observation.cluster_id && !has_new_log(observation));
    let mut record = settings.map(SettingsRecord::from).unwrap_or_default();
    record.cluster_name = serde_json::from_slice::<NamePart>(value).ok().map(|part| part.name);

    // A run on another machine cannot know of the starts whose record is deferred here.
    if let Some(waiting) = DeferredWrites::load(etcd, observation).last_value(LAST_APPLY_KEY)
        && let Ok(SettingsPart { settings: Some(waiting) }) = json::read(waiting)
    {
        add_unrecorded_starts(&mut record, &waiting.into());
    }
    add_unrecorded_starts(&mut record, &noted_starts(etcd, observation));

    Ok(record)
}

/// Merges the starts that only this machine knows into `record`: adds their originals, and marks differing values as
/// unknown.
fn add_unrecorded_starts(record: &mut SettingsRecord, starts: &SettingsRecord) {
    for (id, originals) in &starts.originals.0 {
        let mut new = originals.clone();
        new.retain(|key, _| record.originals.get(*id, key).is_none());
        record.add_originals(*id, &new);
    }

    record.given.forget_what_differs(&starts.given);
    record.originals.retain(|id, key| record.given.contains(id, key));
}

/// Saves on this machine the settings that a member is about to start with, and their original values. Used while the
/// cluster has no leader, and so cannot record them.
pub(crate) fn note_start(
    etcd: &impl Etcd,
    observation: &Observation,
    id: MemberId,
    entry: &MemberSpec,
    originals: &SettingValues,
) -> Result<(), Finding> {
    let earlier = noted_starts(etcd, observation);
    let mut starts = earlier.clone();
    starts.add_originals(id, originals);
    starts.given.confirm(id, entry);
    starts.given.forget_what_differs(&earlier.given);

    if starts.originals != earlier.originals {
        deferred::add(etcd, observation, START_ORIGINALS, json::write(&starts.originals), None)?;
    }
    deferred::add(etcd, observation, STARTS, json::write(&starts.given), None)
}

pub(crate) fn has_noted_starts(etcd: &impl Etcd, observation: &Observation) -> bool {
    noted_starts(etcd, observation).given.0.values().any(|settings| !settings.is_empty())
}

/// Reads the settings that `note_start` saved on this machine.
fn noted_starts(etcd: &impl Etcd, observation: &Observation) -> SettingsRecord {
    let deferred = DeferredWrites::load(etcd, observation);
    let given = deferred.last_value(STARTS).and_then(|text| json::read(text).ok());
    let originals = deferred.last_value(START_ORIGINALS).and_then(|text| json::read(text).ok());
    SettingsRecord {
        given: given.unwrap_or_default(),
        originals: originals.unwrap_or_default(),
        ..SettingsRecord::default()
    }
}

fn forget_noted_starts(etcd: &impl Etcd, observation: &Observation) {
    deferred::remove(etcd, observation, STARTS);
    deferred::remove(etcd, observation, START_ORIGINALS);
}

/// Whether the raft index is lower than at the last apply. A manual restore can keep the old ids, but starts a new log.
fn has_new_log(observation: &Observation) -> bool {
    let indexes =
        observation.leader.and(observation.raft_index).zip(observation.last_apply.as_ref());
    indexes.is_some_and(|(now, last)| now < last.raft_index)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_originals_in_a_released_record_are_read() {
        let sample = |name: &str| {
            std::fs::read_to_string(format!("tests/released/43f365d7/keys/{name}.json")).unwrap()
        };
        let finished: SettingsPart = json::read(&sample("originals")).unwrap();
        let unfinished: IntentPart = json::read(&sample("unfinished")).unwrap();
        let expected =
            serde_json::json!({ "ETCD_MAX_WALS": "", "ETCD_QUOTA_BACKEND_BYTES": "4294967296" });
        for originals in
            [finished.settings.unwrap().originals, unfinished.intent.unwrap().originals]
        {
            let members: Vec<_> = originals.0.values().collect();
            assert_eq!(
                serde_json::json!(members),
                serde_json::json!([expected, expected, expected])
            );
        }
    }
}
