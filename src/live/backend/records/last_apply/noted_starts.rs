//! The settings of the members that were started without a leader. Only this machine can note them, until it writes the
//! cluster's record again.

use crate::base::finding::Finding;
use crate::base::json;
use crate::live::backend::Etcd;
use crate::live::backend::records::deferred::{self, DeferredWrites, START_ORIGINALS, STARTS};
use crate::model::cluster::member::MemberId;
use crate::model::cluster::observation::Observation;
use crate::model::etcd_config::SettingValues;
use crate::model::evidence::given_settings::GivenSettings;
use crate::model::evidence::recorded_secrets::Redact as _;
use crate::model::evidence::settings_record::{RecordedOriginals, SettingsRecord};
use crate::model::topology::MemberSpec;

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
    deferred::remove(etcd, live, STARTS);
    deferred::remove(etcd, live, START_ORIGINALS);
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
