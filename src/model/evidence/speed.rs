//! How fast a member works, since its process started and during a short window.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::model::cluster::member::MemberId;
use crate::model::evidence::histogram::Histogram;

/// A member's performance metrics. They are read several times, which divides the measurement window into intervals.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SpeedMetrics {
    /// How long the process has run, by the member's own clock.
    pub uptime_seconds: Option<u64>,
    /// Whether the member was the leader at any reading.
    pub has_led: bool,
    /// Whether the member should have been receiving raft entries: at every reading it knew a leader and was not
    /// transferring a snapshot.
    #[serde(default)]
    pub expects_entries: bool,
    pub wal_fsync: Latency,
    pub backend_commit: Latency,
    /// The round-trip time to each peer, from etcd's own probes.
    pub round_trips: BTreeMap<MemberId, Latency>,
    /// The leader changes that the member has seen. The first leader of a process is not counted.
    pub leader_changes: Counter,
    /// How many times the member transferred its leadership at a client's request.
    #[serde(default)]
    pub leader_transfers: Counter,
    /// The heartbeats that the member sent too late while it was the leader.
    pub late_heartbeats: Counter,
    pub failed_proposals: Counter,
    /// Requests that took more than 100 ms to apply. etcd counts slow reads too.
    pub slow_applies: Counter,
    pub pending_proposals: Gauge,
    /// Entries that are committed and not applied yet.
    pub unapplied_entries: Gauge,
    pub slow_watchers: Gauge,
}

/// The resource usage and client load of a member's process.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct ProcessMetrics {
    /// The CPU usage during the measurement window. 100 is one core.
    pub cpu_percent: Option<u64>,
    /// How many cores the Go runtime may use. Older versions of etcd do not report this.
    pub cores: Option<u64>,
    pub resident_bytes: Option<u64>,
    pub open_files: Option<u64>,
    pub open_files_limit: Option<u64>,
    pub watchers: u64,
    pub watch_streams: u64,
    /// The number of values stored since the process started. `put_bytes` is their total size.
    pub puts: u64,
    pub put_bytes: u64,
    pub per_second: ClientLoad,
    /// The latencies of requests that need neither a disk nor a peer, including the network path from this machine.
    pub pings: Histogram,
    /// How far the member's clock is ahead of this machine's.
    pub clock_ahead_seconds: Option<i64>,
}

/// A member's client load during the measurement window, without etcdplan's own reads.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct ClientLoad {
    pub reads: u64,
    /// The raft entries committed per second. This is the write rate of the whole cluster, since every member applies
    /// them.
    pub writes: u64,
    pub logins: u64,
    pub watch_events: u64,
    pub sent_bytes: u64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Latency {
    pub since_start: Histogram,
    pub in_window: Histogram,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Counter {
    pub since_start: u64,
    /// The increase during each interval of the measurement window.
    pub increases: Vec<u64>,
}

/// The values of a gauge metric, one for each reading.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Gauge(pub Vec<u64>);

/// The latencies of the reads that etcdplan sent to a member during the measurement window.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ReadLatencies {
    /// The times of serializable reads. They need no peer, so they measure the network path from this machine.
    pub serializable: Histogram,
    /// The times of linearizable reads, for which the member asks the leader, and the leader asks a quorum.
    pub linearizable: Histogram,
    /// The number of linearizable reads that got no answer. Each counts with the time until it was abandoned.
    #[serde(default)]
    pub unanswered: u64,
}

impl ProcessMetrics {
    pub(crate) fn mean_value_bytes(&self) -> u64 {
        self.put_bytes / self.puts.max(1)
    }
}

impl Counter {
    pub(crate) fn in_window(&self) -> u64 {
        self.increases.iter().sum()
    }

    /// Whether the counter rose in most intervals. The total would mislead, because one stall can add much to one
    /// interval.
    pub(crate) fn keeps_rising(&self) -> bool {
        self.increases.iter().filter(|increase| **increase > 0).count() * 2 > self.increases.len()
    }
}

impl Gauge {
    /// Returns the lowest value in the window. Returns 0 for a single reading, which does not show a lasting level.
    pub(crate) fn least(&self) -> u64 {
        if self.0.len() < 2 {
            return 0;
        }
        self.0.iter().copied().min().unwrap_or_default()
    }

    pub(crate) fn most(&self) -> u64 {
        self.0.iter().copied().max().unwrap_or_default()
    }
}

impl ReadLatencies {
    /// How many linearizable reads the member has served.
    pub(crate) fn answered(&self) -> u64 {
        self.linearizable.count().saturating_sub(self.unanswered)
    }

    /// Returns how long the median linearizable read waited inside the cluster.
    pub(crate) fn usual_wait(&self) -> Option<Duration> {
        Some(self.linearizable.median()?.saturating_sub(self.serializable.median()?))
    }

    /// Returns how long the fastest linearizable read waited inside the cluster. Load delays some reads, and distance
    /// delays all.
    pub(crate) fn least_wait(&self) -> Option<Duration> {
        Some(self.linearizable.shortest()?.saturating_sub(self.serializable.shortest()?))
    }
}
