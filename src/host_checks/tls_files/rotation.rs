//! Keeps each change of TLS to one stage, so that members and clients accept each other at every moment.
//!
//! A CA is replaced in three edits: trust the new one, issue from it, drop the old one. A cluster without TLS first gets
//! its certificates, and only then https URLs.

use std::collections::BTreeSet;

use crate::base::amount::date;
use crate::base::finding::{Code, Finding};
use crate::base::help::{HintPremise, HintTask};
use crate::base::text::listed;
use crate::base::url::{Url, Urls};
use crate::evidence::hosts::{Certificate, MemberSites, TlsWrite};
use crate::host_checks::tls_files::{ClusterTls, MemberTls};
use crate::topology::TlsSide;

/// Returns the refusals for these writes, or else what the operator has to know about them.
pub(super) fn findings(
    cluster: &ClusterTls<'_>,
    writes: &[TlsWrite],
    hosts: &MemberSites,
) -> Vec<Finding> {
    if let Some(jump) = jump_to_https(cluster) {
        return vec![jump];
    }

    let mut refusals = Vec::from_iter(two_issuers(cluster, writes));
    let mut warnings = Vec::new();
    for side in TlsSide::BOTH {
        let change = SideChange {
            cluster,
            side,
            writes: writes.iter().filter(|it| it.sides.contains(&side)).collect(),
        };
        let refusal = change
            .expired_issuer()
            .or_else(|| change.restricted_issuer())
            .or_else(|| change.untrusted_issuer())
            .or_else(|| change.of_kubernetes(hosts))
            .or_else(|| change.dropped_too_early())
            .or_else(|| change.locks_clients_out());
        refusals.extend(refusal);
        warnings.extend(change.expiring_issuer());
        warnings.extend(change.what_clients_need().filter(|_| side == TlsSide::Clients));
    }

    let mut findings = if refusals.is_empty() { warnings } else { refusals };
    findings.dedup_by(|one, other| one.is_same_as(other));
    findings
}

/// Refuses https URLs while a member runs without the certificates for them. Each member dials all of its peers.
pub(super) fn jump_to_https(cluster: &ClusterTls<'_>) -> Option<Finding> {
    let is_https = |urls: &Urls| urls.iter().any(Url::is_https);
    let has_https_peer = cluster.topology.members.iter().any(|entry| is_https(&entry.peer_urls));
    let jumps = |member: &&MemberTls<'_>| {
        let Some(running) = member.facts.running() else { return false };
        let lacks = |side: TlsSide| {
            !["CERT_FILE", "AUTO_TLS"].iter().any(|it| running.contains_key(&*side.variable(it)))
        };
        (has_https_peer && lacks(TlsSide::Peers))
            || (is_https(&member.entry.client_urls) && lacks(TlsSide::Clients))
    };
    cluster.members.iter().find(jumps)?;
    Some(
        Code::SkippedTlsStage
            .refusal("the members need their certificates before their URLs can be https")
            .detail("with `tls`, an `address` stands for https URLs")
            .help("first apply the file with the members' http URLs in `peerURLs` and `clientURLs`, and then switch them"),
    )
}

/// One file cannot hold the certificates of two CAs.
fn two_issuers(cluster: &ClusterTls<'_>, writes: &[TlsWrite]) -> Option<Finding> {
    let [clients, peers] = TlsSide::BOTH.map(|side| &cluster.authorities.of(side).issuer.der);
    let serves_both = |member: &&MemberTls<'_>| {
        let [clients, peers] = TlsSide::BOTH.map(|side| member.path(side, "CERT_FILE"));
        clients.is_some() && clients == peers
    };
    let of_write = writes
        .iter()
        .find(|write| write.certificate().is_some() && write.sides.len() > 1)
        .map(|it| &it.member);
    let member = cluster.members.iter().find(serves_both).map(|it| &it.entry.name).or(of_write)?;
    (clients != peers).then(|| {
        Code::CannotIssue
            .refusal(format!("{member} has one certificate for clients and peers, but `tls.peer` names a second CA"))
            .help("delete `tls.peer`, or give the peers their own `ETCD_PEER_CERT_FILE` and `ETCD_PEER_KEY_FILE` in `host.env`")
    })
}

/// What a plan writes for one side.
struct SideChange<'a> {
    cluster: &'a ClusterTls<'a>,
    side: TlsSide,
    writes: Vec<&'a TlsWrite>,
}

impl SideChange<'_> {
    fn issuer(&self) -> &Certificate {
        &self.cluster.authorities.of(self.side).issuer
    }

    /// The part of the topology file that has this side's CA.
    fn section(&self) -> &'static str {
        if self.side == TlsSide::Peers && self.cluster.tls.peer.is_some() {
            "tls.peer"
        } else {
            "tls"
        }
    }

    fn issues(&self) -> bool {
        self.writes.iter().any(|write| write.certificate().is_some())
    }

    fn file<'m>(&self, member: &'m MemberTls<'_>, ending: &str) -> Option<&'m Certificate> {
        member.facts.certificate_at(&member.path(self.side, ending)?)
    }

    /// Returns a member's certificate that is not from the issuer, if the plan issues any.
    fn of_other_issuer(&self) -> Option<&Certificate> {
        let mut all = self.cluster.peers().filter_map(|member| self.file(member, "CERT_FILE"));
        all.find(|certificate| self.issues() && !certificate.is_issued_by(self.issuer()))
    }

    /// Returns the subjects of the CAs that existing members gain, and of those that they lose.
    fn changed_trust(&self) -> [BTreeSet<String>; 2] {
        let had_file = |write: &&&TlsWrite| {
            let mut members = self.cluster.members.iter();
            members.any(|it| {
                it.entry.name == write.member && it.facts.certificate_at(&write.path).is_some()
            })
        };
        let changes: Vec<_> =
            self.writes.iter().filter(had_file).filter_map(|write| write.authorities()).collect();
        let quoted = |name: &String| format!("`{name}`");
        [
            changes.iter().flat_map(|it| &it.adds).map(quoted).collect(),
            changes.iter().flat_map(|it| &it.drops).map(quoted).collect(),
        ]
    }

    /// The hosts' clocks count, because they judge the certificates.
    fn now(&self) -> Option<i64> {
        self.cluster.members.iter().filter_map(|member| member.facts.readiness.time).max()
    }

    fn expired_issuer(&self) -> Option<Finding> {
        let Certificate { subject, expires, .. } = self.issuer();
        (self.issues() && *expires < self.now()?).then(|| {
            Code::CannotIssue
                .refusal(format!("the CA `{}` expired on {}", subject.name, date(*expires)))
                .help(format!(
                    "renew its certificate with the same key, and name the new one in `{}.ca`",
                    self.section()
                ))
        })
    }

    /// Go applies the usages of each CA to all certificates below it. Members would notice only at their next start.
    fn restricted_issuer(&self) -> Option<Finding> {
        let mut issued = self.writes.iter().filter_map(|write| write.certificate());
        let (ca, usage) = issued.find_map(|new| {
            self.issuer().all().find_map(|ca| {
                let lacks = [
                    ("keyCertSign", ca.lacks_signing_usage()),
                    ("serverAuth", new.is_for_servers && ca.lacks_server_auth),
                    ("clientAuth", new.is_for_clients && !ca.is_for_clients),
                ];
                lacks.into_iter().find_map(|(usage, is_lacking)| is_lacking.then_some((ca, usage)))
            })
        })?;
        Some(
            Code::CannotIssue
                .refusal(format!("the usages of the CA `{}` lack `{usage}`", ca.subject.name))
                .detail("etcd would reject the certificates that it signs")
                .help(format!("name a CA without that restriction in `{}.ca`", self.section())),
        )
    }

    /// A certificate may outlive its CA, so that an old CA causes no endless renewals.
    fn expiring_issuer(&self) -> Option<Finding> {
        let Certificate { subject, expires, .. } = self.issuer();
        (*expires < self.now()?.saturating_add_unsigned(self.cluster.tls.lifetime.0.as_secs() / 3))
            .then(|| {
                Code::AuthorityExpires
                    .warning(format!("the CA `{}` expires on {}", subject.name, date(*expires)))
                    .detail("no certificate from it is valid after that")
                    .help("rotate the CA before then: see `etcdplan explain E0361`")
            })
    }

    /// Refuses certificates that a running member would reject. Clients may use another CA than the servers do, so that side
    /// is checked only if its issuer changes.
    fn untrusted_issuer(&self) -> Option<Finding> {
        let old = self.of_other_issuer();
        if !self.issues() || (old.is_none() && self.side == TlsSide::Clients) {
            return None;
        }

        let authorities = self.cluster.authorities.of(self.side);
        let rejects = |member: &&MemberTls<'_>| {
            let Some(trusted) = self.file(member, "TRUSTED_CA_FILE") else { return false };
            !authorities.is_accepted_by(trusted)
                || (old.is_some() && member.facts.unloaded_authority().is_some())
        };
        let member = self.cluster.peers().find(rejects)?;
        let (section, name) = (self.section(), &self.issuer().subject.name);
        let mut refusal = Code::SkippedTlsStage
            .refusal(format!("the members do not trust the CA `{name}` yet"))
            .details(old.map(|old| format!("the certificate of {} is from `{}`", member.entry.name, old.issuer.name)))
            .help(HintPremise::Mistake.say(format!("name the cluster's present CA in `{section}.ca`")))
            .help(HintTask::TrustNewCa.say(format!("to rotate the CA, keep the present one there, and first apply the file with the new one in `{section}.trust`")));
        if self.side == TlsSide::Peers && self.cluster.tls.peer.is_none() {
            refusal = refusal.help("if the peers have a CA of their own, name it in `tls.peer`");
        }
        Some(refusal)
    }

    /// Refuses to drop a CA while a member's certificate is from it.
    fn dropped_too_early(&self) -> Option<Finding> {
        let authorities = self.cluster.authorities.of(self.side);
        let changes_trust = self.writes.iter().any(|write| write.authorities().is_some());
        let depends = |member: &MemberTls<'_>| {
            let (own, trusted) =
                (self.file(member, "CERT_FILE")?, self.file(member, "TRUSTED_CA_FILE")?);
            let is_trusted = trusted.all().any(|ca| own.is_issued_by(ca));
            (is_trusted && !authorities.have_signed(own))
                .then(|| (member.entry.name.clone(), own.issuer.name.clone()))
        };
        let (member, old) = self.cluster.peers().find_map(depends).filter(|_| changes_trust)?;
        Some(
            Code::SkippedTlsStage
                .refusal(format!(
                    "the file drops the CA `{old}`, but the members' certificates are from it"
                ))
                .detail(format!("{member} has one, and clients may too"))
                .help(HintTask::KeepOldCa.say(format!(
                    "first apply the file with that CA in `{}.trust`",
                    self.section()
                ))),
        )
    }

    /// Refuses to drop every CA that a member trusts. Its clients may have another CA than its own certificate has.
    fn locks_clients_out(&self) -> Option<Finding> {
        let authorities = self.cluster.authorities.of(self.side);
        let loses_all = |member: &MemberTls<'_>| {
            let path = member.path(self.side, "TRUSTED_CA_FILE")?;
            self.writes.iter().find(|it| it.member == member.entry.name && it.path == path)?;
            let trusted = member.facts.certificate_at(&path)?;
            (!authorities.share_any_with(trusted)).then(|| (path, trusted.subject.name.clone()))
        };
        let (path, name) = self.cluster.members.iter().find_map(loses_all)?;
        Some(
            Code::SkippedTlsStage
                .refusal(format!(
                    "the file drops `{name}`, and every other CA that the members trust"
                ))
                .detail("every client would be rejected")
                .help(HintTask::KeepOldCa.say(format!(
                    "copy `{path}` from a host, and list it in `{}.trust`",
                    self.section()
                ))),
        )
    }

    /// An API server has its own copy of etcd's CA, and a client certificate from it.
    fn of_kubernetes(&self, hosts: &MemberSites) -> Option<Finding> {
        let is_rotation = self.of_other_issuer().is_some()
            || self.changed_trust().iter().any(|it| !it.is_empty());
        let (host, _) = hosts.api_servers().pop_first().filter(|_| is_rotation)?;
        Some(
            Code::KubernetesUsesCa
                .refusal(format!("the Kubernetes API server on `{host}` depends on the CAs that this file changes"))
                .help("name exactly the members' present CAs in `tls`")
                .help("to rotate them, follow kubeadm's procedure: https://kubernetes.io/docs/tasks/tls/manual-rotation-of-ca-certificates/"),
        )
    }

    fn what_clients_need(&self) -> Option<Finding> {
        let [adds, drops] = self.changed_trust();
        let mut needs = Vec::new();
        if self.of_other_issuer().is_some() {
            needs.push(format!(
                "before this apply, every client must trust `{}`",
                self.issuer().subject.name
            ));
        }
        if !drops.is_empty() {
            needs.push(format!(
                "before this apply, no client may still have a certificate from {}",
                listed(drops)
            ));
        }
        if !adds.is_empty() {
            needs.push(format!(
                "before the members' certificates come from {}, every client must trust it",
                listed(adds)
            ));
        }
        (!needs.is_empty()).then(|| {
            Code::ClientsMustFollow.warning("this plan changes the cluster's CAs").details(needs)
        })
    }
}
