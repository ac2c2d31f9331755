//! How a member's settings differ from what the topology file asks for.

use std::collections::BTreeMap;

use crate::base::url::{Url, UrlSet, Urls};
use crate::model::etcd_config::{SettingName, StoredSettings, urls};
use crate::model::evidence::closed_listeners::ClosedListeners;
use crate::model::evidence::hosts::HostFacts;
use crate::model::evidence::hosts::variables::variables_on;
use crate::model::evidence::secret_values;
use crate::model::topology::MemberSpec;

/// The differences between one member's settings in the topology file, on its host, and in its process.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct MemberDrift {
    /// How each setting differs between the topology file and the host. A restart with the file's settings resolves
    /// that.
    pub from_file: BTreeMap<SettingName, SettingDrift>,
    /// Differences between the stored settings and the running process, in settings that the topology file does
    /// not set.
    pub pending: Vec<String>,
}

/// Why a member is not known to run with one of the file's settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SettingDrift {
    /// The setting's value on the host differs from the one in the topology file. The text names both values.
    Differs(String),
    /// etcd's configuration file agrees with the topology file, but changed after the process started, so the process
    /// may run with another value.
    Unverified,
}

impl MemberDrift {
    /// Compares an entry with the stored and running settings on its host. `closed` has the listeners that the file
    /// closes.
    pub(crate) fn between(entry: &MemberSpec, closed: &ClosedListeners, facts: &HostFacts) -> Self {
        let (mut wanted, mut from_file) = (variables_on(entry, facts), BTreeMap::new());
        secret_values::withhold(&mut wanted);
        let stored = facts.stored.as_ref().map(StoredSettings::values);
        let is_stale = stored.is_some() && facts.process.is_some() && facts.running().is_none();

        for (key, value) in &wanted {
            if let Some(how) = where_it_differs(key, facts, |has| !key.is_same(has, Some(value))) {
                from_file.insert(key.clone(), and_the_file(&how, value));
            } else if is_stale {
                from_file.insert(key.clone(), SettingDrift::Unverified);
            }
        }

        for (key, listeners) in listeners_of(entry) {
            let is_own = entry.own_listeners().any(|(own, _)| own == key.as_str());
            let serves = |present: &Urls| {
                let present = UrlSet::new(present);
                listeners.iter().all(|url| present.covers(url))
            };
            // The default listeners are only a guess, unless the process has them.
            let is_needed =
                is_own || facts.running().is_some_and(|running| serves(&urls(running, &key)));
            let differs = |has: Option<&str>| {
                let present = &Urls::from_setting(has.unwrap_or_default());
                (is_needed && !serves(present))
                    || present.iter().any(|url| {
                        closed.contains(&key, url) || (is_own && has_other_scheme(url, listeners))
                    })
            };

            let how = where_it_differs(&key, facts, differs);
            from_file.extend(how.map(|how| (key, and_the_file(&how, &listeners.to_string()))));
        }

        let mut pending = Vec::new();
        for edit @ PendingSettingEdit { key, next, .. } in edits(facts) {
            if let Some(value) = own_field(entry, key).filter(|it| !key.is_same(Some(it), next)) {
                let how = format!("its next start will use {}", shown(next));
                from_file.insert(key.clone(), and_the_file(&how, &value));
            } else if !wanted.contains_key(key) && !from_file.contains_key(key) {
                pending.push(edit.line());
            }
        }

        Self { from_file, pending }
    }

    /// Returns one line for each setting that differs from the topology file, and a single line for all unverified
    /// ones.
    pub(crate) fn lines(&self) -> impl Iterator<Item = String> {
        let mut lines = Vec::new();
        for (key, drift) in &self.from_file {
            if let SettingDrift::Differs(how) = drift {
                lines.push(format!("{key}: {how}"));
            }
        }

        if self.has_unverified() {
            lines.push(
                "the config file is newer than the process, so its settings are unverified"
                    .to_owned(),
            );
        }
        lines.into_iter()
    }

    pub(super) fn has_unverified(&self) -> bool {
        self.from_file.values().any(|drift| *drift == SettingDrift::Unverified)
    }

    /// Returns the message of a finding about these differences.
    pub(crate) fn headline(&self, member: &str) -> String {
        let is_certain = self.from_file.values().any(|drift| *drift != SettingDrift::Unverified);
        let verb = if is_certain { "differ" } else { "may differ" };
        format!("the settings of {member} {verb} from the file")
    }
}

/// Describes a setting's unwanted value on the host, as judged by `differs`. The running value is checked before the
/// stored one. Returns `None` if neither differs.
fn where_it_differs(
    key: &SettingName,
    facts: &HostFacts,
    differs: impl Fn(Option<&str>) -> bool,
) -> Option<String> {
    let running =
        facts.running().map(|values| ("it runs with", values.get(key).map(String::as_str)));
    let stored = facts.stored.as_ref().map(|stored| ("its next start will use", stored.get(key)));
    let (words, has) = running.into_iter().chain(stored).find(|(_, has)| differs(*has))?;
    Some(format!("{words} {}", shown(has)))
}

/// Completes the description of a difference with the file's value.
fn and_the_file(how: &str, value: &str) -> SettingDrift {
    SettingDrift::Differs(format!("{how}, and the file says {}", shown(Some(value))))
}

/// Returns the entry's value for a setting that has a dedicated field, such as `host.dataDir`.
fn own_field(entry: &MemberSpec, key: &SettingName) -> Option<String> {
    let fields = [
        (SettingName::NAME, Some(entry.name.to_string())),
        (SettingName::ADVERTISE_CLIENT_URLS, Some(entry.client_urls.to_string())),
        (SettingName::DATA_DIR, entry.host.data_dir.clone()),
        (SettingName::WAL_DIR, entry.host.wal_dir.clone()),
    ];
    fields.into_iter().find(|(own, _)| own == key)?.1
}

/// Returns the listen URLs of an entry, whether they are its own or the defaults.
pub(crate) fn listeners_of(entry: &MemberSpec) -> [(SettingName, &Urls); 2] {
    [
        (SettingName::LISTEN_PEER_URLS, &entry.host.listen_peer_urls),
        (SettingName::LISTEN_CLIENT_URLS, &entry.host.listen_client_urls),
    ]
}

/// Whether a process that listens on `present` serves `wanted`.
pub(crate) fn covers(present: &Url, wanted: &Url) -> bool {
    present == wanted
        || (present.is_wildcard()
            && (present.scheme(), present.port()) == (wanted.scheme(), wanted.port()))
}

/// Whether `wanted` lists the address of `present` only with another scheme. It may list both: one client port can
/// serve both http and https.
pub(crate) fn has_other_scheme(present: &Url, wanted: &Urls) -> bool {
    !wanted.contains(present) && wanted.iter().any(|url| url.is_at(present))
}

/// A stored setting that has changed since the process started.
#[derive(Clone, Copy)]
struct PendingSettingEdit<'a> {
    key: &'a SettingName,
    now: Option<&'a str>,
    next: Option<&'a str>,
}

impl PendingSettingEdit<'_> {
    fn line(self) -> String {
        let (key, now, next) = (self.key, shown(self.now), shown(self.next));
        format!("{key}: it runs with {now}, and its next start will use {next}")
    }
}

/// Returns a line for each difference between the stored and the running settings.
pub(super) fn pending_edits(facts: &HostFacts) -> Vec<String> {
    edits(facts).into_iter().map(PendingSettingEdit::line).collect()
}

/// Returns the etcd settings whose stored value differs from the running one, and would take effect at a restart.
fn edits(facts: &HostFacts) -> Vec<PendingSettingEdit<'_>> {
    let Some((stored, running)) = facts.stored.as_ref().zip(facts.running()) else {
        return Vec::new();
    };
    let only_running = running.keys().filter(|key| !stored.settings.contains_key(*key));
    let keys = stored.settings.keys().chain(only_running);
    let edits = keys.filter(|key| key.flag().is_some() && !is_only_for_joining(key)).map(|key| {
        PendingSettingEdit { key, now: running.get(key).map(String::as_str), next: stored.get(key) }
    });
    edits.filter(|edit| !edit.key.is_same(edit.now, edit.next)).collect()
}

/// Whether etcd ignores a setting once its member has data. Installers rewrite these whenever their inventory changes.
fn is_only_for_joining(key: &SettingName) -> bool {
    key.as_str().starts_with("ETCD_INITIAL_CLUSTER")
}

fn shown(value: Option<&str>) -> String {
    value
        .filter(|value| !value.is_empty())
        .map_or_else(|| "the default".to_owned(), |value| format!("`{value}`"))
}
