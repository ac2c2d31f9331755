//! A live etcd cluster.
//!
//! [`Cluster::look`] queries all members concurrently, and one pure function builds an observation from the
//! answers. [`Cluster::call`] sends a membership call to a member that can serve it. The next observation, not
//! the response, shows whether the call took effect. A [`Lock`] prevents concurrent runs, and
//! [`Cluster::backup`] saves the database.

mod alarms;
mod answers;
mod ask_member;
mod backup;
mod certificates;
mod compare_data;
mod connect;
pub(crate) mod connection_settings;
mod downgrade;
mod drill;
mod endpoint_error;
mod examine;
mod first_contact;
mod interpret;
pub(crate) mod keys;
pub(crate) mod lock;
mod login;
mod maintenance;
mod membership_calls;
mod metrics;
mod network;
mod observe;
mod peer_traffic;
mod reconnect;
mod silence;
mod snapshot_room;
mod timeouts;
mod tls;
mod upgrade;
mod v2_keys;

use std::collections::BTreeMap;
use std::fmt;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use etcd_client::proto::{PbMember, PbStatusResponse};
use etcd_client::{Client, Error};
use futures_util::future::select_ok;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tonic::{Code, Status};

use connect::{Connector, MemberConnection, PageEncoding};
use login::EtcdLogin;
use metrics::Metrics;
use network::Network;
use peer_traffic::PeerTraffic;
use timeouts::AdaptiveTimeouts;

use crate::base::amount::TimeSpan;
use crate::base::finding::Finding;
use crate::base::url::{Url, Urls};
use crate::model::cluster::member::MemberId;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::evidence::databases::Databases;
use crate::model::evidence::links::BrokenLink;
use crate::model::evidence::process::ProcessCounters;
use crate::model::evidence::silence::Silence;

pub(crate) use backup::backup_source;
pub(crate) use certificates::fault_of_key_pair;
pub(crate) use connection_settings::{Password, Settings};
pub(crate) use drill::{DrillResult, EtcdPrograms, snapshot_tool, tool_command};
pub(crate) use examine::with_needed_role;
pub(crate) use lock::LockAttempt;
pub(crate) use lock::{Lock, lock_holder, lock_machine};
pub(crate) use lock::{check_lock_age, key_unavailable};
pub(crate) use login::is_auth_error;
pub(crate) use network::{ByteStream, TunnelError, Tunnels, no_tunnel};
pub(crate) use reconnect::CredentialSource;
pub(crate) use silence::SilentPorts;
pub(crate) use snapshot_room::SnapshotPurpose;
pub(crate) use timeouts::CONNECT;
pub(crate) use tls::PemFiles;

/// A client for all members of a cluster. It does not connect until the first request.
#[derive(Debug)]
pub struct Cluster {
    settings: Settings,
    files: PemFiles,
    /// Replaced when the client reconnects with other certificates.
    connector: Mutex<Arc<Connector>>,
    /// Where the certificates come from, if they are read from a host.
    credentials: Option<Arc<dyn CredentialSource>>,
    state: Mutex<ClientState>,
    /// The unresponsive ports that are polled in the background.
    silent: Arc<SilentPorts>,
    /// The members that observations have asked so far, known before the observation ends.
    asked: watch::Sender<BTreeMap<MemberId, LiveMember>>,
}

/// The client's mutable state: its connections, and the cached results of earlier observations and calls.
#[derive(Default)]
struct ClientState {
    /// Why the members accept none of the hosts' certificates. Every observation fails with it, until the client has
    /// others.
    rejection: Option<Finding>,
    connections: BTreeMap<Url, MemberConnection>,
    /// The last status of each endpoint, and when it arrived.
    statuses: BTreeMap<Url, (Instant, PbStatusResponse)>,
    /// The cached metrics pages, and when each was read.
    pages: BTreeMap<Url, (Instant, Metrics)>,
    /// The member endpoints from the last successful observation.
    ///
    /// The leader comes first, because it renews a lease without forwarding the request. The healthy members follow.
    /// `ask_any` moves an endpoint that does not serve a call to the end.
    endpoints: Vec<Url>,
    /// The lease of this client's lock. It is set until the lock is released, even if the lease has expired.
    lease_of_lock: Option<i64>,
    /// The members of the last successful observation.
    members: Vec<PbMember>,
    /// The status of each member's database in the last observation.
    databases: Databases,
    /// The counters of the members' processes in the last successful observation.
    process_counters: BTreeMap<MemberId, ProcessCounters>,
    /// The followers that could not reach each other in the last observation.
    broken_links: Vec<BrokenLink>,
    /// Members that we removed or may have removed, and their endpoints.
    ///
    /// A removed member panics if it gets a status request before its process exits (`IsLocalMemberLearner` in etcd's
    /// `membership/cluster.go`).
    removed: BTreeMap<MemberId, Url>,
    /// When each member last refused a change because it considers a peer inactive. That state can last until
    /// the member restarts.
    refusals: BTreeMap<MemberId, Instant>,
    patience: AdaptiveTimeouts,
    traffic: PeerTraffic,
    /// Whether a member will count as silent if its peers' traffic counters stay unchanged a little longer.
    awaits_silence: bool,
    /// The traffic counters by which the last observation found a member silent. See [`Cluster::silence`].
    silence: Silence,
}

impl Cluster {
    /// Creates a client, after checking the settings and reading the certificate files.
    pub fn new(settings: Settings) -> Result<Self, Finding> {
        Self::through(None, settings, PemFiles::default())
    }

    /// Like [`new`](Self::new), for a cluster behind tunnels, or with certificates that are only in memory.
    pub(crate) fn through(
        tunnels: Option<Arc<dyn Tunnels>>,
        settings: Settings,
        files: PemFiles,
    ) -> Result<Self, Finding> {
        Self::on(Network::new(tunnels), settings, files)
    }

    /// Creates a client with other settings and its own connections. It shares this client's tunnels and in-memory
    /// certificates.
    fn with_settings(&self, settings: Settings) -> Result<Self, Finding> {
        let other = Self::on(self.connector().network.clone(), settings, self.files.clone())?;
        Ok(other.with_credentials_from(self.credentials.clone()))
    }

    fn on(network: Network, settings: Settings, files: PemFiles) -> Result<Self, Finding> {
        EtcdLogin::new(&settings)?;
        Ok(Self {
            connector: Mutex::new(Connector::new(network.clone(), &settings, &files)?.into()),
            credentials: None,
            state: Mutex::default(),
            silent: SilentPorts::new(network).into(),
            asked: watch::Sender::default(),
            settings,
            files,
        })
    }

    pub(crate) const fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Creates a client that also queries the URLs in `more`, and knows the members of a lost cluster.
    pub(crate) fn for_lost_cluster(
        &self,
        lost: &Observation,
        more: &Urls,
    ) -> Result<Self, Finding> {
        let members = self.settings.members.iter().chain(more).cloned().collect();
        let mut cluster =
            self.with_settings(Settings { lost: lost.clone(), members, ..self.settings.clone() })?;
        cluster.state().traffic = self.state().traffic.clone();
        cluster.silent = Arc::clone(&self.silent);
        cluster.watch_lost_members();
        Ok(cluster)
    }

    /// Sends a call to one member.
    async fn ask<T, F>(
        &self,
        endpoint: &Url,
        limit: Duration,
        call: impl Fn(Client) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let answer =
            self.ask_logged_in(endpoint, limit, |connection| call(connection.client)).await;
        answer.map_err(|error| self.naming_user(endpoint, error))
    }

    /// Adds the user's name to a permission error, so that every finding that quotes the error names the user.
    fn naming_user(&self, endpoint: &Url, error: Error) -> Error {
        match &error {
            Error::GRpcStatus(status) if login::lacks_rights(status.message()) => {
                let message = format!("{} (etcd saw {})", status.message(), self.user_at(endpoint));
                Error::GRpcStatus(Status::new(status.code(), message))
            }
            _ => error,
        }
    }

    /// Describes the user that etcd sees in calls to this endpoint. Without a token, etcd uses the name in the client
    /// certificate.
    fn user_at(&self, endpoint: &Url) -> String {
        if let Some(user) = self.login_at(endpoint).as_deref().and_then(EtcdLogin::user_of_token) {
            return format!("the user `{user}`");
        }

        if endpoint.is_https()
            && let Some(certificate) = self.connector().tls.own.first()
            && let Some(name) = certificate.subject.common_name()
        {
            return format!("the user `{name}`, the CN of the client certificate");
        }
        "no user".to_owned()
    }

    /// Sends a call to one member, logging in first if needed. If the login has expired, logs in again and retries.
    /// That is safe: etcd checks the login first, so the refused call changed nothing.
    async fn ask_logged_in<T, F>(
        &self,
        endpoint: &Url,
        limit: Duration,
        call: impl Fn(MemberConnection) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        self.connector().network.prepare(endpoint).await;
        let connection = self.connection(endpoint).await?;
        let Some(login) = connection.login.clone() else {
            return with_timeout(limit, call(connection)).await;
        };

        let began = Instant::now();
        if login.is_logged_out() {
            // Do not retry an unanswered login immediately: each attempt takes seconds.
            let recently = began.checked_sub(timeouts::LOGIN).unwrap_or(began);
            self.log_in(&login, recently, endpoint).await?;
        }

        match with_timeout(limit, call(connection.clone())).await {
            Err(error) if login::has_expired(&error) && !login.is_logged_out() => {
                self.log_in(&login, began, endpoint).await?;
                with_timeout(limit, call(connection)).await
            }
            answer => answer,
        }
    }

    /// Logs in at this endpoint and, a little later, at all others, and uses the first token that arrives.
    async fn log_in(&self, login: &EtcdLogin, since: Instant, endpoint: &Url) -> Result<(), Error> {
        let others = self.endpoints().into_iter().filter(|url| url != endpoint);
        let attempts = [endpoint.clone()].into_iter().chain(others).map(|url| {
            Box::pin(async move {
                sleep(if url == *endpoint { Duration::ZERO } else { login::HEAD_START }).await;
                let Ok(MemberConnection { client, login: Some(other), .. }) =
                    self.connection(&url).await
                else {
                    return Err(());
                };
                let result = other.renew(since, client, self.login_timeout(&url)).await;
                if result.is_ok() && other.is_logged_out() {
                    return Err(());
                }
                login.borrow_from(&other);
                Ok(result)
            })
        });
        select_ok(attempts).await.map_or(Ok(()), |(result, _)| result.map_err(Error::GRpcStatus))
    }

    /// Sleeps until a login at this endpoint has timed out. A member with a leader gets more time, because it is only
    /// slow. A member without a leader never answers a login.
    async fn login_timeout(&self, endpoint: &Url) {
        let began = Instant::now();
        sleep(timeouts::LOGIN / 2).await;
        let has_leader =
            self.has_leader(endpoint, PageEncoding::Gzip, timeouts::LOGIN / 2).await == Some(true);
        sleep_until(began + if has_leader { timeouts::SLOW_LOGIN } else { timeouts::LOGIN }).await;
    }

    /// Whether a user is configured but is not logged in at this endpoint.
    fn is_logged_out(&self, endpoint: &Url) -> bool {
        self.login_at(endpoint).is_some_and(|login| login.is_logged_out())
    }

    fn login_at(&self, endpoint: &Url) -> Option<Arc<EtcdLogin>> {
        self.state().connections.get(endpoint)?.login.clone()
    }

    /// Whether this error shows that the user lacks a right, and not merely that no login has succeeded in time.
    fn is_denied(&self, endpoint: &Url, message: &str) -> bool {
        is_auth_error(message) && !message.contains("auth token") && !self.is_logged_out(endpoint)
    }

    /// Sends a call to one member after the other until it succeeds. If all fail, an error from etcd itself is
    /// preferred to a connection error, and to the refusal of a learner, which serves few calls.
    async fn ask_any<T, F>(&self, limit: Duration, call: impl Fn(Client) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let mut answer = Err(Error::EndpointError("no member is known".to_owned()));
        for endpoint in self.endpoints() {
            let is_from_etcd = |error: &Error| {
                let message = error_message(error);
                message.starts_with("etcdserver: ") && !message.ends_with("for learner")
            };
            let asked = self.ask(&endpoint, limit, &call).await;
            // A member that hangs is asked last from now on, or it would delay every renewal of the lock.
            if asked.as_ref().is_err_and(|error| !is_from_etcd(error)) {
                self.state().endpoints.sort_by_key(|url| *url == endpoint);
            }

            match asked {
                Ok(answer) => return Ok(answer),
                Err(error) if !is_from_etcd(&error) && answer.as_ref().is_err_and(is_from_etcd) => {
                }
                Err(error) => answer = Err(error),
            }
        }
        answer
    }

    async fn connection(&self, endpoint: &Url) -> Result<MemberConnection, Error> {
        if let Some(cached) = self.state().connections.get(endpoint) {
            return Ok(cached.clone());
        }

        let login = EtcdLogin::new(&self.settings).ok().flatten().map(Arc::new);
        let connection = self.connector().connection(endpoint, login).await?;
        Ok(self.state().connections.entry(endpoint.clone()).or_insert(connection).clone())
    }

    /// Returns the timeout for an observation's requests to this endpoint.
    fn limit(&self, endpoint: &Url) -> Duration {
        self.state().patience.limit(endpoint)
    }

    /// The member endpoints from the last successful observation, or the configured endpoints before the first one.
    fn endpoints(&self) -> Vec<Url> {
        let observed = self.state().endpoints.clone();
        if observed.is_empty() {
            self.settings.endpoints.iter().cloned().collect()
        } else {
            observed
        }
    }

    fn connector(&self) -> Arc<Connector> {
        Arc::clone(&self.connector.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn state(&self) -> MutexGuard<'_, ClientState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Puts a timeout on a call. The futures of `etcd_client` are large, so the result is boxed.
fn with_timeout<T>(
    limit: Duration,
    answer: impl Future<Output = Result<T, Error>>,
) -> Pin<Box<impl Future<Output = Result<T, Error>>>> {
    Box::pin(async move {
        timeout(limit, answer).await.unwrap_or_else(|_| {
            let message = format!("no answer within {}", TimeSpan::rounded(limit));
            Err(Error::GRpcStatus(Status::deadline_exceeded(message)))
        })
    })
}

/// Whether a call timed out.
fn is_late(error: &Error) -> bool {
    matches!(error, Error::GRpcStatus(status) if status.code() == Code::DeadlineExceeded)
}

/// etcd's error message, in its own words so that operators can search for it.
fn error_message(error: &Error) -> String {
    if let Error::GRpcStatus(status) = error {
        return status.message().to_owned();
    }
    error.to_string()
}

impl fmt::Debug for ClientState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientState").field("endpoints", &self.endpoints).finish_non_exhaustive()
    }
}
