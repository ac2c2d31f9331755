//! Whose data counts while members hold different data, and which member may lead meanwhile.

use std::collections::BTreeSet;

use crate::base::finding::Finding;
use crate::cluster::action::Action;
use crate::cluster::member::Name;
use crate::cluster::model::ClusterModel;
use crate::cluster::op::Op;

/// Which members' data is trusted. By default, no difference is known.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Trust {
    /// Empty if nobody has decided whose data is right.
    pub trusted: BTreeSet<Name>,
    pub differing: BTreeSet<Name>,
    /// What the operator is told about the difference.
    pub refusal: Option<Finding>,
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
