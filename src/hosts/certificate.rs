//! Reads the TLS certificates of members.

use std::net::IpAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use x509_parser::extensions::GeneralName;
use x509_parser::pem::parse_x509_pem;

use crate::url::canonical_host;

/// The fields of a certificate that the checks of a host need.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Certificate {
    /// The first moment at which it is valid, in seconds since 1970.
    pub begins: i64,
    /// The last such moment.
    pub expires: i64,
    /// The addresses and names that it is valid for.
    pub names: Vec<String>,
    /// Whether it is valid for client authentication.
    pub is_for_clients: bool,
}

impl Certificate {
    /// Parses the Base64 body of a PEM file. `None`: it is not a certificate.
    pub(crate) fn parse(base64: &str) -> Option<Self> {
        let pem = format!("-----BEGIN CERTIFICATE-----\n{base64}\n-----END CERTIFICATE-----\n");
        let (_, pem) = parse_x509_pem(pem.as_bytes()).ok()?;
        let certificate = pem.parse_x509().ok()?;
        let names = certificate.subject_alternative_name().ok()?;
        let names = names.iter().flat_map(|names| &names.value.general_names);
        let usage = certificate.extended_key_usage().ok()?;
        Some(Self {
            begins: certificate.validity().not_before.timestamp(),
            expires: certificate.validity().not_after.timestamp(),
            names: names.filter_map(name).collect(),
            is_for_clients: usage.is_none_or(|usage| usage.value.client_auth || usage.value.any),
        })
    }

    /// Whether it is valid for this address or name.
    pub(crate) fn is_for(&self, host: &str) -> bool {
        let host = canonical_host(host);
        let any = host.split_once('.').map(|(_, domain)| format!("*.{domain}"));
        let mut names = self.names.iter().map(|name| canonical_host(name));
        names.any(|name| name == host || Some(name) == any)
    }
}

fn name(name: &GeneralName<'_>) -> Option<String> {
    if let GeneralName::DNSName(name) = name {
        return Some((*name).to_owned());
    }
    let GeneralName::IPAddress(bytes) = name else { return None };
    let v4 = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
    let address = v4.or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from));
    address.ok().map(|address| address.to_string())
}
