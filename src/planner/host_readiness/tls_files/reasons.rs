//! When a member needs a new certificate.

use std::collections::BTreeSet;

use crate::base::url::{Url, canonical_host};
use crate::model::access::chain::{ChainFault, KeyPurpose};
use crate::model::cluster::member::Health;
use crate::model::etcd_config::{SettingName, urls};
use crate::model::evidence::hosts::{
    Certificate, Clocks, FileState, ReasonToIssue, advertised_client_urls,
};
use crate::model::topology::TlsSide;
use crate::plan::start_settings::tls_defaults::MEMBER_MARKER;
use crate::planner::host_readiness::tls_files::certificate_files::{CertificateFile, hosts_of};
use crate::planner::host_readiness::tls_files::members::{ClusterTls, MemberTls};

const ADVERTISED_PEER_URLS: SettingName = SettingName::named("ETCD_INITIAL_ADVERTISE_PEER_URLS");

/// The names that a certificate must have, and those that it must lose.
pub(super) struct WantedNames {
    pub needed: BTreeSet<String>,
    pub dropped: BTreeSet<String>,
}

impl ClusterTls<'_> {
    /// Returns the most pressing reason to issue a certificate, or `None` if the present one stays.
    pub(super) fn reason_to_issue(
        &self,
        member: &MemberTls<'_>,
        file: &CertificateFile,
        names: &WantedNames,
    ) -> Option<ReasonToIssue> {
        let Some(old) = member.facts.certificate_at(&file.path).filter(|_| file.has_key(member))
        else {
            // A file that only the unit's user cannot read may be a good one.
            let state = member.facts.readiness.files.get(&file.path);
            if !member.is_new && state == Some(&FileState::Unreadable) {
                return None;
            }
            let is_lost = member.facts.process.is_some() && file.is_in_use(member);
            return Some(if is_lost { ReasonToIssue::Lost } else { ReasonToIssue::Missing });
        };

        let issuer = &self.authorities.of(file.signing_side()).issuer;
        let window = self.tls.renewal_window();
        // A new certificate would not satisfy a clock that is far ahead either.
        let has_expired = |it: &Certificate| {
            self.is_when(|Clocks { median, latest, .. }| it.expires < latest.min(median + window))
        };
        let unsent: Vec<_> = issuer.intermediates().filter(|ca| !is_sent_with(old, ca)).collect();
        let is_replaced = |sent: &Certificate| {
            unsent.iter().any(|ca| ca.is_same_ca(sent) && !has_expired(ca))
                || (old.is_issued_by(sent) && !sent.is_same_ca(issuer))
        };
        let sends_expired = old.following.iter().any(|sent| has_expired(sent) && is_replaced(sent));
        // No certificate satisfies a clock that is behind the CA's start.
        let is_too_early = |Clocks { earliest, median, .. }| {
            median < old.begins || (issuer.begins..old.begins).contains(&earliest)
        };
        let is_dropped = |name: &String| names.dropped.contains(&canonical_host(name));

        let reasons = [
            (ReasonToIssue::OtherKey, file.has_other_key(member)),
            (ReasonToIssue::Expired, has_expired(old)),
            (ReasonToIssue::NotYetValid, self.is_when(is_too_early)),
            (ReasonToIssue::ExpiredChain, sends_expired),
            (ReasonToIssue::Untrusted, self.is_untrusted(member, file, old)),
            (ReasonToIssue::LacksUsage, file.purposes(member).any(|it| !it.is_allowed_by(old))),
            (ReasonToIssue::LacksAddress, self.lacks_name_in_use(member, file, old)),
            (ReasonToIssue::OtherIssuer, !old.is_issued_by(issuer)),
            (ReasonToIssue::LacksName, !names.needed.iter().all(|name| old.is_for(name))),
            (ReasonToIssue::DroppedName, old.names.iter().any(is_dropped)),
            (ReasonToIssue::OldChain, !unsent.is_empty()),
            (ReasonToIssue::Age, self.is_when(|clocks| old.expires < clocks.median + window)),
        ];
        reasons.into_iter().find_map(|(reason, holds)| holds.then_some(reason))
    }

    fn is_when(&self, holds: impl Fn(Clocks) -> bool) -> bool {
        self.clocks.is_some_and(holds)
    }

    /// Whether no member accepts the CA of a peer certificate, and all accept the file's.
    fn is_untrusted(
        &self,
        member: &MemberTls<'_>,
        file: &CertificateFile,
        old: &Certificate,
    ) -> bool {
        let issuer = &self.authorities.of(TlsSide::Peers).issuer;
        let only_accepts_new = |peer: &MemberTls<'_>| {
            peer.present_port(TlsSide::Peers).trust().is_some_and(|trust| {
                trust.verify_issuers(old, None) == Err(ChainFault::Untrusted)
                    && trust.admits(issuer)
            })
        };
        file.sides().contains(&TlsSide::Peers)
            && file.is_in_use(member)
            && self.peers().all(only_accepts_new)
    }

    /// Whether a certificate lacks a name that callers check already. A healthy member's clients evidently use another.
    fn lacks_name_in_use(
        &self,
        member: &MemberTls<'_>,
        file: &CertificateFile,
        old: &Certificate,
    ) -> bool {
        let live = self.live_member(member);
        let lacks = |url: &Url| url.is_https() && !old.is_for(url.host());
        let mut checked = Vec::new();
        if file.serves(TlsSide::Peers) {
            let of_host = urls(&member.in_use, &ADVERTISED_PEER_URLS);
            let in_use = live.map_or(&of_host, |live| &live.peer_urls);
            let wanted = member.entry.peer_urls.iter();
            checked.extend(wanted.filter(|url| in_use.is_empty() || in_use.contains(url)));
        }
        if file.serves(TlsSide::Clients) && live.is_none_or(|live| live.health != Health::Healthy) {
            let in_use = advertised_client_urls(&member.in_use).without(&self.topology.services());
            let in_use: BTreeSet<_> = hosts_of(&in_use).collect();
            let wanted = member.entry.client_urls.iter();
            checked.extend(wanted.filter(|url| in_use.contains(&url.canonical_host())));
        }

        let is_shut_out = file.sides().contains(&TlsSide::Peers)
            && self.peers().any(|peer| {
                let allowed = peer.present_port(TlsSide::Peers).allowed_names();
                allowed.is_some_and(|it| it.each().any(|it| it == MEMBER_MARKER) && !it.fit(old))
            });
        file.is_in_use(member) && (is_shut_out || checked.into_iter().any(lacks))
    }
}

fn is_sent_with(certificate: &Certificate, ca: &Certificate) -> bool {
    certificate.following.iter().any(|sent| sent.der == ca.der)
}

impl CertificateFile {
    /// Returns the extended key usages without which the member's connections fail.
    pub(super) fn purposes(&self, member: &MemberTls<'_>) -> impl Iterator<Item = KeyPurpose> {
        let entry = member.entry;
        let has_tls_peers = entry.peer_urls.iter().any(Url::is_https);
        let serves = (self.serves(TlsSide::Peers) && has_tls_peers)
            || (self.serves(TlsSide::Clients) && entry.client_urls.iter().any(Url::is_https));

        let port = member.next_port(TlsSide::Peers);
        let dials = has_tls_peers
            && port.demands_certificate()
            && port.certificate(KeyPurpose::Client).is_some_and(|it| it.path == self.path);
        serves.then_some(KeyPurpose::Server).into_iter().chain(dials.then_some(KeyPurpose::Client))
    }
}
