//! The `tls` section: the CAs from which etcdplan issues the members' certificates.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::amount::TimeSpan;
use crate::base::json::is_default;
use crate::model::topology::SharedFiles;
use crate::model::topology::paths::certificates_at;

/// Lets etcdplan issue and renew the members' certificates. Paths are relative to this file.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Tls {
    /// The certificate of the CA that signs the members' certificates. Its chain may follow, and is not trusted.
    pub ca: String,
    /// That CA's key, which never leaves this machine. If it is encrypted, set `ETCDPLAN_CA_PASSWORD`.
    pub ca_key: String,
    /// The certificates of further CAs that the members trust.
    #[serde(default)]
    pub trust: Vec<String>,
    /// Further host names and addresses for every server certificate.
    #[serde(default)]
    pub names: Vec<String>,
    /// How long a new certificate is valid, at least a day. It is renewed once less than a third of this is left.
    #[serde(default = "one_year")]
    pub lifetime: TimeSpan,
    /// A separate CA for the connections among the members.
    #[serde(default)]
    pub peer: Option<Authority>,
    /// Gives each member's host a client certificate for etcd's `root` user, so that etcdplan keeps its access when
    /// authentication is on.
    #[serde(default, skip_serializing_if = "is_default")]
    pub admin: bool,
    /// The certificates in each CA file that could be read, as PEM. Plans store them in `requires`.
    #[serde(skip)]
    pub certificates: BTreeMap<String, String>,
}

/// A CA that issues certificates, and the others that are trusted beside it.
#[derive(
    Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Authority {
    /// The certificate of the CA.
    pub ca: String,
    /// That CA's key.
    pub ca_key: String,
    /// The certificates of further CAs that the members trust.
    #[serde(default)]
    pub trust: Vec<String>,
}

/// Whom a member talks to. etcd has one set of TLS settings for each.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "camelCase")]
pub(crate) enum TlsSide {
    /// The cluster's clients.
    Clients,
    /// The other members.
    Peers,
}

/// Nothing renews a certificate unasked, so a shorter one would expire before anybody notices.
pub(crate) const SHORTEST_LIFETIME: TimeSpan = TimeSpan::minutes::<{ 24 * 60 }>();

pub(crate) const LONGEST_LIFETIME: TimeSpan = TimeSpan::minutes::<{ 100 * 366 * 24 * 60 }>();

const fn one_year() -> TimeSpan {
    TimeSpan::minutes::<{ 365 * 24 * 60 }>()
}

impl Tls {
    /// Returns the CA for one side.
    pub(crate) fn authority(&self, side: TlsSide) -> Authority {
        match (&self.peer, side) {
            (Some(peer), TlsSide::Peers) => peer.clone(),
            _ => Authority {
                ca: self.ca.clone(),
                ca_key: self.ca_key.clone(),
                trust: self.trust.clone(),
            },
        }
    }

    /// The part of the topology file that has the CAs for one side.
    pub(crate) const fn section(&self, side: TlsSide) -> &'static str {
        match (&self.peer, side) {
            (Some(_), TlsSide::Peers) => "tls.peer",
            _ => "tls",
        }
    }

    /// How many seconds before its end a certificate is renewed.
    pub(crate) const fn renewal_window(&self) -> i64 {
        (self.lifetime.0.as_secs() / 3).cast_signed()
    }

    /// Reads the certificates of all CAs. A file without any refuses a plan, but no command that only reads the
    /// cluster.
    pub(super) fn read_certificates(&mut self, folder: &Path, files: &mut dyn SharedFiles) {
        let mut seen = BTreeSet::new();
        for Authority { ca, trust, .. } in TlsSide::BOTH.map(|side| self.authority(side)) {
            for path in [ca].into_iter().chain(trust).filter(|path| seen.insert(path.clone())) {
                let pem = certificates_at(folder, &path, files);
                self.certificates.extend(pem.map(|pem| (path, pem)));
            }
        }
    }
}

impl TlsSide {
    pub(crate) const BOTH: [Self; 2] = [Self::Clients, Self::Peers];

    /// The settings that can restrict the names of callers.
    pub(crate) const fn name_settings(self) -> &'static [&'static str] {
        match self {
            Self::Clients => &["ETCD_CLIENT_CERT_ALLOWED_HOSTNAME"],
            Self::Peers => &["ETCD_PEER_CERT_ALLOWED_CN", "ETCD_PEER_CERT_ALLOWED_HOSTNAME"],
        }
    }

    pub(crate) const fn port(self) -> &'static str {
        match self {
            Self::Clients => "client port",
            Self::Peers => "peer port",
        }
    }

    /// Returns the name of one of this side's variables, such as `ETCD_PEER_CERT_FILE` for `CERT_FILE`.
    pub(crate) fn variable(self, ending: &str) -> String {
        match self {
            Self::Clients => format!("ETCD_{ending}"),
            Self::Peers => format!("ETCD_PEER_{ending}"),
        }
    }
}
