//! Checks the auto-compaction retention as etcd parses it (`parseCompactionRetention` in `embed/etcd.go`).

use super::SettingEffect::{EndlessRetention, Exits, Ignored, Risky};
use super::{MemberSettings, SettingProblem};
use crate::base::amount::age;
use crate::model::etcd_config::flag_types;

const MODE: &str = "ETCD_AUTO_COMPACTION_MODE";
const RETENTION: &str = "ETCD_AUTO_COMPACTION_RETENTION";

/// The longest plausible auto-compaction retention. A longer one probably has the wrong mode or unit.
const MOST_SECONDS: u64 = 31 * 24 * 60 * 60;
const MOST_REVISIONS: u64 = 100_000_000;
const FEWEST_REVISIONS: u64 = 100;

const MATCH_THE_MODE: &str = "use `ETCD_AUTO_COMPACTION_MODE: periodic` with a duration such as \
    `1h`, or `revision` with a count such as `10000`";

/// How much history auto-compaction keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CompactionRetention {
    Seconds(u64),
    Revisions(u64),
}

impl CompactionRetention {
    /// Reads a retention as etcd does. Returns `None` if it is invalid, or turns auto-compaction off.
    pub(crate) fn parse(mode: Option<&str>, value: &str) -> Option<Self> {
        let counts_revisions = mode == Some("revision");
        match value.parse::<u64>() {
            Ok(0) => return None,
            Ok(count) if counts_revisions => return Some(Self::Revisions(count)),
            Ok(hours) => return Some(Self::Seconds(hours.saturating_mul(3600))),
            Err(_) => {}
        }

        let nanoseconds = flag_types::nanoseconds(value).filter(|time| *time != 0)?;
        let nanoseconds = u64::try_from(nanoseconds.max(0)).unwrap_or(u64::MAX);
        if counts_revisions {
            return Some(Self::Revisions(nanoseconds));
        }
        Some(Self::Seconds(nanoseconds / 1_000_000_000))
    }
}

pub(super) fn problems(settings: &MemberSettings) -> Vec<SettingProblem> {
    let rules = [missing_mode, missing_retention, implausible_retention];
    rules.iter().find_map(|rule| rule(settings)).into_iter().collect()
}

/// Finds an auto-compaction retention in a configuration file that sets no mode. Before 3.6, etcd has a default mode
/// only when it is configured by flags or variables.
fn missing_mode(settings: &MemberSettings) -> Option<SettingProblem> {
    let has_default = !settings.uses_config_file() || !settings.is_older_than(6, 0);
    if has_default || settings.get(MODE).is_some() {
        return None;
    }

    let value = settings
        .get(RETENTION)
        .filter(|value| CompactionRetention::parse(None, value).is_some())?;
    let is_number = value.parse::<u64>().is_ok();
    let (effect, verb) = if is_number { (Ignored, "ignores") } else { (Exits, "rejects") };
    let problem = format!(
        "etcd before 3.6 {verb} the retention `{value}` in a configuration file without a compaction mode"
    );
    Some(SettingProblem::new(effect, problem, format!("add `{MODE}: periodic` to `host.env`")))
}

fn missing_retention(settings: &MemberSettings) -> Option<SettingProblem> {
    let asks_for_mode = settings.requested.contains(MODE) && settings.get(MODE).is_some();
    if !asks_for_mode || settings.get(RETENTION).is_some() {
        return None;
    }

    let problem = format!("`{MODE}` alone does not turn on auto-compaction");
    let remedy = format!("add `{RETENTION}` to `host.env`");
    Some(SettingProblem::new(Risky, problem, remedy).assuming_defaults(settings, &[RETENTION]))
}

fn implausible_retention(settings: &MemberSettings) -> Option<SettingProblem> {
    let (mode, value) = (settings.get(MODE), settings.get(RETENTION)?);
    let (effect, kept) = match CompactionRetention::parse(mode, value)? {
        CompactionRetention::Seconds(_) if value.starts_with('-') => {
            (Risky, "no history, and can crash etcd".to_owned())
        }
        CompactionRetention::Seconds(seconds) if seconds > MOST_SECONDS => {
            (EndlessRetention, age(seconds))
        }
        CompactionRetention::Revisions(count @ MOST_REVISIONS..) => {
            (EndlessRetention, format!("{count} revisions"))
        }
        CompactionRetention::Seconds(0) | CompactionRetention::Revisions(..FEWEST_REVISIONS) => {
            (Risky, "almost no history, so watches that fall behind fail".to_owned())
        }
        _ => return None,
    };

    let mode = mode.unwrap_or("periodic");
    let problem = format!("in the mode `{mode}`, the retention `{value}` keeps {kept}");
    Some(SettingProblem::new(effect, problem, MATCH_THE_MODE))
}
