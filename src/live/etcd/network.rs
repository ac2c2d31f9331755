//! How bytes get to a member's port: directly, or through a tunnel. Every connection to etcd is opened here.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fmt;
use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use http::Uri;
use hyper_util::client::legacy::connect::{Connected, Connection, HttpConnector};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;
use tower::{BoxError, Service, ServiceExt as _};

use super::timeouts::{self, CONNECT};
use crate::base::finding::{Code, Finding};
use crate::base::url::Url;

/// The prefix of hyper's error message for a failed connection attempt.
pub(super) const CONNECT_ERROR: &str = "tcp connect error";

pub(crate) trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for T {}

/// Carries connections to ports that this machine cannot reach.
pub(crate) trait Tunnels: fmt::Debug + Send + Sync {
    /// Sets up the tunnel to a URL in advance, so that slow work such as a login does not count against a request's
    /// timeout.
    fn prepare<'a>(&'a self, url: &'a Url) -> BoxFuture<'a, ()>;

    /// Connects to the port of a URL. `limit` applies to each route that is tried.
    fn open<'a>(
        &'a self,
        url: &'a Url,
        limit: Duration,
    ) -> BoxFuture<'a, Result<Box<dyn ByteStream>, TunnelError>>;

    /// Resolves a host name at the far end of a tunnel. Returns `None` if its addresses are unknown.
    fn resolve<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Option<BTreeSet<IpAddr>>>;
}

/// Why a connection through a tunnel failed.
#[derive(Clone, Debug)]
pub(crate) enum TunnelError {
    /// The member's host says that nothing listens on the port.
    Refused,
    /// The tunnel itself fails, which says nothing about etcd.
    Broken(Finding),
}

/// The result of a connection attempt. For a host with several addresses, the latest variant in this order wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum PortState {
    /// Nothing has answered in time, the host is unreachable, or the tunnel is broken.
    Silent,
    /// The connection was refused, or could not be tried.
    Closed,
    Open,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Network {
    /// The tunnels that carry all connections, or `None` if connections are direct.
    tunnels: Option<Arc<dyn Tunnels>>,
    /// The URLs whose tunnel was broken at the last attempt.
    broken: Arc<Mutex<BTreeMap<Url, Finding>>>,
}

impl Network {
    pub(super) fn new(tunnels: Option<Arc<dyn Tunnels>>) -> Self {
        Self { tunnels, broken: Arc::default() }
    }

    pub(super) const fn is_tunnelled(&self) -> bool {
        self.tunnels.is_some()
    }

    /// Sets up the tunnel to a URL in advance, if tunnels are used. See [`Tunnels::prepare`].
    pub(super) async fn prepare(&self, url: &Url) {
        if let Some(tunnels) = &self.tunnels {
            tunnels.prepare(url).await;
        }
    }

    /// Returns the tunnel's error if the last connection attempt to a URL failed because of its tunnel.
    pub(super) fn broken_tunnel(&self, url: &Url) -> Option<Finding> {
        self.broken().get(url).cloned()
    }

    pub(super) async fn try_port(&self, url: &Url) -> PortState {
        self.open(url, CONNECT).await.err().unwrap_or(PortState::Open)
    }

    /// Opens a connection without TLS. `wait` limits only a direct connection, which a firewall may silently drop. A
    /// tunnel bypasses the firewall.
    pub(super) async fn open(
        &self,
        url: &Url,
        wait: Duration,
    ) -> Result<Box<dyn ByteStream>, PortState> {
        let Some(tunnels) = &self.tunnels else { return open_directly(url, wait).await };
        self.open_through(&**tunnels, url).await.map_err(|error| match error {
            TunnelError::Refused => PortState::Closed,
            TunnelError::Broken(_) => PortState::Silent,
        })
    }

    pub(super) async fn resolve(&self, name: &str) -> Option<BTreeSet<IpAddr>> {
        if let Some(tunnels) = &self.tunnels {
            return tunnels.resolve(name).await;
        }
        let found = timeout(timeouts::ANSWER, lookup_host((name, 0))).await.ok()?.ok()?;
        Some(found.map(|found| found.ip()).collect())
    }

    async fn open_through(
        &self,
        tunnels: &dyn Tunnels,
        url: &Url,
    ) -> Result<Box<dyn ByteStream>, TunnelError> {
        let opened = tunnels.open(url, CONNECT).await;
        match &opened {
            Err(TunnelError::Broken(why)) => self.broken().insert(url.clone(), why.clone()),
            Ok(_) | Err(TunnelError::Refused) => self.broken().remove(url),
        };
        opened
    }

    /// Opens a connection for gRPC or HTTP requests.
    async fn connect(self, uri: Uri) -> Result<Box<dyn ByteStream>, BoxError> {
        if let Some(tunnels) = &self.tunnels {
            let opened = self.open_through(&**tunnels, &Url::observed(&uri.to_string())).await;
            return Ok(opened.map_err(NotConnected::from)?);
        }

        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(CONNECT));
        // Without this timeout the kernel retransmits a request for minutes, until the network recovers. A
        // membership change could then take effect long after another apply has started. macOS lacks the option.
        #[cfg(target_os = "linux")]
        tcp.set_tcp_user_timeout(Some(timeouts::CHANGE));
        Ok(Box::new(tcp.oneshot(uri).await?.into_inner()))
    }

    fn broken(&self) -> MutexGuard<'_, BTreeMap<Url, Finding>> {
        self.broken.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The error for a cluster all of whose tunnels are broken.
pub(crate) fn no_tunnel(causes: impl IntoIterator<Item = Finding>) -> Finding {
    let message = "ssh reaches no member, so nothing is known about the cluster";
    Code::NoSshTunnel.not_yet(message).with_causes(causes)
}

async fn open_directly(url: &Url, wait: Duration) -> Result<Box<dyn ByteStream>, PortState> {
    let port = url.port().ok_or(PortState::Closed)?;
    let Ok(Ok(addresses)) = timeout(CONNECT, lookup_host((url.host(), port))).await else {
        return Err(PortState::Closed);
    };

    let mut attempts: FuturesUnordered<_> =
        addresses.map(|address| timeout(wait, TcpStream::connect(address))).collect();
    let mut port = if attempts.is_empty() { PortState::Closed } else { PortState::Silent };
    while let Some(attempt) = attempts.next().await {
        match attempt {
            Ok(Ok(stream)) => return Ok(Box::new(stream)),
            // On the local network, the kernel gives up on a host that is off after three seconds.
            Ok(Err(error)) if error.kind() != ErrorKind::HostUnreachable => {
                port = PortState::Closed;
            }
            Ok(Err(_)) | Err(_) => {}
        }
    }
    Err(port)
}

impl Service<Uri> for Network {
    type Response = TokioIo<Box<dyn ByteStream>>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Self::Response, BoxError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let connection = self.clone().connect(uri);
        Box::pin(async { connection.await.map(TokioIo::new) })
    }
}

impl Connection for Box<dyn ByteStream> {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

/// A tunnel error that is formatted like hyper's connection errors, so that both are diagnosed alike.
#[derive(Debug)]
struct NotConnected(io::Error);

impl From<TunnelError> for NotConnected {
    fn from(error: TunnelError) -> Self {
        Self(match error {
            TunnelError::Refused => ErrorKind::ConnectionRefused.into(),
            TunnelError::Broken(why) => io::Error::new(ErrorKind::TimedOut, why.message.as_str()),
        })
    }
}

impl fmt::Display for NotConnected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{CONNECT_ERROR}: {}", self.0)
    }
}

impl Error for NotConnected {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        Some(&self.0)
    }
}
