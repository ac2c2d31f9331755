//! The rules that judge a member's settings, for `validate`, `plan` and `doctor`.
//!
//! A rule says what etcd does with the settings, and the caller decides whether that is a refusal or a warning. The
//! common checks of etcd's `Config.Validate` are repeated here, because a plan is made without the etcd binary. Where a
//! driver has the binary, `live/drivers/trial_start.rs` asks it about the rest. `mistyped_settings.rs` checks types.

mod compaction;
mod features;
mod limits;
mod listeners;
mod timers;
mod tls;
mod unsupported;

use std::collections::BTreeSet;

use crate::base::version::Version;
use crate::model::etcd_config::{SettingMistake, SettingName, SettingValues, UnsupportedSetting};

pub(crate) use compaction::CompactionRetention;
pub(crate) use tls::KeyAlgorithm;

/// One member's settings, with the facts that decide how etcd reads them. `None` means unknown.
#[derive(Clone, Debug, Default)]
pub(crate) struct MemberSettings {
    pub values: SettingValues,
    /// The settings that the topology file asks for.
    pub requested: BTreeSet<SettingName>,
    /// The version of etcd that reads the values.
    pub version: Option<Version>,
    /// The version that the member runs now.
    pub running_version: Option<Version>,
    /// The key type of the certificate that the member presents to clients.
    pub server_key: Option<KeyAlgorithm>,
    /// The key type of the certificate that the member presents to peers.
    pub peer_key: Option<KeyAlgorithm>,
}

/// A problem that a rule found in a member's settings.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SettingProblem {
    pub effect: SettingEffect,
    pub mistake: SettingMistake,
    /// An absent setting whose default was assumed, and that could resolve the problem.
    pub assumed: Option<&'static str>,
}

/// What etcd does with a bad setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SettingEffect {
    /// etcd exits during startup.
    Exits,
    /// etcd starts, but rejects all or nearly all writes, every transaction, or TLS handshakes.
    BlocksRequests,
    /// etcd runs as if the setting were absent.
    Ignored,
    /// etcd keeps so much history that auto-compaction is effectively off.
    EndlessRetention,
    /// etcd starts, but the setting is probably a mistake: it may harm clients or performance, or lack its effect.
    Risky,
}

impl MemberSettings {
    /// Checks the settings against every rule, and returns the problems found.
    pub(crate) fn problems(&self) -> Vec<SettingProblem> {
        let rules = [
            timers::problems,
            limits::problems,
            listeners::problems,
            tls::problems,
            compaction::problems,
            features::problems,
            unsupported::problems,
        ];
        rules.iter().flat_map(|rule| rule(self)).collect()
    }

    /// Whether etcd reads the values from a configuration file, which has its own keys and defaults.
    pub(crate) fn uses_config_file(&self) -> bool {
        self.values.contains_key(&SettingName::CONFIG_FILE)
    }

    /// Whether etcd accepts only peers whose certificates have certain names.
    pub(crate) fn restricts_peer_names(&self) -> bool {
        ["ETCD_PEER_CERT_ALLOWED_CN", "ETCD_PEER_CERT_ALLOWED_HOSTNAME"]
            .iter()
            .any(|name| self.get(name).is_some())
    }

    /// Whether etcd obeys a restriction of names that etcdplan writes. In a configuration file, that is a list, which
    /// 3.5.14 rejects and older releases ignore.
    pub(crate) fn can_restrict_names(&self) -> bool {
        !(self.uses_config_file() && self.is_older_than(5, 15))
    }

    /// Returns the value that etcd uses, or `None` if the setting is absent, empty, or unsupported by its version.
    fn get(&self, name: &str) -> Option<&str> {
        let (key, value) = self.values.get_key_value(name)?;
        let is_lacking = self
            .version
            .is_some_and(|version| UnsupportedSetting::find(key, value, version).is_some());
        if value.is_empty() || is_lacking || unsupported::first_release(self, key).is_some() {
            return None;
        }
        Some(value)
    }

    fn is_on(&self, name: &str) -> bool {
        self.get(name).is_some_and(SettingName::is_true)
    }

    fn number(&self, name: &str) -> Option<u64> {
        SettingName::number(self.get(name)?)
    }

    fn list(&self, name: &str) -> Vec<&str> {
        self.get(name).map_or_default(|value| value.split(',').collect())
    }

    /// Whether etcd is known to be older than release 3.`minor`.`patch`.
    fn is_older_than(&self, minor: u16, patch: u16) -> bool {
        self.version.is_some_and(|version| version < Version::new(3, minor, patch))
    }
}

impl SettingProblem {
    /// Whether to report the problem even if the host's own settings are unknown. That is so if it assumes no default,
    /// or one that few hosts change.
    pub(crate) fn is_likely(&self) -> bool {
        self.assumed.is_none_or(|name| [listeners::REUSE_PORT, listeners::HTTP].contains(&name))
    }

    fn new(effect: SettingEffect, problem: impl Into<String>, remedy: impl Into<String>) -> Self {
        let mistake = SettingMistake { problem: problem.into(), remedy: remedy.into() };
        Self { effect, mistake, assumed: None }
    }

    /// Records the first absent setting among `names` as the default that this problem assumes.
    fn assuming_defaults(self, settings: &MemberSettings, names: &[&'static str]) -> Self {
        let assumed = names.iter().copied().find(|name| !settings.values.contains_key(*name));
        Self { assumed, ..self }
    }
}

#[cfg(test)]
mod tests;
