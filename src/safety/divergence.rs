//! While members hold different data, no data is copied, and no member that may have the correct data is removed.
//!
//! A new member gets its data from the leader, and any voter may be elected. So every member whose data differs leaves
//! before the first new member joins.

use std::collections::BTreeSet;

use crate::base::finding::Finding;
use crate::cluster::action::Action;
use crate::cluster::member::{Health, Name};
use crate::cluster::model::ClusterModel;
use crate::cluster::op::Op;
use crate::safety::{Case, NamedEvidence, when};

/// Which members' data is trusted. By default, no difference is known.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Trust {
    /// Empty if nobody has decided whose data is right.
    pub trusted: BTreeSet<Name>,
    pub differing: BTreeSet<Name>,
    /// What the operator is told about the difference.
    pub refusal: Option<Finding>,
}

pub(super) fn differing_data_does_not_spread(case: &Case<'_>) -> Option<Finding> {
    let Case { cluster, action, evidence: NamedEvidence { trust, .. }, .. } = case;
    when(trust.differing.iter().any(|name| cluster.members.contains_key(name)))?;
    let health = cluster.members.get(&action.member).map(|member| member.health);
    let is_led_well =
        cluster.healthy_voters().any(|voter| trust.trusted.contains(voter) && cluster.leads(voter));
    let is_allowed = match case.op {
        // The history may show whose data is right, so it is not compacted.
        Op::AddLearner { .. } | Op::Promote | Op::Wipe { .. } | Op::Compact { .. } => false,
        Op::Remove => {
            !health.is_some_and(Health::may_run)
                || (trust.differing.contains(&action.member) && is_led_well)
        }
        Op::Start { .. } | Op::Restart { .. } => health != Some(Health::Unstarted),
        Op::MoveLeader { .. }
        | Op::UpdatePeerUrls { .. }
        | Op::Stop { .. }
        | Op::MoveData { .. }
        | Op::PutAside { .. }
        | Op::Restore { .. }
        | Op::ForceNewCluster { .. }
        | Op::Backup { .. }
        | Op::Defragment { .. }
        | Op::Disarm { .. } => true,
    };
    if is_allowed { None } else { trust.refusal.clone() }
}

impl Trust {
    /// [`ClusterModel::move_leader_first`], which also takes leadership from a member that differs, and
    /// gives it to a trusted one: a follower that falls behind gets the leader's database.
    pub(crate) fn move_leader_first<'a>(
        &self,
        cluster: &ClusterModel,
        action: &Action,
        later: impl IntoIterator<Item = &'a Action>,
    ) -> Option<Action> {
        let usual = cluster.move_leader_first(action, later);
        let leader = cluster.leader.as_ref()?;
        let next_leader = match usual.as_ref().map(|usual| usual.op()) {
            Some(Op::MoveLeader { to }) => to,
            _ => leader,
        };
        let must_move = action.op().takes_down() && self.differing.contains(next_leader);
        match cluster
            .healthy_voters()
            .find(|name| self.trusted.contains(*name) && **name != action.member)
        {
            Some(to) if must_move => Some(Op::MoveLeader { to }.on(leader)),
            _ => usual,
        }
    }
}
