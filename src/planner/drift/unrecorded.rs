//! Finds the restarts that a plan has only because the old values of settings are not on record. A run may skip them.

use crate::model::cluster::member::{Health, Name};
use crate::model::cluster::op::Op;
use crate::model::evidence::given_settings::ChangedSetting;
use crate::model::evidence::originals::HostSettings;
use crate::model::evidence::recording::Recording;
use crate::plan::diff::ChangeKind;
use crate::plan::purpose::PlanPurpose;
use crate::plan::start_settings::skippable::are_unrecorded;
use crate::plan::{Plan, Step};
use crate::planner::drift::on_hosts::HostComparison;
use crate::planner::request::ChangeRequest;
use std::collections::BTreeSet;

/// Returns the members that restart only for unrecorded settings, and are not known to differ from the file.
pub(crate) fn restarts(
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
