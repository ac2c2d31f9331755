//! The main cases in which the planner or a run assumes a health that differs from the observed one, and why.
//!
//! The rule book judges by health alone. These functions adjust a member's health to reflect other evidence.

use std::collections::BTreeSet;

use crate::model::cluster::member::{Health, MemberId, Name, Role};
use crate::model::cluster::model::ClusterModel;
use crate::model::cluster::observation::{Disturbance, LiveMember, Observation};
use crate::model::cluster::quorum::Standing;
use crate::model::cluster::unhealthy_reason::UnhealthyReason;
use crate::model::evidence::hosts::{DataState, WalOwner};
use crate::model::evidence::links::{BrokenLink, stand_in};
use crate::model::evidence::recording::Recording;
use crate::model::topology::{DataPolicy, Topology};
use crate::plan::diff::ChangeKind;
use crate::plan::diff::pair::fits;
use crate::plan::purpose::PlanPurpose;
use crate::plan::{Plan, Step};

/// Returns the observation to plan moves from: a dead member that the file moves counts as stopped if its data was
/// found intact on its host.
///
/// Without that evidence the move is refused, because the data of a dead member may be gone.
pub(crate) fn stopped_if_data_was_seen(recording: &Recording, topology: &Topology) -> Observation {
    let mut live = recording.live.clone();
    for dead in dead_members_to_move(&recording.live, topology) {
        let site = recording.evidence.hosts.as_ref().and_then(|hosts| hosts.of_member(dead.id));
        let own = WalOwner { member: dead.id, cluster: live.cluster_id };
        let data = site.and_then(|site| site.facts().ok()).map(|facts| &facts.data);
        if data.is_some_and(|data| data.state == DataState::Whole && data.owner == Some(own)) {
            set(&mut live, &[dead.id].into(), Health::Stopped);
        }
    }
    live
}

/// The dead members that the file moves with their data, while the others have a quorum.
pub(crate) fn dead_members_to_move<'a>(
    live: &'a Observation,
    topology: &'a Topology,
) -> impl Iterator<Item = &'a LiveMember> {
    let copied = topology.members.iter().filter(|entry| entry.data == DataPolicy::Copy);
    live.members.iter().filter(move |member| {
        let is_moved = copied
            .clone()
            .any(|entry| fits(entry, member) && !entry.peer_urls.shares_host(&member.peer_urls));
        is_moved
            && member.health == Health::Dead
            && !member.is_silent()
            && live.standing().has_quorum()
    })
}

/// Counts members in a crash loop as dead, even while they are up. A quorum that needs them counts as lost.
pub(crate) fn dead_if_crashing(live: &mut Observation, crashing: &BTreeSet<MemberId>) {
    if crashing.is_empty() {
        return;
    }

    for member in live.members.iter_mut().filter(|member| crashing.contains(&member.id)) {
        (member.health, member.connected) = (Health::Dead, false);
        member.reason = Some(UnhealthyReason::new("it keeps crashing"));
    }

    let running = live.voters().filter(|voter| voter.health.may_run()).count();
    if (Standing { healthy: running, ..live.standing() }).has_quorum() {
        return;
    }

    live.leader = None;
    live.disturbances.remove(&Disturbance::Election);
    for member in &mut live.members {
        if matches!(member.health, Health::Healthy | Health::Isolated) {
            let is_voter = member.role == Role::Voter;
            member.health = if is_voter { Health::Leaderless } else { Health::Behind };
        }
    }
}

/// Marks lagging members as healthy for planning, because the run waits until they have caught up.
pub(super) fn caught_up(cluster: &mut ClusterModel) {
    let behind = cluster.members.values_mut().filter(|member| member.health == Health::Behind);
    behind.for_each(|member| member.health = Health::Healthy);
}

/// Marks the running voters as healthy in the outage that a step of this `member` has caused. They only wait for its
/// start, and the plan's later steps find them with a leader.
pub(super) fn only_waiting_for(member: &Name, cluster: &mut ClusterModel) {
    cluster.disturbances.remove(&Disturbance::Election);
    for (name, waiting) in &mut cluster.members {
        if matches!(waiting.health, Health::Leaderless | Health::Isolated) {
            waiting.health = Health::Healthy;
        }
        if cluster.leader.is_none() && waiting.role == Role::Voter && name != member {
            cluster.leader = Some(name.clone());
        }
    }
}

/// Marks the cluster as having no quorum. Used for a rollback or `--destroy`, so that the rules of a recovery apply.
pub(super) fn without_quorum(cluster: &mut ClusterModel) {
    cluster.leader = None;
    cluster.disturbances.clear();
    let members = cluster.members.values_mut();
    let serving =
        members.filter(|member| member.health.may_run() && member.health != Health::Unknown);
    serving.for_each(|member| member.health = Health::Leaderless);
}

/// Marks the `supervised` members as dead instead of stopped, so that a restore stops them first. A unit or a kubelet
/// would start etcd again, even on an empty directory.
pub(crate) fn dead_if_supervised(lost: &mut Observation, supervised: &BTreeSet<MemberId>) {
    set(lost, supervised, Health::Dead);
}

/// The current health of one of a plan's members. A member that has since been removed counts as stopped, so that its
/// host does not have to answer.
pub(crate) fn stopped_if_removed(id: MemberId, now: &Observation) -> Health {
    now.member(id).map_or(Health::Stopped, |member| member.health)
}

/// Blames a broken link on the member that the plan changes, where possible, so that the unchanged member at the other
/// end counts toward the quorum.
pub(crate) fn count_the_ends_that_stay(plan: &mut Plan, links: &[BrokenLink]) {
    let changed = plan.changes.iter().filter(|change| change.kind != ChangeKind::Keep);
    let changed: BTreeSet<_> = changed.filter_map(|change| change.member_id).collect();
    for &going in &changed {
        let Some(other) = stand_in(links, &plan.base, going) else { continue };
        let (staying, reason) = (other.id, other.reason.clone());
        if changed.contains(&staying) {
            continue;
        }

        for member in &mut plan.base.members {
            if member.id == going {
                (member.health, member.reason) = (Health::Isolated, reason.clone());
            } else if member.id == staying {
                (member.health, member.reason) = (Health::Healthy, None);
            }
        }
    }
}

/// Returns the observation that a run assumes until the cluster first answers. The hosts have shown that the members in
/// `down` serve nobody.
pub(crate) fn before_first_answer(plan: &Plan, down: &BTreeSet<Name>) -> Observation {
    let mut observation = plan.base.clone();
    for member in observation.members.iter_mut().filter(|member| member.health.may_run()) {
        if down.contains(&plan.name(member)) {
            member.health = Health::Dead;
        } else if plan.ends_cluster(plan.base.cluster_id) {
            // An earlier run may have ended the quorum, so the run must not wait for the lock.
            member.health = Health::Unknown;
        }
    }
    observation
}

/// Clears the leader, and marks each member that may be running as unknown. Used on a run's last observation when no
/// member answers any more.
pub(crate) fn after_silence(observation: &mut Observation) {
    observation.leader = None;
    for member in observation.members.iter_mut().filter(|member| member.health.may_run()) {
        (member.health, member.endpoint, member.connected) = (Health::Unknown, None, false);
    }
}

/// Returns the health to assume for a member: one that a recovery treats as lost stays lost, unless there is a sign
/// that it is running.
///
/// A rollback stops the leader, and only a leader can show that a member is silent. The members that were silent when
/// the plan was made are a minority, so they stay lost until they answer.
pub(crate) fn still_lost(plan: &Plan, member: &LiveMember, observed: Health) -> Health {
    let planned = plan.base.member(member.id);
    let was_silent =
        plan.purpose() == PlanPurpose::RollBack && planned.is_some_and(|lost| lost.connected);
    let is_silent = matches!(observed, Health::Unknown | Health::Dead | Health::Unstarted)
        && (was_silent || !member.is_heard_of());
    planned
        .map(|lost| lost.health)
        .filter(|planned| plan.is_recovery() && is_silent && !planned.may_run())
        .unwrap_or(observed)
}

/// Returns the health to assume for a member that the run has started: leaderless, unless it is healthy or wiped.
///
/// Since 3.5, a new process does not answer until there is a leader. A member without data cannot start at all.
pub(crate) fn started_without_leader(observed: Health) -> Health {
    if matches!(observed, Health::Healthy | Health::Wiped) { observed } else { Health::Leaderless }
}

/// Returns the model in which a run judges a step.
///
/// If the step takes down one end of a broken link, the other end counts as healthy. This is needed because each
/// observation guesses again which end is isolated.
pub(crate) fn for_step(
    plan: &Plan,
    step: &Step,
    cluster: &ClusterModel,
    recording: &Recording,
) -> ClusterModel {
    let mut cluster = cluster.clone();
    if step.op().takes_down()
        && let Some(id) = step.member_id
        && let Some(other) = stand_in(&recording.evidence.broken_links, &recording.live, id)
    {
        for (name, health) in
            [(&step.action.member, Health::Isolated), (&plan.name(other), Health::Healthy)]
        {
            cluster.members.entry(name.clone()).and_modify(|member| member.health = health);
        }
    }
    cluster
}

/// Returns this recording with all voters dead and no leader. Used once the hosts have shown that no voter runs.
#[must_use]
pub fn with_voters_down(mut recording: Recording) -> Recording {
    recording.live.leader = None;
    for member in &mut recording.live.members {
        let is_voter = member.role == Role::Voter;
        member.health = if is_voter { Health::Dead } else { Health::Unknown };
        (member.endpoint, member.connected) = (None, false);
    }
    recording
}

fn set(live: &mut Observation, ids: &BTreeSet<MemberId>, health: Health) {
    let members = live.members.iter_mut().filter(|member| ids.contains(&member.id));
    members.for_each(|member| member.health = health);
}
