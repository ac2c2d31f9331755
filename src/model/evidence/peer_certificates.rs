//! Whether a peer certificate has the name, the usages and the CA that a new connection needs.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::url::Urls;
use crate::model::cluster::member::MemberId;
use crate::model::evidence::hosts::{Certificate, CertificateParty};

/// The CA that issued each member's peer certificate.
#[derive(Debug, Default)]
pub struct PeerIssuers(pub(crate) BTreeMap<MemberId, CertificateParty>);

/// A name or key usage that a peer certificate lacks.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    JsonSchema,
    strum::Display,
    strum::EnumIter,
)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Lack")]
pub(crate) enum PeerCertificateDefect {
    /// The certificate does not name the host of any of the member's peer URLs.
    #[strum(to_string = "is not for the host of its peer URL")]
    Name,
    /// The certificate lacks the `serverAuth` usage, which the member needs to accept connections.
    #[strum(to_string = "lacks the usage serverAuth")]
    ServerAuth,
    /// The certificate with which the member connects to its peers lacks the `clientAuth` usage.
    #[strum(to_string = "lacks the usage clientAuth")]
    ClientAuth,
}

impl PeerCertificateDefect {
    /// Returns everything that a member's peer certificates lack. Those from `--peer-auto-tls` are exempt, since no
    /// member verifies them.
    ///
    /// `shown` is the certificate at the member's peer URLs, and `as_client` the one that it connects with, if known.
    pub(crate) fn all(
        urls: &Urls,
        shown: &Certificate,
        as_client: Option<&Certificate>,
    ) -> BTreeSet<Self> {
        let all = [
            (Self::Name, !urls.iter().any(|url| shown.is_for(url.host()))),
            (Self::ServerAuth, shown.lacks_server_auth),
            (Self::ClientAuth, as_client.is_some_and(|client| !client.is_for_clients)),
        ];
        all.into_iter()
            .filter(|(_, lacks)| *lacks && !shown.is_automatic())
            .map(|(lack, _)| lack)
            .collect()
    }

    pub(crate) const fn remedy(self) -> &'static str {
        match self {
            Self::Name => "issue a certificate with that host among its subject alternative names",
            Self::ServerAuth | Self::ClientAuth => {
                "issue a certificate for both serverAuth and clientAuth"
            }
        }
    }
}
