//! Every new plan describes the cluster as it is now, whatever an earlier apply has left.

use std::collections::BTreeSet;

use etcdplan::internal::{Disturbance, Health, LiveMember, Plan, PlanPurpose, Role};

use crate::laws::{Judge, Law};
use crate::world::World;

impl Judge {
    pub fn check_is_for_the_present(&mut self, plan: &Plan, world: &World) {
        let is_observed = plan.base.leader.is_some()
            && matches!(plan.purpose(), PlanPurpose::Change | PlanPurpose::Upkeep);
        let replica =
            world.leading().filter(|it| is_observed && it.cluster == plan.base.cluster_id);
        let Some(replica) = replica else { return };

        let members = &plan.base.members;
        let shown: BTreeSet<_> =
            members.iter().map(|it| (it.id, it.role, it.peer_urls.to_string())).collect();
        let listed =
            replica.members.iter().map(|it| (it.id, it.role, it.peer_urls.to_string())).collect();
        let runs = |member: &&LiveMember| {
            world.home(replica.cluster, member.id).is_some_and(|(_, host)| host.process.is_some())
        };
        let voters = || members.iter().filter(|member| member.role == Role::Voter);
        let has_quorum_of_now = plan.steps.first().is_none_or(|first| {
            first.before.voters == voters().count()
                && first.before.healthy <= voters().filter(runs).count()
        });

        for (holds, subject) in [
            (shown == listed, "members"),
            (
                members.iter().filter(|it| it.health == Health::Healthy).all(|it| runs(&it)),
                "health",
            ),
            (
                plan.base.disturbances.contains_key(&Disturbance::NoSpace) == replica.has_alarm,
                "alarm",
            ),
            (has_quorum_of_now, "quorum"),
        ] {
            self.require(
                holds,
                Law::APlanIsForThePresent,
                format_args!("it misstates the {subject}"),
            );
        }
    }
}
