//! How to connect to a cluster: its endpoints, certificates and user.

use std::fmt;
use std::path::PathBuf;

use crate::base::url::{Url, Urls};
use crate::model::cluster::member::ClusterId;
use crate::model::cluster::observation::Observation;

/// How to connect to a cluster. Paths are already resolved.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// Client URLs of some members of the target cluster. The other members are discovered.
    pub endpoints: Urls,
    /// More client URLs where members may run. They are queried too, but need not answer.
    pub members: Urls,
    /// The id of the target cluster, if known.
    pub cluster: Option<ClusterId>,
    /// The cluster that lost its quorum. It supplies the member list if the surviving members cannot. Empty by default.
    pub lost: Observation,
    /// Whether any configured endpoint uses `https`, even one that a flag or other source overrides.
    pub gave_https: bool,
    /// The CAs that sign the members' certificates. `None`: the system's trust store.
    pub ca_file: Option<PathBuf>,
    /// The client certificate.
    pub cert_file: Option<PathBuf>,
    /// The private key of the client certificate.
    pub key_file: Option<PathBuf>,
    /// The etcd user to log in as.
    pub user: Option<String>,
    /// The user's password.
    pub password: Option<Password>,
}

impl Settings {
    /// Returns the endpoints, followed by the other URLs where members may run.
    pub(super) fn urls(&self) -> impl Iterator<Item = &Url> {
        self.endpoints.iter().chain(&self.members)
    }

    /// Whether plain `http` is forbidden, whatever URLs the members advertise. With a user, any TLS setting
    /// forbids it, to protect the password. Without one, it is forbidden if all configured URLs are `https`.
    pub fn is_https_only(&self) -> bool {
        let has_tls = self.gave_https || self.ca_file.is_some() || self.cert_file.is_some();
        match self.user {
            Some(_) => has_tls || self.endpoints.iter().any(Url::is_https),
            None => self.urls().all(Url::is_https),
        }
    }
}

/// The password of an etcd user. Its `Debug` output is redacted.
#[derive(Clone)]
pub struct Password(pub String);

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("<secret>")
    }
}
