//! Asks the etcd binary whether it accepts its settings together, without starting a server.
//!
//! etcd has no flag for that, and `--version` exits before the validation. But from 3.4 to 3.7 it validates its
//! settings, then lists its data directory, and only then opens ports and files (`startEtcdOrProxyV2`). With
//! `/dev/null` as that directory, it exits at one of the first two points.

use serde_json::Value;

use crate::live::drivers::script::quote;
use crate::model::etcd_config::SettingValues;
use crate::model::evidence::hosts::RejectedSettings;

/// Builds the shell command for a trial start, or returns `None` if there are no settings to try. The command needs a
/// function `as_etcd` that runs its arguments.
///
/// A wrapper may add its own data directory or configuration file, and would then start a server. So only a program
/// that contains etcd's message about that directory is run.
pub(super) fn command(program: &str, values: &SettingValues) -> Option<String> {
    let tried = RejectedSettings::to_try(values)?;
    let variables: Vec<_> =
        tried.iter().map(|(key, value)| quote(&format!("{key}={value}"))).collect();
    Some(format!(
        "tried=$(command -v {}) && LC_ALL=C grep -aqF 'failed to list data directory' \"$tried\" && \
         as_etcd timeout 5 env -i {} \"$tried\" --data-dir=/dev/null 2>&1",
        quote(program),
        variables.join(" ")
    ))
}

/// Finds etcd's validation error in the output of [`command`]. Other failures say nothing about a real start.
pub(super) fn rejection(output: &str, values: &SettingValues) -> Option<RejectedSettings> {
    let reason = output.lines().find_map(|line| match line.parse::<Value>() {
        Ok(entry) if entry.get("msg")? == "failed to verify flags" => {
            Some(entry.get("error")?.as_str()?.into())
        }
        Ok(_) => None,
        // 3.4 logs plain text.
        Err(_) => {
            let (_, reason) = line.split_once("error verifying flags, ")?;
            Some(reason.trim_end_matches(". See 'etcd --help'.").into())
        }
    })?;
    Some(RejectedSettings { tried: RejectedSettings::to_try(values)?, reason })
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;
    use crate::model::etcd_config::SettingName;

    fn values(flags: &str) -> SettingValues {
        let pairs = flags.split(' ').filter_map(|flag| flag.split_once('='));
        pairs.map(|(flag, value)| (SettingName::from_flag(flag), value.to_owned())).collect()
    }

    #[test]
    fn no_path_and_no_secret_is_passed() {
        for flags in [
            "data-dir=/a wal-dir=/a log-outputs=/a key-file=/a force-new-cluster=true",
            "initial-cluster-token=a discovery-password=a discovery-user=a:b later-flag=a",
            "v2-deprecation=a config-file=/a",
            "heartbeat-interval=500 election-timeout=$(TIMEOUT)",
            "listen-metrics-urls=http://user:password@a:1",
        ] {
            assert_eq!(command("etcd", &values(flags)), None, "{flags}");
        }
    }

    #[test]
    fn the_keys_of_a_config_file_are_tried_without_that_file() {
        let as_variable = command("etcd", &values("heartbeat-interval=500")).unwrap();
        assert_eq!(
            command("etcd", &values("heartbeat-interval=500 config-file=/a")),
            Some(as_variable)
        );
    }

    #[test]
    fn another_program_than_etcd_is_never_run() {
        let asks = command("sh", &values("heartbeat-interval=500")).unwrap();
        let script = format!("as_etcd() {{ echo ran; }}; {asks}");
        let ended = Command::new("sh").args(["-c", &script]).output().unwrap();
        assert_eq!((ended.stdout, ended.stderr), (vec![], vec![]));
    }
}
