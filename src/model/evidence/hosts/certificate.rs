//! Reads the TLS certificates of members.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::net::IpAddr;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::parse_x509_certificate;
use x509_parser::pem::Pem;
use x509_parser::public_key::PublicKey;
use x509_parser::x509::X509Version;

use crate::base::json::is_default;
use crate::base::p521::ALGORITHMS;
use crate::base::url::canonical_host;
use crate::model::etcd_config::KeyAlgorithm;

thread_local! {
    /// The signatures that were checked, by the certificate and the CA. A plan asks about each pair hundreds of times.
    static SIGNATURES: RefCell<BTreeMap<(String, String), bool>> = RefCell::default();
}

/// The fields of a certificate that the checks need.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Certificate {
    /// The start of the validity period, in seconds since 1970.
    pub begins: i64,
    /// The end of the validity period, in seconds since 1970.
    pub expires: i64,
    /// The IP addresses and DNS names that the certificate is valid for.
    pub names: Vec<String>,
    /// Whether the certificate is valid for client authentication.
    pub is_for_clients: bool,
    /// Whether the certificate's extended key usage excludes server authentication.
    #[serde(default, skip_serializing_if = "is_default")]
    pub lacks_server_auth: bool,
    /// The party that the certificate was issued to.
    #[serde(default, skip_serializing_if = "is_default")]
    pub subject: CertificateParty,
    /// The CA that signed the certificate.
    #[serde(default, skip_serializing_if = "is_default")]
    pub issuer: CertificateParty,
    /// The whole certificate in Base64, for its public key and its signature.
    #[serde(default, skip_serializing_if = "is_default")]
    pub der: String,
    /// The remaining certificates in the same file, such as intermediate CAs.
    #[serde(default, skip_serializing_if = "is_default")]
    pub following: Vec<Self>,
}

/// The subject or the issuer of a certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Party")]
pub(crate) struct CertificateParty {
    /// The distinguished name, such as `CN=etcd-ca`.
    pub name: String,
    /// The key identifier, in hex. It tells CAs apart, because a new CA often has the name of the old one.
    #[serde(rename = "keyID", default, skip_serializing_if = "Option::is_none")]
    pub key_id: Option<String>,
}

impl CertificateParty {
    /// Whether this is known to be another party. Some tools write no key identifier.
    pub(crate) fn is_unlike(&self, other: &Self) -> bool {
        let ids = self.key_id.as_ref().zip(other.key_id.as_ref());
        self.name != other.name || ids.is_some_and(|(own, others)| own != others)
    }

    /// Returns the common name. If there are several, returns the last, as Go does.
    pub(crate) fn common_name(&self) -> Option<&str> {
        let parts = self.name.split(", ").flat_map(|part| part.split(" + "));
        parts.filter_map(|part| part.strip_prefix("CN=")).last()
    }
}

impl Certificate {
    /// Parses all certificates of a PEM file.
    pub(crate) fn from_pem(text: &str) -> Option<Self> {
        let blocks = Pem::iter_from_buffer(text.as_bytes()).map_while(Result::ok);
        let mut all = blocks.filter_map(|block| Self::from_der(&block.contents));
        let first = all.next()?;
        Some(Self { following: all.collect(), ..first })
    }

    pub(crate) fn from_der(der: &[u8]) -> Option<Self> {
        let (_, certificate) = parse_x509_certificate(der).ok()?;

        let mut subject =
            CertificateParty { name: certificate.subject().to_string(), key_id: None };
        let mut issuer = CertificateParty { name: certificate.issuer().to_string(), key_id: None };
        for extension in certificate.extensions() {
            match extension.parsed_extension() {
                ParsedExtension::SubjectKeyIdentifier(id) => {
                    subject.key_id = Some(format!("{id:x}"));
                }
                ParsedExtension::AuthorityKeyIdentifier(authority) => {
                    issuer.key_id = authority.key_identifier.as_ref().map(|id| format!("{id:x}"));
                }
                _ => {}
            }
        }

        let names = certificate.subject_alternative_name().ok()?;
        let names = names.iter().flat_map(|names| &names.value.general_names);
        let usage = certificate.extended_key_usage().ok()?;

        Some(Self {
            begins: certificate.validity().not_before.timestamp(),
            expires: certificate.validity().not_after.timestamp(),
            names: names.filter_map(name).collect(),
            lacks_server_auth: usage
                .as_ref()
                .is_some_and(|usage| !usage.value.server_auth && !usage.value.any),
            is_for_clients: usage.is_none_or(|usage| usage.value.client_auth || usage.value.any),
            subject,
            issuer,
            der: BASE64_STANDARD.encode(der),
            following: Vec::new(),
        })
    }

    /// Returns the type of the certificate's public key, if that is RSA or ECDSA.
    pub(crate) fn key_algorithm(&self) -> Option<KeyAlgorithm> {
        let der = self.to_der();
        let (_, certificate) = parse_x509_certificate(&der).ok()?;
        match certificate.public_key().parsed().ok()? {
            PublicKey::RSA(_) => Some(KeyAlgorithm::Rsa),
            PublicKey::EC(_) => Some(KeyAlgorithm::Ecdsa),
            _ => None,
        }
    }

    /// Whether both certificates are known to have the same public key.
    pub(crate) fn has_key_of(&self, other: &Self) -> bool {
        self.public_key().is_some_and(|own| other.public_key() == Some(own))
    }

    /// Whether both are certificates of one CA. A CA that is renewed keeps its subject and its key.
    pub(crate) fn is_same_ca(&self, other: &Self) -> bool {
        if self.subject.name != other.subject.name {
            return false;
        }
        // Earlier releases have recorded only the id of the key.
        if self.der.is_empty() || other.der.is_empty() {
            return !self.subject.is_unlike(&other.subject);
        }
        self.der == other.der || self.has_key_of(other)
    }

    /// Returns the `SubjectPublicKeyInfo`, in DER.
    pub(crate) fn public_key(&self) -> Option<Vec<u8>> {
        let der = self.to_der();
        let (_, certificate) = parse_x509_certificate(&der).ok()?;
        Some(certificate.public_key().raw.to_vec())
    }

    /// Returns this certificate and those that follow it in its file.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Self> {
        [self].into_iter().chain(&self.following)
    }

    /// Returns this certificate, followed by all CAs in `pool` that are above it, or are the same CA signed by another.
    pub(crate) fn with_chain_from<'p>(&self, pool: impl IntoIterator<Item = &'p Self>) -> Self {
        let mut pool: Vec<_> = pool.into_iter().collect();
        let mut own = self.alone();
        loop {
            let is_above = |ca: &&Self| {
                own.all().all(|link| link.der != ca.der || link.subject != ca.subject)
                    && own.all().any(|link| link.is_issued_by(ca) || link.is_same_ca(ca))
            };
            let Some(place) = pool.iter().position(is_above) else { return own };
            own.following.push(pool.remove(place).alone());
        }
    }

    /// Returns this certificate without those that follow it.
    pub(crate) fn alone(&self) -> Self {
        Self { following: Vec::new(), ..self.clone() }
    }

    /// Returns the CAs in this file that are not self-signed, which a server must send with its own certificate.
    pub(crate) fn intermediates(&self) -> impl Iterator<Item = &Self> {
        self.all().filter(|ca| !ca.is_issued_by(ca))
    }

    /// Whether Go lets this certificate sign others. Those of version 1 have no extension that could say so.
    pub(crate) fn is_authority(&self) -> bool {
        let der = self.to_der();
        parse_x509_certificate(&der).is_ok_and(|(_, it)| {
            it.is_ca() || (it.version() == X509Version::V1 && it.subject() == it.issuer())
        })
    }

    /// Whether the certificate has a key usage, and that does not allow signing certificates.
    pub(crate) fn lacks_signing_usage(&self) -> bool {
        let der = self.to_der();
        parse_x509_certificate(&der).is_ok_and(|(_, it)| {
            it.key_usage().ok().flatten().is_some_and(|usage| !usage.value.key_cert_sign())
        })
    }

    pub(crate) fn to_der(&self) -> Vec<u8> {
        BASE64_STANDARD.decode(&self.der).unwrap_or_default()
    }

    /// Returns this certificate as PEM, without those that follow it.
    pub(crate) fn to_pem(&self) -> String {
        let block = pem::Pem::new("CERTIFICATE", self.to_der());
        pem::encode_config(&block, pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF))
    }

    /// Whether Go would accept `ca` as the issuer.
    ///
    /// Go checks the name and the signature, and uses key ids only to order the candidates, because tools compute
    /// different ids for the same key. Here, the ids decide only if the signature cannot be checked.
    pub(crate) fn is_issued_by(&self, ca: &Self) -> bool {
        let ids = self.issuer.key_id.as_ref().zip(ca.subject.key_id.as_ref());
        let ids_fit = ids.is_none_or(|(wanted, present)| wanted == present);
        self.issuer.name == ca.subject.name && self.has_signature_of(ca).unwrap_or(ids_fit)
    }

    /// Returns the CAs in `file` that have signed this certificate, or one of its intermediates.
    pub(super) fn issuers_in<'c>(&'c self, file: &'c Self) -> impl Iterator<Item = &'c Self> {
        file.all().filter(|ca| self.all().any(|link| link.is_issued_by(ca)))
    }

    pub(super) fn is_valid_at(&self, now: i64) -> bool {
        (self.begins..=self.expires).contains(&now)
    }

    /// Whether `ca` signed this certificate. Returns `None` if the algorithm is unsupported, or if an earlier release
    /// recorded the certificates.
    fn has_signature_of(&self, ca: &Self) -> Option<bool> {
        let pair = (self.der.clone(), ca.der.clone());
        SIGNATURES.with_borrow_mut(|checked| match checked.get(&pair) {
            Some(is_signed) => Some(*is_signed),
            None => Some(*checked.entry(pair).or_insert(self.verify_signature(ca)?)),
        })
    }

    fn verify_signature(&self, ca: &Self) -> Option<bool> {
        let (own_der, ca_der) = (self.to_der(), ca.to_der());
        let (_, own) = parse_x509_certificate(&own_der).ok()?;
        let (_, ca) = parse_x509_certificate(&ca_der).ok()?;
        let (key, signed) = (ca.public_key(), own.tbs_certificate.as_ref());

        // ring reports a key of any other size as a wrong signature. The encoding adds a byte to 2048 to 8192 bits.
        if matches!(key.parsed(), Ok(PublicKey::RSA(rsa)) if !(257..=1025).contains(&rsa.modulus.len()))
        {
            return None;
        }

        let has = |der: &[u8], id: &[u8]| der.windows(id.len()).any(|bytes| bytes == id);
        let fitting = ALGORITHMS.all.iter().filter(|algorithm| {
            has(key.raw, &algorithm.public_key_alg_id())
                && has(signed, &algorithm.signature_alg_id())
        });
        let (key, signature) = (&key.subject_public_key.data, &own.signature_value.data);
        fitting.map(|algorithm| algorithm.verify_signature(key, signed, signature).is_ok()).max()
    }

    /// Whether the certificate looks like one that `--peer-auto-tls` generates. No member verifies those
    /// (`SelfCert` in etcd's `transport/listener.go`).
    pub(crate) fn is_automatic(&self) -> bool {
        self.subject.name == "O=etcd" && self.issuer.name == self.subject.name
    }

    /// Whether the certificate is valid for this IP address or host name.
    pub(crate) fn is_for(&self, host: &str) -> bool {
        let host = canonical_host(host);
        let domain = host.split_once('.').filter(|_| !is_address(&host));
        let any = domain.map(|(_, domain)| format!("*.{domain}"));
        let mut names = self.names.iter().map(|name| canonical_host(name));
        names.any(|name| name == host || Some(name) == any)
    }

    /// Whether this IP address was issued as a DNS name, which is a common mistake with openssl.
    pub(crate) fn has_as_dns_name(&self, address: &str) -> bool {
        let der = self.to_der();
        let Ok((_, certificate)) = parse_x509_certificate(&der) else { return false };
        let Ok(Some(names)) = certificate.subject_alternative_name() else { return false };
        is_address(address) && names.value.general_names.contains(&GeneralName::DNSName(address))
    }
}

/// Returns a subject alternative name as text, if it is a DNS name or an IP address.
///
/// An address that was issued as a DNS name is left out, because Go compares an address only with names of type `IP`.
fn name(name: &GeneralName<'_>) -> Option<String> {
    if let GeneralName::DNSName(name) = name {
        return (!is_address(name)).then(|| (*name).to_owned());
    }

    let GeneralName::IPAddress(bytes) = name else { return None };
    let v4 = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
    let address = v4.or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from));
    address.ok().map(|address| address.to_string())
}

fn is_address(host: &str) -> bool {
    canonical_host(host).parse::<IpAddr>().is_ok()
}

#[cfg(test)]
mod tests {
    use support::Pki;

    use super::*;

    #[test]
    fn the_key_makes_the_issuer_and_not_its_id() {
        if !support::has_tool("openssl") {
            return;
        }

        let folder = tempfile::tempdir().unwrap();
        let pki = Pki::new(folder.path());
        let curve = |name| format!("ec -pkeyopt ec_paramgen_curve:{name}");
        for kind in ["rsa:2048", &curve("P-256"), &curve("P-521"), "ed25519", "rsa:1024"] {
            let all = pki.run(&format!(
                "request() {{ openssl req -config /dev/null -nodes \"$@\"; }}
                ca() {{ id=$1; shift; request -x509 -subj /CN=ca -addext subjectKeyIdentifier=$id \"$@\"; }}
                ca 01 -newkey {kind} -keyout first.key -out first.crt
                echo authorityKeyIdentifier=DER:3003800101 >extensions
                request -newkey ed25519 -keyout own.key -subj /CN=m |
                  openssl x509 -req -CA first.crt -CAkey first.key -set_serial 1 -extfile extensions
                cat first.crt
                ca 02 -key first.key
                ca 01 -newkey {kind} -keyout other.key"
            ));
            let own = Certificate::from_pem(&all).unwrap();
            let issuers: Vec<_> = own.following.iter().map(|ca| own.is_issued_by(ca)).collect();
            let is_verified = kind != "rsa:1024";
            assert_eq!(issuers, [true, is_verified, !is_verified], "{kind}");

            let algorithm = own.following[0].key_algorithm();
            assert_eq!(algorithm == Some(KeyAlgorithm::Rsa), kind.starts_with("rsa"), "{kind}");
            assert_eq!(algorithm == Some(KeyAlgorithm::Ecdsa), kind.starts_with("ec"), "{kind}");
        }
    }

    #[test]
    fn an_address_needs_a_name_of_type_ip() {
        if !support::has_tool("openssl") {
            return;
        }

        let folder = tempfile::tempdir().unwrap();
        let pem = Pki::new(folder.path()).run(
            "openssl req -config /dev/null -nodes -x509 -newkey ed25519 -keyout own.key -subj /CN=m \
             -addext 'subjectAltName=DNS:10.0.0.1,IP:10.0.0.2,DNS:*.0.0.3,DNS:*.example.org'",
        );
        let own = Certificate::from_pem(&pem).unwrap();
        let hosts = ["10.0.0.1", "10.0.0.2", "10.0.0.3", "m.example.org"];
        assert_eq!(hosts.map(|host| own.is_for(host)), [false, true, false, true]);
        assert_eq!(hosts.map(|host| own.has_as_dns_name(host)), [true, false, false, false]);
    }
}
