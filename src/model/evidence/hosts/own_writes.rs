//! Whether the data on one host has writes that the data on others lacks.
//!
//! Members of one cluster share one history, so a dead member has nothing of its own. A history forks when somebody
//! restores one member, starts it with `force-new-cluster`, or lets members without data begin again.

use crate::model::cluster::member::{Health, Role};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::quorum::Standing;
use crate::model::cluster::survey::ListedMember;
use crate::model::etcd_config::SettingName;
use crate::model::evidence::hosts::{
    DataDirectory, DataState, DatabaseHistory, HostFacts, MemberSite, WalOwner,
};
use crate::model::topology::Topology;

impl MemberSite {
    /// Returns the data directory, if it has a WAL whose owner is known.
    pub(crate) fn data(&self) -> Option<&DataDirectory> {
        Some(&self.facts().ok()?.data).filter(|data| data.owner.is_some())
    }

    pub(crate) fn history(&self) -> Option<&DatabaseHistory> {
        self.data()?.history.as_ref()
    }

    pub(crate) fn owner(&self) -> Option<WalOwner> {
        self.data()?.owner
    }

    /// Whether the data at this site belongs here, rather than being a copy from another member's host. This is judged
    /// by the hosts in the peer URLs.
    pub(crate) fn is_home_of_its_data(&self, topology: &Topology) -> bool {
        let entry = self.entry.as_ref().and_then(|name| topology.member(name));
        self.history().iter().flat_map(|history| &history.members).any(|listed| {
            self.owner().is_some_and(|owner| owner.member == listed.id)
                && entry.is_some_and(|entry| entry.peer_urls.shares_host(&listed.peer_urls))
        })
    }

    /// Whether both sites are the same data directory on the same machine. A host may be reached under two names.
    pub(crate) fn is_same_place_as(&self, other: &Self) -> bool {
        self.facts().ok().zip(other.facts().ok()).is_some_and(|(own, other)| {
            own.machine == other.machine && own.data.real_path == other.data.real_path
        })
    }

    /// Whether this site has data that no member is serving here. Such data may be worth comparing.
    pub(crate) fn has_idle_data(&self, live: &Observation) -> bool {
        let member = self.member_id.and_then(|id| live.member(id));
        let serving = member.filter(|it| matches!(it.health, Health::Healthy | Health::Behind));
        self.owner().is_some_and(|owner| {
            serving.is_none_or(|it| (it.id, live.cluster_id) != (owner.member, owner.cluster))
        })
    }

    /// Whether the data of two sites cannot work together: the clusters differ, one has removed the other, or only one
    /// is `listed`.
    pub(crate) fn is_apart_from(&self, other: &Self, listed: &[LiveMember]) -> bool {
        let is_listed =
            |site: &Self| site.owner().map(|own| listed.iter().any(|it| it.id == own.member));
        self.is_of_other_cluster_than(other)
            || self.has_removed(other)
            || other.has_removed(self)
            || is_listed(self).zip(is_listed(other)).is_some_and(|(own, other)| own != other)
    }

    /// Whether the data of two sites belongs to different clusters. Clusters that were bootstrapped with the same
    /// settings share an id, but their first writes differ.
    pub(crate) fn is_of_other_cluster_than(&self, other: &Self) -> bool {
        self.data().zip(other.data()).is_some_and(|(own, other)| {
            own.owner.map(|it| it.cluster) != other.owner.map(|it| it.cluster)
                || own.first_entry.zip(other.first_entry).is_some_and(|(own, other)| own != other)
        })
    }

    /// Whether this site's database lists the member at `other` as removed.
    pub(crate) fn has_removed(&self, other: &Self) -> bool {
        let (Some(history), Some(owner)) = (self.history(), other.owner()) else { return false };
        !self.is_of_other_cluster_than(other) && history.removed.contains(&owner.member)
    }

    pub(crate) fn has_no_write(&self) -> bool {
        self.history().is_some_and(DatabaseHistory::has_no_write)
    }

    /// Whether this data may hold writes that no other host has. If it could not be compared with any, that is assumed
    /// only with `force-new-cluster`.
    pub(crate) fn may_be_ahead_of_all(&self) -> bool {
        let is_forced = self.facts().is_ok_and(HostFacts::is_forced);
        self.history().is_some_and(|DatabaseHistory { last_write_on, .. }| {
            last_write_on.values().all(|has_it| !has_it) && (is_forced || !last_write_on.is_empty())
        }) && !self.has_no_write()
    }

    /// Whether this data has newer changes of users or roles than the data at `other`.
    fn has_later_users_than(&self, other: &Self) -> bool {
        let state = |site: &Self| {
            site.history().and_then(|it| Some((it.auth_revision?, it.has_authentication)))
        };
        state(self).zip(state(other)).is_some_and(|(own, other)| own > other)
    }

    /// Whether this data may have acknowledged writes that the data at the `staying` sites lacks. `all` includes both.
    pub(crate) fn may_have_own_writes(
        &self,
        staying: &[&Self],
        all: &[&Self],
        listed: &[LiveMember],
    ) -> bool {
        let staying: Vec<_> = staying.iter().filter(|other| other.data().is_some()).collect();
        if self.has_no_write() || !staying.iter().any(|other| self.is_apart_from(other, listed)) {
            return false;
        }

        if staying.iter().all(|other| self.has_later_users_than(other)) {
            return true;
        }

        let compared = staying.iter().filter_map(|it| self.history()?.last_write_on.get(&it.host));
        if let Some(is_there) = compared.max() {
            return !is_there;
        }

        let is_forced = |site: &&Self| site.facts().is_ok_and(HostFacts::is_forced);
        staying.iter().any(|it| self.is_of_other_cluster_than(it) || self.has_removed(it))
            || all.iter().any(is_forced)
            || self.was_in_a_quorum_with(all, listed)
    }

    /// Whether this member and the sites that agree with it form a quorum of its own member list.
    ///
    /// Members leave one at a time, and each removal needs a quorum. So members that were all removed, and still make a
    /// quorum by their own lists, were forced out.
    fn was_in_a_quorum_with(&self, all: &[&Self], listed: &[LiveMember]) -> bool {
        let Some(own) = self.history() else { return false };
        let is_there = |voter: &&&ListedMember| {
            let has_it = |site: &&&Self| site.owner().is_some_and(|it| it.member == voter.id);
            all.iter().filter(has_it).any(|site| !self.is_apart_from(site, listed))
        };

        let voters: Vec<_> = own.members.iter().filter(|it| it.role == Role::Voter).collect();
        let healthy = voters.iter().filter(is_there).count();
        healthy > 0 && Standing { voters: voters.len(), healthy }.has_quorum()
    }
}

impl DataDirectory {
    /// Whether the directory has only what a first start writes, before any leader is elected.
    pub(crate) fn is_blank(&self) -> bool {
        self.state == DataState::Whole
            && self.first_entry.is_none()
            && self.history.as_ref().is_some_and(DatabaseHistory::has_no_write)
    }
}

impl DatabaseHistory {
    pub(crate) fn has_no_write(&self) -> bool {
        self.revision.is_some_and(|revision| revision <= 1) && self.auth_revision <= Some(1)
    }
}

impl HostFacts {
    /// Whether `force-new-cluster` is set for the next start, or was for the running process.
    pub(crate) fn is_forced(&self) -> bool {
        let running = self.running().and_then(|values| values.get("ETCD_FORCE_NEW_CLUSTER"));
        self.forced_in.is_some() || running.is_some_and(|value| SettingName::is_true(value))
    }
}
