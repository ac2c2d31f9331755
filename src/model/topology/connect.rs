//! The `connect` section: how the cluster is reached.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::url::Urls;

/// How the cluster is reached. Private keys and passwords are never written here, only the paths of their files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Connect {
    /// Client URLs to connect to first; default: the members' clientURLs.
    pub endpoints: Urls,
    /// The CAs that sign the servers' certificates; relative to this file.
    pub ca_file: Option<String>,
    /// The file that holds the client certificate.
    pub cert_file: Option<String>,
    /// The file that holds the private key of the client certificate.
    pub key_file: Option<String>,
    /// The user to log in as; the password comes from `ETCDPLAN_PASSWORD` or `passwordFile`.
    pub user: Option<String>,
    /// The file that holds the password.
    pub password_file: Option<String>,
    /// With `ssh`, each member is reached through ssh to its host.
    pub via: Via,
    /// Hosts without a jump host in your ssh configuration use this host's settings.
    pub ssh_like: Option<String>,
    /// Where the client certificate and its key come from.
    pub credentials: Credentials,
}

/// How connections get to the members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Via {
    /// This machine connects to the client URLs.
    #[default]
    Direct,
    /// Each connection goes through ssh to the member's host.
    Ssh,
}

/// Where the client certificate comes from.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Credentials {
    /// From files on this machine.
    #[default]
    Local,
    /// Each command reads a client certificate and its key from a member's host, with sudo.
    Host,
}

/// What `connect` needs ssh for, as plans store it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct SshAccess {
    /// Whether connections are tunneled through ssh (`connect.via: ssh`).
    pub(crate) tunnels: bool,
    /// Whether the client certificate is read from a member's host (`connect.credentials: host`).
    pub(crate) credentials: bool,
    /// The host whose ssh settings are used for hosts that have no jump host (`connect.sshLike`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) like: Option<String>,
}

impl SshAccess {
    pub(crate) const fn is_needed(&self) -> bool {
        self.tunnels || self.credentials || self.like.is_some()
    }
}

impl Connect {
    pub(crate) fn ssh_access(&self) -> SshAccess {
        SshAccess {
            tunnels: self.via == Via::Ssh,
            credentials: self.credentials == Credentials::Host,
            like: self.ssh_like.clone(),
        }
    }

    pub(crate) fn set_ssh_access(&mut self, access: &SshAccess) {
        self.via = if access.tunnels { Via::Ssh } else { Via::Direct };
        self.credentials = if access.credentials { Credentials::Host } else { Credentials::Local };
        self.ssh_like.clone_from(&access.like);
    }
}
