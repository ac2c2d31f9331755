//! The evidence as the rules see it. The model identifies members by the plan's names, and the evidence by their ids.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::Finding;
use crate::base::version::Version;
use crate::model::cluster::action::Action;
use crate::model::cluster::member::{MemberId, Name};
use crate::model::cluster::model::ClusterModel;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::Op;
use crate::model::evidence::certificates::Certificates;
use crate::model::evidence::databases::Databases;
use crate::model::evidence::features::Features;
use crate::plan::step_safety::{DataTrust, NextQuota};

/// The evidence that the rules use besides the cluster model. The default is empty, so that only the model is judged.
#[derive(Clone, Debug, Default)]
pub struct NamedEvidence {
    /// The observation that the evidence belongs to.
    pub(crate) live: Observation,
    /// The plan's name for each member of `live`.
    pub(crate) names: BTreeMap<MemberId, Name>,
    pub(crate) trust: DataTrust,
    /// The finding to report instead of a lost quorum if voters are only too slow. The model treats such voters as
    /// leaderless.
    pub(crate) overload: Option<Finding>,
    /// The pairs of followers that cannot reach each other.
    pub(crate) broken_links: Vec<[Name; 2]>,
    /// The members that failed a change, and so are the last choice for leadership.
    pub(crate) suspects: BTreeSet<Name>,
    pub(crate) certificates: Certificates,
    pub(crate) features: Features,
    pub(crate) disk_with_v2_keys: Option<Name>,
    /// The state of each member's database. Absent while steps are judged in advance: sizes and snapshot transfers
    /// change from one step to the next.
    pub(crate) databases: Option<Databases>,
    /// The database quota that each member will have once the plan starts it. Unknown and disabled quotas are omitted.
    pub(crate) next_quotas: BTreeMap<Name, NextQuota>,
    /// The members on whose host the `install` hook may have left an etcd that has not run there yet.
    pub(crate) untried_installs: BTreeSet<Name>,
    /// The etcd version that the topology file asks for in `cluster.version`.
    pub(crate) wanted_version: Option<Version>,
    /// Whether the driver reads the certificate files on the hosts before the first step.
    pub(crate) probes_hosts: bool,
}

impl NamedEvidence {
    /// Returns the members that have a broken link to `leader`, and so would be cut off if it led.
    pub(super) fn cut_off_by<'a>(
        &'a self,
        leader: &'a Name,
        cluster: &'a ClusterModel,
    ) -> impl Iterator<Item = &'a Name> {
        let links = self.broken_links.iter().filter(move |ends| ends.contains(leader));
        links.flatten().filter(move |end| *end != leader && cluster.members.contains_key(*end))
    }

    /// Drops the evidence that an action makes outdated, so that later steps can be judged in advance.
    ///
    /// A start may load different certificates. New peer URLs may repair a broken link, or a mismatch with the names in
    /// the member's certificate.
    pub(crate) fn forget_after(&mut self, action: &Action) {
        if action.op().starts()
            && let Some(id) = self.member(&action.member).map(|member| member.id)
        {
            self.certificates.forget_peer(id);
        }

        if let Op::UpdatePeerUrls { .. } = action.op() {
            self.broken_links.retain(|ends| !ends.contains(&action.member));
            if let Some(id) = self.member(&action.member).map(|member| member.id) {
                self.certificates.forget_peer_name(id);
            }
        }
    }

    pub(super) fn member(&self, name: &Name) -> Option<&LiveMember> {
        self.live.members.iter().find(|member| self.names.get(&member.id) == Some(name))
    }
}
