//! The members' TLS files, and which handshakes succeed with them.
//!
//! etcd reads its certificate at each handshake, and its CAs only at its start. Here no connection outlasts the
//! certificates that it was made with.

use std::collections::BTreeSet;
use std::sync::LazyLock;
use std::time::Duration;

use etcdplan::internal::Url;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, KeyPair};

use crate::story::Ca;
use crate::world::{Host, NETWORK, World};

pub const DAY: Duration = Duration::from_hours(24);

/// The default of `tls.lifetime`.
pub const LIFETIME: Duration = DAY.saturating_mul(365);

/// An Ed25519 key in PKCS#8, up to its 32 secret bytes.
const KEY_HEADER: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";

/// Whom a member talks to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Clients,
    Peers,
}

/// The files of one side of a member.
#[derive(Clone, Debug, Default)]
pub struct TlsFiles {
    pub certificate: Option<Certificate>,
    pub key: Option<Key>,
    /// Empty if there is no CA file.
    pub trusted: BTreeSet<Ca>,
    pub trusted_since: Duration,
}

/// A key is known by the time at which it was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Key(pub Duration);

#[derive(Clone, Debug)]
pub struct Certificate {
    pub issuer: Ca,
    pub key: Key,
    pub names: BTreeSet<String>,
    pub expires_at: Duration,
}

impl Side {
    pub const BOTH: [Self; 2] = [Self::Clients, Self::Peers];

    /// The paths of the certificate, the key and the CAs.
    pub const fn paths(self) -> [&'static str; 3] {
        match self {
            Self::Clients => {
                ["/etc/etcd/pki/server.crt", "/etc/etcd/pki/server.key", "/etc/etcd/pki/ca.crt"]
            }
            Self::Peers => {
                ["/etc/etcd/pki/peer.crt", "/etc/etcd/pki/peer.key", "/etc/etcd/pki/peer-ca.crt"]
            }
        }
    }

    pub fn of_path(path: &str) -> Self {
        Self::BOTH.into_iter().find(|side| side.paths().contains(&path)).expect(path)
    }
}

impl Ca {
    pub fn path(self) -> String {
        format!("{self}.crt")
    }

    /// The engine parses the file's CAs, so they are real. Their keys are fixed, so that plans keep their ids.
    pub fn certificate(self) -> &'static rcgen::Certificate {
        static BOTH: LazyLock<[rcgen::Certificate; 2]> = LazyLock::new(|| {
            [Ca::Old, Ca::New].map(|ca| {
                let key = KeyPair::try_from([KEY_HEADER, &[ca as u8; 32]].concat()).unwrap();
                let mut fields = CertificateParams::default();
                fields.distinguished_name.push(DnType::CommonName, ca.to_string());
                fields.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
                fields.self_signed(&key).unwrap()
            })
        });
        &BOTH[self as usize]
    }
}

impl Certificate {
    /// Stands for the encoding, which the engine only compares.
    pub fn fingerprint(&self) -> String {
        format!("{} until {:?}", self.issuer, self.expires_at)
    }
}

impl TlsFiles {
    /// The certificate, if it belongs to the key.
    pub fn pair(&self) -> Option<&Certificate> {
        self.certificate.as_ref().filter(|certificate| Some(certificate.key) == self.key)
    }
}

impl World {
    /// Gives the first members their files. Their certificates expire a month apart.
    pub fn add_certificates(&mut self) {
        self.has_certificates = true;
        for (number, host) in &mut self.hosts {
            let (issuer, key) = (Ca::Old, Key(Duration::ZERO));
            let names = [format!("{NETWORK}.{number}")].into();
            let expires_at = LIFETIME.saturating_sub(30 * DAY * u32::from(number - 1));
            let files = TlsFiles {
                certificate: Some(Certificate { issuer, key, names, expires_at }),
                key: Some(key),
                trusted: [issuer].into(),
                trusted_since: Duration::ZERO,
            };
            host.tls = [files.clone(), files];
            host.process.iter_mut().for_each(|it| it.trusted = [[issuer].into(), [issuer].into()]);
        }
    }

    /// Notes which members no client accepts. Only etcdplan writes CAs and certificates, so members that run must never
    /// distrust each other.
    pub(super) fn try_handshakes(&mut self) {
        if !self.has_certificates {
            return;
        }
        let now = self.now;
        for host in self.hosts.values_mut() {
            let is_valid = host.valid_certificate(Side::Clients, now).is_some();
            host.process.iter_mut().for_each(|process| process.rejects_clients = !is_valid);
        }

        let running: Vec<_> =
            crate::laws::members(self).map(|it| it.1).filter(|it| it.process.is_some()).collect();
        let is_split = running.iter().any(|own| running.iter().any(|other| !own.trusts(other)));
        if is_split && self.disasters.is_empty() {
            self.disasters.push("a member does not trust the CA of a peer".to_owned());
        }
    }

    /// Whether the members on two hosts accept each other as peers.
    pub(super) fn can_shake_hands(&self, one: u8, other: u8) -> bool {
        let accepts = |own: u8, other: u8| {
            let (own, other) = (&self.hosts[&own], &self.hosts[&other]);
            own.trusts(other) && other.valid_certificate(Side::Peers, self.now).is_some()
        };
        !self.has_certificates || (accepts(one, other) && accepts(other, one))
    }
}

impl Host {
    pub const fn tls_files(&self, side: Side) -> &TlsFiles {
        &self.tls[side as usize]
    }

    pub fn has_due_certificate(&self, now: Duration) -> bool {
        let mut all = self.tls.iter().flat_map(|files| &files.certificate);
        all.any(|certificate| certificate.expires_at < now + LIFETIME / 3)
    }

    /// etcd starts with an expired certificate too.
    pub(super) fn check_tls_files(&self) -> Result<(), &'static str> {
        self.tls.iter().try_for_each(|files| match files {
            TlsFiles { certificate: Some(_), key: Some(_), trusted, .. } if !trusted.is_empty() => {
                files.pair().map(drop).ok_or("tls: private key does not match public key")
            }
            _ => Err("open /etc/etcd/pki/peer.crt: no such file or directory"),
        })
    }

    /// What a new handshake at this URL shows.
    pub(super) fn certificate_at(&self, url: &Url) -> Option<String> {
        let is_for_peers = self.process.as_ref()?.settings.peer_urls.iter().any(|own| own == url);
        let side = if is_for_peers { Side::Peers } else { Side::Clients };
        self.tls_files(side).pair().map(Certificate::fingerprint)
    }

    fn valid_certificate(&self, side: Side, now: Duration) -> Option<&Certificate> {
        self.tls_files(side).pair().filter(|certificate| now <= certificate.expires_at)
    }

    fn trusts(&self, peer: &Self) -> bool {
        let both = self.process.as_ref().zip(peer.tls_files(Side::Peers).certificate.as_ref());
        both.is_some_and(|(own, shown)| own.trusted[Side::Peers as usize].contains(&shown.issuer))
    }
}
