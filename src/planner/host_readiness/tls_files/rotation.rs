//! Keeps each change of TLS to one stage, so that members and clients accept each other at every moment.
//!
//! A CA is replaced in three edits: trust the new one, issue from it, drop the old one. A cluster without TLS first
//! gets its certificates, and only then https URLs.

use std::collections::BTreeSet;

use crate::base::finding::{Code, Finding};
use crate::base::help::{HintPremise, HintTask};
use crate::base::text::listed;
use crate::base::url::{Url, Urls};
use crate::model::access::chain::{KeyPurpose, Trust};
use crate::model::access::clients::ListedClient;
use crate::model::access::port::Port;
use crate::model::evidence::hosts::{
    Certificate, MemberSites, NewAuthorities, ReasonToIssue, TlsWrite,
};
use crate::model::topology::TlsSide;
use crate::planner::host_readiness::tls_files::members::{ClusterTls, MemberTls};

/// Refuses the writes that skip a stage, and says what clients must do for the others.
pub(super) fn findings(
    cluster: &ClusterTls<'_>,
    writes: &[TlsWrite],
    hosts: &MemberSites,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    for side in TlsSide::BOTH {
        let writes = writes.iter().filter(|it| it.sides.contains(&side)).collect();
        let change = SideChange { cluster, side, writes };
        let refusal = change
            .untrusted_issuer()
            .or_else(|| change.of_kubernetes(hosts))
            .or_else(|| change.dropped_too_early())
            .or_else(|| change.dropped_with_all_members())
            .or_else(|| change.unnamed_server_ca());
        findings.extend(refusal);
        findings.extend(change.what_clients_need().filter(|_| side == TlsSide::Clients));
    }
    findings
}

/// Reports the listed clients that accept a member's server certificate now, and would reject the new ones.
pub(super) fn distrusting_clients(
    cluster: &ClusterTls<'_>,
    writes: &[TlsWrite],
    can_wait: bool,
) -> Vec<Finding> {
    let side = TlsSide::Clients;
    let is_served = |write: &TlsWrite| {
        write.sides.contains(&side) && write.certificate().is_some_and(|it| it.is_for_servers)
    };
    if !writes.iter().any(is_served) {
        return Vec::new();
    }

    let judge = |client: ListedClient<'_>| {
        let why = client.distrust_of_issuer(&cluster.authorities.of(side).issuer)?;
        let ports = cluster.peers().map(|member| member.present_port(side));
        let mut served = ports.filter_map(|port| port.certificate(KeyPurpose::Server));
        let why = format!("it would reject the members' new certificates: {why}");
        served
            .any(|file| client.trusts(file.content))
            .then(|| client.lockout(can_wait, why, client.how_to_issue()))
    };
    ListedClient::all(cluster.topology).filter_map(judge).collect()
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
            || (member.entry.client_urls.iter().all(|url| url.is_https() || url.is_socket())
                && lacks(TlsSide::Clients))
    };
    cluster.members.iter().find(jumps)?;
    Some(
        Code::SkippedTlsStage
            .refusal("the members need their certificates before their URLs can be https")
            .detail("with `tls`, an `address` stands for https URLs")
            .help(HintTask::KeepHttpUrls.say(
                "first apply the file with the members' http URLs in `peerURLs` and `clientURLs`, \
                 and then switch them",
            )),
    )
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

    fn issues(&self) -> bool {
        self.writes.iter().any(|write| write.certificate().is_some())
    }

    /// Returns a member's certificate that is not from the issuer, if the plan issues any.
    fn of_other_issuer(&self) -> Option<&Certificate> {
        let ports = self.cluster.peers().map(|member| member.next_port(self.side));
        let mut all = ports.filter_map(|port| Some(port.certificate(KeyPurpose::Server)?.content));
        all.find(|certificate| self.issues() && !certificate.is_issued_by(self.issuer()))
    }

    fn new_ca_file(&self, member: &MemberTls<'_>) -> Option<&NewAuthorities> {
        self.writes.iter().filter(|write| member.owns(write)).find_map(|write| write.authorities())
    }

    /// Returns the subjects of the CAs that `which` selects, in the changes to the CA files that members have.
    fn changed(&self, which: fn(&NewAuthorities) -> &Vec<String>) -> BTreeSet<String> {
        let members = self.cluster.members.iter();
        let had_file = members.filter(|it| it.present_port(self.side).trust().is_some());
        let changes = had_file.filter_map(|member| self.new_ca_file(member));
        changes.flat_map(which).map(|name| format!("`{name}`")).collect()
    }

    /// Refuses certificates that a running member would reject. Clients may use another CA than the servers do, so that
    /// side is checked only if its issuer changes.
    fn untrusted_issuer(&self) -> Option<Finding> {
        let old = self.of_other_issuer();
        if !self.issues() || (old.is_none() && self.side == TlsSide::Clients) {
            return None;
        }

        let rejects = |member: &&MemberTls<'_>| {
            // Such a member accepts nobody now, and has the file's CAs after its next start.
            if member.trusts_only_expired(self.side) {
                return false;
            }
            let [present, next] =
                [member.present_port(self.side), member.next_port(self.side)].map(Port::trust);
            // One that runs without TLS so far loads its file only after the CA's certificate in it is renewed.
            if present.is_none()
                && next.iter().all(|it| it.includes(self.issuer()))
                && self.new_ca_file(member).is_some()
            {
                return false;
            }
            let mut all = present.into_iter().chain(next);
            let is_unloaded = old.is_some() && member.facts.unloaded_authority().is_some();
            all.any(|trust| is_unloaded || !trust.admits(self.issuer()))
        };
        let member = self.cluster.peers().find(rejects)?;
        let (section, name) = (self.cluster.tls.section(self.side), &self.issuer().subject.name);
        let of_old = |old: &Certificate| {
            let other = if old.issuer.name == *name { "another CA with the subject " } else { "" };
            format!("the certificate of {} is from {other}`{}`", member.name(), old.issuer.name)
        };
        let rotate = format!(
            "to rotate the CA, keep the present one there, and first apply the file with the new \
             one in `{section}.trust`"
        );
        let mut refusal = Code::SkippedTlsStage
            .refusal(format!("the members do not trust the CA `{name}` yet"))
            .details(old.map(of_old))
            .help(
                HintPremise::Mistake
                    .say(format!("name the cluster's present CA in `{section}.ca`")),
            )
            .help(HintTask::TrustNewCa.say(rotate));
        if self.side == TlsSide::Peers && self.cluster.tls.peer.is_none() {
            refusal = refusal.help("if the peers have a CA of their own, name it in `tls.peer`");
        }
        Some(refusal)
    }

    /// Refuses to replace a working server certificate from a CA that the file does not name. Clients may trust only
    /// that CA.
    fn unnamed_server_ca(&self) -> Option<Finding> {
        let authorities = self.cluster.authorities.of(self.side);
        let is_replaced = |member: &&MemberTls<'_>| {
            let mut own = self.writes.iter().filter(|write| member.owns(write));
            own.any(|write| write.reason() == Some(ReasonToIssue::OtherIssuer))
                && !member.trusts_only_expired(self.side)
        };
        let members = self.cluster.members.iter().filter(|_| self.side == TlsSide::Clients);
        let (member, old) = members.filter(is_replaced).find_map(|member| {
            let own = member.present_port(self.side).certificate(KeyPurpose::Server)?.content;
            (!authorities.have_signed(own)).then_some((member.name(), &own.issuer.name))
        })?;

        let new = &self.issuer().subject.name;
        let keep =
            format!("to keep it, name `{old}` in `tls.ca`, and the clients' CA in `tls.trust`");
        let rotate = format!(
            "to replace it, make every client trust `{new}`, and list `{old}` in `tls.trust` for one apply"
        );
        Some(
            Code::SkippedTlsStage
                .refusal(format!("the server certificate of {member} is from `{old}`, which the file does not list"))
                .detail("clients that trust only that CA would reject the new certificate")
                .help(HintPremise::Mistake.say(keep))
                .help(HintTask::KeepOldCa.say(rotate)),
        )
    }

    /// Refuses a CA file that rejects a certificate which a member has now, or all that its present one accepts.
    fn dropped_too_early(&self) -> Option<Finding> {
        self.cluster.members.iter().find_map(|member| {
            let before = member.present_port(self.side).trust()?;
            let file = Certificate::from_pem(&self.new_ca_file(member)?.pem)?;
            let after = Trust::in_file(&file, before.now);
            self.rejected_member(&before, &after).or_else(|| self.rejects_all(&before, &after))
        })
    }

    /// Refuses the same if every member leaves. No CA file changes then, but the new members must accept the old ones.
    fn dropped_with_all_members(&self) -> Option<Finding> {
        if self.side == TlsSide::Clients || !self.cluster.members.is_empty() {
            return None;
        }
        let before = self.cluster.leaving.first()?.present_port(self.side).trust()?;
        let file = Certificate::from_pem(&self.writes.iter().find_map(|it| it.authorities())?.pem)?;
        self.rejected_member(&before, &Trust::in_file(&file, before.now))
    }

    fn rejected_member<'t>(&'t self, before: &Trust<'t>, after: &Trust<'t>) -> Option<Finding> {
        let (member, own, fault) = self.cluster.peers().find_map(|member| {
            let own = member.present_port(self.side).certificate(KeyPurpose::Server)?.content;
            before.verify_issuers(own, None).ok()?;
            Some((member.name(), own, after.verify_issuers(own, None).err()?))
        })?;

        let old = &own.issuer.name;
        if after.cas.iter().any(|ca| own.is_issued_by(ca)) {
            let message = format!("the file's copy of the CA `{old}` would reject the members");
            let help =
                "renew the CA's certificate with the dates and the extensions that they need";
            return Some(Code::CannotIssue.refusal(message).detail(fault.to_string()).help(help));
        }
        let message =
            format!("the file drops the CA `{old}`, but the members' certificates are from it");
        let refusal = Code::SkippedTlsStage.refusal(message);
        Some(self.keep_old_ca(refusal.detail(format!("{member} has one, and clients may too"))))
    }

    /// A member's clients may have another CA than its own certificate has.
    fn rejects_all<'t>(&self, before: &Trust<'t>, after: &Trust<'t>) -> Option<Finding> {
        let valid: Vec<_> = before.cas.iter().filter(|ca| !before.is_out_of_date(ca)).collect();
        let name = &valid.first()?.subject.name;
        let stays = valid.iter().any(|ca| after.includes(ca))
            || after.cas.iter().any(|ca| before.admits(ca));
        let message = format!("the file drops `{name}`, and every other CA that the members trust");
        let refusal = Code::SkippedTlsStage.refusal(message);
        (!stays).then(|| self.keep_old_ca(refusal.detail("every client would be rejected")))
    }

    fn keep_old_ca(&self, refusal: Finding) -> Finding {
        let section = self.cluster.tls.section(self.side);
        let help = format!("first apply the file with that CA in `{section}.trust`");
        refusal.help(HintTask::KeepOldCa.say(help))
    }

    /// An API server has its own copy of etcd's CA, and a client certificate from it.
    fn of_kubernetes(&self, hosts: &MemberSites) -> Option<Finding> {
        let is_rotation = self.of_other_issuer().is_some()
            || !self.changed(|it| &it.adds).is_empty()
            || !self.changed(|it| &it.drops).is_empty();
        let (host, _) = hosts.api_servers().pop_first().filter(|_| is_rotation)?;
        Some(
            Code::KubernetesUsesCa
                .refusal(format!(
                    "the Kubernetes API server on `{host}` depends on the CAs that this file \
                     changes"
                ))
                .help("name exactly the members' present CAs in `tls`")
                .help(
                    "to rotate them, follow kubeadm's procedure: \
                     https://kubernetes.io/docs/tasks/tls/manual-rotation-of-ca-certificates/",
                ),
        )
    }

    fn what_clients_need(&self) -> Option<Finding> {
        let mut needs = Vec::new();
        if self.of_other_issuer().is_some() {
            let name = &self.issuer().subject.name;
            needs.push(format!("before this apply, every client must trust `{name}`"));
        }
        let mut add = |cas: BTreeSet<String>, words: fn(String) -> String| {
            needs.extend((!cas.is_empty()).then(|| words(listed(cas))));
        };
        add(self.changed(|it| &it.drops), |cas| {
            format!("before this apply, no client may still have a certificate from {cas}")
        });
        if self.of_other_issuer().is_none() {
            add(self.changed(|it| &it.adds), |cas| {
                format!(
                    "before the members' certificates come from {cas}, every client must trust it"
                )
            });
        }
        add(self.changed(|it| &it.renews), |cas| {
            format!(
                "clients keep their certificates, but need the renewed certificate of {cas} before their copy expires"
            )
        });
        let warning = Code::ClientsMustFollow.warning("this plan changes the cluster's CAs");
        let help = HintPremise::Later
            .say("`etcdplan issue` renews an application's certificate, and writes every CA that it must trust");
        (!needs.is_empty()).then(|| warning.details(needs).help(help))
    }
}
