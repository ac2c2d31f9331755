//! A live etcd cluster.
//!
//! [`Cluster::look`] queries all members concurrently, and one pure function builds an observation from the
//! answers. [`Cluster::call`] sends a membership call to a member that can serve it. The next observation, not
//! the response, shows whether the call took effect. A [`Lock`] prevents concurrent runs, and
//! [`Cluster::backup`] saves the database.

mod alarms;
mod answers;
mod backup;
mod certificates;
mod compare_data;
mod connect;
mod connection_settings;
mod downgrade;
mod drill;
mod endpoint_error;
mod examine;
mod interpret;
mod last_apply;
mod lock;
mod login;
mod maintenance;
mod membership;
mod metrics;
mod observe;
mod out_of_service;
mod silence;
mod timeouts;
mod tls;
mod upgrade;
mod v2_keys;

use std::collections::BTreeMap;
use std::fmt;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use etcd_client::proto::PbMember;
use etcd_client::{Client, Error};
use futures_util::future::join_all;
use tokio::time::{Instant, timeout};
use tonic::Status;

use connect::Connector;
use login::Login;
use metrics::Metrics;
use silence::SilentPorts;
use timeouts::Patience;

use crate::base::amount::TimeSpan;
use crate::base::finding::Finding;
use crate::base::url::Url;
use crate::cluster::member::MemberId;
use crate::evidence::databases::Databases;

pub(crate) use alarms::Alarm;
pub(crate) use backup::backup_source;
pub use connection_settings::{Password, Settings};
pub(crate) use drill::{Drill, EtcdPrograms, snapshot_tool, tool_command};
pub(crate) use examine::with_needed_role;
pub(crate) use last_apply::ApplyState;
pub(crate) use lock::LockAttempt;
pub use lock::{Lock, lock_holder, lock_machine};

/// A client for all members of a cluster. It does not connect until the first request.
#[derive(Debug)]
pub struct Cluster {
    settings: Settings,
    connector: Connector,
    state: Mutex<ClientState>,
    /// The wrapper keeps the released type unwind safe, which tokio's channels are not.
    silent: AssertUnwindSafe<SilentPorts>,
}

/// The connections, and what earlier observations and calls have found out.
#[derive(Default)]
struct ClientState {
    clients: BTreeMap<Url, (Client, Option<Arc<Login>>)>,
    /// The cached metrics pages, and when each was read.
    pages: BTreeMap<Url, (Instant, Metrics)>,
    /// The member endpoints from the last observation. The leader comes first, because it renews a lease
    /// without forwarding the request. The healthy members follow.
    endpoints: Vec<Url>,
    /// The members of the last observation.
    members: Vec<PbMember>,
    /// What the members reported about their databases in the last observation.
    databases: Databases,
    /// Members that we removed, and their endpoints. A removed member panics if it gets a status request
    /// before its process exits (`IsLocalMemberLearner` in etcd's `membership/cluster.go`).
    removed: BTreeMap<MemberId, Url>,
    /// When each member last refused a change because it considers a peer inactive. That state can last until
    /// the member restarts.
    refusals: BTreeMap<MemberId, Instant>,
    patience: Patience,
}

impl Cluster {
    /// Checks the settings, and reads the certificates.
    pub fn new(settings: Settings) -> Result<Self, Finding> {
        Login::new(&settings)?;
        Ok(Self {
            connector: Connector::new(&settings)?,
            state: Mutex::default(),
            silent: AssertUnwindSafe::default(),
            settings,
        })
    }

    /// Sends a call to one member. If the login has expired, logs in again and retries. That is safe: etcd
    /// checks the login first, so the refused call changed nothing.
    async fn ask<T, F>(
        &self,
        endpoint: &Url,
        limit: Duration,
        call: impl Fn(Client) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let (client, login) = self.client(endpoint).await?;
        let Some(login) = login else { return with_timeout(limit, call(client)).await };
        let began = Instant::now();
        if login.is_logged_out() {
            // Do not retry an unanswered login immediately: each attempt takes seconds.
            let recently = began.checked_sub(timeouts::LOGIN).unwrap_or(began);
            self.log_in(&login, recently, endpoint).await?;
        }
        match with_timeout(limit, call(client.clone())).await {
            Err(error) if login::has_expired(&error) && !login.is_logged_out() => {
                self.log_in(&login, began, endpoint).await?;
                with_timeout(limit, call(client)).await
            }
            answer => answer,
        }
    }

    async fn log_in(&self, login: &Login, since: Instant, endpoint: &Url) -> Result<(), Error> {
        let endpoints = [endpoint.clone()].into_iter().chain(self.endpoints());
        let members = join_all(endpoints.map(async |url| self.client(&url).await)).await;
        let members = members.into_iter().flatten().map(|(client, _)| client).collect();
        login.renew(since, members).await.map_err(Error::GRpcStatus)
    }

    /// Whether a user is configured but is not logged in at this endpoint.
    fn is_logged_out(&self, endpoint: &Url) -> bool {
        let state = self.state();
        let login = state.clients.get(endpoint).and_then(|(_, login)| login.as_ref());
        login.is_some_and(|login| login.is_logged_out())
    }

    /// Sends a call to one member after the other until it succeeds. If all fail, an error from etcd itself is
    /// preferred to a connection error.
    async fn ask_any<T, F>(&self, limit: Duration, call: impl Fn(Client) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let mut answer = Err(Error::EndpointError("no member is known".to_owned()));
        for endpoint in self.endpoints() {
            let is_from_etcd = |error: &Error| error_message(error).starts_with("etcdserver: ");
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

    async fn client(&self, endpoint: &Url) -> Result<(Client, Option<Arc<Login>>), Error> {
        if let Some(cached) = self.state().clients.get(endpoint) {
            return Ok(cached.clone());
        }
        let login = Login::new(&self.settings).ok().flatten().map(Arc::new);
        let client = self.connector.client(endpoint, login.clone()).await?;
        Ok(self.state().clients.entry(endpoint.clone()).or_insert((client, login)).clone())
    }

    /// How long a question of an observation may take at this endpoint.
    fn limit(&self, endpoint: &Url) -> Duration {
        self.state().patience.limit(endpoint)
    }

    /// The member endpoints from the last observation, or the configured endpoints before the first one.
    fn endpoints(&self) -> Vec<Url> {
        let observed = self.state().endpoints.clone();
        if observed.is_empty() {
            self.settings.endpoints.iter().cloned().collect()
        } else {
            observed
        }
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
            let message = format!("no answer within {}", TimeSpan(limit));
            Err(Error::GRpcStatus(Status::deadline_exceeded(message)))
        })
    })
}

/// etcd's error message, unchanged so that operators can search for it.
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
