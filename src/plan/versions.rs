//! The versions of etcd that a plan moves between, and that its starts may bring.

use crate::base::version::Version;
use crate::model::cluster::observation::Disturbance;
use crate::model::cluster::op::Op;
use crate::plan::{Plan, Step};

impl Plan {
    /// The oldest running version and the version in the file, if a step starts a member with a later minor version.
    pub(crate) fn upgrade(&self) -> Option<(Version, Version)> {
        let from = self.base.members.iter().filter_map(|member| member.version).min()?;
        let to = self.topology.cluster.version.filter(|to| from.is_minor_before(*to))?;
        // The members of a restored cluster have no log of the old version.
        let keeps_cluster = self.goal().id == self.base.cluster_id;
        (keeps_cluster && self.has_step(Op::starts)).then_some((from, to))
    }

    /// Returns a release of the latest minor version with which a step may start its member.
    ///
    /// Returns `None` if the cluster's version is unknown, or if the start may end an outage: [`check_outage`] judges
    /// those starts together.
    pub(crate) fn version_limit(&self, step: &Step) -> Option<Version> {
        let base = &self.base;
        let member = step.member_id.and_then(|id| base.member(id)).filter(|it| it.name.is_some());
        let keeps_cluster = !self.has_step(Op::replaces_cluster);
        let current = match member {
            Some(_) if keeps_cluster && !base.standing().has_quorum() => return None,
            // In a half-upgraded cluster, a member that is down may already have run the later version.
            Some(member) if keeps_cluster => {
                member.version.or_else(|| base.members.iter().filter_map(|it| it.version).max())
            }
            _ => base.oldest_version(),
        };
        current.max(self.topology.cluster.version).filter(|_| step.op().starts())
    }

    /// Returns the target version, if a step restarts a member with an earlier minor version than it runs now.
    pub(crate) fn downgrade(&self) -> Option<Version> {
        self.steps.iter().find_map(|step| {
            let Op::Restart { version, .. } = step.op() else { return None };
            let runs = self.member(step.member_id?)?.version?;
            version.filter(|version| version.is_minor_before(runs))
        })
    }

    /// Whether a downgrade is enabled when the plan begins, or by one of its steps.
    pub(crate) fn is_downgrading(&self) -> bool {
        self.stages.iter().any(|stage| stage.disturbances.contains(&Disturbance::Downgrade))
    }

    /// Whether a step enables or cancels a downgrade.
    pub(crate) fn controls_downgrade(&self) -> bool {
        self.has_step(Op::controls_downgrade)
    }
}
