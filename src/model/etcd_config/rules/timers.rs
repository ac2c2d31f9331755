//! Checks the heartbeat, the election timeout, and durations in the wrong unit.

use super::SettingEffect::{Exits, Risky};
use super::{MemberSettings, SettingProblem};
use crate::model::etcd_config::flag_types::FlagType;
use crate::model::etcd_config::{SettingName, flag_types};

const HEARTBEAT: &str = "ETCD_HEARTBEAT_INTERVAL";
const ELECTION: &str = "ETCD_ELECTION_TIMEOUT";

const USE_MILLISECONDS: &str = "give `ETCD_HEARTBEAT_INTERVAL` and `ETCD_ELECTION_TIMEOUT` in \
    milliseconds; the defaults are 100 and 1000";

pub(super) fn problems(settings: &MemberSettings) -> Vec<SettingProblem> {
    let durations = settings.values.keys().filter_map(|key| tiny_duration(settings, key));
    rejected(settings).into_iter().chain(implausible(settings)).chain(durations).collect()
}

/// Finds a heartbeat or an election timeout that etcd rejects at startup.
fn rejected(settings: &MemberSettings) -> Option<SettingProblem> {
    let number = |name, default| settings.get(name).map_or(Some(default), flag_types::number);
    let (heartbeat, election) = (number(HEARTBEAT, 100)?, number(ELECTION, 1000)?);
    let is_in_range = (1..=10_000).contains(&heartbeat) && (5..=50_000).contains(&election);
    if is_in_range && election >= 5 * heartbeat {
        return None;
    }

    let problem = format!(
        "etcd rejects an election timeout of {election} ms with a heartbeat of {heartbeat} ms"
    );
    let remedy = match heartbeat {
        1..=10_000 => {
            format!("make `{ELECTION}` at least 5 times the heartbeat, and at most 50000")
        }
        _ => format!("make `{HEARTBEAT}` at least 1, and at most a fifth of the election timeout"),
    };
    let partners: &[_] = if is_in_range { &[HEARTBEAT, ELECTION] } else { &[] };
    Some(SettingProblem::new(Exits, problem, remedy).assuming_defaults(settings, partners))
}

/// Finds timers that etcd accepts, but that were probably written in a different unit.
fn implausible(settings: &MemberSettings) -> Option<SettingProblem> {
    let problem = match (settings.number(HEARTBEAT), settings.number(ELECTION)) {
        (_, Some(election @ 5..200)) => format!(
            "with an election timeout of {election} ms, one slow disk write can trigger an election"
        ),
        (_, Some(election @ 20_001..=50_000)) => format!(
            "with an election timeout of {election} ms, a leader failure stops writes for about that long"
        ),
        (Some(heartbeat @ 1..10), _) => {
            format!("a heartbeat every {heartbeat} ms wastes CPU and network capacity")
        }
        _ => return None,
    };
    Some(SettingProblem::new(Risky, problem, USE_MILLISECONDS))
}

/// Finds a timeout or interval below one millisecond. In a configuration file, `20` means 20 nanoseconds.
fn tiny_duration(settings: &MemberSettings, key: &SettingName) -> Option<SettingProblem> {
    let may_be_tiny =
        ["_BATCH_INTERVAL", "_SLEEP_INTERVAL"].iter().any(|ending| key.as_str().ends_with(ending));
    if may_be_tiny || key.flag_type() != Some(FlagType::Duration) {
        return None;
    }

    let value = settings.get(key.as_str())?;
    if !(1..1_000_000).contains(&flag_types::nanoseconds(value)?) {
        return None;
    }

    let remedy = "set it in `host.env` with the intended unit, such as `20s`";
    Some(SettingProblem::new(Risky, format!("`{key}` is only {value}"), remedy))
}
