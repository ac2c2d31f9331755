//! Checks TLS versions and cipher suites. The list of suites applies only to TLS 1.2.

use super::SettingEffect::{BlocksRequests, Exits, Risky};
use super::listeners::{CLIENTS, HTTP, PEERS, has_https};
use super::{MemberSettings, SettingProblem};
use crate::base::spelling::nearest;

const TLS_MIN: &str = "ETCD_TLS_MIN_VERSION";
const TLS_MAX: &str = "ETCD_TLS_MAX_VERSION";
const CIPHERS: &str = "ETCD_CIPHER_SUITES";

/// The cipher suites that etcd knows: those in Go's `crypto/tls`, and two older spellings that
/// `tlsutil.GetCipherSuite` adds.
const CIPHER_SUITES: &str = "
    TLS_AES_128_GCM_SHA256 TLS_AES_256_GCM_SHA384 TLS_CHACHA20_POLY1305_SHA256
    TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256 TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256
    TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384 TLS_ECDHE_ECDSA_WITH_RC4_128_SHA
    TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305 TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256
    TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256 TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256
    TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384 TLS_ECDHE_RSA_WITH_RC4_128_SHA
    TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305 TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256 TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA
    TLS_RSA_WITH_AES_128_CBC_SHA TLS_RSA_WITH_AES_128_CBC_SHA256 TLS_RSA_WITH_AES_128_GCM_SHA256
    TLS_RSA_WITH_AES_256_CBC_SHA TLS_RSA_WITH_AES_256_GCM_SHA384 TLS_RSA_WITH_RC4_128_SHA TLS_RSA_WITH_3DES_EDE_CBC_SHA";

/// The type of a certificate's key, which decides the cipher suites that a server can use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display)]
#[strum(serialize_all = "UPPERCASE")]
pub(crate) enum KeyAlgorithm {
    Rsa,
    Ecdsa,
}

impl KeyAlgorithm {
    fn fits(self, suite: &str) -> bool {
        suite.contains(&format!("_{self}_WITH_"))
    }

    /// Returns the suite that HTTP/2 makes mandatory for this key type.
    fn mandatory_suite(self) -> String {
        format!("TLS_ECDHE_{self}_WITH_AES_128_GCM_SHA256")
    }
}

pub(super) fn problems(settings: &MemberSettings) -> Vec<SettingProblem> {
    // These rules all judge one list, so only the first problem is reported.
    let suite_rules =
        [versions, unknown_suite, missing_http2_suite, suites_for_peers, suites_for_clients];
    let of_suites = suite_rules.iter().find_map(|rule| rule(settings));
    of_suites.into_iter().chain(allowed_peer_names(settings)).collect()
}

/// Finds a maximum version or a cipher list that conflicts with a minimum version of TLS 1.3.
fn versions(settings: &MemberSettings) -> Option<SettingProblem> {
    if settings.get(TLS_MIN) != Some("TLS1.3") {
        return None;
    }

    let other = match (settings.get(TLS_MAX), settings.get(CIPHERS)) {
        (Some("TLS1.2"), _) => TLS_MAX,
        (_, Some(_)) => CIPHERS,
        _ => return None,
    };
    let problem =
        format!("etcd rejects `{other}` as it is, because `{TLS_MIN}` allows only TLS 1.3");
    Some(SettingProblem::new(Exits, problem, format!("remove `{other}`, or allow `TLS1.2`")))
}

fn unknown_suite(settings: &MemberSettings) -> Option<SettingProblem> {
    let mut known: Vec<_> = CIPHER_SUITES.split_whitespace().collect();
    // Before 3.4.22, etcd had its own, shorter table.
    if settings.is_older_than(4, 22) {
        known.retain(|suite| suite.contains("_WITH_") && !suite.ends_with("POLY1305_SHA256"));
    }

    let unknown = settings.list(CIPHERS).into_iter().find(|suite| !known.contains(suite))?;
    let remedy = match nearest(unknown, known.iter().copied()) {
        Some(meant) => format!("did you mean `{meant}`?"),
        None => "use the names that begin with `TLS_`".to_owned(),
    };
    let problem = format!("etcd does not know the cipher suite `{unknown}`");
    Some(SettingProblem::new(Exits, problem, remedy))
}

/// Checks that `ETCD_CIPHER_SUITES` includes a suite that Go's `http2.ConfigureServer` requires. If there are separate
/// HTTP listeners, only those use that server.
fn missing_http2_suite(settings: &MemberSettings) -> Option<SettingProblem> {
    let suites = settings.list(CIPHERS);
    let http_listeners = if settings.get(HTTP).is_some() { HTTP } else { CLIENTS };
    if suites.is_empty() || !has_https(settings, http_listeners) {
        return None;
    }

    let mandatory = [KeyAlgorithm::Rsa, KeyAlgorithm::Ecdsa].map(KeyAlgorithm::mandatory_suite);
    if mandatory.iter().any(|suite| suites.contains(&suite.as_str())) {
        return None;
    }

    let problem = format!("`{CIPHERS}` lacks the AES-128 suite that HTTP/2 requires");
    let needed =
        settings.server_key.map_or_else(|| mandatory.join(","), KeyAlgorithm::mandatory_suite);
    let remedy = format!("add `{needed}` to the list");
    Some(SettingProblem::new(Exits, problem, remedy).assuming_defaults(settings, &[HTTP]))
}

fn suites_for_peers(settings: &MemberSettings) -> Option<SettingProblem> {
    // Peers negotiate TLS 1.3 if they can. In 3.4, that depends on the Go version of the build.
    let may_use_tls12 = is_limited_to_tls12(settings) || settings.is_older_than(5, 0);
    if !may_use_tls12 || !has_https(settings, PEERS) {
        return None;
    }

    let key = settings.peer_key.or(generated_key(settings, "ETCD_PEER"))?;
    no_suite_for_key(settings, key, "peers")
}

fn suites_for_clients(settings: &MemberSettings) -> Option<SettingProblem> {
    let suites = settings.list(CIPHERS);
    if suites.is_empty() || !has_https(settings, CLIENTS) {
        return None;
    }

    let key = settings.server_key.or(generated_key(settings, "ETCD"))?;
    if let Some(problem) = no_suite_for_key(settings, key, "clients") {
        return Some(problem);
    }
    if suites.iter().any(|suite| key.fits(suite) && is_allowed_in_http2(suite)) {
        return None;
    }

    let problem = format!(
        "HTTP/2 forbids every suite in `{CIPHERS}` that fits the {key} certificate, so gRPC over TLS 1.2 can fail"
    );
    Some(SettingProblem::new(
        Risky,
        problem,
        format!("add `{}` to the list", key.mandatory_suite()),
    ))
}

fn no_suite_for_key(
    settings: &MemberSettings,
    key: KeyAlgorithm,
    callers: &str,
) -> Option<SettingProblem> {
    if settings.get(CIPHERS)?.split(',').any(|suite| key.fits(suite)) {
        return None;
    }

    let (effect, outcome) = if is_limited_to_tls12(settings) {
        (BlocksRequests, format!("and TLS 1.3 is off, so {callers} cannot connect"))
    } else {
        (Risky, format!("so {callers} that use TLS 1.2 cannot connect"))
    };
    let problem = format!("no suite in `{CIPHERS}` fits the {key} certificate, {outcome}");
    Some(SettingProblem::new(
        effect,
        problem,
        format!("add `{}` to the list", key.mandatory_suite()),
    ))
}

/// Whether TLS 1.3 is off. It always is from 3.5.0 to 3.5.7 (`transport/listener.go`).
fn is_limited_to_tls12(settings: &MemberSettings) -> bool {
    settings.get(TLS_MAX) == Some("TLS1.2")
        || (settings.is_older_than(5, 8) && !settings.is_older_than(5, 0))
}

/// Returns the key type of the certificate that etcd generates, if the settings with this prefix ask for one.
fn generated_key(settings: &MemberSettings, prefix: &str) -> Option<KeyAlgorithm> {
    let is_generated = settings.is_on(&format!("{prefix}_AUTO_TLS"))
        && settings.get(&format!("{prefix}_CERT_FILE")).is_none();
    is_generated.then_some(KeyAlgorithm::Ecdsa)
}

/// Whether a suite has the ephemeral key exchange and the AEAD cipher that HTTP/2 requires.
fn is_allowed_in_http2(suite: &str) -> bool {
    suite.starts_with("TLS_ECDHE_") && (suite.contains("_GCM_") || suite.contains("_CHACHA20_"))
}

/// Checks that peers are not restricted by both common name and host name, which etcd rejects.
fn allowed_peer_names(settings: &MemberSettings) -> Option<SettingProblem> {
    let names = ["ETCD_PEER_CERT_ALLOWED_CN", "ETCD_PEER_CERT_ALLOWED_HOSTNAME"];
    let has_certificate =
        has_https(settings, PEERS) && generated_key(settings, "ETCD_PEER").is_none();
    if !has_certificate || names.iter().any(|name| settings.get(name).is_none()) {
        return None;
    }

    let problem = format!("etcd rejects `{}`", names.join("` together with `"));
    Some(SettingProblem::new(Exits, problem, "keep only one of them"))
}
