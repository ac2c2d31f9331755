//! What the cluster records about its members' settings, and the copy of that record which a plan is based on.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::json;
use crate::base::url::Urls;
use crate::model::cluster::member::MemberId;
use crate::model::etcd_config::{SettingName, SettingValues};
use crate::model::evidence::databases::QUOTA;
use crate::model::evidence::given_settings::{
    ChangedSetting, GivenSettings, may_be_removed, settings_of,
};
use crate::model::evidence::hosts::MemberSites;
use crate::model::evidence::originals::{ManagedSettings, WhyLeftAlone, is_placeholder};
use crate::model::evidence::recorded_secrets::{Redact, without_digest};
use crate::model::evidence::secret_values::{OTHER, WITHHELD, is_secret};
use crate::model::topology::MemberSpec;

/// The value that each setting had before the file named it, by member id. An empty value means that it was not set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub(crate) struct RecordedOriginals(pub BTreeMap<MemberId, SettingValues>);

/// The parts of the cluster's record that outlast an apply: the members' settings, and the cluster's name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SettingsRecord {
    pub given: GivenSettings,
    pub originals: RecordedOriginals,
    pub is_managed_by_kubespray: bool,
    /// Whether a release before 0.8 has written `given`. Those leave out a list of listeners that equals the default.
    pub lacks_listed_defaults: bool,
    /// The `cluster.name` that was last applied. Earlier releases do not record it.
    pub cluster_name: Option<String>,
}

/// The recorded settings that a plan compares the topology file with.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SettingsBase {
    /// The settings that each member was last given. A start reverts those that the file lacks.
    pub(crate) given: GivenSettings,
    /// The members whose hosts were found to have the file's settings, which the cluster has yet to record.
    #[serde(default, skip_serializing_if = "json::is_default")]
    pub(crate) found: BTreeSet<MemberId>,
    /// The values that a revert restores. A setting without one is removed.
    #[serde(default, skip_serializing_if = "json::is_default")]
    pub(crate) originals: RecordedOriginals,
    /// The members whose original setting values, as recorded in the cluster, were corrected after reading their hosts.
    #[serde(default, skip_serializing_if = "json::is_default")]
    pub(crate) corrected: BTreeSet<MemberId>,
    /// The settings that the file has dropped, and that stay as they are. `apply` takes them out of the record.
    #[serde(default, skip_serializing_if = "json::is_default")]
    pub(crate) left_alone: BTreeMap<MemberId, BTreeMap<SettingName, WhyLeftAlone>>,
    /// The quotas that a start in an outage keeps, although the file has dropped them.
    #[serde(default, skip_serializing_if = "json::is_default")]
    pub(crate) kept_quotas: BTreeMap<MemberId, String>,
}

/// What a plan knows about one setting of one member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SettingState {
    pub given: GivenValue,
    /// The value that a revert restores. Without one, the setting is removed.
    pub original: Option<String>,
    /// Whether the host has contradicted the cluster's record.
    pub is_corrected: bool,
    pub left_alone: Option<WhyLeftAlone>,
}

/// The value that a member was last given.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum GivenValue {
    /// The setting is not on record.
    #[default]
    Never,
    Unknown,
    /// An empty value means that the setting was removed.
    Known(String),
}

impl GivenValue {
    /// Returns the value, if it is known. A secret is [`WITHHELD`].
    pub(crate) fn known(&self) -> Option<&str> {
        self.recorded().map(without_digest)
    }

    fn recorded(&self) -> Option<&str> {
        if let Self::Known(value) = self { Some(value) } else { None }
    }

    /// Whether the setting is on record, and is not known to have been removed.
    pub(crate) fn may_be_set(&self) -> bool {
        *self != Self::Never && self.known() != Some("")
    }
}

impl SettingState {
    /// Whether the member was given this setting, and its entry no longer names it.
    pub(crate) fn is_dropped(&self, key: &SettingName, entry: &MemberSpec) -> bool {
        let needs_revert =
            self.given.may_be_set() || (self.given != GivenValue::Never && self.original.is_some());
        needs_revert && !is_named(entry, key) && (may_be_removed(key) || key.is_listener())
    }
}

impl RecordedOriginals {
    pub(crate) fn get(&self, id: MemberId, key: &SettingName) -> Option<&str> {
        Some(self.0.get(&id)?.get(key)?)
    }

    pub(crate) fn insert(&mut self, id: MemberId, key: &SettingName, value: &str) {
        self.0.entry(id).or_default().insert(key.clone(), value.to_owned());
    }

    pub(crate) fn remove(&mut self, id: MemberId, key: &SettingName) {
        self.retain(|member, name| (member, name) != (id, key));
    }

    pub(crate) fn retain(&mut self, keeps: impl Fn(MemberId, &SettingName) -> bool) {
        self.0.retain(|id, values| {
            values.retain(|key, _| keeps(*id, key));
            !values.is_empty()
        });
    }
}

impl Redact for RecordedOriginals {
    fn redacted(mut self) -> Self {
        for (key, value) in self.0.values_mut().flatten() {
            if !is_placeholder(value) && is_secret(key.as_str(), value) {
                OTHER.clone_into(value);
            }
        }
        self
    }
}

impl SettingsRecord {
    /// Records whether kubespray manages the hosts, if they show that.
    pub(crate) fn note_installer(&mut self, hosts: &MemberSites) {
        if let Some(is_managed) = hosts.are_managed_by_kubespray() {
            self.is_managed_by_kubespray = is_managed;
        }
    }

    /// Records the original values of the settings that a start writes. Call this before adding those settings to
    /// `given`.
    ///
    /// A setting that a release before 0.6 has recorded gets no original, because the host no longer has its own value.
    pub(crate) fn add_originals(&mut self, id: MemberId, originals: &SettingValues) {
        for (key, value) in originals {
            if !self.given.may_be_set(id, key) || self.originals.get(id, key).is_some() {
                self.originals.insert(id, key, value);
            }
        }
    }

    /// Forgets the dropped settings that a member was seen to run without. A setting recorded as unset stays, because a
    /// host that the member moves to may still have it.
    pub(crate) fn forget_reverted(&mut self, id: MemberId, dropped: &BTreeSet<SettingName>) {
        for key in dropped {
            self.originals.remove(id, key);
            if self.given.may_be_set(id, key) {
                self.given.remove(id, key);
            }
        }
    }

    /// Updates the record with what a plan found on the hosts.
    pub(crate) fn update_from(&mut self, base: &SettingsBase) {
        for id in &base.found {
            // With `host.settings: check` the plan has no originals, but a later revert needs the recorded ones.
            let is_still_managed = |key: &SettingName| {
                base.given.may_be_set(*id, key)
                    || base
                        .given
                        .get(*id, key)
                        .is_some_and(|it| self.given.get(*id, key) == Some(it))
            };
            self.originals.retain(|member, key| member != *id || is_still_managed(key));
            self.given.0.extend(base.given.0.get(id).map(|given| (*id, given.clone())));
        }

        for id in base.found.union(&base.corrected) {
            for (key, value) in base.originals.0.get(id).into_iter().flatten() {
                self.originals.insert(*id, key, value);
            }
        }

        for (id, settings) in &base.left_alone {
            // A revert whose original is lost is still due.
            for (key, _) in settings.iter().filter(|(_, why)| **why != WhyLeftAlone::Lost) {
                self.given.remove(*id, key);
                self.originals.remove(*id, key);
            }
        }
    }
}

impl SettingsBase {
    /// Whether the cluster's record must be updated, even if the plan has no steps.
    pub(crate) fn has_updates(&self) -> bool {
        !self.found.is_empty() || !self.corrected.is_empty() || !self.left_alone.is_empty()
    }

    /// Returns the settings to revert: those that a member was given and its entry no longer names, except any that
    /// must stay, such as a kept quota.
    pub(crate) fn dropped(&self, id: MemberId, entry: &MemberSpec) -> BTreeSet<SettingName> {
        let is_dropped = |key: &&SettingName| {
            let is_kept = key.as_str() == QUOTA && self.kept_quotas.contains_key(&id);
            !is_kept && self.setting(id, key).is_dropped(key, entry)
        };

        self.given
            .0
            .get(&id)
            .into_iter()
            .flat_map(BTreeMap::keys)
            .filter(is_dropped)
            .cloned()
            .collect()
    }

    /// Returns the dropped settings that have an original to restore, with that value.
    pub(crate) fn restored(&self, id: MemberId, entry: &MemberSpec) -> SettingValues {
        let mut restored = SettingValues::new();
        for key in self.dropped(id, entry) {
            if let Some(value) = self.originals.get(id, &key).filter(|value| !value.is_empty()) {
                let is_hidden = is_placeholder(value) || is_secret(key.as_str(), value);
                let value = if is_hidden { WITHHELD } else { value };
                restored.insert(key, value.to_owned());
            }
        }
        restored
    }

    /// Returns the entry with the originals to restore and any kept quota filled in.
    pub(crate) fn with_originals<'e>(
        &self,
        id: MemberId,
        entry: &'e MemberSpec,
    ) -> Cow<'e, MemberSpec> {
        let mut values = self.restored(id, entry);
        values.extend(self.kept_quota(id));

        let mut entry = Cow::Borrowed(entry);
        for (key, value) in values {
            let host = &mut entry.to_mut().host;
            let urls = || Urls::from_setting(&value);
            if key == SettingName::LISTEN_PEER_URLS {
                host.listen_peer_urls = urls();
            } else if key == SettingName::LISTEN_CLIENT_URLS {
                host.listen_client_urls = urls();
            } else {
                host.env.insert(key.to_string(), value);
            }
        }

        entry
    }

    /// Returns the entry with a value for each dropped setting: its original, or an empty one that removes it.
    pub(crate) fn with_reverts(&self, id: MemberId, entry: &MemberSpec) -> MemberSpec {
        let mut entry = self.with_originals(id, entry).into_owned();
        self.given.add_removals(id, &mut entry);
        entry
    }

    /// Returns the settings that must change for a member to match its entry, including reverts. `id` is `None` for a
    /// new member.
    pub(crate) fn changes(&self, id: Option<MemberId>, entry: &MemberSpec) -> Vec<ChangedSetting> {
        match id {
            Some(id) => self.given.changes(Some(id), &self.with_originals(id, entry)),
            None => self.given.changes(None, entry),
        }
    }

    /// Returns the settings that a member's start writes or reverts, with their recorded originals.
    pub(crate) fn managed(&self, id: MemberId, entry: &MemberSpec) -> ManagedSettings {
        let mut named = settings_of(entry);
        named.extend(self.kept_quota(id));
        ManagedSettings { named, dropped: self.dropped(id, entry), recorded: self.originals_of(id) }
    }

    /// Returns a member's recorded originals. A setting that an earlier release recorded without one gets an empty
    /// original, which means "not set".
    pub(crate) fn originals_of(&self, id: MemberId) -> SettingValues {
        let mut originals = self.originals.0.get(&id).cloned().unwrap_or_default();
        for key in self.given.0.get(&id).into_iter().flat_map(BTreeMap::keys) {
            if self.given.may_be_set(id, key) {
                originals.entry(key.clone()).or_default();
            }
        }
        originals
    }

    /// Returns the recorded value and the recorded original of one setting.
    pub(crate) fn setting(&self, id: MemberId, key: &SettingName) -> SettingState {
        let given = match self.given.0.get(&id).and_then(|given| given.get(key)) {
            None => GivenValue::Never,
            Some(None) => GivenValue::Unknown,
            Some(Some(value)) => GivenValue::Known(value.clone()),
        };
        let original = self.originals.get(id, key).map(str::to_owned);
        SettingState { given, original, ..SettingState::default() }
    }

    pub(crate) fn insert(&mut self, id: MemberId, key: &SettingName, setting: &SettingState) {
        match &setting.given {
            GivenValue::Never => self.given.remove(id, key),
            given => self.given.insert(id, key, given.recorded()),
        }
        match &setting.original {
            Some(original) => self.originals.insert(id, key, original),
            None => self.originals.remove(id, key),
        }
        self.corrected.extend(setting.is_corrected.then_some(id));
        if let Some(why) = setting.left_alone {
            self.left_alone.entry(id).or_default().insert(key.clone(), why);
        }
    }

    fn kept_quota(&self, id: MemberId) -> Option<(SettingName, String)> {
        Some((SettingName::named(QUOTA), self.kept_quotas.get(&id)?.clone()))
    }
}

/// Whether an entry gives a setting a value.
pub(crate) fn is_named(entry: &MemberSpec, key: &SettingName) -> bool {
    entry.host.env.contains_key(key.as_str())
        || (key.is_listener() && entry.own_listeners().any(|(name, _)| name == key.as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_without_originals_keeps_those_of_the_managed_settings() {
        let id = MemberId(1);
        let [named, reverted] = ["ETCD_CERT_FILE", "ETCD_LOG_LEVEL"].map(SettingName::named);
        let mut record = SettingsRecord::default();
        for key in [&named, &reverted] {
            record.given.insert(id, key, Some("new"));
            record.originals.insert(id, key, "old");
        }
        let mut base = SettingsBase { found: [id].into(), ..SettingsBase::default() };
        base.given.insert(id, &named, Some("new"));
        base.given.insert(id, &reverted, Some(""));

        record.update_from(&base);

        assert_eq!(record.originals.get(id, &named), Some("old"));
        assert_eq!(record.originals.get(id, &reverted), None);
    }
}
