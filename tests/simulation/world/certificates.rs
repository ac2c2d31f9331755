//! The members' TLS files, and the clocks that judge them. Dates are in seconds since 1970.

use std::collections::BTreeSet;
use std::time::Duration;

use etcdplan::internal::Url;

use crate::story::{Ca, CaFile, File, Site};
use crate::world::authorities::{LONG_AGO, Usage};
use crate::world::client::EPOCH;
use crate::world::ports::LISTEN_CLIENT_URLS;
use crate::world::{Host, NETWORK, World};

pub const DAY: Duration = Duration::from_hours(24);

/// The default of `tls.lifetime`.
pub const LIFETIME: Duration = DAY.saturating_mul(365);

/// The paths of the certificate and the key of `tls.admin`.
pub const ADMIN_PATHS: [&str; 2] =
    ["/etc/etcd/pki/etcdplan-admin.crt", "/etc/etcd/pki/etcdplan-admin.key"];

/// A name in the first members' certificates that no file lists.
const LEGACY_NAME: &str = "legacy.example";

/// Whom a member talks to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Side {
    Clients,
    Peers,
}

/// The files of one side of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsFiles {
    pub certificate: Option<Certificate>,
    pub key: Option<Key>,
    /// Empty if there is no CA file.
    pub trusted: BTreeSet<Ca>,
    pub trusted_since: Duration,
    /// What the CA file had before that. The driver keeps a copy.
    pub trusted_before: BTreeSet<Ca>,
}

/// A key is known by the time at which it was made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Key(pub Duration);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    pub issuer: Ca,
    /// The intermediates that follow it in its file.
    pub chain: Vec<Ca>,
    pub key: Key,
    pub names: BTreeSet<String>,
    pub usages: Vec<Usage>,
    pub begins: u64,
    pub expires: u64,
}

/// The true date, this long after a life has begun.
pub fn date(time: Duration) -> u64 {
    (EPOCH + time).as_secs()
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
        let own = Self::BOTH.into_iter().find(|side| side.paths().contains(&path));
        own.or(ADMIN_PATHS.contains(&path).then_some(Self::Clients)).expect(path)
    }

    /// The name of a setting of this side, such as `ETCD_PEER_CERT_FILE` for `CERT_FILE`.
    pub fn variable(self, ending: &str) -> String {
        format!("{}_{ending}", if self == Self::Peers { "ETCD_PEER" } else { "ETCD" })
    }

    /// The settings with which the first members use their files.
    fn settings(self) -> impl Iterator<Item = (String, String)> {
        let endings = ["CERT_FILE", "KEY_FILE", "TRUSTED_CA_FILE", "CLIENT_CERT_AUTH"];
        let values = self.paths().into_iter().chain(["true"]).map(str::to_owned);
        endings.map(|ending| self.variable(ending)).into_iter().zip(values)
    }
}

impl Certificate {
    /// A certificate that the first CA in this file has signed long ago, for both usages.
    pub fn new(ca: &CaFile, key: Key, names: BTreeSet<String>, expires: u64) -> Self {
        let (issuer, chain, usages) =
            (ca.0[0], ca.intermediates(), vec![Usage::Server, Usage::Client]);
        Self { issuer, chain, key, names, usages, begins: LONG_AGO, expires }
    }

    /// Stands for the encoding, which the engine only compares.
    pub fn fingerprint(&self) -> String {
        format!("{} from {} until {} for {:?}", self.issuer, self.begins, self.expires, self.names)
    }

    pub fn is_accepted_by(&self, trusted: &BTreeSet<Ca>, usage: Usage, now: u64) -> bool {
        (self.begins..=self.expires).contains(&now)
            && self.usages.contains(&usage)
            && self.issuer.leads_to(trusted, &self.chain, usage, now)
    }
}

impl TlsFiles {
    /// The certificate, if it belongs to the key.
    pub fn pair(&self) -> Option<&Certificate> {
        self.certificate.as_ref().filter(|certificate| Some(certificate.key) == self.key)
    }
}

impl World {
    /// The date that the operator's clock shows.
    pub(super) fn operator_clock(&self) -> u64 {
        date(self.now).saturating_add_signed(60 * i64::from(self.operator_minutes_ahead))
    }

    pub fn correct_clocks(&mut self) {
        self.operator_minutes_ahead = 0;
        self.hosts.values_mut().for_each(|host| host.minutes_ahead = 0);
    }

    /// Gives the first members their files, if they have https URLs. Their certificates expire a month apart.
    pub fn add_certificates(&mut self, file: &File, site: &Site) {
        self.has_certificates = true;
        for entry in &file.members {
            let host = self.host(entry.host);
            let stored = host.stored.as_mut().unwrap();
            stored.access.insert(LISTEN_CLIENT_URLS.to_owned(), stored.client_urls.to_string());

            for side in Side::BOTH.into_iter().filter(|_| entry.has_tls) {
                let (authorities, key) = (file.tls.of(side), Key(Duration::ZERO));
                let mut names = BTreeSet::from([format!("{NETWORK}.{}", entry.host)]);
                if side == Side::Clients {
                    names.extend(file.tls.names().chain([LEGACY_NAME.to_owned()]));
                }
                let expires = date(LIFETIME.saturating_sub(30 * DAY * u32::from(entry.host - 1)));
                host.tls[side as usize] = TlsFiles {
                    certificate: Some(Certificate::new(&authorities.ca, key, names, expires)),
                    key: Some(key),
                    trusted: &authorities.trusted() | &site.unlisted[side as usize],
                    ..TlsFiles::default()
                };
                stored.access.extend(side.settings());
            }

            let process = host.process.as_mut().unwrap();
            process.settings = stored.clone();
            process.trusted = host.tls.each_ref().map(|files| files.trusted.clone());
        }
    }
}

impl Host {
    pub const fn tls_files(&self, side: Side) -> &TlsFiles {
        &self.tls[side as usize]
    }

    /// The files among which this path is.
    pub fn files_at(&self, path: &str) -> &TlsFiles {
        if ADMIN_PATHS.contains(&path) { &self.admin } else { self.tls_files(Side::of_path(path)) }
    }

    pub fn files_at_mut(&mut self, path: &str) -> &mut TlsFiles {
        if ADMIN_PATHS.contains(&path) {
            &mut self.admin
        } else {
            &mut self.tls[Side::of_path(path) as usize]
        }
    }

    /// The date that this host's clock shows.
    pub fn clock(&self, now: Duration) -> u64 {
        date(now).saturating_add_signed(60 * i64::from(self.minutes_ahead))
    }

    pub fn has_due_certificate(&self, now: Duration) -> bool {
        let mut all = self.tls.iter().chain([&self.admin]).flat_map(|files| &files.certificate);
        all.any(|certificate| certificate.expires < self.clock(now + LIFETIME / 3))
    }

    /// What a new handshake at this URL shows.
    pub(super) fn certificate_at(&self, url: &Url, now: Duration) -> Option<String> {
        let mut ports = Side::BOTH.into_iter().filter_map(|side| self.running_port(side, now));
        ports
            .find(|port| port.listens_at(url.as_str()))?
            .certificate()
            .map(Certificate::fingerprint)
    }
}
