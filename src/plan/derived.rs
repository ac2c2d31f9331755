//! The fields of a plan that follow from its steps.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::Severity;
use crate::base::json;
use crate::cluster::member::Name;
use crate::cluster::op::Op;
use crate::plan::{Performer, Plan, Purpose, Summary};
use crate::topology::Cluster;

impl Plan {
    /// Saved plans are compared with these fields, so what they mean never changes.
    pub(super) fn derive_fields(&mut self) {
        self.created_at.clone_from(&self.base.observed_at);
        let id = Some(self.base.cluster_id).filter(|id| !json::is_default(id));
        self.cluster = Cluster { id, version: self.base.version, ..self.topology.cluster.clone() };
        let ids = self.changes.iter().filter_map(|it| Some((it.member.clone(), it.member_id?)));
        let mut ids: BTreeMap<_, _> = ids.collect();
        for step in &mut self.steps {
            // Every member gets a new id in a restored cluster.
            if let Op::Restore { new_member, .. }
            | Op::ForceNewCluster { survivor: new_member, .. } = step.op()
            {
                ids = [(step.action.member.clone(), new_member)].into();
            }
            step.member_id = ids.get(&step.action.member).copied();
            step.by = match step.action.host_task() {
                Some(task) if self.topology.driver.is_by_hand(task) => Performer::Hand,
                Some(_) => Performer::Driver,
                None => Performer::Api,
            };
        }
        self.applyable = self.findings.iter().all(|found| found.severity == Severity::Warning);
        self.summary = self.summarized();
    }

    fn summarized(&self) -> Summary {
        let lowest = self.steps.iter().map(|step| step.lowest.can_lose()).min();
        let [add, change, destroy] = self.turnover().map(|members| members.len());
        Summary {
            add,
            change,
            destroy,
            steps: self.steps.len(),
            manual_steps: self.steps.iter().filter(|step| step.by == Performer::Hand).count(),
            min_can_lose: lowest.unwrap_or_else(|| self.base.standing().can_lose()),
        }
    }

    /// The members that join, those that stay and change, and those that leave.
    pub fn turnover(&self) -> [BTreeSet<&Name>; 3] {
        let [mut come, mut change, mut leave] = [const { BTreeSet::new() }; 3];
        for (step, stages) in self.steps.iter().zip(self.stages.windows(2)) {
            let [before, after] = stages else { continue };
            come.extend(after.members.keys().filter(|name| !before.members.contains_key(*name)));
            leave.extend(before.members.keys().filter(|name| !after.members.contains_key(*name)));
            if !step.op().is_upkeep() || step.op().interrupts() {
                change.insert(&step.action.member);
            }
        }
        if self.purpose() == Purpose::Bootstrap {
            come.extend(self.steps.first().map(|start| &start.action.member));
        }
        change.retain(|name| !come.contains(name) && !leave.contains(name));
        [come, change, leave]
    }
}
