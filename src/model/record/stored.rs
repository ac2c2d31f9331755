//! The value of `etcdplan/last-apply`, as any release has stored it.

use serde::{Deserialize, Serialize};

use crate::base::json;
use crate::model::cluster::member::ClusterId;
use crate::model::cluster::observation::{LastApply, Observation};
use crate::model::cluster::op::Op;
use crate::model::evidence::given_settings::GivenSettings;
use crate::model::evidence::recorded_secrets::{Redact as _, read_redacted};
use crate::model::evidence::settings_record::{RecordedOriginals, SettingsRecord};
use crate::model::record::Record;
use crate::model::record::intent::Intent;
use crate::model::record::last_change::{ApplyOutcome, LastChange};

/// All parts share one value. So an earlier release drops those that it does not know with its first write, and never
/// leaves a stale one.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct StoredRecord {
    #[serde(flatten)]
    apply: Option<LastApply>,
    #[serde(skip_serializing_if = "Option::is_none")]
    intent: Option<Intent>,
    #[serde(skip_serializing_if = "Option::is_none")]
    settings: Option<StoredSettings>,
    #[serde(skip_serializing_if = "Option::is_none")]
    change: Option<LastChange>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster_name: Option<String>,
    /// Whether `settings` also has the lists of listeners that equal the default.
    has_listed_defaults: bool,
    #[serde(flatten)]
    outcome: ApplyOutcome,
}

#[derive(Serialize, Deserialize)]
struct StoredSettings {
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

/// Returns the apply in a value of the key, without parsing the long rest.
pub(crate) fn apply_in(value: &[u8]) -> Option<LastApply> {
    serde_json::from_slice(value).ok()
}

/// Returns the cluster's name in a value of the key.
pub(crate) fn cluster_name_in(value: &[u8]) -> Option<String> {
    serde_json::from_slice::<StoredRecord>(value).ok()?.cluster_name
}

/// Returns what a value says about this cluster, or why it is damaged.
///
/// A restored cluster has the key of the one that was backed up. Only the name stays with the data, so that it still
/// protects the cluster.
pub(crate) fn parse(value: &[u8], live: &Observation) -> Result<Record, String> {
    let stored: StoredRecord = json::read(&String::from_utf8_lossy(value))?;
    if stored.apply.is_none() && (stored.intent.is_some() || stored.change.is_some()) {
        return Err("it does not say which apply has written it".to_owned());
    }

    // A manual restore can keep the old ids, but starts a new log.
    let indexes = live.leader.and(live.raft_index).zip(live.last_apply.as_ref());
    let has_new_log = indexes.is_some_and(|(now, last)| now < last.raft_index);
    let own = stored.settings.filter(|it| it.cluster == live.cluster_id && !has_new_log);
    let (given, originals, is_managed_by_kubespray) =
        own.map_or_default(|it| (it.members, it.originals, it.kubespray));

    let creates_it =
        |op: &Op| matches!(op, Op::Restore { cluster, .. } if *cluster == live.cluster_id);
    let is_own = |intent: &Intent| {
        intent.base.cluster_id == live.cluster_id
            || intent.steps.iter().any(|step| creates_it(step.op()))
    };
    Ok(Record {
        apply: stored.apply,
        outcome: stored.outcome,
        intent: stored.intent.filter(is_own),
        change: stored.change,
        settings: SettingsRecord {
            given,
            originals,
            is_managed_by_kubespray,
            lacks_listed_defaults: !stored.has_listed_defaults,
            cluster_name: stored.cluster_name,
        },
        starts_in_outage: None,
        unread: None,
    })
}

/// Returns the value for a record, with the settings of only those members that still exist.
pub(crate) fn print(record: Record, live: &Observation) -> String {
    let SettingsRecord { mut given, mut originals, .. } = record.settings;
    given.0.retain(|id, _| live.member(*id).is_some());
    originals.retain(|id, key| given.contains(id, key));
    let kubespray = record.settings.is_managed_by_kubespray;
    let settings = (kubespray || !given.0.is_empty()).then(|| StoredSettings {
        cluster: live.cluster_id,
        members: given.redacted(),
        originals: originals.redacted(),
        kubespray,
    });

    let stored = StoredRecord {
        apply: record.apply,
        intent: record.intent,
        settings,
        change: record.change,
        cluster_name: record.settings.cluster_name,
        has_listed_defaults: !record.settings.lacks_listed_defaults,
        outcome: record.outcome,
    };
    // Serializing strings and numbers cannot fail.
    serde_json::to_string(&stored).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use serde_json::{Value, json};

    use super::*;
    use crate::model::record::intent::LAST_APPLY_KEY;

    /// Whether `read` has every value of `stored` that says something.
    fn has_all_of(stored: &Value, read: &Value) -> bool {
        match stored {
            Value::Object(all) => all.iter().all(|(name, it)| has_all_of(it, &read[name])),
            Value::Array(all) => all.iter().enumerate().all(|(at, it)| has_all_of(it, &read[at])),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
                stored == read || (read.is_null() && *stored == false)
            }
        }
    }

    #[test]
    fn every_released_record_is_read_whole() {
        let releases = fs::read_dir("tests/released").unwrap().map(|it| it.unwrap().path());
        let samples = releases.filter_map(|it| fs::read_dir(it.join("keys")).ok()).flatten();
        let first = "tests/released/f22ab59/last-apply.json".into();
        for path in samples.map(|it| it.unwrap().path()).chain([first]) {
            // Some samples have all of etcdplan's keys.
            let sample = fs::read_to_string(&path).unwrap();
            let keys: Value = json::read(&sample).unwrap();
            let text = keys[LAST_APPLY_KEY].as_str().unwrap_or(&sample);

            let read = json!(json::read::<StoredRecord>(text).unwrap());
            assert!(has_all_of(&json::read(text).unwrap(), &read), "{}", path.display());
        }
    }
}
