//! Turns the readings of a member's `/metrics` into its speed, and the state of its process and its database.

use std::time::Duration;

use crate::live::etcd::metrics::{
    BACKEND_COMMIT, Metrics, ROUND_TRIP, STARTED_CALLS, SUCCESSFUL_CALLS, WAL_FSYNC,
};
use crate::model::cluster::observation::Observation;
use crate::model::evidence::examination::DatabaseState;
use crate::model::evidence::speed::{
    ClientLoad, Counter, Gauge, Latency, ProcessMetrics, SpeedMetrics,
};

/// Computes a member's latencies and raft statistics. `pages` are the readings of one process, in order. `now` is in
/// seconds since 1970, by the member's clock.
pub(super) fn speed(
    pages: &[Metrics],
    live: &Observation,
    now: Option<u64>,
) -> Option<SpeedMetrics> {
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
    let transfers = pages.iter().filter_map(|page| page.calls(SUCCESSFUL_CALLS, "MoveLeader"));

    Some(SpeedMetrics {
        uptime_seconds: uptime(last, now),
        has_led: values("etcd_server_is_leader").contains(&1),
        expects_entries: Gauge(values("etcd_server_has_leader")).least() == 1
            && !pages.iter().any(Metrics::transfers_snapshot),
        wal_fsync: latency(WAL_FSYNC, None)?,
        backend_commit: latency(BACKEND_COMMIT, None)?,
        round_trips: round_trips.filter_map(|(peer, latency)| Some((peer, latency?))).collect(),
        leader_changes: counter(&leaders.map(|count| count.saturating_sub(1)).collect::<Vec<_>>()),
        leader_transfers: counter(&transfers.collect::<Vec<_>>()),
        late_heartbeats: counter(&values("etcd_server_heartbeat_send_failures_total")),
        failed_proposals: counter(&values("etcd_server_proposals_failed_total")),
        slow_applies: counter(&values("etcd_server_slow_apply_total")),
        pending_proposals: Gauge(values("etcd_server_proposals_pending")),
        unapplied_entries: Gauge(pages.iter().filter_map(unapplied).collect()),
        slow_watchers: Gauge(values("etcd_debugging_mvcc_slow_watcher_total")),
    })
}

/// Computes a process's resource use and client load. `span` is the time from the first page to the last. `own_reads`
/// is the number of reads that etcdplan sent, which do not count as load.
pub(super) fn process(pages: &[Metrics], span: Duration, own_reads: u64) -> Option<ProcessMetrics> {
    let (first, last) = (pages.first()?, pages.last()?);
    let per_second = |count: u128| {
        u64::try_from((count * 1000 + span.as_millis() / 2).checked_div(span.as_millis())?).ok()
    };
    let rate =
        |count: Option<u64>| count.and_then(|count| per_second(count.into())).unwrap_or_default();
    let added = |name| last.number(name)?.checked_sub(first.number(name)?);
    let calls = |method| {
        last.calls(STARTED_CALLS, method)?.checked_sub(first.calls(STARTED_CALLS, method)?)
    };
    let used = |name| last.duration(name)?.checked_sub(first.duration(name)?);
    let count = |name| last.number(name).unwrap_or_default();

    Some(ProcessMetrics {
        cpu_percent: used("process_cpu_seconds_total")
            .and_then(|time| per_second(time.as_millis() / 10)),
        cores: last.number("go_sched_gomaxprocs_threads"),
        resident_bytes: last.number("process_resident_memory_bytes"),
        open_files: last.number("process_open_fds"),
        open_files_limit: last.number("process_max_fds"),
        watchers: count("etcd_debugging_mvcc_watcher_total"),
        watch_streams: count("etcd_debugging_mvcc_watch_stream_total"),
        puts: count("etcd_mvcc_put_total"),
        put_bytes: count("etcd_debugging_mvcc_total_put_size_in_bytes"),
        per_second: ClientLoad {
            reads: rate(calls("Range").map(|all| all.saturating_sub(own_reads))),
            writes: rate(added("etcd_server_proposals_committed_total")),
            logins: rate(calls("Authenticate")),
            watch_events: rate(added("etcd_debugging_mvcc_events_total")),
            sent_bytes: rate(added("etcd_network_client_grpc_sent_bytes_total")),
        },
        ..ProcessMetrics::default()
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

/// Returns the process's uptime in seconds, or `None` if the member's clock is unknown or was set back to before the
/// start.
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
