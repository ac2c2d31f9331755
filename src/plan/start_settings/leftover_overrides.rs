//! Overrides that an earlier apply wrote on a host, and that the file no longer has.
//!
//! A revert restarts only the members, so a host that has left the cluster keeps its overrides, and so does a member
//! that the same plan removes. A member that is new on its host takes them from neither.

use crate::model::etcd_config::{SettingName, SettingValues};
use crate::model::evidence::databases::QUOTA;
use crate::model::evidence::given_settings::settings_of;
use crate::model::evidence::hosts::HostFacts;
use crate::model::evidence::originals::is_placeholder;
use crate::model::evidence::secret_values::WITHHELD;
use crate::plan::job::Job;

/// Returns the original value of each override on a host that the job's entry does not set. Empty unless the job's
/// member is new on its host.
pub(super) fn originals(job: &Job, facts: &HostFacts) -> SettingValues {
    let Some(entry) = job.entry.as_ref().filter(|_| job.arrives()) else {
        return SettingValues::new();
    };

    let named = settings_of(entry);
    // The recovered database may not fit the original quota. The next plan knows its size.
    let stays = |key: &SettingName| {
        named.contains_key(key) || (key.as_str() == QUOTA && job.replaces_cluster())
    };
    let leftovers = facts.originals.iter().filter(|(key, it)| !it.is_overwritten && !stays(key));
    let originals = leftovers.map(|(key, original)| {
        let value = if is_placeholder(&original.value) { WITHHELD } else { &original.value };
        (key.clone(), value.to_owned())
    });
    originals.collect()
}

/// Returns a host's facts as they would be with these `originals` restored.
pub(super) fn reverted(facts: &HostFacts, originals: &SettingValues) -> HostFacts {
    let mut facts = facts.clone();
    if let Some(stored) = &mut facts.stored {
        stored.settings.retain(|key, setting| {
            let Some(original) = originals.get(key) else { return true };
            setting.value.clone_from(original);
            !original.is_empty()
        });
    }
    facts
}
