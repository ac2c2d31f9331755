//! Which work of an unfinished apply is still pending, by its record and the cluster as it is now.

use std::collections::BTreeSet;

use crate::base::version::Version;
use crate::model::cluster::member::{Health, Name, Role};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::Op;
use crate::model::evidence::recording::Recording;
use crate::model::record::earlier_restarts::{PlainRestart, ProcessComparison};
use crate::model::record::intent::Intent;
use crate::model::record::pending::{
    BegunMove, CleanUp, PendingRestart, PendingWork, RestartCause, RestartState,
};
use crate::model::record::remaining::RecordedStep;
use crate::model::topology::{DataPolicy, Topology};
use crate::plan::diff::pair::{as_member, fits};
use crate::planner::progress::done::restarts::has_expired;

/// `seen` compares the members' processes with the `file`. A move is pending only while the file has it.
pub(crate) fn still_pending(
    intent: &Intent,
    file: Option<&Topology>,
    live: &Observation,
    seen: &ProcessComparison,
) -> PendingWork {
    // The rest of a restore only adds members, which the member list shows.
    if intent.steps.iter().any(|step| step.op().replaces_cluster()) {
        return PendingWork::default();
    }

    let remaining = intent.remaining(live, seen);
    let mut pending = PendingWork {
        clean_ups: clean_ups(intent, &remaining),
        moving: remaining
            .iter()
            .find_map(|step| begun_move(intent, *step, &remaining, file?, live)),
        downgrade: stalled_downgrade(intent, &remaining, live),
        ..PendingWork::default()
    };

    let by_a_run = intent.finished_restarts(live, seen, PlainRestart::NeedsRun);
    let starts = intent.steps.iter().filter(|action| action.op().starts());
    let starts = starts.map(|action| intent.with_member(action, live)).filter(|it| !it.is_reboot);
    for (turn, step) in starts.enumerate() {
        let Some(member) = step.now else { continue };
        let is_left = remaining.iter().any(|left| left.action == step.action);
        let is_proven = !step.action.op().restarts()
            || (by_a_run.contains(&member.id) && !intent.restarted.skipped.contains(&member.id));
        if !is_left && is_proven && !has_expired(member.started_at, live) {
            pending.started.insert(member.id);
            continue;
        }

        // A learner that has stalled after its first start has a name, and does not answer.
        if is_left && member.role == Role::Learner && member.health == Health::Unknown {
            let (cause, state) = (RestartCause::File, RestartState::Begun);
            pending.restarts.insert(member.id, PendingRestart { cause, state, turn });
            continue;
        }

        // The member list shows any other join, and a move has a fact of its own.
        let is_moving = intent.moves(&step.action.member)
            && step.before.is_some_and(|old| old.client_urls == member.client_urls);
        let Some(before) = step.before.filter(|old| old.name.is_some() && !is_moving) else {
            continue;
        };
        let state = if !is_left {
            RestartState::Needless
        } else if intent.not_started.contains(&member.id) {
            RestartState::Due
        } else {
            RestartState::Begun
        };
        let cause = cause_of(intent, step, before, member);
        pending.restarts.insert(member.id, PendingRestart { cause, state, turn });
    }
    pending
}

/// Returns the clean-up of a corrupt member that `--replace` has removed. The CORRUPT alarm kept that apply from
/// recording anything, but the alarm itself has the member's id.
pub(crate) fn behind_alarm(
    file: &Topology,
    now: &Recording,
    replace: &BTreeSet<Name>,
) -> Option<CleanUp> {
    let [id] = Vec::from_iter(&now.evidence.removed_corrupt)[..] else { return None };
    let [name] = Vec::from_iter(replace)[..] else { return None };
    let entry =
        file.member(name).filter(|entry| !now.live.members.iter().any(|it| fits(entry, it)))?;
    let removed = LiveMember { role: entry.role, health: Health::Corrupt, ..as_member(entry, *id) };
    Some(CleanUp { removed, is_stopped: false, keeps_data: true, is_verified: false })
}

fn stalled_downgrade(
    intent: &Intent,
    remaining: &[RecordedStep<'_>],
    live: &Observation,
) -> Option<Version> {
    let is_silent = |step: &&RecordedStep<'_>| step.now.is_some_and(|it| it.version.is_none());
    remaining.iter().filter(|step| step.action.op().restarts()).find(is_silent)?;
    intent.steps.iter().find_map(|step| {
        let Op::EnableDowngrade { to } = step.op() else { return None };
        (live.version?.minor == to.minor).then_some(*to)
    })
}

fn clean_ups(intent: &Intent, remaining: &[RecordedStep<'_>]) -> Vec<CleanUp> {
    let mut all = Vec::<CleanUp>::new();
    for step in remaining.iter().filter(|step| step.action.op().keeps_down()) {
        let Some(removed) = step.before.filter(|_| step.now.is_none()) else { continue };
        let keeps_data = matches!(step.action.op(), Op::PutAside { .. });
        if let Some(known) = all.iter_mut().find(|it| it.removed.id == removed.id) {
            known.keeps_data |= keeps_data;
        } else {
            let is_stopped = !matches!(step.action.op(), Op::Stop { .. });
            let is_verified = intent.hashed.contains(&removed.id);
            all.push(CleanUp { removed: removed.clone(), is_stopped, keeps_data, is_verified });
        }
    }
    all
}

/// Returns the move that a remaining start ends, if it has begun and the file still has it.
fn begun_move(
    intent: &Intent,
    start: RecordedStep<'_>,
    remaining: &[RecordedStep<'_>],
    file: &Topology,
    live: &Observation,
) -> Option<BegunMove> {
    let (name, old, member) = (&start.action.member, start.before?, start.now?);
    let Op::Start { at } = start.action.op() else { return None };
    let entry =
        file.member(name).filter(|it| it.data == DataPolicy::Copy && it.address() == at.host)?;

    let is_down = matches!(member.health, Health::Dead | Health::Unknown);
    let is_next = intent.next_member(live).is_some_and(|next| next.id == member.id);
    let has_begun = member.peer_urls != old.peer_urls || (is_down && is_next);
    let awaits_copy =
        remaining.iter().any(|it| it.action.member == *name && it.action.op().moves_data());
    let is_under_way = intent.moves(name) && old.client_urls == member.client_urls && has_begun;
    is_under_way.then(|| BegunMove {
        member: member.id,
        old_peer_urls: old.peer_urls.clone(),
        is_copied: is_down && !awaits_copy && member.peer_urls == entry.peer_urls,
    })
}

fn cause_of(
    intent: &Intent,
    start: RecordedStep<'_>,
    before: &LiveMember,
    now: &LiveMember,
) -> RestartCause {
    if before.peer_urls != now.peer_urls || intent.readdressed.contains(&now.id) {
        RestartCause::PeerUrls
    } else if intent.changes_member(start.action)
        || before.client_urls != now.client_urls
        || !intent.named_restarts().contains(&start.action.member)
    {
        RestartCause::File
    } else {
        RestartCause::Flag
    }
}
