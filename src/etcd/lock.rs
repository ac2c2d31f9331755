//! The lock that keeps other runs out: a key in the cluster, under a lease.
//!
//! The key names its holder. If the holder dies, its lease runs out and the key goes. Beside it stays a
//! note of the last apply.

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
use crate::observation::{LastApply, Observation};

/// Whoever applies needs the right to read and write it.
const KEY: &str = "etcdplan/lock";

/// The note of the last apply, which every look reads.
pub(super) const LAST_APPLY: &str = "etcdplan/last-apply";

/// How long a lock outlives its holder.
const TTL: Duration = Duration::from_secs(15);

/// How often the lease is renewed.
const RENEWAL: Duration = Duration::from_secs(3);

/// How long to wait after a renewal that failed, and for a lock that somebody else holds.
const RETRY: Duration = Duration::from_millis(500);

/// How long one member may take to answer.
const LIMIT: Duration = Duration::from_secs(2);

/// A lock that we hold. Dropped without a release, it runs out after 15 s.
#[derive(Debug)]
pub struct Lock {
    cluster: Arc<Cluster>,
    lease: i64,
    renewed: watch::Receiver<Instant>,
    keeper: AbortHandle,
}

impl Lock {
    /// Takes the lock for a holder, and waits at most so long for another one, whom the finding names.
    pub async fn take(
        cluster: &Arc<Cluster>,
        holder: &str,
        wait: Duration,
    ) -> Result<Self, Finding> {
        let began = Instant::now();
        if cluster.known().endpoints.is_empty() {
            // The endpoints that people gave may be dead, or those of another machine: `127.0.0.1`.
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

    /// When the last renewal was sent that the cluster has acknowledged. An act may be sent only
    /// shortly after: the lock outlives that moment by 15 s.
    pub fn renewed_at(&self) -> Instant {
        *self.renewed.borrow()
    }

    /// Refuses a lock that was not confirmed for longer than this. It may be somebody else's by now.
    pub fn check(&self, most: Duration) -> Result<(), Finding> {
        let age = self.renewed_at().elapsed();
        if age <= most {
            return Ok(());
        }
        // An election may hold up its renewal.
        let refuse = if age > TTL { Finding::refusal } else { Finding::not_yet };
        Err(refuse("E0432", format!("the lock was not confirmed for {}", TimeSpan(most)))
            .help("see that this machine reaches the members, and that nobody else applies a plan; then run it again"))
    }

    /// Gives the lock back. If nobody answers, it runs out.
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
        // An earlier try may have written it without an answer, so the key decides.
        match find_holder(&self.cluster).await.map_err(|error| unavailable(&error))? {
            Some((_, lease)) if lease == self.lease => Ok(()),
            Some((other, _)) => Err(held(&other)),
            None => Err(held("one that has just ended")),
        }
    }
}

impl Cluster {
    /// Leaves a note beside the lock that an apply of this plan changes the cluster, and later that it has
    /// finished. Without a leader there is nobody to take it.
    pub async fn note(
        &self,
        holder: &str,
        plan_id: &str,
        seen: &Observation,
        finished: bool,
    ) -> Result<(), Finding> {
        let last = seen.last_apply.as_ref();
        let is_begun = last.is_some_and(|it| !it.finished && it.plan_id.as_str() == plan_id);
        let is_noted = if finished { !is_begun } else { is_begun };
        if is_noted || seen.leader.is_none() {
            return Ok(());
        }
        let (plan_id, by) = (plan_id.into(), holder.into());
        let raft_index = seen.raft_index.unwrap_or_default();
        let note = LastApply { plan_id, by, raft_index, finished };
        // It has only text and numbers.
        let note = serde_json::to_string(&note).unwrap_or_default();
        let put = async |mut client: Client| client.put(LAST_APPLY, note.clone(), None).await;
        self.ask_any(LIMIT, put).await.map(drop).map_err(|error| unavailable(&error))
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
        // To open the stream is to renew.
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

/// Who holds the lock, and by which lease.
async fn find_holder(cluster: &Cluster) -> Result<Option<(String, i64)>, Error> {
    let found =
        cluster.ask_any(LIMIT, async |mut client: Client| client.get(KEY, None).await).await?;
    let key = found.kvs().first();
    Ok(key.map(|key| (String::from_utf8_lossy(key.value()).into_owned(), key.lease())))
}

/// Who applies here, so that others find the process: `alice on bastion (process 4711)`.
pub fn lock_holder() -> String {
    let who = env::var("USER").unwrap_or_else(|_| "somebody".to_owned());
    format!("{who} on {} (process {})", uname().nodename().to_string_lossy(), process::id())
}

/// Keeps other runs on this machine out, as long as somebody has what it returns.
pub fn lock_machine(id: ClusterId) -> Result<UnixListener, Finding> {
    let name = SocketAddr::from_abstract_name(format!("{KEY}/{id}"));
    let taken = name.and_then(|name| UnixListener::bind_addr(&name));
    taken.map_err(|_| held("somebody else on this machine"))
}

fn held(holder: &str) -> Finding {
    Finding::not_yet("E0440", format!("another apply is running: {holder}"))
        .help("wait for it: `--lock-timeout`")
        .help("if its terminal is gone: `kill -KILL` its process, and run this again to continue")
        .help(format!("if it has died, its lock runs out within {}", TimeSpan(TTL)))
}

fn unavailable(error: &Error) -> Finding {
    let words = words(error);
    let finding = if is_about_users(&words) {
        Finding::error("E0442", "the user may not take the lock")
            .help("log in as a user with the role `root`, who may also change members")
            .help("grant its role the keys: `etcdctl role grant-permission ROLE readwrite etcdplan/ --prefix`")
    } else if words.contains("space exceeded") || words.contains("corrupt cluster") {
        Finding::warning(
            "W0441",
            "an alarm is up, so the lock only stops other applies on this machine",
        )
    } else {
        Finding::not_yet("E0441", "the lock cannot be taken")
    };
    finding.detail(words).help("to apply without the lock: `--lock none`")
}
