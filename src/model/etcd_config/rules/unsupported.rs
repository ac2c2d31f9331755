//! Settings and values that a version of etcd lacks. It starts despite such a setting, which then looks as if it were
//! applied.

use super::SettingEffect::{Exits, Ignored};
use super::{MemberSettings, SettingProblem};
use crate::base::version::Version;
use crate::model::etcd_config::{SettingName, UnsupportedSetting};

/// The settings that restrict certificate names. In a configuration file, each takes a string in 3.5.14, and a list in
/// later releases.
const ALLOWED_NAMES: &[&str] = &[
    "ETCD_CLIENT_CERT_ALLOWED_HOSTNAME",
    "ETCD_PEER_CERT_ALLOWED_CN",
    "ETCD_PEER_CERT_ALLOWED_HOSTNAME",
];

/// The settings whose key in the configuration file is newer than their flag, by the first release that reads the key.
const NEWER_THAN_THEIR_FLAG: [(Version, &[&str]); 3] = [
    (Version::new(3, 5, 1), &["ETCD_SELF_SIGNED_CERT_VALIDITY"]),
    (Version::new(3, 5, 10), &["ETCD_SOCKET_REUSE_ADDRESS", "ETCD_SOCKET_REUSE_PORT"]),
    (Version::new(3, 5, 14), ALLOWED_NAMES),
];

pub(super) fn problems(settings: &MemberSettings) -> Vec<SettingProblem> {
    let mut problems = Vec::new();
    for (key, value) in settings.values.iter().filter(|(_, value)| !value.is_empty()) {
        let problem = unread_key(settings, key)
            .or_else(|| list_for_a_string(settings, key, value))
            .or_else(|| rejected_value(settings, key, value))
            .or_else(|| unknown_to_version(settings, key, value));
        problems.extend(problem);
    }
    problems
}

/// Returns the first release that reads this key from a configuration file, if the member has such a file
/// and an older etcd.
pub(super) fn first_release(settings: &MemberSettings, key: &SettingName) -> Option<Version> {
    let (first, _) =
        NEWER_THAN_THEIR_FLAG.iter().find(|(_, names)| names.contains(&key.as_str()))?;
    (settings.uses_config_file() && settings.version? < *first).then_some(*first)
}

fn unread_key(settings: &MemberSettings, key: &SettingName) -> Option<SettingProblem> {
    let first = first_release(settings, key)?;
    let problem = format!("etcd {} ignores `{key}` in a configuration file", settings.version?);
    let remedy = format!("remove the setting, or upgrade etcd; support was added in {first}");
    Some(SettingProblem::new(Ignored, problem, remedy))
}

/// Finds a requested setting that would be written as a list, although etcd 3.5.14 needs a string.
fn list_for_a_string(
    settings: &MemberSettings,
    key: &SettingName,
    value: &str,
) -> Option<SettingProblem> {
    let needs_string = settings.uses_config_file()
        && settings.version == Some(Version::new(3, 5, 14))
        && ALLOWED_NAMES.contains(&key.as_str());
    if !needs_string || !settings.requested.contains(key) {
        return None;
    }

    let problem = format!(
        "`{key}={value}` is written to the configuration file as a list, which etcd 3.5.14 rejects"
    );
    Some(SettingProblem::new(Exits, problem, "upgrade to etcd 3.5.15 or later first"))
}

/// Finds a value in the topology file that only other versions accept. In a plan for a running cluster,
/// `UnsupportedSetting::finding` reports it.
fn rejected_value(
    settings: &MemberSettings,
    key: &SettingName,
    value: &str,
) -> Option<SettingProblem> {
    let version = settings.version.filter(|_| settings.running_version.is_none())?;
    let is_rejected = !UnsupportedSetting::find(key, value, version)?.is_ignored();
    (is_rejected && settings.requested.contains(key)).then(|| {
        let problem = format!("etcd {version} does not start with `{key}={value}`");
        SettingProblem::new(Exits, problem, "set it to `\"\"`, or to a value of that version")
    })
}

/// Finds a setting in the topology file that the version lacks. Obsolete settings that only a host has are common and
/// harmless, so they are skipped.
fn unknown_to_version(
    settings: &MemberSettings,
    key: &SettingName,
    value: &str,
) -> Option<SettingProblem> {
    let version = settings.version?;
    let lacks_it = |version| {
        UnsupportedSetting::find(key, value, version).is_some_and(|found| found.is_ignored())
    };
    // `UnsupportedSetting::finding` reports the settings that a change of version loses.
    let is_lost_now = settings.running_version.is_some_and(|running| !lacks_it(running));
    if !settings.requested.contains(key) || !lacks_it(version) || is_lost_now {
        return None;
    }

    let problem = format!("etcd {version} does not support `{key}`");
    let remedy = "remove it from `host.env`, or use a version of etcd that supports it";
    Some(SettingProblem::new(Ignored, problem, remedy))
}
