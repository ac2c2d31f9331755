//! Checks whether a member's disk is slow.
//!
//! etcd's FAQ gives limits for the 99th percentile. But the times include waits for a CPU, and in a short window that
//! percentile is a single sample, so a busy machine misses the limit now and then even with its data in memory. A miss
//! is therefore only noted. Action is needed if the usual sync misses the limit, or if stalls recur.

use std::time::Duration;

use super::{FlaggedMembers, cpu, figures, finding};
use crate::base::amount::{Size, latency};
use crate::base::finding::{Code, Finding, Severity};
use crate::base::help::{Hint, HintSubcommand};
use crate::base::text::listed;
use crate::model::evidence::examination::{Contact, Examination, ExaminedMember};
use crate::model::evidence::histogram::Histogram;
use crate::model::evidence::speed::{Latency, SpeedMetrics};

/// A disk sync counts as a stall if it takes this many times the operation's latency limit.
const STALL: u32 = 5;

/// The sync time at which a single sync can cost the leadership. etcd's mixin calls it critical.
const CRITICAL: Duration = Duration::from_secs(1);

/// The minimum number of slow samples that count as recurring. Fewer may be chance.
const RECURRING: u64 = 5;

/// The number of samples needed to call a disk slow, each with the factor by which the typical sync must exceed its
/// latency limit. Slower syncs need fewer samples.
const ENOUGH_SAMPLES: [(u64, u32); 3] = [(10, 1), (5, 2), (3, STALL)];

/// The mean value size, in bytes, from which a commit is slow on any disk.
const LARGE_VALUE: u64 = 100 << 10;

/// A disk operation whose latency etcd measures.
#[derive(Clone, Copy, Debug)]
pub(crate) enum DiskOperation {
    WalFsync,
    BackendCommit,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum DiskVerdict {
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

    /// Returns the limit for the 99th percentile, from etcd's FAQ.
    pub(crate) const fn limit(self) -> Duration {
        Duration::from_millis(match self {
            Self::WalFsync => 10,
            Self::BackendCommit => 25,
        })
    }

    pub(crate) const fn of(self, speed: &SpeedMetrics) -> &Latency {
        match self {
            Self::WalFsync => &speed.wal_fsync,
            Self::BackendCommit => &speed.backend_commit,
        }
    }

    /// Returns how severe this operation's latency is on a member, or `None` if it is fine.
    pub(crate) fn severity(
        self,
        examination: &Examination,
        member: &ExaminedMember,
    ) -> Option<Severity> {
        match self.verdict(examination, member) {
            DiskVerdict::Fine => None,
            DiskVerdict::MissesLimit | DiskVerdict::WasSlow => Some(Severity::Warning),
            DiskVerdict::IsSlow => Some(Severity::Error),
        }
    }

    /// Rates this operation on a member. Members with nearly the same figures get the same verdict, even if a limit
    /// lies between them.
    fn verdict(self, examination: &Examination, member: &ExaminedMember) -> DiskVerdict {
        let Some(own) = &member.speed else { return DiskVerdict::Fine };

        // CPU stalls delay some syncs, but not most of them.
        let is_of_disk = |member, speed| {
            !cpu::is_stalled(examination, member) || self.is_usually_slow(&self.of(speed).in_window)
        };
        if !is_of_disk(member, own) {
            return DiskVerdict::Fine;
        }

        let alike = examination.speeds().filter(|&(other, speed)| {
            is_of_disk(other, speed) && self.is_about_as_slow(self.of(own), self.of(speed))
        });
        let verdict = alike
            .map(|(_, speed)| self.verdict_on(self.of(speed)))
            .fold(DiskVerdict::Fine, Ord::max);

        if large_values(member).is_some()
            && Self::WalFsync.verdict_on(&own.wal_fsync) == DiskVerdict::Fine
        {
            return verdict.min(DiskVerdict::MissesLimit);
        }
        verdict
    }

    /// Whether `one` is nearly as slow as `other`, or slower, both in the window and since the member started.
    fn is_about_as_slow(self, one: &Latency, other: &Latency) -> bool {
        let slower = |times: &Histogram| times.count_from(self.limit() / 2);
        [(&one.in_window, &other.in_window), (&one.since_start, &other.since_start)]
            .into_iter()
            .all(|(one, other)| {
                one.mean() >= other.mean().map(|mean| mean / 4 * 3)
                    && slower(one) >= slower(other).div_ceil(2)
            })
    }

    /// Rates latencies against this operation's limit, without regard to CPU stalls or other members.
    fn verdict_on(self, Latency { since_start, in_window }: &Latency) -> DiskVerdict {
        let is_slow = |times, critical| {
            self.is_usually_slow(times)
                || is_frequent(times, self.limit() * STALL, RECURRING)
                || is_frequent(times, CRITICAL, critical)
        };
        let misses = |times| is_frequent(times, self.limit(), RECURRING);
        let is_over = in_window.count() >= 3 && in_window.mean() <= Some(self.limit());

        match (is_slow(in_window, 1), is_slow(since_start, 2)) {
            (false, true) if is_over => DiskVerdict::WasSlow,
            (true, _) | (_, true) => DiskVerdict::IsSlow,
            _ if misses(in_window) || misses(since_start) => DiskVerdict::MissesLimit,
            _ => DiskVerdict::Fine,
        }
    }

    fn is_usually_slow(self, times: &Histogram) -> bool {
        // The median is only as exact as its bucket, and the mean follows a single stall.
        let usual = times.median().min(times.mean());
        ENOUGH_SAMPLES
            .into_iter()
            .any(|(count, factor)| times.count() >= count && usual > Some(self.limit() * factor))
    }
}

/// Returns the mean size of the values that a member has stored, if it is at least `LARGE_VALUE` bytes.
fn large_values(member: &ExaminedMember) -> Option<u64> {
    Some(member.process.as_ref()?.mean_value_bytes()).filter(|bytes| *bytes >= LARGE_VALUE)
}

/// Whether more than 1 % of the samples, and at least `least` of them, reach `limit`.
fn is_frequent(times: &Histogram, limit: Duration, least: u64) -> bool {
    let slow = times.count_from(limit);
    slow >= least && slow > times.count() / 100
}

fn verdict(examination: &Examination, member: &ExaminedMember) -> DiskVerdict {
    DiskOperation::ALL
        .map(|operation| operation.verdict(examination, member))
        .into_iter()
        .fold(DiskVerdict::Fine, Ord::max)
}

pub(super) fn is_slow(examination: &Examination, member: &ExaminedMember) -> bool {
    verdict(examination, member) == DiskVerdict::IsSlow || sync_hangs(examination, member)
}

/// Whether a member seems stuck in a WAL fsync.
///
/// A sync that never ends leaves no sample. It blocks the raft loop, so the member serves no reads and, unlike a
/// partitioned member, does not report a lost leader.
fn sync_hangs(examination: &Examination, member: &ExaminedMember) -> bool {
    let Some(speed) = &member.speed else { return false };
    let serves = match &member.reads {
        Some(reads) => reads.answered() > 0,
        None => member.contact == Contact::Answers,
    };
    !serves
        && speed.expects_entries
        && speed.wal_fsync.in_window.count() == 0
        && cpu::is_steady(examination, member)
        && examination.speeds().any(|(_, other)| other.wal_fsync.in_window.count() >= RECURRING)
}

/// Reports hung and slow disks. Members with the same verdict share one finding.
pub(super) fn findings(examination: &Examination) -> Vec<Finding> {
    let verdicts = [DiskVerdict::IsSlow, DiskVerdict::WasSlow, DiskVerdict::MissesLimit];
    let measured = verdicts.into_iter().filter_map(|verdict| with_verdict(examination, verdict));
    hanging(examination).into_iter().chain(measured).collect()
}

fn hanging(examination: &Examination) -> Option<Finding> {
    let all = examination.members.iter().map(|member| (member, member.contact));
    let FlaggedMembers { members, names, evidence } = FlaggedMembers::find(
        all,
        |member, contact| {
            let sign = match contact {
                Contact::Blocked => {
                    "does not send its metrics, as when a compaction or a defragmentation cannot finish"
                }
                _ if sync_hangs(examination, member) => {
                    "has finished no WAL fsync in the window, while its peers have written"
                }
                _ => return None,
            };
            Some(format!("{member} answers simple requests, but {sign}"))
        },
    )?;

    let finding = Code::SlowDisk.problem(format!("the disk of {names} is probably hung"));
    Some(with_help(finding.details(evidence), members))
}

fn with_help<'m>(
    finding: Finding,
    members: impl IntoIterator<Item = &'m ExaminedMember>,
) -> Finding {
    let hosts = listed(members.into_iter().map(|member| format!("`{}`", member.host.as_str())));
    finding.help(format!("on {hosts}, see what keeps the disk busy: `iostat -x 1`"))
}

/// Builds the finding for all members whose disk has this verdict.
fn with_verdict(examination: &Examination, verdict: DiskVerdict) -> Option<Finding> {
    let members: Vec<_> = examination
        .speeds()
        .filter(|(member, _)| self::verdict(examination, member) == verdict)
        .collect();
    let [disk, is, was] = match members.len() {
        0 => return None,
        1 => ["disk", "is", "was"],
        _ => ["disks", "are", "were"],
    };
    let subject = format!("the {disk} of {}", listed(members.iter().map(|(member, _)| member)));
    let message = match verdict {
        DiskVerdict::Fine => return None,
        DiskVerdict::MissesLimit => format!("{subject} {is} slow at times"),
        DiskVerdict::WasSlow => format!("{subject} {was} slow earlier, but not now"),
        DiskVerdict::IsSlow => format!("{subject} {is} slow"),
    };

    let mut finding = finding(verdict == DiskVerdict::IsSlow, Code::SlowDisk, message);
    for operation in DiskOperation::ALL {
        let affected =
            members.iter().filter(|(member, _)| operation.verdict(examination, member) == verdict);
        let evidence: Vec<_> =
            affected.map(|(member, speed)| evidence(operation, member, speed)).collect();
        if !evidence.is_empty() {
            let limit =
                format!("limit: {} for 99 % of them (etcd's FAQ)", latency(operation.limit()));
            finding = finding.details(evidence).detail(limit);
        }
    }

    if let Some(bytes) = members.iter().find_map(|(member, _)| large_values(member)) {
        finding = finding
            .detail(format!("the values average {}, which takes time on any disk", Size(bytes)));
    }

    let mut finding = with_help(finding, members.iter().map(|(member, _)| *member));
    if verdict != DiskVerdict::IsSlow {
        return Some(finding);
    }

    if let Some((leader, _)) = members.iter().find(|(member, _)| member.leader) {
        finding = finding.detail(format!("{leader} is the leader, so its disk delays all writes"));
    }
    Some(
        finding.help(
            Hint::when("if the disk itself is too slow")
                .say("give the member another host in the topology file")
                .run(HintSubcommand::Plan),
        ),
    )
}

/// Describes an operation's latency: in the window if it was slow or slower than usual, and otherwise since the
/// member's start.
fn evidence(operation: DiskOperation, member: &ExaminedMember, speed: &SpeedMetrics) -> String {
    let (name, Latency { since_start, in_window }) = (operation.name(), operation.of(speed));
    if in_window.mean() > since_start.mean().min(Some(operation.limit())) {
        return format!("{name} on {member} in the window: {}", figures(in_window));
    }
    format!("{name} on {member} since its start: {}", figures(since_start))
}
