//! Resolves each setting of a member from the file, the cluster's record, the host and its originals: which value the
//! member has, and what a revert does.

use std::collections::BTreeSet;

use crate::base::amount::Size;
use crate::base::url::{Url, Urls};
use crate::model::cluster::member::MemberId;
use crate::model::etcd_config::{SettingName, urls};
use crate::model::evidence::databases::{QUOTA, quota_setting};
use crate::model::evidence::given_settings::settings_to_record;
use crate::model::evidence::hosts::covers;
use crate::model::evidence::originals::{HostSettings, WhyLeftAlone, is_placeholder};
use crate::model::evidence::recorded_secrets::without_digest;
use crate::model::evidence::secret_values::OTHER;
use crate::model::evidence::settings_record::{GivenValue, SettingState, SettingsBase, is_named};
use crate::model::topology::{MemberSpec, SettingsPolicy, Topology, TopologyFile};
use crate::plan::start_settings::whole_lists;

/// Whether the driver saves the original value of each setting that it overrides, so that it can be restored later.
pub(crate) fn keeps_originals(topology: &Topology) -> bool {
    let driver = topology.driver.capabilities();
    driver.runs_locally || (driver.probes_hosts && topology.host.settings == SettingsPolicy::Write)
}

/// The evidence about one member's settings, apart from the cluster's record.
pub(crate) struct SettingsEvidence<'a> {
    pub id: MemberId,
    pub entry: &'a MemberSpec,
    pub file: &'a TopologyFile,
    /// The settings on its host, if the plan is made from the hosts.
    pub host: Option<&'a HostSettings>,
    pub quota: Option<ReportedQuota>,
    pub process: &'a ProcessSettings,
}

/// The quota that etcd itself reports.
#[derive(Clone, Copy)]
pub(crate) enum ReportedQuota {
    Limited(Size),
    Unlimited,
}

/// How a member's process contradicts the record.
pub(crate) enum ProcessSettings {
    /// It does not, or it was not compared.
    AsRecorded,
    /// It already has the file's settings. This has its host's settings, if the `ssh` driver has read them.
    AsInFile(Option<HostSettings>),
    /// It differs from the file in these settings, although the record does not.
    Drifted(BTreeSet<SettingName>),
}

impl SettingsEvidence<'_> {
    /// Replaces each of the member's recorded settings with its resolution.
    pub(crate) fn resolve_all(&self, base: &mut SettingsBase) {
        let named = settings_to_record(self.entry);
        let recorded = base.given.0.get(&self.id).into_iter().flat_map(|given| given.keys());
        let saved = self.host.iter().flat_map(|host| host.originals.keys());
        let keys: BTreeSet<_> = named.keys().chain(recorded).chain(saved).cloned().collect();

        for key in &keys {
            let in_file = named.get(key).map(String::as_str);
            let resolved = self.resolve(key, in_file, base.setting(self.id, key));
            base.insert(self.id, key, &resolved);
        }
        if let ProcessSettings::AsInFile(_) = self.process {
            base.found.insert(self.id);
        }
    }

    /// Resolves one setting. The host outranks the record, and the process outranks both.
    fn resolve(
        &self,
        key: &SettingName,
        in_file: Option<&str>,
        recorded: SettingState,
    ) -> SettingState {
        let mut setting = recorded;
        if keeps_originals(self.file) {
            setting = self.with_saved_original(key, setting);
            if setting.is_dropped(key, self.entry) {
                setting = self.with_revert(key, setting);
            }
        }
        if key.as_str() == QUOTA {
            setting = self.with_reported_quota(setting);
        }

        // A list that is marked as unknown would count as edited, and close such a listener.
        let has_unlisted =
            || self.host.is_some_and(|it| whole_lists::has_unlisted(self.entry, key, &it.current));
        match self.process {
            ProcessSettings::AsInFile(host) => self.as_found(key, in_file, host.as_ref(), setting),
            ProcessSettings::Drifted(keys)
                if keys.contains(key) && setting.given != GivenValue::Never && !has_unlisted() =>
            {
                SettingState { given: GivenValue::Unknown, ..setting }
            }
            ProcessSettings::AsRecorded | ProcessSettings::Drifted(_) => setting,
        }
    }

    /// Takes the original from the host. The record misses starts made without a quorum, and is lost in a restore.
    fn with_saved_original(&self, key: &SettingName, mut setting: SettingState) -> SettingState {
        let Some(host) = self.host else { return setting };
        let Some(saved) = host.originals.get(key).filter(|saved| !saved.is_overwritten) else {
            return setting;
        };
        let (original, is_dropped) = (saved.value.as_str(), !is_named(self.entry, key));
        let is_restored = is_dropped && self.may_restore(key, original);

        if key.is_listener() && !is_restored && setting.given == GivenValue::Never {
            // Only the file can have added URLs to the original. Recording them lets a start close the dropped ones.
            let added = added_urls(&urls(&host.current, key), original);
            if !added.is_empty() {
                setting.given = GivenValue::Known(added.to_string());
            }
        }
        if is_dropped && !is_restored {
            return setting;
        }

        let is_original = |value: Option<&str>| key.is_same(value, Some(original));
        let is_recorded = setting.given != GivenValue::Never;
        let looks_reverted =
            !is_recorded || setting.given.known().is_some_and(|it| is_original(Some(it)));
        if is_dropped && looks_reverted {
            let current = host.current.get(key).map_or("", String::as_str);
            setting.given = if is_placeholder(current) || is_original(Some(current)) {
                GivenValue::Unknown
            } else {
                GivenValue::Known(current.to_owned())
            };
        } else if !is_recorded || is_original(setting.original.as_deref()) {
            return setting;
        }
        SettingState { original: Some(original.to_owned()), is_corrected: true, ..setting }
    }

    /// Decides what becomes of a dropped setting: it gets its original back, is removed, or stays.
    fn with_revert(&self, key: &SettingName, setting: SettingState) -> SettingState {
        let (original, given) = (setting.original.as_deref(), setting.given.known());
        let stays = |why: WhyLeftAlone| SettingState {
            is_corrected: setting.is_corrected || why != WhyLeftAlone::Original,
            left_alone: Some(why),
            ..SettingState::default()
        };

        if !self.may_restore(key, original.unwrap_or_default()) {
            // Deleting the whole field closes only the listeners that the file has added to the host's own.
            let own = original.filter(|_| !is_named(self.entry, key));
            match given.zip(own).map(|(given, own)| added_urls(&Urls::from_setting(given), own)) {
                Some(added) if added.is_empty() => stays(WhyLeftAlone::Original),
                Some(added) => SettingState {
                    given: GivenValue::Known(added.to_string()),
                    original: None,
                    ..setting
                },
                None => SettingState { original: None, ..setting },
            }
        } else if original.is_some() && given.is_some() && key.is_same(original, given) {
            stays(WhyLeftAlone::Original)
        } else if let Some(Err(why)) = self.host.map(|it| it.value_to_restore(key, original, given))
        {
            stays(why)
        } else if original == Some(OTHER) {
            // Both secrets would appear as the same placeholder.
            SettingState { given: GivenValue::Unknown, ..setting }
        } else {
            setting
        }
    }

    /// Takes the quota from etcd. A quota is often raised during an alarm, when nothing can be recorded.
    fn with_reported_quota(&self, mut setting: SettingState) -> SettingState {
        let recorded = setting.given.known().and_then(SettingName::number);
        match self.quota {
            Some(ReportedQuota::Limited(Size(bytes)))
                if recorded.is_some_and(|it| it != 0 && it != bytes) =>
            {
                setting.given = GivenValue::Known(bytes.to_string());
            }
            Some(ReportedQuota::Unlimited)
                if quota_setting(self.entry.host.env.get(QUOTA)).is_some() =>
            {
                if keeps_originals(self.file) && setting.given == GivenValue::Never {
                    setting.original = Some("-1".to_owned());
                }
                setting.given = GivenValue::Known("-1".to_owned());
            }
            _ => {}
        }
        setting
    }

    /// Returns the state of a setting whose process already matches the file.
    fn as_found(
        &self,
        key: &SettingName,
        in_file: Option<&str>,
        host: Option<&HostSettings>,
        mut setting: SettingState,
    ) -> SettingState {
        if let Some(value) = in_file {
            let is_new = setting.original.is_none() && !setting.given.may_be_set();
            if let Some(host) = host.filter(|_| is_new && keeps_originals(self.file)) {
                let saved = host.originals.get(key).filter(|saved| !saved.is_overwritten);
                let original = saved.map_or(without_digest(value), |saved| &saved.value);
                setting.original = Some(original.to_owned());
            }
            setting.given = GivenValue::Known(value.to_owned());
        } else if setting.is_dropped(key, self.entry) {
            // A removal stays on record, because a host that the member moves to may still have the setting.
            let is_removed = setting.original.take().is_none_or(|original| original.is_empty());
            setting.given = if is_removed && !key.is_listener() {
                GivenValue::Known(String::new())
            } else {
                GivenValue::Never
            };
        } else if key.is_listener() {
            setting.given = GivenValue::Never;
        }
        setting
    }

    /// Whether a dropped setting may get its original value back.
    ///
    /// Listen URLs may only if the file omits their field, and the original ones still serve the member's URLs.
    /// Otherwise the URLs that the file has dropped are closed.
    fn may_restore(&self, key: &SettingName, original: &str) -> bool {
        if !key.is_listener() {
            return true;
        }

        let host = &self.entry.host;
        let needed = if *key == SettingName::LISTEN_PEER_URLS {
            &host.listen_peer_urls
        } else {
            &host.listen_client_urls
        };
        let original = Urls::from_setting(original);
        // A wildcard stands for the unknown address of a host name.
        let is_served = |needed: &Url| {
            original
                .iter()
                .any(|url| covers(url, needed) || (covers(needed, url) && !url.is_localhost()))
        };
        !is_named(self.entry, key) && needed.iter().all(is_served)
    }
}

/// Returns those of the `urls` that the host's `original` list lacks.
fn added_urls(urls: &Urls, original: &str) -> Urls {
    urls.without(&Urls::from_setting(original).iter().cloned().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: &str = "http://10.0.0.1:2379";
    const LOCAL: &str = "http://127.0.0.1:2379";

    /// Resolves a setting that the file has dropped, on a host that has the `current` value and no saved original.
    fn dropped(
        name: &'static str,
        [original, given, current]: [&str; 3],
        is_damaged: bool,
    ) -> SettingState {
        let text = format!(
            "apiVersion: etcdplan/v1\ncluster: {{name: t}}\ndriver: {{kind: ssh}}\n\
             members: [{{name: m1, peerURLs: ['http://10.0.0.1:2380'], clientURLs: ['{OWN}']}}]"
        );
        let file = TopologyFile::from(
            crate::model::topology::load("t.yaml", text.as_bytes()).unwrap().topology,
        );
        let key = SettingName::named(name);
        let host = HostSettings {
            current: [(key.clone(), current.to_owned())].into(),
            has_damaged_originals: is_damaged,
            ..HostSettings::default()
        };
        let evidence = SettingsEvidence {
            id: MemberId(1),
            entry: &file.members[0],
            file: &file,
            host: Some(&host),
            quota: None,
            process: &ProcessSettings::AsRecorded,
        };
        let (given, original) = (GivenValue::Known(given.to_owned()), Some(original.to_owned()));
        evidence.resolve(&key, None, SettingState { given, original, ..SettingState::default() })
    }

    #[test]
    fn deleting_a_field_closes_only_the_listeners_that_the_file_has_added() {
        let (name, extra) = ("ETCD_LISTEN_CLIENT_URLS", "http://127.0.0.1:12379");
        let kept = dropped(name, [LOCAL, LOCAL, &format!("{OWN},{LOCAL}")], false);
        assert_eq!(kept.left_alone, Some(WhyLeftAlone::Original));

        let both = format!("{LOCAL}, {extra}");
        assert_eq!(dropped(name, [LOCAL, &both, &both], false).given.known(), Some(extra));
    }

    #[test]
    fn the_record_replaces_damaged_originals_but_not_missing_ones() {
        assert_eq!(dropped(QUOTA, ["4", "8", "8"], true).original.as_deref(), Some("4"));
        assert_eq!(dropped(QUOTA, ["4", "8", "8"], false).left_alone, Some(WhyLeftAlone::Lost));
        for is_damaged in [true, false] {
            let edited = dropped(QUOTA, ["4", "8", "6"], is_damaged);
            assert_eq!(edited.left_alone, Some(WhyLeftAlone::Overwritten));
        }
    }
}
