//! The name of a setting, and when two of its values are equivalent.

use std::borrow::{Borrow, Cow};
use std::collections::BTreeSet;
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::url::{Url, Urls};
use crate::model::etcd_config::flag_types;
use crate::model::etcd_config::flag_types::FlagType;

/// The `ETCD_*` variables that do not stand for a flag. etcd ignores `ETCD_VERSION`, and reads the others directly.
const WITHOUT_FLAG: [&str; 4] =
    ["ETCD_CLIENT_DEBUG", "ETCD_UNSUPPORTED_ARCH", "ETCD_VERIFY", "ETCD_VERSION"];

/// The name of a setting: an environment variable such as `ETCD_DATA_DIR`, which also stands for its flag, or a field
/// of the container such as `image`.
#[derive(
    Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[schemars(rename = "Key")]
pub(crate) struct SettingName(Cow<'static, str>);

impl SettingName {
    pub(crate) const CONFIG_FILE: Self = Self::named("ETCD_CONFIG_FILE");
    pub(crate) const DATA_DIR: Self = Self::named("ETCD_DATA_DIR");
    pub(crate) const WAL_DIR: Self = Self::named("ETCD_WAL_DIR");
    pub(crate) const NAME: Self = Self::named("ETCD_NAME");
    pub(crate) const ADVERTISE_CLIENT_URLS: Self = Self::named("ETCD_ADVERTISE_CLIENT_URLS");
    pub(crate) const PEER_URLS: Self = Self::named("ETCD_INITIAL_ADVERTISE_PEER_URLS");
    pub(crate) const LISTEN_PEER_URLS: Self = Self::named("ETCD_LISTEN_PEER_URLS");
    pub(crate) const LISTEN_CLIENT_URLS: Self = Self::named("ETCD_LISTEN_CLIENT_URLS");
    /// The name under which the image of a static pod or a container is tracked as a setting.
    pub(crate) const IMAGE: Self = Self::named("image");
    /// The setting for the number of failed startup probes after which the kubelet restarts a static pod's container.
    pub(crate) const STARTUP_FAILURES: Self = Self::named("startupProbe.failureThreshold");

    pub(crate) const fn named(variable: &'static str) -> Self {
        Self(Cow::Borrowed(variable))
    }

    pub(crate) fn from_variable(variable: &str) -> Self {
        Self(variable.to_owned().into())
    }

    /// Converts a flag without its leading dashes, such as `data-dir`, to the name of its setting.
    pub(crate) fn from_flag(flag: &str) -> Self {
        Self(format!("ETCD_{}", flag.to_uppercase().replace('-', "_")).into())
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the flag without its leading dashes, or `None` if the setting has no flag.
    pub(crate) fn flag(&self) -> Option<String> {
        let name = self.0.strip_prefix("ETCD_")?;
        let has_flag = name.starts_with(|c: char| c.is_ascii_uppercase())
            && name == name.to_uppercase()
            && !WITHOUT_FLAG.contains(&self.as_str());
        has_flag.then(|| name.to_lowercase().replace('_', "-"))
    }

    /// Whether two values of this setting are equivalent, such as `60s` and `1m`. `None` stands for an absent setting,
    /// which matches an empty value but not an explicit default.
    pub(crate) fn is_same(&self, one: Option<&str>, other: Option<&str>) -> bool {
        let (one, other) = (one.unwrap_or_default(), other.unwrap_or_default());
        if one == other || one.is_empty() || other.is_empty() {
            return one == other;
        }

        match self.flag_type() {
            Some(FlagType::Boolean) => means_same(one, other, flag_types::boolean),
            Some(FlagType::Number) => means_same(one, other, flag_types::number),
            Some(FlagType::Duration) => means_same(one, other, flag_types::nanoseconds),
            Some(FlagType::Directory) => one.trim_end_matches('/') == other.trim_end_matches('/'),
            Some(FlagType::Urls) => Urls::from_setting(one) == Urls::from_setting(other),
            _ if self.as_str() == "ETCD_INITIAL_CLUSTER" => means_same(one, other, peers),
            // The configuration file stores a duration as a number of nanoseconds.
            None if self.flag().is_some() => {
                means_same(one, other, |text| flag_types::nanoseconds(text).or(text.parse().ok()))
                    && flag_types::nanoseconds(one).or(flag_types::nanoseconds(other)).is_some()
            }
            _ => false,
        }
    }

    /// Whether this is the setting of `listenPeerURLs` or `listenClientURLs`.
    pub(crate) fn is_listener(&self) -> bool {
        *self == Self::LISTEN_PEER_URLS || *self == Self::LISTEN_CLIENT_URLS
    }

    /// Whether Go reads this value as `true`.
    pub(crate) fn is_true(value: &str) -> bool {
        flag_types::boolean(value) == Some(true)
    }

    /// Parses a number as Go does, including `0x100` and `1_000`. Returns `None` if it is invalid or negative.
    pub(crate) fn number(value: &str) -> Option<u64> {
        flag_types::number(value)?.try_into().ok()
    }

    /// Whether a release of etcd has this setting's flag, with or without the `experimental-` prefix.
    pub(crate) fn is_known(&self) -> bool {
        self.flag_type().is_some()
    }

    /// Returns the type of the setting's flag, or `None` if no known release of etcd has the flag.
    pub(super) fn flag_type(&self) -> Option<FlagType> {
        FlagType::of_flag(&self.flag()?)
    }
}

fn means_same<'a, T: Eq>(one: &'a str, other: &'a str, read: fn(&'a str) -> Option<T>) -> bool {
    read(one).is_some_and(|one| read(other) == Some(one))
}

fn peers(list: &str) -> Option<BTreeSet<(&str, Url)>> {
    let peers = list.split(',').filter(|peer| !peer.is_empty()).map(|peer| peer.split_once('='));
    peers.map(|peer| peer.map(|(name, url)| (name, Url::observed(url.trim())))).collect()
}

impl Borrow<str> for SettingName {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for SettingName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests;
