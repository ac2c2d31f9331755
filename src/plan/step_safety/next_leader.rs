//! Whether leadership moves before a step, and to which voter.
//!
//! The next leader is a healthy voter. In this order, it should reach every member, have trusted data, not have
//! failed a change, stay up for the rest of the plan, and not have been started just now.

use std::collections::BTreeSet;

use crate::model::cluster::action::Action;
use crate::model::cluster::member::Name;
use crate::model::cluster::model::ClusterModel;
use crate::model::cluster::op::Op;
use crate::plan::step_safety::NamedEvidence;

impl NamedEvidence {
    /// Returns the `moveLeader` action that must precede `action`, if any. `later` has the plan's remaining actions.
    pub(crate) fn leader_move_before<'a>(
        &self,
        cluster: &ClusterModel,
        action: &Action,
        later: impl IntoIterator<Item = &'a Action>,
    ) -> Option<Action> {
        let leader = cluster.leader.as_ref()?;
        let later = later.into_iter().filter(|later| later.op().takes_down());
        let going_down = later.map(|later| &later.member).collect();
        let among_all = self.next_leader(cluster, action, &going_down)?;

        let mut connected = cluster.clone();
        connected
            .members
            .retain(|name, _| name == leader || self.cut_off_by(name, cluster).next().is_none());
        let to = self.next_leader(&connected, action, &going_down).unwrap_or(among_all);
        Some(Op::MoveLeader { to: to.clone() }.on(leader))
    }

    /// Chooses the voter that should lead during `action`, or returns `None` if leadership does not move.
    ///
    /// A follower that falls behind gets the leader's database. So a member whose data differs must not lead while any
    /// member is down.
    fn next_leader<'c>(
        &self,
        cluster: &'c ClusterModel,
        action: &Action,
        going_down: &BTreeSet<&Name>,
    ) -> Option<&'c Name> {
        if !action.op().takes_down() {
            return None;
        }

        let successor = successor_of(&action.member, cluster, &self.suspects, going_down);
        let would_lead = successor.or(cluster.leader.as_ref())?;
        if !self.trust.differing.contains(would_lead) {
            return successor;
        }

        let others = cluster.healthy_voters().filter(|name| **name != action.member);
        let trusted = others.filter(|name| self.trust.trusted.contains(*name));
        trusted.min_by_key(|name| self.suspects.contains(*name)).or(successor)
    }
}

/// Chooses the voter that takes over if `member` leads.
///
/// The `suspects` come last. Among the others, it prefers one that stays up, which avoids a second transfer, and then
/// one that has not just started, whose peers are more likely to be connected to it.
fn successor_of<'c>(
    member: &Name,
    cluster: &'c ClusterModel,
    suspects: &BTreeSet<Name>,
    going_down: &BTreeSet<&Name>,
) -> Option<&'c Name> {
    if !cluster.leads(member) || !cluster.standing().has_quorum() {
        return None;
    }

    let has_old_process =
        |name| cluster.members.get(name).is_some_and(|voter| voter.has_old_process);
    let others = cluster.healthy_voters().filter(|voter| *voter != member);
    others.min_by_key(|voter| {
        (suspects.contains(*voter), going_down.contains(voter), !has_old_process(*voter))
    })
}

/// The `moveLeader` that must come before an action that takes the leader down. It cuts the pause in writes from
/// 1 to 2 s to about 10 ms. The preferred target is a voter that no `later` action takes down.
pub fn move_leader_first<'a>(
    cluster: &ClusterModel,
    action: &Action,
    later: impl IntoIterator<Item = &'a Action>,
) -> Option<Action> {
    NamedEvidence::default().leader_move_before(cluster, action, later)
}

#[cfg(test)]
mod tests {
    use crate::model::cluster::observation::Observation;
    use crate::model::cluster::op::Op;
    use crate::model::evidence::recording::Recording;
    use crate::planner::make::make;
    use crate::planner::request::{ChangeRequest, PlanRequest, PlanTask};
    use crate::shared::notation::Notation as _;

    /// The member that leads while m1 restarts. The members with these numbers have failed a change.
    fn successor(suspects: &[usize]) -> String {
        let mut seen = Recording::from("voters=(m1* m2 m3)".notation::<Observation>());
        seen.evidence.suspects = suspects.iter().map(|it| seen.live.members[it - 1].id).collect();
        let mut asked = ChangeRequest::default();
        asked.members.restart.insert("m1".into());

        let request = PlanRequest { task: PlanTask::Change(asked), ..PlanRequest::default() };
        let plan = make(&"m1 m2 m3".notation(), &seen, &request);
        let Op::MoveLeader { to } = plan.steps[0].op() else { panic!("{:?}", plan.steps) };
        to.to_string()
    }

    #[test]
    fn a_member_that_failed_a_change_is_the_last_choice() {
        assert_eq!([successor(&[]), successor(&[2]), successor(&[2, 3])], ["m2", "m3", "m2"]);
    }
}
