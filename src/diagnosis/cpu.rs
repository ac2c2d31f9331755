//! Checks whether etcd gets enough CPU time, and what it spends that time on.
//!
//! No metric shows a CPU limit, but a paused process is late even with answers that need neither a disk nor a peer.
//! This machine or the network can delay those answers too, so blaming a member needs a second piece of evidence: late
//! heartbeats, another member that answers promptly, or a short round trip while this machine has few delays itself.

use std::time::Duration;

use super::{FlaggedMembers, finding, log_hint};
use crate::base::amount::{Size, age, latency};
use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, InspectionSubject};
use crate::base::text::listed;
use crate::model::evidence::examination::{Examination, ExaminedMember};
use crate::model::evidence::speed::{ProcessMetrics, SpeedMetrics};

/// The delay that counts as a pause: half of the period in which Linux enforces a CPU limit.
const PAUSE: Duration = Duration::from_millis(50);

/// The delay that counts as a brief pause, as caused by a milder CPU limit.
const BRIEF_PAUSE: Duration = Duration::from_millis(20);

/// The round-trip time below which the network is ruled out as the cause of late pings. So fast a network does not
/// delay every fifth answer by a [`PAUSE`].
const LOW_ROUND_TRIP: Duration = Duration::from_millis(2);

/// The ping delay that counts as a long pause. Each such pause delays only one ping, so two of them are enough to count
/// a member's answers as uneven.
const LONG_PAUSE: Duration = Duration::from_millis(500);

/// The minimum number of samples needed to show that a member, or this machine, is prompt.
const WITNESS_PINGS: u64 = 12;

/// The CPU percentage at which a core counts as fully used.
const BUSY: u64 = 85;

/// The CPU use that an idle etcd stays below, in percent of a core.
const IDLE: u64 = 15;

/// The most CPU that one login per second takes with etcd's default `--bcrypt-cost`, in percent of a core.
const LOGIN_COST: u64 = 10;

/// The percentage of a core at which logins become a problem. A process that often answers pings late has a lower
/// limit.
const LOGIN_LIMIT: u64 = 25;

/// The minimum number of late heartbeats since a member's start that get their own warning. Fewer may come from a
/// single stall.
const LATE_HEARTBEATS: u64 = 10;

fn cpu_hint() -> Hint {
    Hint::new("on that host, look for a CPU limit, steal time and swapping")
        .inspect(InspectionSubject::CpuLimits)
}

pub(super) fn findings(examination: &Examination) -> Vec<Finding> {
    let stalls = stalls(examination)
        .or_else(|| uneven_answers(examination))
        .or_else(|| brief_pauses(examination));
    let causes =
        [logins(examination), expensive_requests(examination), stalls, high_use(examination)];
    causes.into_iter().chain([late_heartbeats(examination)]).flatten().collect()
}

/// Whether expensive requests use up a member's CPU. Slow requests count as the cause, and not as a symptom, only if
/// the average request takes at least 10 ms of CPU time.
pub(super) fn is_saturated(examination: &Examination, member: &ExaminedMember) -> bool {
    let Some(process) = &member.process else { return false };
    let load = process.per_second;
    let requests = load.reads + load.writes + load.watch_events;
    requests > 0
        && process.cpu_percent >= Some(IDLE + requests)
        && !has_costly_logins(process)
        && (uses_all_cores(process) || is_uneven(process) || is_stalled(examination, member))
        && slow_requests(member).is_some()
}

/// Returns a line of evidence if the member had more than one slow request in the window.
fn slow_requests(member: &ExaminedMember) -> Option<String> {
    let slow = &member.speed.as_ref()?.slow_applies;
    let (recent, all) = (slow.in_window(), slow.since_start);
    (recent > 1)
        .then(|| format!("{member}: {recent} slow requests in the window, {all} since its start"))
}

fn expensive_requests(examination: &Examination) -> Option<Finding> {
    let saturated = examination.processes().filter(|(member, _)| is_saturated(examination, member));
    let FlaggedMembers { members, names, evidence } =
        FlaggedMembers::find(saturated, |member, _| slow_requests(member))?;

    let message = format!("expensive requests use all the CPU that etcd gets on {names}");
    let finding = Code::SlowRequests.problem(message).details(evidence);
    let finding = finding.details(members.iter().copied().filter_map(work)).help(log_hint());
    let has_no_limit = members.iter().flat_map(|member| &member.process).all(uses_all_cores);
    Some(if has_no_limit { finding } else { finding.help(cpu_hint()) })
}

/// Returns the members, with their processes, whose own load does not explain late answers.
fn unsaturated(
    examination: &Examination,
) -> impl Iterator<Item = (&ExaminedMember, &ProcessMetrics)> {
    examination
        .processes()
        .filter(|(it, own)| !uses_all_cores(own) && !is_saturated(examination, it))
}

/// Whether the member's process is being paused, judging by late heartbeats, or by late pings that cannot be blamed on
/// the network or this machine.
pub(super) fn is_stalled(examination: &Examination, member: &ExaminedMember) -> bool {
    let (Some(process), Some(speed)) = (&member.process, &member.speed) else { return false };
    if !is_uneven(process) {
        // A leader also sends no heartbeat while it waits for its disk.
        return speed.late_heartbeats.keeps_rising() && !has_waited_for_disk(speed);
    }

    // Other members get no more leeway than this one, or a member that is always slow would pass as prompt.
    let leeway = process.pings.shortest().unwrap_or_default() + PAUSE;
    let is_prompt = |other: &ProcessMetrics| {
        let late = other.pings.count_from(other.pings.shortest().unwrap_or_default() + leeway);
        other.pings.count() >= WITNESS_PINGS && !is_uneven(other) && late * 5 <= late_pings(process)
    };
    // If late heartbeats confirm the leader's pauses, trust similar pauses on the followers.
    let has_proven_pauses = |(other, speed): (&ExaminedMember, &SpeedMetrics)| {
        speed.late_heartbeats.in_window() > 0 && other.process.as_ref().is_some_and(is_uneven)
    };

    is_network_path_reliable(examination, process)
        || examination.speeds().any(has_proven_pauses)
        || examination.processes().any(|(_, other)| is_prompt(other))
}

/// Whether both the network and this machine are too fast to explain a process's late pings.
fn is_network_path_reliable(examination: &Examination, process: &ProcessMetrics) -> bool {
    let own = &examination.own_delays;
    process.pings.shortest().is_some_and(|way| way < LOW_ROUND_TRIP)
        && own.count() >= WITNESS_PINGS
        && own.count_from(BRIEF_PAUSE) * 5 <= late_pings(process)
}

/// Whether a member is short of CPU: it stalls, uses all its cores, or is busy with expensive requests or logins.
pub(super) fn lacks_cpu(examination: &Examination, member: &ExaminedMember) -> bool {
    let is_busy = |process: &ProcessMetrics| uses_all_cores(process) || has_costly_logins(process);
    is_stalled(examination, member)
        || is_saturated(examination, member)
        || member.process.iter().any(is_busy)
}

/// Whether a member has enough CPU, and answers evenly enough, for its response times to measure a link.
pub(super) fn is_steady(examination: &Examination, member: &ExaminedMember) -> bool {
    !lacks_cpu(examination, member) && !member.process.as_ref().is_some_and(is_uneven)
}

/// Describes a member's CPU use and load: `m1 uses 93 % of a core, and in each second handles 12 logins and 300 reads`.
pub(super) fn work(member: &ExaminedMember) -> Option<String> {
    let process = member.process.as_ref()?;
    let load = client_load(process).map(|load| format!(", and in each second handles {load}"));
    Some(format!("{member} uses {} % of a core{}", process.cpu_percent?, load.unwrap_or_default()))
}

fn client_load(process: &ProcessMetrics) -> Option<String> {
    let load = process.per_second;
    let counts = [
        (load.logins, "logins"),
        (load.reads, "reads"),
        (load.writes, "writes"),
        (load.watch_events, "watch events"),
    ];
    let counts = counts.iter().filter(|(count, _)| *count > 1);
    let mut parts: Vec<_> = counts.map(|(count, what)| format!("{count} {what}")).collect();

    if load.sent_bytes >= 1 << 20 {
        parts.push(format!("{} of answers", Size(load.sent_bytes)));
    }
    (!parts.is_empty()).then(|| listed(parts))
}

fn has_waited_for_disk(speed: &SpeedMetrics) -> bool {
    [&speed.wal_fsync, &speed.backend_commit]
        .iter()
        .any(|times| times.in_window.count_from(PAUSE) > 0)
}

/// Returns the time from which a ping counts as late. It grows with the fastest ping, because a longer network path
/// varies more.
fn late_from(process: &ProcessMetrics) -> Duration {
    process.pings.shortest().unwrap_or_default() * 2 + PAUSE
}

fn late_pings(process: &ProcessMetrics) -> u64 {
    process.pings.count_from(late_from(process))
}

/// Whether pings are answered unevenly: at least 20% (and no fewer than four) were late, or two were very late.
fn is_uneven(process: &ProcessMetrics) -> bool {
    let (late, pings) = (late_pings(process), &process.pings);
    (late >= 4 && late * 5 >= pings.count())
        || pings.count_from(LONG_PAUSE.max(late_from(process) * 3)) >= 2
}

/// Describes how many pings a member answered late.
fn pauses(member: &ExaminedMember, process: &ProcessMetrics) -> Option<String> {
    let (late, pings) = (late_pings(process), &process.pings);
    let role = if member.leader { ", the leader," } else { "" };
    Some(format!(
        "{member}{role} answered {late} of {} simple requests late; the slowest took {}",
        pings.count(),
        latency(pings.longest()?)
    ))
}

fn stalls(examination: &Examination) -> Option<Finding> {
    let stalled = unsaturated(examination).filter(|(member, _)| is_stalled(examination, member));
    let FlaggedMembers { members, names, evidence } = FlaggedMembers::find(stalled, pauses)?;
    let heartbeats = members.iter().filter_map(|member| {
        let late = member.speed.as_ref()?.late_heartbeats.in_window();
        (late > 0).then(|| format!("heartbeats that {member} has sent late in the window: {late}"))
    });

    let finding = Code::CpuStarvedOrPaused
        .problem(format!("etcd stalls on {names}: it gets too little CPU, or is paused"))
        .details(evidence)
        .details(heartbeats)
        .details(members.iter().copied().filter_map(work))
        .detail(format!(
            "limit: a fifth of the answers {} late, or recurring late heartbeats (etcdplan's own)",
            latency(PAUSE)
        ));
    Some(
        finding
            .help(cpu_hint())
            .help("if `ps -o stat= -C etcd` prints `T`, another program pauses etcd"),
    )
}

fn brief_pauses(examination: &Examination) -> Option<Finding> {
    let quickest = examination.processes().filter_map(|(_, process)| process.pings.mean()).min()?;
    let FlaggedMembers { names, evidence, .. } =
        FlaggedMembers::find(unsaturated(examination), |member, process| {
            let (pings, mean) = (&process.pings, process.pings.mean()?);
            let late = pings.count_from(pings.shortest()? * 2 + BRIEF_PAUSE);
            (late * 4 >= pings.count().max(WITNESS_PINGS) && mean > quickest * 5).then(|| {
                format!(
                    "a simple request takes {} on {member}, and {} on the quickest member",
                    latency(mean),
                    latency(quickest)
                )
            })
        })?;

    let message = format!("etcd often pauses briefly on {names}, as under a CPU limit");
    Some(Code::CpuStarvedOrPaused.warning(message).details(evidence).help(cpu_hint()))
}

/// Warns about late answers that may come from either the member's CPU or the network.
fn uneven_answers(examination: &Examination) -> Option<Finding> {
    let uneven = unsaturated(examination).filter(|(_, process)| is_uneven(process));
    let FlaggedMembers { names, evidence, .. } = FlaggedMembers::find(uneven, pauses)?;

    let message =
        format!("answers of {names} are often late: the cause is a CPU, or the network from here");
    Some(Code::CpuStarvedOrPaused.warning(message).details(evidence).help(cpu_hint()))
}

fn late_heartbeats(examination: &Examination) -> Option<Finding> {
    let FlaggedMembers { members, names, evidence } =
        FlaggedMembers::find(examination.speeds(), |member, speed| {
            let (late, uptime) = (speed.late_heartbeats.since_start, speed.uptime_seconds?);
            let is_explained = is_stalled(examination, member) || has_waited_for_disk(speed);
            (late >= LATE_HEARTBEATS.max(uptime / 600) && !is_explained)
                .then(|| format!("{member}: {late} in {}", age(uptime)))
        })?;

    let mut speeds = members.iter().filter_map(|member| member.speed.as_ref());
    let when = if speeds.any(|speed| speed.late_heartbeats.in_window() > 0) {
        "repeatedly"
    } else {
        "earlier, but not now"
    };
    let message = format!("the CPU or the disk has delayed heartbeats of {names} {when}");
    Some(Code::CpuStarvedOrPaused.warning(message).details(evidence).help(cpu_hint()))
}

fn uses_all_cores(process: &ProcessMetrics) -> bool {
    process.cores.is_some_and(|cores| process.cpu_percent >= Some(cores.saturating_mul(BUSY)))
}

fn high_use(examination: &Examination) -> Option<Finding> {
    let is_urgent = examination.processes().any(|(_, process)| uses_all_cores(process));
    let busy = examination.processes().filter(|(member, process)| {
        let is_busy = process.cpu_percent >= Some(BUSY) && !is_stalled(examination, member);
        let is_high = if is_urgent { uses_all_cores(process) } else { is_busy };
        let is_explained = has_costly_logins(process) || is_saturated(examination, member);
        is_high && !is_explained
    });
    let FlaggedMembers { members, names, evidence } =
        FlaggedMembers::find(busy, |member, _| work(member))?;

    let processes = members.iter().filter_map(|member| member.process.as_ref());
    let message = match client_load(processes.max_by_key(|process| process.cpu_percent)?) {
        _ if is_urgent => format!("etcd uses all of its CPU cores on {names}"),
        Some(load) => format!("CPU use is high on {names}, with {load} a second"),
        None => format!("CPU use is high on {names}"),
    };

    let slow: Vec<_> = members.iter().filter_map(|it| slow_requests(it)).collect();
    let mut finding = finding(is_urgent, Code::CpuStarvedOrPaused, message)
        .details(evidence)
        .details(slow.clone())
        .detail(format!("limit: {BUSY} % of the cores that etcd may use (etcdplan's own)"));
    if !slow.is_empty() {
        finding.help.push(log_hint());
    }
    Some(finding.help("reduce that load, or give etcd more cores"))
}

/// Whether logins account for a significant part of the process's CPU use.
fn has_costly_logins(process: &ProcessMetrics) -> bool {
    let cost = process.per_second.logins.saturating_mul(LOGIN_COST);
    // A process with a CPU limit may never reach `LOGIN_LIMIT`.
    let limit = if is_uneven(process) { LOGIN_COST } else { LOGIN_LIMIT };
    process.cpu_percent.is_some_and(|used| used.min(cost) >= limit.max(used / 4))
}

fn logins(examination: &Examination) -> Option<Finding> {
    let is_urgent = examination.processes().any(|(_, process)| has_costly_logins(process));
    let affected = examination
        .processes()
        .filter(|(_, process)| process.per_second.logins > 1 || has_costly_logins(process));
    let FlaggedMembers { names, evidence, .. } =
        FlaggedMembers::find(affected, |member, _| work(member))?;

    let finding = finding(
        is_urgent,
        Code::FrequentLogins,
        format!("frequent logins take CPU time on {names}"),
    )
    .details(evidence)
    .detail("each login (`Authenticate`) checks a password with bcrypt, which is slow on purpose")
    .detail(format!(
        "limit: {LOGIN_LIMIT} % of a core, or {LOGIN_COST} % if etcd stalls (etcdplan's own)"
    ));
    Some(
        finding
            .help("make the clients keep their connection and token, or use client certificates"),
    )
}
