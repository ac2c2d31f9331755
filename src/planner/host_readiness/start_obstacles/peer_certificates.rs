//! Whether a starting member and the running members accept each other's peer certificates.

use crate::base::amount::date;
use crate::base::finding::{Code, Finding};
use crate::base::help::HintTask;
use crate::base::url::Url;
use crate::model::access::chain::{ChainFault, KeyPurpose};
use crate::model::access::port::{CaSource, Port, PortFile, Rejection};
use crate::model::cluster::member::Name;
use crate::model::etcd_config::{SettingName, SettingValues, urls};
use crate::model::evidence::certificates::AFTER_THE_CA;
use crate::model::evidence::hosts::HostFacts;
use crate::model::topology::TlsSide;
use crate::planner::host_readiness::start_obstacles::StartContext;
use crate::planner::host_readiness::start_obstacles::certificates::{PEER, PEER_CLIENT};

pub(crate) const FIT_THE_PEERS: &str =
    "give it the CA file of its peers, and certificates that this CA has signed";

/// A member, with its host's facts and the settings that it has at the step being checked.
#[derive(Debug)]
pub(crate) struct PeerWithSettings<'a> {
    pub name: Name,
    pub facts: &'a HostFacts,
    pub values: SettingValues,
    pub source: CaSource,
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
    /// By the clock of the member that checks it, a certificate has not begun.
    Clock,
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
    let values = start.values.clone();
    let own = PeerWithSettings { name, facts: start.facts, values, source: CaSource::Disk };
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
    if faults.iter().any(|fault| fault.kind == HandshakeFault::Clock) {
        let help = "correct the clock that is wrong, or wait until then";
        return Some(refusal.help(HintTask::CorrectClocks.say(help)));
    }
    if faults.iter().any(|fault| fault.kind == HandshakeFault::Name) {
        return Some(refusal.help("allow a name that the peer certificates of all members have"));
    }
    (!faults.is_empty()).then(|| {
        let own = start.job.is_new().then(|| FIT_THE_PEERS.into());
        let refusal = Finding { help: own.into_iter().collect(), ..refusal };
        refusal.help(
            "first apply a separate plan that gives every member a valid certificate and a CA file \
             with all CAs",
        )
    })
}

/// Returns the reason why a TLS connection from `client` to `server` would fail, if one is found.
fn handshake_failure(
    client: &PeerWithSettings<'_>,
    server: &PeerWithSettings<'_>,
) -> Option<HandshakeFailure> {
    let listeners = urls(&server.values, &SettingName::LISTEN_PEER_URLS);
    if !listeners.iter().all(Url::is_https) || listeners.is_empty() {
        return None;
    }

    let (dialing, serving) = (client.port(), server.port());
    let asks = serving.demands_certificate();
    if asks && ["CLIENT_CERT_FILE", "CERT_FILE"].iter().all(|it| dialing.get(it).is_none()) {
        return Some(format!("{} runs without `{PEER}`", client.name).into());
    }
    let of_client = asks.then(|| rejects(server, client, KeyPurpose::Client)).flatten();
    let both = rejects(client, server, KeyPurpose::Server).into_iter().chain(of_client);
    both.min_by_key(|failure| failure.kind == HandshakeFault::Name)
}

/// Returns the reason why `verifier` would reject the certificate of `owner`, if any.
fn rejects(
    verifier: &PeerWithSettings<'_>,
    owner: &PeerWithSettings<'_>,
    purpose: KeyPurpose,
) -> Option<HandshakeFailure> {
    let PortFile { path, content: shown } = owner.port().certificate(purpose)?;
    let PortFile { path: ca_path, content: trusted } = verifier.port().ca_file()?;
    let (of_owner, of_verifier) =
        (format!("`{path}` of {}", owner.name), format!("`{ca_path}` of {}", verifier.name));

    let line = match verifier.port().check(shown, purpose).err()? {
        Rejection::Name(allowed) => {
            // Some releases ignore these settings in a configuration file, so the members may get along with them.
            let is_checked = !verifier.values.contains_key(&SettingName::CONFIG_FILE);
            let is_introduced = verifier.changes(allowed.setting)
                || [PEER, PEER_CLIENT].iter().any(|it| owner.changes(it));
            let line = format!(
                "`{}` of {} is `{}`, and {of_owner} lacks that name",
                allowed.setting, verifier.name, allowed.list
            );
            return (is_checked && is_introduced)
                .then_some(HandshakeFailure { line, kind: HandshakeFault::Name });
        }
        Rejection::Chain(ChainFault::Untrusted) => {
            let (owner, issuer) = (&owner.name, &shown.issuer.name);
            if trusted.all().any(|ca| ca.subject.name == *issuer) {
                format!(
                    "{of_verifier} has a different CA from the `{issuer}` that signed the certificate of {owner}"
                )
            } else {
                format!("{of_verifier} lacks `{issuer}`, which signed the certificate of {owner}")
            }
        }
        Rejection::Chain(ChainFault::Expired(it)) if it == shown => {
            format!("{of_owner} has expired")
        }
        Rejection::Chain(ChainFault::Expired(ca)) if trusted.all().any(|it| it == ca) => {
            let line = format!("`{}` in {of_verifier} has expired", ca.subject.name);
            return Some(HandshakeFailure { line, kind: HandshakeFault::ExpiredCa });
        }
        Rejection::Chain(ChainFault::Expired(ca)) => {
            format!("`{}` in {of_owner} has expired", ca.subject.name)
        }
        Rejection::Chain(fault @ ChainFault::NotYetValid(_)) => {
            let now = date(verifier.facts.readiness.time?);
            let line = format!("{fault}, and the clock of {} shows {now}", verifier.name);
            return Some(HandshakeFailure { line, kind: HandshakeFault::Clock });
        }
        Rejection::Chain(fault) => format!("{} rejects {of_owner}: {fault}", verifier.name),
    };
    Some(line.into())
}

impl PeerWithSettings<'_> {
    const fn port(&self) -> Port<'_> {
        Port::on_host(TlsSide::Peers, &self.values, self.facts, self.source)
    }

    /// Whether the member is new, or gets another value for a setting than it has now.
    fn changes(&self, setting: &str) -> bool {
        let now = self.facts.settings_in_use();
        self.facts.data.owner.is_none()
            || now.is_some_and(|now| now.get(setting) != self.values.get(setting))
    }
}
