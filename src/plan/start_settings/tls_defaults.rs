//! The TLS settings that a member gets from the file's `tls` section, unless its host or its peers have their own.

use crate::base::url::{Scheme, Url, Urls};
use crate::etcd_config::{SettingName, SettingValues};
use crate::plan::start_settings::urls;
use crate::topology::{MemberSpec, TlsSide};

const FOLDER: &str = "/etc/etcd/pki";

/// Returns the settings to add to the `present` ones of a start.
pub(super) fn for_start(
    entry: &MemberSpec,
    present: &SettingValues,
    is_new: bool,
) -> SettingValues {
    let mut added = for_sides_without_tls(entry, present);
    if added.contains_key(&*TlsSide::Clients.variable("CERT_FILE"))
        && let Some(listeners) = client_listeners(entry, present, is_new)
    {
        added.insert(SettingName::LISTEN_CLIENT_URLS, listeners.to_string());
    }
    added
}

/// Returns the settings for each side on which the `present` ones have no TLS. Peers get a CA file of their own, so that
/// they can get a CA of their own later.
pub(crate) fn for_sides_without_tls(entry: &MemberSpec, present: &SettingValues) -> SettingValues {
    let has = |side: TlsSide, ending| {
        present.get(&*side.variable(ending)).is_some_and(|it| it != "false")
    };
    let mut added = SettingValues::new();
    for (side, pair, ca) in
        [(TlsSide::Clients, "server", "ca"), (TlsSide::Peers, "peer", "peer-ca")]
    {
        if entry.host.has_tls_section && !has(side, "CERT_FILE") && !has(side, "AUTO_TLS") {
            let settings = [
                ("CERT_FILE", format!("{FOLDER}/{pair}.crt")),
                ("KEY_FILE", format!("{FOLDER}/{pair}.key")),
                ("TRUSTED_CA_FILE", format!("{FOLDER}/{ca}.crt")),
                ("CLIENT_CERT_AUTH", "true".to_owned()),
            ];
            added.extend(settings.map(|(ending, value)| {
                (SettingName::from_variable(&side.variable(ending)), value)
            }));
        }
    }
    added.retain(|key, _| !present.contains_key(key));
    added
}

/// Returns the client listeners of a member that is getting its first certificates, unless the file lists them.
///
/// etcd serves http and https on one port, so each http listener gets a twin. A member that has never run also listens on
/// loopback, where people expect `etcdctl` to find it.
fn client_listeners(entry: &MemberSpec, values: &SettingValues, is_new: bool) -> Option<Urls> {
    let key = SettingName::LISTEN_CLIENT_URLS;
    if entry.own_listeners().any(|(own, _)| own == key.as_str()) {
        return None;
    }

    let mut all: Vec<Url> = urls(values, &key).iter().cloned().collect();
    let serves_loopback = all.iter().any(|url| url.is_wildcard() || url.is_localhost());
    let loopback = all.iter().find(|url| !url.is_socket()).map(|url| url.on_host("127.0.0.1"));
    all.extend(loopback.filter(|_| is_new && !serves_loopback));

    let twins = all.iter().filter(|url| !url.is_socket()).map(|url| url.with_scheme(Scheme::Https));
    let twins: Vec<_> = twins.filter(|twin| !all.contains(twin)).collect();
    Some(all.into_iter().chain(twins).collect())
}
