//! Works out the variables from which kubespray renders a given environment file.
//!
//! The file has three parts: fixed lines, then `etcd_extra_vars`, then the experimental settings. The last line for a
//! setting wins, and etcd ignores an empty value. The source is `roles/etcd/templates` in kubespray 2.32.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::base::url::Url;
use crate::model::etcd_config::{SettingName, SettingValues, urls};
use crate::model::evidence::hosts::{KubesprayFile, MemberCertificate};
use crate::model::topology::MemberSpec;

/// Ansible variables by name.
pub(super) type AnsibleVariables = BTreeMap<&'static str, Value>;

pub(super) const MEMBER_NAME: &str = "etcd_member_name";

/// The settings that the main and the events environment file always have, each with its Ansible variable.
const IN_BOTH_FILES: &[(&str, &str)] = &[
    ("ETCD_AUTO_COMPACTION_RETENTION", "etcd_compaction_retention"),
    ("ETCD_CLIENT_CERT_AUTH", "etcd_secure_client"),
    ("ETCD_ELECTION_TIMEOUT", "etcd_election_timeout"),
    ("ETCD_HEARTBEAT_INTERVAL", "etcd_heartbeat_interval"),
    ("ETCD_MAX_REQUEST_BYTES", "etcd_max_request_bytes"),
    ("ETCD_METRICS", "etcd_metrics"),
    ("ETCD_PEER_CLIENT_CERT_AUTH", "etcd_peer_client_auth"),
    ("ETCD_QUOTA_BACKEND_BYTES", "etcd_quota_backend_bytes"),
    ("ETCD_SNAPSHOT_COUNT", "etcd_snapshot_count"),
];

const IN_MAIN_FILE: &[(&str, &str)] = &[
    ("ETCD_DATA_DIR", "etcd_data_dir"),
    ("ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK", "etcd_experimental_initial_corrupt_check"),
    (
        "ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL",
        "etcd_experimental_watch_progress_notify_interval",
    ),
    ("ETCD_LOG_LEVEL", "etcd_log_level"),
    ("ETCD_MAX_SNAPSHOTS", "etcd_max_snapshots"),
    ("ETCD_MAX_WALS", "etcd_max_wals"),
];

const IN_EVENTS_FILE: &[(&str, &str)] = &[("ETCD_DATA_DIR", "etcd_events_data_dir")];

const IF_TRACING: &[(&str, &str)] = &[
    (
        "ETCD_EXPERIMENTAL_DISTRIBUTED_TRACING_ADDRESS",
        "etcd_experimental_distributed_tracing_address",
    ),
    (
        "ETCD_EXPERIMENTAL_DISTRIBUTED_TRACING_SAMPLING_RATE",
        "etcd_experimental_distributed_tracing_sample_rate",
    ),
    (
        "ETCD_EXPERIMENTAL_DISTRIBUTED_TRACING_SERVICE_NAME",
        "etcd_experimental_distributed_tracing_service_name",
    ),
];

/// Whether a setting needs no inventory variable: kubespray sets it itself, or it matters only at a first start.
pub(super) fn is_generated(key: &SettingName) -> bool {
    key.as_str().starts_with("ETCD_INITIAL_CLUSTER")
        || key.as_str() == "ETCD_PROXY"
        || *key == SettingName::IMAGE
}

/// Returns the value of `etcd_member_name`, to which kubespray adds a suffix in the events cluster.
pub(super) fn member_name(entry: &MemberSpec, file: KubesprayFile) -> Value {
    match file {
        KubesprayFile::Main => json!(entry.name),
        KubesprayFile::Events => json!(entry.name.trim_end_matches("-events")),
    }
}

/// Returns the variables that give a member these settings. A setting that the plan deletes has an empty value.
pub(super) fn variables(
    entry: &MemberSpec,
    mut settings: SettingValues,
    certificate: Option<MemberCertificate<'_>>,
    file: KubesprayFile,
) -> AnsibleVariables {
    settings.retain(|key, _| !is_generated(key) && *key != SettingName::NAME);
    let mut host = HostVariables {
        remaining: settings,
        own: AnsibleVariables::new(),
        extra: SettingValues::new(),
    };

    host.take(IN_BOTH_FILES);
    if let Some(suites) = host.remaining.remove("ETCD_CIPHER_SUITES") {
        host.own.insert("etcd_tls_cipher_suites", suites.split_terminator(',').collect());
    }
    if let Some(certificate) = certificate {
        host.take_tls_files(certificate);
    }

    match file {
        KubesprayFile::Main => {
            host.take(IN_MAIN_FILE);
            if let Some(urls) = host.remaining.remove("ETCD_LISTEN_METRICS_URLS") {
                host.own.insert("etcd_listen_metrics_urls", urls.into());
            }
            host.take_tracing(entry);
            host.take_urls(entry);
        }
        KubesprayFile::Events => {
            host.take(IN_EVENTS_FILE);
            // In `etcd_extra_vars`, these would also replace the main cluster's URLs.
            for key in [
                SettingName::ADVERTISE_CLIENT_URLS,
                SettingName::PEER_URLS,
                SettingName::LISTEN_CLIENT_URLS,
                SettingName::LISTEN_PEER_URLS,
            ] {
                host.remaining.remove(&key);
            }
        }
    }

    let HostVariables { remaining, mut own, mut extra } = host;
    extra.extend(remaining.into_iter().filter(|(_, value)| !value.is_empty()));
    own.insert("etcd_extra_vars", json!(extra));
    own
}

/// One host's settings, while they are being assigned to variables.
struct HostVariables {
    remaining: SettingValues,
    /// The variables that kubespray defines for individual settings, such as `etcd_snapshot_count`.
    own: AnsibleVariables,
    /// The entries of `etcd_extra_vars` that override a value hard-coded in kubespray's template.
    extra: SettingValues,
}

impl HostVariables {
    /// Assigns these settings to their variables. An absent one gets an empty value, or kubespray would add its
    /// default.
    fn take(&mut self, table: &[(&str, &'static str)]) {
        for (setting, variable) in table {
            self.own.insert(variable, self.remaining.remove(*setting).unwrap_or_default().into());
        }
    }

    /// Takes a setting out, and returns its value if kubespray would render a different one.
    fn take_if_different(&mut self, key: &SettingName, rendered: &str) -> Option<String> {
        let value = self.remaining.remove(key).unwrap_or_default();
        (!key.is_same(Some(&value), Some(rendered))).then_some(value)
    }

    fn override_if_different(&mut self, key: SettingName, rendered: &str) {
        if let Some(value) = self.take_if_different(&key, rendered) {
            self.extra.insert(key, value);
        }
    }

    fn take_tls_files(&mut self, certificate: MemberCertificate<'_>) {
        let MemberCertificate { directory, inventory_hostname: host, .. } = certificate;
        for prefix in ["ETCD", "ETCD_PEER"] {
            for (setting, rendered) in [
                ("TRUSTED_CA_FILE", format!("{directory}/ca.pem")),
                ("CERT_FILE", format!("{directory}/member-{host}.pem")),
                ("KEY_FILE", format!("{directory}/member-{host}-key.pem")),
            ] {
                self.override_if_different(
                    SettingName::from_variable(&format!("{prefix}_{setting}")),
                    &rendered,
                );
            }
        }
    }

    fn take_urls(&mut self, entry: &MemberSpec) {
        let [client, peer] =
            ["https://127.0.0.1:2379", "https://127.0.0.1:2380"].map(Url::observed);
        let advertised = entry.peer_urls.first_host();
        for (key, variable, url) in [
            (SettingName::ADVERTISE_CLIENT_URLS, "etcd_client_url", &client),
            (SettingName::PEER_URLS, "etcd_peer_url", &peer),
        ] {
            let value = self.take_if_different(&key, url.on_host(advertised).as_str());
            if let Some(value) = value.filter(|value| !value.is_empty()) {
                self.own.insert(variable, value.into());
            }
        }

        // Behind NAT, a host listens on a different address than it advertises.
        let listeners = urls(&self.remaining, &SettingName::LISTEN_PEER_URLS);
        let address = listeners.iter().find(|url| !url.is_wildcard()).map_or(advertised, Url::host);
        self.override_if_different(SettingName::LISTEN_PEER_URLS, peer.on_host(address).as_str());
        self.override_if_different(
            SettingName::LISTEN_CLIENT_URLS,
            &format!("{},{client}", client.on_host(address)),
        );
    }

    /// Assigns the tracing settings to kubespray's tracing variables. Those always set the instance id to the member's
    /// name, so with any other id the settings are left for `etcd_extra_vars`.
    fn take_tracing(&mut self, entry: &MemberSpec) {
        const ENABLE: &str = "ETCD_EXPERIMENTAL_ENABLE_DISTRIBUTED_TRACING";
        const INSTANCE: &str = "ETCD_EXPERIMENTAL_DISTRIBUTED_TRACING_INSTANCE_ID";
        let Some(enable) = self.remaining.get(ENABLE) else { return };

        let fits = SettingName::is_true(enable)
            && self.remaining.get(INSTANCE).is_some_and(|id| **id == *entry.name);
        self.own.insert("etcd_experimental_enable_distributed_tracing", fits.into());
        if fits {
            self.remaining.remove(ENABLE);
            self.remaining.remove(INSTANCE);
            self.take(IF_TRACING);
        }
    }
}
