//! The settings that a release of etcd lacks, because they were removed earlier or added later.
//!
//! A table is needed because the etcd in an image cannot be asked before it starts. Even an installed binary names only
//! the first flag that it rejects, and never a variable.

use std::collections::BTreeMap;

use crate::base::finding::{Code, Finding};
use crate::base::version::Version;
use crate::model::etcd_config::SettingName;
use crate::model::etcd_config::flag_types::lists;

/// Flags without a successor, by the minor version of etcd 3 that removed them.
const DROPPED: [(u16, &str); 3] = [
    (5, "debug log-package-levels next-cluster-version-compatible"),
    (
        6,
        "enable-v2 experimental-enable-v2v3 proxy proxy-dial-timeout proxy-failure-wait \
         proxy-read-timeout proxy-refresh-interval proxy-write-timeout",
    ),
    (7, "discovery discovery-proxy"),
];

const fn v(minor: u16, patch: u16) -> Version {
    Version::new(3, minor, patch)
}

/// Flags added after 3.4.0, with the first release of each minor version that has them. All later minor versions have
/// them too. 3.7 added none.
const ADDED: [(&[Version], &str); 13] = [
    (&[v(4, 10)], "auth-token-ttl unsafe-no-fsync"),
    (&[v(4, 11)], "experimental-watch-progress-notify-interval"),
    (&[v(4, 16)], "experimental-warning-apply-duration"),
    (&[v(4, 20), v(5, 2)], "experimental-enable-lease-checkpoint-persist"),
    (&[v(4, 20), v(5, 5)], "max-concurrent-streams"),
    (&[v(4, 25), v(5, 8)], "listen-client-http-urls tls-max-version tls-min-version"),
    (
        &[v(5, 0)],
        "backend-bbolt-freelist-type client-cert-file client-key-file enable-log-rotation \
         experimental-bootstrap-defrag-threshold-megabytes experimental-distributed-tracing-address \
         experimental-distributed-tracing-instance-id experimental-distributed-tracing-service-name \
         experimental-downgrade-check-time experimental-enable-distributed-tracing \
         experimental-memory-mlock experimental-txn-mode-write-with-shared-buffer \
         log-rotation-config-json peer-client-cert-file peer-client-key-file raft-read-timeout \
         raft-write-timeout self-signed-cert-validity socket-reuse-address socket-reuse-port \
         v2-deprecation",
    ),
    (&[v(5, 5)], "experimental-compact-hash-check-enabled experimental-compact-hash-check-time"),
    (&[v(5, 11)], "experimental-distributed-tracing-sampling-rate"),
    (&[v(5, 14)], "experimental-snapshot-catchup-entries experimental-stop-grpc-service-on-defrag"),
    (&[v(5, 16)], "experimental-compaction-sleep-interval"),
    (&[v(6, 0)], ONCE_EXPERIMENTAL),
    (
        &[v(6, 0)],
        "discovery-cacert discovery-cert discovery-dial-timeout discovery-endpoints \
         discovery-insecure-skip-tls-verify discovery-insecure-transport discovery-keepalive-time \
         discovery-keepalive-timeout discovery-key discovery-password discovery-request-timeout \
         discovery-token discovery-user experimental-warning-unary-request-duration feature-gates \
         log-format max-learners warning-unary-request-duration",
    ),
];

/// Flags of 3.6 that 3.5 has only with the prefix `experimental-`.
const ONCE_EXPERIMENTAL: &str = "bootstrap-defrag-threshold-megabytes compact-hash-check-time \
     compaction-batch-limit compaction-sleep-interval corrupt-check-time \
     distributed-tracing-address distributed-tracing-instance-id distributed-tracing-sampling-rate \
     distributed-tracing-service-name downgrade-check-time enable-distributed-tracing memory-mlock \
     peer-skip-client-san-verification snapshot-catchup-entries warning-apply-duration \
     watch-progress-notify-interval";

/// Values and feature gates that are newer than their flag, as `(first releases that accept the value, flag, value)`.
const ADDED_VALUES: [(&[Version], &str, &str); 3] = [
    (&[v(5, 32), v(6, 13)], "v2-deprecation", "write-only-skip-check"),
    (&[v(7, 0)], "feature-gates", "FastLeaseKeepAlive"),
    (&[v(7, 0)], "feature-gates", "PriorityRequest"),
];

/// Flags that 3.5 renamed, each with its new variable.
const RENAMED: [(&str, &str); 2] = [
    ("log-output", "ETCD_LOG_OUTPUTS"),
    ("experimental-backend-bbolt-freelist-type", "ETCD_BACKEND_BBOLT_FREELIST_TYPE"),
];

/// The `experimental-` flags that became feature gates, each with its gate. The other experimental flags were renamed
/// or dropped, so no flag in 3.7 has that prefix.
const FEATURE_GATES: [(&str, &str); 6] = [
    ("compact-hash-check-enabled", "CompactHashCheck"),
    ("enable-lease-checkpoint", "LeaseCheckpoint"),
    ("enable-lease-checkpoint-persist", "LeaseCheckpointPersist"),
    ("initial-corrupt-check", "InitialCorruptCheck"),
    ("stop-grpc-service-on-defrag", "StopGRPCServiceOnDefrag"),
    ("txn-mode-write-with-shared-buffer", "TxnModeWriteWithSharedBuffer"),
];

/// Removed values of flags that still exist, as `(minor version that removed the value, flag, value)`.
const VALUES: [(u16, &str, &str); 2] =
    [(5, "logger", "capnslog"), (6, "v2-deprecation", "not-yet")];

/// A setting that a version of etcd does not have.
#[derive(Clone, Debug)]
pub(crate) struct UnsupportedSetting {
    key: SettingName,
    /// The version that lacks the setting.
    version: Version,
    /// The first releases that have the setting, if it is newer than `version`.
    added: Option<&'static [Version]>,
    /// The minor version of etcd 3 that removed the setting, or else the minor version of `version`.
    minor: u16,
    /// The unsupported value, if the flag itself exists. etcd then rejects the value in a variable too.
    value: Option<&'static str>,
    /// The replacement with the same effect, as lines of `host.env`.
    successors: Vec<String>,
    /// Whether `host.env` has the whole replacement.
    is_replaced: bool,
    /// Whether the value only turns a feature off.
    is_off: bool,
}

/// How a setting reaches etcd, which decides what happens in a version that lacks it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SettingUse {
    /// A command-line flag. etcd exits.
    Flag,
    /// A variable or configuration key that the plan may do without. etcd ignores it.
    Optional,
    /// A variable or configuration key that the file requires of a healthy member. etcd ignores it, so the member would
    /// no longer match the file.
    Required,
}

impl UnsupportedSetting {
    /// Checks whether `version` lacks a setting or its value. Returns `None` if, as far as is known, it has both.
    pub(crate) fn find(key: &SettingName, value: &str, version: Version) -> Option<Self> {
        let flag = &*key.flag()?;
        let since = |minor| Self {
            key: key.clone(),
            version,
            added: None,
            minor,
            value: None,
            successors: Vec::new(),
            is_replaced: false,
            is_off: value.eq_ignore_ascii_case("false"),
        };

        if let Some(added) = added_after(flag, version) {
            let successors = experimental_forms(flag, value, version);
            return Some(Self { added: Some(added), successors, ..since(version.minor) });
        }

        let is_newer = |(added, name, new): &&(&[Version], &str, &str)| {
            *name == flag && pairs(value).any(|(word, _)| word == *new) && !has(added, version)
        };
        if let Some((added, _, new)) = ADDED_VALUES.iter().find(is_newer) {
            return Some(Self { added: Some(added), value: Some(new), ..since(version.minor) });
        }

        let is_dropped = |(_, flags): &&(u16, &str)| lists(flags, flag);
        let removed = if let Some((minor, _)) = DROPPED.iter().find(is_dropped) {
            since(*minor)
        } else if let Some((_, new)) = RENAMED.iter().find(|(old, _)| *old == flag) {
            Self { successors: vec![format!("{new}: \"{value}\"")], ..since(5) }
        } else if let Some(plain) = flag.strip_prefix("experimental-") {
            let successor = match FEATURE_GATES.iter().find(|(old, _)| *old == plain) {
                Some((_, gate)) => {
                    format!("ETCD_FEATURE_GATES: \"{gate}={}\"", SettingName::is_true(value))
                }
                None => format!("{}: \"{value}\"", SettingName::from_flag(plain)),
            };
            Self { successors: vec![successor], ..since(7) }
        } else {
            let (minor, _, old) =
                VALUES.iter().find(|(_, name, old)| (*name, *old) == (flag, value))?;
            Self { value: Some(old), ..since(*minor) }
        };

        (removed.minor <= version.minor).then_some(removed)
    }

    /// Whether etcd ignores the setting as a variable or a configuration key. If the flag exists and only the value is
    /// unsupported, etcd exits instead.
    pub(super) const fn is_ignored(&self) -> bool {
        self.value.is_none()
    }

    /// Drops the successors that `env`, a member's `host.env`, already has.
    pub(crate) fn given(mut self, env: &BTreeMap<String, String>) -> Self {
        let has =
            |line: &String| env.iter().any(|(key, value)| *line == format!("{key}: \"{value}\""));
        self.is_replaced |= !self.successors.is_empty() && self.successors.iter().all(has);
        self.successors.retain(|line| !has(line));
        self
    }

    /// Builds the refusal or warning for this setting. `runs` is the member's current version.
    ///
    /// An ignored setting is reported only once: in the change from a version that has it.
    pub(crate) fn finding(
        &self,
        owner: &str,
        usage: SettingUse,
        runs: Option<Version>,
    ) -> Option<Finding> {
        let Self { key, minor, added, .. } = self;
        let is_added_by_patch = added.iter().copied().flatten().any(|first| first.minor == *minor);
        let etcd = if is_added_by_patch { self.version.to_string() } else { format!("3.{minor}") };
        let flag = key.flag()?;
        let setting = self.value.map_or_else(|| flag.clone(), |value| format!("{flag}={value}"));

        let has_it = |runs: Version| added.map_or(runs.minor < *minor, |added| has(added, runs));
        // `host.env` must not name these, and they have no effect on a member that has data.
        let is_reserved = flag.starts_with("proxy") || flag.starts_with("discovery");
        let finding = if usage == SettingUse::Flag || self.value.is_some() {
            let message =
                format!("{owner} has `--{setting}`, with which etcd {etcd} does not start");
            Code::TargetVersionRejectsSetting.refusal(message)
        } else if runs.is_some_and(has_it) && !is_reserved {
            let message = format!("{owner} has `{key}`, which etcd {etcd} ignores");
            if usage == SettingUse::Required && self.loses_its_effect() {
                Code::TargetVersionRejectsSetting.refusal(message)
            } else {
                Code::TargetVersionIgnoresSetting.warning(message)
            }
        } else {
            return None;
        };
        if is_reserved {
            return Some(finding.help("remove that flag on the host"));
        }

        let mut finding = finding.help(format!("remove it in `host.env`: `{key}: \"\"`"));
        for successor in &self.successors {
            finding =
                finding.help(format!("to keep its effect, add this to `host.env`: `{successor}`"));
        }
        Some(finding)
    }

    /// Whether etcd behaves differently once it ignores the setting. A feature without a successor is gone, and so
    /// stays off.
    const fn loses_its_effect(&self) -> bool {
        let stays_off = self.is_off && self.successors.is_empty();
        !self.is_replaced && !stays_off
    }
}

/// Adds or removes the `experimental-` prefix of a known flag if needed, to give a spelling that some release has.
pub(super) fn real_spelling(flag: &str) -> String {
    let plain = flag.trim_start_matches("experimental-");
    let prefixed = format!("experimental-{plain}");
    let needs_prefix = FEATURE_GATES.iter().any(|(old, _)| *old == plain)
        || DROPPED.iter().any(|(_, flags)| lists(flags, &prefixed));
    let takes_prefix = lists(ONCE_EXPERIMENTAL, plain)
        || ADDED.iter().any(|(_, flags)| lists(flags, &prefixed))
        || RENAMED.iter().any(|(old, _)| *old == prefixed);
    if needs_prefix || (takes_prefix && flag != plain) { prefixed } else { plain.to_owned() }
}

/// Returns the first releases that have a flag, if this version is too old for it.
fn added_after(flag: &str, version: Version) -> Option<&'static [Version]> {
    let (added, _) = ADDED.iter().find(|(_, flags)| lists(flags, flag))?;
    (!has(added, version)).then_some(added)
}

/// Whether `version` has a flag or value that first appeared in the releases `added`.
fn has(added: &[Version], version: Version) -> bool {
    let first = added.iter().find(|first| first.minor == version.minor).or(added.last());
    first.is_none_or(|first| version >= *first)
}

/// Returns the `host.env` lines that replace a 3.6 flag with its `experimental-` equivalents in an older version.
fn experimental_forms(flag: &str, value: &str, version: Version) -> Vec<String> {
    let mut forms = Vec::new();
    if lists(ONCE_EXPERIMENTAL, flag) {
        forms.push((flag, value));
    } else if flag == "feature-gates" {
        for (gate, is_on) in pairs(value) {
            let known = FEATURE_GATES.iter().find(|(_, known)| *known == gate);
            forms.extend(known.map(|(plain, _)| (*plain, is_on)));
        }
    }

    let lines = forms.into_iter().filter_map(|(plain, value)| {
        let flag = format!("experimental-{plain}");
        let exists = added_after(&flag, version).is_none();
        exists.then(|| format!("{}: \"{value}\"", SettingName::from_flag(&flag)))
    });
    lines.collect()
}

/// Splits `A=true,B=false` into names and values. A plain word has an empty value.
fn pairs(value: &str) -> impl Iterator<Item = (&str, &str)> {
    let pairs = value.split(',').map(|part| part.split_once('=').unwrap_or((part, "")));
    pairs.map(|(name, value)| (name.trim(), value.trim()))
}
