//! How an interrupted move is recognized, and on which host its member is.
//!
//! A member that was stopped for a move looks dead, and the member list does not show where its data is. So this
//! file reads other signs:
//!
//! | sign | meaning |
//! |---|---|
//! | the member publishes its new client URLs | its data has moved, and it has started there |
//! | it has the peer URLs that the plan sets after the copy | its data has moved |
//! | the recorded intent moves it, and it has its old client URLs | its data may still be on the old host |
//! | nobody answers, and the new host has a record of this plan | the only voter is down for its move |
//!
//! Without any of these, `diff/move_or_replace.rs` refuses to move a member that is down.

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintCommand, HintFlag, HintPremise, HintSubcommand, HintTask};
use crate::model::cluster::action::Action;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::Op;
use crate::model::evidence::recording::{Evidence, Recording};
use crate::model::record::intent::Intent;
use crate::model::topology::Topology;
use crate::plan::{Plan, Step, assumed_health};

/// Whether a member's data must be at its new location: its process has published its URLs from there, or
/// it has the peer URLs that the plan sets only after the move.
pub(crate) fn has_moved(plan: &Plan, live: &LiveMember) -> bool {
    let name = plan.name(live);
    let has_stage = |moved: bool| {
        let mut members = plan.stages.iter().filter_map(|stage| stage.members.get(&name));
        members.any(|planned| planned.data_moved == moved && planned.peer_urls == live.peer_urls)
    };
    let new = plan.topology.member(&name).map(|entry| &entry.client_urls);
    let old = plan.base.member(live.id).map(|before| &before.client_urls);
    // A process publishes its client URLs when it starts. If the plan changes them, they show its host.
    let is_at_new = new != old && new == Some(&live.client_urls);
    let is_at_old = new != old && !is_at_new && live.endpoint.is_some();
    has_stage(true) && !is_at_old && (is_at_new || !has_stage(false))
}

/// Whether the member of the next step has its new peer URLs, and has yet to start on its new host. `done` is the
/// number of steps that are done.
pub(crate) fn is_between_hosts(plan: &Plan, done: usize) -> bool {
    let Some(next) = plan.steps.get(done) else { return false };
    let own = || plan.steps_of(&next.action.member);
    let is_begun = next.member_id.is_some_and(|id| plan.begun_move_of(id).is_some());
    let is_updated =
        |step: &Step| step.position <= done && matches!(step.op(), Op::UpdatePeerUrls { .. });
    plan.moves(&next.action.member) && (is_begun || own().any(is_updated))
}

/// Adds hints about an interrupted move to each finding of a lost quorum. A member that a move has stopped must not be
/// started manually, because it may already have its new peer URLs.
pub(crate) fn offer_to_continue(findings: &mut [Finding], now: &Recording) {
    let mut steps = now.evidence.intent.iter().flat_map(|intent| &intent.steps);
    if steps.any(|step| step.op().moves_data()) {
        let with_loss = HintPremise::HostLostInMove
            .say(
                "if a host was lost after a move was interrupted: run `etcdplan recover -f FILE` \
                 with exactly the members, each on the host that has its data",
            )
            .asks(HintTask::ListMembers)
            .asks(HintTask::Run(HintSubcommand::Recover.into()));
        for finding in findings.iter_mut().filter(|it| it.is_any_of(Code::NO_QUORUM)) {
            finding.help.splice(0..0, [Hint::continue_the_move(), with_loss.clone()]);
        }
    }
}

/// Replaces the usual remedies for a dead member if a move has stopped it, and the file no longer has that move. Its
/// data is not lost, and it cannot start on its old host once the data has left.
pub(crate) fn offer_to_finish(plan: &mut Plan, now: &Recording) {
    let Some((member, target)) = stopped_for_move(now) else { return };
    let Some(name) = &member.name else { return };
    let old_host = now.evidence.hosts.as_ref().and_then(|hosts| hosts.facts_of_member(member.id));
    let has_the_move = plan.topology.member(name).is_some_and(|it| it.place().host == target);
    if has_the_move || old_host.is_some_and(|facts| facts.data.owner.is_some()) {
        return;
    }

    let start = old_host.is_none().then(|| {
        Hint::alternative("if its data is still on its old host")
            .say("start it")
            .run(HintFlag::restart(name))
    });
    let replace = HintCommand::from(HintFlag::replace(name));
    let discard = Hint::alternative("to discard the member's data")
        .provided(HintPremise::Goal)
        .say("get a new copy from the leader")
        .run(replace.clone());
    let hints: Vec<_> = [finish_the_move()].into_iter().chain(start).chain([discard]).collect();

    for finding in &mut plan.findings {
        if finding.is_any_of(&[Code::MemberUnhealthy, Code::HostNotReady])
            && finding.help.iter().any(|hint| hint.command() == Some(&replace))
        {
            let cause = format!("an unfinished apply was moving {name} and its data to `{target}`");
            finding.details.push(cause.into());
            finding.help.clone_from(&hints);
        }
    }
}

/// The member that is down in the middle of its move, with its new host. Returns `None` without a quorum.
fn stopped_for_move(now: &Recording) -> Option<(&LiveMember, &str)> {
    let intent = now.evidence.intent.as_ref().filter(|_| now.live.standing().has_quorum())?;
    let member = intent.next_member(&now.live).filter(|member| !member.health.may_run())?;
    let name = before_move(now, member)?.name.as_ref()?;
    intent.steps.iter().filter(|step| step.member == *name).find_map(|step| {
        let Op::MoveData { to, .. } = step.op() else { return None };
        Some((member, to.host.as_str()))
    })
}

/// Refuses to move a member whose previous move is unfinished. Such a member has its new peer URLs but is still on its
/// old host, and another move would look for it on the new one.
pub(crate) fn check_is_not_moved_twice(plan: &Plan, now: &Recording) -> Option<Finding> {
    let mut moves = plan.steps.iter().filter_map(|step| {
        let Op::MoveData { from, .. } = step.op() else { return None };
        let begun = now.evidence.intent.iter().flat_map(|intent| &intent.steps);
        let mut own = begun.filter(|earlier| earlier.member == step.action.member);
        let is_target =
            own.any(|it| matches!(it.op(), Op::MoveData { to, .. } if to.host == from.host));
        before_move(now, now.live.member(step.member_id?)?)
            .filter(|old| is_target && old.client_urls.first_host() != from.host)
    });

    let message = format!("{} has not arrived on the host of its last move", moves.next()?);
    Some(Code::CannotMoveDownMember.refusal(message).help(finish_the_move()))
}

/// The members whose hosts a plan may work on, each at the address where its data is. This includes those that an
/// unfinished apply has removed, because their hosts may not be cleaned up yet.
pub(crate) fn members_on_hosts(now: &Recording) -> Observation {
    let earlier =
        now.evidence.intent.iter().flat_map(|it| it.base.members.iter().chain(&it.removed));
    let removed = earlier.filter(|old| now.live.member(old.id).is_none()).map(|old| LiveMember {
        health: assumed_health::stopped_if_removed(old.id, &now.live),
        ..old.clone()
    });
    let listed = now.live.members.iter().map(|live| match before_move(now, live) {
        Some(old) => LiveMember { peer_urls: old.peer_urls.clone(), ..live.clone() },
        None => live.clone(),
    });
    Observation { members: removed.chain(listed).collect(), ..now.live.clone() }
}

/// Whether the file moves a dead member that no unfinished apply has stopped. Only its host can then show that its
/// data is there.
pub(crate) fn needs_hosts(now: &Recording, topology: &Topology) -> bool {
    assumed_health::dead_members_to_move(&now.live, topology)
        .any(|dead| before_move(now, dead).is_none())
}

/// A member's state before its move, if an unfinished apply moves it and it has not started on its new host.
fn before_move<'a>(now: &'a Recording, live: &LiveMember) -> Option<&'a LiveMember> {
    let intent = now.evidence.intent.as_ref()?;
    let moves_it =
        |step: &Action| step.op().moves_data() && live.name.as_ref() == Some(&step.member);
    let old = intent.base.member(live.id).filter(|old| old.client_urls == live.client_urls);
    if intent.steps.iter().any(moves_it) { old } else { None }
}

/// Whether the plan streams the data of the only voter. While that voter is down, the intent cannot be read.
pub(crate) fn moves_only_voter(plan: &Plan) -> bool {
    plan.steps.iter().zip(&plan.stages).any(|(step, before)| {
        step.op().moves_data()
            && before.voters().map(|(name, _)| name).eq([&step.action.member])
            && plan.streamed_move(&step.action.member).is_some()
    })
}

/// Builds the record that lets the next run resume a move of the only voter while etcd is down. It holds the last
/// observation and the intent, and is kept on the new host.
pub(crate) fn outage_record(plan: &Plan, intent: Intent, observation: &Observation) -> Recording {
    let live = Observation { last_apply: None, ..observation.clone() };
    // The run has recorded the name with its intent, and the plan that moves the member back needs it.
    let cluster_name = Some(plan.topology.cluster.name.clone());
    Recording {
        live,
        evidence: Evidence { intent: Some(intent), cluster_name, ..Evidence::default() },
    }
}

/// Whether an outage record was written for this plan's steps and cluster.
pub(crate) fn is_outage_of(plan: &Plan, record: &Recording) -> bool {
    let steps: Vec<_> = plan.steps.iter().map(|step| step.action.clone()).collect();
    record.evidence.intent.as_ref().is_some_and(|intent| intent.steps.ends_with(&steps))
        && record.live.cluster_id == plan.base.cluster_id
}

fn finish_the_move() -> Hint {
    HintTask::ContinueApply.say("finish that move first, with its own file and flags")
}
