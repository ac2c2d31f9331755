//! Issues the certificates of members, applications and new CAs.
//!
//! rcgen encodes it. It cannot repeat every name and key that other tools write, and Go compares names byte for byte.
//! So the issuer, the subject and the key are then taken from their sources as they are, and the CA's key signs the
//! result.

use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, PublicKeyData as _, SerialNumber,
};
use rustls::SignatureScheme;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{AlgorithmIdentifier, SubjectPublicKeyInfoDer, alg_id};
use rustls::sign::SigningKey;
use sha2::{Digest as _, Sha256};
use x509_parser::extensions::ParsedExtension;
use x509_parser::parse_x509_certificate;

use crate::base::text::sha256;
use crate::model::access::chain::{KeyPurpose, Trust};
use crate::model::evidence::hosts::{
    Certificate, CertificateSubject, CertifiedKey, Clocks, NewCertificate,
};
use crate::plan::start_settings::tls_defaults::MEMBER_MARKER;

/// How many seconds before its issue a member's certificate is valid, for clients whose clocks lag.
const BACKDATING: i64 = 3600;

/// The same for a certificate that is issued without a look at the hosts' clocks.
const BLIND_BACKDATING: i64 = 24 * 3600;

const CA_LIFETIME: i64 = 3650 * 24 * 3600;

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

/// Whom a client certificate is for.
pub(crate) struct Application {
    pub name: String,
    /// The common name. etcd takes it for a user, and its HTTP gateway rejects a certificate that has one.
    pub user: Option<String>,
    /// The name that the client port demands, if any.
    pub host_name: Option<String>,
    pub lifetime: Duration,
}

/// A new CA, as PEM.
pub(crate) struct NewAuthority {
    pub certificate: String,
    pub key: String,
    /// A few hex digits that tell it from any other.
    pub id: String,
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

    /// Returns the certificate, followed by the intermediate CAs. `new_key` is its public key as PEM, unless the old
    /// one is kept.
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
        // etcd may look up a peer's names in this order, and the marker has no address.
        let mut names = Vec::from_iter(new.names.clone());
        names.sort_by_key(|name| name == MEMBER_MARKER);
        let mut fields = blank(
            names,
            clocks.earliest - BACKDATING,
            clocks.median.saturating_add_unsigned(self.lifetime.as_secs()),
        )?;
        let copied_subject = match &new.subject {
            CertificateSubject::CommonName(name) => {
                fields.distinguished_name.push(DnType::CommonName, name);
                None
            }
            CertificateSubject::Copied { name, from } => {
                // Without a subject, rcgen marks the names as critical.
                if !name.is_empty() {
                    fields.distinguished_name.push(DnType::CommonName, "copied");
                }
                Some(CopiedFields::of(from)?.subject)
            }
        };

        let usages = [
            (new.is_for_servers, ExtendedKeyUsagePurpose::ServerAuth),
            (new.is_for_clients, ExtendedKeyUsagePurpose::ClientAuth),
        ];
        fields.extended_key_usages =
            usages.into_iter().filter_map(|(has, usage)| has.then_some(usage)).collect();
        let own = self.sign(fields, copied_subject.as_ref(), &public_key)?;
        Ok(Certificate { following: new.chain(&self.certificate), ..own })
    }

    /// Returns a client certificate for this public key, followed by the intermediate CAs.
    pub(crate) fn issue_to(
        &self,
        application: &Application,
        public_key: &[u8],
        now: i64,
    ) -> Result<Certificate, AnyError> {
        let Application { name, user, host_name, lifetime } = application;
        let expires = now.saturating_add_unsigned(lifetime.as_secs());
        let mut fields = blank(Vec::from_iter(host_name.clone()), now - BLIND_BACKDATING, expires)?;
        fields.distinguished_name.push(DnType::OrganizationalUnitName, name);
        if let Some(user) = user {
            fields.distinguished_name.push(DnType::CommonName, user);
        }
        fields.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];

        let chain = self.certificate.with_chain_from(&self.certificate.following);
        let following = chain.intermediates().map(Certificate::alone).collect();
        let own = Certificate { following, ..self.sign(fields, None, public_key)? };
        let trust = Trust { cas: vec![&self.certificate], now: Some(now) };
        trust
            .verify(&own, KeyPurpose::Client)
            .map_err(|fault| format!("etcd would reject it: {fault}"))?;
        Ok(own)
    }

    /// Completes the `fields` of a certificate that is no CA, and signs it. `copied_subject` replaces their subject.
    fn sign(
        &self,
        mut fields: CertificateParams,
        copied_subject: Option<&Vec<u8>>,
        public_key: &[u8],
    ) -> Result<Certificate, AnyError> {
        let ca = CopiedFields::of(&self.certificate.der)?;
        if ca.public_key == public_key {
            return Err("its key is that of the CA".into());
        }
        fields.is_ca = IsCa::ExplicitNoCa;
        fields.key_usages =
            vec![KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::KeyEncipherment];
        fields.key_identifier_method =
            KeyIdMethod::PreSpecified(Sha256::digest(public_key).into_iter().take(20).collect());
        fields.use_authority_key_identifier_extension = ca.key_id.is_some();

        let mut of_ca = CertificateParams::default();
        of_ca.key_identifier_method = KeyIdMethod::PreSpecified(ca.key_id.unwrap_or_default());
        let stand_in = KeyPair::generate()?;
        let draft = fields.signed_by(&stand_in, &Issuer::from_params(&of_ca, &stand_in))?;
        let [version, serial, _, _, validity, subject, _, extensions] =
            &fields_of(draft.der())?[..]
        else {
            return Err("rcgen has written other fields than expected".into());
        };

        let scheme = |(scheme, id): (_, AlgorithmIdentifier)| {
            Some((self.key.choose_scheme(&[scheme])?, sequence(&[&id])))
        };
        let (key, algorithm) = SIGNATURES
            .into_iter()
            .find_map(scheme)
            .ok_or("the CA's key cannot sign certificates")?;
        let subject = copied_subject.unwrap_or(subject);
        let signed = sequence(&[
            version,
            serial,
            &algorithm,
            &ca.subject,
            validity,
            subject,
            public_key,
            extensions,
        ]);
        let signature = key.sign(&signed)?;
        let signature =
            yasna::construct_der(|der| der.write_bitvec_bytes(&signature, signature.len() * 8));
        let own = Certificate::from_der(&sequence(&[&signed, &algorithm, &signature]))
            .ok_or("the result is unreadable")?;

        let chain = self.certificate.with_chain_from(&self.certificate.following);
        let forbidden =
            chain.all().find_map(|ca| ca.forbidden_name(own.names.iter().map(String::as_str)));
        match forbidden {
            Some(name) => Err(format!("the CA's name constraints do not allow `{name}`").into()),
            None => Ok(own),
        }
    }
}

/// A new CA for the cluster with this name.
pub(crate) fn new_authority(cluster: &str, now: i64) -> Result<NewAuthority, AnyError> {
    let key = KeyPair::generate()?;
    let id: String = sha256(&key.subject_public_key_info()).chars().take(8).collect();
    let mut fields = blank(Vec::new(), now - BLIND_BACKDATING, now + CA_LIFETIME)?;
    // Plans name a CA by its subject, so its successor needs another.
    fields.distinguished_name.push(DnType::CommonName, format!("{cluster}-ca-{id}"));
    fields.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    // Python rejects a CA without a key usage.
    fields.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(NewAuthority { certificate: fields.self_signed(&key)?.pem(), key: key.serialize_pem(), id })
}

/// Returns a new private key as PEM, and its public key.
pub(crate) fn new_key() -> Result<(String, Vec<u8>), AnyError> {
    let key = KeyPair::generate()?;
    Ok((key.serialize_pem(), key.subject_public_key_info()))
}

/// Returns the fields of a certificate without a subject, which is valid between these seconds since 1970.
fn blank(names: Vec<String>, begins: i64, expires: i64) -> Result<CertificateParams, AnyError> {
    let time = |seconds: i64| {
        rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(seconds.unsigned_abs())
    };
    let mut serial = [0; 16];
    getrandom::fill(&mut serial)?;

    let mut fields = CertificateParams::new(names)?;
    fields.distinguished_name = DistinguishedName::new();
    fields.serial_number = Some(SerialNumber::from_slice(&serial));
    (fields.not_before, fields.not_after) = (time(begins), time(expires));
    Ok(fields)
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
