//! Logs in to hosts in the background, and tells when a host is off, so that a command waits for it only once.
//!
//! ssh does not say whether a slow login has got a connection. So if a login is late, the host's ssh port is polled. A
//! host is off while those polls get no answer. Behind a jump host, only ssh's own timeout can tell.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use crate::base::background::with_background;
use crate::base::finding::Finding;
use crate::base::url::Url;
use crate::live::debug_log;
use crate::live::drivers::ssh::login::{
    FirstContact, NoRootShell, SshLogin, does_not_answer, late_after, with_turn,
};
use crate::live::drivers::ssh::shell::RootShell;
use crate::live::etcd::SilentPorts;

/// After how long a login is late, if no other has ended to compare it with.
const LATE_BY_ITSELF: Duration = Duration::from_millis(500);

/// How long a host that is given up for lost gets for its login, on top of twice the slowest login to another host.
const MARGIN: Duration = Duration::from_secs(1);

/// For how long after its start an unanswered login shows that its host is off. The kernel then repeats its attempts to
/// connect too rarely.
const RECENT: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(crate) struct Dialer {
    state: watch::Sender<Dials>,
    ports: Arc<SilentPorts>,
    tasks: Mutex<JoinSet<()>>,
}

#[derive(Debug, Default)]
struct Dials {
    /// The logins whose results no script has taken yet.
    open: BTreeMap<String, Dial>,
    /// The ssh port of each host that this machine connects to directly.
    ports: BTreeMap<String, Url>,
    /// Why the last login has failed, for each host that has let one time out.
    timeouts: BTreeMap<String, Finding>,
    /// The longest time that a host has taken to answer.
    slowest: Option<Duration>,
}

#[derive(Debug)]
struct Dial {
    began: Instant,
    result: Option<Result<FirstContact, Finding>>,
}

impl Dialer {
    /// Starts a login, unless one is under way or has a result.
    pub(super) fn begin(&self, login: &SshLogin, host: &str) {
        self.start(login, host, false);
    }

    /// Like [`begin`](Self::begin), for a host that the member list has just named. If others have answered by now, as
    /// when etcd is reached over ssh, this login is late from its start. Its port then times out together with etcd's.
    pub(super) fn begin_for_member(&self, login: &SshLogin, host: &str) {
        let is_late = self.state.borrow().slowest.is_some();
        self.start(login, host, is_late);
    }

    fn start(&self, login: &SshLogin, host: &str, is_late: bool) {
        if self.state.borrow().open.contains_key(host) {
            return;
        }

        let dial = Dial { began: Instant::now(), result: None };
        let (state, ports) = (self.state.clone(), Arc::clone(&self.ports));
        let task = dial_host(login.clone(), host.to_owned(), dial.began, is_late, state, ports);
        self.state.send_modify(|state| drop(state.open.insert(host.to_owned(), dial)));

        let mut tasks = self.tasks.lock().unwrap_or_else(PoisonError::into_inner);
        while tasks.try_join_next().is_some() {}
        tasks.spawn(task);
    }

    /// Returns a root shell on a host. Fails at once if an earlier login has timed out, and the host is still off.
    pub(super) async fn open(
        &self,
        login: &SshLogin,
        host: &str,
    ) -> Result<RootShell, NoRootShell> {
        self.check_is_not_still_off(host)
            .await
            .map_err(|why| NoRootShell { why, has_answered: false })?;

        let contact = loop {
            self.wait_for_result(login, host).await;
            let mut result = None;
            self.state.send_modify(|state| result = state.take_result(host));
            // Without a result, another client of this dialer has taken it.
            if let Some(result) = result {
                break result.map_err(|why| NoRootShell { why, has_answered: false })?;
            }
        };

        let is_unanswered = contact.is_unanswered();
        let shell = login.finish(contact).await;
        let timeout = shell.as_ref().err().filter(|_| is_unanswered).map(|it| it.why.clone());
        self.state.send_modify(|state| match timeout {
            Some(why) => drop(state.timeouts.insert(host.to_owned(), why)),
            None => drop(state.timeouts.remove(host)),
        });
        shell
    }

    /// Waits for the result of a login, and fails as soon as the host is seen to be off. The login then goes on.
    pub(super) async fn check_is_on(&self, login: &SshLogin, host: &str) -> Result<(), Finding> {
        self.begin(login, host);
        self.check_is_not_still_off(host).await?;

        let is_off = async {
            // The port is polled already if the login is late beside the others.
            if self.is_port_silent(host).await {
                return;
            }
            sleep_until(self.began(host) + LATE_BY_ITSELF).await;
            if let Some(port) = self.port(host) {
                self.ports.watch(&port);
            }
            if !self.is_port_silent(host).await {
                pending::<()>().await;
            }
        };

        tokio::select! {
            biased;
            () = self.wait_for_result(login, host) => return Ok(()),
            () = is_off => {}
        }
        let why = does_not_answer(host);
        self.state.send_modify(|state| drop(state.timeouts.insert(host.to_owned(), why.clone())));
        Err(why)
    }

    /// Like [`check_is_on`](Self::check_is_on), but also fails if the login takes much longer than those to other
    /// hosts.
    pub(super) async fn check_answers_soon(
        &self,
        login: &SshLogin,
        host: &str,
    ) -> Result<(), Finding> {
        self.drop_if_outdated(host, Instant::now()).await;
        let limit = MARGIN + 2 * self.state.borrow().slowest.unwrap_or_default();
        tokio::select! {
            biased;
            checked = self.check_is_on(login, host) => checked,
            () = sleep(limit) => Err(does_not_answer(host)),
        }
    }

    /// Whether a host has answered a login that no script has used yet.
    pub(super) fn has_answered(&self, host: &str) -> bool {
        let state = self.state.borrow();
        let result = state.open.get(host).and_then(|dial| dial.result.as_ref());
        result.is_some_and(|result| result.as_ref().is_ok_and(|it| !it.is_unanswered()))
    }

    /// Makes the next login to a host wait in full. Call it when something may have switched that host on.
    pub(super) fn forget_timeout(&self, host: &str) {
        self.state.send_modify(|state| drop(state.timeouts.remove(host)));
    }

    async fn check_is_not_still_off(&self, host: &str) -> Result<(), Finding> {
        let timeout = self.state.borrow().timeouts.get(host).cloned();
        match timeout {
            Some(why) if !self.has_answered(host) && self.is_port_silent(host).await => Err(why),
            _ => Ok(()),
        }
    }

    /// Waits until a login has a result that tells of the host as it is now.
    async fn wait_for_result(&self, login: &SshLogin, host: &str) {
        let asked = Instant::now();
        let has_ended = |state: &Dials| state.open.get(host).is_none_or(|it| it.result.is_some());
        loop {
            self.begin(login, host);
            debug_log::note(format_args!("waiting for ssh to {host}"));
            // The sender lives as long as this call.
            let _ = self.state.subscribe().wait_for(has_ended).await;
            if !self.drop_if_outdated(host, asked).await {
                return;
            }
        }
    }

    /// Forgets a login that has got no answer, if it began so long before `asked` that the host may be back. Returns
    /// whether it did.
    async fn drop_if_outdated(&self, host: &str, asked: Instant) -> bool {
        let is_old = |state: &Dials| {
            state
                .open
                .get(host)
                .is_some_and(|dial| dial.began + RECENT < asked && dial.is_unanswered())
        };
        if !is_old(&self.state.borrow()) || self.is_port_silent(host).await {
            return false;
        }
        self.state.send_if_modified(|state| is_old(state) && state.open.remove(host).is_some())
    }

    /// Whether the polls of a host's ssh port get no answer. False if it is not polled.
    async fn is_port_silent(&self, host: &str) -> bool {
        let Some(port) = self.port(host) else { return false };
        self.ports.is_silent(&port).await
    }

    fn port(&self, host: &str) -> Option<Url> {
        self.state.borrow().ports.get(host).cloned()
    }

    fn began(&self, host: &str) -> Instant {
        self.state.borrow().open.get(host).map_or_else(Instant::now, |dial| dial.began)
    }
}

impl Dials {
    fn take_result(&mut self, host: &str) -> Option<Result<FirstContact, Finding>> {
        let result = self.open.get_mut(host)?.result.take()?;
        self.open.remove(host);
        Some(result)
    }
}

impl Dial {
    /// False for a login that was rejected. It is never repeated unasked, because tools such as fail2ban count those.
    fn is_unanswered(&self) -> bool {
        self.result
            .as_ref()
            .is_none_or(|result| result.as_ref().is_ok_and(FirstContact::is_unanswered))
    }
}

/// Logs in as far as the host's first answer, and begins to poll its port if that takes longer than on other hosts.
async fn dial_host(
    login: SshLogin,
    host: String,
    began: Instant,
    is_late: bool,
    state: watch::Sender<Dials>,
    ports: Arc<SilentPorts>,
) {
    let attempt = async {
        let to = login.destination(&host).await?;
        let Some(port) = to.direct_port() else { return with_turn(to.dial()).await };
        state.send_modify(|state| drop(state.ports.insert(host.clone(), port.clone())));

        let poll_if_late = async {
            if !is_late {
                let slowest = state
                    .subscribe()
                    .wait_for(|it| it.slowest.is_some())
                    .await
                    .map(|it| it.slowest);
                sleep_until(began + late_after(slowest.ok().flatten().unwrap_or_default())).await;
            }
            ports.watch(&port);
        };
        with_background(poll_if_late, to.dial()).await
    };

    let result = attempt.await;
    state.send_modify(|state| {
        if result.as_ref().is_ok_and(|contact| !contact.is_unanswered()) {
            state.slowest = state.slowest.max(Some(began.elapsed()));
        }
        // A newer login may have replaced this one.
        if let Some(dial) = state.open.get_mut(&host).filter(|dial| dial.began == began) {
            dial.result = Some(result);
        }
    });
}
