//! The certificates and CA files that a run writes for the file's `tls` section.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::json::is_default;
use crate::model::cluster::member::Name;
use crate::model::evidence::hosts::Certificate;
use crate::model::topology::TlsSide;

/// One certificate or CA file to write on a member's host.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TlsWrite {
    /// The member that uses the file.
    pub member: Name,
    /// The address of its host.
    pub host: String,
    /// The file's path on the host.
    pub path: String,
    /// Whom the member uses the file for.
    pub(crate) sides: BTreeSet<TlsSide>,
    pub(crate) content: TlsContent,
}

/// What a file will hold.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) enum TlsContent {
    Certificate(NewCertificate),
    Authorities(NewAuthorities),
}

/// A certificate to issue. It never has a CA's rights.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NewCertificate {
    pub(crate) reason: ReasonToIssue,
    pub(crate) subject: CertificateSubject,
    /// The host names and IP addresses that it is valid for.
    pub names: BTreeSet<String>,
    pub is_for_servers: bool,
    pub is_for_clients: bool,
    /// The path of its key on the host.
    pub key_path: String,
    pub(crate) key: CertifiedKey,
    /// Whether it is the client certificate of `tls.admin`, whose key only root may read.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_admin: bool,
    /// The intermediate CAs that it is sent with besides those in the topology file, as PEM.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub further_chain: Vec<String>,
}

/// Why a certificate is issued.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema, strum::Display,
)]
#[serde(rename_all = "camelCase")]
pub(crate) enum ReasonToIssue {
    #[strum(to_string = "new")]
    Missing,
    #[strum(to_string = "or its key is lost")]
    Lost,
    #[strum(to_string = "does not match its key")]
    OtherKey,
    #[strum(to_string = "has expired")]
    Expired,
    #[strum(to_string = "is not valid yet")]
    NotYetValid,
    #[strum(to_string = "has an expired CA in its chain")]
    ExpiredChain,
    #[strum(to_string = "is from a CA that no member trusts")]
    Untrusted,
    #[strum(to_string = "lacks a key usage")]
    LacksUsage,
    #[strum(to_string = "lacks a name that is in use")]
    LacksAddress,
    #[strum(to_string = "is from another CA")]
    OtherIssuer,
    #[strum(to_string = "lacks a name")]
    LacksName,
    #[strum(to_string = "has a name that the file has dropped")]
    DroppedName,
    #[strum(to_string = "lacks the CA's current chain")]
    OldChain,
    #[strum(to_string = "expires soon")]
    Age,
}

/// The subject of a new certificate.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) enum CertificateSubject {
    /// Only this common name.
    CommonName(String),
    /// The subject of an existing certificate.
    Copied {
        /// The distinguished name, as text.
        name: String,
        /// That certificate in Base64.
        from: String,
    },
}

/// The key that a new certificate is for.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) enum CertifiedKey {
    /// The key of this existing certificate, in Base64. One rename then renews the pair.
    Kept(String),
    NewEcdsa,
    /// The member's cipher suites allow no other kind.
    NewRsa,
}

/// The CAs that a member will trust.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NewAuthorities {
    /// The file's content.
    pub pem: String,
    /// The subjects of the CAs that the file gains.
    pub adds: Vec<String>,
    /// The subjects of the CAs that the file loses.
    pub drops: Vec<String>,
    /// The subjects of the CAs that get another certificate for the same key.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub renews: Vec<String>,
}

impl TlsWrite {
    /// Returns `None` for a CA file.
    pub const fn certificate(&self) -> Option<&NewCertificate> {
        if let TlsContent::Certificate(certificate) = &self.content {
            Some(certificate)
        } else {
            None
        }
    }

    /// Returns `None` for a certificate.
    pub const fn authorities(&self) -> Option<&NewAuthorities> {
        if let TlsContent::Authorities(authorities) = &self.content {
            Some(authorities)
        } else {
            None
        }
    }

    /// Returns the side whose CA signs the certificate. If it serves both, they have one CA.
    pub(crate) fn signing_side(&self) -> TlsSide {
        self.sides.first().copied().unwrap_or(TlsSide::Clients)
    }

    /// Returns the path of the key, if a new one is written.
    pub fn new_key_path(&self) -> Option<&str> {
        let certificate =
            self.certificate().filter(|it| !matches!(it.key, CertifiedKey::Kept(_)))?;
        Some(&certificate.key_path)
    }

    /// Whether the write gives a host its first `tls.admin` certificate.
    pub(crate) fn adds_admin(&self) -> bool {
        self.certificate().is_some_and(|new| new.is_admin && new.reason == ReasonToIssue::Missing)
    }

    /// Returns why a certificate is issued, or `None` for a CA file.
    pub(crate) fn reason(&self) -> Option<ReasonToIssue> {
        Some(self.certificate()?.reason)
    }

    /// Whether the write replaces a certificate with which connections fail.
    pub(crate) fn repairs(&self) -> bool {
        use ReasonToIssue::{
            Expired, ExpiredChain, LacksAddress, LacksUsage, Lost, NotYetValid, OtherKey, Untrusted,
        };
        matches!(
            self.reason(),
            Some(
                Lost | OtherKey
                    | Expired
                    | NotYetValid
                    | ExpiredChain
                    | Untrusted
                    | LacksUsage
                    | LacksAddress
            )
        )
    }

    /// Names the write among the effects that a `changeID` covers.
    pub(crate) fn effect(&self) -> String {
        format!("write {} of {}", self.path, self.member)
    }

    /// Returns the paths of all files that are written.
    pub(crate) fn paths(&self) -> impl Iterator<Item = &str> {
        [self.path.as_str()].into_iter().chain(self.new_key_path())
    }
}

impl NewCertificate {
    /// Returns the intermediate CAs that follow the certificate in its file.
    pub(crate) fn chain(&self, issuer: &Certificate) -> Vec<Certificate> {
        let issuer = issuer.with_chain_from(&issuer.following);
        let further = self.further_chain.iter().filter_map(|pem| Certificate::from_pem(pem));
        issuer.intermediates().map(Certificate::alone).chain(further).collect()
    }
}

impl CertificateSubject {
    /// Returns the distinguished name, such as `CN=infra0`.
    pub(crate) fn name(&self) -> String {
        match self {
            Self::CommonName(name) => format!("CN={name}"),
            Self::Copied { name, .. } => name.clone(),
        }
    }
}
