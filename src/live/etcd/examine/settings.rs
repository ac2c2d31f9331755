//! The settings of a member that `doctor` judges. No other setting is kept, because it may hold a secret.

use std::collections::BTreeMap;

use crate::base::url::{Url, Urls};
use crate::model::etcd_config::{SettingName, SettingValues, of_process};
use crate::model::evidence::examination::{AbsentSettings, ExaminedSettings};

/// Collects a member's tuning settings from etcd's command line, or else from the topology file.
pub(super) fn tuning(
    arguments: &[String],
    of_file: &SettingValues,
    file_has_all_settings: bool,
) -> ExaminedSettings {
    let flags = of_process(arguments, &BTreeMap::new(), |_| false);
    // If even the member's URLs are passed as flags, assume that all settings are.
    let uses_flags = flags.contains_key(&SettingName::named("ETCD_ADVERTISE_CLIENT_URLS"));
    let sees_all = file_has_all_settings
        && !arguments.is_empty()
        && !flags.contains_key(&SettingName::CONFIG_FILE);
    let defaults = match (sees_all, uses_flags) {
        (true, _) => AbsentSettings::Default,
        (false, true) => AbsentSettings::AssumedDefault,
        (false, false) => AbsentSettings::Unknown,
    };

    let mut values = of_file.clone();
    values.extend(flags);
    ExaminedSettings::new(&values, defaults)
}

/// Returns the other URLs at which the member at `endpoint` may serve its metrics, according to the topology file.
pub(super) fn metrics_urls(endpoint: &Url, of_file: &SettingValues) -> Vec<Url> {
    let lists =
        ["ETCD_LISTEN_CLIENT_HTTP_URLS", "ETCD_LISTEN_METRICS_URLS"].map(SettingName::named);
    let lists: Vec<_> =
        lists.iter().filter_map(|key| of_file.get(key)).map(|it| Urls::from_setting(it)).collect();

    let mut urls = Vec::new();
    for listener in lists.iter().flat_map(Urls::valid) {
        // From here, `localhost` is another machine than the member's.
        if listener.is_socket() || (listener.is_localhost() && !endpoint.is_localhost()) {
            continue;
        }
        // The host of the endpoint is known to be reachable, and to be in the certificate.
        urls.push(listener.on_host(endpoint.host()));
        if !listener.is_wildcard() {
            urls.push(listener);
        }
    }
    urls.dedup();
    urls
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flag_wins_over_the_file_and_zero_turns_compaction_off() {
        let file = [("ETCD_HEARTBEAT_INTERVAL", "250"), ("ETCD_AUTO_COMPACTION_RETENTION", "8")];
        let file = file.map(|(name, value)| (SettingName::named(name), value.to_owned())).into();
        let seen = |line: &str| {
            let tuning = tuning(&line.split(' ').map(Into::into).collect::<Vec<_>>(), &file, false);
            (tuning.heartbeat_milliseconds, tuning.auto_compaction_retention)
        };
        assert_eq!(seen("etcd"), (Some(250), Some("8".into())));
        assert_eq!(seen("etcd --config-file etcd.yaml"), seen("etcd"));
        assert_eq!(
            seen("etcd --heartbeat-interval 50 --auto-compaction-retention=0s"),
            (Some(50), None)
        );
    }

    #[test]
    fn a_setting_that_may_come_from_elsewhere_is_not_the_default() {
        let are_known = |line: &str| {
            let arguments: Vec<_> = line.split(' ').map(Into::into).collect();
            tuning(&arguments, &SettingValues::new(), false).are_all_known()
        };
        assert!(are_known("etcd --advertise-client-urls http://m1:2379"));
        let flags = ["etcd", "--advertise-client-urls=http://m1:2379", "--max-txn-ops=128"];
        let assumed = tuning(&flags.map(Into::into), &SettingValues::new(), false).assumed;
        assert!(
            assumed.contains("ETCD_HEARTBEAT_INTERVAL") && !assumed.contains("ETCD_MAX_TXN_OPS")
        );
        assert!(!are_known("etcd") && !are_known("etcd --config-file etcd.yaml"));
    }

    #[test]
    fn metrics_are_looked_for_only_on_the_host_of_the_member() {
        let listeners = "http://127.0.0.1:2381,http://0.0.0.0:2382".to_owned();
        let file = [(SettingName::named("ETCD_LISTEN_METRICS_URLS"), listeners)].into();
        let urls = metrics_urls(&Url::observed("https://m1:2379"), &file);
        assert_eq!(urls, [Url::observed("http://m1:2382")]);
    }
}
