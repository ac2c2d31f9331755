//! What a member's new certificate says.

use std::collections::BTreeSet;

use crate::base::url::{canonical_host, is_localhost};
use crate::model::access::chain::KeyPurpose;
use crate::model::access::port::Port;
use crate::model::etcd_config::{SettingName, urls};
use crate::model::evidence::hosts::{
    Certificate, CertificateSubject, CertifiedKey, NewCertificate, TlsContent, TlsWrite,
};
use crate::model::topology::TlsSide;
use crate::plan::start_settings::tls_defaults::MEMBER_MARKER;
use crate::planner::host_readiness::tls_files::certificate_files::{
    CertificateFile, files_of, hosts_of,
};
use crate::planner::host_readiness::tls_files::members::{ClusterTls, MemberTls};
use crate::planner::host_readiness::tls_files::reasons::WantedNames;

/// The longest common name that X.509 allows.
const LONGEST_COMMON_NAME: usize = 64;

impl ClusterTls<'_> {
    /// Returns the certificates that a member needs.
    pub(super) fn certificate_writes(&self, member: &MemberTls<'_>) -> Vec<TlsWrite> {
        let write = |file: CertificateFile| {
            let content = TlsContent::Certificate(self.new_certificate(member, &file)?);
            let (sides, host) = (file.sides(), member.entry.address().to_owned());
            Some(TlsWrite {
                member: member.entry.name.clone(),
                host,
                path: file.path,
                sides,
                content,
            })
        };
        let own = files_of(member).filter(|file| member.may_write(&file.path)).filter_map(write);
        own.chain(self.admin_write(member)).collect()
    }

    fn new_certificate(
        &self,
        member: &MemberTls<'_>,
        file: &CertificateFile,
    ) -> Option<NewCertificate> {
        // Anybody can make a certificate, so only one from the file's CAs vouches for its subject, names and key.
        let old = member.facts.certificate_at(&file.path);
        let old = old.filter(|old| self.vouches_for(member, old, file));
        let is_first = member.is_new || old.is_none();
        let peers = if is_first { self.certificates_of_peers(file) } else { Vec::new() };
        let wanted = self.wanted_names(member, file, &peers);
        let reason = self.reason_to_issue(member, file, &wanted)?;

        let key = match self.certificate_of_key(member, file) {
            Some(holder) => CertifiedKey::Kept(holder.der.clone()),
            None if needs_rsa(member) => CertifiedKey::NewRsa,
            None => CertifiedKey::NewEcdsa,
        };

        let issuer = &self.authorities.of(file.signing_side()).issuer;
        let mut names = wanted.needed;
        names.extend(old.map_or_else(|| usual_names(member, file), |old| old.names.clone()));
        names.retain(|name| !wanted.dropped.contains(&canonical_host(name)));
        // etcd checks the address of a peer only if its certificate has names, so the marker must not be the first.
        if file.sides().contains(&TlsSide::Peers)
            && !names.is_empty()
            && issuer.all().all(|ca| ca.forbidden_name([MEMBER_MARKER]).is_none())
        {
            names.insert(MEMBER_MARKER.to_owned());
        }

        let is_for = |purpose: KeyPurpose| {
            old.is_none_or(|old| purpose.is_allowed_by(old))
                || file.purposes(member).any(|needed| needed == purpose)
        };
        Some(NewCertificate {
            reason,
            subject: old.map_or_else(|| new_subject(member, file, &peers), subject_of),
            names,
            is_for_servers: is_for(KeyPurpose::Server),
            is_for_clients: is_for(KeyPurpose::Client),
            key_path: file.key_path.clone(),
            key,
            is_admin: false,
            further_chain: further_chain(issuer, old.or(peers.first().copied())),
        })
    }

    /// Returns a certificate that vouches for the key of this file: its own, or another that shares the key.
    fn certificate_of_key<'m>(
        &self,
        member: &'m MemberTls<'_>,
        file: &CertificateFile,
    ) -> Option<&'m Certificate> {
        let sharing =
            files_of(member).filter(|it| it.key_path == file.key_path && it.key_path != it.path);
        sharing.filter(|it| it.has_key(member) && !it.has_other_key(member)).find_map(|it| {
            member.facts.certificate_at(&it.path).filter(|old| self.vouches_for(member, old, &it))
        })
    }

    /// A CA that has expired vouches too, as long as the member has not loaded another.
    fn vouches_for(
        &self,
        member: &MemberTls<'_>,
        certificate: &Certificate,
        file: &CertificateFile,
    ) -> bool {
        let is_signed = file.sides().into_iter().any(|side| {
            self.authorities.of(side).have_signed(certificate)
                || (member.trusts_only_expired(side) && !member.trusted_issuers(side).is_empty())
        });
        is_signed && !certificate.is_authority()
    }

    /// Returns the names without which the member cannot be reached, and those that the file has dropped.
    fn wanted_names(
        &self,
        member: &MemberTls<'_>,
        file: &CertificateFile,
        peers: &[&Certificate],
    ) -> WantedNames {
        let (mut needed, mut dropped) = (BTreeSet::new(), BTreeSet::new());
        if file.serves(TlsSide::Clients) {
            needed.extend(hosts_of(&member.entry.client_urls));
            needed.extend(self.listed_names());
            dropped = self.dropped_names(member);
        }
        if file.serves(TlsSide::Peers) {
            needed.extend(hosts_of(&member.entry.peer_urls));
        }
        if self.needs_marker(member, file) {
            needed.extend(hosts_of(&member.entry.peer_urls).chain([MEMBER_MARKER.to_owned()]));
        }

        let usual = usual_names(member, file);
        dropped.retain(|name| !needed.contains(name) && !usual.contains(name));
        let shared = self.shared_names(peers).into_iter();
        needed.extend(shared.filter(|name| !dropped.contains(&canonical_host(name))));
        WantedNames { needed, dropped }
    }

    /// Whether a member demands the marker of its peers, now or after its next start, and this certificate has no other
    /// name that would do.
    fn needs_marker(&self, member: &MemberTls<'_>, file: &CertificateFile) -> bool {
        let old = member.facts.certificate_at(&file.path);
        let demands = |peer: &MemberTls<'_>| {
            let ports = [peer.present_port(TlsSide::Peers), peer.next_port(TlsSide::Peers)];
            ports.into_iter().filter_map(Port::allowed_names).any(|allowed| {
                allowed.each().any(|name| name == MEMBER_MARKER)
                    && old.is_none_or(|old| !allowed.fit(old))
            })
        };
        file.sides().contains(&TlsSide::Peers) && (demands(member) || self.peers().any(demands))
    }

    /// Returns the certificates that the other members have for the same usage.
    fn certificates_of_peers(&self, file: &CertificateFile) -> Vec<&Certificate> {
        let all = self.models().iter().filter_map(|peer| {
            let own = peer.facts.certificate_at(&file.usages.first()?.path(peer, "CERT_FILE")?)?;
            let is_trusted = || file.sides().iter().any(|it| !peer.trusted_issuers(*it).is_empty());
            (self.vouches_for(peer, own, file) || is_trusted()).then_some(own)
        });
        all.collect()
    }

    /// Returns the names that all peers share, such as a load balancer's. With some installers, one certificate also
    /// lists every member.
    fn shared_names(&self, peers: &[&Certificate]) -> Vec<String> {
        let is_of_member = |name: &str| {
            self.peers().chain(&self.replaced).any(|MemberTls { entry, facts, .. }| {
                let mut advertised = hosts_of(&entry.peer_urls)
                    .chain([entry.name.to_string(), facts.machine.name.clone()]);
                let mut addresses = facts.machine.addresses.values().flatten();
                advertised.any(|own| own == name) || addresses.any(|own| own == name)
            })
        };
        let is_shared = |name: &&String| {
            peers.iter().all(|peer| peer.names.contains(name))
                && (is_localhost(name) || !is_of_member(name))
        };
        peers
            .first()
            .into_iter()
            .flat_map(|first| &first.names)
            .filter(is_shared)
            .cloned()
            .collect()
    }
}

/// Returns the intermediates that an `old` certificate is sent with, above those in the topology file. Clients that
/// trust only the root need them.
fn further_chain(issuer: &Certificate, old: Option<&Certificate>) -> Vec<String> {
    let sent = old.into_iter().flat_map(|old| &old.following);
    let others = sent.filter(|ca| issuer.all().all(|own| !own.is_same_ca(ca)));
    let whole = issuer.with_chain_from(issuer.following.iter().chain(others));
    let further = whole.intermediates().filter(|ca| issuer.all().all(|own| own.der != ca.der));
    further.map(Certificate::to_pem).collect()
}

/// Returns the further names of a first certificate: where the member listens, and those that its peers insist on.
fn usual_names(member: &MemberTls<'_>, file: &CertificateFile) -> Vec<String> {
    let mut names = Vec::new();
    if file.serves(TlsSide::Clients) {
        names.extend(hosts_of(&urls(&member.values, &SettingName::LISTEN_CLIENT_URLS)));
        names.extend(["localhost", "127.0.0.1"].map(str::to_owned));
    }
    for usage in &file.usages {
        // etcd compares a dialing peer's address with its certificate.
        if usage.side == TlsSide::Peers {
            names.extend(hosts_of(&member.entry.peer_urls));
            names.extend(hosts_of(&urls(&member.values, &SettingName::LISTEN_PEER_URLS)));
            names.extend(first_of(member, "ETCD_PEER_CERT_ALLOWED_HOSTNAME"));
        } else {
            names.extend(first_of(member, "ETCD_CLIENT_CERT_ALLOWED_HOSTNAME"));
        }
    }
    names
}

/// Chooses the subject of a first certificate: the one that all peers share, else one that they allow, else the
/// member's name.
fn new_subject(
    member: &MemberTls<'_>,
    file: &CertificateFile,
    peers: &[&Certificate],
) -> CertificateSubject {
    if let [first, _, ..] = peers
        && peers.iter().all(|peer| peer.subject.name == first.subject.name)
    {
        return subject_of(first);
    }
    let allowed = first_of(member, "ETCD_PEER_CERT_ALLOWED_CN")
        .filter(|_| file.sides().contains(&TlsSide::Peers));
    CertificateSubject::CommonName(
        allowed.unwrap_or_else(|| member.entry.name.chars().take(LONGEST_COMMON_NAME).collect()),
    )
}

fn subject_of(certificate: &Certificate) -> CertificateSubject {
    CertificateSubject::Copied {
        name: certificate.subject.name.clone(),
        from: certificate.der.clone(),
    }
}

/// Returns the first item of a setting that is a list.
fn first_of(member: &MemberTls<'_>, variable: &str) -> Option<String> {
    member.values.get(variable)?.split(',').next().map(str::to_owned)
}

fn needs_rsa(member: &MemberTls<'_>) -> bool {
    member
        .values
        .get("ETCD_CIPHER_SUITES")
        .is_some_and(|suites| suites.contains("_RSA_") && !suites.contains("_ECDSA_"))
}
