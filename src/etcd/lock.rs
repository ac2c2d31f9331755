//! The lock that prevents concurrent runs: a key in the cluster, attached to a lease.
//!
//! The key's value names the holder. If the holder dies, the lease expires and etcd deletes the key.

use std::env;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::process;
use std::sync::Arc;
use std::time::Duration;

use etcd_client::{Client, Compare, CompareOp, Error, PutOptions, Txn, TxnOp};
use rustix::system::uname;
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep};

use super::login::is_about_users;
use super::{Cluster, words};
use crate::amount::TimeSpan;
use crate::finding::{Finding, Severity};
use crate::member::ClusterId;

/// The lock's key. The etcd user that applies a plan needs read and write permission on it.
const KEY: &str = "etcdplan/lock";

/// How long a lock outlives its holder.
const TTL: Duration = Duration::from_secs(15);

/// How often the lease is renewed.
const RENEWAL: Duration = Duration::from_secs(3);

/// The delay before retrying a failed renewal, or a lock that another run holds.
const RETRY: Duration = Duration::from_millis(500);

/// How long one member may take to answer.
pub(super) const LIMIT: Duration = Duration::from_secs(2);

/// A lock that we hold. If it is dropped without being released, it expires after 15 s.
#[derive(Debug)]
pub struct Lock {
    cluster: Arc<Cluster>,
    lease: i64,
    renewed: watch::Receiver<Instant>,
    keeper: AbortHandle,
}

impl Lock {
    /// Takes the lock for `holder`. If another run holds it for longer than `wait`, the error names that run.
    pub async fn take(
        cluster: &Arc<Cluster>,
        holder: &str,
        wait: Duration,
    ) -> Result<Self, Finding> {
        let began = Instant::now();
        if cluster.known().endpoints.is_empty() {
            // Discover the members first: a given endpoint may be down, or another host's `127.0.0.1`.
            let refused = cluster.look().await.err().into_iter().flatten().next();
            if let Some(finding) = refused {
                return Err(finding);
            }
        }
        loop {
            let taken = match find_holder(cluster).await {
                Ok(None) => Self::try_take(cluster, holder).await,
                Ok(Some((other, _))) => Err(held(&other)),
                Err(error) => Err(unavailable(&error)),
            };
            match taken {
                Err(finding) if finding.severity == Severity::NotYet && began.elapsed() < wait => {
                    sleep(RETRY.min(wait.saturating_sub(began.elapsed()))).await;
                }
                taken => return taken,
            }
        }
    }

    /// When the last acknowledged renewal was sent. The lock is valid for 15 s from then, so an action may be
    /// sent only shortly afterwards.
    pub fn renewed_at(&self) -> Instant {
        *self.renewed.borrow()
    }

    /// Fails if the lock was last confirmed more than `most` ago: another run may hold it by now.
    pub fn check(&self, most: Duration) -> Result<(), Finding> {
        let age = self.renewed_at().elapsed();
        if age <= most {
            return Ok(());
        }
        // An election can delay the renewal, so the error is temporary until the lease expires.
        let refuse = if age > TTL { Finding::refusal } else { Finding::not_yet };
        Err(refuse("E0432", format!("the lock was not confirmed for {}", TimeSpan(most)))
            .help("check that this machine reaches the members and that no other apply is running; then run it again"))
    }

    /// Releases the lock. If no member answers, the lease expires by itself.
    pub async fn release(self) {
        let revoke = async |mut client: Client| client.lease_revoke(self.lease).await;
        let _ = self.cluster.ask_any(LIMIT, revoke).await;
    }

    async fn try_take(cluster: &Arc<Cluster>, holder: &str) -> Result<Self, Finding> {
        let sent = Instant::now();
        let grant =
            async |mut client: Client| client.lease_grant(TTL.as_secs().cast_signed(), None).await;
        let granted = cluster.ask_any(LIMIT, grant).await.map_err(|error| unavailable(&error))?;
        let lease = granted.id();
        let (renew, renewed) = watch::channel(sent);
        let keeper = tokio::spawn(keep(Arc::clone(cluster), lease, renew)).abort_handle();
        let lock = Self { cluster: Arc::clone(cluster), lease, renewed, keeper };
        match lock.write(holder).await {
            Ok(()) => Ok(lock),
            Err(finding) => {
                lock.release().await;
                Err(finding)
            }
        }
    }

    async fn write(&self, holder: &str) -> Result<(), Finding> {
        let put = TxnOp::put(KEY, holder, Some(PutOptions::new().with_lease(self.lease)));
        let is_free = Compare::create_revision(KEY, CompareOp::Equal, 0);
        let txn = Txn::new().when([is_free]).and_then([put]);
        let written = async |mut client: Client| client.txn(txn.clone()).await;
        let written = self.cluster.ask_any(LIMIT, written).await;
        if written.map_err(|error| unavailable(&error))?.succeeded() {
            return Ok(());
        }
        // An earlier attempt may have written the key and lost the response, so check the key's lease.
        match find_holder(&self.cluster).await.map_err(|error| unavailable(&error))? {
            Some((_, lease)) if lease == self.lease => Ok(()),
            Some((other, _)) => Err(held(&other)),
            None => Err(held("one that has just ended")),
        }
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        self.keeper.abort();
    }
}

/// Renews the lease, and confirms that the key is still there and ours.
async fn keep(cluster: Arc<Cluster>, lease: i64, renew: watch::Sender<Instant>) {
    let mut pause = RENEWAL;
    loop {
        sleep(pause).await;
        let sent = Instant::now();
        // Opening the keep-alive stream renews the lease.
        let renewed = cluster.ask_any(LIMIT, async |mut client: Client| {
            client.lease_keep_alive(lease).await.map(drop)
        });
        let is_ours = renewed.await.is_ok()
            && matches!(find_holder(&cluster).await, Ok(Some((_, found))) if found == lease);
        if is_ours {
            renew.send_replace(sent);
        }
        pause = if is_ours { RENEWAL } else { RETRY };
    }
}

/// The lock's current holder and lease id.
async fn find_holder(cluster: &Cluster) -> Result<Option<(String, i64)>, Error> {
    let found =
        cluster.ask_any(LIMIT, async |mut client: Client| client.get(KEY, None).await).await?;
    let key = found.kvs().first();
    Ok(key.map(|key| (String::from_utf8_lossy(key.value()).into_owned(), key.lease())))
}

/// Identifies this run, so that other operators can find it: `alice on bastion (process 4711)`.
pub fn lock_holder() -> String {
    let who = env::var("USER").unwrap_or_else(|_| "somebody".to_owned());
    format!("{who} on {} (process {})", uname().nodename().to_string_lossy(), process::id())
}

/// Locks out other runs on this machine until the returned listener is dropped.
pub fn lock_machine(id: ClusterId) -> Result<UnixListener, Finding> {
    let name = SocketAddr::from_abstract_name(format!("{KEY}/{id}"));
    let taken = name.and_then(|name| UnixListener::bind_addr(&name));
    taken.map_err(|_| held("another process on this machine"))
}

fn held(holder: &str) -> Finding {
    Finding::not_yet("E0440", format!("another apply is running: {holder}"))
        .help("wait for it: `--lock-timeout`")
        .help("if its terminal is gone: `kill -KILL` its process, and run this again to continue")
        .help(format!("if it has died, its lock expires within {}", TimeSpan(TTL)))
}

pub(super) fn unavailable(error: &Error) -> Finding {
    let words = words(error);
    let finding = if is_about_users(&words) {
        Finding::error("E0442", "the user may not take the lock")
            .help("log in as a user with the role `root`, who may also change members")
            .help("grant its role the keys: `etcdctl role grant-permission ROLE readwrite etcdplan/ --prefix`")
    } else if words.contains("space exceeded") || words.contains("corrupt cluster") {
        Finding::warning(
            "W0441",
            "an alarm is active, so the lock only stops other applies on this machine",
        )
    } else {
        Finding::not_yet("E0441", "the lock cannot be taken")
    };
    finding.detail(words).help("to apply without the lock: `--lock none`")
}
