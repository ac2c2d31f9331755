//! The parts of the last-apply key that outlast an apply: the members' settings, and the cluster's name.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::{in_cluster, read};
use crate::base::finding::Finding;
use crate::base::json;
use crate::live::backend::Etcd;
use crate::live::backend::records::deferred::{self, DeferredWrites, START_ORIGINALS, STARTS};
use crate::live::etcd::is_auth_error;
use crate::model::cluster::member::{ClusterId, MemberId};
use crate::model::cluster::observation::Observation;
use crate::model::etcd_config::SettingValues;
use crate::model::evidence::given_settings::GivenSettings;
use crate::model::evidence::recorded_secrets::{Redact as _, read_redacted};
use crate::model::evidence::settings_record::{RecordedOriginals, SettingsRecord};
use crate::model::evidence::unread_keys::UnreadKeys;
use crate::model::record::intent::{Intent, LAST_APPLY_KEY};
use crate::model::topology::MemberSpec;

#[derive(Serialize, Deserialize)]
pub(super) struct LastApplySettings {
    #[serde(rename = "clusterID")]
    cluster: ClusterId,
    #[serde(deserialize_with = "read_redacted")]
    members: GivenSettings,
    #[serde(default, skip_serializing_if = "json::is_default")]
    #[serde(deserialize_with = "read_redacted")]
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
            ..Self::default()
        }
    }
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

#[derive(Deserialize)]
struct ListsPart {
    #[serde(rename = "hasListedDefaults")]
    has_listed_defaults: bool,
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

    // Parsing redacts the secrets that an earlier release has left in its intent.
    if let Some(stored) = record.get_mut("intent")
        && let Ok(intent) = Intent::deserialize(&*stored)
    {
        *stored = serde_json::json!(intent);
    }
    if let Some(name) = &settings.cluster_name {
        record.insert("clusterName".into(), name.as_str().into());
    }
    record.insert("hasListedDefaults".into(), (!settings.lacks_listed_defaults).into());
    record.insert("settings".into(), serde_json::json!(settings_to_store(settings, observation)));
    etcd.write_key(LAST_APPLY_KEY, &Value::Object(record).to_string()).await?;
    forget_noted_starts(etcd, observation);
    Ok(())
}

/// Builds the settings part of the record for the members that still exist. Returns `None` if there is nothing to
/// store.
pub(super) fn settings_to_store(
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
        members: members.redacted(),
        originals: originals.redacted(),
        kubespray,
    })
}

/// Returns the cluster's name in a value of the last-apply key.
pub(crate) fn cluster_name_in(value: &[u8]) -> Option<String> {
    serde_json::from_slice::<NamePart>(value).ok().map(|part| part.name)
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
    let mut record = settings.map_or_default(SettingsRecord::from);
    record.cluster_name = cluster_name_in(value);
    record.lacks_listed_defaults =
        !serde_json::from_slice::<ListsPart>(value).is_ok_and(|part| part.has_listed_defaults);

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
        given: given.map_or_default(GivenSettings::redacted),
        originals: originals.map_or_default(RecordedOriginals::redacted),
        ..SettingsRecord::default()
    }
}

pub(super) fn forget_noted_starts(etcd: &impl Etcd, observation: &Observation) {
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
    use crate::live::backend::records::last_apply::IntentPart;

    #[test]
    fn the_name_and_the_settings_in_a_released_record_are_read() {
        for name in ["named", "skipped-restarts", "secret", "prepare"] {
            let path = format!("tests/released/a0fd078b/keys/{name}.json");
            let sample = std::fs::read_to_string(path).unwrap();
            assert_eq!(json::read::<NamePart>(&sample).unwrap().name, "sandbox");

            let settings = json::read::<SettingsPart>(&sample).unwrap().settings;
            let stored: Value = serde_json::from_str(&sample).unwrap();
            assert_eq!(serde_json::json!(settings), stored["settings"], "{name}");
        }
    }

    #[test]
    fn the_records_of_clusters_on_hosts_are_read() {
        let sample = |name: &str| {
            std::fs::read_to_string(format!("tests/released/4c11215b/keys/{name}.json")).unwrap()
        };
        for name in ["created", "named", "kubespray"] {
            let (text, stored) = (sample(name), json::read::<Value>(&sample(name)).unwrap());
            let settings = json::read::<SettingsPart>(&text).unwrap().settings.unwrap();
            assert_eq!(settings.kubespray, name == "kubespray");
            assert_eq!(serde_json::json!(settings), stored["settings"], "{name}");
            assert!(json::read::<ListsPart>(&text).unwrap().has_listed_defaults);
        }

        for (name, field) in [
            ("rotating", "secretsDigest"),
            ("new-names", "newNames"),
            ("continued-recovery", "continuedRecovery"),
            ("unrecorded-settings", "writesUnrecordedSettings"),
        ] {
            let stored: Value = json::read(&sample(name)).unwrap();
            let read = serde_json::json!(json::read::<IntentPart>(&sample(name)).unwrap().intent);
            assert_eq!(read.get(field), Some(stored["intent"].get(field).unwrap()), "{name}");
        }
    }

    #[test]
    fn the_released_notes_of_a_start_without_a_quorum_are_read() {
        let sample = include_str!("../../../../../tests/released/4c11215b/deferred.json");
        let deferred: DeferredWrites = json::read(sample).unwrap();
        let given: GivenSettings = json::read(deferred.last_value(STARTS).unwrap()).unwrap();
        let originals: RecordedOriginals =
            json::read(deferred.last_value(START_ORIGINALS).unwrap()).unwrap();

        let member = given.0.keys().next().unwrap().to_string();
        assert_eq!(serde_json::json!(given)[&member]["ETCD_MAX_WALS"], "7");
        assert_eq!(serde_json::json!(originals)[&member]["ETCD_MAX_WALS"], "5");
    }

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
