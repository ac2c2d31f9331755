//! The evidence as the rules see it. The model identifies members by the plan's names, and the evidence by their ids.

use std::collections::BTreeMap;

use crate::base::version::Version;
use crate::cluster::action::Action;
use crate::cluster::member::{MemberId, Name};
use crate::cluster::observation::{LiveMember, Observation};
use crate::evidence::certificates::Certificates;
use crate::evidence::databases::Databases;
use crate::evidence::features::Features;
use crate::safety::Trust;

/// What the rules know besides the model. By default they know nothing, and only the model counts.
#[derive(Clone, Debug, Default)]
pub(crate) struct NamedEvidence {
    /// The observation that the evidence belongs to.
    pub live: Observation,
    /// What the plan calls each member of that observation.
    pub names: BTreeMap<MemberId, Name>,
    pub trust: Trust,
    pub certificates: Certificates,
    pub features: Features,
    pub disk_with_v2_keys: Option<Name>,
    /// Absent while steps are judged in advance: sizes and snapshot transfers change from one step to the next.
    pub databases: Option<Databases>,
    /// `cluster.version` of the file.
    pub wanted_version: Option<Version>,
    /// Whether the driver reads the certificate files on the hosts before the first step.
    pub probes_hosts: bool,
}

impl NamedEvidence {
    /// Forgets what an action makes outdated, so that a later step can be judged in advance. A member that starts
    /// may use other certificates from then on.
    pub(crate) fn forget_after(&mut self, action: &Action) {
        if let Some(id) =
            self.member(&action.member).map(|member| member.id).filter(|_| action.op().starts())
        {
            self.certificates.forget_peer(id);
        }
    }

    pub(super) fn member(&self, name: &Name) -> Option<&LiveMember> {
        self.live.members.iter().find(|member| self.names.get(&member.id) == Some(name))
    }
}

impl From<Trust> for NamedEvidence {
    fn from(trust: Trust) -> Self {
        Self { trust, ..Self::default() }
    }
}
