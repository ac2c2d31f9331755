//! Records from which CAs a server asks for a client certificate. etcd names every CA that it has loaded.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use rustls::SignatureScheme;
use rustls::client::ResolvesClientCert;
use rustls::sign::CertifiedKey;
use x509_parser::prelude::FromDer as _;
use x509_parser::x509::X509Name;

use crate::base::url::Url;

/// The subjects of the CAs that each URL has named in its last request.
#[derive(Clone, Debug, Default)]
pub(in crate::live::etcd) struct CertificateRequests(Arc<Mutex<BTreeMap<Url, Vec<String>>>>);

#[derive(Debug)]
struct RecordingResolver {
    own: Arc<dyn ResolvesClientCert>,
    url: Url,
    requests: CertificateRequests,
}

impl CertificateRequests {
    /// Returns `None` if the URL asks for no certificate, or accepts the CAs of its operating system.
    pub(in crate::live::etcd) fn of(&self, url: &Url) -> Option<Vec<String>> {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.get(url).filter(|subjects| !subjects.is_empty()).cloned()
    }

    /// Returns a resolver that answers as `own` does, and records each request under `url`.
    pub(super) fn recording(
        &self,
        own: Arc<dyn ResolvesClientCert>,
        url: &Url,
    ) -> Arc<dyn ResolvesClientCert> {
        Arc::new(RecordingResolver { own, url: url.clone(), requests: self.clone() })
    }
}

impl ResolvesClientCert for RecordingResolver {
    fn resolve(
        &self,
        subjects: &[&[u8]],
        schemes: &[SignatureScheme],
    ) -> Option<Arc<CertifiedKey>> {
        let names =
            subjects.iter().filter_map(|der| Some(X509Name::from_der(der).ok()?.1.to_string()));
        self.requests
            .0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(self.url.clone(), names.collect());
        self.own.resolve(subjects, schemes)
    }

    fn has_certs(&self) -> bool {
        self.own.has_certs()
    }
}
