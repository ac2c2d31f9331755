//! Detects misspelled names and invalid values of settings, and suggests corrections.

use std::collections::BTreeSet;

use strsim::damerau_levenshtein;

use crate::base::amount::Size;
use crate::base::spelling::nearest;
use crate::base::version::Version;
use crate::model::etcd_config::flag_types;
use crate::model::etcd_config::removed_flags::{UnsupportedSetting, real_spelling};
use crate::model::etcd_config::setting_name::SettingName;

/// Variables that resemble settings, but belong to the wrappers of Flatcar and of Bitnami's image.
const READ_BY_WRAPPERS: [&str; 2] = ["ETCD_SSL_DIR", "ETCD_CONF_FILE"];

/// A problem with a setting's name or value, and its remedy.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SettingMistake {
    pub problem: String,
    pub remedy: String,
}

impl SettingMistake {
    /// Reports a variable that etcd does not know, and so ignores. A name without `ETCD_` is reported only if it spells
    /// a flag, because it may be meant for Go or a wrapper.
    pub(crate) fn in_name(key: &SettingName) -> Option<Self> {
        if !is_unknown_to_etcd(key) {
            return None;
        }

        let remedy = match similar_setting(&as_flag(key), |_| true) {
            Some(meant) => format!("did you mean `{meant}`?"),
            None => "delete it, unless a wrapper or a later etcd reads it".to_owned(),
        };
        Some(Self { problem: format!("etcd has no setting `{key}`"), remedy })
    }

    /// Reports a value that makes etcd exit. The problem text omits the value. A setting that `version` lacks is not
    /// checked.
    pub(crate) fn in_value(
        key: &SettingName,
        value: &str,
        version: Option<Version>,
    ) -> Option<Self> {
        if key.as_str() == "GOMEMLIMIT" {
            return Self::in_memory_limit(value, version);
        }

        let is_ignored = value.is_empty()
            || !is_setting(key)
            || version
                .is_some_and(|version| UnsupportedSetting::find(key, value, version).is_some());
        if is_ignored {
            return None;
        }

        let expected = flag_types::expected(&key.flag()?, value, version)?;
        let remedy = if key.as_str().ends_with("_BYTES")
            && let Ok(Size(bytes)) = value.parse()
        {
            format!("specify the value in bytes: `{bytes}`")
        } else {
            "correct it, because etcd does not start with that value".to_owned()
        };
        Some(Self { problem: format!("`{key}` must be {expected}"), remedy })
    }

    /// Reports a limit on which Go's runtime exits. Go 1.19 added the variable, and older releases of etcd may ignore
    /// it.
    fn in_memory_limit(value: &str, version: Option<Version>) -> Option<Self> {
        let unit = value.trim_start_matches(|c: char| c.is_ascii_digit());
        let is_size = unit != value && ["", "B", "KiB", "MiB", "GiB", "TiB"].contains(&unit);
        let may_be_ignored = version.is_some_and(|version| version < Version::new(3, 5, 16));
        (!is_size && !["", "off"].contains(&value) && !may_be_ignored).then(|| Self {
            problem: "`GOMEMLIMIT` must be a whole number with the unit `B`, `KiB`, `MiB`, `GiB` or `TiB`".to_owned(),
            remedy: "correct it, because etcd does not start with that value".to_owned(),
        })
    }
}

/// Returns the setting that an unknown `ETCD_` name is a near miss of: it has a typo, has the words in another order,
/// or lacks one word or less than half of the name.
pub(crate) fn intended_setting(key: &SettingName) -> Option<SettingName> {
    let has_prefix =
        key.as_str().to_uppercase().starts_with("ETCD_") || after_mistyped_prefix(key).is_some();
    if !has_prefix || READ_BY_WRAPPERS.contains(&key.as_str()) || !is_unknown_to_etcd(key) {
        return None;
    }

    let spelt = as_flag(key);
    let meant = similar_setting(&spelt, |longer| longer.len() <= 2 * spelt.len())?;
    // Two typos turn one short word into another, such as `note` into `name`.
    let is_other_word = spelt.len() < 6 && damerau_levenshtein(&spelt, &as_flag(&meant)) > 1;
    (!is_other_word).then_some(meant)
}

/// Whether a variable seems meant for etcd, but is none of its settings.
fn is_unknown_to_etcd(key: &SettingName) -> bool {
    let spelt = as_flag(key);
    let spells_flag = || {
        (spelt.contains('-') || after_mistyped_prefix(key).is_some())
            && SettingName::from_flag(&spelt).is_known()
    };
    !is_setting(key) && (key.flag().is_some() || spells_flag())
}

/// Spells a variable as a flag, without the dashes.
fn as_flag(key: &SettingName) -> String {
    let name = after_mistyped_prefix(key).unwrap_or(key.as_str());
    let spelt = name.to_lowercase().replace('_', "-");
    spelt.trim_start_matches('-').trim_start_matches("etcd-").trim_start_matches('-').to_owned()
}

/// Returns the rest of a name that begins with `ETCD_` but for one typo. A digit, as in `ETCD1_NAME`, is no typo.
fn after_mistyped_prefix(key: &SettingName) -> Option<&str> {
    let name = key.as_str();
    let (first, rest) = name.split_once('_').unwrap_or((name, ""));
    if first.eq_ignore_ascii_case("ETCD") || first.contains(|c: char| c.is_ascii_digit()) {
        return None;
    }
    if damerau_levenshtein(&first.to_uppercase(), "ETCD") == 1 {
        return Some(rest);
    }
    name.strip_prefix("ETCD")
}

/// Returns the flag that has the words of `spelt` in any order, and this many `more`.
fn with_same_words(spelt: &str, more: usize) -> Option<&'static str> {
    let words: BTreeSet<_> = spelt.split('-').collect();
    if words.len() < 2 {
        return None;
    }

    let fits = |flag: &&str| {
        let own: BTreeSet<_> = flag.split('-').collect();
        own.len() == words.len() + more && own.is_superset(&words)
    };
    flag_types::names().filter(fits).min_by_key(|flag| damerau_levenshtein(spelt, flag))
}

/// Returns the setting whose flag has the words of `spelt`, is nearest to it, begins with it and `may_complete` it, or
/// has one more word.
fn similar_setting(spelt: &str, may_complete: impl Fn(&str) -> bool) -> Option<SettingName> {
    let plain = spelt.trim_start_matches("experimental-");
    let longer = || flag_types::names().find(|flag| flag.starts_with(plain) && may_complete(flag));
    let meant = with_same_words(plain, 0)
        .or_else(|| nearest(plain, flag_types::names()))
        .or_else(longer)
        .or_else(|| with_same_words(plain, 1))?;
    Some(SettingName::from_flag(&real_spelling(&spelt.replace(plain, meant))))
}

/// Whether some release has this setting with exactly this spelling, including the `experimental-` prefix.
fn is_setting(key: &SettingName) -> bool {
    key.is_known()
        && key.flag().is_some_and(|flag| SettingName::from_flag(&real_spelling(&flag)) == *key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_name_gets_the_nearest_one() {
        let remedy = |name| {
            SettingMistake::in_name(&SettingName::from_variable(name)).map(|mistake| mistake.remedy)
        };
        for name in [
            "ETCD_SNAPSHOT_CUONT",
            "ETCD_EXPERIMENTAL_SNAPSHOT_COUNT",
            "snapshot-count",
            "--snapshot-count",
            "etcd_snapshot_count",
            "ETCD_SNAPSHOT-COUNT",
        ] {
            assert_eq!(remedy(name).unwrap(), "did you mean `ETCD_SNAPSHOT_COUNT`?", "{name}");
        }
        for name in [
            "ETCD_SNAPSHOT_COUNT",
            "ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK",
            "GOMAXPROCS",
            "DEBUG",
            "ETCDCTL_API",
            "ETCD_UNSUPPORTED_ARCH",
        ] {
            assert_eq!(remedy(name), None, "{name}");
        }
    }

    #[test]
    fn a_near_miss_may_have_other_words_or_another_prefix() {
        for (name, meant) in [
            ("ETCD_BACKEND_QUOTA_BYTES", "ETCD_QUOTA_BACKEND_BYTES"),
            ("ETCD_QUOTA_BYTES", "ETCD_QUOTA_BACKEND_BYTES"),
            ("ETCD_CLIENT_AUTH", "ETCD_CLIENT_CERT_AUTH"),
            ("ETCD_CA_FILE", "ETCD_TRUSTED_CA_FILE"),
            ("ECTD_SNAPSHOT_COUNT", "ETCD_SNAPSHOT_COUNT"),
            ("ETC_METRICS", "ETCD_METRICS"),
            ("ETCDSNAPSHOT_COUNT", "ETCD_SNAPSHOT_COUNT"),
            ("ETCD__SNAPSHOT_COUNT", "ETCD_SNAPSHOT_COUNT"),
            ("ETCD1_DATA_DIR", ""),
            ("ETCDCTL_KEY", ""),
            ("ETCDCTL_CERT_FILE", ""),
            ("ETC_DIR", ""),
            ("ETCD_IMAGE_TAG", ""),
        ] {
            let found = intended_setting(&SettingName::from_variable(name));
            assert_eq!(found.as_ref().map_or("", SettingName::as_str), meant, "{name}");
        }
    }

    #[test]
    fn a_memory_limit_has_a_binary_unit() {
        let key = SettingName::from_variable("GOMEMLIMIT");
        let is_wrong = |value| SettingMistake::in_value(&key, value, None).is_some();
        assert_eq!(["2GiB", "2000000000B", "1024", "off", ""].map(is_wrong), [false; 5]);
        assert_eq!(["2GB", "2Gi", "1.5GiB", "-1", "GiB"].map(is_wrong), [true; 5]);
    }

    #[test]
    fn values_are_read_as_go_reads_them() {
        for (flag, right, wrong) in [
            ("quota-backend-bytes", "-1", "8GB"),
            ("snapshot-count", "0x10", "-1"),
            ("snapshot-count", "10_000", "10_"),
            ("pre-vote", "T", "yes"),
            ("auth-token", "simple", "Simple"),
            ("auth-token", "simple,a=b", "simple,a"),
            ("auth-token", "jwt,a=b,c=d", "jwt,a=b,a=c"),
            ("logger", "zap", "json"),
            ("v2-deprecation", "gone", "yes"),
            ("max-concurrent-streams", "4294967295", "4294967296"),
            ("experimental-compact-hash-check-time", "1m", "0s"),
            ("feature-gates", "InitialCorruptCheck=true", "InitialCorruptCheck"),
            ("feature-gates", "LaterFeature=true", "InitalCorruptCheck=true"),
            ("log-level", "warn", "warning"),
            ("tls-min-version", "TLS1.2", "1.2"),
            ("listen-metrics-urls", "unix://a", "http://10.0.0.1"),
            ("listen-metrics-urls", "http://localhost:1", "http://127.0.0.1:1,http://etcd1:1"),
            ("listen-client-http-urls", "http://${address}:1", "https://etcd1.example:1"),
            ("listen-metrics-urls", "http://0.0.0.0:23790", "http://0.0.0.0:237900"),
            ("grpc-keepalive-timeout", "1.5s", "20"),
            ("auto-compaction-retention", "1", "1d"),
            ("listen-metrics-urls", "http://[::1]:1", "0.0.0.0:2381"),
        ] {
            let is_wrong = |value| {
                SettingMistake::in_value(&SettingName::from_flag(flag), value, None).is_some()
            };
            assert_eq!([right, "", wrong].map(is_wrong), [false, false, true], "{flag}");
        }
    }
}
