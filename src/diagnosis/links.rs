//! Whether the link between two members is slow.
//!
//! | evidence | strength | weakness |
//! |---|---|---|
//! | etcd's probes | cover every pair, and touch no disk | come every 30 s, smoothed; half include a handshake |
//! | linearizable reads | show the link to the leader as it is now | also wait for a slow disk, or a slow apply |

use std::collections::BTreeSet;
use std::time::Duration;

use super::{disk, figures, finding, listed};
use crate::base::amount::latency;
use crate::base::finding::Finding;
use crate::evidence::examination::{Examination, ExaminedMember};
use crate::evidence::histogram::Histogram;
use crate::evidence::speed::{Latency, Speed};

const DEFAULT_HEARTBEAT: Duration = Duration::from_millis(100);

/// A link within its limit is still noted if it takes this share of it, and this many times as long as the quickest.
const NOTABLE: u32 = 10;

/// The limit for the round trips of a link. etcd's tuning guide wants a heartbeat interval of about one round trip.
pub(crate) fn heartbeat(ends: [&ExaminedMember; 2]) -> Duration {
    let known = ends.iter().filter_map(|member| member.settings.heartbeat_milliseconds).max();
    known.map_or(DEFAULT_HEARTBEAT, Duration::from_millis)
}

struct Link<'e> {
    ends: [&'e ExaminedMember; 2],
    /// The round trip by linearizable reads, if one end leads and nothing else delays them.
    by_reads: Option<Duration>,
}

/// One finding for all slow links, or else for those that are worth a note.
pub(super) fn slow_links(seen: &Examination) -> Option<Finding> {
    let links = links(seen);
    let quickest = links.iter().filter_map(Link::usual).min().unwrap_or_default();
    let is_notable =
        |link: &Link<'_>| link.usual() > Some((link.limit() / NOTABLE).max(quickest * NOTABLE));
    let those = |is_meant: &dyn Fn(&Link<'_>) -> bool| -> Vec<_> {
        links.iter().filter(|link| is_meant(link)).collect()
    };
    let is_urgent = links.iter().any(Link::is_slow);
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
    let finding = finding(is_urgent, "W0711", message)
        .details(named.iter().flat_map(|link| link.evidence()))
        .detail(format!("limit: {}, {source} (etcd's tuning guide)", latency(first.limit())))
        .help(format!("on `{from}`, measure the link: `ping {to}`"));
    if !is_urgent {
        return Some(finding.detail("`--window 35s` shows every link as it is now"));
    }
    Some(finding.help(
        "if the distance is intended, write a longer `ETCD_HEARTBEAT_INTERVAL` and ten times that as \
         `ETCD_ELECTION_TIMEOUT` into `host.env`: `etcdplan apply -f FILE --restart all`",
    ))
}

fn links(seen: &Examination) -> Vec<Link<'_>> {
    let link = |(one, other)| Link {
        ends: [one, other],
        by_reads: by_reads(one, other).or_else(|| by_reads(other, one)),
    };
    seen.pairs().map(link).collect()
}

/// A follower's read waits for the same quorum as the leader's, and for one round trip more.
fn by_reads(leader: &ExaminedMember, follower: &ExaminedMember) -> Option<Duration> {
    let wait = |member: &ExaminedMember| {
        let Speed { leader_changes, unapplied_entries, .. } = member.speed.as_ref()?;
        let is_calm = leader_changes.in_window() == 0
            && unapplied_entries.least() == 0
            && !disk::is_slow(member);
        member.reads.as_ref().filter(|_| is_calm)?.least_wait()
    };
    let of_leader = wait(leader).filter(|_| leader.leader)?;
    Some(wait(follower)?.saturating_sub(of_leader))
}

impl Link<'_> {
    fn limit(&self) -> Duration {
        heartbeat(self.ends)
    }

    /// The probes in each direction, with the member that sends them and the one that answers.
    fn probes(&self) -> impl Iterator<Item = (&ExaminedMember, &ExaminedMember, &Latency)> {
        let [one, other] = self.ends;
        let directions = [(one, other), (other, one)].into_iter();
        directions.filter_map(|(from, to)| Some((from, to, from.round_trips_to(to)?)))
    }

    fn usual(&self) -> Option<Duration> {
        let probed = self.probes().filter_map(|(.., times)| recent(times).median());
        probed.chain(self.by_reads).max()
    }

    fn is_slow(&self) -> bool {
        let limit = self.limit();
        // Each sample already averages half a minute of probes. But the histogram does not say when they were taken, so a
        // few slow ones among many may be long past.
        let exceeds =
            |times: &Histogram| times.count() > 0 && times.count_from(limit) * 4 >= times.count();
        match self.by_reads {
            Some(now) if now > limit => true,
            Some(now) if now < limit / NOTABLE => false,
            _ => self.probes().any(|(.., times)| exceeds(recent(times))),
        }
    }

    /// Whether more than 1 % of the probes were too slow.
    fn was_slow(&self) -> bool {
        let mut histories = self.probes().map(|(.., times)| &times.since_start);
        histories.any(|times| times.count_from(self.limit()) > times.count() / 100)
    }

    fn evidence(&self) -> Vec<String> {
        let [one, other] = self.ends;
        let by_reads = self.by_reads.map(|time| {
            format!(
                "round trip between {one} and {other} now, measured with reads: {}",
                latency(time)
            )
        });
        let probes = self.probes().flat_map(|(from, to, times)| {
            let both =
                [("in the window", &times.in_window), ("since its start", &times.since_start)]
                    .into_iter();
            let both = both.filter(|(_, times)| times.count() > 0);
            both.map(move |(when, times)| {
                format!("round trips from {from} to {to} {when}: {}", figures(times))
            })
        });
        by_reads.into_iter().chain(probes).collect()
    }
}

/// The window, if a probe has fallen into it.
fn recent(times: &Latency) -> &Histogram {
    if times.in_window.count() > 0 { &times.in_window } else { &times.since_start }
}
