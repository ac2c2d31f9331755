//! Finds listeners that etcd cannot open. It opens them after validating its settings, so a trial start misses these.

use std::collections::BTreeMap;

use super::SettingEffect::{Exits, Risky};
use super::{MemberSettings, SettingProblem};
use crate::base::url::Url;

pub(super) const PEERS: &str = "ETCD_LISTEN_PEER_URLS";
pub(super) const CLIENTS: &str = "ETCD_LISTEN_CLIENT_URLS";
pub(super) const HTTP: &str = "ETCD_LISTEN_CLIENT_HTTP_URLS";
pub(super) const REUSE_PORT: &str = "ETCD_SOCKET_REUSE_PORT";
const METRICS: &str = "ETCD_LISTEN_METRICS_URLS";
const CERTIFICATE: &str = "ETCD_CERT_FILE";

/// A URL that etcd listens on, with the setting that lists it.
struct ListenUrl {
    setting: &'static str,
    url: Url,
    /// How many listeners etcd opens before this one.
    position: usize,
}

/// The listeners on one port, by address. A wildcard has `None`: in Go, either wildcard covers both IPv4 and IPv6.
#[derive(Default)]
struct PortListeners(BTreeMap<Option<String>, Vec<ListenUrl>>);

pub(super) fn problems(settings: &MemberSettings) -> Vec<SettingProblem> {
    let mut problems = Vec::new();
    let mut ports = BTreeMap::<_, PortListeners>::new();
    let mut position = 0;
    for setting in [PEERS, CLIENTS, HTTP, METRICS] {
        for url in settings.list(setting).iter().filter_map(|url| Url::parse(url.trim()).ok()) {
            let bound = ports.entry(url.port()).or_default();
            let listener = ListenUrl { setting, url, position };
            let mut earlier = bound.overlapping(&listener.url).into_iter();
            problems.extend(earlier.find_map(|other| port_clash(settings, other, &listener)));
            bound.add(listener);
            position += 1;
        }
    }

    problems.extend([HTTP, METRICS].iter().filter_map(|name| missing_certificate(settings, name)));
    problems.dedup();
    problems
}

pub(super) fn has_https(settings: &MemberSettings, name: &str) -> bool {
    settings.get(name).is_some_and(|urls| urls.contains("https://"))
}

impl PortListeners {
    /// Returns the listeners whose address overlaps that of `url`, in the order in which etcd opens them.
    fn overlapping(&self, url: &Url) -> Vec<&ListenUrl> {
        let mut listeners: Vec<_> = match bound_address(url) {
            None => self.0.values().flatten().collect(),
            address => [None, address].iter().filter_map(|it| self.0.get(it)).flatten().collect(),
        };
        listeners.sort_by_key(|listener| listener.position);
        listeners
    }

    /// Adds a listener, unless it repeats an earlier one.
    fn add(&mut self, listener: ListenUrl) {
        let known = self.0.entry(bound_address(&listener.url)).or_default();
        let is_repeat = |other: &ListenUrl| {
            other.setting == listener.setting && other.url.as_str() == listener.url.as_str()
        };
        if !known.iter().any(is_repeat) {
            known.push(listener);
        }
    }
}

/// Judges two listeners whose addresses and ports overlap.
fn port_clash(
    settings: &MemberSettings,
    first: &ListenUrl,
    second: &ListenUrl,
) -> Option<SettingProblem> {
    let port = second.url.port()?;
    let is_same_address = first.url.authority() == second.url.authority();
    let is_same_setting = first.setting == second.setting;
    let reuses_ports = settings.is_on(REUSE_PORT);

    // etcd merges a repeated URL, and serves clients both http and https from one socket.
    let is_merged =
        first.url == second.url || (is_same_address && [CLIENTS, HTTP].contains(&first.setting));
    if is_same_setting && (is_merged || reuses_ports) {
        return None;
    }

    let (problem, remedy) = if is_same_setting {
        (
            format!("`{}` has overlapping addresses on port {port}", first.setting),
            "keep only one of them; a wildcard address covers all others".to_owned(),
        )
    } else {
        (
            format!("`{}` and `{}` both use port {port}", first.setting, second.setting),
            format!("give `{}` its own port", second.setting),
        )
    };

    // `configureClientListeners` rejects this pair whatever the socket options are.
    if is_same_address && (first.setting, second.setting) == (CLIENTS, HTTP) {
        return Some(SettingProblem::new(Exits, problem, remedy));
    }
    if reuses_ports {
        let problem = format!("{problem}, so some connections reach the wrong listener");
        return Some(SettingProblem::new(Risky, problem, remedy));
    }
    Some(SettingProblem::new(Exits, problem, remedy).assuming_defaults(settings, &[REUSE_PORT]))
}

/// Returns the address that a URL binds, or `None` for a wildcard.
fn bound_address(url: &Url) -> Option<String> {
    match url.host() {
        "localhost" => Some("127.0.0.1".to_owned()),
        _ => (!url.is_wildcard()).then(|| url.canonical_host()),
    }
}

/// Checks that an HTTP or metrics listener with an https URL has a certificate. It shares the certificate for client
/// connections, which exists if the member serves clients over https.
fn missing_certificate(settings: &MemberSettings, name: &str) -> Option<SettingProblem> {
    let has_certificate = settings.get(CERTIFICATE).is_some()
        || settings.is_on("ETCD_AUTO_TLS")
        || has_https(settings, "ETCD_ADVERTISE_CLIENT_URLS")
        || has_https(settings, CLIENTS);
    if has_certificate || !has_https(settings, name) {
        return None;
    }

    let problem = format!("`{name}` has an https URL, which needs a certificate");
    let remedy = format!("write `http`, or set `{CERTIFICATE}` and `ETCD_KEY_FILE`");
    Some(SettingProblem::new(Exits, problem, remedy).assuming_defaults(settings, &[CERTIFICATE]))
}
