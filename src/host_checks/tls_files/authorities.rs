//! Which CAs each member is to trust: those of the topology file, and no others.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::{Code, Finding};
use crate::base::input::Input;
use crate::evidence::hosts::{Certificate, NewAuthorities, TlsContent, TlsWrite};
use crate::host_checks::tls_files::{ClusterTls, MemberTls};
use crate::topology::{Authority, Tls, TlsSide};

/// The CAs of the topology file.
pub(super) struct FileAuthorities {
    clients: SideAuthorities,
    peers: SideAuthorities,
}

/// The CAs for one side.
pub(super) struct SideAuthorities {
    /// The CA that signs, followed by the rest of its chain.
    pub issuer: Certificate,
    trusted: Vec<Certificate>,
}

impl FileAuthorities {
    /// Fails if a file could not be read, or has no certificate.
    pub(super) fn read(tls: &Tls) -> Result<Self, Finding> {
        let read = |path: &String| {
            let certificate = tls.certificates.get(path).and_then(|pem| Certificate::from_pem(pem));
            certificate.ok_or_else(|| {
                Code::CannotIssue
                    .refusal(format!("cannot read a CA certificate from `{path}`"))
                    .help(format!(
                        "name a PEM file of at most {} MiB in `tls`; a relative path starts at the \
                         topology file",
                        Input::Credentials.limit() >> 20
                    ))
            })
        };
        let side = |side| {
            let Authority { ca, trust, .. } = tls.authority(side);
            let issuer = read(&ca)?;
            if !issuer.is_authority() {
                let refusal = Code::CannotIssue
                    .refusal(format!("`{ca}` does not begin with the certificate of a CA"));
                return Err(refusal.help("name a certificate that has `basicConstraints=CA:TRUE`"));
            }
            Ok(SideAuthorities {
                issuer,
                trusted: trust.iter().map(read).collect::<Result<_, _>>()?,
            })
        };
        Ok(Self { clients: side(TlsSide::Clients)?, peers: side(TlsSide::Peers)? })
    }

    pub(super) const fn of(&self, side: TlsSide) -> &SideAuthorities {
        match side {
            TlsSide::Clients => &self.clients,
            TlsSide::Peers => &self.peers,
        }
    }
}

impl SideAuthorities {
    pub(super) fn all(&self) -> impl Iterator<Item = &Certificate> {
        self.issuer.all().chain(self.trusted.iter().flat_map(Certificate::all))
    }

    pub(super) fn have_signed(&self, certificate: &Certificate) -> bool {
        self.all().any(|ca| certificate.is_issued_by(ca))
    }

    /// Whether a member with this CA file accepts the certificates that are issued now.
    pub(super) fn is_accepted_by(&self, file: &Certificate) -> bool {
        self.issuer.all().any(|ca| accepts(file, ca))
    }

    /// Whether any certificate that this CA file accepts would still be accepted.
    pub(super) fn share_any_with(&self, file: &Certificate) -> bool {
        self.all().any(|ca| accepts(file, ca) || file.all().any(|own| own.is_issued_by(ca)))
    }
}

fn accepts(file: &Certificate, ca: &Certificate) -> bool {
    file.all().any(|trusted| ca.has_key_of(trusted) || ca.is_issued_by(trusted))
}

/// Whether trusting one CA covers another: it is the same certificate, or the other is its intermediate.
fn covers(trusted: &Certificate, ca: &Certificate) -> bool {
    trusted.der == ca.der || (!ca.has_key_of(trusted) && ca.is_issued_by(trusted))
}

impl ClusterTls<'_> {
    /// Returns the CA files of a member that differ from the topology file.
    pub(super) fn authority_writes(&self, member: &MemberTls<'_>) -> Vec<TlsWrite> {
        let mut files = BTreeMap::<String, BTreeSet<TlsSide>>::new();
        for side in TlsSide::BOTH {
            if let Some(path) =
                member.path(side, "TRUSTED_CA_FILE").filter(|path| member.may_write(path))
            {
                files.entry(path).or_default().insert(side);
            }
        }

        let write = |(path, sides): (String, BTreeSet<TlsSide>)| {
            let content = TlsContent::Authorities(
                self.changed_content(member.facts.certificate_at(&path), &sides)?,
            );
            Some(TlsWrite {
                member: member.entry.name.clone(),
                host: member.entry.address().to_owned(),
                path,
                sides,
                content,
            })
        };
        files.into_iter().filter_map(write).collect()
    }

    fn changed_content(
        &self,
        present: Option<&Certificate>,
        sides: &BTreeSet<TlsSide>,
    ) -> Option<NewAuthorities> {
        let wanted: Vec<_> = sides.iter().flat_map(|side| self.to_trust(*side)).collect();
        let present = present.into_iter().flat_map(Certificate::all);
        let (mut kept, dropped): (Vec<_>, Vec<_>) =
            present.partition(|own| wanted.iter().any(|ca| covers(own, ca)));

        let mut adds = Vec::new();
        for ca in wanted {
            if !kept.iter().any(|own| covers(own, ca)) {
                adds.push(ca.subject.name.clone());
                kept.push(ca);
            }
        }
        let drops: Vec<_> = dropped.iter().map(|ca| ca.subject.name.clone()).collect();
        let pem = kept.into_iter().map(Certificate::to_pem).collect();
        (!adds.is_empty() || !drops.is_empty()).then_some(NewAuthorities { pem, adds, drops })
    }

    /// Returns the CAs to trust on one side. A cluster may have its servers signed by a CA whose clients it does not
    /// accept, and that must stay so.
    fn to_trust(&self, side: TlsSide) -> Vec<&Certificate> {
        let authorities = self.authorities.of(side);
        let rejects_issuer = |member: &MemberTls<'_>| {
            let file = |ending| member.facts.certificate_at(&member.path(side, ending)?);
            file("CERT_FILE").zip(file("TRUSTED_CA_FILE")).is_some_and(|(own, trusted)| {
                own.is_issued_by(&authorities.issuer) && !authorities.is_accepted_by(trusted)
            })
        };
        let others: Vec<_> = authorities.trusted.iter().flat_map(Certificate::all).collect();
        if side == TlsSide::Clients && !others.is_empty() && self.members.iter().any(rejects_issuer)
        {
            return others;
        }
        authorities.all().collect()
    }
}
