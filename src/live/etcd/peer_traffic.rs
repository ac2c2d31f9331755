//! Whether bytes still arrive from a member's peers.
//!
//! A host that loses power closes no connection, so etcd counts it as an active peer until TCP gives up, for minutes.
//! The counters of received bytes tell more, if they are read twice. What they count (`rafthttp/stream.go`):
//!
//! | a living peer sends | how often | counted under |
//! |---|---|---|
//! | to its leader: answers to raft's heartbeats | every 100 ms, and for each linearizable read | its id |
//! | to every member: the link's heartbeats | every 1.7 s | `From="0"` |
//!
//! So a follower's counter for another follower stays unchanged although both are healthy.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::Instant;

use super::Cluster;
use super::connect::PageEncoding;
use super::metrics::Metrics;
use crate::model::cluster::member::MemberId;
use crate::model::evidence::silence::{Received, Silence};

/// How long a peer must send nothing to count as silent. This is etcd's own read timeout between peers: three
/// heartbeats of a link.
pub(super) const SILENCE: Duration = Duration::from_secs(5);

/// The history of the members' counters of received bytes.
#[derive(Clone, Debug, Default)]
pub(super) struct PeerTraffic {
    /// The counters of each member whose metrics were read.
    members: BTreeMap<MemberId, TrafficCounters>,
    /// The totals of received bytes at which an earlier command found the peers silent. While they stay the same, there
    /// is no need to wait again.
    pub(super) earlier: Silence,
}

/// Whether a counter of received bytes still grows. For several counters, the latest variant in this order wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TrafficFlow {
    /// The counter has been unchanged for [`SILENCE`].
    Silent,
    /// The counter is unchanged, but was not watched for long enough.
    Undecided,
    /// The counter has changed, or there is none.
    NotSilent,
}

/// The counters of received bytes of one etcd process, within one `CounterEpoch`.
#[derive(Clone, Debug)]
struct TrafficCounters {
    tenure: CounterEpoch,
    /// When the first metrics page of this epoch arrived.
    began: Instant,
    /// When the last page was requested. Its values are at least that new.
    read_at: Instant,
    by_sender: BTreeMap<MemberId, TrafficCounter>,
}

/// Identifies an etcd process and its period under one leader.
///
/// Traffic counters are compared only within such a period: a new process counts from zero, and only a leader receives
/// replies to raft's heartbeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct CounterEpoch {
    started_at: u64,
    leads: bool,
    leader_changes: u64,
}

#[derive(Clone, Copy, Debug)]
struct TrafficCounter {
    bytes: u64,
    /// When the first page with this value arrived.
    since: Instant,
}

impl Cluster {
    /// Takes an early reading of the peer traffic counters at all configured endpoints, so that the wait to confirm a
    /// silent member overlaps with other work.
    pub(crate) async fn count_traffic(&self) {
        let pages = self.settings.urls().filter(|url| !url.is_socket());
        join_all(pages.map(|url| self.read_metrics(url, PageEncoding::Gzip))).await;
    }

    /// Whether a member of the last observation will count as silent if the counters stay unchanged a little longer.
    pub(crate) fn awaits_silence(&self) -> bool {
        self.state().awaits_silence
    }

    /// Returns the counter values by which the last observation found a member silent. They are empty if there is a
    /// leader, or if no member is silent.
    pub(crate) fn silence(&self) -> Silence {
        self.state().silence.clone()
    }

    /// Adopts the counter values from an earlier command. While they stay the same, they count as silent without
    /// another wait.
    pub(crate) fn continue_silence(&self, earlier: &Silence) {
        self.state().traffic.earlier = earlier.clone();
    }
}

impl PeerTraffic {
    /// Records the traffic counters of a metrics page, with the times at which it was `requested` and `arrived`.
    pub(super) fn record(&mut self, page: &Metrics, requested: Instant, arrived: Instant) {
        let Some((owner, tenure)) = page.owner().zip(CounterEpoch::of(page)) else { return };
        let earlier = self.members.remove(&owner).filter(|earlier| earlier.tenure == tenure);
        let by_sender = page.received_bytes().map(|(sender, bytes)| {
            let known = earlier.as_ref().and_then(|earlier| earlier.by_sender.get(&sender));
            let unchanged = known.copied().filter(|known| known.bytes == bytes);
            (sender, unchanged.unwrap_or(TrafficCounter { bytes, since: arrived }))
        });
        let by_sender = by_sender.collect();

        let began = earlier.map_or(arrived, |earlier| earlier.began);
        self.members
            .insert(owner, TrafficCounters { tenure, began, read_at: requested, by_sender });
    }

    /// Whether the member with this page still receives any peer traffic, including the links' heartbeats.
    pub(super) fn in_all(&self, page: &Metrics) -> TrafficFlow {
        let earlier = page.owner().and_then(|owner| self.earlier.0.get(&owner));
        if earlier.is_some_and(|earlier| Some(*earlier) == received(page)) {
            return TrafficFlow::Silent;
        }

        let flows = self
            .counters(page)
            .and_then(|all| all.by_sender.values().map(|counter| all.flow(*counter)).max());
        flows.unwrap_or(TrafficFlow::NotSilent)
    }

    /// Whether the member with this page still receives raft messages from a peer. Returns `None` if it has no counter
    /// for that peer.
    pub(super) fn of_peer(&self, page: &Metrics, peer: MemberId) -> Option<TrafficFlow> {
        let all = self.counters(page)?;
        Some(all.flow(*all.by_sender.get(&peer)?))
    }

    fn counters(&self, page: &Metrics) -> Option<&TrafficCounters> {
        self.members.get(&page.owner()?).filter(|all| Some(all.tenure) == CounterEpoch::of(page))
    }
}

/// Returns the total bytes that the process with this page has received from peers, or `None` if it has no counter.
pub(super) fn received(page: &Metrics) -> Option<Received> {
    let bytes = page.received_bytes().map(|(_, bytes)| bytes).reduce(u64::wrapping_add)?;
    Some(Received { started_at: page.started_at()?, bytes })
}

impl TrafficCounters {
    fn flow(&self, counter: TrafficCounter) -> TrafficFlow {
        if self.read_at.saturating_duration_since(counter.since) >= SILENCE {
            TrafficFlow::Silent
        } else if counter.since == self.began {
            TrafficFlow::Undecided
        } else {
            TrafficFlow::NotSilent
        }
    }
}

impl CounterEpoch {
    fn of(page: &Metrics) -> Option<Self> {
        Some(Self {
            started_at: page.started_at()?,
            leads: page.leads()?,
            leader_changes: page.number("etcd_server_leader_changes_seen_total")?,
        })
    }
}
