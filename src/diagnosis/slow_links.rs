//! Checks for slow network links between members.
//!
//! | evidence | strength | weakness |
//! |---|---|---|
//! | etcd's probes | cover every pair, and touch no disk | come every 30 s, smoothed; half include a handshake |
//! | linearizable reads | show the link to the leader as it is now | also wait for a slow disk, or a slow apply |

use std::collections::BTreeSet;
use std::time::Duration;

use super::differing_settings::DEFAULT_HEARTBEAT_MILLISECONDS;
use super::{cpu, finding, slow_disk};
use crate::base::amount::latency;
use crate::base::finding::{Code, Finding, Severity};
use crate::base::help::{Hint, HintFlag, HintSubcommand};
use crate::base::text::listed;
use crate::model::evidence::examination::{Examination, ExaminedMember};
use crate::model::evidence::histogram::Histogram;
use crate::model::evidence::speed::{Latency, ReadLatencies, SpeedMetrics};

/// The number of probes that etcd records at a time: one on a connection that stays open, and one on a new connection.
const PAIR: u64 = 2;

/// The factor by which a link must be slower than the fastest one to be reported as an outlier. Its round trip must
/// also exceed a quarter of the heartbeat interval.
const NOTABLE: u32 = 10;

pub(crate) struct MeasuredLink<'e> {
    pub ends: [&'e ExaminedMember; 2],
    /// The round trip measured with linearizable reads, if one end is the leader and nothing else delays the reads.
    by_reads: Option<Duration>,
    /// Whether the process at either end stalls, which makes it answer late on any link.
    has_stalled_end: bool,
}

/// Returns one finding for all slow links, or else for links that are slow at times or far slower than the others.
pub(super) fn slow_links(examination: &Examination) -> Option<Finding> {
    let links = links(examination);
    let quickest = links.iter().filter_map(MeasuredLink::round_trip).min().unwrap_or_default();
    let is_notable = |link: &MeasuredLink<'_>| {
        link.round_trip() > Some((link.limit() / 4).max(quickest * NOTABLE))
    };
    let those = |is_meant: &dyn Fn(&MeasuredLink<'_>) -> bool| -> Vec<_> {
        links.iter().filter(|link| is_meant(link)).collect()
    };

    let is_urgent = links.iter().any(MeasuredLink::is_slow);
    let verdicts = [
        ("slow", those(&|link| link.is_slow())),
        ("slow at times", those(&|link| link.was_slow())),
        ("far slower than the others", those(&is_notable)),
    ];
    let (how, named) = verdicts.into_iter().find(|(_, named)| !named.is_empty())?;
    let first = named.first()?;

    let is_in_all = |end: &&&ExaminedMember| {
        named.iter().all(|link| link.ends.iter().any(|other| other.id == end.id))
    };
    let [one, other] = first.ends;
    let message = match first.ends.iter().find(is_in_all) {
        _ if named.len() == 1 => format!("the link between {one} and {other} is {how}"),
        Some(member) => format!("the network links of {member} are {how}"),
        None => {
            let ends: BTreeSet<_> =
                named.iter().flat_map(|link| link.ends.map(ToString::to_string)).collect();
            format!("network links between {} are {how}", listed(ends))
        }
    };

    let source = match one.settings.heartbeat_milliseconds.or(other.settings.heartbeat_milliseconds)
    {
        Some(_) => "the heartbeat interval",
        None => "the default heartbeat interval, because the configured one is unknown",
    };
    let (from, to) = (one.host.as_str(), shell_words::quote(other.host.as_str()));
    let finding = finding(is_urgent, Code::SlowPeerLink, message)
        .details(named.iter().filter_map(|link| link.evidence()))
        .detail(format!("limit: {}, {source} (etcd's tuning guide)", latency(first.limit())))
        .help(format!("on `{from}`, measure the link: `ping {to}`"));

    if !is_urgent {
        return Some(finding.detail("`--window 35s` shows every link as it is now"));
    }
    Some(
        finding.help(
            Hint::when("if the distance is intended")
                .say(
                    "write a longer `ETCD_HEARTBEAT_INTERVAL` and ten times that as \
         `ETCD_ELECTION_TIMEOUT` into `host.env`",
                )
                .run(HintSubcommand::Apply.with([HintFlag::RESTART_ALL])),
        ),
    )
}

pub(crate) fn links(examination: &Examination) -> Vec<MeasuredLink<'_>> {
    let link = |(one, other)| MeasuredLink {
        ends: [one, other],
        by_reads: by_reads(examination, one, other).or_else(|| by_reads(examination, other, one)),
        has_stalled_end: cpu::is_stalled(examination, one) || cpu::is_stalled(examination, other),
    };
    examination.pairs().map(link).collect()
}

pub(super) fn is_slow_to_leader(examination: &Examination, member: &ExaminedMember) -> bool {
    let is_its_way =
        |link: &MeasuredLink<'_>| link.ends.iter().all(|end| end.leader || end.id == member.id);
    links(examination).iter().any(|link| is_its_way(link) && link.is_slow())
}

/// Estimates the network latency in a member's linearizable read: to the leader, and from there to a quorum.
pub(super) fn distance(examination: &Examination, member: &ExaminedMember) -> Duration {
    // Even the quickest read may have waited for something else, so it counts only as far as two links can explain it.
    let longest =
        links(examination).iter().map(MeasuredLink::longest_healthy_trip).max().unwrap_or_default();
    let quickest = member.reads.as_ref().and_then(ReadLatencies::least_wait);
    quickest.unwrap_or_default().min(longest * 2)
}

/// Estimates the round trip between the leader and a follower from their read times. A follower's read waits for the
/// same quorum as the leader's, plus one round trip.
fn by_reads(
    examination: &Examination,
    leader: &ExaminedMember,
    follower: &ExaminedMember,
) -> Option<Duration> {
    if !leader.leader {
        return None;
    }

    let wait = |member: &ExaminedMember| {
        let SpeedMetrics { leader_changes, unapplied_entries, .. } = member.speed.as_ref()?;
        let is_calm = leader_changes.in_window() == 0
            && unapplied_entries.least() == 0
            && cpu::is_steady(examination, member)
            && !slow_disk::is_slow(examination, member);
        member.reads.as_ref().filter(|reads| is_calm && reads.answered() > 1)?.least_wait()
    };

    let of_leader = wait(leader)?;
    let extra = wait(follower)?.saturating_sub(of_leader);
    // etcd batches reads, so under load even the fastest read includes a wait for the previous batch.
    let has_readers = follower.process.as_ref().is_some_and(|process| process.per_second.reads > 0);
    Some(if has_readers { extra * 2 / 3 } else { extra })
}

impl MeasuredLink<'_> {
    /// Returns the longest acceptable round trip: the heartbeat interval, as etcd's tuning guide recommends.
    pub(crate) fn limit(&self) -> Duration {
        let known = self.ends.iter().filter_map(|end| end.settings.heartbeat_milliseconds).max();
        Duration::from_millis(known.unwrap_or(DEFAULT_HEARTBEAT_MILLISECONDS))
    }

    /// Estimates the link's current round-trip time. Returns `None` if there are too few measurements, or an end
    /// stalls.
    pub(crate) fn round_trip(&self) -> Option<Duration> {
        let probed = self.probes().filter_map(|times| {
            self.without_handshakes(&times.in_window, 0).or_else(|| self.since_start(times))
        });
        match self.by_reads {
            _ if self.has_stalled_end => None,
            // Slow probes may be long past.
            Some(now) if now < self.limit() * 2 / 3 => Some(now),
            now => now.max(probed.max()),
        }
    }

    /// Returns an error severity if the link is slow now, a warning if it was slow at times, and otherwise `None`.
    pub(crate) fn severity(&self) -> Option<Severity> {
        if self.is_slow() {
            Some(Severity::Error)
        } else {
            self.was_slow().then_some(Severity::Warning)
        }
    }

    /// Returns the latencies of etcd's probes on this link, for each direction that has them.
    fn probes(&self) -> impl Iterator<Item = &Latency> {
        let [one, other] = self.ends;
        [one.round_trips_to(other), other.round_trips_to(one)].into_iter().flatten()
    }

    /// Returns the maximum number of round trips for a probe on a new connection: one for TCP, up to two for TLS, and
    /// one for HTTP.
    fn trips_to_connect(&self) -> u32 {
        if self.ends.iter().any(|end| end.peer_tls) { 4 } else { 2 }
    }

    /// Estimates the round trip from the probes since the member's start. Skips the first pair, which is far too short
    /// because etcd's average starts at zero.
    fn since_start(&self, times: &Latency) -> Option<Duration> {
        self.without_handshakes(&times.since_start, PAIR)
    }

    /// Estimates one round trip from all probes but the shortest `skipped` ones. The estimate errs on the short side.
    fn without_handshakes(&self, times: &Histogram, skipped: u64) -> Option<Duration> {
        let count = times.count().checked_sub(skipped).filter(|count| *count >= PAIR)?;
        let (quarter, trips) = ((count - 1) / 4, self.trips_to_connect());
        // The middle of the quicker half, and of the slower half.
        let (open, new) =
            (times.nth(skipped.max(quarter))?, times.nth(times.count() - 1 - quarter)?);
        let by_mean = times.mean()? / (1 + trips) * 2;
        // A busy minute inflates the mean and the handshakes. So use the mean only within the bucket, and allow the
        // handshakes one extra round trip.
        let of_open = if open.contains(&by_mean) { by_mean } else { *open.start() };
        Some(of_open.max(*new.start() / (trips + 1)))
    }

    /// Returns the longest plausible healthy round trip: the limit, or less if the probes show that the ends are close.
    fn longest_healthy_trip(&self) -> Duration {
        let bounds = self.probes().filter_map(|Latency { since_start: times, .. }| {
            // A bucket is a factor of two wide, and the first probes show only an eighth. A failed one shows zero.
            let longest = times.longest().max(times.mean()).filter(|time| !time.is_zero())?;
            Some(longest.saturating_mul(16))
        });
        bounds.max().map_or(self.limit(), |bound| bound.min(self.limit()))
    }

    fn is_slow(&self) -> bool {
        self.round_trip() > Some(self.limit())
    }

    /// Whether the link was slow at times: over 1 % of the probes in one direction, and at least two, were too slow
    /// even for a new connection. False if either end stalls.
    fn was_slow(&self) -> bool {
        let limit = self.limit() * self.trips_to_connect();
        let mut histories = self.probes().map(|times| &times.since_start);
        !self.has_stalled_end
            && histories.any(|times| times.count_from(limit) > (times.count() / 100).max(1))
    }

    fn evidence(&self) -> Option<String> {
        let [one, other] = self.ends;
        let time = self.round_trip()?;
        let source = if self.by_reads == Some(time) {
            "now, measured with reads:"
        } else {
            "by etcd's probes: at least"
        };

        let longest = self.probes().filter_map(|times| times.since_start.longest()).max();
        let slowest = match longest {
            Some(longest) if !self.is_slow() && self.was_slow() => {
                format!("; the slowest probe took over {}", latency(longest))
            }
            _ => String::new(),
        };
        Some(format!("round trip between {one} and {other} {source} {}{slowest}", latency(time)))
    }
}
