//! What the first members of a new cluster get, unless the file says otherwise: ports that are closed to strangers, and
//! auto-compaction. Later members inherit these settings like any other.

use crate::base::url::Urls;
use crate::model::etcd_config::{MemberSettings, SettingName, SettingValues, urls};
use crate::model::evidence::hosts::{HostFacts, Supervisor, variables};
use crate::model::topology::{MemberSpec, TlsSide};
use crate::plan::requirements::NewCluster;
use crate::plan::start_settings::listeners::is_plain;
use crate::plan::start_settings::tls_defaults::{self, MEMBER_MARKER};

pub(crate) const RETENTION: &str = "ETCD_AUTO_COMPACTION_RETENTION";
const MODE: &str = "ETCD_AUTO_COMPACTION_MODE";

pub(crate) const ALLOWED_HOSTNAME: &str = "ETCD_PEER_CERT_ALLOWED_HOSTNAME";
const ALLOWED_CN: &str = "ETCD_PEER_CERT_ALLOWED_CN";

const HTTP_LISTENERS: &str = "ETCD_LISTEN_CLIENT_HTTP_URLS";
const METRICS_LISTENERS: &str = "ETCD_LISTEN_METRICS_URLS";

impl NewCluster {
    /// Returns the settings to add to the `present` ones of a start. An empty value removes a setting.
    pub(super) fn defaults(
        self,
        entry: &MemberSpec,
        present: &SettingValues,
        facts: &HostFacts,
    ) -> SettingValues {
        let named = variables(entry);
        let mut added = compaction(&named, present);
        if entry.host.has_tls_section {
            let sides = TlsSide::BOTH.into_iter().filter(|it| !asks_for_auto_tls(&named, *it));
            for side in sides {
                added.extend(demand_certificates(side, present));
                if side == TlsSide::Peers && self.issues_certificates {
                    added.extend(demand_marker(present, facts));
                }
            }
            added.extend(without_plain_extras(present, facts));
        }
        added.retain(|key, _| !named.contains_key(key));
        added
    }
}

/// Without auto-compaction, one key that is overwritten often fills the database. A configuration file needs the mode
/// too, before etcd 3.6.
fn compaction(named: &SettingValues, present: &SettingValues) -> SettingValues {
    let is_decided = named.contains_key(RETENTION)
        || present.contains_key(RETENTION)
        || named.get(MODE).is_some_and(|mode| mode != "periodic");
    if is_decided {
        return SettingValues::new();
    }
    [setting(MODE, "periodic"), setting(RETENTION, "1h")].into()
}

fn asks_for_auto_tls(named: &SettingValues, side: TlsSide) -> bool {
    named.get(&*side.variable("AUTO_TLS")).is_some_and(|value| SettingName::is_true(value))
}

/// Completes the TLS settings of one side. The host keeps the paths that it has.
fn demand_certificates(side: TlsSide, present: &SettingValues) -> SettingValues {
    let mut added = tls_defaults::of_side(side);
    added.retain(|key, _| !present.contains_key(key));
    added.extend([setting(&side.variable("CLIENT_CERT_AUTH"), "true")]);

    let automatic = side.variable("AUTO_TLS");
    if present.get(&*automatic).is_some_and(|value| SettingName::is_true(value)) {
        added.extend([setting(&automatic, "")]);
    }
    added
}

/// The peer port knows no users or roles, so it must not accept an application's certificate. etcd takes only one kind
/// of restriction.
fn demand_marker(present: &SettingValues, facts: &HostFacts) -> Option<(SettingName, String)> {
    let is_decided = [ALLOWED_CN, ALLOWED_HOSTNAME].iter().any(|name| present.contains_key(*name));
    let settings = MemberSettings {
        values: present.clone(),
        version: facts.readiness.version,
        ..MemberSettings::default()
    };
    (!is_decided && settings.can_restrict_names()).then(|| setting(ALLOWED_HOSTNAME, MEMBER_MARKER))
}

/// Closes the plain listeners for HTTP clients and metrics. The kubelet's probes need the latter.
fn without_plain_extras(present: &SettingValues, facts: &HostFacts) -> SettingValues {
    let is_probed = matches!(facts.supervisor, Supervisor::Kubelet(_));
    let mut changed = SettingValues::new();
    for name in [HTTP_LISTENERS].into_iter().chain((!is_probed).then_some(METRICS_LISTENERS)) {
        let open = urls(present, &SettingName::named(name));
        if open.iter().any(is_plain) {
            let kept: Urls = open.iter().filter(|url| !is_plain(url)).cloned().collect();
            changed.extend([setting(name, &kept.to_string())]);
        }
    }
    changed
}

fn setting(name: &str, value: &str) -> (SettingName, String) {
    (SettingName::from_variable(name), value.to_owned())
}
