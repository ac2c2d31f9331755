//! How a plan changes when members hold different data.

use std::collections::BTreeSet;

use crate::base::finding::{Finding, Severity};
use crate::cluster::member::Health;
use crate::cluster::observation::{LiveMember, Observation};
use crate::cluster::op::Op;
use crate::evidence::comparison::{Comparison, DataGroup, Divergence, names};
use crate::plan::diff::{Change, Requests};
use crate::plan::document::Document;
use crate::plan::order::graph::Graph;
use crate::plan::{Plan, Step};
use crate::safety::Trust;

impl Plan {
    /// The divergence, by the names of this plan.
    pub(super) fn trust(&self, divergence: Option<&Divergence>) -> Trust {
        let Some(divergence) = divergence else { return Trust::default() };
        let named = |members: Vec<&LiveMember>| members.iter().map(|it| self.name(it)).collect();
        Trust {
            trusted: named(divergence.trusted(&self.base)),
            differing: named(divergence.differing(&self.base)),
            refusal: Some(divergence.finding(&self.base)),
        }
    }

    /// The minority may have the right data, so an edit of the file alone does not remove it.
    pub(super) fn check_consent(
        &self,
        divergence: &Divergence,
        asked: &Requests,
    ) -> Result<(), Finding> {
        let differing = divergence.differing(&self.base);
        let is_unasked = |change: &Change| {
            change.kind.removes()
                && self.live(change).is_some_and(|live| differing.contains(&live))
                && !change.entry.iter().any(|entry| asked.replace.contains(entry))
        };
        if divergence.trust.is_some() || !self.changes.iter().any(is_unasked) {
            return Ok(());
        }
        Err(divergence.finding(&self.base).help("to remove what differs as the file says, name a member with the right data: `--trust NAME`"))
    }

    /// Says whose data the plan gives up, or that the difference stays.
    pub(super) fn divergence_warning(&self, divergence: &Divergence) -> Finding {
        let differing = divergence.differing(&self.base);
        if differing.iter().any(|it| self.goal().members.contains_key(&self.name(it))) {
            return Finding { severity: Severity::Warning, ..divergence.finding(&self.base) };
        }
        let (kept, lost) = (names(divergence.trusted(&self.base), ", "), names(differing, ", "));
        let why = if divergence.trust.is_some() { "as `--trust` says" } else { "the majority" };
        Finding::warning("W0338", format!("the cluster keeps the data of {kept} ({why})"))
            .details(divergence.evidence(&self.base))
            .detail(format!("the data of {lost} stays on disk, and is no longer served"))
    }
}

impl Document {
    /// Whose data counts during a run. A difference that the plan does not know was not reviewed, so
    /// nobody is trusted then.
    pub fn trust_now(&self, data: &Comparison, live: &Observation) -> Trust {
        match self.unplanned_divergence(data) {
            None => self.trust(self.requires.divergence.as_ref()),
            Some(found) => Trust {
                trusted: BTreeSet::new(),
                differing: live.members.iter().map(|member| self.name(member)).collect(),
                refusal: Some(found.finding(live)),
            },
        }
    }

    /// A difference among the members that the plan takes to agree.
    pub(crate) fn unplanned_divergence(&self, data: &Comparison) -> Option<Divergence> {
        let known = self.requires.divergence.iter().flat_map(|it| it.differing(&self.base));
        let known: BTreeSet<_> = known.map(|member| member.id).collect();
        let has_others = |group: &&DataGroup| !group.members.is_subset(&known);
        data.by_majority().filter(|found| found.groups.iter().filter(has_others).count() > 1)
    }
}

/// A member that differs leaves without waiting for its successor. Nothing that may be the only copy of some
/// keys is wiped: that includes a dead member's data, which could not be compared.
pub(super) fn adapt(graph: &mut Graph<'_>, plan: &Plan, trust: &Trust) {
    graph.retain_edges(|graph, edge| {
        let waiting = graph.edge_endpoints(edge).map(|(_, waiting)| &graph[waiting]);
        !waiting
            .is_some_and(|it| it.wanted.is_none() && trust.differing.contains(&it.change.member))
    });
    for sequence in graph.node_weights_mut() {
        let is_corrupt = sequence.live.is_some_and(|live| live.health == Health::Corrupt);
        let is_unproven =
            trust.refusal.is_some() && !trust.trusted.contains(&sequence.change.member);
        for step in &mut sequence.steps {
            if let Op::Wipe { at } = step.op()
                && (is_corrupt || is_unproven)
            {
                step.action =
                    Op::PutAside { at, cluster: plan.base.cluster_id }.on(&step.action.member);
                step.reason = "it may have keys that the others lack, so its data is kept".into();
            }
        }
    }
}

/// The backup comes from a member with trusted data.
pub(super) fn back_up_trusted(steps: &mut [Step], trust: &Trust) {
    let backup = steps.iter_mut().find(|step| matches!(step.op(), Op::Backup { .. }));
    if let (Some(backup), Some(trusted)) = (backup, trust.trusted.first()) {
        backup.action.member = trusted.clone();
    }
}
