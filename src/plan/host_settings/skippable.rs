//! The restarts that a plan has only because the old values of settings are not on record, as after `adopt`.
//!
//! Without the hosts, a plan cannot know whether a member already has those settings. So it lists the restart, and
//! allows the run to skip it. `apply/session/skipped_restarts.rs` asks the member's process.

use std::collections::BTreeSet;

use crate::cluster::member::{Health, MemberId, Name};
use crate::cluster::op::Op;
use crate::evidence::given_settings::{ChangedSetting, GivenSettings};
use crate::evidence::originals::HostSettings;
use crate::evidence::recording::Recording;
use crate::evidence::secret_values::WITHHELD;
use crate::plan::Plan;
use crate::plan::Step;
use crate::plan::diff::ChangeKind;
use crate::plan::host_settings::sync::HostComparison;
use crate::plan::purpose::PlanPurpose;
use crate::plan::request::ChangeRequest;

/// Returns the members that restart only for unrecorded settings, and are not known to differ from the file.
pub(in crate::plan) fn restarts(
    plan: &Plan,
    recording: &Recording,
    asked: &ChangeRequest,
    on_hosts: &HostComparison,
) -> BTreeSet<Name> {
    let driver = plan.topology.driver.capabilities();
    let reads_processes = driver.probes_hosts || driver.runs_locally;
    let Some(base) = plan.settings_base().filter(|_| reads_processes) else {
        return BTreeSet::new();
    };

    let is_skippable = |step: &&Step| {
        let Some(id) = step.member_id else { return false };
        let changes = plan.changed_settings(step);
        let local = recording.evidence.local_settings.get(&id);
        let is_known_to_differ = on_hosts.restarts.contains_key(&step.action.member)
            || plan.changed_quota(step, &plan.base).is_some()
            || local.is_some_and(|local| contradicts(local, &changes));

        has_no_other_reason(plan, step, asked)
            && are_unrecorded(&changes, id, &base.given)
            && !is_known_to_differ
    };
    plan.steps.iter().filter(is_skippable).map(|step| step.action.member.clone()).collect()
}

/// Whether there are changes, and the record has never had any of their settings, or has them as secrets that it cannot
/// compare. A value that an interrupted start left unknown counts as recorded.
pub(in crate::plan) fn are_unrecorded(
    changes: &[ChangedSetting],
    id: MemberId,
    record: &GivenSettings,
) -> bool {
    let is_unrecorded = |ChangedSetting { key, from, .. }: &ChangedSetting| {
        !record.contains(id, key) || (from.is_none() && record.get(id, key) == Some(WITHHELD))
    };
    !changes.is_empty() && changes.iter().all(is_unrecorded)
}

/// Whether a step is the plain restart of a healthy member, which no flag asks for.
fn has_no_other_reason(plan: &Plan, step: &Step, asked: &ChangeRequest) -> bool {
    let name = &step.action.member;
    let change = plan.changes.iter().find(|change| change.member_id == step.member_id);
    matches!(step.op(), Op::Restart { .. })
        && plan.purpose() == PlanPurpose::Change
        && !asked.members.restart.contains(name)
        && change.is_some_and(|change| {
            change.kind == ChangeKind::Restart
                && plan.live(change).is_some_and(|live| live.health == Health::Healthy)
        })
}

/// Whether a member on this machine lacks one of the new values. Nothing is known about one that shows no settings.
fn contradicts(local: &HostSettings, changes: &[ChangedSetting]) -> bool {
    let is_lacking = |ChangedSetting { key, to, .. }: &ChangedSetting| {
        !key.is_same(local.current.get(key).map(String::as_str), Some(to))
    };
    !local.current.is_empty() && changes.iter().any(is_lacking)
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
