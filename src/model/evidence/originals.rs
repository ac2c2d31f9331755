//! The values that a host had before the topology file first named a setting. Deleting the line brings them back.
//!
//! The host has the authoritative copy, so that a revert works without a quorum. The cluster's record has a second one
//! without secrets, for plans that do not read the hosts. As in `host.env`, an empty value means "not set".

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::json;
use crate::base::url::Urls;
use crate::model::etcd_config::{SettingName, SettingValues};
use crate::model::evidence::closed_listeners::is_left_out;
use crate::model::evidence::recorded_secrets::without_digest;
use crate::model::evidence::secret_values::{self, OTHER, WITHHELD};

/// The folder in which the `ssh` driver saves the originals.
pub(crate) const ORIGINALS_FOLDER: &str = "/var/lib/etcdplan/originals";

/// The values that one member's settings had before etcdplan wrote them, as stored on its host. They may be secret.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OriginalsFile(BTreeMap<SettingName, OverriddenSetting>);

/// A setting that etcdplan has written.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct OverriddenSetting {
    original: String,
    /// The values that etcdplan wrote: normally one, but both the old and the new value during a write.
    written: BTreeSet<String>,
}

/// The value that a setting had before etcdplan wrote it, as saved on the host. A secret appears as `(secret)`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct HostOriginal {
    pub value: String,
    /// Whether someone else has written the setting since etcdplan did.
    #[serde(default, skip_serializing_if = "json::is_default")]
    pub is_overwritten: bool,
}

/// The settings of a member's host and their originals, without secrets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct HostSettings {
    pub(crate) current: SettingValues,
    pub(crate) originals: BTreeMap<SettingName, HostOriginal>,
    /// Whether the file of originals exists, but cannot be parsed. `originals` is empty then.
    #[serde(skip_serializing_if = "json::is_default")]
    pub(crate) has_damaged_originals: bool,
}

/// Which of a start's settings come from the topology file, and which go back to their originals.
#[derive(Clone, Debug, Default)]
pub struct ManagedSettings {
    /// The settings that the topology file sets, without the values of secrets.
    pub(crate) named: SettingValues,
    /// The settings that were deleted from the topology file, and that the start reverts.
    pub(crate) dropped: BTreeSet<SettingName>,
    /// The value that each setting had before the topology file named it, as recorded in the cluster.
    pub(crate) recorded: SettingValues,
}

/// The values that a start saves for a later revert: what each setting was before the topology file named it. Secrets
/// are redacted.
#[derive(Clone, Debug, Default)]
pub struct StartOriginals(pub(crate) SettingValues);

/// Why deleting a line from the file does not change the setting.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "camelCase")]
pub(crate) enum WhyLeftAlone {
    /// The host had the same value before the file named the setting.
    Original,
    /// Someone else has changed the setting on the host.
    Overwritten,
    /// The host no longer has the original.
    Lost,
}

/// A start that replaces a host's `current` settings with `next`.
#[derive(Clone, Copy)]
pub(crate) struct SettingsWrite<'a> {
    pub managed: &'a ManagedSettings,
    pub originals: &'a StartOriginals,
    pub current: &'a SettingValues,
    pub next: &'a SettingValues,
    /// Whether the member is new. The values that a former member was given count only while the host stores them.
    pub is_new_member: bool,
    /// Whether the host stores its settings. If not, the originals file must also keep the values that never changed,
    /// because nothing else shows them while the member is down.
    pub has_stored_settings: bool,
}

impl OriginalsFile {
    /// Parses a host's file of original settings. Returns `None` if it is damaged.
    pub(crate) fn parse(bytes: &[u8]) -> Option<Self> {
        serde_json::from_slice(bytes).ok()
    }

    /// Serializes the original settings for saving on the host. Returns `None` if there is nothing to store.
    pub(crate) fn text(&self) -> Option<String> {
        (!self.0.is_empty()).then(|| json::write(self))
    }

    /// Returns the originals that are yet to be restored. `running` has the settings of the process, if they are known.
    pub(crate) fn pending(
        &self,
        current: &SettingValues,
        running: Option<&SettingValues>,
    ) -> BTreeMap<SettingName, HostOriginal> {
        let mut pending = BTreeMap::new();
        for (key, entry) in &self.0 {
            let has_original = |values: &SettingValues| has_value(values, key, &entry.original);
            if has_original(current) && running.is_none_or(has_original) {
                continue;
            }

            let value = secret_values::redacted(key, &entry.original, &SettingValues::new());
            let is_overwritten = !has_original(current) && !entry.is_in(key, current);
            pending.insert(key.clone(), HostOriginal { value, is_overwritten });
        }
        pending
    }

    /// Returns the originals, with their secrets.
    pub(crate) fn values(&self) -> SettingValues {
        self.0.iter().map(|(key, entry)| (key.clone(), entry.original.clone())).collect()
    }

    /// Returns the value that etcdplan wrote for each setting. After an interrupted write, it may be the old or the new
    /// one.
    pub(crate) fn written(&self) -> SettingValues {
        let written = self.0.iter().filter_map(|(key, entry)| Some((key, entry.written.first()?)));
        written.map(|(key, value)| (key.clone(), value.clone())).collect()
    }

    /// Fills in the secrets that a start restores. A plan has only a placeholder for them.
    pub(crate) fn reveal(&self, wanted: &mut SettingValues, current: &SettingValues) {
        for (key, value) in wanted.iter_mut().filter(|(_, value)| *value == WITHHELD) {
            let original = self.0.get(key).map(|entry| &entry.original);
            *value = original.or(current.get(key)).cloned().unwrap_or_default();
        }
    }

    /// Returns the originals to save before a write, and those to save after it.
    pub(crate) fn around(&self, write: SettingsWrite<'_>) -> [Self; 2] {
        let SettingsWrite { managed, next, .. } = write;
        let mut before = self.before_write(write);
        let is_leftover = |key: &SettingName| {
            write.is_new_member
                && !managed.named.contains_key(key)
                && !managed.dropped.contains(key)
        };
        before.0.retain(|key, entry| {
            if write.has_stored_settings { entry.was_changed(key) } else { !is_leftover(key) }
        });

        // The replaced values no longer count as written by etcdplan.
        let mut after = before.clone();
        after.0.retain(|key, entry| !is_leftover(key) || entry.is_in(key, next));
        for (key, entry) in after.0.iter_mut().filter(|(key, _)| managed.named.contains_key(*key)) {
            entry.written.retain(|value| has_value(next, key, value));
        }
        [before, after]
    }

    /// Returns originals that stay valid if the write is interrupted.
    fn before_write(&self, write: SettingsWrite<'_>) -> Self {
        let SettingsWrite { managed, originals: StartOriginals(originals), current, next, .. } =
            write;
        let mut file = self.clone();
        file.0.retain(|key, entry| {
            managed.dropped.contains(key)
                || managed.recorded.contains_key(key)
                || entry.is_in(key, current)
        });

        for (key, original) in originals {
            let [old, new] = [current, next].map(|all| all.get(key).cloned().unwrap_or_default());
            let original = match file.0.get(key) {
                _ if managed.named.get(key) == Some(original) => new.clone(),
                Some(kept) if is_placeholder(original) => kept.original.clone(),
                None if is_placeholder(original) => old.clone(),
                _ => original.clone(),
            };

            let mut written = BTreeSet::from([new]);
            if old != original {
                written.insert(old);
            }
            file.0.insert(key.clone(), OverriddenSetting { original, written });
        }

        file
    }

    /// Forgets the originals that no longer need restoring: those restored by hand, and those of dropped settings that
    /// someone else has overwritten.
    ///
    /// Otherwise a later edit to etcdplan's old value would look like a change to revert.
    #[must_use]
    pub fn without_obsolete(mut self, managed: &ManagedSettings, host: &HostSettings) -> Self {
        self.0.retain(|key, _| {
            let is_needed =
                |it: &HostOriginal| !it.is_overwritten || !managed.dropped.contains(key);
            managed.named.contains_key(key) || host.originals.get(key).is_some_and(is_needed)
        });
        self
    }

    /// Forgets the originals that a start has restored.
    #[must_use]
    pub fn without_restored(mut self, managed: &ManagedSettings) -> Self {
        self.0.retain(|key, _| !managed.dropped.contains(key));
        self
    }
}

impl OverriddenSetting {
    /// Whether etcdplan has written a value other than the original. It has not for one that `adopt` copied.
    fn was_changed(&self, key: &SettingName) -> bool {
        self.written.iter().any(|value| !key.is_same(Some(value), Some(&self.original)))
    }

    /// Whether these settings still have a value that etcdplan wrote.
    fn is_in(&self, key: &SettingName, values: &SettingValues) -> bool {
        self.written.iter().any(|written| has_value(values, key, written))
    }
}

impl HostSettings {
    /// Returns the value to restore when the file drops a setting, or else why the setting stays.
    ///
    /// `recorded` is the original in the cluster's record, and `given` the last value there. Others can write that
    /// record, so it supplies a value only if the host confirms it, or has damaged its own copy.
    pub(crate) fn value_to_restore<'a>(
        &'a self,
        key: &SettingName,
        recorded: Option<&'a str>,
        given: Option<&str>,
    ) -> Result<&'a str, WhyLeftAlone> {
        if let Some(original) = self.originals.get(key) {
            // A fix on the host that was then copied into the file is the file's value.
            let is_given = given.is_some_and(|given| {
                !is_placeholder(given) && has_value(&self.current, key, given)
            });
            let is_restored = !original.is_overwritten || is_given;
            return is_restored.then_some(&*original.value).ok_or(WhyLeftAlone::Overwritten);
        }

        // Releases before 0.6 kept no originals.
        let Some(recorded) = recorded else { return Ok("") };

        let is_current = |value: &str| {
            let is_secret = self.current.get(key).is_some_and(|current| is_placeholder(current));
            has_value(&self.current, key, value) || (is_secret && is_placeholder(value))
        };
        if is_current(recorded) && !(self.has_damaged_originals && is_placeholder(recorded)) {
            Ok(recorded)
        } else if !given.is_none_or(is_current) {
            Err(WhyLeftAlone::Overwritten)
        } else if recorded.is_empty() || self.trusts_record(recorded) {
            Ok(recorded)
        } else {
            Err(WhyLeftAlone::Lost)
        }
    }

    /// Whether the record's copy of an original stands in for the host's. It lacks the secrets.
    fn trusts_record(&self, recorded: &str) -> bool {
        self.has_damaged_originals && !is_placeholder(recorded)
    }

    /// Returns the value that a setting had before the file named it. `recorded` is the original in the cluster's
    /// record, and `named` the file's value.
    pub(crate) fn original(
        &self,
        key: &SettingName,
        recorded: Option<&String>,
        named: &str,
    ) -> String {
        // While the file names a setting, an edit on the host is only drift.
        if let Some(original) = self.originals.get(key)
            && (!original.is_overwritten || recorded.is_some())
        {
            return original.value.clone();
        }

        // As in `value_to_restore`, the record is not trusted to supply a value of its own.
        let is_harmless = |value: &str| {
            value.is_empty() || (value == named && named != WITHHELD) || self.trusts_record(value)
        };
        match (recorded, self.current.get(key)) {
            (Some(recorded), _) if is_harmless(recorded) => recorded.clone(),
            (Some(recorded), Some(current)) if key.is_listener() => {
                without_later_listeners(current, recorded)
            }
            (_, current) => current.cloned().unwrap_or_default(),
        }
    }

    /// Returns the original of each setting that the file names, for a start to save.
    pub fn originals_for(&self, managed: &ManagedSettings) -> StartOriginals {
        let originals = managed.named.iter().map(|(key, named)| {
            (key.clone(), self.original(key, managed.recorded.get(key), named))
        });
        StartOriginals(originals.collect())
    }
}

/// Whether a value stands for a secret.
pub(crate) fn is_placeholder(value: &str) -> bool {
    without_digest(value) == WITHHELD || value == OTHER
}

/// Returns a host's `current` listeners without those that someone has opened since the `recorded` list. They are
/// drift, so a revert must not reopen them.
fn without_later_listeners(current: &str, recorded: &str) -> String {
    let (open, recorded) = (Urls::from_setting(current), Urls::from_setting(recorded));
    if !recorded.iter().all(|url| open.contains(url)) {
        return current.to_owned();
    }
    open.iter().filter(|url| !is_left_out(&recorded, url)).cloned().collect::<Urls>().to_string()
}

fn has_value(values: &SettingValues, key: &SettingName, value: &str) -> bool {
    key.is_same(values.get(key).map(String::as_str), Some(value))
}

/// Shows only the names, because the values may be secret.
impl fmt::Debug for OriginalsFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.keys()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listener_that_was_opened_after_the_file_listed_the_others_is_no_original() {
        let (own, local, later) =
            ("http://10.0.0.1:2379", "http://127.0.0.1:2379", "http://10.0.0.1:32379");
        let (key, current) = (SettingName::LISTEN_CLIENT_URLS, format!("{own},{local},{later}"));
        let host = HostSettings {
            current: [(key.clone(), current.clone())].into(),
            ..HostSettings::default()
        };
        let original = |recorded: Option<&str>| {
            host.original(&key, recorded.map(str::to_owned).as_ref(), &format!("{own},{later}"))
        };

        assert_eq!(original(Some(own)), format!("{own},{local}"));
        assert_eq!(original(None), current);
        // The record cannot supply a listener that the host lacks.
        assert_eq!(original(Some("http://0.0.0.0:2379")), current);
    }
}
