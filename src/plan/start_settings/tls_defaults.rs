//! The TLS settings that a member gets from the file's `tls` section, unless its host or its peers have their own.

use crate::base::text::sha256;
use crate::base::url::{Url, Urls};
use crate::model::etcd_config::{SettingName, SettingValues, urls};
use crate::model::evidence::hosts::{Supervisor, variables};
use crate::model::topology::{MemberSpec, TlsSide};
use crate::plan::start_settings::listeners::with_https_twins;

/// The DNS name that marks a certificate as a member's. It is the same in every cluster, so that no rename can lock a
/// peer out, and no host can have a name under `.invalid` (RFC 2606).
pub(crate) const MEMBER_MARKER: &str = "member.etcdplan.invalid";

const FOLDER: &str = "/etc/etcd/pki";

/// How the paths of the `tls.admin` certificates and keys begin.
pub(crate) const ADMIN_FILES: &str = "/etc/etcd/pki/etcdplan-admin";

/// Returns the paths of the `tls.admin` certificate and key for a member with these settings. Members that share a host
/// have different server certificates, so each gets its own.
pub(crate) fn admin_paths(
    values: &SettingValues,
    supervisor: &Supervisor,
) -> Option<(String, String)> {
    let server = supervisor.host_path(values.get("ETCD_CERT_FILE")?)?;
    let id: String = sha256(server.as_bytes()).chars().take(8).collect();
    let own =
        if server == format!("{FOLDER}/server.crt") { String::new() } else { format!("-{id}") };
    Some((format!("{ADMIN_FILES}{own}.crt"), format!("{ADMIN_FILES}{own}.key")))
}

/// Returns the settings to add to the `present` ones of a start. `own` has those of its host and its peer.
pub(super) fn for_start(
    entry: &MemberSpec,
    own: &SettingValues,
    present: &SettingValues,
    is_new: bool,
) -> SettingValues {
    let mut added = for_sides_without_tls(entry, own);
    if gets_tls(entry, own, TlsSide::Clients)
        && let Some(listeners) = client_listeners(entry, present, is_new)
    {
        added.insert(SettingName::LISTEN_CLIENT_URLS, listeners.to_string());
    }
    added
}

/// Returns the settings for each side on which a host's `own` ones have no TLS, except those in `host.env`. So a member
/// whose paths the file names still asks for client certificates.
pub(crate) fn for_sides_without_tls(entry: &MemberSpec, own: &SettingValues) -> SettingValues {
    let sides = TlsSide::BOTH.into_iter().filter(|side| gets_tls(entry, own, *side));
    let mut added: SettingValues = sides.flat_map(of_side).collect();
    let named = variables(entry);
    added.retain(|key, _| !named.contains_key(key) && !is_set(own, key.as_str()));
    added
}

/// Returns all settings of one side. Peers get a CA file of their own, so that they can get a CA of their own later.
pub(super) fn of_side(side: TlsSide) -> SettingValues {
    let (pair, ca) = match side {
        TlsSide::Clients => ("server", "ca"),
        TlsSide::Peers => ("peer", "peer-ca"),
    };
    let settings = [
        ("CERT_FILE", format!("{FOLDER}/{pair}.crt")),
        ("KEY_FILE", format!("{FOLDER}/{pair}.key")),
        ("TRUSTED_CA_FILE", format!("{FOLDER}/{ca}.crt")),
        ("CLIENT_CERT_AUTH", "true".to_owned()),
    ];
    settings
        .map(|(ending, value)| (SettingName::from_variable(&side.variable(ending)), value))
        .into()
}

/// Whether `tls` gives this side its first certificates.
pub(super) fn gets_tls(entry: &MemberSpec, own: &SettingValues, side: TlsSide) -> bool {
    let [certificate, automatic] = ["CERT_FILE", "AUTO_TLS"].map(|ending| side.variable(ending));
    let has_tls = is_set(own, &certificate)
        || is_set(own, &automatic)
        || is_set(&variables(entry), &automatic);
    entry.host.has_tls_section && !has_tls
}

fn is_set(values: &SettingValues, variable: &str) -> bool {
    values.get(variable).is_some_and(|value| !value.is_empty() && value != "false")
}

/// Returns the client listeners of a member that is getting its first certificates, unless the file lists them.
///
/// etcd serves http and https on one port, so each http listener gets a twin, unless https has a port of its own. A
/// member that has never run also serves https on loopback, where people expect `etcdctl` to find it.
fn client_listeners(entry: &MemberSpec, values: &SettingValues, is_new: bool) -> Option<Urls> {
    let key = SettingName::LISTEN_CLIENT_URLS;
    if entry.own_listeners().any(|(own, _)| own == key.as_str()) {
        return None;
    }

    let mut all = urls(values, &key);
    if !entry.client_urls.iter().any(Url::is_https) {
        all = with_https_twins(&all);
    }

    let serves_loopback = all.iter().any(|url| url.is_wildcard() || url.is_localhost());
    let loopback = all.iter().find(|url| url.is_https()).map(|url| url.on_host("127.0.0.1"));
    Some(all.iter().cloned().chain(loopback.filter(|_| is_new && !serves_loopback)).collect())
}
