//! Checks features that require another setting, or conflict with one.

use std::collections::BTreeSet;

use super::SettingEffect::Exits;
use super::{MemberSettings, SettingProblem};
use crate::model::etcd_config::SettingName;

const GATES: &str = "ETCD_FEATURE_GATES";
const CHECKPOINTS: &str = "ETCD_EXPERIMENTAL_ENABLE_LEASE_CHECKPOINT";
const PERSIST: &str = "ETCD_EXPERIMENTAL_ENABLE_LEASE_CHECKPOINT_PERSIST";
const ROTATION: &str = "ETCD_ENABLE_LOG_ROTATION";
const OUTPUTS: &str = "ETCD_LOG_OUTPUTS";

pub(super) fn problems(settings: &MemberSettings) -> Vec<SettingProblem> {
    let rules = [lease_checkpoints, log_rotation, log_outputs, jwt_key, v2_api];
    rules.iter().filter_map(|rule| rule(settings)).collect()
}

/// Checks that lease checkpoints are enabled if their persistence is. etcd 3.6 accepts both flags and feature gates for
/// these settings.
fn lease_checkpoints(settings: &MemberSettings) -> Option<SettingProblem> {
    if settings.is_on(CHECKPOINTS) || has_alpha_gate(settings, "LeaseCheckpoint") {
        return None;
    }

    let (partner, remedy) = if has_alpha_gate(settings, "LeaseCheckpointPersist") {
        (GATES, format!("add `LeaseCheckpoint=true` to `{GATES}`"))
    } else if settings.is_on(PERSIST) {
        (CHECKPOINTS, format!("set `{CHECKPOINTS}` to `true`"))
    } else {
        return None;
    };
    let problem = "etcd cannot persist lease checkpoints unless they are enabled";
    Some(SettingProblem::new(Exits, problem, remedy).assuming_defaults(settings, &[partner]))
}

/// Whether an alpha feature gate is on. `AllAlpha` decides for each one that is not named, wherever it stands in the
/// list (`setUnsetAlphaGates` in etcd's `feature_gate.go`).
fn has_alpha_gate(settings: &MemberSettings, wanted: &str) -> bool {
    gate(settings, wanted).or_else(|| gate(settings, "AllAlpha")).unwrap_or(false)
}

/// Returns the last value that the settings give to a feature gate.
fn gate(settings: &MemberSettings, wanted: &str) -> Option<bool> {
    let mut gates = settings.list(GATES).into_iter().filter_map(|gate| gate.split_once('='));
    let (_, value) = gates.rfind(|(name, _)| name.trim() == wanted)?;
    Some(SettingName::is_true(value.trim()))
}

/// Checks that log rotation has one log file, as `setupLogRotation` in `embed/config_logging.go` requires.
fn log_rotation(settings: &MemberSettings) -> Option<SettingProblem> {
    let outputs: BTreeSet<_> = settings.get(OUTPUTS).unwrap_or("default").split(',').collect();
    let files =
        outputs.iter().filter(|output| !["default", "stderr", "stdout"].contains(output)).count();
    let is_rejected = files > 1 || (files == 0 && outputs.len() == 1);
    if !settings.is_on(ROTATION) || !is_rejected {
        return None;
    }

    let problem = format!("`{ROTATION}` needs exactly one log file");
    let remedy = format!("name one file in `{OUTPUTS}`");
    Some(SettingProblem::new(Exits, problem, remedy).assuming_defaults(settings, &[OUTPUTS]))
}

/// Checks that `default` is not combined with other log outputs.
fn log_outputs(settings: &MemberSettings) -> Option<SettingProblem> {
    let outputs = BTreeSet::from_iter(settings.list(OUTPUTS));
    if outputs.len() < 2 || !outputs.contains(&"default") {
        return None;
    }

    let problem = "`default` cannot be one of several log outputs";
    Some(SettingProblem::new(Exits, problem, "write `stderr` instead"))
}

/// Checks that JWT authentication has a key.
fn jwt_key(settings: &MemberSettings) -> Option<SettingProblem> {
    let options = settings.list("ETCD_AUTH_TOKEN");
    let has_key =
        options.iter().any(|it| it.starts_with("pub-key=") || it.starts_with("priv-key="));
    if options.first() != Some(&"jwt") || has_key {
        return None;
    }

    let remedy = "add the options `pub-key`, `priv-key` and `sign-method`";
    Some(SettingProblem::new(Exits, "`ETCD_AUTH_TOKEN` has no key for `jwt`", remedy))
}

/// Checks that etcd 3.5 does not both enable and deprecate the v2 API.
fn v2_api(settings: &MemberSettings) -> Option<SettingProblem> {
    let has_both_flags = settings.version?.minor == 5;
    let drops_v2 = settings.get("ETCD_V2_DEPRECATION")? != "not-yet";
    if !(has_both_flags && drops_v2 && settings.is_on("ETCD_ENABLE_V2")) {
        return None;
    }

    let problem = "`ETCD_V2_DEPRECATION` rules out the v2 API";
    Some(SettingProblem::new(Exits, problem, "set `ETCD_ENABLE_V2` to `false`"))
}
