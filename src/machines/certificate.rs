//! Reads the TLS certificates of members.

use std::net::IpAddr;

use x509_parser::extensions::GeneralName;
use x509_parser::pem::parse_x509_pem;

/// The fields of a certificate that the preflight checks need.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Certificate {
    /// The file it is in.
    pub path: String,
    /// The last moment at which it is valid, in seconds since 1970.
    pub expires: i64,
    /// The addresses and names that it is valid for.
    pub names: Vec<String>,
    /// Whether it is valid for client authentication.
    pub is_for_clients: bool,
}

impl Certificate {
    /// Parses the Base64 body of a PEM file. `None`: it is not a certificate.
    pub(super) fn parse(path: &str, base64: &str) -> Option<Self> {
        let pem = format!("-----BEGIN CERTIFICATE-----\n{base64}\n-----END CERTIFICATE-----\n");
        let (_, pem) = parse_x509_pem(pem.as_bytes()).ok()?;
        let certificate = pem.parse_x509().ok()?;
        let names = certificate.subject_alternative_name().ok()?;
        let names = names.iter().flat_map(|names| &names.value.general_names);
        let usage = certificate.extended_key_usage().ok()?;
        Some(Self {
            path: path.to_owned(),
            expires: certificate.validity().not_after.timestamp(),
            names: names.filter_map(name).collect(),
            is_for_clients: usage.is_none_or(|usage| usage.value.client_auth || usage.value.any),
        })
    }

    /// Whether it is valid for this address or name.
    pub(super) fn is_for(&self, host: &str) -> bool {
        let any = host.split_once('.').map(|(_, domain)| format!("*.{domain}"));
        self.names.iter().any(|name| name == host || Some(name) == any.as_ref())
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
