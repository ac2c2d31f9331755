//! Keeps an ssh master connection open to each host in use. Logins run in the background, so a host that is off delays
//! only the first observation.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::base::awaited::AwaitedGuard;
use crate::base::finding::{Code, Finding};
use crate::base::url::Url;
use crate::live::drivers::ssh::login::{
    FailedLogin, SshLogin, SshMaster, late_after, lost_connection, with_turn,
};

/// The extra time that a first login gets, on top of three times the slowest successful login.
const GRACE: Duration = Duration::from_secs(2);

/// The pause before a failed login is retried.
const RETRY: Duration = Duration::from_secs(2);

/// The pause before a retry if authentication failed. Tools such as fail2ban count those attempts.
const RETRY_REJECTED: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct MasterPool {
    login: Arc<SshLogin>,
    states: watch::Sender<LoginStates>,
    /// The background tasks, each of which keeps one master open.
    tasks: Mutex<JoinSet<()>>,
}

type LoginStates = BTreeMap<String, LoginState>;

#[derive(Debug)]
enum LoginState {
    /// A login `is_last` if another had ended when it began: only the member list has named its host.
    FirstLogin {
        began: Instant,
        is_last: bool,
    },
    Open {
        master: Arc<SshMaster>,
        took: Duration,
    },
    Failed {
        why: Finding,
        retry_at: Instant,
    },
    Retrying {
        why: Finding,
    },
}

impl MasterPool {
    pub(super) fn new(login: Arc<SshLogin>) -> Self {
        Self { login, states: watch::Sender::default(), tasks: Mutex::default() }
    }

    /// Starts a login if the host needs one, and waits for a first login unless it is much slower than the others.
    /// `url` is the URL that the tunnel is needed for.
    pub(super) async fn log_in(&self, host: &str, url: &Url) {
        let _awaited = AwaitedGuard::new(host);
        self.begin(host, url);

        let first_began = |states: &LoginStates| match states.get(host) {
            Some(LoginState::FirstLogin { began, .. }) => Some(*began),
            _ => None,
        };
        let deadline =
            |states: &LoginStates| Some(first_began(states)? + GRACE + 3 * slowest(states)?);

        let mut states = self.states.subscribe();
        let known =
            states.wait_for(|states| first_began(states).is_none() || deadline(states).is_some());
        if let Some(deadline) = known.await.ok().and_then(|states| deadline(&states)) {
            // `master` reports how far the login has come.
            let _ =
                timeout_at(deadline, states.wait_for(|states| first_began(states).is_none())).await;
        }
    }

    /// Returns once the first login to a host has taken longer than those to the others, or at once if it began after
    /// them. Never returns otherwise.
    pub(super) async fn is_late(&self, host: &str) {
        let due = |states: &LoginStates| match states.get(host)? {
            LoginState::FirstLogin { began, is_last: true } => Some(*began),
            LoginState::FirstLogin { began, .. } => Some(*began + late_after(slowest(states)?)),
            _ => None,
        };
        let known =
            self.states.subscribe().wait_for(|it| due(it).is_some()).await.map(|it| due(&it));
        match known {
            Ok(Some(due)) => sleep_until(due).await,
            _ => pending().await,
        }
    }

    /// Waits until any host has a master, or all first logins have failed.
    pub(super) async fn any(&self) {
        let is_first = |state: &LoginState| matches!(state, LoginState::FirstLogin { .. });
        let is_decided =
            |states: &LoginStates| slowest(states).is_some() || !states.values().any(is_first);
        // The sender lives as long as this call.
        let _ = self.states.subscribe().wait_for(is_decided).await;
    }

    pub(super) fn master(&self, host: &str) -> Result<Arc<SshMaster>, Finding> {
        match self.states.borrow().get(host) {
            Some(LoginState::Open { master, .. }) => Ok(Arc::clone(master)),
            Some(LoginState::Failed { why, .. } | LoginState::Retrying { why }) => Err(why.clone()),
            Some(LoginState::FirstLogin { .. }) | None => {
                Err(Code::SshAccessFailed
                    .not_yet(format!("`{host}` has not answered the login yet")))
            }
        }
    }

    /// The hosts that have a master.
    pub(super) fn all(&self) -> Vec<(String, Arc<SshMaster>)> {
        let hosts: Vec<_> = self.states.borrow().keys().cloned().collect();
        hosts
            .into_iter()
            .filter_map(|host| self.master(&host).ok().map(|master| (host, master)))
            .collect()
    }

    pub(super) fn begin(&self, host: &str, url: &Url) {
        let is_last = slowest(&self.states.borrow()).is_some();
        let next = match self.states.borrow().get(host) {
            None => LoginState::FirstLogin { began: Instant::now(), is_last },
            Some(LoginState::Failed { why, retry_at }) if *retry_at <= Instant::now() => {
                LoginState::Retrying { why: why.clone() }
            }
            Some(_) => return,
        };

        let (login, states, host, url) =
            (Arc::clone(&self.login), self.states.clone(), host.to_owned(), url.clone());
        set(&states, &host, next);

        let mut tasks = self.tasks.lock().unwrap_or_else(PoisonError::into_inner);
        while tasks.try_join_next().is_some() {}
        tasks.spawn(async move {
            let FailedLogin { why, is_rejected } = keep(&login, &states, &host, &url).await;
            let retry_at = Instant::now() + if is_rejected { RETRY_REJECTED } else { RETRY };
            set(&states, &host, LoginState::Failed { why, retry_at });
        });
    }
}

/// Logs in and keeps the master open. Returns the reason when the login fails or the connection ends.
async fn keep(
    login: &SshLogin,
    states: &watch::Sender<LoginStates>,
    host: &str,
    url: &Url,
) -> FailedLogin {
    let began = Instant::now();
    let (master, control) = match with_turn(login.master(host)).await {
        Ok(opened) => opened,
        Err(why) => return why,
    };

    if let Some(port) = url.port() {
        master.await_session(port).await;
    }
    set(states, host, LoginState::Open { master: Arc::new(master), took: began.elapsed() });

    control.closed().await;
    lost_connection(host).into()
}

fn set(states: &watch::Sender<LoginStates>, host: &str, state: LoginState) {
    states.send_modify(|states| drop(states.insert(host.to_owned(), state)));
}

/// Returns the longest login time among the open masters, or `None` if no master is open.
fn slowest(states: &LoginStates) -> Option<Duration> {
    states
        .values()
        .filter_map(
            |state| if let LoginState::Open { took, .. } = state { Some(*took) } else { None },
        )
        .max()
}
