//! Whether a starting member and the running members accept each other's peer certificates.
//!
//! Only issuers, dates and allowed names are checked, and no constraints of a chain. That is enough to find a step of a
//! CA rotation that comes too early.

use crate::base::finding::{Code, Finding};
use crate::base::url::Url;
use crate::cluster::member::Name;
use crate::etcd_config::{SettingName, SettingValues};
use crate::evidence::certificates::AFTER_THE_CA;
use crate::evidence::hosts::{Certificate, HostFacts};
use crate::host_checks::start_obstacles::StartContext;
use crate::host_checks::start_obstacles::certificates::{PEER, PEER_CLIENT};
use crate::plan::start_settings::urls;

pub(crate) const FIT_THE_PEERS: &str =
    "give it the CA file of its peers, and certificates that this CA has signed";

const CA: &str = "ETCD_PEER_TRUSTED_CA_FILE";
const ALLOWED_CN: &str = "ETCD_PEER_CERT_ALLOWED_CN";
const ALLOWED_HOSTNAME: &str = "ETCD_PEER_CERT_ALLOWED_HOSTNAME";

/// A member, with its host's facts and the settings that it has at the step being checked.
#[derive(Debug)]
pub(crate) struct PeerWithSettings<'a> {
    pub name: Name,
    pub facts: &'a HostFacts,
    pub values: SettingValues,
}

/// The reason why a TLS handshake between two members would fail.
struct HandshakeFailure {
    line: String,
    kind: HandshakeFault,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum HandshakeFault {
    Untrusted,
    /// A trusted CA has expired. A rolling restart cannot repair that.
    ExpiredCa,
    /// The certificate is trusted, but has none of the allowed names.
    Name,
}

impl From<String> for HandshakeFailure {
    fn from(line: String) -> Self {
        Self { line, kind: HandshakeFault::Untrusted }
    }
}

/// Refuses a start if the member and its peers would reject each other's certificates. Every member connects to every
/// other, so both directions must work.
pub(crate) fn peers_accept(
    start: &StartContext<'_>,
    others: &[PeerWithSettings<'_>],
) -> Option<Finding> {
    let name = start.job.member.clone();
    let own = PeerWithSettings { name, facts: start.facts, values: start.values.clone() };
    let faults: Vec<_> = others
        .iter()
        .flat_map(|other| [handshake_failure(&own, other), handshake_failure(other, &own)])
        .flatten()
        .collect();

    let message = format!("{} and its peers would not accept each other's certificates", own.name);
    let mut lines = Vec::new();
    for HandshakeFailure { line, .. } in &faults {
        if !lines.contains(&line) {
            lines.push(line);
        }
    }

    let refusal = Code::WouldBreakPeerTls.refusal(message).details(lines);
    if faults.iter().any(|fault| fault.kind == HandshakeFault::ExpiredCa) {
        return Some(refusal.help(AFTER_THE_CA));
    }
    if faults.iter().any(|fault| fault.kind == HandshakeFault::Name) {
        return Some(refusal.help("allow a name that the peer certificates of all members have"));
    }
    (!faults.is_empty()).then(|| {
        let own = start.job.is_new().then(|| FIT_THE_PEERS.into());
        let refusal = Finding { help: own.into_iter().collect(), ..refusal };
        refusal.help("first apply a separate plan that gives every member a valid certificate and a CA file with all CAs")
    })
}

/// Returns the reason why a TLS connection from `client` to `server` would fail, if one is found.
fn handshake_failure(
    client: &PeerWithSettings<'_>,
    server: &PeerWithSettings<'_>,
) -> Option<HandshakeFailure> {
    let listeners = urls(&server.values, &SettingName::named("ETCD_LISTEN_PEER_URLS"));
    if !listeners.iter().all(Url::is_https) || listeners.is_empty() {
        return None;
    }

    let shown = if client.has(PEER_CLIENT) { PEER_CLIENT } else { PEER };
    // With a CA file, etcd asks for a certificate even without `--peer-client-cert-auth`.
    let asks = server.has(CA);
    if asks && !client.has(shown) {
        return Some(format!("{} runs without `{PEER}`", client.name).into());
    }
    let of_client = asks.then(|| rejects(server, client, shown)).flatten();
    rejects(client, server, PEER)
        .or(of_client)
        .or_else(|| rejects_name(client, server, PEER))
        .or_else(|| rejects_name(server, client, shown))
}

/// Returns a failure if the certificate that `setting` names on the host of `owner` has no name that `verifier` allows.
/// etcd checks the names in both directions. A failure that the two members have already is not reported.
fn rejects_name(
    verifier: &PeerWithSettings<'_>,
    owner: &PeerWithSettings<'_>,
    setting: &str,
) -> Option<HandshakeFailure> {
    // Some releases ignore these settings in a configuration file.
    if !verifier.has(CA) || verifier.values.contains_key(&SettingName::CONFIG_FILE) {
        return None;
    }

    let rule = [ALLOWED_CN, ALLOWED_HOSTNAME].into_iter().find(|rule| verifier.has(rule))?;
    let (allowed, (path, shown)) = (verifier.values.get(rule)?, owner.file(setting)?);
    let has_name = |name: &str| {
        let is_common_name = shown.subject.common_name() == Some(name);
        // Old releases of Go use the common name if a certificate has no other names.
        if rule == ALLOWED_CN || shown.names.is_empty() {
            is_common_name
        } else {
            shown.is_for(name)
        }
    };

    let is_introduced = verifier.changes(rule) || owner.changes(setting);
    if !is_introduced || allowed.split(',').map(str::trim).any(has_name) {
        return None;
    }
    let line = format!(
        "`{rule}` of {} is `{allowed}`, and `{path}` of {} lacks that name",
        verifier.name, owner.name
    );
    Some(HandshakeFailure { line, kind: HandshakeFault::Name })
}

/// Returns the reason why `verifier` would reject the certificate that `setting` names on the host of `owner`, if any.
fn rejects(
    verifier: &PeerWithSettings<'_>,
    owner: &PeerWithSettings<'_>,
    setting: &str,
) -> Option<HandshakeFailure> {
    let ((path, shown), (ca_path, trusted)) = (owner.file(setting)?, verifier.file(CA)?);
    let has_ended = |end| verifier.facts.readiness.time.is_some_and(|now| end < now);
    if has_ended(shown.expires) {
        return Some(format!("`{path}` of {} has expired", owner.name).into());
    }

    let is_anchor = |ca: &&Certificate| {
        shown.all().any(|certificate| certificate.is_issued_by(ca)) || shown.subject == ca.subject
    };
    let (verifier, owner, issuer) = (&verifier.name, &owner.name, &shown.issuer.name);
    let Some(end) = trusted.all().filter(is_anchor).map(|ca| ca.expires).max() else {
        let is_namesake = trusted.all().any(|ca| ca.subject.name == *issuer);
        let lacks = if is_namesake { "has a different CA from the" } else { "lacks" };
        let which = if is_namesake { " that" } else { ", which" };
        return Some(
            format!("`{ca_path}` of {verifier} {lacks} `{issuer}`{which} signed the certificate of {owner}")
                .into(),
        );
    };

    if has_ended(end) {
        let line = format!("`{issuer}` in `{ca_path}` of {verifier} has expired");
        return Some(HandshakeFailure { line, kind: HandshakeFault::ExpiredCa });
    }

    let issuers = shown.following.iter().chain(trusted.all()).filter(|ca| shown.is_issued_by(ca));
    let end = issuers.map(|ca| ca.expires).max()?;
    has_ended(end).then(|| format!("`{issuer}` in `{path}` of {owner} has expired").into())
}

impl PeerWithSettings<'_> {
    fn has(&self, setting: &str) -> bool {
        self.values.get(setting).is_some_and(|value| !value.is_empty())
    }

    /// Whether the member is new, or gets another value for a setting than it has now.
    fn changes(&self, setting: &str) -> bool {
        let now = self.facts.running().cloned().or_else(|| self.facts.settings());
        self.facts.data.owner.is_none()
            || now.is_some_and(|now| now.get(setting) != self.values.get(setting))
    }

    fn file(&self, setting: &str) -> Option<(String, &Certificate)> {
        let path = self.facts.supervisor.host_path(self.values.get(setting)?)?;
        let found = self.facts.certificate_at(&path)?;
        Some((path, found))
    }
}
