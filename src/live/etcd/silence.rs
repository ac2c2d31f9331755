//! Polls the ports of hosts that are off in the background, so that no observation has to wait for them again.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use super::network::{Network, PortState};
use super::timeouts::CONNECT;
use crate::base::url::Url;

/// How long a port counts as silent after the start of an unanswered connection attempt. By then the next attempt
/// should have ended.
const RECENT: Duration = CONNECT.saturating_mul(2).saturating_add(Duration::from_millis(250));

/// The ports that are polled, each with its last attempt. A poll ends with its first answer, or when this is dropped.
#[derive(Debug, Default)]
pub(crate) struct SilentPorts {
    network: Network,
    polls: Mutex<BTreeMap<Url, watch::Receiver<Option<ConnectionAttempt>>>>,
}

#[derive(Clone, Copy, Debug)]
struct ConnectionAttempt {
    began: Instant,
    port: PortState,
}

impl SilentPorts {
    pub(super) fn new(network: Network) -> Self {
        Self { network, polls: Mutex::default() }
    }

    /// Begins to poll a port that may be silent.
    pub(crate) fn watch(&self, url: &Url) {
        self.start(url, None);
    }

    /// Begins to poll a port at which a connection has just timed out.
    pub(super) fn record_timeout(&self, url: &Url) {
        let began = Instant::now().checked_sub(CONNECT);
        self.start(url, began.map(|began| ConnectionAttempt { began, port: PortState::Silent }));
    }

    /// Whether the background poll of this port still gets no answer. Returns false, without connecting, if the port is
    /// not polled.
    pub(crate) async fn is_silent(&self, url: &Url) -> bool {
        self.latest(url).await == Some(PortState::Silent)
    }

    /// Tries a port, unless it is known to be silent.
    pub(super) async fn try_port(&self, url: &Url) -> PortState {
        if self.is_silent(url).await {
            return PortState::Silent;
        }

        let port = self.network.try_port(url).await;
        if port == PortState::Silent {
            self.record_timeout(url);
        }
        port
    }

    /// Returns the latest result for a polled port. Waits for the current attempt if the previous one is too old, as
    /// after this process was suspended.
    async fn latest(&self, url: &Url) -> Option<PortState> {
        let mut attempts = self.polls().get(url)?.clone();
        let counts = |last: &Option<ConnectionAttempt>| {
            last.is_some_and(|last| {
                last.port != PortState::Silent || last.began.elapsed() <= RECENT
            })
        };
        let port = attempts.wait_for(counts).await.ok().and_then(|last| Some((*last)?.port));
        if port != Some(PortState::Silent) {
            self.polls().remove(url);
        }
        port
    }

    fn start(&self, url: &Url, last: Option<ConnectionAttempt>) {
        self.polls().entry(url.clone()).or_insert_with(|| {
            let (sender, receiver) = watch::channel(last);
            tokio::spawn(poll(self.network.clone(), url.clone(), sender));
            receiver
        });
    }

    fn polls(&self) -> MutexGuard<'_, BTreeMap<Url, watch::Receiver<Option<ConnectionAttempt>>>> {
        self.polls.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn poll(network: Network, url: Url, attempts: watch::Sender<Option<ConnectionAttempt>>) {
    network.prepare(&url).await;
    loop {
        let began = Instant::now();
        let port = network.try_port(&url).await;
        // An attempt that ends too late to count would keep an observation waiting for ever.
        let port = if began.elapsed() < RECENT { port } else { port.max(PortState::Closed) };
        if attempts.send(Some(ConnectionAttempt { began, port })).is_err()
            || port != PortState::Silent
        {
            return;
        }
        sleep_until(began + CONNECT).await;
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_timeout_counts_only_while_it_is_recent_and_until_there_is_an_answer() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = Url::observed(&format!("http://{}", listener.local_addr().unwrap()));
        let ports = SilentPorts::default();
        let timeout_at = |began| Some(ConnectionAttempt { began, port: PortState::Silent });

        // This beginning stays recent however slow the test is.
        ports.start(&url, timeout_at(Instant::now() + 1000 * RECENT));
        assert!(ports.is_silent(&url).await);
        let mut attempts = ports.polls()[&url].clone();
        attempts.changed().await.unwrap();
        assert_eq!(ports.try_port(&url).await, PortState::Open);

        ports.start(&url, timeout_at(Instant::now() - 2 * RECENT));
        assert!(!ports.is_silent(&url).await);
    }
}
