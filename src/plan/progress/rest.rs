//! What is left of a plan that was stopped part-way.

use crate::cluster::member::Health;
use crate::cluster::observation::Observation;
use crate::plan::{Plan, Step};

impl Plan {
    /// The steps after the last change of members that the cluster shows, for checking hosts. In the whole
    /// plan, a new member's own data would be in its way, and a member that is gone or down would have to answer.
    pub(crate) fn rest(&self, now: &Observation) -> Self {
        let (mut cluster, mut rest) = (self.observed(now), self.clone());
        let done = self.stages.iter().position(|stage| {
            // The member list does not show where data is.
            for (name, member) in &mut cluster.members {
                member.data_moved = stage.members.get(name).is_some_and(|it| it.data_moved);
            }
            stage.same_members(&cluster)
        });
        let Some(done) = done.filter(|_| now.cluster_id == self.base.cluster_id) else {
            return rest;
        };
        for member in &mut rest.base.members {
            member.health = now.member(member.id).map_or(Health::Stopped, |now| now.health);
        }
        let joined = || now.members.iter().filter(|it| self.base.member(it.id).is_none());
        rest.base.members.extend(joined().cloned());
        let steps = (1..).zip(self.steps.iter().skip(done)).map(|(id, step)| {
            let new = joined().find(|it| self.name(it) == step.action.member);
            Step { id, member_id: step.member_id.or(new.map(|it| it.id)), ..step.clone() }
        });
        rest.steps = steps.collect();
        rest.stages.drain(..done);
        rest
    }
}
