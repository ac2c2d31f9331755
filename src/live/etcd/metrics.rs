//! Reads cluster state from a member's `/metrics` page.
//!
//! No gRPC call reports peer connections or the process start time. With `--listen-client-http-urls` the
//! page is served elsewhere, and only `doctor` looks for it there.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use etcd_client::proto::{PbResponseHeader, PbStatusResponse};
use tokio::time::{Instant, timeout};

use super::Cluster;
use super::connect::PageEncoding;
use crate::base::amount::{Size, latency};
use crate::base::url::Url;
use crate::base::version::Version;
use crate::model::cluster::member::MemberId;
use crate::model::evidence::histogram::Histogram;
use crate::model::evidence::process::ProcessCounters;

/// The prefixes of the series that are kept. The page has about 2,000 other lines.
const WANTED: [&str; 20] = [
    "etcd_cluster_version",
    "etcd_debugging_mvcc_compact_revision",
    "etcd_debugging_mvcc_current_revision",
    "etcd_debugging_mvcc_db_compaction_last",
    "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count",
    "etcd_debugging_mvcc_keys_total",
    "etcd_debugging_mvcc_slow_watcher_total",
    "etcd_debugging_snap_save_total_duration_seconds_count",
    BACKEND_COMMIT,
    "etcd_disk_defrag_inflight",
    WAL_FSYNC,
    "etcd_mvcc_db_total_size_in_",
    "etcd_network_active_peers",
    RECEIVED_BYTES,
    ROUND_TRIP,
    "etcd_network_snapshot_",
    "etcd_server_",
    CPU_TIME,
    "process_start_time_seconds",
    SCRAPES,
];

/// The prefixes of the series that only `doctor` needs.
const OF_PROCESS: [&str; 9] = [
    "etcd_debugging_mvcc_events_total",
    "etcd_debugging_mvcc_total_put_size_in_bytes",
    "etcd_debugging_mvcc_watch",
    "etcd_mvcc_put_total",
    "etcd_network_client_grpc_sent_bytes_total",
    "go_sched_gomaxprocs_threads",
    SUCCESSFUL_CALLS,
    STARTED_CALLS,
    "process_",
];

pub(super) const STARTED_CALLS: &str = "grpc_server_started_total{";
pub(super) const SUCCESSFUL_CALLS: &str = "grpc_server_handled_total{grpc_code=\"OK\",";

/// The label of the gRPC series that count backup calls. The parser keeps every series with this label.
const BACKUP_CALLS: &str = "grpc_method=\"Snapshot\"";

pub(super) const WAL_FSYNC: &str = "etcd_disk_wal_fsync_duration_seconds";
pub(super) const BACKEND_COMMIT: &str = "etcd_disk_backend_commit_duration_seconds";
const CPU_TIME: &str = "process_cpu_seconds_total";
const SCRAPES: &str = "promhttp_metric_handler_requests_total{code=\"200\"}";
const RECEIVED_BYTES: &str = "etcd_network_peer_received_bytes_total";
pub(super) const ROUND_TRIP: &str = "etcd_network_peer_round_trip_time_seconds";

/// The WAL fsync duration that counts as a disk stall, and explains late answers. etcd's monitoring mixin warns at this
/// value.
const STALL: Duration = Duration::from_millis(500);

/// The error that `Status` lists when the member has no leader.
const NO_LEADER: &str = "etcdserver: no leader";

/// How long a follower's metrics page is cached while all members are healthy. Serving it costs a member more than all
/// other requests.
const MAX_AGE: Duration = Duration::from_millis(250);

/// How long the leader's page is cached. The two observations before a promotion are this far apart, so each
/// reads a fresh page.
const LEADER_MAX_AGE: Duration = Duration::from_millis(100);

/// The values of a metrics page, keyed by series, such as
/// `etcd_network_active_peers{Local="8e9e05c52164694d",Remote="91bc3c398fb3c146"}`.
#[derive(Clone, Debug, Default)]
pub(super) struct Metrics(BTreeMap<String, f64>);

impl Cluster {
    /// A member's metrics, from the cache if they are recent.
    pub(super) async fn metrics(&self, endpoint: &Url, encoding: PageEncoding) -> Option<Metrics> {
        let leads = self.state().endpoints.first() == Some(endpoint);
        let max_age = if leads { LEADER_MAX_AGE } else { MAX_AGE };
        let cached = self.state().pages.get(endpoint).cloned();
        if let Some((_, metrics)) = cached.filter(|(read_at, _)| read_at.elapsed() < max_age) {
            return Some(metrics);
        }
        timeout(self.limit(endpoint), self.read_metrics(endpoint, encoding)).await.ok()?
    }

    /// Whether the member has a leader according to its metrics, which need no login. Returns `None` if they are
    /// unavailable.
    pub(super) async fn has_leader(
        &self,
        endpoint: &Url,
        encoding: PageEncoding,
        limit: Duration,
    ) -> Option<bool> {
        let page = timeout(limit, self.read_metrics(endpoint, encoding)).await.ok()??;
        Some(reports_leader(&page.status()?))
    }

    /// Reads a member's metrics, without a timeout.
    pub(super) async fn read_metrics(
        &self,
        endpoint: &Url,
        encoding: PageEncoding,
    ) -> Option<Metrics> {
        let read_at = Instant::now();
        let page = self.connector().read_page(endpoint, "/metrics", encoding).await.ok()?;
        let metrics = Metrics::read(&page)?;
        self.state().traffic.record(&metrics, read_at, Instant::now());
        self.state().pages.insert(endpoint.clone(), (read_at, metrics.clone()));
        Some(metrics)
    }

    /// The peers that the leader is connected to, if its page is cached.
    pub(super) fn leader_connections(&self) -> Option<BTreeSet<MemberId>> {
        let state = self.state();
        let (_, page) = state.pages.get(state.endpoints.first()?)?;
        Some(page.active_peers())
    }

    /// Discards the cached metrics pages. Call this when the connections between members may have changed.
    pub(super) fn forget_pages(&self) {
        self.state().pages.clear();
    }
}

pub(super) fn reports_leader(status: &PbStatusResponse) -> bool {
    !status.errors.iter().any(|error| error.contains(NO_LEADER))
}

impl Metrics {
    /// Parses a page. `None`: it has none of the wanted series.
    pub(super) fn read(page: &str) -> Option<Self> {
        Self::parse(page, &[])
    }

    /// Parses a page like `read`, but also keeps the series about resource use and client calls.
    pub(super) fn read_with_process(page: &str) -> Option<Self> {
        Self::parse(page, &OF_PROCESS)
    }

    fn parse(page: &str, more: &[&str]) -> Option<Self> {
        let is_wanted = |line: &&str| {
            line.contains(BACKUP_CALLS)
                || WANTED.iter().chain(more).any(|name| line.starts_with(name))
        };
        let series = page.lines().filter(is_wanted).filter_map(|line| {
            let (series, value) = line.rsplit_once(' ')?;
            Some((series.to_owned(), value.parse().ok()?))
        });
        let series: BTreeMap<_, _> = series.collect();
        (!series.is_empty()).then_some(Self(series))
    }

    /// The peers that the member is connected to. A peer that has never connected has no series.
    pub(super) fn active_peers(&self) -> BTreeSet<MemberId> {
        self.labels("Remote").filter_map(|id| id.parse().ok()).collect()
    }

    /// How many bytes the process has received from each sender. The links' heartbeats have the sender 0.
    pub(super) fn received_bytes(&self) -> impl Iterator<Item = (MemberId, u64)> {
        self.0.keys().filter_map(|series| {
            let label = series.strip_prefix(RECEIVED_BYTES)?.strip_prefix("{From=\"")?;
            let sender = u64::from_str_radix(label.strip_suffix("\"}")?, 16).ok()?;
            Some((MemberId(sender), self.number(series)?))
        })
    }

    /// Whether the member is the leader.
    pub(super) fn leads(&self) -> Option<bool> {
        self.number("etcd_server_is_leader").map(|value| value == 1)
    }

    /// Returns the cluster version that the member reports, with patch level 0.
    pub(super) fn cluster_version(&self) -> Option<Version> {
        format!("{}.0", self.labels("cluster_version").next()?).parse().ok()
    }

    /// When the process started, in milliseconds since 1970. etcd reports this with a resolution of 10 ms.
    pub(super) fn started_at(&self) -> Option<u64> {
        let seconds = *self.0.get("process_start_time_seconds")?;
        let since = Duration::try_from_secs_f64((seconds * 100.0).round()).ok()?;
        Some(since.as_secs() * 10)
    }

    pub(super) fn process_counters(&self) -> ProcessCounters {
        ProcessCounters { cpu_time: self.duration(CPU_TIME), scrapes: self.number(SCRAPES) }
    }

    /// Returns the database quota, or `None` if it is disabled or not reported.
    pub(super) fn quota(&self) -> Option<Size> {
        self.number("etcd_server_quota_backend_bytes").map(Size)
    }

    pub(super) fn has_no_quota(&self) -> bool {
        self.0.get("etcd_server_quota_backend_bytes").is_some_and(|bytes| *bytes < 0.0)
    }

    /// The revision of the last compaction; 0 before the first.
    pub(super) fn compacted(&self) -> Option<u64> {
        let revision = *self.0.get("etcd_debugging_mvcc_compact_revision")?;
        Some(Duration::try_from_secs_f64(revision).unwrap_or_default().as_secs())
    }

    pub(super) fn keys(&self) -> Option<u64> {
        self.number("etcd_debugging_mvcc_keys_total")
    }

    pub(super) fn is_defragmenting(&self) -> bool {
        self.number("etcd_disk_defrag_inflight") > Some(0)
    }

    pub(super) fn transfers_snapshot(&self) -> bool {
        const GAUGES: [&str; 3] = [
            "etcd_network_snapshot_send_inflights_total",
            "etcd_network_snapshot_receive_inflights_total",
            "etcd_server_snapshot_apply_in_progress_total",
        ];
        let mut active = self.0.iter().filter(|(_, value)| **value > 0.0);
        active.any(|(series, _)| GAUGES.iter().any(|gauge| series.starts_with(gauge)))
    }

    /// Whether a client is reading a backup: more such calls have started than ended.
    pub(super) fn streams_backup(&self) -> bool {
        let calls = |name: &str| -> f64 {
            let backups = self.0.iter().filter(|(series, _)| series.contains(BACKUP_CALLS));
            backups.filter(|(series, _)| series.starts_with(name)).map(|(_, n)| n).sum()
        };
        calls("grpc_server_started_total") > calls("grpc_server_handled_total")
    }

    /// Returns the number of calls of a gRPC method. `kind` is [`STARTED_CALLS`] or [`SUCCESSFUL_CALLS`].
    pub(super) fn calls(&self, kind: &str, method: &str) -> Option<u64> {
        let prefix = format!("{kind}grpc_method=\"{method}\"");
        self.number(self.0.keys().find(|series| series.starts_with(&prefix))?)
    }

    /// Describes the longest disk stall since the process started, if there was one.
    pub(super) fn disk_stall(&self) -> Option<String> {
        let longest = self.histogram(WAL_FSYNC, None)?.longest().filter(|time| *time >= STALL)?;
        Some(format!(
            "at least one WAL fsync has taken more than {} since the member started",
            latency(longest)
        ))
    }

    /// Reads a histogram of durations. Network metrics have one histogram for each `peer`.
    pub(super) fn histogram(&self, name: &str, peer: Option<MemberId>) -> Option<Histogram> {
        let (sum, bucket) = match peer {
            Some(MemberId(id)) => (
                format!("{name}_sum{{To=\"{id:x}\"}}"),
                format!("{name}_bucket{{To=\"{id:x}\",le=\""),
            ),
            None => (format!("{name}_sum"), format!("{name}_bucket{{le=\"")),
        };

        let bounds = self.0.keys().filter_map(|series| {
            let bound = series.strip_circumfix(&bucket, "\"}")?.parse().ok()?;
            // The last bound is `+Inf`.
            Some((Duration::try_from_secs_f64(bound).ok(), self.number(series)?))
        });
        Some(Histogram::from_cumulative(bounds.collect(), self.duration(&sum)?))
    }

    /// Returns the id of the member that served this page.
    pub(super) fn owner(&self) -> Option<MemberId> {
        self.labels("server_id").next()?.parse().ok()
    }

    /// Whether the process has sent its whole database to a peer.
    pub(super) fn has_sent_snapshot(&self, to: MemberId) -> bool {
        self.number(&format!("etcd_network_snapshot_send_success{{To=\"{:x}\"}}", to.0)) > Some(0)
    }

    /// How many raft snapshots the process has written.
    pub(super) fn raft_snapshots(&self) -> Option<u64> {
        self.number("etcd_debugging_snap_save_total_duration_seconds_count")
    }

    /// Builds most of a `Status` response from the metrics, for a user who may not make that call.
    ///
    /// It needs the `root` role in 3.4 from 3.4.42, in 3.5.28 to 3.5.31, and in 3.6.0 to 3.6.11. A follower's metrics
    /// do not name its leader.
    pub(super) fn status(&self) -> Option<PbStatusResponse> {
        let is_set = |name| self.number(name).map(|value| value == 1);
        let id = self.owner()?;
        let errors =
            if is_set("etcd_server_has_leader")? { vec![] } else { vec![NO_LEADER.into()] };
        let revision =
            self.number("etcd_debugging_mvcc_current_revision").unwrap_or_default().cast_signed();

        Some(PbStatusResponse {
            errors,
            version: self.labels("server_version").next()?.to_owned(),
            leader: if self.leads()? { id.0 } else { 0 },
            is_learner: is_set("etcd_server_is_learner")?,
            raft_index: self.number("etcd_server_proposals_committed_total")?,
            raft_applied_index: self.number("etcd_server_proposals_applied_total")?,
            db_size: self.number("etcd_mvcc_db_total_size_in_bytes")?.cast_signed(),
            db_size_in_use: self
                .number("etcd_mvcc_db_total_size_in_use_in_bytes")
                .unwrap_or_default()
                .cast_signed(),
            header: Some(PbResponseHeader {
                member_id: id.0,
                revision,
                ..PbResponseHeader::default()
            }),
            ..PbStatusResponse::default()
        })
    }

    /// The values of a label in all non-zero series. Each label name belongs to only one wanted metric.
    fn labels(&self, label: &str) -> impl Iterator<Item = &str> {
        let label = format!("{label}=\"");
        let series = self.0.iter().filter(|(_, value)| **value > 0.0);
        series.filter_map(move |(series, _)| series.split_once(&label)?.1.split('"').next())
    }

    /// Reads a series as a whole number. The page may write it as `1.79753001383e+09`.
    pub(super) fn number(&self, name: &str) -> Option<u64> {
        self.duration(name).map(|seconds| seconds.as_secs())
    }

    pub(super) fn duration(&self, name: &str) -> Option<Duration> {
        Duration::try_from_secs_f64(*self.0.get(name)?).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAGE: &str = r#"
# HELP etcd_cluster_version Which version is running. 1 for 'cluster_version' label
etcd_cluster_version{cluster_version="3.0"} 0
etcd_cluster_version{cluster_version="3.5"} 1
etcd_mvcc_db_total_size_in_bytes 20480
etcd_network_active_peers{Local="8e9e05c52164694d",Remote="a1"} 1
etcd_network_active_peers{Local="8e9e05c52164694d",Remote="a2"} 0
etcd_network_peer_sent_bytes_total{To="a2"} 1
etcd_server_has_leader 1
etcd_server_id{server_id="8e9e05c52164694d"} 1
etcd_server_is_leader 1
etcd_server_is_learner 0
etcd_server_proposals_applied_total 1.234566e+06
etcd_server_proposals_committed_total 1.234567e+06
etcd_server_version{server_version="3.5.30"} 1
process_start_time_seconds 1.79548982279e+09
"#;

    #[test]
    fn a_page_tells_who_is_connected_and_since_when() {
        let metrics = Metrics::read(PAGE).unwrap();
        assert_eq!(metrics.active_peers(), [MemberId(0xa1)].into());
        assert_eq!(metrics.cluster_version(), Some(Version::new(3, 5, 0)));
        assert_eq!(metrics.started_at(), Some(1_795_489_822_790));
        assert!(Metrics::read("404 page not found\n").is_none());
    }

    #[test]
    fn a_page_tells_of_snapshots_under_way() {
        let page =
            |line: &str| Metrics::read(&format!("{PAGE}etcd_network_snapshot_{line}")).unwrap();
        assert!(page(r#"send_inflights_total{To="a1"} 1"#).transfers_snapshot());
        assert!(!page(r#"send_inflights_total{To="a1"} 0"#).transfers_snapshot());
        let sent = page(r#"send_success{To="a1"} 1"#);
        assert!(!sent.transfers_snapshot());
        assert!(sent.has_sent_snapshot(MemberId(0xa1)) && !sent.has_sent_snapshot(MemberId(0xa2)));
    }

    #[test]
    fn a_page_tells_of_a_backup_and_a_stalled_disk() {
        let calls = |started, cancelled| {
            let page = format!(
                "grpc_server_started_total{{grpc_method=\"Snapshot\"}} {started}\n\
                 grpc_server_started_total{{grpc_method=\"Watch\"}} 9\n\
                 grpc_server_handled_total{{grpc_code=\"OK\",grpc_method=\"Snapshot\"}} 2\n\
                 grpc_server_handled_total{{grpc_code=\"Canceled\",grpc_method=\"Snapshot\"}} {cancelled}"
            );
            Metrics::read(&page).unwrap()
        };
        assert!(calls(3, 0).streams_backup() && !calls(3, 1).streams_backup());

        let fsyncs = |all| {
            let page = format!(
                "{WAL_FSYNC}_bucket{{le=\"0.001\"}} 4\n{WAL_FSYNC}_bucket{{le=\"4.096\"}} 4\n\
                 {WAL_FSYNC}_bucket{{le=\"+Inf\"}} {all}\n{WAL_FSYNC}_sum 5.1"
            );
            Metrics::read(&page).unwrap().disk_stall()
        };
        assert_eq!(
            fsyncs(5).unwrap(),
            "at least one WAL fsync has taken more than 4.1 s since the member started"
        );
        assert_eq!(fsyncs(4), None);
    }

    #[test]
    fn a_page_stands_in_for_a_status() {
        let status = Metrics::read(PAGE).unwrap().status().unwrap();
        assert_eq!((status.leader, status.version.as_str()), (0x8e9e_05c5_2164_694d, "3.5.30"));
        assert_eq!((status.raft_index, status.raft_applied_index), (1_234_567, 1_234_566));
        assert_eq!((status.db_size, status.is_learner), (20480, false));
        let follower = Metrics::read(&PAGE.replace("is_leader 1", "is_leader 0")).unwrap();
        assert_eq!(follower.status().unwrap().leader, 0);
    }
}
