//! The steps that etcd allows only to a user with the `root` role.

use crate::base::version::Version;
use crate::model::cluster::op::{Op, StepChannel};
use crate::plan::Plan;
use crate::plan::Step;
use crate::plan::purpose::PlanPurpose;

impl Plan {
    /// Whether etcd allows this step only to a user with the `root` role.
    pub(crate) fn needs_root(&self, step: &Step) -> bool {
        let running = self.base.members.iter().filter_map(|member| member.version);
        let started = self.steps.iter().filter_map(|step| step.op().started_version(None));
        let guards_leader = running.chain(started).any(only_root_moves_leader);

        let op = step.op();
        let changes_members =
            op.channel() == StepChannel::Membership && (guards_leader || !op.is_upkeep());
        let is_maintenance = matches!(
            op,
            Op::Backup { .. }
                | Op::Defragment { .. }
                | Op::EnableDowngrade { .. }
                | Op::CancelDowngrade
        );

        // The steps of the other plans need the rights of a cluster that does not exist yet.
        matches!(self.purpose(), PlanPurpose::Change | PlanPurpose::Upkeep)
            && (changes_members || is_maintenance)
    }
}

/// Whether this etcd version requires the `root` role to move leadership. Earlier releases allow any user.
fn only_root_moves_leader(version: Version) -> bool {
    version >= Version::new(3, 5, 28) || (version.minor == 4 && version.patch >= 42)
}
