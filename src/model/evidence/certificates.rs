//! When a cluster's certificates expire. The dates are compared with the time of the observation.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::IntoEnumIterator as _;

use crate::base::amount::{date, day, seconds};
use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, StockHint};
use crate::base::json::is_default;
use crate::base::text::Text;
use crate::base::url::Url;
use crate::model::cluster::member::{MemberId, Name};
use crate::model::cluster::observation::Observation;
use crate::model::evidence::hosts::Certificate;
use crate::model::evidence::peer_certificates::PeerCertificateDefect;

const DAY: i64 = 24 * 60 * 60;

/// How many days before a certificate expires the warnings begin.
pub(crate) const WARNING_DAYS: i64 = 30;

/// The hint for an expired CA. Running members keep the CA file that they loaded at startup, so they would reject a
/// member that is restarted alone.
pub(crate) const AFTER_THE_CA: &str = "name a renewed or new CA in the file's `tls`, and run `apply --allow-outage`; \
    without `tls`, put it and its certificates on all hosts, then manually restart all members at once";

/// The certificates found in TLS handshakes and local files. An absent value is unknown.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Certificates {
    /// The certificates in use, and the CAs that have signed them.
    pub(crate) in_use: Vec<CertificateInUse>,
    /// The subjects of the CAs from which each member asks its clients for a certificate.
    #[serde(rename = "clientCAs", skip_serializing_if = "is_default")]
    pub client_cas: BTreeMap<MemberId, Vec<String>>,
    /// The server certificate of each member with its chain, if the file lists a client whose CAs are known.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) served: BTreeMap<MemberId, Certificate>,
    /// The members whose peer URL answers a handshake with an error instead of a certificate.
    #[serde(skip_serializing_if = "is_default")]
    pub unusable: BTreeMap<MemberId, Url>,
    /// The HTTPS peer URLs with which there was no handshake, although their members answer clients.
    #[serde(skip_serializing_if = "is_default")]
    pub unreached: BTreeSet<Url>,
    /// The peer certificate that each member will load at its next start, if its certificate files are on this machine.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) at_next_start: BTreeMap<Name, NextStartCertificate>,
    /// The names and key usages that each member's current peer certificate lacks.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) lacking: BTreeMap<MemberId, BTreeSet<PeerCertificateDefect>>,
    /// The names and key usages that each member's certificates are certain to lack at its next start.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) lacking_next: BTreeMap<Name, BTreeSet<PeerCertificateDefect>>,
}

/// The state of the certificate files that a member will load at its next start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "NextStart")]
pub(crate) enum NextStartCertificate {
    /// The files hold this certificate and its key.
    Certificate(CertificateValidity),
    /// The files cannot be loaded, for this reason.
    Unusable(Text),
}

/// A certificate in use, with its role and the member that presented it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "InUse")]
pub(crate) struct CertificateInUse {
    pub kind: CertificateRole,
    /// The member that presented the certificate. Absent for a CA, and for etcdplan's client certificate.
    #[serde(rename = "memberID", default, skip_serializing_if = "Option::is_none")]
    pub member_id: Option<MemberId>,
    /// Whether this is a CA in the chain of a peer certificate.
    #[serde(rename = "signsPeers", default, skip_serializing_if = "is_default")]
    pub signs_peers: bool,
    #[serde(flatten)]
    pub validity: CertificateValidity,
}

/// What a certificate is used for.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    JsonSchema,
    strum::Display,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
#[schemars(rename = "CertificateKind")]
pub(crate) enum CertificateRole {
    /// A certificate that a member presents to clients.
    Server,
    /// A certificate that a member presents to other members.
    Peer,
    /// The certificate that etcdplan presents to members.
    Client,
    /// A CA that signed one of the other certificates.
    Ca,
}

/// The validity period of a certificate, with its subject and where it was found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Validity")]
pub(crate) struct CertificateValidity {
    /// The URL or file where the certificate was found.
    pub source: Text,
    pub subject: Text,
    /// The start of the validity period, in seconds since 1970.
    pub begins: i64,
    /// The end of the validity period, in seconds since 1970.
    pub expires: i64,
}

impl Certificates {
    /// Adds the first certificate of a chain, and its CAs. Skips a certificate from `--peer-auto-tls`, which no member
    /// verifies.
    ///
    /// The CAs come from the chain, or from `named`, which has each CA with its file. Other CAs in a bundle are
    /// ignored. If a CA was renewed, only its newest certificate is added.
    pub(crate) fn add(
        &mut self,
        kind: CertificateRole,
        member_id: Option<MemberId>,
        source: &str,
        chain: &[Certificate],
        named: &[(Certificate, &str)],
    ) {
        let Some((mut last, sent)) = chain.split_first() else { return };
        if kind == CertificateRole::Peer && last.is_automatic() {
            return;
        }

        let validity = CertificateValidity::new(last, source);
        self.in_use.push(CertificateInUse { kind, member_id, signs_peers: false, validity });

        let mut pool: Vec<_> = sent.iter().map(|candidate| (candidate, source)).collect();
        pool.extend(named.iter().map(|(candidate, file)| (candidate, *file)));
        // A certificate may have the same name as its CA, so only the key shows that it is not self-signed.
        pool.retain(|(candidate, _)| candidate.subject != last.subject);
        loop {
            let issuers = pool.extract_if(.., |(candidate, _)| last.is_issued_by(candidate));
            let Some((issuer, source)) = issuers.max_by_key(|(candidate, _)| candidate.expires)
            else {
                return;
            };

            self.add_ca(CertificateValidity::new(issuer, source), kind == CertificateRole::Peer);
            if issuer.is_issued_by(issuer) {
                return;
            }
            last = issuer;
        }
    }

    fn add_ca(&mut self, validity: CertificateValidity, signs_peers: bool) {
        let is_same = |known: &&mut CertificateInUse| {
            let CertificateValidity { subject, expires, .. } = &known.validity;
            known.kind == CertificateRole::Ca
                && *subject == validity.subject
                && *expires == validity.expires
        };

        match self.in_use.iter_mut().find(is_same) {
            Some(known) => known.signs_peers |= signs_peers,
            None => {
                self.in_use.push(CertificateInUse {
                    kind: CertificateRole::Ca,
                    member_id: None,
                    signs_peers,
                    validity,
                });
            }
        }
    }

    /// Returns a CA of the peer certificates that has expired.
    pub(crate) fn expired_peer_ca(&self, now: i64) -> Option<&CertificateValidity> {
        self.in_use
            .iter()
            .find(|authority| authority.signs_peers && authority.validity.expires < now)
            .map(|authority| &authority.validity)
    }

    /// Returns the certificates that a member shows to its peers.
    pub(crate) fn of_peer(&self, id: MemberId) -> impl Iterator<Item = &CertificateValidity> {
        let own = self.in_use.iter().filter(move |certificate| certificate.member_id == Some(id));
        own.filter(|certificate| certificate.kind == CertificateRole::Peer)
            .map(|certificate| &certificate.validity)
    }

    /// Discards all evidence about a member's current peer certificate.
    pub(crate) fn forget_peer(&mut self, id: MemberId) {
        self.unusable.remove(&id);
        self.lacking.remove(&id);
        self.in_use.retain(|used| used.kind != CertificateRole::Peer || used.member_id != Some(id));
    }

    /// Forgets that a member's peer certificate lacks the host of its peer URL.
    pub(crate) fn forget_peer_name(&mut self, id: MemberId) {
        self.lacking.retain(|owner, lacks| {
            lacks.retain(|lack| (*owner, *lack) != (id, PeerCertificateDefect::Name));
            !lacks.is_empty()
        });
    }

    /// Returns the warnings for unusable, unsuitable and expiring certificates. The last are grouped by kind and day,
    /// earliest first.
    pub(crate) fn warnings(&self, live: &Observation) -> Vec<Finding> {
        let Some(now) = seconds(&live.observed_at) else { return Vec::new() };

        let mut groups = BTreeMap::<_, Vec<_>>::new();
        let expires_soon = |used: &&CertificateInUse| used.validity.days_left(now) < WARNING_DAYS;
        for certificate in self.in_use.iter().filter(expires_soon) {
            let expires = certificate.validity.expires;
            groups
                .entry((expires.div_euclid(DAY), expires >= now, certificate.kind))
                .or_default()
                .push(certificate);
        }

        let unusable = self.unusable.iter().filter_map(|(id, url)| {
            let message = format!("{} shows no certificate to its peers", live.member(*id)?);
            let finding = Code::NoPeerCertificate
                .warning(message)
                .detail(format!("`{url}` answers a handshake with an internal error"))
                .help("check that its certificate and key are readable, and belong together");
            Some(finding)
        });
        let unfit = PeerCertificateDefect::iter().filter_map(|lack| self.warning_of(lack, live));

        unusable
            .chain(unfit)
            .chain(groups.values().filter_map(|group| warning(group, live, now)))
            .collect()
    }

    /// Returns one warning for all members whose peer certificate has this defect.
    fn warning_of(&self, lack: PeerCertificateDefect, live: &Observation) -> Option<Finding> {
        let members = self.lacking.iter().filter(|(_, lacks)| lacks.contains(&lack));
        let mut names: Vec<_> =
            members.filter_map(|(id, _)| Some(live.member(*id)?.to_string())).collect();
        names.sort();

        let mut finding = Code::UnsuitablePeerCertificate
            .warning(format!("the peer certificate of {} {lack}", names.join(", ")))
            .detail(
                "open connections keep working, but a member that restarts may be unable to rejoin",
            )
            .help(lack.remedy());
        if lack == PeerCertificateDefect::ClientAuth {
            finding = finding.help(
                "if the members connect with a second certificate, name it in `host.env`: \
                 `ETCD_PEER_CLIENT_CERT_FILE`",
            );
        }
        (!names.is_empty()).then_some(finding)
    }
}

impl CertificateValidity {
    pub(crate) fn new(certificate: &Certificate, source: &str) -> Self {
        let Certificate { begins, expires, ref subject, .. } = *certificate;
        Self { source: source.into(), subject: subject.name.as_str().into(), begins, expires }
    }

    /// Returns the whole days until the certificate expires, or a negative number if it has expired.
    pub(crate) const fn days_left(&self, now: i64) -> i64 {
        days_between(now, self.expires)
    }

    /// Returns the reason why the certificate is not valid at `now`, if any.
    pub(crate) fn fault(&self, now: i64) -> Option<String> {
        if self.expires < now {
            return Some(format!("expired at {}", date(self.expires)));
        }
        (now < self.begins).then(|| format!("is not valid before {}", date(self.begins)))
    }
}

/// Returns the whole days from `now` until `end`, or a negative number if that has passed.
pub(crate) const fn days_between(now: i64, end: i64) -> i64 {
    end.saturating_sub(now).div_euclid(DAY)
}

/// Builds the warning for certificates of one kind that expire on the same day.
fn warning(group: &[&CertificateInUse], live: &Observation, now: i64) -> Option<Finding> {
    let first = group.iter().min_by_key(|certificate| certificate.validity.expires)?;
    let members = group
        .iter()
        .filter_map(|certificate| Some(live.member(certificate.member_id?)?.to_string()));
    let mut members: Vec<_> = members.collect();
    members.sort_by_key(|name| (name.len(), name.clone()));
    members.dedup();

    let (what, help) = match first.kind {
        CertificateRole::Server | CertificateRole::Peer => {
            let help = Hint::from(StockHint::RenewInPlace);
            (format!("the {} certificate of {}", first.kind, members.join(", ")), help)
        }
        CertificateRole::Client => {
            ("the client certificate".to_owned(), StockHint::RenewOwn.into())
        }
        CertificateRole::Ca if first.validity.expires < now => {
            ("a CA certificate".to_owned(), AFTER_THE_CA.into())
        }
        CertificateRole::Ca => {
            let help = "add a new CA to the trusted files, restart all members, then renew their certificates";
            ("a CA certificate".to_owned(), help.into())
        }
    };

    let day = day(first.validity.expires);
    let finding = match first.validity.days_left(now) {
        ..0 => Code::CertificateExpired.warning(format!("{what} expired on {day}")),
        0 => Code::CertificateExpiresSoon.warning(format!("{what} expires on {day}, within a day")),
        1 => Code::CertificateExpiresSoon.warning(format!("{what} expires on {day}, in 1 day")),
        days => {
            Code::CertificateExpiresSoon.warning(format!("{what} expires on {day}, in {days} days"))
        }
    };

    let mut evidence: Vec<_> = group.iter().map(|certificate| &certificate.validity).collect();
    evidence.sort_by_key(|validity| validity.source.as_str());
    let evidence =
        evidence.into_iter().map(|CertificateValidity { source, subject, expires, .. }| {
            format!("`{}`: {}, until {}", source.as_str(), subject.as_str(), date(*expires))
        });
    Some(finding.details(evidence).help(help))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_may_have_the_name_of_its_ca() {
        let named = |key: &str, expires| {
            let mut certificate = Certificate { expires, ..Certificate::default() };
            (certificate.subject.name, certificate.issuer.name) =
                ("CN=etcd".into(), "CN=etcd".into());
            certificate.subject.key_id = Some(key.into());
            certificate
        };
        let (own, ca) = (named("own", 10), named("ca", 5));
        for (trusted, end) in [(ca, Some(5)), (own.clone(), None)] {
            let mut seen = Certificates::default();
            seen.add(
                CertificateRole::Peer,
                None,
                "url",
                std::slice::from_ref(&own),
                &[(trusted, "ca.crt")],
            );
            assert_eq!(seen.expired_peer_ca(20).map(|ca| ca.expires), end);
        }
    }
}
