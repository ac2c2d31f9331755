//! What an unfinished apply means for a new plan: whether the command continues its change, and which work is pending.
//!
//! The plan is always made for the cluster as it is now. The same file and flags continue the change, and any others
//! end it. A clean-up, a move that has begun, and the restart after a new peer URL stay pending either way.

mod flags;
mod notices;

use std::collections::{BTreeMap, BTreeSet};

use crate::model::cluster::member::{Health, MemberId, Name};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::Op;
use crate::model::evidence::installs::InstallRecords;
use crate::model::record::intent::Intent;
use crate::model::record::pending::{PendingRestart, PendingWork, RestartCause, RestartState};
use crate::model::topology::{MemberSpec, Topology};
use crate::plan::Step;
use crate::plan::continuation::{Continuation, Pause};
use crate::plan::diff::pair::kept;
use crate::planner::draft::PlanDraft;
use crate::planner::inputs::Planner;
use crate::planner::open_change::OpenChange;
use crate::planner::progress::done::compare_processes;
use crate::planner::progress::still_pending::{behind_alarm, still_pending};
use crate::planner::request::ChangeRequest;
use crate::planner::situation::Situation;

pub(super) use notices::{add_notices, at_start_of};

/// Finds out what the unfinished apply, if there is one, means for the request.
pub(super) fn open_change(planner: Planner<'_>) -> OpenChange {
    let Planner { file, recording, request, situation, .. } = planner;
    let (live, evidence) = (&recording.live, &recording.evidence);
    let mut open = OpenChange::default();

    if let Some(intent) = &evidence.intent {
        // Hosts that were read only for the checks of `apply` do not count, so that `plan` shows the same steps.
        let hosts = evidence.hosts.as_ref().filter(|_| request.drift.reads_hosts());
        let seen = compare_processes::with_hosts(intent, file, live, evidence, hosts);
        let remaining = intent.remaining(live, &seen);
        open.has_steps_left = !remaining.is_empty();
        open.only_starts = intent.only_ends_outage();
        let is_backup = |op: &Op| matches!(op, Op::Backup { .. });
        // A new cluster has nothing to save.
        open.has_backup = (intent.founder().is_some()
            || intent.steps.iter().any(|it| is_backup(it.op())))
            && !remaining.iter().any(|it| is_backup(it.action.op()));

        if let Situation::Upkeep(asked) = situation {
            open.is_continued = flags::is_same_upkeep(intent, &remaining, asked);
        } else if let Some(asked) = situation.change() {
            open.pending = still_pending(intent, Some(file), live, &seen);
            let (rest, is_continued) = flags::resolve(intent, &open.pending, asked, file, live);
            (open.flags, open.is_continued) = (Some(rest), is_continued);
            let may_stop_writes = request.allow_outage || file.policy.allow_outage;
            if is_continued {
                open.joined_with_old_version = joined_with_old_version(intent, file, live);
            }
            open.outage_of =
                cause_of_outage(&open.pending, live).filter(|_| is_continued && may_stop_writes);
        }
    }

    if let Some(asked) = situation.change().filter(|_| open.pending.clean_ups.is_empty()) {
        open.pending.clean_ups.extend(behind_alarm(file, recording, &asked.members.replace));
    }
    // The quorum comes first, and the record stays as it is until then.
    if !live.standing().has_quorum() && open.outage_of.is_none() {
        open.pending.clean_ups.clear();
        open.pending.moving = None;
        open.is_continued &= !matches!(situation, Situation::StartInOutage(_));
    }
    open
}

/// Returns the members that have joined during an upgrade, with the etcd that their host had.
fn joined_with_old_version(
    intent: &Intent,
    file: &Topology,
    live: &Observation,
) -> BTreeSet<MemberId> {
    let is_outdated = |member: &&LiveMember| {
        member.version.zip(file.cluster.version).is_some_and(|(runs, wanted)| runs != wanted)
    };
    let is_upgrade = intent.base.members.iter().any(|old| is_outdated(&old));
    // A member that was down for its move has the etcd of its new host too.
    let has_arrived = |member: &LiveMember| {
        let is_moved = member.name.iter().any(|name| intent.moves(name));
        intent.base.member(member.id).is_none_or(|old| is_moved && old.version.is_none())
    };
    let joined = live.members.iter().filter(|it| is_upgrade && has_arrived(it));
    joined.filter(is_outdated).map(|member| member.id).collect()
}

/// Returns the member whose step has suspended the quorum of one or two voters, if nothing else is wrong with them.
fn cause_of_outage(pending: &PendingWork, live: &Observation) -> Option<MemberId> {
    let is_begun = |restart: &PendingRestart| {
        restart.state == RestartState::Begun || restart.cause == RestartCause::PeerUrls
    };
    let is_at_work = |voter: &&LiveMember| {
        pending.moving.as_ref().is_some_and(|it| it.member == voter.id)
            || pending.restarts.get(&voter.id).is_some_and(is_begun)
    };
    let only_waits = |voter: &LiveMember| {
        matches!(voter.health, Health::Healthy | Health::Leaderless | Health::Isolated)
    };

    let cause = live.voters().filter(is_at_work).min_by_key(|voter| only_waits(voter))?;
    let is_planned = !live.standing().has_quorum()
        && live.voters().count() <= 2
        && live.voters().all(|voter| voter.id == cause.id || only_waits(voter));
    is_planned.then_some(cause.id)
}

/// Puts into a draft what the steps are planned from, besides the file and the cluster.
pub(super) fn require(draft: &mut PlanDraft, planner: Planner<'_>, keeps_to_review: bool) {
    let Some(open) = planner.open else { return };
    draft.requires.clean_ups.clone_from(&open.pending.clean_ups);
    draft.requires.moving.clone_from(&open.pending.moving);

    let intent = planner.recording.evidence.intent.as_ref().filter(|_| open.is_continued);
    let only_starts = open.only_starts && keeps_to_review;
    draft.requires.continues = intent.map(|intent| Continuation {
        finished_steps: 0,
        scopes: intent.scopes.clone(),
        has_backup: open.has_backup || only_starts,
        outage_of: open.outage_of,
        keeps_to_review,
        only_starts,
    });
}

/// Returns the members that must restart although they may look done, each with the reason. The file, the record and
/// the hosts show all other restarts, unless a member is down.
pub(super) fn restarts(planner: Planner<'_>) -> BTreeMap<Name, &'static str> {
    let Some(open) = planner.open else { return BTreeMap::new() };
    let live = &planner.recording.live;
    let is_degraded = live.down().next().is_some();

    let reason = |member: &LiveMember| {
        let PendingRestart { cause, state, .. } = *open.pending.restarts.get(&member.id)?;
        let (is_due, reason) = match cause {
            RestartCause::Flag => return None,
            RestartCause::File => (
                open.is_continued && (state == RestartState::Begun || is_degraded),
                "the unfinished apply has yet to restart it",
            ),
            RestartCause::PeerUrls => (
                open.is_continued || member.health.may_run(),
                "it has not started with its new peer URLs",
            ),
        };
        let is_useful = state != RestartState::Needless && member.health != Health::Corrupt;
        (is_due && is_useful).then_some(reason)
    };
    let members = kept(planner.file, live).into_iter();
    members.filter_map(|(entry, member)| Some((entry.name.clone(), reason(member)?))).collect()
}

/// Returns the members that go first: one that must listen on its new peer URLs, and then those whose restart a killed
/// run may have sent, in the order of that run. With an `--until`, all keep that order.
pub(super) fn begun_restarts(planner: Planner<'_>) -> Vec<Name> {
    let Some(open) = planner.open.filter(|open| open.is_continued) else { return Vec::new() };
    let members = kept(planner.file, &planner.recording.live);
    let has_pause = planner.recording.evidence.intent.iter().any(|it| it.until.is_some());
    let begun = |(entry, member): (&MemberSpec, &LiveMember)| {
        let restart = open.pending.restarts.get(&member.id)?;
        let can_wait = restart.cause != RestartCause::PeerUrls;
        let is_first = restart.state == RestartState::Begun || !can_wait || has_pause;
        is_first.then(|| ((can_wait, restart.turn), entry.name.clone()))
    };
    let in_turn: BTreeMap<_, _> = members.into_iter().filter_map(begun).collect();
    in_turn.into_values().collect()
}

/// Returns the members that the change restarts, if the plan continues it.
pub(super) fn reviewed_restarts(planner: Planner<'_>) -> Option<BTreeSet<Name>> {
    planner.open.filter(|open| open.is_continued)?;
    planner.situation.change()?;
    planner.recording.evidence.intent.as_ref().map(Intent::restarts)
}

/// Returns the members that are not restarted for their version alone. A recovery restarts none for that.
pub(super) fn keep_version(
    planner: Planner<'_>,
    asked: &ChangeRequest,
    keeps_to_review: bool,
) -> BTreeSet<MemberId> {
    if asked.file_of_recovery.is_some() {
        return planner.recording.live.members.iter().map(|member| member.id).collect();
    }
    planner.open.filter(|_| keeps_to_review).map_or_default(|it| it.joined_with_old_version.clone())
}

/// Returns the installs that a restart is to prove. A plan that `keeps_to_review` restarts no further member for that.
pub(super) fn untried_installs(planner: Planner<'_>, keeps_to_review: bool) -> InstallRecords {
    let Planner { file, recording, .. } = planner;
    let reviewed = reviewed_restarts(planner).filter(|_| keeps_to_review);
    let mut members = kept(file, &recording.live);
    members.retain(|(entry, _)| reviewed.iter().any(|it| !it.contains(&entry.name)));

    let mut untried = recording.evidence.installs.clone();
    let others: Vec<_> = members.iter().filter_map(|(_, member)| untried.of(member)).collect();
    untried.0.retain(|_, install| file.can_install() && !others.contains(install));
    untried
}

/// Lets the numbers of `steps` go on from the finished ones.
pub(super) fn number_on(draft: &mut PlanDraft, steps: &mut [Step], intent: &Intent) {
    // To remove a member that the change has added is another change.
    let undoes_a_join = draft.changes.iter().any(|change| {
        change.kind.removes() && change.member_id.is_some_and(|id| intent.base.member(id).is_none())
    });
    draft.requires.continues.take_if(|_| undoes_a_join);
    let Some(continuation) = &mut draft.requires.continues else { return };

    let actions: Vec<_> = steps.iter().map(|step| step.action.as_saved()).collect();
    continuation.finished_steps = intent.finished_before(&actions).len();
    for dependency in steps.iter_mut().flat_map(|step| &mut step.depends_on) {
        dependency.step += continuation.finished_steps;
    }
}

/// Finds the step at which an earlier `--until` has meant to pause, if the plan has any step of that apply.
pub(super) fn pause(draft: &PlanDraft, intent: &Intent) -> Option<Pause> {
    let until = intent.until.as_ref()?;
    draft.steps.iter().find(|step| intent.has_step_like(&step.action))?;
    Some(Pause { until: until.step, after_steps: draft.steps_within(until) })
}
