//! The stages that a cluster passes, and at which of them a live cluster is.

use std::sync::LazyLock;

use crate::cluster::member::{Health, Name};
use crate::cluster::model::{ClusterModel, is_same_process};
use crate::cluster::observation::{LiveMember, Observation};
use crate::cluster::op::Op;
use crate::plan::diff::Change;
use crate::plan::{Plan, Step};

impl Plan {
    /// The cluster when every step is done.
    pub fn goal(&self) -> &ClusterModel {
        static NOTHING: LazyLock<ClusterModel> = LazyLock::new(ClusterModel::default);
        self.stages.last().unwrap_or(&NOTHING)
    }

    /// The cluster before the first step.
    pub(super) fn first_stage(&self) -> ClusterModel {
        let mut cluster = self.observed(&self.base);
        // A lagging member will have caught up by its turn, because the run waits for it.
        let behind = cluster.members.values_mut().filter(|member| member.health == Health::Behind);
        behind.for_each(|member| member.health = Health::Healthy);
        cluster
    }

    /// What the plan calls a live member.
    pub fn name(&self, member: &LiveMember) -> Name {
        let is_it = |change: &&Change| change.member_id == Some(member.id);
        if let Some(change) = self.changes.iter().find(is_it) {
            return change.member.clone();
        }
        // Match only members that the plan adds: a stranger at a kept member's address is not that member.
        let joined = self.steps.iter().find(|step| match step.op() {
            Op::AddLearner { peer_urls }
            | Op::Restore { peer_urls, .. }
            | Op::ForceNewCluster { peer_urls, .. } => *peer_urls == member.peer_urls,
            _ => false,
        });
        joined.map_or_else(|| member.id.to_string().into(), |step| step.action.member.clone())
    }

    /// The model of an observed cluster, using the plan's member names.
    pub fn observed(&self, live: &Observation) -> ClusterModel {
        let max_lag = self.topology.policy.max_learner_lag;
        let mut cluster = ClusterModel::observed(live, max_lag, |member| self.name(member));
        for member in &live.members {
            let (name, before) = (self.name(member), self.base.member(member.id));
            let Some(now) = cluster.members.get_mut(&name) else { continue };
            // A member that crashed may have restarted with its old settings: it then publishes its old URLs.
            let entry = self.topology.member(&name).map(|entry| &entry.client_urls);
            let has_old_settings = |before: &LiveMember| {
                let (old, now) = (&before.client_urls, &member.client_urls);
                before.health.may_run() && old == now && entry.is_some_and(|it| it != now)
            };
            now.settled = before
                .is_some_and(|before| is_same_process(before, member) || has_old_settings(before));
        }
        self.mark_restored_in_place(live, &mut cluster);
        self.mark_given_up(&mut cluster);
        cluster
    }

    /// The index of the first step that is not done; `None` if the cluster matches no stage of this plan.
    ///
    /// A run keeps no position of its own, so resuming and starting again are the same thing. It passes a
    /// model that also has what etcd does not show (`apply/done.rs`).
    pub fn position(&self, live: &ClusterModel) -> Option<usize> {
        // Leadership can change at any time. The run moves it whenever a step requires that.
        let is_done = |step: &&Step| {
            matches!(step.op(), Op::MoveLeader { .. }) || live.satisfies(&step.action)
        };
        let stage = self.stages.iter().position(|stage| stage.same_members(live))?;
        Some(stage + self.steps.iter().skip(stage).take_while(is_done).count())
    }
}
