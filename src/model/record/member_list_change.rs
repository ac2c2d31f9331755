//! The member list that an unfinished apply leads to. No other remedy may lead to a different one.

use crate::base::url::Urls;
use crate::model::cluster::member::{MemberId, Name, Role};
use crate::model::cluster::observation::LiveMember;
use crate::model::cluster::op::Op;
use crate::model::record::intent::Intent;
use crate::model::topology::Topology;

/// How an unfinished apply changes the member list, including the steps that are done.
#[derive(Debug, Default)]
pub(crate) struct MemberListChange<'a> {
    pub leaving: Vec<&'a LiveMember>,
    pub joining: Vec<JoiningMember<'a>>,
    /// The new peer URLs of the members that stay.
    pub new_addresses: Vec<&'a Urls>,
}

/// A member that an unfinished apply adds, starts for the first time, or promotes.
#[derive(Debug)]
pub(crate) struct JoiningMember<'a> {
    pub name: &'a Name,
    pub peer_urls: &'a Urls,
    pub role: Role,
}

impl Intent {
    /// Returns how the steps change the member list. A restore changes none: it replaces the cluster.
    pub(crate) fn member_list_change(&self) -> MemberListChange<'_> {
        let mut change = MemberListChange::default();
        if self.steps.iter().any(|step| step.op().replaces_cluster()) {
            return change;
        }

        for step in &self.steps {
            let (name, old) = (&step.member, self.old_member(&step.member));
            let joins = |peer_urls, role| {
                let is_promoted = self.steps.contains(&Op::Promote.on(name));
                JoiningMember {
                    name,
                    peer_urls,
                    role: if is_promoted { Role::Voter } else { role },
                }
            };
            match step.op() {
                Op::Remove => change.leaving.extend(old),
                Op::AddLearner { peer_urls } => {
                    change.joining.push(joins(peer_urls, Role::Learner));
                }
                Op::UpdatePeerUrls { peer_urls } => change.new_addresses.push(peer_urls),
                // An earlier run may have added the member.
                Op::Start { .. } | Op::Promote
                    if change.joining.iter().all(|new| new.name != name) =>
                {
                    let added = old.filter(|old| old.name.is_none() || step.op() == &Op::Promote);
                    change.joining.extend(added.map(|old| joins(&old.peer_urls, old.role)));
                }
                _ => {}
            }
        }
        change
    }
}

impl MemberListChange<'_> {
    pub(crate) fn removes(&self, member: MemberId) -> bool {
        self.leaving.iter().any(|old| old.id == member)
    }

    /// Whether a new member joins at these peer URLs.
    pub(crate) fn adds(&self, peer_urls: &Urls) -> bool {
        self.joining.iter().any(|new| new.peer_urls == peer_urls)
    }

    /// Whether a member leaves these peer URLs, and no other takes them.
    pub(crate) fn vacates(&self, peer_urls: &Urls) -> bool {
        self.leaving.iter().any(|old| old.peer_urls == *peer_urls)
            && self.new_peer_urls().all(|new| new != peer_urls)
    }

    /// Whether this change decides what becomes of a member: the member leaves, or has yet to start.
    pub(crate) fn decides_for(&self, member: &LiveMember) -> bool {
        self.removes(member.id) || (member.name.is_none() && self.adds(&member.peer_urls))
    }

    /// Whether a topology has this change, so that applying it would not undo the change.
    pub(crate) fn is_in(&self, topology: &Topology) -> bool {
        let entries = || topology.members.iter().map(|entry| &entry.peer_urls);
        self.new_peer_urls().all(|new| entries().any(|urls| urls == new))
            && !entries().any(|urls| self.vacates(urls))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.leaving.is_empty() && self.new_peer_urls().next().is_none()
    }

    fn new_peer_urls(&self) -> impl Iterator<Item = &Urls> {
        self.joining.iter().map(|new| new.peer_urls).chain(self.new_addresses.iter().copied())
    }
}
