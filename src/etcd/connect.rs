//! Connections: one TLS configuration for gRPC and for pages like `/metrics`.

use std::fmt;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use etcd_client::{Channel, Client};
use flate2::read::GzDecoder;
use http::Request;
use http::header::{ACCEPT_ENCODING, CONTENT_ENCODING};
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper_rustls::{DefaultServerNameResolver, HttpsConnector};
use hyper_util::client::legacy::{Client as HttpClient, connect::HttpConnector};
use hyper_util::rt::TokioExecutor;
use rustls::crypto::ring;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};
use tokio::time::timeout;
use tonic::transport::Endpoint;
use tower::util::BoxCloneSyncService;
use tower::{BoxError, ServiceExt as _};

use super::call;
use super::login::Login;
use super::look::LIMIT;
use crate::finding::Finding;
use crate::member::ClusterId;
use crate::observation::Observation;
use crate::url::{Scheme, Url, Urls};

/// The size limit for a page. A large member's page is about 200 KB.
const PAGE_LIMIT: usize = 8 << 20;

/// How to connect to a cluster. Paths are already resolved.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// Client URLs of some members of the target cluster. The other members are discovered.
    pub endpoints: Urls,
    /// More client URLs where members may run. They are queried too, but need not answer.
    pub members: Urls,
    /// The id of the target cluster, if known.
    pub cluster: Option<ClusterId>,
    /// The cluster that lost its quorum. It supplies the member list if the surviving members cannot.
    pub lost: Observation,
    /// Whether any configured endpoint uses `https`, even one that a flag or other source overrides.
    pub gave_https: bool,
    /// The CAs that sign the members' certificates. `None`: the system's trust store.
    pub ca_file: Option<PathBuf>,
    /// The client certificate.
    pub cert_file: Option<PathBuf>,
    /// Its key.
    pub key_file: Option<PathBuf>,
    /// The etcd user to log in as.
    pub user: Option<String>,
    /// The user's password.
    pub password: Option<Password>,
}

impl Settings {
    /// Whether plain `http` is forbidden, whatever URLs the members advertise. With a user, any TLS setting
    /// forbids it, to protect the password. Without one, it is forbidden if all configured URLs are `https`.
    pub fn is_https_only(&self) -> bool {
        let mut endpoints = self.endpoints.iter();
        let has_tls = self.gave_https || self.ca_file.is_some() || self.cert_file.is_some();
        match self.user {
            Some(_) => has_tls || endpoints.any(is_https),
            None => endpoints.chain(&self.members).all(is_https),
        }
    }
}

/// A password. It is never shown.
#[derive(Clone)]
pub struct Password(pub String);

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("<secret>")
    }
}

/// How a member should send a page: HTTP's `Accept-Encoding`.
#[derive(Clone, Copy, Debug, strum::AsRefStr)]
#[strum(serialize_all = "lowercase")]
pub(super) enum Encoding {
    Identity,
    Gzip,
}

/// Makes connections to any member.
#[derive(Clone, Debug)]
pub(super) struct Connector {
    grpc: HttpsConnector<HttpConnector>,
    pages: HttpClient<HttpsConnector<HttpConnector>, NoBody>,
}

type NoBody = Empty<&'static [u8]>;

impl Connector {
    pub(super) fn new(settings: &Settings) -> Result<Self, Finding> {
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        // Without this timeout the kernel retransmits a request for minutes, until the network recovers. A
        // membership change could then take effect long after another apply has started.
        tcp.set_tcp_user_timeout(Some(call::LIMIT));
        let tls = tls(settings)?;
        let speaking = |protocol: &[u8]| {
            let mut tls = tls.clone();
            tls.alpn_protocols = vec![protocol.to_vec()];
            let names = Arc::new(DefaultServerNameResolver::default());
            HttpsConnector::new(tcp.clone(), tls, settings.is_https_only(), names)
        };
        let pages = HttpClient::builder(TokioExecutor::new()).build(speaking(b"http/1.1"));
        Ok(Self { grpc: speaking(b"h2"), pages })
    }

    /// A client pinned to one member. Its calls carry the login's token. It connects on the first call.
    pub(super) async fn client(
        &self,
        endpoint: &Url,
        login: Option<Arc<Login>>,
    ) -> Result<Client, etcd_client::Error> {
        let channel = Endpoint::from_shared(endpoint.to_string())?
            .connect_with_connector_lazy(self.grpc.clone())
            .map_request(move |request| match &login {
                Some(login) => login.sign(request),
                None => request,
            })
            .map_err(Into::into);
        Client::from_channel(Channel::Custom(BoxCloneSyncService::new(channel)), None).await
    }

    /// Fetches an HTTP page that needs no login, such as `/metrics`.
    pub(super) async fn page(
        &self,
        endpoint: &Url,
        path: &str,
        encoding: Encoding,
    ) -> Result<String, BoxError> {
        timeout(LIMIT, self.read_page(endpoint, path, encoding)).await?
    }

    /// A header of a page.
    pub(super) async fn header(&self, url: &Url, path: &str, name: &str) -> Option<String> {
        let request = Request::get(format!("{}{path}", url.as_str().trim_end_matches('/')));
        let page = timeout(LIMIT, self.pages.request(request.body(Empty::new()).ok()?))
            .await
            .ok()?
            .ok()?;
        Some(page.headers().get(name)?.to_str().ok()?.to_owned())
    }

    /// [`page`](Self::page), without its time limit.
    pub(super) async fn read_page(
        &self,
        endpoint: &Url,
        path: &str,
        encoding: Encoding,
    ) -> Result<String, BoxError> {
        let url = format!("{}{path}", endpoint.as_str().trim_end_matches('/'));
        let request = Request::get(url).header(ACCEPT_ENCODING, encoding.as_ref());
        let page = self.pages.request(request.body(Empty::new())?).await?;
        let is_compressed = page.headers().get(CONTENT_ENCODING).is_some_and(|it| it == "gzip");
        let sent = Limited::new(page.into_body(), PAGE_LIMIT).collect().await?.to_bytes();
        let mut text = Vec::new();
        if is_compressed {
            GzDecoder::new(&*sent).take(PAGE_LIMIT.try_into()?).read_to_end(&mut text)?;
        } else {
            text = sent.into();
        }
        // etcd's pages are all text. For any other server, it only matters that it answered.
        Ok(String::from_utf8(text).unwrap_or_default())
    }
}

pub(super) fn is_https(url: &Url) -> bool {
    url.scheme() == Some(Scheme::Https)
}

fn tls(settings: &Settings) -> Result<ClientConfig, Finding> {
    let mut roots = RootCertStore::empty();
    match &settings.ca_file {
        Some(file) => drop(roots.add_parsable_certificates(certificates(file)?)),
        // Load the system's CAs only if needed: that takes longer than a whole look.
        None if settings.endpoints.iter().chain(&settings.members).any(is_https) => {
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        }
        None => {}
    }
    let config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()
        .map_err(|error| Finding::error("E0450", format!("TLS is not available: {error}")))?
        .with_root_certificates(roots);
    let (certificate, key) = match (&settings.cert_file, &settings.key_file) {
        (Some(certificate), Some(key)) => (certificate, key),
        (None, None) => return Ok(config.with_no_client_auth()),
        (one, _) => {
            let missing = if one.is_some() { "key" } else { "certificate" };
            return Err(Finding::error("E0455", format!("the client {missing} is missing"))
                .help("name both: `--cert` and `--key`, or `connect.certFile` and `keyFile`"));
        }
    };
    let secret = PrivateKeyDer::from_pem_file(key).map_err(|error| unusable(key, &error))?;
    config.with_client_auth_cert(certificates(certificate)?, secret).map_err(|error| {
        let files = format!("`{}` and `{}`", certificate.display(), key.display());
        Finding::error("E0452", format!("cannot use {files} together: {error}"))
            .help("name the certificate and the key that belong together")
            .help("if they are on the curve P-521: issue others, on P-256 or P-384")
    })
}

fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, Finding> {
    let read = CertificateDer::pem_file_iter(file).and_then(Iterator::collect);
    let read: Vec<_> = read.map_err(|error| unusable(file, &error))?;
    if read.is_empty() { Err(unusable(file, &"it has no certificate")) } else { Ok(read) }
}

fn unusable(file: &Path, error: &dyn fmt::Display) -> Finding {
    let finding = Finding::error("E0450", format!("cannot use `{}`: {error}", file.display()))
        .help("name a readable file in PEM format: `-----BEGIN ...`");
    if file.exists() {
        return finding;
    }
    finding
        .help("if a topology file names it: the path is relative to that file")
        .help("if it belongs to a saved plan: apply that in the folder where it was made")
}
