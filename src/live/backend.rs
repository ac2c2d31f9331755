//! The boundary between the engine and the world.
//!
//! ```text
//! gather, make, preflight, session, ending      decide, and do no I/O of their own
//! ───────────────── Backend ─────────────────
//! real/: etcd's API, the drivers, files         or the simulated world in tests/simulation
//! ```
//!
//! Nothing below the boundary knows what comes next, or why it is asked. So the simulation runs every decision that a
//! real command makes. `live/backend/records/` builds etcdplan's records on the plain keys of [`Etcd`].

pub(crate) mod host_operations;
mod real;
#[warn(clippy::wildcard_enum_match_arm, reason = "a forgotten case can cost a quorum")]
pub(crate) mod records;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use crate::base::amount::Size;
use crate::base::finding::Finding;
use crate::base::url::{Url, Urls};
use crate::base::version::Version;
use crate::live::etcd::LockAttempt;
use crate::live::journal::Fact;
use crate::model::cluster::action::Action;
use crate::model::cluster::member::{ClusterId, MemberId, Name};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::AlarmKind;
use crate::model::evidence::certificates::Certificates;
use crate::model::evidence::comparison::{Comparison, Verification};
use crate::model::evidence::databases::Databases;
use crate::model::evidence::examination::{Contact, EndpointRejection};
use crate::model::evidence::features::Features;
use crate::model::evidence::links::BrokenLink;
use crate::model::evidence::peer_certificates::PeerIssuers;
use crate::model::evidence::process::ProcessCounters;
use crate::model::evidence::silence::Silence;
use crate::model::evidence::v2::V2KeysReport;
use crate::model::topology::Topology;
use crate::plan::Plan;

pub(crate) use crate::live::etcd::keys::{Keys, WriteError};
pub(crate) use host_operations::{HostOperations, OnCopy};

/// The interface through which a run reaches the cluster, the hosts and its journal.
pub trait Backend {
    /// The type of the cluster's client.
    type Etcd: Etcd;
    /// The type that operates on the members' hosts.
    type Hosts: HostOperations;

    /// Returns the cluster's client.
    fn etcd(&self) -> &Arc<Self::Etcd>;

    /// Returns the interface to the members' hosts.
    fn hosts(&self) -> &Self::Hosts;

    /// Returns the interface to the members' hosts, to read them again.
    fn hosts_mut(&mut self) -> &mut Self::Hosts;

    /// Returns a channel with the number of times that Ctrl-C was pressed.
    fn interrupts(&self) -> &watch::Receiver<u32>;

    /// Writes to the plan's journal. The entry is on disk when this returns.
    fn write_journal(&mut self, line: JournalLine<'_>) -> Result<(), Finding>;

    /// Returns the time at which an earlier run on this machine finished the plan, if the journal records that.
    fn finished_at(&self) -> Option<&str>;

    /// When earlier runs of the plan on this machine first stopped each member, in seconds since 1970.
    fn earlier_stops(&self) -> BTreeMap<Name, i64>;
}

/// An entry that a run writes to its journal.
#[derive(Debug)]
pub enum JournalLine<'a> {
    /// The start or resumption of a run, with the operator's name and the plan.
    Begin(&'a str, &'a Plan),
    /// An event of the run: an action, its answer, a script for the operator, or the end.
    Fact(Fact),
    /// A description of work that is not a step of the plan, such as a hook.
    Remark(&'a str),
}

/// The source of time, which the simulation replaces.
pub trait Clock {
    /// Returns the monotonic time, measured from an arbitrary starting point.
    fn now(&self) -> Duration;

    /// The date and time: UTC, RFC 3339, whole seconds.
    fn date(&self) -> String;

    /// Waits for `span`.
    fn sleep(&self, span: Duration) -> impl Future<Output = ()>;
}

/// A client of the cluster.
pub trait Etcd: Clock + Sized {
    /// The cluster's lock, while this run holds it.
    type Lease: Lease;
    /// The lock on this machine, which is released when it is dropped.
    type LocalLock;

    /// Returns a client that also tries the URLs in `more`, and already knows the members of `lost`. A lost cluster may
    /// be unable to list its members.
    fn for_lost_cluster(&self, lost: &Observation, more: &Urls) -> Result<Self, Finding>;

    /// Returns a client that shares no connection with this one, and has read its certificates again.
    fn with_new_connections(&self) -> impl Future<Output = Result<Self, Finding>>;

    /// Closes this client's connections, and continues with the certificates of `other`.
    fn take_connections(&self, other: Self);

    /// Queries all members once, and returns the observation.
    fn ask_members(&self) -> impl Future<Output = Result<Observation, Vec<Finding>>>;

    /// Observes the cluster. A record of the last apply that is deferred on this machine counts as written.
    fn look(&self) -> impl Future<Output = Result<Observation, Vec<Finding>>> {
        Box::pin(async {
            Ok(records::last_apply::with_deferred(self, self.ask_members().await?).await)
        })
    }

    /// Returns what the members reported about their databases in the last observation.
    fn databases(&self) -> Databases;

    /// Returns the counters of a member's process in the last observation.
    fn process_counters(&self, member: MemberId) -> ProcessCounters;

    /// Returns the pairs of followers that could not reach each other in the last observation.
    fn broken_links(&self) -> Vec<BrokenLink>;

    /// Returns the size of a member's database file now, and how much of it is in use.
    fn database_sizes(&self, member: &LiveMember) -> impl Future<Output = Option<(Size, Size)>>;

    /// Returns the revision of the member at an endpoint.
    fn revision(&self, endpoint: &Url) -> impl Future<Output = Option<u64>>;

    /// Returns how many keys the member at an endpoint has.
    fn count_keys(&self, endpoint: &Url) -> impl Future<Output = Option<u64>>;

    /// Runs the quick comparison of the members' data. `verify` is the thorough one.
    fn compare(&self, live: &Observation) -> impl Future<Output = Comparison>;

    /// Compares the hashes of the members' data.
    fn verify(&self, live: &Observation) -> impl Future<Output = Verification>;

    /// Returns the members' certificates, reusing recent handshakes. `took` is the duration of the last observation,
    /// and sets the connection timeout.
    fn certificates(
        &self,
        live: &Observation,
        topology: Option<&Topology>,
        took: Duration,
    ) -> impl Future<Output = Certificates>;

    /// Returns the members' certificates, from new handshakes.
    fn fresh_certificates(
        &self,
        live: &Observation,
        topology: &Topology,
    ) -> impl Future<Output = Certificates>;

    /// Returns the certificate that a URL shows in a new handshake, in Base64.
    fn certificate_at(&self, url: &Url) -> impl Future<Output = Option<String>>;

    /// Returns the CA of each healthy member's peer certificate, from new handshakes.
    fn peer_issuers(&self, live: &Observation) -> impl Future<Output = PeerIssuers>;

    /// Checks which etcd features the cluster uses, as far as they affect an upgrade to `to`.
    fn features(&self, live: &Observation, to: Version) -> impl Future<Output = Features>;

    /// Whether authentication is on, and this client's only login is the certificate of `tls.admin`.
    fn needs_admin_certificate(&self) -> impl Future<Output = bool>;

    /// Asks each member that responded in `live` whether it has keys of the v2 API.
    fn v2_keys(&self, live: &Observation) -> impl Future<Output = Vec<V2KeysReport>>;

    /// Returns the former members whose CORRUPT alarm is still active.
    fn removed_corrupt(&self, live: &Observation) -> impl Future<Output = BTreeSet<MemberId>>;

    /// Returns etcd's error message if the user lacks the `root` role.
    fn denies_root(&self) -> impl Future<Output = Option<String>>;

    /// Whether the metrics of any member show that it is defragmenting.
    fn is_defragmenting(&self) -> impl Future<Output = bool>;

    /// Whether the background connection attempts to all of a member's client URLs time out. False for a member that is
    /// not polled.
    fn is_silent(&self, member: &LiveMember) -> impl Future<Output = bool>;

    /// Calls `tell` with the members that an observation asks, before that observation has ended. Never returns.
    fn follow_asked_members(&self, _tell: impl FnMut(Vec<LiveMember>)) -> impl Future<Output = ()> {
        std::future::pending()
    }

    /// Starts the waits by which a later observation tells who is silent: reads how much the members have received
    /// from their peers, and begins to connect to those peers.
    fn watch_for_silence(&self) -> impl Future<Output = ()>;

    /// Whether a member of the last observation will count as silent if it sends nothing for a little longer.
    fn awaits_silence(&self) -> bool;

    /// Returns the traffic counters which proved, in the last observation, that the survivors receive nothing from any
    /// peer.
    fn silence(&self) -> Silence;

    /// Takes over the traffic counters of an earlier command, so that this command need not wait again to prove
    /// silence.
    fn continue_silence(&self, earlier: &Silence);

    /// Whether something accepts connections at a URL. If a background poll of that URL still times out, this does not
    /// wait.
    fn accepts_connections(&self, url: &Url) -> impl Future<Output = bool>;

    /// Returns the addresses of a host name.
    fn resolve(&self, name: &str) -> impl Future<Output = Option<BTreeSet<String>>>;

    /// Returns the cluster id of the process at a peer URL.
    fn cluster_at_peer_url(&self, url: &Url) -> impl Future<Output = Option<ClusterId>>;

    /// Waits briefly for a member that was just started to answer at its client URLs.
    fn wait_for_start(&self, client_urls: &Urls) -> impl Future<Output = ()>;

    /// Checks whether a client URL answers within `limit` plus the round trips of a new connection.
    fn contact(&self, url: &Url, limit: Duration) -> impl Future<Output = Contact>;

    /// Returns how a URL turns this client away. `None`: it answers or is silent, or this client cannot tell.
    fn rejection_at(&self, _url: &Url) -> impl Future<Output = Option<EndpointRejection>> {
        std::future::ready(None)
    }

    /// Whether the cluster lists this member as a learner now. Unlike an observation, this does not wait for that
    /// member.
    fn is_learner(&self, member: MemberId) -> impl Future<Output = bool>;

    /// Appends an entry to the raft log that changes nothing. Whether it arrives is not checked.
    fn append_entry(&self) -> impl Future<Output = ()>;

    /// Waits until the leader has ended a downgrade to this version. Returns false if the wait times out.
    fn wait_for_end_of_downgrade(&self, to: Version) -> impl Future<Output = bool>;

    /// Sends the API call for an action to the members in `live`. After a *not yet* error, the call may still take
    /// effect.
    fn call(
        &self,
        action: &Action,
        call: EtcdCall<'_>,
        live: &Observation,
    ) -> impl Future<Output = Result<(), Finding>>;

    /// Appends empty entries until these members have written a raft snapshot, and returns how many.
    fn cause_raft_snapshots(
        &self,
        members: &[LiveMember],
        on_progress: impl FnMut(usize),
    ) -> impl Future<Output = Result<usize, Finding>>;

    /// Reads keys with their values. Without a quorum, a member answers from its own data. The error is etcd's message.
    fn read_keys(
        &self,
        keys: Keys<'_>,
        has_quorum: bool,
    ) -> impl Future<Output = Result<BTreeMap<String, Vec<u8>>, String>>;

    /// Writes a key, unless this client has taken the lock and lost it. The error is etcd's message.
    fn write_key(&self, key: &str, value: &str) -> impl Future<Output = Result<(), String>>;

    /// Deletes a key, unless this client has taken the lock and lost it. If the database is full, the lock is not
    /// checked. The error is etcd's message.
    fn delete_key(&self, key: &str) -> impl Future<Output = Result<(), String>>;

    /// Writes a key's current value again, through the member at this endpoint and no other. It never changes the
    /// value.
    fn rewrite_key_through(
        &self,
        endpoint: &Url,
        key: &str,
    ) -> impl Future<Output = Result<(), WriteError>>;

    /// Reads the JSON of a cluster's deferred writes from this machine.
    fn read_deferred(&self, cluster: ClusterId) -> Option<String>;

    /// Replaces a cluster's deferred writes, or deletes them if `text` is `None`. The change is on disk when this
    /// returns.
    fn write_deferred(&self, cluster: ClusterId, text: Option<&str>) -> Result<(), Finding>;

    /// Returns the name by which this run identifies itself: who runs the command, and where.
    fn holder(&self) -> String;

    /// Returns the name of the run that holds the cluster's lock, or `None` if no live run holds it or it cannot be
    /// read.
    fn lock_holder(&self) -> impl Future<Output = Option<String>>;

    /// Tries once to take the cluster's lock.
    fn try_lock(
        self: &Arc<Self>,
    ) -> impl Future<Output = Result<LockAttempt<Self::Lease>, Finding>>;

    /// Locks out the other runs on this machine.
    fn lock_locally(&self, cluster: ClusterId) -> Result<Self::LocalLock, Finding>;
}

/// A call of etcd's API that performs a step.
#[derive(Clone, Copy, Debug)]
pub enum EtcdCall<'a> {
    /// Changes the member list or the leader. The plan gives the members their names.
    Members(&'a Plan),
    /// Saves the database into this file, unless the file exists.
    Backup(&'a Path),
    /// Drops the history before this revision, within this time.
    Compact(u64, Duration),
    /// Defragments this member, within this time.
    Defragment(Option<&'a LiveMember>, Duration),
    /// Ends an alarm.
    Disarm(AlarmKind),
    /// Enables the downgrade to this version.
    EnableDowngrade(Version),
    /// Cancels a downgrade.
    CancelDowngrade,
}

/// The lease on a cluster's lock. It is renewed in the background through the members of the last observation. If it is
/// dropped, the renewals stop and the lock expires.
pub trait Lease {
    /// Returns the age of the last confirmed renewal, counted from when it was sent.
    fn age(&self) -> Duration;

    /// Releases the lock.
    fn release(self) -> impl Future<Output = ()>;
}
