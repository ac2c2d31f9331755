//! The restarts that a plan has only because the old values of settings are not on record, as after `adopt`.
//!
//! Without the hosts, a plan cannot know whether a member already has those settings. So it lists the restart, and
//! allows the run to skip it. `apply/session/skipped_restarts.rs` asks the member's process.

use crate::model::cluster::member::MemberId;
use crate::model::cluster::op::Op;
use crate::model::evidence::given_settings::{ChangedSetting, GivenSettings};
use crate::model::evidence::secret_values::WITHHELD;
use crate::plan::{Plan, Step};

/// Whether there are changes, and the record has never had any of their settings, or has them as secrets that it cannot
/// compare. A value that an interrupted start left unknown counts as recorded.
pub(crate) fn are_unrecorded(
    changes: &[ChangedSetting],
    id: MemberId,
    record: &GivenSettings,
) -> bool {
    let is_unrecorded = |ChangedSetting { key, from, .. }: &ChangedSetting| {
        !record.contains(id, key) || (from.is_none() && record.get(id, key) == Some(WITHHELD))
    };
    !changes.is_empty() && changes.iter().all(is_unrecorded)
}

impl Plan {
    /// Whether `apply` skips this step if its member already runs with the file's settings. A restart that also tries
    /// what the `install` hook has left is never skipped.
    pub(crate) fn may_skip(&self, step: &Step) -> bool {
        matches!(step.op(), Op::Restart { .. })
            && self.skippable_restarts.contains(&step.action.member)
            && self.version_to_install(step).is_none()
    }

    /// Returns the restarts that `apply` may skip.
    pub(crate) fn skippable_steps(&self) -> impl Iterator<Item = &Step> {
        self.steps.iter().filter(|step| self.may_skip(step))
    }
}
