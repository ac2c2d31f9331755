//! Opens connections to members. gRPC and HTTP pages such as `/metrics` share one TLS configuration.

use std::io::Read as _;
use std::sync::Arc;

use etcd_client::{Channel, Client, MemberListResponse};
use flate2::read::GzDecoder;
use http::header::{ACCEPT_ENCODING, CONTENT_ENCODING};
use http::uri::PathAndQuery;
use http::{HeaderMap, Request, Response};
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper_rustls::{DefaultServerNameResolver, HttpsConnector};
use hyper_util::client::legacy::Client as HttpClient;
use hyper_util::rt::TokioExecutor;
use rustls::ClientConfig;
use tokio::time::timeout;
use tonic::Status;
use tonic::body::Body;
use tonic::client::Grpc;
use tonic::transport::{self, Endpoint};
use tonic_prost::ProstCodec;
use tower::util::BoxCloneSyncService;
use tower::{BoxError, ServiceExt as _, service_fn};

use super::connection_settings::Settings;
use super::login::EtcdLogin;
use super::network::Network;
use super::timeouts;
use super::tls::{PemFiles, Tls};
use crate::base::finding::Finding;
use crate::base::url::Url;
use crate::live::debug_log::LoggedOperation;

/// The size limit for an HTTP response, in bytes. A large member's metrics page is about 200 KB.
const PAGE_LIMIT: usize = 8 << 20;

/// How a member should send a page: HTTP's `Accept-Encoding`.
#[derive(Clone, Copy, Debug, strum::AsRefStr)]
#[strum(serialize_all = "lowercase")]
pub(super) enum PageEncoding {
    Identity,
    Gzip,
}

/// Makes connections to any member.
#[derive(Clone, Debug)]
pub(super) struct Connector {
    pub(super) tls: Tls,
    pub(super) network: Network,
    is_https_only: bool,
    pages: HttpClient<HttpsConnector<Network>, NoBody>,
}

type NoBody = Empty<&'static [u8]>;

/// The gRPC connection to one member.
#[derive(Clone)]
pub(super) struct MemberConnection {
    pub(super) client: Client,
    pub(super) login: Option<Arc<EtcdLogin>>,
    /// What `client` sends its calls through.
    channel: Channel,
}

/// etcd's `MemberListRequest`. `etcd_client` has no way to set its one field.
#[derive(prost::Message)]
struct MemberListRequest {
    #[prost(bool, tag = "1")]
    linearizable: bool,
}

impl MemberConnection {
    /// Asks for a member list that has every change committed so far. etcd 3.4 ignores that wish.
    pub(super) async fn linearizable_members(
        self,
    ) -> Result<MemberListResponse, etcd_client::Error> {
        let mut grpc = Grpc::new(self.channel);
        grpc.ready().await.map_err(Status::from_error)?;
        let request = tonic::Request::new(MemberListRequest { linearizable: true });
        let method = PathAndQuery::from_static("/etcdserverpb.Cluster/MemberList");
        let answer = grpc.unary(request, method, ProstCodec::default()).await?;
        Ok(MemberListResponse(answer.into_inner()))
    }
}

impl Connector {
    pub(super) fn new(
        network: Network,
        settings: &Settings,
        files: &PemFiles,
    ) -> Result<Self, Finding> {
        let (tls, is_https_only) = (Tls::new(settings, files)?, settings.is_https_only());
        let pages = https(&network, tls.config(b"http/1.1", None), is_https_only);
        let pages = HttpClient::builder(TokioExecutor::new()).build(pages);
        Ok(Self { tls, network, is_https_only, pages })
    }

    /// Returns a connector that may fetch pages over plain HTTP, for a port that the topology file names with
    /// `http://`. Requests for pages carry no password.
    pub(super) fn with_plain_pages(&self) -> Self {
        let pages = https(&self.network, self.tls.config(b"http/1.1", None), false);
        Self { pages: HttpClient::builder(TokioExecutor::new()).build(pages), ..self.clone() }
    }

    /// Creates the connection to one member. Its calls carry the login's token, and it connects on the first call.
    pub(super) async fn connection(
        &self,
        endpoint: &Url,
        login: Option<Arc<EtcdLogin>>,
    ) -> Result<MemberConnection, etcd_client::Error> {
        let grpc = https(&self.network, self.tls.config(b"h2", Some(endpoint)), self.is_https_only);
        let channel =
            Endpoint::from_shared(endpoint.to_string())?.connect_with_connector_lazy(grpc);
        let (endpoint, signer) = (endpoint.clone(), login.clone());
        let channel = service_fn(move |request| call(channel.clone(), endpoint.clone(), request))
            .map_request(move |request| match &signer {
                Some(login) => login.sign(request),
                None => request,
            })
            .map_err(Into::into);
        let channel = Channel::Custom(BoxCloneSyncService::new(channel));
        let client = Client::from_channel(channel.clone(), None).await?;
        Ok(MemberConnection { client, login, channel })
    }

    /// Fetches an HTTP page that needs no login, such as `/metrics`.
    pub(super) async fn page(
        &self,
        endpoint: &Url,
        path: &str,
        encoding: PageEncoding,
    ) -> Result<String, BoxError> {
        timeout(timeouts::ANSWER, self.read_page(endpoint, path, encoding)).await?
    }

    /// Fetches one response header of a page, without a time limit.
    pub(super) async fn header(&self, url: &Url, path: &str, name: &str) -> Option<String> {
        let page = self.get(url, path, PageEncoding::Identity).await.ok()?;
        Some(page.headers().get(name)?.to_str().ok()?.to_owned())
    }

    /// Fetches a page like [`page`](Self::page), but without a time limit.
    pub(super) async fn read_page(
        &self,
        endpoint: &Url,
        path: &str,
        encoding: PageEncoding,
    ) -> Result<String, BoxError> {
        let page = self.get(endpoint, path, encoding).await?;
        let is_compressed =
            page.headers().get(CONTENT_ENCODING).is_some_and(|encoding| encoding == "gzip");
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

    async fn get(
        &self,
        url: &Url,
        path: &str,
        encoding: PageEncoding,
    ) -> Result<Response<Body>, BoxError> {
        let url = format!("{}{path}", url.as_str().trim_end_matches('/'));
        let mut logged = LoggedOperation::begin(format!("GET {url}"));
        let request = Request::get(url).header(ACCEPT_ENCODING, encoding.as_ref());
        let page = self.pages.request(request.body(Empty::new())?).await;
        let page = page.inspect_err(|error| logged.end(format_args!("{error:?}")))?;
        logged.end(page.status());
        Ok(page.map(Body::new))
    }
}

/// Sends one gRPC call, and logs its status. The status is in the response's headers, or in the trailers after its last
/// message.
async fn call(
    channel: transport::Channel,
    endpoint: Url,
    request: Request<Body>,
) -> Result<Response<Body>, transport::Error> {
    let method = request.uri().path().trim_start_matches("/etcdserverpb.");
    let mut logged = LoggedOperation::begin(format!("gRPC {endpoint} {method}"));
    let response = channel.oneshot(request).await;
    let response = response.inspect_err(|error| logged.end(format_args!("{error:?}")))?;

    let mut log_status = move |headers: &HeaderMap| {
        if let Some(status) = Status::from_header_map(headers) {
            logged.end(format!("{:?} {}", status.code(), status.message()).trim_end());
        }
    };
    log_status(response.headers());

    Ok(response.map(|body| {
        Body::new(body.map_frame(move |frame| {
            if let Some(trailers) = frame.trailers_ref() {
                log_status(trailers);
            }
            frame
        }))
    }))
}

fn https(network: &Network, tls: ClientConfig, is_only: bool) -> HttpsConnector<Network> {
    HttpsConnector::new(
        network.clone(),
        tls,
        is_only,
        Arc::new(DefaultServerNameResolver::default()),
    )
}
