//! TLS that accepts the same certificates as etcdctl. Go accepts some that rustls does not: see [`verifier`],
//! [`p521`] and [`files`]. Names, dates and signatures are verified for all of them.

mod files;
mod rejection;
mod requests;
mod verifier;

use std::sync::Arc;

use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::CertificateDer;
use rustls::sign::SingleCertAndKey;
use rustls::{ClientConfig, RootCertStore};

use super::Settings;
use crate::base::finding::{Code, Finding};
use crate::base::help::StockHint;
use crate::base::p521;
use crate::base::url::Url;
use crate::model::evidence::hosts::Certificate;

pub(crate) use files::PemFiles;
pub(super) use verifier::{HandshakeResult, Handshakes};
use verifier::{RecordingCertVerifier, TrustStore};

/// The CAs that this client trusts, its own certificate, and the certificates that servers have presented.
#[derive(Clone, Debug)]
pub(super) struct Tls {
    config: ClientConfig,
    trust: Arc<TrustStore>,
    /// The client certificate, and the CAs that follow it in its file.
    pub(super) own: Vec<Certificate>,
    pub(super) handshakes: Arc<Handshakes>,
}

impl Tls {
    pub(super) fn new(settings: &Settings, files: &PemFiles) -> Result<Self, Finding> {
        let trust = Arc::new(trust(settings, files)?);
        let provider = CryptoProvider {
            signature_verification_algorithms: *p521::ALGORITHMS,
            ..p521::provider()
        };
        let config = ClientConfig::builder_with_provider(Arc::new(provider))
            .with_safe_default_protocol_versions()
            .map_err(|error| {
                Code::UnusableCertificateOrKey.error(format!("TLS is not available: {error}"))
            })?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(RecordingCertVerifier::new(&trust, None)));

        let (config, own) = match (&settings.cert_file, &settings.key_file) {
            (None, None) => (config.with_no_client_auth(), Vec::new()),
            (Some(certificate), Some(key)) => {
                let identity = files.identity(certificate, key)?;
                let own = parsed(&identity.cert);
                (config.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity))), own)
            }
            (one, _) => {
                let missing = if one.is_some() { "key" } else { "certificate" };
                return Err(Code::IncompleteKeyPair
                    .error(format!("the client {missing} is missing"))
                    .help(StockHint::NameKeyPair));
            }
        };

        Ok(Self { config, trust, own, handshakes: Arc::default() })
    }

    /// The configuration for connections that speak `protocol`. The server's certificate is recorded under
    /// `url`.
    pub(super) fn config(&self, protocol: &[u8], url: Option<&Url>) -> ClientConfig {
        let mut config = self.trusting(&self.trust, url);
        config.alpn_protocols = vec![protocol.to_vec()];
        config
    }

    /// The configuration for a handshake that only fetches a certificate. It trusts no CA, so the handshake
    /// ends after the server's certificate, and the client certificate is never sent.
    pub(super) fn for_fetching(&self, url: &Url) -> ClientConfig {
        let nobody = TrustStore { roots: RootCertStore::empty(), named: Vec::new() };
        let mut config = self.trusting(&Arc::new(nobody), Some(url));
        config.resumption = Resumption::disabled();
        config
    }

    /// The certificates in the CA file.
    pub(super) fn authorities(&self) -> Vec<Certificate> {
        parsed(&self.trust.named)
    }

    fn trusting(&self, trust: &Arc<TrustStore>, url: Option<&Url>) -> ClientConfig {
        let mut config = self.config.clone();
        if let Some(url) = url {
            let own = config.client_auth_cert_resolver;
            config.client_auth_cert_resolver = self.handshakes.requests.recording(own, url);
        }
        let log = url.map(|url| (url.clone(), Arc::clone(&self.handshakes)));
        config
            .dangerous()
            .set_certificate_verifier(Arc::new(RecordingCertVerifier::new(trust, log)));
        config
    }
}

pub(super) fn parsed(chain: &[CertificateDer<'_>]) -> Vec<Certificate> {
    chain.iter().filter_map(|der| Certificate::from_der(der)).collect()
}

/// Loads the trusted CAs from the CA file, or else from the system.
fn trust(settings: &Settings, files: &PemFiles) -> Result<TrustStore, Finding> {
    let (mut roots, mut named) = (RootCertStore::empty(), Vec::new());
    match &settings.ca_file {
        Some(file) => {
            named = files.certificates_in(file)?;
            roots.add_parsable_certificates(named.iter().cloned());
        }
        // Load the system's CAs only if needed: that takes longer than a whole observation.
        None if settings.urls().any(Url::is_https) => {
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        }
        None => {}
    }
    Ok(TrustStore { roots, named })
}
