//! Finds the safest order: the one that can lose the most voters at its worst moment.
//!
//! 1. Take the first node of the graph that may come next and that the rule book allows.
//! 2. Repeat. At a dead end, backtrack and try the next node.
//! 3. Raise the floor for can-lose until there is no order left. Below the floor only those steps
//!    are allowed that make nothing worse.
//!
//! So the order departs from the preferred one only for the sake of safety.

pub(super) mod outside_the_graph;
pub(crate) mod steps_of_a_change;
pub(crate) mod what_comes_first;

use std::collections::BTreeSet;

use petgraph::Direction::Incoming;
use petgraph::graph::NodeIndex;

use crate::base::finding::Finding;
use crate::base::version::Version;
use crate::model::cluster::member::{Health, Role};
use crate::model::cluster::model::ClusterModel;
use crate::model::cluster::quorum::Standing;
use crate::plan::step_safety::{DataTrust, Limits, NamedEvidence, judge};
use crate::plan::{Plan, Step};
use crate::planner::order::steps_of_a_change::Sequence;
use crate::planner::order::what_comes_first::Graph;

pub(crate) use what_comes_first::Order;

/// Finds the safest order, or reports why no order is safe.
pub(crate) fn find_safest(
    graph: &Graph<'_>,
    plan: &Plan,
    evidence: &NamedEvidence,
) -> Result<Order, Vec<Finding>> {
    let base = plan.base_model();
    let limits = plan.limits;
    let classes = classes(graph, plan, &evidence.trust);

    // No order can tolerate more failures than the final cluster does.
    let voters = plan.topology.voters().count();
    let highest = Standing { voters, healthy: voters }.can_lose();
    let higher_floors = (0..=highest).map(Some).filter(|floor| *floor > limits.min_can_lose);

    let mut safest = None;
    for min_can_lose in [limits.min_can_lose].into_iter().chain(higher_floors) {
        let mut search = OrderSearch {
            graph,
            classes: &classes,
            limits: Limits { min_can_lose, ..limits },
            evidence,
            dead_ends: BTreeSet::new(),
            farthest: 0,
            obstacles: Vec::new(),
        };
        let Some(order) = search.finish(&base, &BTreeSet::new()) else {
            return safest.ok_or(search.obstacles);
        };

        // Going from two voters to one leaves can-lose at 0, so it passes every floor, although it leaves a single
        // copy.
        let copies = fewest_healthy_voters(&base, &order);
        if safest.as_ref().is_none_or(|earlier| fewest_healthy_voters(&base, earlier) <= copies) {
            safest = Some(order);
        }
    }

    Ok(safest.unwrap_or_default())
}

/// Returns the lowest number of healthy voters at the start of an order, or after any of its steps.
fn fewest_healthy_voters(base: &ClusterModel, order: &Order) -> usize {
    let mut cluster = base.clone();
    let mut fewest = cluster.standing().healthy;
    for step in order.iter().flat_map(|(_, steps)| steps) {
        let Ok(after) = cluster.after(&step.action) else { break };
        cluster = after;
        fewest = fewest.min(cluster.standing().healthy);
    }
    fewest
}

/// The number of dead ends after which the search gives up. Over hundreds of clusters, no successful search hit more
/// than 20.
const MOST_DEAD_ENDS: usize = 200;

/// The properties that decide when a member's steps can run. Its name and address do not matter.
#[derive(PartialEq)]
struct NodeProperties {
    live: Option<LiveMemberProperties>,
    kinds: Vec<&'static str>,
    waits_for: usize,
}

#[derive(PartialEq)]
struct LiveMemberProperties {
    role: Role,
    health: Health,
    version: Option<Version>,
    leads: bool,
    data_differs: bool,
}

/// A class of nodes that are interchangeable in an order. A [`NodeProperties`] is represented by the index of the first
/// node that has it.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct EquivalenceClass {
    own: usize,
    /// The properties of the nodes that depend on this node, each as the index of the first node that has them.
    waiting: BTreeSet<usize>,
}

/// Returns the equivalence class of each node, by node index.
fn classes(graph: &Graph<'_>, plan: &Plan, trust: &DataTrust) -> Vec<EquivalenceClass> {
    let all: Vec<_> = graph.node_indices().map(|node| likeness(node, graph, plan, trust)).collect();
    let first_like = |node: NodeIndex| {
        let own = all.get(node.index());
        all.iter().take_while(|other| Some(*other) != own).count()
    };
    let class = |node| EquivalenceClass {
        own: first_like(node),
        waiting: graph.neighbors(node).map(first_like).collect(),
    };
    graph.node_indices().map(class).collect()
}

fn likeness(node: NodeIndex, graph: &Graph<'_>, plan: &Plan, trust: &DataTrust) -> NodeProperties {
    let Sequence { change, live, steps, .. } = &graph[node];
    NodeProperties {
        live: live.map(|live| LiveMemberProperties {
            role: live.role,
            health: live.health,
            version: live.version,
            leads: plan.base.leads(live),
            data_differs: trust.differing.contains(&change.member),
        }),
        kinds: steps.iter().map(|step| (&step.action.op).into()).collect(),
        waits_for: graph.neighbors_directed(node, Incoming).count(),
    }
}

/// A backtracking search for an order in which the safety rules allow every step.
struct OrderSearch<'g> {
    graph: &'g Graph<'g>,
    classes: &'g [EquivalenceClass],
    limits: Limits,
    evidence: &'g NamedEvidence,
    /// Sets of completed nodes from which no order exists. The leader is not part of the key: as long as
    /// there is a quorum, leadership can be moved.
    dead_ends: BTreeSet<BTreeSet<NodeIndex>>,
    /// The number of nodes completed at the deepest point of the search.
    farthest: usize,
    /// The findings that blocked the search at its deepest dead end. They are reported if no order is safe.
    obstacles: Vec<Finding>,
}

impl OrderSearch<'_> {
    /// A safe order for the nodes that are not `done`.
    fn finish(&mut self, cluster: &ClusterModel, done: &BTreeSet<NodeIndex>) -> Option<Order> {
        if done.len() == self.graph.node_count() {
            return Some(Order::new());
        }
        if self.dead_ends.contains(done) || self.dead_ends.len() > MOST_DEAD_ENDS {
            return None;
        }

        let mut obstacles = Vec::new();
        let mut tried = BTreeSet::new();
        for next in self.graph.node_indices().filter(|next| !done.contains(next)) {
            let mut before = self.graph.neighbors_directed(next, Incoming);
            let is_free = before.all(|before| done.contains(&before));
            // Among equivalent nodes, trying one is enough.
            if !is_free || !tried.insert(self.classes.get(next.index())) {
                continue;
            }

            match self.take(next, cluster, done) {
                Ok((steps, cluster)) => {
                    let done = done.iter().copied().chain([next]).collect();
                    if let Some(rest) = self.finish(&cluster, &done) {
                        return Some([(next, steps)].into_iter().chain(rest).collect());
                    }
                }
                Err(findings) => obstacles.extend(findings),
            }
        }

        self.record_dead_end(done, obstacles);
        None
    }

    /// Remembers that no order continues from `done`. The obstacles of the deepest dead end are kept for the refusal.
    fn record_dead_end(&mut self, done: &BTreeSet<NodeIndex>, mut obstacles: Vec<Finding>) {
        if self.obstacles.is_empty() || self.farthest < done.len() {
            let mut reported = BTreeSet::new();
            obstacles.retain(|finding| reported.insert(finding.code.clone()));
            self.farthest = done.len();
            self.obstacles = obstacles;
        }
        self.dead_ends.insert(done.clone());
    }

    /// The steps of a node, including any leadership transfer, and the resulting cluster.
    fn take(
        &self,
        node: NodeIndex,
        cluster: &ClusterModel,
        done: &BTreeSet<NodeIndex>,
    ) -> Result<(Vec<Step>, ClusterModel), Vec<Finding>> {
        let left = self.graph.node_indices().filter(|node| !done.contains(node));
        let later: Vec<_> = left.flat_map(|node| &self.graph[node].steps).collect();

        let mut steps = Vec::new();
        let mut cluster = cluster.clone();
        for step in &self.graph[node].steps {
            let later = later.iter().map(|later| &later.action);
            let leader_move = self.evidence.leader_move_before(&cluster, &step.action, later);
            let reason = if cluster.leads(&step.action.member) {
                "the leader is about to go down"
            } else {
                "the leader's data differs"
            };
            let leader_move = leader_move.map(|action| Step::new(action, reason));

            for step in leader_move.into_iter().chain([step.clone()]) {
                judge(&cluster, &step.action, self.evidence, &self.limits)?;
                cluster = cluster.after(&step.action)?;
                steps.push(step);
            }
        }
        Ok((steps, cluster))
    }
}
