//! Measures the members for `doctor`: their metrics during a window, the time of reads, and some settings.

mod anonymous_read;
mod http;
mod pages;
mod settings;

use std::time::Duration;

use etcd_client::{Client, Error};
use futures_util::FutureExt as _;
use futures_util::future::{join, join_all, join4};
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use tonic::Code;

use self::http::{HttpPort, MetricsReadings, PING_PATH, PINGS};
use super::connect::PageEncoding;
use super::login::is_auth_error;
use super::network::PortState;
use super::{Cluster, error_message, timeouts};
use crate::base::background::with_background;
use crate::base::url::Url;
use crate::model::cluster::member::{Health, Role};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::etcd_config::SettingValues;
use crate::model::evidence::examination::{
    Contact, Examination, ExaminedMember, LastApplyStatus, LeaseCount,
};
use crate::model::evidence::histogram::Histogram;
use crate::model::evidence::hosts::variables;
use crate::model::evidence::speed::{ProcessMetrics, ReadLatencies};
use crate::model::topology::{DriverKind, Topology};

/// The number of intervals in the window. The metrics are read at the start and end of each.
const INTERVALS: u32 = 5;

/// The maximum number of times that a voter's serializable and linearizable reads are timed, spread over the window.
const READS: u32 = 20;

/// The time after which a failed read counts as slow, and is included in the latencies. An earlier failure says nothing
/// about speed.
const SLOW_FAILURE: Duration = Duration::from_secs(1);

/// The lower bound that is reported if the lease list is too large. This many leases always fit into the 4 MiB that the
/// client accepts in one answer.
const MOST_LEASES: u64 = 300_000;

/// A member to examine, with its configured settings and its HTTP port.
struct MemberToExamine<'l> {
    member: &'l LiveMember,
    /// The member's `host.env` in the topology file.
    variables: SettingValues,
    /// Whether etcd has no settings besides those in the file, as with the `process` driver.
    file_has_all_settings: bool,
    http: Option<HttpPort>,
}

/// A span of time in which all members are measured together.
#[derive(Clone, Copy)]
struct MeasurementWindow {
    start: Instant,
    length: Duration,
}

impl MeasurementWindow {
    fn at(self, part: u32, parts: u32) -> Instant {
        self.start + self.length / parts * part
    }

    /// Measures how late this machine's own timers fire. If this machine is busy, every member would seem slow.
    async fn own_delays(self) -> Histogram {
        let mut delays = Vec::new();
        for tick in 0..PINGS {
            let due = self.at(2 * tick + 1, 2 * PINGS);
            sleep_until(due).await;
            delays.push(due.elapsed());
        }
        Histogram::from_times(delays)
    }
}

impl Cluster {
    /// Measures all members for `window_seconds`, without writing to the cluster.
    pub(crate) async fn examine(
        &self,
        live: &Observation,
        topology: Option<&Topology>,
        window_seconds: u64,
    ) -> Examination {
        let targets =
            join_all(live.members.iter().map(|member| self.target(member, topology))).await;

        let window = MeasurementWindow {
            start: Instant::now(),
            length: Duration::from_secs(window_seconds),
        };
        let members = targets.iter().map(|target| self.examine_member(target, live, window));
        let (mut members, own_delays) = join(join_all(members), window.own_delays()).await;
        // As in a plan: m2 before m10.
        members.sort_by_key(|member| (member.name.as_str().len(), member.name.clone()));

        let last_apply = live.last_apply.as_ref().map(|last| {
            if last.finished { LastApplyStatus::Finished } else { LastApplyStatus::Unfinished }
        });
        let mut examination = Examination {
            window_seconds: Some(window_seconds),
            members,
            own_delays,
            last_apply,
            ..Examination::default()
        };

        let sorted: Vec<_> =
            examination.members.iter().filter_map(|member| live.member(member.id)).collect();
        for member in sorted {
            name_what_is_missing(&mut examination, member);
        }
        name_idle_measures(&mut examination);
        examination
    }

    /// Returns the names of etcd's users, or none if this client may not list them.
    pub(crate) async fn users(&self) -> Vec<String> {
        let users =
            self.ask_any(timeouts::ANSWER, async |mut client: Client| client.user_list().await);
        users.await.map_or_default(|list| list.users().to_vec())
    }

    /// How many leases exist, or why that is not known.
    pub(crate) async fn count_leases(&self) -> Result<LeaseCount, String> {
        let leases =
            self.ask_any(timeouts::ANSWER, async |mut client: Client| client.leases().await);
        match leases.await {
            Ok(list) => Ok(LeaseCount {
                count: list.leases().len().try_into().unwrap_or(u64::MAX),
                exact: true,
            }),
            Err(Error::GRpcStatus(status)) if status.code() == Code::OutOfRange => {
                Ok(LeaseCount { count: MOST_LEASES, exact: false })
            }
            Err(error) => Err(with_needed_role(&error_message(&error))),
        }
    }

    /// Returns the known endpoints that accept a connection, but do not answer on it.
    pub(crate) async fn hanging_endpoints(&self) -> Vec<Url> {
        let endpoints = self.endpoints().into_iter();
        let hanging = endpoints.map(async |url| self.hangs(&url).await.then_some(url));
        join_all(hanging).await.into_iter().flatten().collect()
    }

    async fn hangs(&self, url: &Url) -> bool {
        self.ping(url, timeouts::ANSWER).await == Contact::Hangs
    }

    /// Checks whether a URL answers within `limit`, plus the round trips of a new connection.
    pub(crate) async fn contact_soon(&self, url: &Url, limit: Duration) -> Contact {
        self.connector().network.prepare(url).await;
        let limit = limit + self.state().patience.new_connection();
        // The status opens the gRPC connection, which the next observation will need.
        with_background(self.status(url).map(drop), self.ping(url, limit)).await
    }

    async fn ping(&self, url: &Url, limit: Duration) -> Contact {
        if self.connector().network.try_port(url).await != PortState::Open {
            return Contact::Fails;
        }
        match timeout(limit, self.connector().read_page(url, PING_PATH, PageEncoding::Identity))
            .await
        {
            Ok(_) => Contact::Answers,
            Err(_) => Contact::Hangs,
        }
    }

    async fn contact(&self, member: &LiveMember) -> Contact {
        match client_url(member) {
            _ if member.endpoint.is_some() => Contact::Answers,
            Some(url) if self.hangs(url).await => Contact::Hangs,
            _ => Contact::Fails,
        }
    }

    async fn target<'l>(
        &self,
        member: &'l LiveMember,
        topology: Option<&Topology>,
    ) -> MemberToExamine<'l> {
        let entry = topology.and_then(|topology| topology.member(member.name.as_ref()?));
        let mut target = MemberToExamine {
            member,
            variables: entry.map_or_default(variables),
            file_has_all_settings: topology
                .is_some_and(|file| file.driver.kind == DriverKind::Process),
            http: None,
        };
        if let Some(url) = client_url(member) {
            let others = settings::metrics_urls(url, &target.variables);
            target.http = Some(HttpPort::find(&self.connector(), member.id, url, others).await);
        }
        target
    }

    async fn examine_member(
        &self,
        target: &MemberToExamine<'_>,
        live: &Observation,
        window: MeasurementWindow,
    ) -> ExaminedMember {
        let member = target.member;
        let http = target.http.as_ref();
        let (readings, pings, reads, contact) = join4(
            async { Some(http?.readings(window).await) },
            async { Some(http?.pings(window).await) },
            self.time_reads(member, window),
            self.contact(member),
        )
        .await;

        let MetricsReadings { pages, span, missed } = readings.unwrap_or_default();
        let is_prompt = pings.as_ref().is_some_and(|pings| pings.count() > u64::from(PINGS / 2));
        // If the member has sent its status, its metrics are late because the link from this machine is slow.
        let is_blocked = pages.is_empty() && missed > 0 && member.endpoint.is_none();
        let contact = if is_blocked && is_prompt { Contact::Blocked } else { contact };

        let (arguments, clock) = match http {
            Some(http) if !pages.is_empty() => join(http.command_line(), http.clock()).await,
            _ => (None, None),
        };
        let now = clock.map(|clock| clock.now);
        // The end of the window may have cut off one more pair.
        let own_reads = reads.as_ref().map_or(0, |reads| 2 * (reads.linearizable.count() + 1));

        ExaminedMember {
            id: member.id,
            name: member.into(),
            host: member.peer_urls.first_host().into(),
            leader: live.leads(member),
            leaderless: member.health == Health::Leaderless && !member.is_too_slow(),
            contact,
            peer_tls: member.peer_urls.iter().any(Url::is_https),
            open_url: Box::pin(self.open_url(member)).await,
            settings: settings::tuning(
                &arguments.unwrap_or_default(),
                &target.variables,
                target.file_has_all_settings,
            ),
            database: pages.last().and_then(|page| pages::database(page, now)),
            speed: pages::speed(&pages, live, now),
            reads,
            process: pages::process(&pages, span, own_reads).map(|process| ProcessMetrics {
                pings: pings.unwrap_or_default(),
                clock_ahead_seconds: clock.map(|clock| clock.ahead_seconds),
                ..process
            }),
        }
    }

    /// Measures the latency of serializable and linearizable reads on a voter during the window.
    async fn time_reads(
        &self,
        member: &LiveMember,
        window: MeasurementWindow,
    ) -> Option<ReadLatencies> {
        if member.role != Role::Voter {
            return None;
        }

        let endpoint = member.endpoint.as_ref()?;
        let (mut serializable, mut linearizable) = (Vec::new(), Vec::new());
        let end = window.at(1, 1);
        let mut unanswered = 0;
        for round in 0..READS {
            sleep_until(window.at(round, READS)).await;
            let began = Instant::now();
            if began >= end || timeout_at(end, self.read(endpoint, false)).await.is_err() {
                break;
            }

            let between = Instant::now();
            let read = timeout_at(end, self.read(endpoint, true)).await;
            let is_answered = read.is_ok_and(|read| read.is_linearizable);
            if is_answered || between.elapsed() > SLOW_FAILURE {
                unanswered += u64::from(!is_answered);
                serializable.push(between - began);
                linearizable.push(between.elapsed());
            }

            // etcd serves reads in batches. Without a pause that varies, each read would just miss one, and wait for
            // two.
            sleep_until(end.min(Instant::now() + between.elapsed() * (3 - round % 4) / 7)).await;
        }

        (!linearizable.is_empty()).then(|| ReadLatencies {
            serializable: Histogram::from_times(serializable),
            linearizable: Histogram::from_times(linearizable),
            unanswered,
        })
    }
}

/// Returns the URL at which to examine a member: where it answered, or an advertised URL if it shows signs of life. A
/// member whose disk hangs gives no status, but still serves its metrics.
fn client_url(member: &LiveMember) -> Option<&Url> {
    match &member.endpoint {
        Some(endpoint) => Some(endpoint),
        None if member.is_heard_of() => member.client_urls.iter().find(|url| !url.is_socket()),
        None => None,
    }
}

/// Returns etcd's error message, adding the required role if it is a permission error.
pub(crate) fn with_needed_role(message: &str) -> String {
    if is_auth_error(message) {
        return format!("this needs `tls.admin`, or a user with the `root` role ({message})");
    }
    message.to_owned()
}

/// Records which measurements of a member are missing, and why.
fn name_what_is_missing(examination: &mut Examination, member: &LiveMember) {
    let Some(examined) = examination.member(member.id) else { return };
    let (has_metrics, has_reads) = (examined.speed.is_some(), examined.reads.is_some());
    let intervals = examined.speed.as_ref().map(|speed| speed.slow_applies.increases.len());
    if intervals.is_some_and(|intervals| u32::try_from(intervals) != Ok(INTERVALS)) {
        examination.skip(
            format!("a part of the window on {member}"),
            "it has stopped, restarted or answered late",
        );
    }

    if !has_metrics && member.endpoint.is_none() {
        return examination.skip(format!("the speed of {member}"), "it does not answer");
    }
    if !has_metrics {
        examination
            .skip(format!("the disk, links and load of {member}"), "its metrics were not found");
    }
    if !has_reads {
        let reads = format!("linearizable reads of {member}");
        match member.role {
            Role::Learner => examination.skip_as_usual(reads, "a learner does not serve them"),
            Role::Voter => examination.skip(reads, "the member did not serve any"),
        }
    }
}

/// Records the latencies that had no samples in the window. etcd times only operations that happen, and `doctor` causes
/// no write.
fn name_idle_measures(examination: &mut Examination) {
    let speeds: Vec<_> = examination.speeds().map(|(_, speed)| speed).collect();
    let lacks_writes =
        !speeds.is_empty() && speeds.iter().all(|speed| speed.wal_fsync.in_window.count() == 0);
    let lacks_probes = speeds
        .iter()
        .flat_map(|speed| speed.round_trips.values())
        .any(|probes| probes.in_window.count() == 0);

    if lacks_writes {
        examination.skip("the disks in the window", "no write was seen");
    }
    if lacks_probes {
        let reason = "etcd probes each link every 30 s; `--window 35s` includes a probe of each";
        examination.skip_as_usual("some round trips in the window", reason);
    }
}
