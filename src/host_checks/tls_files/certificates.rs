//! When a member needs a new certificate, and what that certificate says.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::url::{Url, Urls, canonical_host, is_localhost};
use crate::etcd_config::SettingName;
use crate::evidence::hosts::{
    Certificate, CertificateSubject, CertifiedKey, FileState, NewCertificate, ReasonToIssue,
    TlsContent, TlsWrite,
};
use crate::host_checks::tls_files::{ClusterTls, MemberTls};
use crate::plan::start_settings::urls;
use crate::topology::TlsSide;

/// The longest common name that X.509 allows.
const LONGEST_COMMON_NAME: usize = 64;

/// One of the four settings that name a certificate.
#[derive(Clone, Copy)]
struct Usage {
    side: TlsSide,
    /// Whether the member only dials with the certificate, and does not serve it.
    is_for_dialing: bool,
}

/// A certificate file of one member, with all that it is used for.
struct CertificateFile {
    path: String,
    key_path: String,
    usages: Vec<Usage>,
}

impl Usage {
    fn all() -> impl Iterator<Item = Self> {
        TlsSide::BOTH
            .into_iter()
            .flat_map(|side| [false, true].map(|is_for_dialing| Self { side, is_for_dialing }))
    }

    fn path(self, member: &MemberTls<'_>, ending: &str) -> Option<String> {
        let prefix = if self.is_for_dialing { "CLIENT_" } else { "" };
        member.path(self.side, &format!("{prefix}{ending}"))
    }
}

impl CertificateFile {
    fn sides(&self) -> BTreeSet<TlsSide> {
        self.usages.iter().map(|usage| usage.side).collect()
    }

    fn has_key(&self, member: &MemberTls<'_>) -> bool {
        let key = member.facts.readiness.files.get(&self.key_path);
        !matches!(key, Some(FileState::Missing | FileState::Empty))
    }

    fn has_other_key(&self, member: &MemberTls<'_>) -> bool {
        let mut pairs = member.facts.readiness.key_pairs.iter();
        pairs.any(|pair| pair.certificate == self.path && !pair.matches)
    }

    fn serves(&self, side: TlsSide) -> bool {
        self.usages.iter().any(|usage| usage.side == side && !usage.is_for_dialing)
    }
}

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
        files_of(member).filter(|file| member.may_write(&file.path)).filter_map(write).collect()
    }

    fn new_certificate(
        &self,
        member: &MemberTls<'_>,
        file: &CertificateFile,
    ) -> Option<NewCertificate> {
        let peers = if member.is_new { self.certificates_of_peers(file) } else { Vec::new() };
        let mut names = self.needed_names(member, file);
        names.extend(self.shared_names(&peers));
        let reason = self.reason_to_issue(member, file, &names)?;

        // Anybody can make a certificate, so only one from the file's CAs vouches for its subject, names and key.
        let old = member.facts.certificate_at(&file.path).filter(|old| self.vouches_for(old, file));
        let key = match self.certificate_of_key(member, file) {
            Some(holder) => CertifiedKey::Kept(holder.der.clone()),
            None if needs_rsa(member) => CertifiedKey::NewRsa,
            None => CertifiedKey::NewEcdsa,
        };
        match old {
            Some(old) => names.extend(old.names.iter().cloned()),
            None => names.extend(usual_names(member, file)),
        }

        Some(NewCertificate {
            reason,
            subject: old.map_or_else(|| new_subject(member, file, &peers), subject_of),
            names,
            is_for_servers: old.is_none_or(|old| !old.lacks_server_auth),
            is_for_clients: old.is_none_or(|old| old.is_for_clients),
            key_path: file.key_path.clone(),
            key,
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
            member.facts.certificate_at(&it.path).filter(|old| self.vouches_for(old, &it))
        })
    }

    fn reason_to_issue(
        &self,
        member: &MemberTls<'_>,
        file: &CertificateFile,
        names: &BTreeSet<String>,
    ) -> Option<ReasonToIssue> {
        let readiness = &member.facts.readiness;
        let Some(old) = member.facts.certificate_at(&file.path).filter(|_| file.has_key(member))
        else {
            // A file that only the unit's user cannot read may be a good one.
            let is_unread =
                !member.is_new && readiness.files.get(&file.path) == Some(&FileState::Unreadable);
            return (!is_unread).then_some(ReasonToIssue::Missing);
        };

        let seconds_left = readiness.time.map(|now| old.expires - now);
        let third = i64::try_from(self.tls.lifetime.0.as_secs() / 3).unwrap_or(i64::MAX);
        let issuer = &self.authorities.of(*file.sides().first()?).issuer;
        let reasons = [
            (ReasonToIssue::OtherKey, file.has_other_key(member)),
            (ReasonToIssue::Expired, seconds_left.is_some_and(|left| left < 0)),
            (ReasonToIssue::OtherIssuer, !old.is_issued_by(issuer)),
            (ReasonToIssue::LacksName, !names.iter().all(|name| old.is_for(name))),
            (ReasonToIssue::Age, seconds_left.is_some_and(|left| left < third)),
        ];
        reasons.into_iter().find_map(|(reason, holds)| holds.then_some(reason))
    }

    fn vouches_for(&self, certificate: &Certificate, file: &CertificateFile) -> bool {
        let is_signed = file
            .usages
            .iter()
            .any(|usage| self.authorities.of(usage.side).have_signed(certificate));
        is_signed && !certificate.is_authority()
    }

    /// Returns the names without which the member cannot be reached.
    fn needed_names(&self, member: &MemberTls<'_>, file: &CertificateFile) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        if file.serves(TlsSide::Clients) {
            names.extend(hosts_of(&member.entry.client_urls));
            names.extend(self.tls.names.iter().map(|name| canonical_host(name)));
        }
        if file.serves(TlsSide::Peers) {
            names.extend(hosts_of(&member.entry.peer_urls));
        }
        names
    }

    /// Returns the certificates that the other members have for the same usage.
    fn certificates_of_peers(&self, file: &CertificateFile) -> Vec<&Certificate> {
        let all = self.members.iter().filter_map(|peer| {
            peer.facts.certificate_at(&file.usages.first()?.path(peer, "CERT_FILE")?)
        });
        all.filter(|certificate| self.vouches_for(certificate, file)).collect()
    }

    /// Returns the names that all peers share, such as a load balancer's. With some installers, one certificate also lists
    /// every member.
    fn shared_names(&self, peers: &[&Certificate]) -> Vec<String> {
        let is_of_member = |name: &str| {
            self.members.iter().any(|MemberTls { entry, facts, .. }| {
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

fn files_of(member: &MemberTls<'_>) -> impl Iterator<Item = CertificateFile> {
    let mut files = BTreeMap::new();
    for usage in Usage::all() {
        if let Some((path, key_path)) =
            usage.path(member, "CERT_FILE").zip(usage.path(member, "KEY_FILE"))
        {
            let file = CertificateFile { path: path.clone(), key_path, usages: Vec::new() };
            files.entry(path).or_insert(file).usages.push(usage);
        }
    }
    files.into_values()
}

fn hosts_of(urls: &Urls) -> impl Iterator<Item = String> {
    urls.iter().filter(|url| !url.is_socket() && !url.is_wildcard()).map(Url::canonical_host)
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

/// Chooses the subject of a first certificate: the one that all peers share, else one that they allow, else the member's
/// name.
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
