//! The client certificate for etcd's `root` user that `tls.admin` keeps on each member's host.

use std::collections::BTreeSet;

use crate::base::finding::{Code, Finding};
use crate::base::help::HintPremise;
use crate::base::text::listed;
use crate::model::access::port::TAKES_NO_USERS;
use crate::model::evidence::hosts::{
    CertificateSubject, CertifiedKey, NewCertificate, TlsContent, TlsWrite,
};
use crate::model::topology::TlsSide;
use crate::plan::start_settings::tls_defaults::admin_paths;
use crate::planner::host_readiness::tls_files::certificate_files::CertificateFile;
use crate::planner::host_readiness::tls_files::members::{ClusterTls, MemberTls};
use crate::planner::host_readiness::tls_files::reasons::WantedNames;

const ROOT: &str = "root";

impl ClusterTls<'_> {
    /// Returns the certificate that the file asks for, unless the member's host has it.
    pub(super) fn admin_write(&self, member: &MemberTls<'_>) -> Option<TlsWrite> {
        let (path, key_path) =
            admin_paths(&member.values, &member.facts.supervisor).filter(|_| self.tls.admin)?;
        let file = CertificateFile { path, key_path, usages: Vec::new() };
        let allowed = member.next_port(TlsSide::Clients).allowed_names();
        let names = BTreeSet::from_iter(allowed.and_then(|it| it.each().next()).map(str::to_owned));
        let wanted = WantedNames { needed: names.clone(), dropped: BTreeSet::new() };
        let reason = self.reason_to_issue(member, &file, &wanted)?;

        // Only a certificate for root, from one of the file's CAs, vouches for its key.
        let old = member.facts.certificate_at(&file.path).filter(|old| {
            old.subject.common_name() == Some(ROOT)
                && self.authorities.of(TlsSide::Clients).have_signed(old)
                && !file.has_other_key(member)
        });
        let content = TlsContent::Certificate(NewCertificate {
            reason,
            subject: CertificateSubject::CommonName(ROOT.to_owned()),
            names,
            is_for_servers: false,
            is_for_clients: true,
            key_path: file.key_path,
            key: old.map_or(CertifiedKey::NewEcdsa, |old| CertifiedKey::Kept(old.der.clone())),
            is_admin: true,
            further_chain: Vec::new(),
        });
        Some(TlsWrite {
            member: member.name().clone(),
            host: member.entry.address().to_owned(),
            path: file.path,
            sides: [TlsSide::Clients].into(),
            content,
        })
    }

    /// Whether a running member would accept a new certificate from the file's CA.
    pub(super) fn is_issuer_trusted_by(&self, member: &MemberTls<'_>) -> bool {
        let issuer = &self.authorities.of(TlsSide::Clients).issuer;
        member.present_port(TlsSide::Clients).trust().is_some_and(|trust| trust.admits(issuer))
    }

    /// Refuses settings with which a member would no longer take `root` from the certificate.
    pub(super) fn ends_admin_login(&self) -> Option<Finding> {
        let ends = |member: &&MemberTls<'_>| {
            member.present_port(TlsSide::Clients).takes_users()
                && !member.next_port(TlsSide::Clients).takes_users()
        };
        let members: Vec<_> = self.members.iter().filter(ends).map(MemberTls::name).collect();
        (self.tls.admin && !members.is_empty()).then(|| {
            Code::WouldLockClientOut
                .refusal(format!(
                    "the certificate of `tls.admin` would be no login on {}",
                    listed(members)
                ))
                .detail(TAKES_NO_USERS)
                .help("set `ETCD_CLIENT_CERT_AUTH: \"true\"` in `host.env`")
                .help(
                    HintPremise::OtherGoal
                        .say("if no user logs in by a certificate, delete `tls.admin`"),
                )
        })
    }

    /// Warns of the members whose hosts get the certificate, and that take no user from any.
    pub(super) fn ignored_admin(&self, writes: &[TlsWrite]) -> Option<Finding> {
        let ignores = |member: &&MemberTls<'_>| {
            writes.iter().any(|write| member.owns(write) && write.adds_admin())
                && !member.next_port(TlsSide::Clients).takes_users()
        };
        let members: Vec<_> = self.members.iter().filter(ignores).map(MemberTls::name).collect();
        let help = "before you turn authentication on, set `ETCD_CLIENT_CERT_AUTH: \"true\"` in `host.env`";
        (!members.is_empty()).then(|| {
            Code::AdminIsIgnored
                .warning(format!(
                    "the certificate of `tls.admin` is no login on {}",
                    listed(members)
                ))
                .detail(TAKES_NO_USERS)
                .help(HintPremise::Later.say(help))
        })
    }
}
