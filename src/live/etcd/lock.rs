//! The lock that prevents concurrent runs: a key in the cluster, attached to a lease.
//!
//! The key's value names the holder and the cluster. If the holder dies, the lease expires and etcd deletes the key.
//! A backup may contain the lock, so one that names another cluster has no holder here.

use std::env;
use std::os::unix::net::UnixListener;
use std::process;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use etcd_client::{Client, Compare, CompareOp, Error, PutOptions, ResponseHeader, Txn, TxnOp};
use rustix::process::geteuid;
use rustix::system::uname;
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, sleep_until};

use super::login::is_auth_error;
use super::{Cluster, error_message, timeouts};
use crate::base::amount::TimeSpan;
use crate::base::finding::{Code, Finding, Severity};
use crate::base::help::{HintPremise, HintTask, StockHint};
use crate::model::cluster::member::ClusterId;

/// The lock's key. The etcd user that applies a plan needs read and write permission on it.
const KEY: &str = "etcdplan/lock";

/// The separator between the holder and the cluster id in the lock key's value. Earlier releases write only the holder.
const IN_CLUSTER: &str = ", in cluster ";

/// How long a lock outlives its holder.
const TTL: Duration = Duration::from_secs(15);

/// How many seconds after its lease expired a lock counts as stuck. The leader revokes expired leases twice a second.
const OVERDUE_SECONDS: i64 = 2;

/// How often the lease is renewed.
const RENEWAL: Duration = Duration::from_secs(3);

/// The delay before retrying a failed renewal, or a lock that another run holds.
const RETRY: Duration = Duration::from_millis(500);

/// The error message for a write that was refused because this run no longer holds the lock.
pub const LOCK_IS_LOST: &str = "this run has lost its lock";

/// When a renewal was sent, by both the monotonic and the wall clock. The monotonic clock stops while a laptop sleeps,
/// but the lease still expires.
#[derive(Clone, Copy, Debug)]
struct RenewalTime {
    instant: Instant,
    date: SystemTime,
}

impl RenewalTime {
    #[expect(clippy::disallowed_methods, reason = "only a run has a lock")]
    fn now() -> Self {
        Self { instant: Instant::now(), date: SystemTime::now() }
    }
}

/// A lock that we hold. If it is dropped without being released, it expires after 15 s.
#[derive(Debug)]
pub struct Lock {
    cluster: Arc<Cluster>,
    lease: i64,
    renewed: watch::Receiver<RenewalTime>,
    keeper: AbortHandle,
}

/// The outcome of one attempt to take the lock.
#[derive(Debug)]
pub enum LockAttempt<L = Lock> {
    /// This run now holds the lock.
    Taken(L),
    /// Another run holds the lock or has just released it, or the lock is stuck. The finding says which.
    Held(Finding),
    /// An alarm prevents etcd from writing any key. The finding is a warning.
    BlockedByAlarm(Finding),
}

impl Lock {
    /// Takes the lock for `holder`. If another run holds it for longer than `wait`, the error names that run.
    pub async fn take(
        cluster: &Arc<Cluster>,
        holder: &str,
        wait: Duration,
    ) -> Result<Self, Finding> {
        let began = Instant::now();
        discover_members(cluster).await?;

        loop {
            let finding = match Self::attempt(cluster, holder).await {
                Ok(LockAttempt::Taken(lock)) => return Ok(lock),
                Ok(LockAttempt::BlockedByAlarm(warning)) => return Err(warning),
                Ok(LockAttempt::Held(finding)) | Err(finding) => finding,
            };
            if finding.severity != Severity::NotYet || began.elapsed() >= wait {
                return Err(finding);
            }
            sleep(RETRY.min(wait.saturating_sub(began.elapsed()))).await;
        }
    }

    /// Tries once to take the lock for `holder`.
    pub(crate) async fn attempt(
        cluster: &Arc<Cluster>,
        holder: &str,
    ) -> Result<LockAttempt, Finding> {
        discover_members(cluster).await?;
        match Self::try_take(cluster, holder).await.map_err(|error| error_message(&error)) {
            Err(why) if is_alarm(&why) => Ok(LockAttempt::BlockedByAlarm(key_unavailable(why))),
            attempt => attempt.map_err(key_unavailable),
        }
    }

    /// When the last acknowledged renewal was sent. The lock is valid for 15 s from then, so an action may be
    /// sent only shortly afterwards.
    pub fn renewed_at(&self) -> Instant {
        self.renewed.borrow().instant
    }

    /// Returns the time since the last acknowledged renewal was sent.
    pub(crate) fn age(&self) -> Duration {
        let RenewalTime { instant, date } = *self.renewed.borrow();
        instant.elapsed().max(date.elapsed().unwrap_or_default())
    }

    /// Fails if the lock was last confirmed more than `most` ago: another run may hold it by now.
    pub fn check(&self, most: Duration) -> Result<(), Finding> {
        check_lock_age(self.age(), most)
    }

    /// Releases the lock. If no member answers, the lease expires by itself.
    pub async fn release(self) {
        let revoke = async |mut client: Client| client.lease_revoke(self.lease).await;
        let _ = self.cluster.ask_any(timeouts::KEY, revoke).await;
    }

    async fn try_take(cluster: &Arc<Cluster>, holder: &str) -> Result<LockAttempt, Error> {
        match find_holder(cluster).await? {
            Some(LockHolder { lease, is_restored: true, .. }) => {
                let revoke = async |mut client: Client| client.lease_revoke(lease).await;
                // If that fails, the lease has expired or will expire.
                let _ = cluster.ask_any(timeouts::KEY, revoke).await;
            }
            Some(other) if other.is_overdue(cluster).await => {
                return Ok(LockAttempt::Held(stuck(cluster, &other.name).await));
            }
            Some(other) => return Ok(LockAttempt::Held(held(&other.name))),
            None => {}
        }

        let sent = RenewalTime::now();
        let grant =
            async |mut client: Client| client.lease_grant(TTL.as_secs().cast_signed(), None).await;
        let granted = cluster.ask_any(timeouts::KEY, grant).await?;
        let lease = granted.id();

        let (renew, renewed) = watch::channel(sent);
        let keeper = tokio::spawn(keep_alive(Arc::clone(cluster), lease, renew)).abort_handle();
        let lock = Self { cluster: Arc::clone(cluster), lease, renewed, keeper };

        let not_taken = match lock.write(holder, granted.header().map(cluster_id)).await {
            Ok(Some(found)) if found.lease == lease => {
                cluster.state().lease_of_lock = Some(lease);
                return Ok(LockAttempt::Taken(lock));
            }
            Ok(Some(other)) => Ok(LockAttempt::Held(held(&other.name))),
            Ok(None) => Ok(LockAttempt::Held(held("its lock was released just now"))),
            Err(error) => Err(error),
        };
        lock.release().await;
        not_taken
    }

    /// Writes the key unless it exists, and returns who holds the lock afterwards.
    async fn write(
        &self,
        holder: &str,
        cluster: Option<ClusterId>,
    ) -> Result<Option<LockHolder>, Error> {
        let value = cluster.map_or(holder.to_owned(), |id| format!("{holder}{IN_CLUSTER}{id}"));
        let put = TxnOp::put(KEY, value, Some(PutOptions::new().with_lease(self.lease)));
        let is_free = Compare::create_revision(KEY, CompareOp::Equal, 0);
        let txn = Txn::new().when([is_free]).and_then([put]);

        let written = async |mut client: Client| client.txn(txn.clone()).await;
        if self.cluster.ask_any(timeouts::KEY, written).await?.succeeded() {
            return Ok(Some(LockHolder {
                name: holder.to_owned(),
                lease: self.lease,
                is_restored: false,
            }));
        }
        // An earlier attempt may have written the key and lost the response, so it may still be ours.
        find_holder(&self.cluster).await
    }
}

impl Drop for Lock {
    fn drop(&mut self) {
        self.keeper.abort();
        self.cluster.state().lease_of_lock.take_if(|lease| *lease == self.lease);
    }
}

impl Cluster {
    /// Names the run that holds the lock. Returns `None` if no live run holds it, or it cannot be read.
    pub(crate) async fn lock_holder(&self) -> Option<String> {
        let holder = find_holder(self).await.ok()??;
        if holder.is_restored || holder.is_overdue(self).await {
            return None;
        }
        Some(holder.name)
    }

    /// Returns the transaction condition that this client still holds the lock. It is empty if the client has not taken
    /// the lock.
    pub(super) fn still_has_lock(&self) -> Vec<Compare> {
        let lease = self.state().lease_of_lock;
        lease.map(|lease| Compare::lease(KEY, CompareOp::Equal, lease)).into_iter().collect()
    }
}

/// Builds the error for a run that lost its lock, which another apply may have taken since.
pub(crate) fn lost_lock() -> Finding {
    Code::LockLost
        .error(LOCK_IS_LOST)
        .detail(
            "another apply may have changed the cluster meanwhile, so this run records nothing \
             more",
        )
        .help(
            HintPremise::Confirmed
                .say("if this change is still wanted, run the same command again")
                .asks(HintTask::Repeat),
        )
}

/// Fails if `age`, the time since the lock was last renewed, exceeds `most`: another run may hold the lock by now.
pub(crate) fn check_lock_age(age: Duration, most: Duration) -> Result<(), Finding> {
    if age <= most {
        return Ok(());
    }
    // An election can delay the renewal, so the error is temporary until the lease expires.
    let refuse = if age > TTL { Code::refusal } else { Code::not_yet };
    Err(refuse(Code::LockLost, format!("the lock was not renewed for {}", TimeSpan(most))).help(
        "check that this machine reaches the members and that no other apply is running; then run \
         the same command again",
    ))
}

/// Keeps renewing the lock's lease until the task is aborted. A renewal counts only if the lock key is still ours.
async fn keep_alive(cluster: Arc<Cluster>, lease: i64, renew: watch::Sender<RenewalTime>) {
    loop {
        // The lock's age counts from when a renewal was sent, so a slow answer must not delay the next one.
        let due = renew.borrow().instant + RENEWAL;
        sleep_until(due).await;

        let sent = RenewalTime::now();
        // Opening the keep-alive stream renews the lease.
        let renewed = cluster.ask_any(timeouts::KEY, async |mut client: Client| {
            client.lease_keep_alive(lease).await.map(drop)
        });
        let is_ours = renewed.await.is_ok()
            && matches!(find_holder(&cluster).await, Ok(Some(found)) if found.lease == lease);
        if is_ours {
            renew.send_replace(sent);
        } else {
            sleep(RETRY).await;
        }
    }
}

/// Finds the members' endpoints, if they are not known yet. A configured endpoint may be down, or may be the
/// `127.0.0.1` of another host.
async fn discover_members(cluster: &Cluster) -> Result<(), Finding> {
    if !cluster.state().endpoints.is_empty() {
        return Ok(());
    }
    cluster.look().await.err().into_iter().flatten().next().map_or(Ok(()), Err)
}

/// The run that holds the lock.
struct LockHolder {
    name: String,
    lease: i64,
    /// Whether the lock was restored from a backup of another cluster.
    is_restored: bool,
}

impl LockHolder {
    /// Whether the holder's lease has expired, and etcd has failed to revoke it. The lease's TTL then keeps falling
    /// below zero, whereas that of an unknown lease is -1.
    async fn is_overdue(&self, cluster: &Cluster) -> bool {
        let ask = async |mut client: Client| client.lease_time_to_live(self.lease, None).await;
        cluster.ask_any(timeouts::KEY, ask).await.is_ok_and(|lease| lease.ttl() <= -OVERDUE_SECONDS)
    }
}

async fn find_holder(cluster: &Cluster) -> Result<Option<LockHolder>, Error> {
    let found = cluster
        .ask_any(timeouts::KEY, async |mut client: Client| client.get(KEY, None).await)
        .await?;
    let Some(key) = found.kvs().first() else { return Ok(None) };

    let value = String::from_utf8_lossy(key.value());
    let (name, taken_in) = value.rsplit_once(IN_CLUSTER).unwrap_or((&value, ""));
    let ids = taken_in.parse::<ClusterId>().ok().zip(found.header().map(cluster_id));
    let is_restored = ids.is_some_and(|(then, now)| then.is_other_than(now));
    Ok(Some(LockHolder { name: name.to_owned(), lease: key.lease(), is_restored }))
}

const fn cluster_id(header: &ResponseHeader) -> ClusterId {
    ClusterId::new(header.cluster_id())
}

/// Identifies this run, so that other operators can find it: `alice on bastion (process 4711)`.
pub(crate) fn lock_holder() -> String {
    // The person comes before the account that acts for them.
    let mut names = ["GITHUB_ACTOR", "GITLAB_USER_LOGIN", "SUDO_USER", "USER", "LOGNAME"]
        .into_iter()
        .flat_map(env::var);
    let who = names.find(|name| !name.is_empty()).unwrap_or_else(|| match geteuid() {
        id if id.is_root() => "root".to_owned(),
        id => format!("user {}", id.as_raw()),
    });
    format!("{who} on {} (process {})", uname().nodename().to_string_lossy(), process::id())
}

/// Locks out other runs for this cluster on this machine, until the returned listener is dropped.
#[cfg(target_os = "linux")]
pub fn lock_machine(id: ClusterId) -> Result<UnixListener, Finding> {
    use std::os::linux::net::SocketAddrExt as _;
    use std::os::unix::net::SocketAddr;

    let name = SocketAddr::from_abstract_name(format!("{KEY}/{id}"));
    let taken = name.and_then(|name| UnixListener::bind_addr(&name));
    taken.map_err(|_| held("another process on this machine"))
}

/// Always fails: the lock on this machine is an abstract socket, which only Linux has.
#[cfg(not(target_os = "linux"))]
pub fn lock_machine(_id: ClusterId) -> Result<UnixListener, Finding> {
    Err(Code::CannotAcquireLock
        .not_yet("the lock cannot be taken")
        .detail("an alarm blocks writes to etcd, and the fallback lock needs Linux")
        .detail(
            "`--lock none` runs without a lock, if you are sure that no other apply is running",
        ))
}

fn held(holder: &str) -> Finding {
    Code::LockIsHeld
        .not_yet(format!("another apply is running: {holder}"))
        .help("wait for the other apply to finish: `--lock-timeout`")
        .help(
            "if the other apply has lost its terminal, stop its process with `kill -KILL`, and run \
             this command again to continue",
        )
        .help(format!("if the other apply has crashed, its lock expires within {}", TimeSpan(TTL)))
}

/// The finding for a lock that has outlived its lease. The run keeps waiting unless a member is seen to reject writes,
/// because an overloaded cluster also revokes leases late.
async fn stuck(cluster: &Cluster, holder: &str) -> Finding {
    let message = "the lock is stuck: its lease has expired, but etcd has not removed it";
    let finding = Code::LockOrRecordUnwritable
        .not_yet(message)
        .detail(format!("it was taken by {holder}"))
        .help(StockHint::SkipLock);

    // This write has no effect, but must pass each member's limits.
    let never = Compare::mod_revision(KEY, CompareOp::Less, 0);
    let probe = Txn::new().when([never]).and_then([TxnOp::put(KEY, "", None)]);
    for endpoint in cluster.endpoints() {
        let write = async |mut client: Client| client.txn(probe.clone()).await;
        let Err(error) = cluster.ask(&endpoint, timeouts::KEY, write).await else { continue };
        let why = error_message(&error);
        if exceeded_limit(&why).is_some() || is_alarm(&why) {
            return finding.into_error().detail(format!("`{endpoint}` rejects writes: {why}"));
        }
    }
    finding
}

/// Turns etcd's error message for a failed write of the lock, or of another etcdplan key, into a finding.
pub(crate) fn key_unavailable(message: String) -> Finding {
    if message == LOCK_IS_LOST {
        return lost_lock();
    }
    if let Some(setting) = exceeded_limit(&message) {
        return Code::LockOrRecordUnwritable
            .error("the cluster rejects writes, so this apply cannot be locked or recorded")
            .detail(message)
            .detail(format!("`{setting}` is too low"))
            .help(StockHint::SkipLock);
    }

    let finding = if is_auth_error(&message) {
        Code::LockPermissionDenied
            .error("the etcd user does not have permission to take the lock")
            .help(StockHint::LogInAsRoot)
            .help(
                "if that is a user of your own, grant its role access to etcdplan's keys: `etcdctl \
                 role grant-permission ROLE readwrite etcdplan/ --prefix`",
            )
    } else if is_alarm(&message) {
        Code::AlarmBlocksWrite
            .warning("an alarm is active, so the lock only stops other applies on this machine")
    } else {
        Code::CannotAcquireLock.not_yet("the lock cannot be taken")
    };
    finding.detail(message).help("to apply without the lock: `--lock none`")
}

/// The setting whose limit made etcd reject a request with this message.
fn exceeded_limit(message: &str) -> Option<&'static str> {
    if message.contains("request is too large") {
        return Some("ETCD_MAX_REQUEST_BYTES");
    }
    message.contains("too many operations").then_some("ETCD_MAX_TXN_OPS")
}

/// Whether etcd refuses a write because of NOSPACE or CORRUPT.
pub(super) fn is_alarm(message: &str) -> bool {
    message.contains("space exceeded") || message.contains("corrupt cluster")
}
