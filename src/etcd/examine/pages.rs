//! Turns the readings of a member's `/metrics` into its speed and the state of its database.

use crate::cluster::observation::Observation;
use crate::etcd::metrics::{BACKEND_COMMIT, Metrics, ROUND_TRIP, WAL_FSYNC};
use crate::evidence::examination::DatabaseState;
use crate::evidence::speed::{Counter, Gauge, Latency, Speed};

/// `pages` are the readings of one process, in order. `now` is in seconds since 1970.
pub(super) fn speed(pages: &[Metrics], live: &Observation, now: Option<u64>) -> Option<Speed> {
    let (first, last) = (pages.first()?, pages.last()?);
    let latency = |name, peer| {
        let since_start = last.histogram(name, peer)?;
        let in_window = since_start.since(&first.histogram(name, peer).unwrap_or_default());
        Some(Latency { since_start, in_window })
    };
    let values = |name| pages.iter().filter_map(|page| page.number(name)).collect::<Vec<_>>();
    let round_trips = live.members.iter().map(|peer| (peer.id, latency(ROUND_TRIP, Some(peer.id))));
    let leaders = values("etcd_server_leader_changes_seen_total").into_iter();
    let unapplied = |page: &Metrics| {
        let committed = page.number("etcd_server_proposals_committed_total")?;
        Some(committed.saturating_sub(page.number("etcd_server_proposals_applied_total")?))
    };
    Some(Speed {
        uptime_seconds: uptime(last, now),
        has_led: values("etcd_server_is_leader").contains(&1),
        wal_fsync: latency(WAL_FSYNC, None)?,
        backend_commit: latency(BACKEND_COMMIT, None)?,
        round_trips: round_trips.filter_map(|(peer, latency)| Some((peer, latency?))).collect(),
        leader_changes: counter(&leaders.map(|seen| seen.saturating_sub(1)).collect::<Vec<_>>()),
        late_heartbeats: counter(&values("etcd_server_heartbeat_send_failures_total")),
        failed_proposals: counter(&values("etcd_server_proposals_failed_total")),
        slow_applies: counter(&values("etcd_server_slow_apply_total")),
        pending_proposals: Gauge(values("etcd_server_proposals_pending")),
        unapplied_entries: Gauge(pages.iter().filter_map(unapplied).collect()),
        slow_watchers: Gauge(values("etcd_debugging_mvcc_slow_watcher_total")),
    })
}

pub(super) fn database(page: &Metrics, now: Option<u64>) -> Option<DatabaseState> {
    let file_bytes = page.number("etcd_mvcc_db_total_size_in_bytes")?;
    let in_use = page.number("etcd_mvcc_db_total_size_in_use_in_bytes")?;
    let compactions =
        page.number("etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count");
    // etcd has this series from 3.5 on. It is 0 until the process compacts.
    let last_compaction =
        page.number("etcd_debugging_mvcc_db_compaction_last").filter(|time| *time > 0);
    Some(DatabaseState {
        file_bytes,
        free_bytes: file_bytes.saturating_sub(in_use),
        quota_bytes: page.quota().map(|quota| quota.0),
        keys: page.keys()?,
        revision: page.number("etcd_debugging_mvcc_current_revision")?,
        compacted_revision: Some(page.compacted()?).filter(|revision| *revision > 0),
        seconds_without_compaction: match compactions {
            Some(0) => uptime(page, now),
            _ => now.zip(last_compaction).map(|(now, last)| now.saturating_sub(last)),
        },
    })
}

/// Absent if the member's clock is so far ahead that the process seems to start in the future.
fn uptime(page: &Metrics, now: Option<u64>) -> Option<u64> {
    now?.checked_sub(page.started_at()? / 1000)
}

fn counter(readings: &[u64]) -> Counter {
    let intervals = readings.iter().zip(readings.iter().skip(1));
    Counter {
        since_start: readings.last().copied().unwrap_or_default(),
        increases: intervals.map(|(before, after)| after.saturating_sub(*before)).collect(),
    }
}
