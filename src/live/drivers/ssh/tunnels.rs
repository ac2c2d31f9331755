//! `connect.via: ssh`: carries each connection through ssh to the host of its member.
//!
//! Only that host can show that a port is closed. If ssh does not get there, the connection takes a detour through
//! another member's host, so that a member whose sshd is down is still seen to run.

mod logins;

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesOrdered;
use tokio::sync::OnceCell;
use tokio::time::Instant;

use crate::base::finding::{Code, Finding};
use crate::base::url::Url;
use crate::live::drivers::script::quote;
use crate::live::drivers::ssh::login::{ForwardingError, SshLogin, SshMaster, lost_connection};
use crate::live::etcd::{ByteStream, CONNECT, TunnelError, Tunnels};

use logins::MasterPool;

/// How long to wait before retrying a tunnel through another member's host after it timed out. sshd keeps each such
/// attempt open for two minutes.
const DETOUR_PAUSE: Duration = Duration::from_secs(30);

/// How long a host may take to resolve a name.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct SshTunnels {
    login: Arc<SshLogin>,
    logins: MasterPool,
    known: Mutex<TunnelCache>,
}

#[derive(Debug, Default)]
struct TunnelCache {
    /// The ssh host name or alias for each URL.
    hosts: Vec<(Url, String)>,
    /// The addresses of each host name.
    addresses: BTreeMap<String, Arc<OnceCell<BTreeSet<IpAddr>>>>,
    /// When a detour through a host to a URL was last left unanswered.
    unanswered: BTreeMap<(String, Url), Instant>,
    /// The hosts that need no warning about a detour, because it was already given or a direct tunnel has worked.
    settled: BTreeSet<String>,
}

impl SshTunnels {
    pub(super) fn new(login: Arc<SshLogin>) -> Self {
        Self { logins: MasterPool::new(Arc::clone(&login)), login, known: Mutex::default() }
    }

    /// Records that these URLs are on a host.
    pub(super) fn add_host<'a>(&self, host: &str, urls: impl IntoIterator<Item = &'a Url>) {
        self.known().hosts.extend(urls.into_iter().map(|url| (url.clone(), host.to_owned())));
    }

    /// Returns the ssh host for a URL. A loopback address that no member has means the first host, never this machine.
    pub(super) fn host_of(&self, url: &Url) -> String {
        let hosts = &self.known().hosts;
        let exact = hosts.iter().find(|(known, _)| known.is_at(url));
        let beside = hosts.iter().find(|(known, _)| known.canonical_host() == url.canonical_host());
        if let Some((_, host)) = exact.or(beside) {
            return host.clone();
        }

        match hosts.first() {
            Some((_, host)) if url.is_localhost() || url.is_wildcard() => host.clone(),
            _ => url.host().to_owned(),
        }
    }

    /// Returns the ssh master for a URL's host, logging in first if necessary.
    pub(super) async fn master_for(&self, url: &Url) -> Result<Arc<SshMaster>, Finding> {
        // The member list may hold any text, and ssh passes a host's name to the shell of a `ProxyCommand`.
        Url::parse(url.as_str()).map_err(|problem| Code::SshAccessFailed.error(problem))?;
        let host = self.host_of(url);
        tokio::select! {
            biased;
            () = self.logins.log_in(&host, url) => {}
            () = Box::pin(self.is_off(&host, url)) => {}
        }
        self.logins.master(&host)
    }

    /// Returns if the login to a host is late, and the other hosts get no answer from it either. Never returns
    /// otherwise.
    async fn is_off(&self, host: &str, url: &Url) {
        self.logins.is_late(host).await;
        drop(self.detour(host, url, CONNECT).await);
        let others = self.logins.all();
        if !others.iter().all(|(other, _)| self.is_unanswered(other, url)) {
            pending::<()>().await;
        }
    }

    /// Whether a detour through `host` to a URL has recently got no answer.
    fn is_unanswered(&self, host: &str, url: &Url) -> bool {
        let way = (host.to_owned(), url.clone());
        self.known().unanswered.get(&way).is_some_and(|at| at.elapsed() < DETOUR_PAUSE)
    }

    pub(super) fn reaches_any_host(&self) -> bool {
        !self.logins.all().is_empty()
    }

    /// Begins the login for a valid URL in the background.
    pub(super) fn begin_login(&self, url: &Url) {
        self.logins.begin(&self.host_of(url), url);
    }

    /// Opens a tunnel to a URL through its own host, or else through another host.
    async fn connect(
        &self,
        url: &Url,
        limit: Duration,
    ) -> Result<Box<dyn ByteStream>, TunnelError> {
        let host = self.host_of(url);
        let why = match self.master_for(url).await {
            Ok(master) => match self.forward_on_own_host(&master, url, limit).await {
                Ok(stream) => {
                    self.known().settled.insert(host);
                    return Ok(stream);
                }
                // Without its addresses, a name may have led to the wrong interface.
                Err(ForwardingError::Refused)
                    if url.has_host_name() && self.addresses(&master, url).await.is_empty() =>
                {
                    let (_, stream) =
                        self.detour(&host, url, limit).await.ok_or(TunnelError::Refused)?;
                    return Ok(stream);
                }
                Err(ForwardingError::Refused) => return Err(TunnelError::Refused),
                Err(ForwardingError::Lost) => lost_connection(&host),
                Err(ForwardingError::Forbidden) => forbidden(&host, url),
                Err(ForwardingError::Failed(why)) => {
                    Code::SshAccessFailed.not_yet(format!("`{host}` cannot connect to it: {why}"))
                }
                Err(ForwardingError::Unanswered) => {
                    Code::SshAccessFailed.not_yet(format!("the connection to `{host}` hangs"))
                }
            },
            Err(why) => why,
        };

        let Some((other, stream)) = self.detour(&host, url, limit).await else {
            let message = format!("ssh cannot reach `{url}`: {}", why.message.as_str());
            return Err(TunnelError::Broken(Finding { message: message.into(), ..why }));
        };

        if self.known().settled.insert(host) {
            let warning = Code::ReachedViaAnotherHost
                .warning(format!("ssh reaches `{url}` only through `{other}`"));
            self.login.warn(Finding {
                help: why.help,
                ..warning.detail(why.message).details(why.details)
            });
        }
        Ok(stream)
    }

    /// Connects to a URL from its own host, and tries the name's addresses if that is refused. Debian resolves a host's
    /// own name to 127.0.1.1, where etcd does not listen.
    async fn forward_on_own_host(
        &self,
        master: &SshMaster,
        url: &Url,
        limit: Duration,
    ) -> Result<Box<dyn ByteStream>, ForwardingError> {
        let by_name = forward(master, url.host(), url, limit).await;
        if by_name.as_ref().err() == Some(&ForwardingError::Refused) {
            for address in self.addresses(master, url).await {
                if let Ok(stream) = forward(master, &address.to_string(), url, limit).await {
                    return Ok(stream);
                }
            }
        }
        by_name
    }

    /// Connects to a URL through a host other than `own`, and returns that host and the connection. Loopback URLs are
    /// excluded, because on another host they lead to a different member.
    async fn detour(
        &self,
        own: &str,
        url: &Url,
        limit: Duration,
    ) -> Option<(String, Box<dyn ByteStream>)> {
        if url.is_localhost() || url.is_wildcard() {
            return None;
        }

        self.logins.any().await;
        let mut others = self.logins.all();
        others.retain(|(host, _)| host != own && !self.is_unanswered(host, url));
        // All are tried at once, because each would wait for a host that is off.
        let attempts = others.into_iter().map(async |(host, master)| {
            let stream = forward(&master, url.host(), url, limit).await;
            if stream.as_ref().err() == Some(&ForwardingError::Unanswered) {
                self.known().unanswered.insert((host.clone(), url.clone()), Instant::now());
            }
            Some((host, stream.ok()?))
        });

        let mut attempts: FuturesOrdered<_> = attempts.collect();
        while let Some(attempt) = attempts.next().await {
            if attempt.is_some() {
                return attempt;
            }
        }
        None
    }

    /// Resolves a URL's host name on the master's host, and caches the first answer. Empty if the URL has no host name.
    async fn addresses(&self, master: &SshMaster, url: &Url) -> BTreeSet<IpAddr> {
        if !url.has_host_name() {
            return BTreeSet::new();
        }

        let script = format!(
            "echo; echo \"connection $SSH_CONNECTION\"; getent ahosts -- {}\n",
            quote(url.host())
        );
        let ask = async || {
            let lines = master.output_of(&script, RESOLVE_TIMEOUT).await;
            if lines.is_empty() { Err(()) } else { Ok(addresses_in(&lines)) }
        };

        let known = Arc::clone(self.known().addresses.entry(url.canonical_host()).or_default());
        known.get_or_try_init(ask).await.cloned().unwrap_or_default()
    }

    fn known(&self) -> MutexGuard<'_, TunnelCache> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Tunnels for SshTunnels {
    fn prepare<'a>(&'a self, url: &'a Url) -> BoxFuture<'a, ()> {
        Box::pin(async {
            if self.master_for(url).await.is_err() {
                self.logins.any().await;
            }
        })
    }

    fn open<'a>(
        &'a self,
        url: &'a Url,
        limit: Duration,
    ) -> BoxFuture<'a, Result<Box<dyn ByteStream>, TunnelError>> {
        Box::pin(self.connect(url, limit))
    }

    fn resolve<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Option<BTreeSet<IpAddr>>> {
        Box::pin(async move {
            let url = Url::parse(&format!("http://{name}:2379")).ok()?;
            let any = || self.logins.all().pop().map(|(_, master)| master);
            let master = self.logins.master(&self.host_of(&url)).ok().or_else(any)?;
            Some(self.addresses(&master, &url).await).filter(|found| !found.is_empty())
        })
    }
}

async fn forward(
    master: &SshMaster,
    address: &str,
    url: &Url,
    limit: Duration,
) -> Result<Box<dyn ByteStream>, ForwardingError> {
    let port =
        url.port().ok_or_else(|| ForwardingError::Failed("the URL has no port".to_owned()))?;
    master.forward(address, port, limit).await
}

fn forbidden(host: &str, url: &Url) -> Finding {
    Code::SshAccessFailed.error(format!("sshd on `{host}` forbids forwarding to `{}`", url.authority()))
        .help("set `AllowTcpForwarding local` in its sshd_config, and check `PermitOpen` and the options of your key")
}

/// Parses the output of `getent`. A loopback address is replaced by the address at which ssh reached the host.
fn addresses_in(lines: &[String]) -> BTreeSet<IpAddr> {
    let word = |line: &str, index| line.split_whitespace().nth(index)?.parse::<IpAddr>().ok();
    let own = lines.iter().find_map(|line| word(line.strip_prefix("connection ")?, 2));
    let found = lines.iter().filter_map(|line| word(line, 0));
    found.filter_map(|address| if address.is_loopback() { own } else { Some(address) }).collect()
}
