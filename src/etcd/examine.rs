//! Measures the members for `doctor`: their metrics during a window, the time of reads, and two settings.

mod pages;

use std::collections::BTreeMap;
use std::time::Duration;

use etcd_client::{Client, Error};
use futures_util::future::{join_all, join3};
use serde::Deserialize;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};
use tonic::Code;

use super::connect::Encoding;
use super::login::is_auth_error;
use super::metrics::Metrics;
use super::{Cluster, error_message, timeouts};
use crate::base::amount::{now, seconds};
use crate::base::url::Url;
use crate::cluster::member::Role;
use crate::cluster::observation::{LiveMember, Observation};
use crate::config::{Key, of_process};
use crate::evidence::examination::{Examination, ExaminedMember, Leases, Tuning};
use crate::evidence::histogram::Histogram;
use crate::evidence::speed::Reads;
use crate::topology::Topology;

/// Into how many intervals the readings of the metrics divide the window.
const INTERVALS: u32 = 5;

/// How many reads of each kind a member gets, spread over the window.
const READS: u32 = 20;

/// A read that fails after this long was slow, and counts with its time. An earlier failure says nothing about speed.
const SLOW_FAILURE: Duration = Duration::from_secs(1);

/// This many leases always fit into the 4 MiB that the client accepts in one answer.
const MOST_LEASES: u64 = 300_000;

/// The part of the page `/debug/vars` that is read.
#[derive(Deserialize)]
struct DebugVariables {
    cmdline: Vec<String>,
}

/// A span of time in which all members are measured together.
#[derive(Clone, Copy)]
struct Window {
    start: Instant,
    length: Duration,
}

impl Window {
    fn at(self, part: u32, parts: u32) -> Instant {
        self.start + self.length / parts * part
    }
}

impl Cluster {
    /// Watches all members for some seconds. It writes nothing.
    pub(crate) async fn examine(
        &self,
        live: &Observation,
        topology: Option<&Topology>,
        window_seconds: u64,
    ) -> Examination {
        let window = Window { start: Instant::now(), length: Duration::from_secs(window_seconds) };
        let members =
            live.members.iter().map(|member| self.examine_member(member, live, topology, window));
        let mut members = join_all(members).await;
        // As in a plan: m2 before m10.
        members.sort_by_key(|member| (member.name.as_str().len(), member.name.clone()));
        let mut examination =
            Examination { window_seconds: Some(window_seconds), members, ..Examination::default() };
        for member in &live.members {
            name_what_is_missing(&mut examination, member);
        }
        name_idle_measures(&mut examination);
        examination
    }

    /// How many leases exist, or why that is not known.
    pub(crate) async fn count_leases(&self) -> Result<Leases, String> {
        let leases =
            self.ask_any(timeouts::ANSWER, async |mut client: Client| client.leases().await);
        match leases.await {
            Ok(list) => Ok(Leases {
                count: list.leases().len().try_into().unwrap_or(u64::MAX),
                exact: true,
            }),
            Err(Error::GRpcStatus(status)) if status.code() == Code::OutOfRange => {
                Ok(Leases { count: MOST_LEASES, exact: false })
            }
            Err(error) => Err(with_needed_role(&error_message(&error))),
        }
    }

    async fn examine_member(
        &self,
        member: &LiveMember,
        live: &Observation,
        topology: Option<&Topology>,
        window: Window,
    ) -> ExaminedMember {
        // A member whose disk hangs gives no status, and still serves its metrics.
        let advertised = member.client_urls.iter().find(|url| !url.is_socket());
        let endpoint = member.endpoint.as_ref().or(advertised.filter(|_| member.is_heard_of()));
        let (pages, reads, arguments) = match endpoint {
            Some(endpoint) => {
                let pages = self.read_pages(member, endpoint, window);
                join3(pages, self.time_reads(member, window), self.command_line(endpoint)).await
            }
            None => Default::default(),
        };
        let entry = topology.and_then(|topology| topology.member(member.name.as_ref()?));
        let now = seconds(&now()).and_then(|now| now.try_into().ok());
        ExaminedMember {
            id: member.id,
            name: member.into(),
            host: member.peer_urls.first_host().into(),
            leader: live.leads(member),
            settings: tuning(&arguments, entry.map_or(&BTreeMap::new(), |entry| &entry.host.env)),
            database: pages.last().and_then(|page| pages::database(page, now)),
            speed: pages::speed(&pages, live, now),
            reads,
        }
    }

    /// The readings of a member's metrics. If it restarts meanwhile, only those of the new process count.
    async fn read_pages(
        &self,
        member: &LiveMember,
        endpoint: &Url,
        window: Window,
    ) -> Vec<Metrics> {
        let mut pages: Vec<Metrics> = Vec::new();
        for reading in 0..=INTERVALS {
            // A member that answers slowly gets fewer readings, and no longer window.
            if reading < INTERVALS && Instant::now() > window.at(reading + 1, INTERVALS) {
                continue;
            }
            sleep_until(window.at(reading, INTERVALS)).await;
            let page = timeout(timeouts::ANSWER, self.read_metrics(endpoint, Encoding::Gzip)).await;
            // Behind a load balancer, the page may come from a different member.
            if let Some(page) = page.ok().flatten().filter(|page| page.owner() == Some(member.id)) {
                pages.retain(|earlier| earlier.started_at() == page.started_at());
                pages.push(page);
            }
        }
        pages
    }

    async fn time_reads(&self, member: &LiveMember, window: Window) -> Option<Reads> {
        let endpoint = member.endpoint.as_ref().filter(|_| member.role == Role::Voter)?;
        let (mut serializable, mut linearizable) = (Vec::new(), Vec::new());
        let end = window.at(1, 1);
        for round in 0..READS {
            sleep_until(window.at(round, READS)).await;
            let began = Instant::now();
            if timeout_at(end, self.read(endpoint, false)).await.is_err() {
                break;
            }
            let between = Instant::now();
            let read = timeout_at(end, self.read(endpoint, true)).await;
            if read.is_ok_and(|read| read.is_linearizable) || between.elapsed() > SLOW_FAILURE {
                serializable.push(between - began);
                linearizable.push(between.elapsed());
            }
        }
        (!linearizable.is_empty()).then(|| Reads {
            serializable: Histogram::from_times(serializable),
            linearizable: Histogram::from_times(linearizable),
        })
    }

    /// etcd's arguments, which Go publishes. Empty if the page is not served.
    async fn command_line(&self, endpoint: &Url) -> Vec<String> {
        let page = self.connector.page(endpoint, "/debug/vars", Encoding::Gzip).await;
        let variables =
            page.ok().and_then(|page| serde_json::from_str::<DebugVariables>(&page).ok());
        variables.map(|variables| variables.cmdline).unwrap_or_default()
    }
}

/// etcd's own words, and for a refusal the role that the call needs.
pub(crate) fn with_needed_role(message: &str) -> String {
    if is_auth_error(message) {
        return format!("this needs a user with the role `root` ({message})");
    }
    message.to_owned()
}

/// Keeps only the two settings that are needed: the others may hold secrets.
fn tuning(arguments: &[String], variables: &BTreeMap<String, String>) -> Tuning {
    let settings = of_process(arguments, variables, |_| false);
    let setting = |name| settings.get(&Key::named(name));
    let retention = setting("ETCD_AUTO_COMPACTION_RETENTION");
    Tuning {
        heartbeat_milliseconds: setting("ETCD_HEARTBEAT_INTERVAL")
            .and_then(|value| value.parse().ok()),
        // `0`, `0s` and `0h` turn it off.
        auto_compaction_retention: retention
            .filter(|value| value.contains(|digit| ('1'..='9').contains(&digit)))
            .map(Into::into),
    }
}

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
        let reason = "its client URL has not served its `/metrics`, as with a load balancer or `--listen-client-http-urls`";
        examination.skip(format!("the disk, links and load of {member}"), reason);
    }
    if !has_reads {
        let reason = match member.role {
            Role::Learner => "a learner does not serve them",
            Role::Voter => "the member did not serve any",
        };
        examination.skip(format!("linearizable reads of {member}"), reason);
    }
}

/// etcd times only what happens, and doctor causes no write.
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
        examination.skip("some round trips in the window", reason);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flag_wins_over_the_file_and_zero_turns_compaction_off() {
        let file = [("ETCD_HEARTBEAT_INTERVAL", "250"), ("ETCD_AUTO_COMPACTION_RETENTION", "8")];
        let file = file.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let seen = |line: &str| {
            let tuning = tuning(&line.split(' ').map(Into::into).collect::<Vec<_>>(), &file);
            (tuning.heartbeat_milliseconds, tuning.auto_compaction_retention)
        };
        assert_eq!(seen("etcd"), (Some(250), Some("8".into())));
        assert_eq!(
            seen("etcd --heartbeat-interval 50 --auto-compaction-retention=0s"),
            (Some(50), None)
        );
    }
}
