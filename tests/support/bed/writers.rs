//! Clients that write to every host while the cluster changes, and remember what was acknowledged.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use etcd_client::{Channel, Client, GetOptions};
use hyper_rustls::HttpsConnector;
use hyper_util::client::legacy::connect::HttpConnector;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};
use tokio::runtime::{Builder, Runtime};
use tokio::time::{sleep, timeout};
use tonic::transport::Endpoint;
use tower::ServiceExt as _;
use tower::util::BoxCloneSyncService;

use crate::bed::cluster::endpoint;
use crate::bed::{folder, wait_for};

/// One client for each host, whether or not it has a member.
pub struct Writers {
    is_over: Arc<AtomicBool>,
    writers: Vec<Writer>,
}

/// Writes the keys `hHOST/0`, `hHOST/1` and so on.
struct Writer {
    host: usize,
    acknowledged: Arc<AtomicUsize>,
    thread: JoinHandle<()>,
}

impl Writers {
    /// Returns when the first members have acknowledged writes.
    pub fn start() -> Self {
        let is_over = Arc::new(AtomicBool::new(false));
        let writers = (1..=5).map(|host| {
            let acknowledged = Arc::new(AtomicUsize::new(0));
            let (count, is_over) = (Arc::clone(&acknowledged), Arc::clone(&is_over));
            let thread = thread::spawn(move || runtime().block_on(write(host, &count, &is_over)));
            Writer { host, acknowledged, thread }
        });
        let writers = Self { writers: writers.collect(), is_over };
        writers.await_writes(&[1, 2, 3]);
        writers
    }

    /// Stops the writers, and checks that each of these members takes writes and has every acknowledged one.
    pub fn verify(self, members: &[usize]) {
        self.await_writes(members);
        self.is_over.store(true, Ordering::Relaxed);
        let mut written = Vec::new();
        for Writer { host, acknowledged, thread } in self.writers {
            thread.join().unwrap();
            written
                .extend((0..acknowledged.load(Ordering::Relaxed)).map(|n| format!("h{host}/{n}")));
        }
        for &member in members {
            let found = wait_for("the keys", || runtime().block_on(keys(member)));
            let lost: Vec<_> = written.iter().filter(|key| !found.contains(*key)).collect();
            assert!(lost.is_empty(), "h{member} lacks acknowledged writes: {lost:?}");
        }
        println!("{} writes were acknowledged, and each member has them all", written.len());
    }

    fn await_writes(&self, members: &[usize]) {
        for writer in self.writers.iter().filter(|writer| members.contains(&writer.host)) {
            let count = || writer.acknowledged.load(Ordering::Relaxed);
            let before = count();
            wait_for(&format!("a write to h{}", writer.host), || (count() > before).then_some(()));
        }
    }
}

/// A write that is not acknowledged is repeated, since its outcome is unknown.
async fn write(host: usize, acknowledged: &AtomicUsize, is_over: &AtomicBool) {
    let mut client = connect(host).await;
    while !is_over.load(Ordering::Relaxed) {
        let key = format!("h{host}/{}", acknowledged.load(Ordering::Relaxed));
        if let Ok(Ok(_)) = timeout(Duration::from_secs(5), client.put(key, "", None)).await {
            acknowledged.fetch_add(1, Ordering::Relaxed);
        } else {
            // A host that lost its power never closes the connection.
            client = connect(host).await;
        }
        // Leave the CPU to the hosts.
        sleep(Duration::from_millis(100)).await;
    }
}

async fn keys(host: usize) -> Option<BTreeSet<String>> {
    let found = connect(host).await.get("h", Some(GetOptions::new().with_prefix())).await.ok()?;
    Some(found.kvs().iter().map(|pair| pair.key_str().unwrap().to_owned()).collect())
}

/// The client connects on its first call.
pub async fn connect(host: usize) -> Client {
    let certificate = |file| CertificateDer::from_pem_file(folder().join(file)).unwrap();
    let key = PrivateKeyDer::from_pem_file(folder().join("client.key")).unwrap();
    let mut roots = RootCertStore::empty();
    let authorities = CertificateDer::pem_file_iter(folder().join("ca.crt")).unwrap();
    roots.add_parsable_certificates(authorities.map(Result::unwrap));
    #[expect(deprecated, reason = "ring is the only provider in this build")]
    let tls = ClientConfig::builder().with_root_certificates(roots);
    let mut tls = tls.with_client_auth_cert(vec![certificate("client.crt")], key).unwrap();
    tls.alpn_protocols = vec![b"h2".to_vec()];
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    let channel = Endpoint::from_shared(endpoint(host)).unwrap();
    let channel = channel.connect_with_connector_lazy(HttpsConnector::from((tcp, tls)));
    let channel = Channel::Custom(BoxCloneSyncService::new(channel.map_err(Into::into)));
    Client::from_channel(channel, None).await.unwrap()
}

pub fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}
