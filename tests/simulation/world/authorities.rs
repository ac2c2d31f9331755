//! The CAs of a life, and which chains lead to a trusted one. Dates are in seconds since 1970.

use std::collections::BTreeSet;
use std::sync::LazyLock;
use std::time::Duration;

use etcdplan::internal::Topology;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyIdMethod, KeyPair,
};
use strum::IntoEnumIterator as _;

use crate::story::{Authorities, Ca, CaFile, TlsSection};
use crate::world::certificates::{DAY, Side, date};

/// When all CAs begin. A chain that is judged for this date is judged without its dates.
pub const LONG_AGO: u64 = 1_000_000_000;

/// An Ed25519 key in PKCS#8, up to its 32 secret bytes.
const KEY_HEADER: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";

/// Which end of a connection shows a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Usage {
    Server,
    Client,
}

impl Ca {
    /// One certificate for each name and key.
    pub fn originals() -> impl Iterator<Item = Self> {
        Self::iter().filter(|ca| *ca == ca.original())
    }

    /// The first certificate with this name and key.
    pub const fn original(self) -> Self {
        match self {
            Self::BriefRenewed => Self::Brief,
            Self::TeamRenewed => Self::Team,
            other => other,
        }
    }

    /// The last certificate with this name and key.
    pub const fn renewed(self) -> Self {
        match self {
            Self::Brief => Self::BriefRenewed,
            Self::Team => Self::TeamRenewed,
            other => other,
        }
    }

    /// `None` if it is self-signed.
    pub const fn parent(self) -> Option<Self> {
        match self {
            Self::Team | Self::TeamRenewed | Self::Sibling => Some(Self::Root),
            _ => None,
        }
    }

    pub fn expires(self) -> u64 {
        date(DAY * if self == self.renewed() { 36_500 } else { 420 })
    }

    pub fn allows(self, usage: Usage) -> bool {
        self != Self::Foreign || usage == Usage::Client
    }

    /// Whether a certificate from this CA is accepted, if it comes with the `sent` intermediates.
    pub fn leads_to(self, trusted: &BTreeSet<Self>, sent: &[Self], usage: Usage, now: u64) -> bool {
        let has_signed =
            |ca: &Self| ca.original() == self.original() && ca.allows(usage) && now <= ca.expires();
        let parent = self.parent().filter(|_| sent.iter().any(has_signed));
        trusted.iter().any(has_signed)
            || parent.is_some_and(|it| it.leads_to(trusted, sent, usage, now))
    }

    /// Whether an application of this CA is accepted. It sends its CA's newest certificate.
    pub fn is_admitted_by(self, trusted: &BTreeSet<Self>, now: u64) -> bool {
        self.leads_to(trusted, &[self.renewed()], Usage::Client, now)
    }

    pub const fn key_id(self) -> u8 {
        self.original() as u8
    }

    /// The engine parses CAs, so they are real. Their keys are fixed, so that plans keep their ids.
    pub fn certificate(self) -> &'static rcgen::Certificate {
        static ALL: LazyLock<Vec<rcgen::Certificate>> = LazyLock::new(|| {
            let sign = |ca: Ca| match ca.parent() {
                Some(parent) => {
                    ca.fields().signed_by(&ca.key(), &Issuer::new(parent.fields(), parent.key()))
                }
                None => ca.fields().self_signed(&ca.key()),
            };
            Ca::iter().map(|ca| sign(ca).unwrap()).collect()
        });
        &ALL[self as usize]
    }

    /// The certificate of an application of this CA as PEM, with the intermediate that it sends.
    pub fn application(self) -> &'static str {
        static ALL: LazyLock<Vec<String>> = LazyLock::new(|| {
            let sign = |ca: Ca| {
                let mut fields = Ca::Old.fields();
                fields.distinguished_name = DistinguishedName::new();
                fields.distinguished_name.push(DnType::OrganizationalUnitName, "app");
                fields.is_ca = IsCa::ExplicitNoCa;
                fields.key_identifier_method = KeyIdMethod::PreSpecified(vec![u8::MAX]);
                let key = KeyPair::try_from([KEY_HEADER, &[u8::MAX; 32]].concat()).unwrap();
                let own = fields.signed_by(&key, &Issuer::new(ca.fields(), ca.key())).unwrap();
                own.pem() + &CaFile(CaFile::from(ca.renewed()).intermediates()).to_pem()
            };
            Ca::iter().map(sign).collect()
        });
        &ALL[self as usize]
    }

    /// The CA of the application that a file lists.
    pub fn of_listed_client(topology: &Topology) -> Option<Self> {
        topology.clients.first()?.cert.split('/').next()?.parse().ok()
    }

    fn key(self) -> KeyPair {
        KeyPair::try_from([KEY_HEADER, &[self.key_id(); 32]].concat()).unwrap()
    }

    fn fields(self) -> CertificateParams {
        let time = |seconds| rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(seconds);
        let mut fields = CertificateParams::default();
        fields.distinguished_name.push(DnType::CommonName, self.original().to_string());
        fields.serial_number = Some((self as u64 + 1).into());
        (fields.not_before, fields.not_after) = (time(LONG_AGO), time(self.expires()));
        fields.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        fields.key_identifier_method = KeyIdMethod::PreSpecified(vec![self.key_id()]);
        fields.use_authority_key_identifier_extension = true;
        if !self.allows(Usage::Server) {
            fields.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        }
        fields
    }
}

impl CaFile {
    /// The certificates in a PEM file.
    pub fn from_pem(text: &str) -> Self {
        let known =
            |block: &pem::Pem| Ca::iter().find(|ca| **ca.certificate().der() == *block.contents());
        Self(pem::parse_many(text).unwrap().iter().map(|block| known(block).unwrap()).collect())
    }

    pub fn to_pem(&self) -> String {
        self.0.iter().map(|ca| ca.certificate().pem()).collect()
    }

    /// The certificates that a member sends with its own.
    pub fn intermediates(&self) -> Vec<Ca> {
        self.0.iter().copied().filter(|ca| ca.parent().is_some()).collect()
    }

    /// All but those that have issued an earlier one.
    fn without_chains(&self) -> impl Iterator<Item = Ca> {
        let is_chain =
            |place: usize| self.0[..place].iter().any(|it| it.parent() == Some(self.0[place]));
        (0..self.0.len()).filter(move |place| !is_chain(*place)).map(|place| self.0[place])
    }
}

impl Authorities {
    /// What the file that a plan was made from has for one side. `None`: it has no `tls` section.
    pub fn of(topology: &Topology, side: Side) -> Option<Self> {
        let tls = topology.tls.as_ref()?;
        let (ca, trust) = match &tls.peer {
            Some(peer) if side == Side::Peers => (&peer.ca, &peer.trust),
            _ => (&tls.ca, &tls.trust),
        };
        Some(Self {
            ca: CaFile::at(ca),
            trust: trust.iter().map(|path| CaFile::at(path)).collect(),
        })
    }

    pub fn issuer(&self) -> Ca {
        self.ca.0[0]
    }

    /// The CAs that the file asks to trust.
    pub fn trusted(&self) -> BTreeSet<Ca> {
        self.trust.iter().flat_map(CaFile::without_chains).chain([self.issuer()]).collect()
    }
}

impl TlsSection {
    pub const fn of(&self, side: Side) -> &Authorities {
        match (&self.peers, side) {
            (Some(peers), Side::Peers) => peers,
            _ => &self.clients,
        }
    }

    pub const fn of_mut(&mut self, side: Side) -> &mut Authorities {
        match (&mut self.peers, side) {
            (Some(peers), Side::Peers) => peers,
            _ => &mut self.clients,
        }
    }

    /// Names the renewed certificate of each CA that has one.
    pub fn renew(&mut self) {
        let files = self.parts_mut().flat_map(|it| it.trust.iter_mut().chain([&mut it.ca]));
        files.flat_map(|file| &mut file.0).for_each(|ca| *ca = ca.renewed());
    }
}
