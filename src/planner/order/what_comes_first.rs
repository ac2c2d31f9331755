//! The dependencies between steps, and their reasons.
//!
//! A node holds the steps of one member. An edge says what must come first. The nodes are stored in the
//! preferred order, which keeps plans predictable where no edge applies.

use std::collections::BTreeMap;
use std::ptr;

use petgraph::Direction::Incoming;
use petgraph::algo::{has_path_connecting, is_cyclic_directed};
use petgraph::graph::{DiGraph, NodeIndex};
use petgraph::visit::EdgeRef as _;

use crate::base::finding::{Code, Finding};
use crate::base::help::HintTask;
use crate::base::url::Url;
use crate::model::cluster::member::{Health, Name, Role};
use crate::model::cluster::observation::LiveMember;
use crate::model::cluster::op::Op;
use crate::model::topology::Topology;
use crate::plan::diff::{Change, ChangeKind};
use crate::plan::{Dependency, Plan, Step};
use crate::planner::order::steps_of_a_change::{Sequence, sequences};

/// The dependency graph. A node holds one member's steps, and an edge holds the reason why its source comes first.
pub(crate) type Graph<'a> = DiGraph<Sequence<'a>, &'static str>;

/// The nodes of the dependency graph in execution order, each with its steps.
pub(crate) type Order = Vec<(NodeIndex, Vec<Step>)>;

/// The preferred order of changes. Each string says why its phase follows the previous one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
enum ChangePhase {
    /// Members that stay, but are down or have not finished joining.
    Finish,
    #[strum(serialize = "unfinished changes are completed first")]
    DeadLeave,
    #[strum(serialize = "dead members leave before healthy ones are replaced")]
    Replace,
    #[strum(serialize = "members are replaced before the cluster grows")]
    Grow,
    #[strum(serialize = "the cluster grows before it shrinks")]
    Shrink,
    #[strum(serialize = "restarts come last: a restarted voter delays an addition by 5 s")]
    Restart,
    #[strum(serialize = "a host that may be gone is cleaned up last")]
    CleanUp,
}

/// Builds the dependency graph of all changes, preferring to restart the members in `first` before the others, in that
/// order. Refuses a cycle.
pub(crate) fn with_first_restarts<'p>(
    plan: &'p Plan,
    first: &[Name],
) -> Result<Graph<'p>, Finding> {
    let mut changes: Vec<_> = plan.changes.iter().collect();
    changes.sort_by_key(|change| {
        let phase = phase(change, plan);
        let is_leader = change.member_id.is_some() && change.member_id == plan.base.leader;
        // An unreachable member may be hung, so it goes first. One that answers can report on its restart.
        let answers = plan.live(change).is_none_or(|live| live.health != Health::Unknown);
        // Only one learner can join at a time, so a permanent learner joins last. It is restarted first.
        let is_learner = plan.wanted(change).is_some_and(|wanted| wanted.role == Role::Learner);
        let ahead = first.iter().take_while(|name| **name != change.member).count();
        let turn = (phase == ChangePhase::Restart).then_some(ahead);
        (
            phase,
            change.kind != ChangeKind::CleanUp,
            answers,
            turn,
            is_leader,
            is_learner != (phase == ChangePhase::Restart),
        )
    });

    let mut graph = Graph::new();
    for sequence in changes.into_iter().flat_map(|change| sequences(change, plan)) {
        if !sequence.steps.is_empty() {
            graph.add_node(sequence);
        }
    }

    free_places_first(&mut graph, &plan.topology);
    vote_before_the_old_one_leaves(&mut graph);
    correct_addresses_first(&mut graph, plan);

    if is_cyclic_directed(&graph) {
        return Err(Code::MembersSwapAddresses
            .refusal(
                "members would take over each other's addresses or directories, so no order of \
                 steps works",
            )
            .help(
                HintTask::Repeat
                    .say("give one of them another host or other ports first, then plan again"),
            ));
    }
    Ok(graph)
}

fn phase(change: &Change, plan: &Plan) -> ChangePhase {
    let (wanted, live) = (plan.wanted(change), plan.live(change));
    let is_down = live.is_some_and(|live| !live.health.may_run());
    let loses_vote_first = wanted.zip(live).is_some_and(|(new, old)| {
        old.role == Role::Voter && new.needs_place_of(old, &plan.topology)
    });
    // A new member with the same name has replaced it, and only its removal is left.
    let name = live.and_then(|live| live.name.as_ref());
    let is_replaced = name.is_some_and(|name| plan.topology.member(name).is_some());
    let awaits_promotion = wanted
        .zip(live)
        .is_some_and(|(new, old)| new.role == Role::Voter && old.role == Role::Learner);
    // Its peers call the new host already, so each of them that restarts would lose this member.
    let is_half_moved = wanted.zip(live).is_some_and(|(new, old)| {
        new.peer_urls == old.peer_urls && !old.peer_urls.shares_host(&old.client_urls)
    });

    let may_be_gone = || sequences(change, plan).iter().any(|it| it.may_be_gone(&plan.topology));

    match change.kind {
        ChangeKind::CleanUp if may_be_gone() => ChangePhase::CleanUp,
        ChangeKind::CleanUp => ChangePhase::Finish,
        kind if is_down && kind.removes() => ChangePhase::DeadLeave,
        kind if loses_vote_first && kind.removes() => ChangePhase::Shrink,
        _ if is_down => ChangePhase::Finish,
        kind if awaits_promotion && !kind.removes() => ChangePhase::Finish,
        ChangeKind::Move if is_half_moved => ChangePhase::Finish,
        ChangeKind::Finish => ChangePhase::Finish,
        ChangeKind::Replace | ChangeKind::Demote => ChangePhase::Replace,
        ChangeKind::Remove if is_replaced => ChangePhase::Replace,
        ChangeKind::Add => ChangePhase::Grow,
        ChangeKind::Remove => ChangePhase::Shrink,
        ChangeKind::Keep
        | ChangeKind::Move
        | ChangeKind::Readdress
        | ChangeKind::Rename
        | ChangeKind::Upgrade
        | ChangeKind::Restart => ChangePhase::Restart,
    }
}

/// Adds edges so that a member frees its address or directory before another member uses it.
fn free_places_first(graph: &mut Graph<'_>, topology: &Topology) {
    for leaving in graph.node_indices() {
        for coming in graph.node_indices().filter(|coming| *coming != leaving) {
            if let (Some(old), Some(new)) = (graph[leaving].live, graph[coming].wanted)
                && new.needs_place_of(old, topology)
            {
                graph.add_edge(
                    leaving,
                    coming,
                    "an address or directory must be free before another member uses it",
                );
            }
        }
    }
}

/// Orders each replacement so that the new member joins before the healthy old voter leaves. Adds no edge if the new
/// member waits, directly or indirectly, for the old member's place.
fn vote_before_the_old_one_leaves(graph: &mut Graph<'_>) {
    for (joining, leaving) in graph.node_indices().zip(graph.node_indices().skip(1)) {
        let (new, old) = (&graph[joining], &graph[leaving]);
        let is_pair = ptr::eq(new.change, old.change);
        let votes = |old: &LiveMember| old.role == Role::Voter && old.health == Health::Healthy;
        let is_needed = is_pair && old.live.is_some_and(votes);
        if is_needed && !has_path_connecting(&*graph, leaving, joining, None) {
            graph.add_edge(
                joining,
                leaving,
                "the new member becomes a voter before the old member leaves",
            );
        }
    }
}

/// Orders corrections of peer URLs before joins.
///
/// A new member connects to the peer URLs in the member list, and never joins if the leader's URLs are wrong. Adds no
/// edge if the correction itself waits for the new member.
fn correct_addresses_first(graph: &mut Graph<'_>, plan: &Plan) {
    let is_unstarted =
        |member: &LiveMember| member.role == Role::Learner && member.health == Health::Unstarted;

    for corrected in graph.node_indices() {
        if !may_be_listed_wrongly(&graph[corrected], plan) {
            continue;
        }

        for joining in graph.node_indices() {
            let joins =
                graph[joining].wanted.is_some() && graph[joining].live.is_none_or(is_unstarted);
            if joins && !has_path_connecting(&*graph, joining, corrected, None) {
                graph.add_edge(
                    corrected,
                    joining,
                    "a peer URL is corrected before any member joins",
                );
            }
        }
    }
}

/// Whether a sequence corrects a voter's peer URLs that may be unreachable, and so must run before any join.
///
/// A change of URLs that work can wait, because a restart is less risky in a larger cluster.
fn may_be_listed_wrongly(sequence: &Sequence<'_>, plan: &Plan) -> bool {
    let Some((new, old)) = sequence.wanted.zip(sequence.live) else { return false };
    let stays = sequence.change.kind != ChangeKind::Move && old.role == Role::Voter;
    let seen_at = old.endpoint.as_ref().or(old.client_urls.first()).map(Url::canonical_host);
    let is_at_old_host = old.peer_urls.iter().any(|url| Some(url.canonical_host()) == seen_at);
    let is_renumbered = !is_at_old_host && !new.peer_urls.shares_host(&old.peer_urls);
    // No peer has ever connected to the URLs of a sole voter. Restarting it is an outage, which must be allowed.
    let is_untried = plan.base.voters().count() == 1 && plan.limits.allow_outage;
    let is_doubtful = old.health == Health::Isolated || is_renumbered || is_untried;
    stays && new.peer_urls != old.peer_urls && is_doubtful
}

/// The steps in the chosen order, each with its dependencies and their reasons.
pub(crate) fn explain(mut graph: Graph<'_>, mut order: Order, plan: &Plan) -> Vec<Step> {
    clean_up_last(&mut graph, &mut order, &plan.topology);
    for ((before, _), (after, _)) in order.iter().zip(order.iter().skip(1)) {
        if !graph.contains_edge(*before, *after) {
            graph.add_edge(*before, *after, preference(&graph, *before, *after, plan));
        }
    }

    let mut all: Vec<Step> = Vec::new();
    if !order.is_empty() {
        all.extend(backup(plan));
    }

    let mut last_step = BTreeMap::new();
    for (node, steps) in order {
        let edges = graph.edges_directed(node, Incoming);
        let depends_on = edges.filter_map(|edge| {
            let step = *last_step.get(&edge.source())?;
            Some(Dependency { step, reason: (*edge.weight()).into() })
        });
        let mut depends_on: Vec<_> = depends_on.collect();
        depends_on.sort_by_key(|before| before.step);
        // Only the first node has no dependency, so the step before it is the backup.
        if depends_on.is_empty() && !all.is_empty() {
            depends_on.push(Dependency { step: 1, reason: "a backup comes first".into() });
        }

        for step in steps {
            all.push(Step { depends_on, ..step });
            let reason = "a member goes through its steps in order".into();
            depends_on = vec![Dependency { step: all.len(), reason }];
        }
        last_step.insert(node, all.len());
    }

    all
}

/// Moves the cleanup of dead members' hosts to the end, because those hosts may be gone too. An edge from the node to
/// itself makes the cleanup depend on the node's first step, the removal.
fn clean_up_last(graph: &mut Graph<'_>, order: &mut Order, topology: &Topology) {
    let mut clean_ups = Order::new();
    for (node, steps) in &mut *order {
        if graph[*node].may_be_gone(topology)
            && graph[*node].change.kind.removes()
            && steps.len() > 1
        {
            graph.add_edge(*node, *node, "a member is removed before its host is cleaned up");
            clean_ups.push((*node, steps.split_off(1)));
        }
    }
    order.append(&mut clean_ups);
}

/// The backup that the policy requires, preferably from a follower to spare the leader.
pub(crate) fn backup(plan: &Plan) -> Option<Step> {
    let base = plan.base_model();
    let dir = plan.topology.policy.backup_before_apply().filter(|_| !base.has_backup)?;
    let member = base.healthy_voters().min_by_key(|voter| base.leads(voter))?.clone();
    let action = Op::Backup { dir: dir.to_owned() }.on(&member);
    Some(Step::new(action, "`policy.backupDir` requires a backup before any change"))
}

/// Why a node comes after another although no dependency requires that order.
fn preference(graph: &Graph<'_>, before: NodeIndex, after: NodeIndex, plan: &Plan) -> &'static str {
    let (earlier, later) = (phase(graph[before].change, plan), phase(graph[after].change, plan));
    let follows_leader = graph[before].live.is_some_and(|it| plan.base.leads(it));
    if after < before {
        "the opposite order is less safe, or impossible"
    } else if earlier == ChangePhase::Restart && follows_leader {
        "members that may be broken are restarted first"
    } else if earlier == later {
        "one member changes at a time, the leader last"
    } else {
        later.into()
    }
}
