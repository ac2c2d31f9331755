//! Finds listeners that etcd cannot open. It opens them after validating its settings, so a trial start misses these.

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
}

pub(super) fn problems(settings: &MemberSettings) -> Vec<SettingProblem> {
    let mut problems = Vec::new();
    let mut bound = Vec::new();
    for setting in [PEERS, CLIENTS, HTTP, METRICS] {
        for url in settings.list(setting).iter().filter_map(|url| Url::parse(url.trim()).ok()) {
            let listener = ListenUrl { setting, url };
            problems.extend(bound.iter().find_map(|other| port_clash(settings, other, &listener)));
            bound.push(listener);
        }
    }

    problems.extend([HTTP, METRICS].iter().filter_map(|name| missing_certificate(settings, name)));
    problems.dedup();
    problems
}

pub(super) fn has_https(settings: &MemberSettings, name: &str) -> bool {
    settings.get(name).is_some_and(|urls| urls.contains("https://"))
}

fn port_clash(
    settings: &MemberSettings,
    first: &ListenUrl,
    second: &ListenUrl,
) -> Option<SettingProblem> {
    let port = shared_port(&first.url, &second.url)?;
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

/// Returns the port that both URLs would bind, if they overlap. In Go, either wildcard covers both IPv4 and IPv6.
fn shared_port(first: &Url, second: &Url) -> Option<u16> {
    let address = |url: &Url| match url.host() {
        "localhost" => "127.0.0.1".to_owned(),
        _ => url.canonical_host(),
    };
    let overlap = first.is_wildcard() || second.is_wildcard() || address(first) == address(second);
    if !overlap || first.is_socket() || second.is_socket() {
        return None;
    }
    first.port().filter(|port| *port != 0 && second.port() == Some(*port))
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
