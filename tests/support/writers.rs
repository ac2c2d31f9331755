//! Clients that write while a cluster changes, and remember what was acknowledged.

use std::collections::BTreeSet;
use std::mem;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use etcd_client::{Client, ConnectOptions, GetOptions};
use tokio::runtime::Builder;
use tokio::time::{Instant, sleep, timeout};

/// Clients that write a few hundred times per second, each under its own key prefix.
pub struct Writers {
    is_over: Arc<AtomicBool>,
    longest_gap: Arc<Mutex<(Instant, Duration)>>,
    threads: Vec<JoinHandle<u64>>,
}

impl Writers {
    /// Starts writing to whichever endpoints answer.
    pub fn start(endpoints: &[String]) -> Self {
        let is_over = Arc::new(AtomicBool::new(false));
        let longest_gap = Arc::new(Mutex::new((Instant::now(), Duration::ZERO)));
        let threads = (0..4).map(|writer| {
            let (is_over, gap) = (Arc::clone(&is_over), Arc::clone(&longest_gap));
            let endpoints = endpoints.to_vec();
            // The test's own runtime is blocked while it waits for etcdplan.
            thread::spawn(move || {
                let runtime = Builder::new_current_thread().enable_all().build().unwrap();
                runtime.block_on(write(writer, endpoints, is_over, gap))
            })
        });
        let threads = threads.collect();
        Self { is_over, longest_gap, threads }
    }

    /// When a write was last acknowledged.
    pub fn last_write(&self) -> Instant {
        self.longest_gap.lock().unwrap().0
    }

    /// Stops the writers and checks that this member has every acknowledged write. Returns the number of
    /// writes and the longest gap between them.
    pub async fn verify(mut self, endpoint: &str) -> (u64, Duration) {
        self.is_over.store(true, Ordering::Relaxed);
        let mut acknowledged = 0;
        let client = connect(endpoint).await.unwrap();
        for (writer, written) in mem::take(&mut self.threads).into_iter().enumerate() {
            let written = written.join().unwrap();
            let options = GetOptions::new().with_prefix();
            let found = client.kv_client().get(format!("writer{writer}/"), Some(options)).await;
            let found = found.unwrap();
            let values = found.kvs().iter().map(|it| it.key_str().unwrap().to_owned());
            let values: BTreeSet<_> = values.collect();
            let lost = (0..written).find(|n| !values.contains(&format!("writer{writer}/{n}")));
            assert_eq!(lost, None, "a write of writer {writer} was acknowledged, and is lost");
            acknowledged += written;
        }
        let gap = self.longest_gap.lock().unwrap().1;
        (acknowledged, gap)
    }
}

impl Drop for Writers {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Relaxed);
    }
}

pub async fn connect(endpoint: &str) -> Result<Client, etcd_client::Error> {
    let options = ConnectOptions::new().with_connect_timeout(Duration::from_secs(1));
    Client::connect([endpoint], Some(options)).await
}

/// Writes keys in sequence. An unacknowledged write is retried, since its outcome is unknown.
async fn write(
    writer: usize,
    endpoints: Vec<String>,
    is_over: Arc<AtomicBool>,
    gap: Arc<Mutex<(Instant, Duration)>>,
) -> u64 {
    let mut written = 0;
    for endpoint in endpoints.iter().cycle().skip(writer) {
        if is_over.load(Ordering::Relaxed) {
            break;
        }
        let Ok(client) = connect(endpoint).await else { continue };
        while !is_over.load(Ordering::Relaxed) {
            let mut kv = client.kv_client();
            let put = kv.put(format!("writer{writer}/{written}"), "", None);
            // A removed or frozen member answers late or never.
            if !matches!(timeout(Duration::from_secs(1), put).await, Ok(Ok(_))) {
                break;
            }
            written += 1;
            let now = Instant::now();
            {
                let mut gap = gap.lock().unwrap();
                *gap = (now, gap.1.max(now - gap.0));
            }
            // Leave some CPU time for the servers.
            sleep(Duration::from_millis(5)).await;
        }
    }
    written
}
