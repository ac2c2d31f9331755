//! Issues a member's certificate.
//!
//! rcgen encodes it. It cannot repeat every name and key that other tools write, and Go compares names byte for byte. So
//! the issuer, the subject and the key are then taken from their sources as they are, and the CA's key signs the result.

use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rcgen::{
    CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyIdMethod, KeyPair, KeyUsagePurpose, SerialNumber,
};
use rustls::SignatureScheme;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{AlgorithmIdentifier, SubjectPublicKeyInfoDer, alg_id};
use rustls::sign::SigningKey;
use sha2::{Digest as _, Sha256};
use x509_parser::extensions::ParsedExtension;
use x509_parser::parse_x509_certificate;

use crate::evidence::hosts::{
    Certificate, CertificateSubject, CertifiedKey, Clocks, NewCertificate,
};
use crate::plan::start_settings::tls_defaults::MEMBER_MARKER;

/// How long before its issue a certificate is valid, for clients whose clocks lag.
const BACKDATING: Duration = Duration::from_secs(3600);

/// The signature for each kind of CA key, and how a certificate names it.
const SIGNATURES: [(SignatureScheme, AlgorithmIdentifier); 5] = [
    (SignatureScheme::RSA_PKCS1_SHA256, alg_id::RSA_PKCS1_SHA256),
    (SignatureScheme::ECDSA_NISTP256_SHA256, alg_id::ECDSA_SHA256),
    (SignatureScheme::ECDSA_NISTP384_SHA384, alg_id::ECDSA_SHA384),
    (SignatureScheme::ECDSA_NISTP521_SHA512, alg_id::ECDSA_SHA512),
    (SignatureScheme::ED25519, alg_id::ED25519),
];

/// A CA with its key.
#[derive(Clone)]
pub(crate) struct Signer {
    certificate: Certificate,
    key: Arc<dyn SigningKey>,
    lifetime: Duration,
}

/// The fields of a certificate that are copied, in DER.
struct CopiedFields {
    subject: Vec<u8>,
    public_key: Vec<u8>,
    key_id: Option<Vec<u8>>,
}

type AnyError = Box<dyn std::error::Error + Send + Sync>;

/// Returns a public key as PEM, for a certificate that is only issued as a trial.
pub(crate) fn stand_in_key() -> Result<String, AnyError> {
    Ok(KeyPair::generate()?.public_key_pem())
}

impl Signer {
    /// Returns `None` unless the key is that of the certificate.
    pub(super) fn new(
        certificate: Certificate,
        key: Arc<dyn SigningKey>,
        lifetime: Duration,
    ) -> Option<Self> {
        let is_its_key = *key.public_key()? == CopiedFields::of(&certificate.der).ok()?.public_key;
        is_its_key.then_some(Self { certificate, key, lifetime })
    }

    /// Returns the certificate, followed by the intermediate CAs. `new_key` is its public key as PEM, unless the old one
    /// is kept.
    pub(crate) fn issue(
        &self,
        new: &NewCertificate,
        new_key: Option<&str>,
        clocks: Clocks,
    ) -> Result<Certificate, AnyError> {
        let public_key = match &new.key {
            CertifiedKey::Kept(old) => CopiedFields::of(old)?.public_key,
            CertifiedKey::NewEcdsa | CertifiedKey::NewRsa => {
                let pem = new_key.unwrap_or_default().as_bytes();
                let key = SubjectPublicKeyInfoDer::from_pem_slice(pem);
                key.map_err(|_| "the new key is unreadable")?.to_vec()
            }
        };
        let ca = CopiedFields::of(&self.certificate.der)?;
        let draft = self.draft(new, &public_key, ca.key_id, clocks)?;

        let [version, serial, _, _, validity, common_name, _, extensions] =
            &fields_of(draft.der())?[..]
        else {
            return Err("rcgen has written other fields than expected".into());
        };
        let subject = match &new.subject {
            CertificateSubject::CommonName(_) => common_name.clone(),
            CertificateSubject::Copied { from, .. } => CopiedFields::of(from)?.subject,
        };
        let scheme = |(scheme, id): (_, AlgorithmIdentifier)| {
            Some((self.key.choose_scheme(&[scheme])?, sequence(&[&id])))
        };
        let (key, algorithm) = SIGNATURES
            .into_iter()
            .find_map(scheme)
            .ok_or("the CA's key cannot sign certificates")?;

        let signed = sequence(&[
            version,
            serial,
            &algorithm,
            &ca.subject,
            validity,
            &subject,
            &public_key,
            extensions,
        ]);
        let signature = key.sign(&signed)?;
        let signature =
            yasna::construct_der(|der| der.write_bitvec_bytes(&signature, signature.len() * 8));
        let own = Certificate::from_der(&sequence(&[&signed, &algorithm, &signature]))
            .ok_or("the result is unreadable")?;
        let own = Certificate { following: new.chain(&self.certificate), ..own };
        let chain = self.certificate.with_chain_from(&self.certificate.following);
        let names = || new.names.iter().map(String::as_str);
        let forbidden = chain.all().find_map(|ca| ca.forbidden_name(names()));
        match forbidden {
            Some(name) => Err(format!("the CA's name constraints do not allow `{name}`").into()),
            None => Ok(own),
        }
    }

    /// Encodes the certificate with a stand-in for both keys.
    fn draft(
        &self,
        new: &NewCertificate,
        public_key: &[u8],
        ca_key_id: Option<Vec<u8>>,
        clocks: Clocks,
    ) -> Result<rcgen::Certificate, AnyError> {
        let mut serial = [0; 16];
        getrandom::fill(&mut serial)?;
        let [earliest, now] = [clocks.earliest, clocks.median].map(|time| {
            rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(time.unsigned_abs())
        });
        let usages = [
            (new.is_for_servers, ExtendedKeyUsagePurpose::ServerAuth),
            (new.is_for_clients, ExtendedKeyUsagePurpose::ClientAuth),
        ];

        // etcd may look up a peer's names in this order, and the marker has no address.
        let mut names = Vec::from_iter(new.names.clone());
        names.sort_by_key(|name| name == MEMBER_MARKER);
        let mut own = CertificateParams::new(names)?;
        own.distinguished_name = DistinguishedName::new();
        if let CertificateSubject::CommonName(name) = &new.subject {
            own.distinguished_name.push(DnType::CommonName, name);
        } else if !new.subject.name().is_empty() {
            // Without a subject, rcgen marks the names as critical.
            own.distinguished_name.push(DnType::CommonName, "copied");
        }
        own.serial_number = Some(SerialNumber::from_slice(&serial));
        (own.not_before, own.not_after) = (earliest - BACKDATING, now + self.lifetime);
        own.is_ca = IsCa::ExplicitNoCa;
        own.key_usages = vec![KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::KeyEncipherment];
        own.extended_key_usages =
            usages.into_iter().filter_map(|(has, usage)| has.then_some(usage)).collect();
        own.key_identifier_method =
            KeyIdMethod::PreSpecified(Sha256::digest(public_key).into_iter().take(20).collect());
        own.use_authority_key_identifier_extension = ca_key_id.is_some();

        let mut ca = CertificateParams::default();
        ca.key_identifier_method = KeyIdMethod::PreSpecified(ca_key_id.unwrap_or_default());
        let stand_in = KeyPair::generate()?;
        Ok(own.signed_by(&stand_in, &Issuer::from_params(&ca, &stand_in))?)
    }
}

impl CopiedFields {
    /// Reads them from a certificate in Base64.
    fn of(certificate: &str) -> Result<Self, AnyError> {
        let der = BASE64_STANDARD.decode(certificate)?;
        let (_, certificate) = parse_x509_certificate(&der)?;
        let key_id = certificate.extensions().iter().find_map(|extension| {
            let ParsedExtension::SubjectKeyIdentifier(id) = extension.parsed_extension() else {
                return None;
            };
            Some(id.0.to_vec())
        });
        Ok(Self {
            subject: certificate.subject().as_raw().to_vec(),
            public_key: certificate.public_key().raw.to_vec(),
            key_id,
        })
    }
}

/// Returns the fields of the part of a certificate that is signed.
fn fields_of(certificate: &[u8]) -> Result<Vec<Vec<u8>>, AnyError> {
    #[expect(
        clippy::redundant_closure_for_method_calls,
        reason = "the method is not generic enough over its lifetimes"
    )]
    let parts =
        |der: &[u8]| yasna::parse_der(der, |all| all.collect_sequence_of(|part| part.read_der()));
    let signed = parts(certificate).ok().and_then(|parts| parts.into_iter().next());
    Ok(signed.and_then(|signed| parts(&signed).ok()).ok_or("rcgen has written no certificate")?)
}

fn sequence(parts: &[&[u8]]) -> Vec<u8> {
    yasna::construct_der(|der| der.write_sequence(|all| all.next().write_der(&parts.concat())))
}
