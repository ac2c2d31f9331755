//! Checks whether each member keeps up with its clients: proposals, applies, reads and watchers.
//!
//! Only conditions that last through the measurement window count. A single stall affects all of these briefly.

use std::time::Duration;

use super::{FlaggedMembers, cpu, finding, log_hint, slow_disk, slow_links};
use crate::base::amount::{age, latency};
use crate::base::finding::{Code, Finding, Severity};
use crate::model::evidence::examination::{Examination, ExaminedMember};
use crate::model::evidence::speed::{Counter, ReadLatencies};

/// The longest acceptable wait for a linearizable read, before allowing for network latency. etcd's monitoring mixin
/// uses this limit for all requests.
const READ_LIMIT: Duration = Duration::from_millis(150);

/// The number of unapplied entries above which etcd refuses writes (`maxGapBetweenApplyAndCommitIndex` in
/// `v3_server.go`).
const BACKLOG: u64 = 5000;

/// The number of failed proposals per second above which etcd's monitoring mixin alerts.
const FAILURES: u64 = 5;

/// etcd's default `--warning-apply-duration`.
const SLOW_APPLY: Duration = Duration::from_millis(100);

/// The fewest slow requests since a member's start that are worth a warning if the measurement window shows no lasting
/// problem. Fewer may come from a single stall.
const MANY_SLOW_APPLIES: u64 = 20;

pub(super) fn findings(examination: &Examination) -> Vec<Finding> {
    let delays = [false, true].map(|is_symptom| {
        [slow_applies(examination, is_symptom), slow_reads(examination, is_symptom)]
    });
    let others = [
        backlog(examination),
        failed_proposals(examination),
        slow_watchers(examination),
        occasional_slow_applies(examination),
    ];
    others.into_iter().chain(delays.into_iter().flatten()).flatten().collect()
}

/// Returns how long a member's linearizable read may take. Network latency counts twice, because a read may have to
/// wait for the previous batch.
pub(crate) fn read_limit(examination: &Examination, member: &ExaminedMember) -> Duration {
    READ_LIMIT + slow_links::distance(examination, member) * 2
}

/// Returns the severity of the finding about a member's slow reads, or `None` if there is no such finding.
pub(crate) fn read_severity(
    examination: &Examination,
    member: &ExaminedMember,
) -> Option<Severity> {
    // Without a leader, the reads have failed.
    if examination.leader().is_none() || member.leaderless {
        return None;
    }

    let wait = member.reads.as_ref()?.usual_wait()?;
    if wait <= read_limit(examination, member) {
        return None;
    }
    Some(if has_cause(examination, member) { Severity::Warning } else { Severity::Error })
}

/// Whether a slow disk, CPU or link explains this member's delays: its own, the leader's, or those of so many members
/// that every quorum is affected.
fn has_cause(examination: &Examination, member: &ExaminedMember) -> bool {
    let impaired = examination.members.iter().filter(|member| {
        slow_disk::is_slow(examination, member)
            || cpu::lacks_cpu(examination, member)
            || slow_links::is_slow_to_leader(examination, member)
    });
    let impaired: Vec<_> = impaired.collect();
    impaired.iter().any(|other| other.leader || other.id == member.id)
        || impaired.len() * 2 >= examination.members.len()
}

/// Builds the finding for slow requests or reads. A symptom of another problem is only a warning, because it needs no
/// action of its own and its member may be healthy.
fn delay(code: Code, what: &str, affected: FlaggedMembers<'_>, is_symptom: bool) -> Finding {
    let FlaggedMembers { members, names, evidence } = affected;
    if is_symptom {
        return code.warning(format!("as a result, {what} on {names}")).details(evidence);
    }

    code.error(format!("{what} on {names}"))
        .details(evidence)
        .details(members.into_iter().filter_map(cpu::work))
        .help(log_hint())
}

fn backlog(examination: &Examination) -> Option<Finding> {
    let FlaggedMembers { names, evidence, .. } = FlaggedMembers::find(
        examination.speeds(),
        |member, speed| {
            let (unapplied, pending) =
                (speed.unapplied_entries.least(), speed.pending_proposals.least());
            (unapplied.max(pending) >= BACKLOG).then(|| {
            format!("{member} had at least {pending} pending proposals and {unapplied} unapplied entries")
        })
        },
    )?;

    let finding = Code::WritesFailingOrQueued
        .problem(format!("writes pile up on {names}"))
        .details(evidence)
        .detail(format!(
            "limit: {BACKLOG}; with more unapplied entries, etcd answers `too many requests`"
        ));
    Some(finding.help(log_hint()))
}

fn failed_proposals(examination: &Examination) -> Option<Finding> {
    let FlaggedMembers { names, evidence, .. } =
        FlaggedMembers::find(examination.speeds(), |member, speed| {
            let failed = &speed.failed_proposals;
            failed.keeps_rising().then(|| {
                format!(
                    "{member}: {} proposals in the window, {} since its start",
                    failed.in_window(),
                    failed.since_start
                )
            })
        })?;

    let most = examination.speeds().map(|(_, speed)| speed.failed_proposals.in_window()).max()?;
    let finding = finding(
        most > FAILURES * examination.window_seconds?,
        Code::WritesFailingOrQueued,
        format!("writes fail on {names}"),
    )
    .details(evidence)
    .detail("a write also counts as failed if its client stops waiting")
    .detail(format!("limit: {FAILURES} in a second (etcd's mixin)"));
    Some(finding.help(log_hint()))
}

fn slow_applies(examination: &Examination, is_symptom: bool) -> Option<Finding> {
    let members =
        examination.speeds().filter(|(member, _)| has_cause(examination, member) == is_symptom);
    let members = members.filter(|(member, _)| !cpu::is_saturated(examination, member));
    let affected = FlaggedMembers::find(members, |member, speed| {
        let (slow, of_clients) =
            (&speed.slow_applies, slow_applies_of_clients(examination, member)?);
        is_lasting(slow, of_clients).then(|| {
            format!(
                "{member}: {of_clients} slow requests in the window, {} since its start",
                slow.since_start
            )
        })
    })?;

    let limit =
        format!("limit: {} to apply a write or to serve a read (etcd's FAQ)", latency(SLOW_APPLY));
    Some(delay(Code::SlowRequests, "requests take too long", affected, is_symptom).detail(limit))
}

/// Warns about slow requests that are frequent over a member's uptime, but not in the window. A client that lists all
/// keys every few seconds appears in a short window only once or twice.
fn occasional_slow_applies(examination: &Examination) -> Option<Finding> {
    let members = examination.speeds().filter(|(member, _)| !has_cause(examination, member));
    let FlaggedMembers { names, evidence, .. } = FlaggedMembers::find(members, |member, speed| {
        let (slow, uptime) = (&speed.slow_applies, speed.uptime_seconds?);
        let is_often = slow.since_start >= MANY_SLOW_APPLIES.max(uptime / 60);
        (is_often && !is_lasting(slow, slow_applies_of_clients(examination, member)?))
            .then(|| format!("{member}: {} in {}", slow.since_start, age(uptime)))
    })?;

    let message = format!("some requests took more than {} on {names}", latency(SLOW_APPLY));
    Some(Code::SlowRequests.warning(message).details(evidence).help(log_hint()))
}

fn is_lasting(slow_applies: &Counter, of_clients: u64) -> bool {
    slow_applies.keeps_rising() && of_clients > 2
}

/// Counts a member's slow requests in the window, excluding etcdplan's own reads. Returns `None` if the counter is
/// missing, or meaningless for this member.
fn slow_applies_of_clients(examination: &Examination, member: &ExaminedMember) -> Option<u64> {
    // etcd also counts the wait of a linearizable read. Far from the quorum, or without one, every read is slow.
    if examination.leader().is_none()
        || member.leaderless
        || slow_links::distance(examination, member) * 3 > SLOW_APPLY
    {
        return None;
    }

    let own = member.reads.as_ref().map_or(0, own_slow_reads);
    Some(member.speed.as_ref()?.slow_applies.in_window().saturating_sub(own))
}

/// Estimates how many of etcdplan's reads the member counted as slow. The member's timing excludes the round trip from
/// this machine.
fn own_slow_reads(reads: &ReadLatencies) -> u64 {
    let limit = SLOW_APPLY + reads.serializable.shortest().unwrap_or_default() / 4 * 3;
    reads.linearizable.count_from(limit) + reads.serializable.count_from(limit)
}

fn slow_reads(examination: &Examination, is_symptom: bool) -> Option<Finding> {
    let severity = if is_symptom { Severity::Warning } else { Severity::Error };
    let slow = examination
        .members
        .iter()
        .filter(|member| read_severity(examination, member) == Some(severity));
    let waits = slow.filter_map(|member| Some((member, member.reads.as_ref()?.usual_wait()?)));
    let affected = FlaggedMembers::find(waits, |member, wait| {
        Some(format!(
            "{member}: a median of {}, excluding the round trip from this machine",
            latency(wait)
        ))
    })?;

    let limit = format!(
        "limit: {} (etcd's mixin), plus twice the latency to the leader and its quorum",
        latency(READ_LIMIT)
    );
    Some(
        delay(Code::SlowLinearizableReads, "linearizable reads are slow", affected, is_symptom)
            .detail(limit),
    )
}

fn slow_watchers(examination: &Examination) -> Option<Finding> {
    let FlaggedMembers { names, evidence, .. } =
        FlaggedMembers::find(examination.speeds(), |member, speed| {
            let count = speed.slow_watchers.least();
            (count > 0).then(|| format!("{member}: at least {count} throughout the window"))
        })?;

    let finding = Code::SlowOrManyWatchers
        .problem(format!("watchers fall behind on {names}"))
        .details(evidence)
        .detail(
            "limit: no watcher may stay behind for the whole window (etcdplan's own); etcd cancels \
             a watch that is behind the compacted revision",
        )
        .help(
            "on that host, find the client with the longest send queue: `ss -tn 'sport = :2379'`",
        );
    Some(finding)
}
