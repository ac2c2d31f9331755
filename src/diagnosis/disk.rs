//! Whether a member's disk is slow.
//!
//! etcd's FAQ gives limits for the 99th percentile. But the times include waits for a CPU, and in a short window that
//! percentile is a single sample, so a busy machine misses the limit now and then even with its data in memory. A miss
//! is therefore only noted. Action is needed if the usual sync misses the limit, or if stalls recur.

use std::time::Duration;

use super::{figures, finding};
use crate::base::amount::latency;
use crate::base::finding::Finding;
use crate::evidence::examination::{Examination, ExaminedMember};
use crate::evidence::histogram::Histogram;
use crate::evidence::speed::{Latency, Speed};

/// A sync that takes this many times its limit is a stall.
const STALL: u32 = 5;

/// A single sync of this length can cost the leadership. etcd's mixin calls it critical.
const CRITICAL: Duration = Duration::from_secs(1);

/// Fewer slow samples than this may be chance.
const RECURRING: u64 = 3;

/// What etcd waits for its disk for.
#[derive(Clone, Copy, Debug)]
pub(crate) enum DiskOperation {
    WalFsync,
    BackendCommit,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Verdict {
    Fine,
    MissesLimit,
    WasSlow,
    IsSlow,
}

impl DiskOperation {
    pub(crate) const ALL: [Self; 2] = [Self::WalFsync, Self::BackendCommit];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::WalFsync => "WAL fsync",
            Self::BackendCommit => "backend commit",
        }
    }

    /// For the 99th percentile, from etcd's FAQ.
    pub(crate) const fn limit(self) -> Duration {
        Duration::from_millis(match self {
            Self::WalFsync => 10,
            Self::BackendCommit => 25,
        })
    }

    pub(crate) const fn of(self, speed: &Speed) -> &Latency {
        match self {
            Self::WalFsync => &speed.wal_fsync,
            Self::BackendCommit => &speed.backend_commit,
        }
    }

    fn verdict(self, speed: &Speed) -> Verdict {
        let Latency { since_start, in_window } = self.of(speed);
        let misses = |times: &Histogram| is_frequent(times, self.limit(), RECURRING);
        // A tenth of the samples may miss the limit by chance.
        let is_over = in_window.count() >= RECURRING
            && in_window.count_from(self.limit()) <= in_window.count() / 10;
        match (self.is_slow(in_window), self.is_slow(since_start)) {
            (false, true) if is_over => Verdict::WasSlow,
            (true, _) | (_, true) => Verdict::IsSlow,
            _ if misses(in_window) || misses(since_start) => Verdict::MissesLimit,
            _ => Verdict::Fine,
        }
    }

    fn is_slow(self, times: &Histogram) -> bool {
        // The median is only as exact as its bucket, and the mean follows a single stall.
        let is_usually_slow =
            times.count() >= RECURRING && times.median().min(times.mean()) > Some(self.limit());
        is_usually_slow
            || is_frequent(times, self.limit() * STALL, RECURRING)
            || is_frequent(times, CRITICAL, 1)
    }
}

/// Whether more than 1 % of the times, and at least this many, have reached a limit.
fn is_frequent(times: &Histogram, limit: Duration, least: u64) -> bool {
    let slow = times.count_from(limit);
    slow >= least && slow > times.count() / 100
}

fn verdict(speed: &Speed) -> Verdict {
    DiskOperation::ALL
        .map(|operation| operation.verdict(speed))
        .into_iter()
        .fold(Verdict::Fine, Ord::max)
}

pub(super) fn is_slow(member: &ExaminedMember) -> bool {
    member.speed.as_ref().is_some_and(|speed| verdict(speed) == Verdict::IsSlow)
}

/// A finding for each member whose disk is not fine. The leader comes first: every write waits for it.
pub(super) fn findings(seen: &Examination) -> Vec<Finding> {
    let mut members: Vec<_> = seen.speeds().collect();
    members.sort_by_key(|(member, _)| !member.leader);
    members.into_iter().filter_map(|(member, speed)| of_member(member, speed)).collect()
}

fn of_member(member: &ExaminedMember, speed: &Speed) -> Option<Finding> {
    let verdict = verdict(speed);
    let message = match verdict {
        Verdict::Fine => return None,
        Verdict::MissesLimit => {
            format!("the disk of {member} is sometimes slower than etcd's limit")
        }
        Verdict::WasSlow => {
            format!("the disk of {member} was slow earlier, but not during the measurement window")
        }
        Verdict::IsSlow => format!("the disk of {member} is slow"),
    };
    let mut finding = finding(verdict == Verdict::IsSlow, "W0710", message);
    for operation in
        DiskOperation::ALL.into_iter().filter(|operation| operation.verdict(speed) != Verdict::Fine)
    {
        let (name, times) = (operation.name(), operation.of(speed));
        finding = finding
            .detail(format!("{name} in the window: {}", figures(&times.in_window)))
            .detail(format!("{name} since its start: {}", figures(&times.since_start)))
            .detail(format!("limit: a p99 of {} (etcd's FAQ)", latency(operation.limit())));
    }
    let finding = finding.help(format!(
        "on `{}`, see what keeps the disk busy: `iostat -x 1`",
        member.host.as_str()
    ));
    if verdict != Verdict::IsSlow {
        return Some(finding);
    }
    Some(finding.help("if the disk itself is too slow, give the member another host in the topology file: `etcdplan plan -f FILE`"))
}
