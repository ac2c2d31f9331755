//! The HTTP side of a member: its metrics, its command line, its clock, and how promptly it answers.

use std::time::{Duration, SystemTime};

use serde::Deserialize;
use tokio::time::{Instant, sleep_until, timeout};

use super::{INTERVALS, MeasurementWindow};
use crate::base::amount::{now, seconds};
use crate::base::url::Url;
use crate::live::etcd::connect::{Connector, PageEncoding};
use crate::live::etcd::metrics::Metrics;
use crate::live::etcd::timeouts;
use crate::model::cluster::member::MemberId;
use crate::model::evidence::histogram::Histogram;

/// The number of pings in a window. It is prime, so that they do not line up with the period of a CPU limit.
pub(super) const PINGS: u32 = 37;

/// The path that a ping requests. etcd answers it with 404, from memory. `/version` would wait for the disk in etcd
/// 3.6.
pub(super) const PING_PATH: &str = "/etcdplan-ping";

pub(super) struct HttpPort {
    connector: Connector,
    url: Url,
    member: MemberId,
}

/// The metrics pages that were read from one process during the window, oldest first.
#[derive(Default)]
pub(super) struct MetricsReadings {
    pub pages: Vec<Metrics>,
    /// The time from the first page to the last.
    pub span: Duration,
    /// The number of metrics requests that timed out.
    pub missed: u32,
}

/// A reading of a member's clock.
#[derive(Clone, Copy)]
pub(super) struct MemberClockReading {
    /// The member's time, in seconds since 1970.
    pub now: u64,
    /// The minimum by which the member's clock is ahead of this machine's. Negative if it is behind.
    pub ahead_seconds: i64,
}

/// The part of the page `/debug/vars` that is read.
#[derive(Deserialize)]
struct DebugVariables {
    cmdline: Vec<String>,
}

impl HttpPort {
    /// Finds the port that serves a member's metrics. Tries `endpoint` and then the `others`, and falls back to
    /// `endpoint`.
    pub(super) async fn find(
        connector: &Connector,
        member: MemberId,
        endpoint: &Url,
        others: Vec<Url>,
    ) -> Self {
        let usual = Self { connector: connector.clone(), url: endpoint.clone(), member };
        if others.is_empty() || usual.metrics().await.is_some() {
            return usual;
        }

        for url in others {
            // ssh would treat a different address as a different host, and try to log in there.
            if connector.network.is_tunnelled() && url.host() != endpoint.host() {
                continue;
            }
            let other = Self { connector: connector.with_plain_pages(), url, member };
            if other.metrics().await.is_some() {
                return other;
            }
        }
        usual
    }

    /// Reads the metrics at regular intervals during the window. If the member restarts in the window, only the
    /// readings of the new process count.
    pub(super) async fn readings(&self, window: MeasurementWindow) -> MetricsReadings {
        let (mut readings, mut first_at) = (MetricsReadings::default(), window.start);
        for reading in 0..=INTERVALS {
            // A member that answers slowly gets fewer readings instead of a longer window.
            if reading < INTERVALS && Instant::now() > window.at(reading + 1, INTERVALS) {
                continue;
            }
            // One that has hung for the whole window is not waited for again.
            if reading == INTERVALS && readings.pages.is_empty() && readings.missed > 0 {
                break;
            }

            sleep_until(window.at(reading, INTERVALS)).await;
            let began = Instant::now();
            let Some(page) = self.metrics().await else {
                readings.missed += u32::from(began.elapsed() >= timeouts::ANSWER);
                continue;
            };

            let now = Instant::now();
            readings.pages.retain(|earlier| earlier.started_at() == page.started_at());
            if readings.pages.is_empty() {
                first_at = now;
            }
            readings.pages.push(page);
            readings.span = now - first_at;
        }
        readings
    }

    /// Times requests that need neither a disk nor a peer.
    pub(super) async fn pings(&self, window: MeasurementWindow) -> Histogram {
        let mut times = Vec::new();
        for ping in 0..PINGS {
            // Catching up after a pause would hide it among many quick answers.
            if Instant::now() > window.at(ping + 1, PINGS) {
                continue;
            }
            sleep_until(window.at(ping, PINGS)).await;
            let began = Instant::now();
            if self.connector.page(&self.url, PING_PATH, PageEncoding::Identity).await.is_ok() {
                times.push(began.elapsed());
            }
        }
        Histogram::from_times(times)
    }

    /// Fetches etcd's command line, which Go publishes at `/debug/vars`.
    pub(super) async fn command_line(&self) -> Option<Vec<String>> {
        let page = self.connector.page(&self.url, "/debug/vars", PageEncoding::Gzip).await.ok()?;
        Some(serde_json::from_str::<DebugVariables>(&page).ok()?.cmdline)
    }

    /// Reads the member's clock from the `Date` header of a response.
    pub(super) async fn clock(&self) -> Option<MemberClockReading> {
        let sent = seconds(&now())?;
        let date = timeout(timeouts::ANSWER, self.connector.header(&self.url, PING_PATH, "date"));
        let date = httpdate::parse_http_date(&date.await.ok()??).ok()?;
        let shown = date.duration_since(SystemTime::UNIX_EPOCH).ok()?.as_secs();
        let nearest = shown.cast_signed().max(sent).min(seconds(&now())?);
        Some(MemberClockReading { now: shown, ahead_seconds: shown.cast_signed() - nearest })
    }

    async fn metrics(&self) -> Option<Metrics> {
        let page = self.connector.page(&self.url, "/metrics", PageEncoding::Gzip).await.ok()?;
        // Behind a load balancer, the page may come from a different member.
        Metrics::read_with_process(&page).filter(|page| page.owner() == Some(self.member))
    }
}
