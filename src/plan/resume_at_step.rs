//! At which step a run continues. A run keeps no position of its own, so resuming is the same as starting again.

use crate::model::cluster::member::Health;
use crate::model::cluster::model::{ClusterModel, Member};
use crate::model::cluster::observation::Observation;
use crate::model::cluster::op::Op;
use crate::plan::purpose::PlanPurpose;
use crate::plan::{Plan, Step, assumed_health};

impl Plan {
    /// The index of the first step that is not done; `None` if the cluster matches no stage of this plan.
    ///
    /// A run passes a model that includes its completed work on hosts, which etcd does not show.
    pub fn position(&self, live: &ClusterModel) -> Option<usize> {
        // Leadership can change at any time. The run moves it whenever a step requires that.
        let is_done = |step: &&Step| {
            matches!(step.op(), Op::MoveLeader { .. })
                || live.satisfies(&step.action)
                || self.is_restart_before_outage(step, live)
        };
        let stage = self.stages.iter().position(|stage| stage.same_members(live))?;
        Some(stage + self.steps.iter().skip(stage).take_while(is_done).count())
    }

    /// Whether `step` is a finished restart whose member has no leader only because a later step stopped another voter.
    /// Such a restart still counts as done.
    fn is_restart_before_outage(&self, step: &Step, live: &ClusterModel) -> bool {
        let waits =
            |member: &Member| member.health == Health::Leaderless && !member.has_old_process;
        let has_stopped = |later: &Step| {
            matches!(later.op(), Op::Stop { .. })
                && live.members.contains_key(&later.action.member)
                && live.satisfies(&later.action)
        };
        step.op().restarts()
            && live.members.get(&step.action.member).is_some_and(waits)
            && self.steps.iter().skip(step.position).any(has_stopped)
    }

    /// Returns the part of the plan that follows the last membership change that the cluster shows.
    ///
    /// Hosts and certificates are checked against this part only. A check of the whole plan would report a new member's
    /// own data as an obstacle, and would require the host of a removed member to answer.
    ///
    /// The rest has a purpose of its own: once the first member of a bootstrap runs, the others simply join it.
    pub(crate) fn rest(&self, now: &Observation) -> Self {
        if now.cluster_id != self.base.cluster_id {
            return self.clone();
        }

        let mut cluster = self.observed(now);
        let done = self.stages.iter().position(|stage| {
            // The member list does not show where data is.
            for (name, member) in &mut cluster.members {
                member.data_moved =
                    stage.members.get(name).is_some_and(|planned| planned.data_moved);
            }
            stage.same_members(&cluster)
        });
        let Some(done) = done else {
            return self.clone();
        };

        let mut rest = Self { base: self.members_on_hosts(), ..self.clone() };
        for member in &mut rest.base.members {
            member.health = assumed_health::stopped_if_removed(member.id, now);
        }
        let joined = || now.members.iter().filter(|member| self.base.member(member.id).is_none());
        rest.base.members.extend(joined().cloned());

        let steps = (1..).zip(self.steps.iter().skip(done)).map(|(position, step)| {
            let new = joined().find(|member| self.name(member) == step.action.member);
            Step {
                position,
                member_id: step.member_id.or(new.map(|member| member.id)),
                ..step.clone()
            }
        });
        rest.steps = steps.collect();
        rest.stages.drain(..done);

        let has_begun = self.purpose == PlanPurpose::Bootstrap
            && rest.base.members.iter().any(|member| member.health != Health::Unstarted);
        let purpose = if has_begun { PlanPurpose::Change } else { self.purpose };
        Self { purpose: rest.purpose_for(purpose), ..rest }
    }
}
