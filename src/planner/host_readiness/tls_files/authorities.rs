//! The CAs that the topology file names.

use crate::base::finding::{Code, Finding};
use crate::base::input::Input;
use crate::model::access::chain::{Trust, named_in};
use crate::model::evidence::hosts::Certificate;
use crate::model::topology::{Authority, Tls, TlsSide};

/// The CAs of the topology file.
pub(super) struct FileAuthorities {
    clients: SideAuthorities,
    peers: SideAuthorities,
}

/// The CAs for one side. Each is followed by its chain, which is not trusted.
pub(super) struct SideAuthorities {
    /// The CA that signs.
    pub issuer: Certificate,
    /// The CAs in `trust`.
    pub trusted: Vec<Certificate>,
    /// The certificates in `ca` that are neither the issuer nor its chain.
    pub strays: Vec<Certificate>,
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
            let file = read(&ca)?;
            if !file.is_authority() {
                let refusal = Code::CannotIssue
                    .refusal(format!("`{ca}` does not begin with the certificate of a CA"));
                return Err(refusal.help("name a certificate that has `basicConstraints=CA:TRUE`"));
            }

            let trust: Vec<_> = trust.iter().map(read).collect::<Result<_, _>>()?;
            Ok(SideAuthorities {
                issuer: file.with_chain_from(&file.following),
                trusted: trust.iter().flat_map(named_in).collect(),
                strays: named_in(&file).into_iter().filter(|it| !it.is_same_ca(&file)).collect(),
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

/// Whether the peer port would reject every certificate from the clients' CAs.
pub(crate) fn keeps_clients_from_peers(tls: &Tls) -> bool {
    FileAuthorities::read(tls).is_ok_and(|FileAuthorities { clients, peers }| {
        !Trust { cas: peers.named().collect(), now: None }.includes_any(clients.named())
    })
}

impl SideAuthorities {
    /// Returns the issuer and the CAs in `trust`.
    pub(super) fn named(&self) -> impl Iterator<Item = &Certificate> {
        [&self.issuer].into_iter().chain(&self.trusted)
    }

    /// Whether a certificate is from one of these CAs, whatever its dates are.
    pub(super) fn have_signed(&self, certificate: &Certificate) -> bool {
        Trust { cas: self.named().collect(), now: None }.verify_issuers(certificate, None).is_ok()
    }
}
