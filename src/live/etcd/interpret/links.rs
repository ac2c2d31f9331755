//! Finds the pairs of members that cannot reach each other, and which member of each pair does not count as healthy.
//!
//! Two such followers both serve reads. But they cannot vote for each other, so when the leader fails, they are worth
//! one voter and not two.

use std::collections::BTreeSet;

use etcd_client::proto::PbMember;

use super::ClusterView;
use crate::live::etcd::metrics::Metrics;
use crate::model::cluster::member::MemberId;
use crate::model::evidence::links::BrokenLink;

impl<'a> ClusterView<'a> {
    /// The broken links between members that follow the leader.
    pub(super) fn broken_links(&self) -> Vec<BrokenLink> {
        let link = |ends: [&PbMember; 2]| BrokenLink(ends.map(|end| MemberId(end.id)));
        self.followers_apart().into_iter().map(link).collect()
    }

    /// Whether a follower counts as unhealthy because of a broken link. At least one end of each broken link counts as
    /// unhealthy, so that the remaining followers all reach each other.
    pub(super) fn is_behind_broken_link(&self, member: &PbMember) -> bool {
        let links = self.followers_apart();
        let isolated = links.iter().flatten().filter(|end| self.is_isolated(end));
        let mut left_out: BTreeSet<u64> = isolated.map(|end| end.id).collect();

        for ends in &links {
            if ends.iter().any(|end| left_out.contains(&end.id)) {
                continue;
            }
            // The cause is most likely at the end with more broken links, or else at the one that started last.
            let likeliest = ends.iter().max_by_key(|end| {
                let started_at = self.page(MemberId(end.id)).and_then(Metrics::started_at);
                (end.is_learner, self.apart_from(end).len(), started_at, end.id)
            });
            left_out.extend(likeliest.map(|end| end.id));
        }

        left_out.contains(&member.id)
    }

    /// The members that have no connection with this one, as both ends report. One report is not enough: see
    /// [`Self::is_isolated`].
    pub(super) fn apart_from(&self, member: &PbMember) -> Vec<&'a PbMember> {
        let misses = |one: &PbMember, other: &PbMember| {
            let page = self.page(MemberId(one.id));
            page.is_some_and(|page| !page.active_peers().contains(&MemberId(other.id)))
        };
        let others = self.listed.iter().copied().filter(|other| other.id != member.id);
        others.filter(|other| misses(member, other) && misses(other, member)).collect()
    }

    pub(super) fn is_apart_from_leader(&self, member: &PbMember) -> bool {
        self.apart_from(member).iter().any(|other| Some(MemberId(other.id)) == self.leader)
    }

    /// Returns the pairs of members that both follow the leader, but are not connected to each other.
    fn followers_apart(&self) -> Vec<[&'a PbMember; 2]> {
        let Some(leader) = self.leader else { return Vec::new() };
        let follows = |member: &&PbMember| {
            let id = MemberId(member.id);
            let answer = self.by_member.get(&id);
            id != leader
                && answer.is_some_and(|answer| answer.reads || member.is_learner)
                && !self.is_apart_from_leader(member)
        };

        let mut links = Vec::new();
        for one in self.listed.iter().copied().filter(follows) {
            let others = self.apart_from(one).into_iter().filter(follows);
            links.extend(others.filter(|other| one.id < other.id).map(|other| [one, other]));
        }
        links
    }
}
