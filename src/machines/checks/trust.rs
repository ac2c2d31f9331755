//! Whether a member that starts and the members that run accept each other's peer certificates.
//!
//! Issuers are compared by name and key id. That finds a step of a CA's rotation that comes too early; it does not
//! verify a signature.

use crate::finding::Finding;
use crate::hosts::{Certificate, FileState, HostFacts};
use crate::machines::checks::Start;
use crate::machines::wanted::urls;
use crate::member::Name;
use crate::settings::{Key, Values};
use crate::url::Scheme;

const CA: &str = "ETCD_PEER_TRUSTED_CA_FILE";
const CERTIFICATE: &str = "ETCD_PEER_CERT_FILE";
const CLIENT: &str = "ETCD_PEER_CLIENT_CERT_FILE";

/// A member, with the settings that it runs with at some step.
#[derive(Debug)]
pub(in crate::machines) struct Peer<'a> {
    pub name: Name,
    pub facts: &'a HostFacts,
    pub values: Values,
}

/// Every member connects to every other, so both directions must work.
pub(in crate::machines) fn peers_accept(start: &Start<'_>, others: &[Peer<'_>]) -> Option<Finding> {
    let name = start.job.member.clone();
    let own = Peer { name, facts: start.facts, values: start.values.clone() };
    let faults: Vec<_> = others
        .iter()
        .flat_map(|other| [connect(&own, other), connect(other, &own)])
        .flatten()
        .collect();
    let message = format!("{} and its peers would not accept each other's certificates", own.name);
    let mut lines = Vec::new();
    for fault in faults {
        if !lines.contains(&fault) {
            lines.push(fault);
        }
    }
    (!lines.is_empty()).then(|| {
        Finding::refusal("E0522", message)
            .details(lines)
            .help("first give every member a valid certificate and a CA file with all CAs, in a plan of its own")
    })
}

/// Why a connection from `client` to `server` fails.
fn connect(client: &Peer<'_>, server: &Peer<'_>) -> Option<String> {
    let listeners = urls(&server.values, &Key::named("ETCD_LISTEN_PEER_URLS"));
    if !listeners.iter().all(|url| url.scheme() == Some(Scheme::Https)) || listeners.is_empty() {
        return None;
    }
    let shown = if client.has(CLIENT) { CLIENT } else { CERTIFICATE };
    // With a CA file, etcd asks for a certificate even without `--peer-client-cert-auth`.
    let asks = server.has(CA);
    if asks && !client.has(shown) {
        return Some(format!("{} runs without `{CERTIFICATE}`", client.name));
    }
    let of_client = asks.then(|| rejects(server, client, shown)).flatten();
    rejects(client, server, CERTIFICATE).or(of_client)
}

/// Why `judge` rejects the certificate in a `setting` of `owner`.
fn rejects(judge: &Peer<'_>, owner: &Peer<'_>, setting: &str) -> Option<String> {
    let ((path, shown), (ca_path, trusted)) = (owner.file(setting)?, judge.file(CA)?);
    let now = judge.facts.readiness.time;
    if shown.expires < now {
        return Some(format!("`{path}` of {} has expired", owner.name));
    }
    let is_anchor = |ca: &&Certificate| {
        shown.all().any(|it| it.issuer.may_be(&ca.subject)) || shown.subject == ca.subject
    };
    let (judge, owner, issuer) = (&judge.name, &owner.name, &shown.issuer.name);
    match trusted.all().filter(is_anchor).map(|ca| ca.expires).max() {
        None => {
            Some(format!("`{ca_path}` of {judge} lacks `{issuer}`, which signed that of {owner}"))
        }
        Some(end) => {
            (end < now).then(|| format!("`{issuer}` in `{ca_path}` of {judge} has expired"))
        }
    }
}

impl Peer<'_> {
    fn has(&self, setting: &str) -> bool {
        self.values.get(setting).is_some_and(|value| !value.is_empty())
    }

    fn file(&self, setting: &str) -> Option<(String, &Certificate)> {
        let path = self.facts.supervisor.host_path(self.values.get(setting)?)?;
        let FileState::Certificate(found) = self.facts.readiness.files.get(&path)? else {
            return None;
        };
        Some((path, found))
    }
}
