//! The fields of a plan that follow from its steps: member ids, performers and the summary.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::cluster::member::Name;
use crate::model::cluster::op::Op;
use crate::model::topology::Cluster;
use crate::plan::diff::ChangeKind;
use crate::plan::purpose::PlanPurpose;
use crate::plan::{Performer, Plan, Step, Summary};

/// The members that a plan touches.
#[derive(Debug, Default)]
pub(crate) struct AffectedMembers<'p> {
    pub joining: BTreeSet<&'p Name>,
    pub changing: BTreeSet<&'p Name>,
    pub leaving: BTreeSet<&'p Name>,
}

impl Plan {
    /// Computes the fields that follow from the rest of the plan, such as member ids, performers and the summary. Saved
    /// plans are compared with these fields, so their meaning must never change.
    pub(crate) fn derive_fields(&mut self) {
        let reboots_by_hand = self.reboots_by_hand();
        self.created_at.clone_from(&self.base.observed_at);
        let id = self.base.cluster_id.known();
        self.cluster = Cluster { id, version: self.base.version, ..self.topology.cluster.clone() };

        let ids = self
            .changes
            .iter()
            .filter_map(|change| Some((change.member.clone(), change.member_id?)));
        let mut ids: BTreeMap<_, _> = ids.collect();
        for step in &mut self.steps {
            // Every member gets a new id in a restored cluster.
            if let Op::Restore { new_member, .. }
            | Op::ForceNewCluster { survivor: new_member, .. } = step.op()
            {
                ids = [(step.action.member.clone(), *new_member)].into();
            }
            step.member_id = ids.get(&step.action.member).copied();

            let is_by_hand = match step.op() {
                Op::Reboot { .. } => reboots_by_hand,
                op => self.topology.driver.is_by_hand(op),
            };
            step.by = match step.op().place() {
                Some(_) if is_by_hand => Performer::Hand,
                Some(_) => Performer::Driver,
                None => Performer::Api,
            };
        }

        self.applyable = !self.is_refused();
        self.summary = self.summarized();
    }

    pub(crate) fn turnover(&self) -> AffectedMembers<'_> {
        AffectedMembers::of(self, self.purpose)
    }

    /// Whether one more failure stops the cluster even after the last step.
    pub(crate) fn ends_without_spare_voter(&self) -> bool {
        self.steps.last().is_some_and(|step| step.after.can_lose() == 0)
    }

    /// Whether the plan tolerates no failure only in steps that [borrow the spare voter](Step::borrows_spare_voter).
    pub(crate) fn only_borrows_spare_voter(&self) -> bool {
        let mut tight = self.steps.iter().filter(|step| step.lowest.can_lose() < 1).peekable();
        tight.peek().is_some() && tight.all(Step::borrows_spare_voter)
    }

    fn summarized(&self) -> Summary {
        let lowest = self.steps.iter().map(|step| step.lowest.can_lose()).min();
        let AffectedMembers { joining, changing, leaving } = self.turnover();
        Summary {
            add: joining.len(),
            change: changing.len(),
            destroy: leaving.len(),
            steps: self.steps.len(),
            manual_steps: self.steps.iter().filter(|step| step.by == Performer::Hand).count(),
            min_can_lose: lowest.unwrap_or_else(|| self.base.standing().can_lose()),
        }
    }
}

impl<'p> AffectedMembers<'p> {
    pub(crate) fn of(plan: &'p Plan, purpose: PlanPurpose) -> Self {
        let Self { mut joining, mut changing, mut leaving } = Self::default();
        for (step, [before, after]) in plan.steps.iter().zip(plan.stages.array_windows()) {
            joining.extend(after.members.keys().filter(|name| !before.members.contains_key(*name)));
            leaving.extend(before.members.keys().filter(|name| !after.members.contains_key(*name)));
            if !step.op().is_upkeep() || step.op().interrupts() {
                changing.insert(&step.action.member);
            }
        }

        changing.extend(plan.tls_writes().iter().map(|write| &write.member));
        changing.extend(plan.joint_restarts());
        changing.extend(plan.key_deletions().iter().map(|deletion| &deletion.member));
        let clean_ups = plan.changes.iter().filter(|change| change.kind == ChangeKind::CleanUp);
        leaving.extend(clean_ups.map(|change| &change.member).filter(|it| changing.contains(it)));
        if purpose == PlanPurpose::Bootstrap {
            joining.extend(plan.steps.first().map(|start| &start.action.member));
        }
        if purpose == PlanPurpose::Destroy {
            leaving.extend(&changing);
        }

        changing.retain(|name| !joining.contains(name) && !leaving.contains(name));
        Self { joining, changing, leaving }
    }
}
