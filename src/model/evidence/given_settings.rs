//! The settings that each member was last given, as the cluster records them.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::url::{Url, UrlSet, Urls};
use crate::model::cluster::member::MemberId;
use crate::model::etcd_config::{SettingName, SettingValues, is_variable_name};
use crate::model::evidence::closed_listeners::{ClosedListeners, lists_of};
use crate::model::evidence::hosts::{listeners_of, variables};
use crate::model::evidence::recorded_secrets::{self, RecordedSecret, Redact, without_digest};
use crate::model::evidence::secret_values::{self, OTHER, WITHHELD, is_secret};
use crate::model::topology::{MemberSpec, identity};

/// The settings that each member was last given, by member id. A value is `null` if it is unknown, as when a start that
/// changes it was not seen to succeed. A secret appears as `(withheld:DIGEST)`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct GivenSettings(pub(crate) BTreeMap<MemberId, BTreeMap<SettingName, Option<String>>>);

/// A setting whose value in the topology file is not known to match the one that the member was last given.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ChangedSetting {
    pub key: SettingName,
    /// The recorded value, or `None` if it is unknown. A secret that the file replaces with a new one is `(secret)`.
    pub from: Option<String>,
    /// The value in the file. An empty value removes the setting, as it does in `host.env`.
    pub to: String,
}

/// Returns the settings of an entry, without the values of its secrets.
pub(crate) fn settings_of(entry: &MemberSpec) -> SettingValues {
    let mut values = variables(entry);
    values.extend(lists_of(entry).into_iter().map(|(key, urls)| (key, urls.to_string())));
    secret_values::withhold(&mut values);
    values
}

/// Returns the settings of an entry as the cluster records them, with the digests of its secrets.
pub(crate) fn settings_to_record(entry: &MemberSpec) -> SettingValues {
    let mut values = settings_of(entry);
    for (key, value) in values.iter_mut().filter(|(_, value)| *value == WITHHELD) {
        *value = recorded_secrets::to_record(entry, key);
    }
    values
}

impl GivenSettings {
    /// Returns the value that a member was last given, if it is known. A secret is [`WITHHELD`].
    pub(crate) fn get(&self, id: MemberId, key: &SettingName) -> Option<&str> {
        self.0.get(&id)?.get(key)?.as_deref().map(without_digest)
    }

    pub(crate) fn contains(&self, id: MemberId, key: &SettingName) -> bool {
        self.0.get(&id).is_some_and(|given| given.contains_key(key))
    }

    /// Whether a setting is on record, and is not known to have been removed.
    pub(crate) fn may_be_set(&self, id: MemberId, key: &SettingName) -> bool {
        self.contains(id, key) && self.get(id, key) != Some("")
    }

    /// Records a value. `None` marks it as unknown.
    pub(crate) fn insert(&mut self, id: MemberId, key: &SettingName, value: Option<&str>) {
        self.0.entry(id).or_default().insert(key.clone(), value.map(str::to_owned));
    }

    pub(crate) fn remove(&mut self, id: MemberId, key: &SettingName) {
        if let Some(given) = self.0.get_mut(&id) {
            given.remove(key);
        }
    }

    /// Returns the settings that must change for a member to match its entry. `id` is `None` for a new member.
    pub(crate) fn changes(&self, id: Option<MemberId>, entry: &MemberSpec) -> Vec<ChangedSetting> {
        let given = id.and_then(|id| self.0.get(&id));
        let mut wanted = settings_of(entry);
        for key in given.into_iter().flat_map(BTreeMap::keys).filter(|key| may_be_removed(key)) {
            wanted.entry(key.clone()).or_default();
        }

        for (key, listeners) in listeners_of(entry) {
            // The file has gone back to the default listeners.
            let is_pending = given.and_then(|given| given.get(&key)).is_some_and(Option::is_none);
            if is_pending || !self.dropped(id, &key, entry).is_empty() {
                wanted.insert(key, listeners.to_string());
            }
        }

        let changes = wanted.into_iter().filter_map(|(key, to)| {
            let from = match given.and_then(|given| given.get(&key)?.as_deref()) {
                Some(recorded) if to == WITHHELD && without_digest(recorded) == WITHHELD => {
                    match recorded_secrets::compare(entry, &key, recorded) {
                        RecordedSecret::Same => return None,
                        RecordedSecret::Different => Some(OTHER),
                        RecordedSecret::Unknown => None,
                    }
                }
                Some(recorded) if key.is_same(Some(recorded), Some(&to)) => return None,
                // A plan that an earlier release has saved may hold the secret itself.
                Some(recorded) if is_secret(key.as_str(), recorded) => Some(WITHHELD),
                recorded => recorded.map(without_digest),
            };
            Some(ChangedSetting { from: from.map(str::to_owned), key, to })
        });
        changes.collect()
    }

    /// Adds an empty value to the entry's `host.env` for each recorded setting that the file has dropped, so that the
    /// next start removes it.
    pub(crate) fn add_removals(&self, id: MemberId, entry: &mut MemberSpec) {
        for removed in
            self.changes(Some(id), entry).into_iter().filter(|change| change.to.is_empty())
        {
            entry.host.env.insert(removed.key.to_string(), removed.to);
        }
    }

    /// Returns the listeners that a start must close, because the file has edited its lists. A dropped URL includes its
    /// wildcard forms, except one that also serves a listener that stays.
    pub(crate) fn closed_listeners(&self, id: MemberId, entry: &MemberSpec) -> ClosedListeners {
        let sides = listeners_of(entry);
        let dropped = sides.iter().flat_map(|(key, _)| self.dropped(Some(id), key, entry).to_vec());

        let listed = UrlSet::new(sides.iter().flat_map(|(_, listed)| *listed));
        let is_needed = |wildcard: &Url| listed.has_one_covered_by(wildcard);
        let with_wildcards = |url: Url| {
            let wildcards = ["0.0.0.0", "::"].map(|all| url.on_host(all));
            [url].into_iter().chain(wildcards.into_iter().filter(|it| !is_needed(it)))
        };

        let dropped: BTreeSet<_> = dropped.flat_map(with_wildcards).collect();

        let mut new_lists = lists_of(entry);
        new_lists
            .retain(|key, list| self.get(id, key).is_none_or(|it| Urls::from_setting(it) != *list));
        ClosedListeners { dropped: dropped.into_iter().collect(), new_lists }
    }

    /// Returns the URLs recorded under `key` that the entry no longer listens on.
    fn dropped(&self, id: Option<MemberId>, key: &SettingName, entry: &MemberSpec) -> Urls {
        let recorded = id.and_then(|id| self.get(id, key));
        let recorded = Urls::from_setting(recorded.unwrap_or_default());
        let listed: BTreeSet<_> =
            listeners_of(entry).into_iter().flat_map(|(_, urls)| urls).collect();
        recorded.iter().filter(|url| !listed.contains(url)).cloned().collect()
    }

    /// Reconstructs the listeners that an interrupted start left unknown.
    ///
    /// The member may have the listeners from `before` the interrupted apply, or those that the apply has `written`. So
    /// the next start must close whichever of them the file lacks.
    pub(crate) fn recall_listeners(
        &mut self,
        id: MemberId,
        entry: &MemberSpec,
        before: &Self,
        written: &Self,
    ) {
        for (key, _) in listeners_of(entry) {
            let [old, new] = [before, written].map(|it| it.dropped(Some(id), &key, entry));
            if let Some(unknown @ None) = self.0.get_mut(&id).and_then(|own| own.get_mut(&key))
                && old.len() + new.len() > 0
            {
                let earlier = before.0.get(&id).and_then(|own| own.get(&key)?.clone());
                let added = new.iter().filter(|url| !old.contains(url)).map(ToString::to_string);
                *unknown = Some(earlier.into_iter().chain(added).collect::<Vec<_>>().join(","));
            }
        }
    }

    /// Marks the settings that a start is about to change as unknown. Until the start is confirmed, the member may have
    /// the old values or the new ones.
    pub(crate) fn begin_start(&mut self, id: MemberId, entry: &MemberSpec) {
        let unknown = self.changes(Some(id), entry).into_iter().map(|change| (change.key, None));
        let (given, wanted) = (self.0.entry(id).or_default(), settings_of(entry));
        given.retain(|key, _| wanted.contains_key(key) || may_be_removed(key));
        given.extend(unknown);
    }

    /// Records that a member was seen to run with the settings of its entry.
    pub(crate) fn confirm(&mut self, id: MemberId, entry: &MemberSpec) {
        let values = settings_to_record(entry).into_iter().map(|(key, value)| (key, Some(value)));
        let given = self.0.entry(id).or_default();
        given.retain(|key, _| listeners_of(entry).iter().all(|(side, _)| side != key));
        given.extend(values);
    }

    /// Marks settings as unknown if the record says that they match the entry, but they have `drifted` on the host.
    pub(crate) fn disprove(
        &mut self,
        id: MemberId,
        entry: &MemberSpec,
        drifted: &BTreeSet<SettingName>,
    ) {
        let changes = self.changes(Some(id), entry);
        for (key, value) in self.0.get_mut(&id).into_iter().flatten() {
            if drifted.contains(key) && changes.iter().all(|it| it.key != *key) {
                *value = None;
            }
        }
    }

    /// Marks all values as unknown. The names are kept, so that a setting which the file has dropped is still removed.
    pub(crate) fn forget_values(&mut self) {
        self.0.values_mut().flat_map(BTreeMap::values_mut).for_each(|value| *value = None);
    }

    /// Marks each setting as unknown for which the other record has a different value.
    pub(crate) fn forget_what_differs(&mut self, other: &Self) {
        for (id, own) in &mut self.0 {
            for (key, value) in other.0.get(id).into_iter().flatten() {
                own.entry(key.clone()).or_default().take_if(|own| Some(&*own) != value.as_ref());
            }
        }
    }

    /// Whether this record has each value of the other one.
    pub(crate) fn includes(&self, other: &Self) -> bool {
        other.0.iter().all(|(id, values)| {
            values
                .iter()
                .all(|(key, value)| self.0.get(id).and_then(|own| own.get(key)) == Some(value))
        })
    }

    pub(crate) fn has_unfinished_start(&self, id: MemberId) -> bool {
        self.0.get(&id).is_some_and(|given| given.values().any(Option::is_none))
    }
}

impl Redact for GivenSettings {
    fn redacted(mut self) -> Self {
        for (key, value) in self.0.values_mut().flatten() {
            if let Some(value) = value
                && without_digest(value) != WITHHELD
                && is_secret(key.as_str(), value)
            {
                WITHHELD.clone_into(value);
            }
        }
        self
    }
}

/// Whether a recorded setting may be removed from a host. Others can write the record, so only names that are valid in
/// `host.env` qualify.
pub(super) fn may_be_removed(key: &SettingName) -> bool {
    is_variable_name(key.as_str()) && identity(key.as_str()).is_none()
}
