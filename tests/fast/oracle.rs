//! Compares the planner with a search over all interleavings of the members' steps.
//!
//! The planner keeps each member's steps together. It could therefore miss a safer order, or find no order
//! although one exists. This search would detect either case.

use std::collections::BTreeSet;
use std::ops::Range;

use etcdplan::internal::move_leader_first;
use etcdplan::internal::{
    Action, ClusterModel, Limits, Observation, Standing, Topology, permit, sequences,
};

use crate::assess;
use crate::plans::{cases, planned};
use crate::shared::notation::Notation as _;
use crate::shared::planning::PlanOptions;
use crate::shared::planning::build;

struct Search {
    /// The steps of each member, in their order.
    members: Vec<Vec<Action>>,
    limits: Limits,
    dead_ends: BTreeSet<Vec<usize>>,
}

impl Search {
    /// Whether all remaining steps can be taken. `done` counts each member's completed steps.
    fn can_finish(&mut self, cluster: &ClusterModel, done: &[usize]) -> bool {
        let next = self.members.iter().zip(done).map(|(steps, done)| steps.get(*done).cloned());
        let next: Vec<_> = next.collect();
        if next.iter().all(Option::is_none) {
            return true;
        }
        if !self.dead_ends.insert(done.to_vec()) {
            return false;
        }
        next.into_iter().enumerate().any(|(member, action)| {
            let after = action.and_then(|action| self.take(cluster, &action));
            after.is_some_and(|after| {
                let mut done = done.to_vec();
                done[member] += 1;
                self.can_finish(&after, &done)
            })
        })
    }

    fn take(&self, cluster: &ClusterModel, action: &Action) -> Option<ClusterModel> {
        let transfer = move_leader_first(cluster, action, []);
        let mut cluster = cluster.clone();
        for action in transfer.iter().chain([action]) {
            permit(assess(&cluster, action, &self.limits)).ok()?;
            cluster = cluster.after(action).ok()?;
        }
        Some(cluster)
    }
}

#[test]
fn no_other_order_is_safer() {
    let mut proved = 0;
    for (live, wanted) in cases().step_by(7) {
        let (mut topology, live): (Topology, Observation) = (wanted.notation(), live.notation());
        topology.cluster.id = Some(live.cluster_id);
        let plan = build(&topology, &live, &PlanOptions::default());
        let voters = topology.voters().count();
        let highest = Standing { voters, healthy: voters }.can_lose();
        let lowering =
            plan.steps.iter().filter(|step| step.lowest.can_lose() < step.before.can_lose());
        let min_can_lose = match lowering.map(|step| step.lowest.can_lose()).min() {
            _ if !plan.applyable => None,
            Some(lowest) if lowest < highest => Some(lowest + 1),
            _ => continue,
        };
        let members = plan.changes.iter().flat_map(|change| sequences(change, &plan));
        let members = members.map(|it| it.steps.into_iter().map(|step| step.action).collect());
        let members: Vec<Vec<Action>> = members.collect();
        let (limits, dead_ends) = (Limits { min_can_lose, ..Limits::default() }, BTreeSet::new());
        let done = vec![0; members.len()];
        let mut search = Search { members, limits, dead_ends };
        let is_better = search.can_finish(&plan.observed(&live), &done);
        assert!(!is_better, "{live:?} -> {wanted}: {min_can_lose:?} is possible");
        proved += 1;
    }
    assert!(proved > 50, "{proved}");
}

/// Interchangeable members have too many orderings to try them all.
#[test]
fn large_clusters_are_planned() {
    let names = |members: Range<usize>| members.map(|it| format!("m{it} ")).collect::<String>();
    let live = format!("voters=(m1* {}) learners=({})", names(2..24), names(24..26));
    let wanted = format!("{} m60/learner", names(31..54));
    assert!(planned(&live, &wanted).applyable);
    let refused = planned(&live, &format!("{wanted} m61/learner"));
    assert_eq!(refused.findings[0].code, "E0316");
}
