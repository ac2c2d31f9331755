//! The settings that releases of etcd have removed. A table is needed because the etcd in an image cannot be
//! asked before it starts. Even an installed binary names only the first flag that it rejects, and never a
//! variable.

use crate::base::finding::Finding;
use crate::base::version::Version;
use crate::config::Key;

/// Flags without a successor, by the minor version of etcd 3 that removed them.
const DROPPED: [(u16, &str); 3] = [
    (5, "debug log-package-levels"),
    (
        6,
        "enable-v2 experimental-enable-v2v3 proxy proxy-dial-timeout proxy-failure-wait \
         proxy-read-timeout proxy-refresh-interval proxy-write-timeout",
    ),
    (7, "discovery discovery-proxy"),
];

/// Flags that 3.5 has renamed.
const RENAMED: [(&str, &str); 2] = [
    ("log-output", "ETCD_LOG_OUTPUTS"),
    ("experimental-backend-bbolt-freelist-type", "ETCD_BACKEND_BBOLT_FREELIST_TYPE"),
];

/// 3.7 has no `experimental-` flag. These became feature gates, and the others lost the prefix.
const FEATURE_GATES: [(&str, &str); 6] = [
    ("compact-hash-check-enabled", "CompactHashCheck"),
    ("enable-lease-checkpoint", "LeaseCheckpoint"),
    ("enable-lease-checkpoint-persist", "LeaseCheckpointPersist"),
    ("initial-corrupt-check", "InitialCorruptCheck"),
    ("stop-grpc-service-on-defrag", "StopGRPCServiceOnDefrag"),
    ("txn-mode-write-with-shared-buffer", "TxnModeWriteWithSharedBuffer"),
];

/// Removed values of flags that still exist.
const VALUES: [(u16, &str, &str); 2] =
    [(5, "logger", "capnslog"), (6, "v2-deprecation", "not-yet")];

/// A setting that a version of etcd no longer has.
#[derive(Clone, Debug)]
pub(crate) struct Removed {
    key: Key,
    since: Version,
    /// Set if only this value was removed. etcd then rejects it in a variable too.
    value: Option<&'static str>,
    /// The replacement with the same effect, as a line of `host.env`.
    successor: Option<String>,
}

impl Removed {
    /// `None`: as far as is known, this version accepts the setting.
    pub(crate) fn find(key: &Key, value: &str, version: Version) -> Option<Self> {
        let flag = &*key.flag()?;
        let since = |minor| Self {
            key: key.clone(),
            since: Version::new(3, minor, 0),
            value: None,
            successor: None,
        };
        let is_dropped = |(_, flags): &&(u16, &str)| flags.split(' ').any(|name| name == flag);
        let removed = if let Some((minor, _)) = DROPPED.iter().find(is_dropped) {
            since(*minor)
        } else if let Some((_, new)) = RENAMED.iter().find(|(old, _)| *old == flag) {
            Self { successor: Some(format!("{new}: \"{value}\"")), ..since(5) }
        } else if let Some(plain) = flag.strip_prefix("experimental-") {
            let successor = match FEATURE_GATES.iter().find(|(old, _)| *old == plain) {
                Some((_, gate)) => {
                    format!("ETCD_FEATURE_GATES: \"{gate}={}\"", Key::is_true(value))
                }
                None => format!("{}: \"{value}\"", Key::from_flag(plain)),
            };
            Self { successor: Some(successor), ..since(7) }
        } else {
            let (minor, _, old) =
                VALUES.iter().find(|(_, name, old)| (*name, *old) == (flag, value))?;
            Self { value: Some(old), ..since(*minor) }
        };
        (removed.since <= version).then_some(removed)
    }

    /// The finding for this setting. etcd exits on a removed flag, but ignores a removed variable or key. An
    /// ignored setting is reported only once: in the upgrade from the last version that has it. `runs` is the current version.
    pub(crate) fn finding(
        &self,
        owner: &str,
        is_flag: bool,
        runs: Option<Version>,
    ) -> Option<Finding> {
        let Self { key, since: Version { major, minor, .. }, .. } = self;
        let flag = key.flag()?;
        let setting = self.value.map_or_else(|| flag.clone(), |value| format!("{flag}={value}"));
        let finding = if is_flag || self.value.is_some() {
            let message = format!(
                "{owner} has `--{setting}`, with which etcd {major}.{minor} does not start"
            );
            Finding::refusal("E0526", message)
        } else if runs.is_some_and(|runs| runs < self.since) {
            Finding::warning(
                "W0526",
                format!("{owner} has `{key}`, which etcd {major}.{minor} ignores"),
            )
        } else {
            return None;
        };
        let finding = finding.help(format!("remove it in `host.env`: `{key}: \"\"`"));
        Some(match &self.successor {
            Some(successor) => {
                finding.help(format!("to keep its effect, add this to `host.env`: `{successor}`"))
            }
            None => finding,
        })
    }
}
