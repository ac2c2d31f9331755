//! Checks for frequent leader changes, other than the transfers that maintenance needs.

use super::finding;
use crate::base::amount::age;
use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, InspectionSubject};
use crate::base::text::listed;
use crate::model::evidence::examination::{Examination, LastApplyStatus};
use crate::model::evidence::speed::{Counter, SpeedMetrics};

/// The number of leader changes within 15 minutes at which etcd's monitoring mixin alerts.
const CHANGES: u64 = 4;

/// A threshold for the leader changes that a member has seen. Reaching either field is enough.
#[derive(Clone, Copy)]
struct LeaderChangeThreshold {
    /// The threshold for the average rate over a member's uptime: [`CHANGES`] leader changes per this many seconds.
    period_seconds: u64,
    /// The threshold for leader changes within the measurement window. On a long-running member, the average rate hides
    /// recent changes.
    in_window: u64,
}

#[derive(Default)]
struct LeaderChangeCounts {
    since_start: u64,
    in_window: u64,
}

const URGENT: LeaderChangeThreshold =
    LeaderChangeThreshold { period_seconds: 15 * 60, in_window: 2 };
const NOTABLE: LeaderChangeThreshold =
    LeaderChangeThreshold { period_seconds: CHANGES * 60 * 60, in_window: 1 };

pub(super) fn frequent_elections(examination: &Examination) -> Option<Finding> {
    let often = |rate: LeaderChangeThreshold| -> Vec<_> {
        examination.speeds().filter(|(_, speed)| rate.is_reached(examination, speed)).collect()
    };
    let is_urgent = !often(URGENT).is_empty();
    let affected = often(if is_urgent { URGENT } else { NOTABLE });
    let Some((_, most)) = affected.iter().max_by_key(|(_, speed)| speed.leader_changes.since_start)
    else {
        return frequent_transfers(examination);
    };

    // A member also counts a change when it finds the same leader again. The others then count none.
    let is_witness =
        |speed: &SpeedMetrics| speed.uptime_seconds.map(|uptime| uptime * 2) >= most.uptime_seconds;
    let calm = examination.speeds().filter(|(_, speed)| {
        is_witness(speed) && speed.leader_changes.since_start < most.leader_changes.since_start / 2
    });
    let message = match calm.count() {
        calm if calm > affected.len() => {
            let members = listed(affected.iter().map(|(member, _)| member));
            format!("contact with the leader keeps breaking for {members}")
        }
        _ if is_urgent => "the leader keeps changing".to_owned(),
        _ if most.leader_changes.in_window() > 0 => {
            "the leader has changed in the window".to_owned()
        }
        _ => "the leader changes often".to_owned(),
    };

    let counts = affected.iter().map(|(member, speed)| {
        let (changes, time) = (&speed.leader_changes, speed.uptime_seconds.map(age));
        let time = time.map_or("since its start".to_owned(), |time| format!("in {time}"));
        format!(
            "{member} has seen {} leader changes {time}, {} in the window",
            changes.since_start,
            changes.in_window()
        )
    });
    let leaders: Vec<_> =
        examination.speeds().filter(|(_, speed)| speed.has_led).map(|(member, _)| member).collect();
    let leaders =
        (leaders.len() > 1).then(|| format!("{} have led during the window", listed(leaders)));
    let late = examination.speeds().filter(|(_, speed)| speed.late_heartbeats.since_start > 0).map(|(member, speed)| {
        let count = speed.late_heartbeats.since_start;
        format!("as the leader, {member} has sent {count} heartbeats late: its disk or its CPU has stalled")
    });
    let LeaderChangeCounts { since_start: requested, .. } = transfers(examination);
    let requested = (requested > 0).then(|| {
        format!("changes that a client has asked for, as with `etcdctl move-leader`: {requested}")
    });

    let finding = finding(is_urgent, Code::FrequentLeaderChanges, message)
        .details(counts.chain(leaders).chain(requested).chain(late))
        .detail(format!(
            "limit: {CHANGES} in 15 minutes (etcd's mixin), or 2 in the window; `--window 5m` \
             shows the recent rate"
        ))
        .help(
            Hint::new("find in etcd's log which member starts the elections or leader transfers")
                .inspect(InspectionSubject::Log { pattern: "election|transfer" }),
        );
    Some(finding)
}

/// Warns about frequent leader transfers. They may be maintenance, but etcd does not say who requested them.
fn frequent_transfers(examination: &Examination) -> Option<Finding> {
    let count = transfers(examination).since_start;
    let uptime = examination.speeds().filter_map(|(_, speed)| speed.uptime_seconds).max()?;
    let message = format!(
        "leadership was moved on request {count} times in {}, as in maintenance",
        age(uptime)
    );
    URGENT.is_average(count, uptime).then(|| Code::FrequentLeaderChanges.warning(message))
}

fn transfers(examination: &Examination) -> LeaderChangeCounts {
    let counters = || examination.speeds().map(|(_, speed)| &speed.leader_transfers);
    LeaderChangeCounts {
        since_start: counters().map(|counter| counter.since_start).sum(),
        in_window: counters().map(Counter::in_window).sum(),
    }
}

/// Estimates how many of the leader changes that `witness` has seen were caused by etcdplan.
fn planned(examination: &Examination, witness: &SpeedMetrics) -> LeaderChangeCounts {
    let transfers = transfers(examination);
    match examination.last_apply {
        None => LeaderChangeCounts::default(),
        // No apply runs, so something else moves the leadership.
        Some(LastApplyStatus::Finished) if transfers.in_window > 0 => LeaderChangeCounts::default(),
        Some(_) => {
            // A member that has restarted since then no longer counts the transfer that preceded its stop.
            let is_younger = |speed: &SpeedMetrics| {
                speed.uptime_seconds.map(|uptime| uptime + 1) < witness.uptime_seconds
            };
            let forgotten: u64 =
                examination.speeds().map(|(_, speed)| u64::from(is_younger(speed))).sum();
            LeaderChangeCounts { since_start: transfers.since_start + forgotten, ..transfers }
        }
    }
}

impl LeaderChangeThreshold {
    fn is_reached(self, examination: &Examination, speed: &SpeedMetrics) -> bool {
        let (changes, planned) = (&speed.leader_changes, planned(examination, speed));
        let all = changes.since_start.saturating_sub(planned.since_start);
        changes.in_window().saturating_sub(planned.in_window) >= self.in_window
            || speed.uptime_seconds.is_some_and(|uptime| self.is_average(all, uptime))
    }

    /// Whether `changes` within `seconds` are enough to reach this rate.
    const fn is_average(self, changes: u64, seconds: u64) -> bool {
        changes >= CHANGES
            && changes.saturating_mul(self.period_seconds) >= CHANGES.saturating_mul(seconds)
    }
}
