//! Verifies a server's certificate, and records it for the warnings about its validity period.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use tokio::time::Instant;
use x509_parser::parse_x509_certificate;
use x509_parser::time::ASN1Time;

use crate::base::p521::ALGORITHMS;
use crate::base::url::Url;
use crate::live::etcd::tls::requests::CertificateRequests;

/// The CAs whose certificates are accepted.
#[derive(Debug)]
pub(super) struct TrustStore {
    pub(super) roots: RootCertStore,
    /// The certificates in the CA file.
    pub(super) named: Vec<CertificateDer<'static>>,
}

/// The last handshake with each URL.
#[derive(Debug, Default)]
pub(in crate::live::etcd) struct Handshakes {
    shown: Mutex<BTreeMap<Url, (Instant, HandshakeResult)>>,
    pub(in crate::live::etcd) requests: CertificateRequests,
}

/// What a server has sent in a handshake.
#[derive(Clone, Debug)]
pub(in crate::live::etcd) enum HandshakeResult {
    /// The server's certificate, followed by its CAs. They are recorded even if they were rejected.
    Chain(Vec<CertificateDer<'static>>),
    /// The alert that a Go server sends if it cannot load its certificate and key.
    InternalError,
}

#[derive(Debug)]
pub(super) struct RecordingCertVerifier {
    trust: Arc<TrustStore>,
    log: Option<(Url, Arc<Handshakes>)>,
}

impl Handshakes {
    pub(in crate::live::etcd) fn insert(&self, url: &Url, shown: HandshakeResult) {
        self.all().insert(url.clone(), (Instant::now(), shown));
    }

    pub(in crate::live::etcd) fn get(&self, url: &Url) -> Option<HandshakeResult> {
        self.all().get(url).map(|(_, shown)| shown.clone())
    }

    pub(in crate::live::etcd) fn remove(&self, url: &Url) {
        self.all().remove(url);
    }

    pub(in crate::live::etcd) fn keep_younger_than(&self, age: Duration) {
        self.all().retain(|_, (at, _)| at.elapsed() < age);
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<Url, (Instant, HandshakeResult)>> {
        self.shown.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl RecordingCertVerifier {
    pub(super) fn new(trust: &Arc<TrustStore>, log: Option<(Url, Arc<Handshakes>)>) -> Self {
        Self { trust: Arc::clone(trust), log }
    }
}

impl ServerCertVerifier for RecordingCertVerifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        issuers: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if let Some((url, handshakes)) = &self.log {
            let chain = [own].into_iter().chain(issuers).map(|der| der.clone().into_owned());
            handshakes.insert(url, HandshakeResult::Chain(chain.collect()));
        }

        let (parsed, TrustStore { roots, named }) =
            (ParsedCertificate::try_from(own)?, &*self.trust);
        if named.iter().any(|ca| ca.as_ref() == own.as_ref()) {
            verify_without_issuer(own, now)?;
        } else {
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                roots,
                issuers,
                now,
                ALGORITHMS.all,
            )?;
        }

        verify_server_name(&parsed, name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &ALGORITHMS)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &ALGORITHMS)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        ALGORITHMS.supported_schemes()
    }
}

/// Verifies a certificate that is itself in the CA file, byte for byte. It needs no issuer: Go's
/// `Certificate.Verify` has the same rule. webpki would reject the usual self-signed certificate, from
/// `openssl req -x509`, because it is marked as a CA.
fn verify_without_issuer(der: &[u8], now: UnixTime) -> Result<(), CertificateError> {
    let (_, certificate) = parse_x509_certificate(der).or(Err(CertificateError::BadEncoding))?;
    let time = |time: ASN1Time| {
        let seconds = time.timestamp().try_into().unwrap_or_default();
        UnixTime::since_unix_epoch(Duration::from_secs(seconds))
    };
    let validity = certificate.validity();
    let (not_before, not_after) = (time(validity.not_before), time(validity.not_after));
    let usage = certificate.extended_key_usage().or(Err(CertificateError::BadEncoding))?;

    if now < not_before {
        Err(CertificateError::NotValidYetContext { time: now, not_before })
    } else if now > not_after {
        Err(CertificateError::ExpiredContext { time: now, not_after })
    } else if usage.is_some_and(|usage| !usage.value.server_auth && !usage.value.any) {
        Err(CertificateError::InvalidPurpose)
    } else {
        Ok(())
    }
}
