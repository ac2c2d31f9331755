//! What a run does while the cluster has no leader. Only this machine can note that, until it writes the cluster's
//! record again.

use crate::base::finding::Finding;
use crate::base::json;
use crate::live::backend::Etcd;
use crate::live::backend::records::deferred::{
    self, BEGUN, DeferredWrites, START_ORIGINALS, STARTS,
};
use crate::model::cluster::member::{ClusterId, MemberId};
use crate::model::cluster::observation::{LastApply, Observation};
use crate::model::etcd_config::SettingValues;
use crate::model::evidence::given_settings::GivenSettings;
use crate::model::evidence::recorded_secrets::Redact as _;
use crate::model::evidence::settings_record::{RecordedOriginals, SettingsRecord};
use crate::model::record::intent::Intent;
use crate::model::record::{Record, stored};
use crate::model::topology::MemberSpec;

/// Notes the intent of a run that is about to start a member of `cluster`, whose log ends at `raft_index`.
pub(crate) fn note_begun(
    etcd: &impl Etcd,
    cluster: ClusterId,
    raft_index: Option<u64>,
    intent: Intent,
) -> Result<(), Finding> {
    let live = &Observation { cluster_id: cluster, ..Observation::default() };
    let apply = LastApply { raft_index: raft_index.unwrap_or_default(), ..LastApply::default() };
    let record = Record { apply: Some(apply), intent: Some(intent), ..Record::default() };
    deferred::add(etcd, live, BEGUN, stored::print(record, live), None)
}

/// Returns that intent, unless the cluster's `record` is newer.
pub(super) fn begun(etcd: &impl Etcd, live: &Observation, record: &Record) -> Option<Intent> {
    let deferred = DeferredWrites::load(etcd, live);
    let noted = stored::parse(deferred.last_value(BEGUN)?.as_bytes(), live).ok()?;
    let (intent, index) = (noted.intent?, noted.apply?.raft_index);
    let is_newer = record.apply.iter().all(|last| last.raft_index <= index);
    let joins = intent.steps.iter().any(|step| step.op().changes_members());
    // No member joins a new cluster before the apply is recorded.
    let is_alone = live.members.len() == 1;
    let counts = if intent.base.cluster_id == live.cluster_id {
        is_newer && (is_alone || !joins)
    } else {
        // After a restore, the note has an index of the old log, and so may the record.
        is_alone && record.unfinished(live).is_none() && (is_newer || joins)
    };
    counts.then_some(intent)
}

pub(crate) fn forget_begun(etcd: &impl Etcd, live: &Observation) {
    deferred::remove(etcd, live, BEGUN);
}

/// Notes the settings that a member is about to start with, and their original values.
pub(crate) fn note_start(
    etcd: &impl Etcd,
    live: &Observation,
    id: MemberId,
    entry: &MemberSpec,
    originals: &SettingValues,
) -> Result<(), Finding> {
    let earlier = read(&DeferredWrites::load(etcd, live));
    let mut starts = earlier.clone();
    starts.add_originals(id, originals);
    starts.given.confirm(id, entry);
    starts.given.forget_what_differs(&earlier.given);

    if starts.originals != earlier.originals {
        deferred::add(etcd, live, START_ORIGINALS, json::write(&starts.originals), None)?;
    }
    deferred::add(etcd, live, STARTS, json::write(&starts.given), None)
}

pub(crate) fn has_noted_starts(etcd: &impl Etcd, live: &Observation) -> bool {
    read(&DeferredWrites::load(etcd, live)).given.0.values().any(|settings| !settings.is_empty())
}

pub(super) fn read(deferred: &DeferredWrites) -> SettingsRecord {
    let given = deferred.last_value(STARTS).and_then(|text| json::read(text).ok());
    let originals = deferred.last_value(START_ORIGINALS).and_then(|text| json::read(text).ok());
    SettingsRecord {
        given: given.map_or_default(GivenSettings::redacted),
        originals: originals.map_or_default(RecordedOriginals::redacted),
        ..SettingsRecord::default()
    }
}

/// Adds the originals of the `starts` to `record`, and marks the values that differ as unknown.
pub(super) fn merge(record: &mut SettingsRecord, starts: &SettingsRecord) {
    for (id, originals) in &starts.originals.0 {
        let mut new = originals.clone();
        new.retain(|key, _| record.originals.get(*id, key).is_none());
        record.add_originals(*id, &new);
    }

    record.given.forget_what_differs(&starts.given);
    record.originals.retain(|id, key| record.given.contains(id, key));
}

pub(super) fn forget(etcd: &impl Etcd, live: &Observation) {
    for key in [STARTS, START_ORIGINALS] {
        deferred::remove(etcd, live, key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_released_notes_are_read() {
        let sample = include_str!("../../../../../tests/released/4c11215b/deferred.json");
        let SettingsRecord { given, originals, .. } = read(&json::read(sample).unwrap());

        let member = given.0.keys().next().unwrap().to_string();
        assert_eq!(serde_json::json!(given)[&member]["ETCD_MAX_WALS"], "7");
        assert_eq!(serde_json::json!(originals)[&member]["ETCD_MAX_WALS"], "5");
    }
}
