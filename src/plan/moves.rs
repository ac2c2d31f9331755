//! Moves with data, as far as they depend on the hosts.

use crate::cluster::action::Action;
use crate::cluster::member::{Health, Name, Role};
use crate::cluster::observation::{LiveMember, Observation};
use crate::cluster::op::Op;
use crate::evidence::hosts::{DataState, Owner};
use crate::evidence::recording::Recording;
use crate::plan::diff::pair::fits;
use crate::plan::{Plan, Step};
use crate::topology::{DataPolicy, Topology};

/// Whether an action on a member that moves is part of that move. A backup or a change of leader is not.
pub(crate) fn is_of_move(action: &Action) -> bool {
    !action.op().is_upkeep()
}

impl Plan {
    /// The step that moves a member's data, if this program carries it.
    pub(crate) fn streamed_move(&self, member: &Name) -> Option<&Step> {
        let is_it =
            |it: &&Step| it.action.member == *member && matches!(it.op(), Op::MoveData { .. });
        self.steps.iter().find(is_it).filter(|_| self.topology.driver.capabilities().streams_data)
    }

    /// The host to which a member's data is copied before this step, while the member runs.
    pub(crate) fn copies_ahead(&self, step: &Step) -> Option<&str> {
        let moved = self.streamed_move(&step.action.member)?;
        let Op::MoveData { to, .. } = moved.op() else { return None };
        let is_own = |it: &&Step| it.action.member == step.action.member && is_of_move(&it.action);
        let is_first = self.steps.iter().find(is_own).is_some_and(|first| first.id == step.id);
        let runs = self.base.member(moved.member_id?)?.health.may_run();
        (is_first && runs).then_some(&to.host)
    }
}

impl Recording {
    /// The dead members that the file moves with their data, while the others have a quorum.
    pub(crate) fn dead_to_move<'a>(
        &'a self,
        topology: &'a Topology,
    ) -> impl Iterator<Item = &'a LiveMember> {
        let copied = topology.members.iter().filter(|entry| entry.data == DataPolicy::Copy);
        self.live.members.iter().filter(move |live| {
            let is_moved = copied
                .clone()
                .any(|entry| fits(entry, live) && !entry.peer_urls.shares_host(&live.peer_urls));
            is_moved && live.health == Health::Dead && self.live.standing().has_quorum()
        })
    }

    /// The cluster, in which such a member counts as stopped if its data was seen on its host.
    pub(super) fn with_disks_seen(&self, topology: &Topology) -> Observation {
        let mut live = self.live.clone();
        for dead in self.dead_to_move(topology) {
            let site = self.evidence.hosts.as_ref().and_then(|hosts| hosts.of_member(dead.id));
            let own = Owner { member: dead.id, cluster: live.cluster_id };
            let data = site.and_then(|site| site.facts().ok()).map(|facts| &facts.data);
            if data.is_some_and(|data| data.state == DataState::Whole && data.owner == Some(own)) {
                let seen = live.members.iter_mut().filter(|member| member.id == dead.id);
                seen.for_each(|member| member.health = Health::Stopped);
            }
        }
        live
    }

    /// This cluster, once its hosts have shown that no voter runs.
    #[must_use]
    pub fn with_voters_down(mut self) -> Self {
        self.live.leader = None;
        for member in &mut self.live.members {
            let is_voter = member.role == Role::Voter;
            member.health = if is_voter { Health::Dead } else { Health::Unknown };
            (member.endpoint, member.connected) = (None, false);
        }
        self
    }
}
