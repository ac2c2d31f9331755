//! Says whether a plan can be undone: whether it saves a backup, and what reverting the file does not bring back.

use crate::base::text::listed;
use crate::base::version::Version;
use crate::model::cluster::op::Op;
use crate::plan::purpose::PlanPurpose;
use crate::plan::step_safety::can_downgrade;
use crate::plan::{Plan, Step};
use crate::planner::host_readiness::delete_or_rename_data::{relocated_by, renames_unseen_data_of};
use crate::report::code;

/// Returns the note about the backup and the irreversible effects, unless the plan has no data to put at risk.
pub(super) fn note(plan: &Plan) -> Option<String> {
    if !plan.applyable || plan.steps.is_empty() || plan.purpose() == PlanPurpose::Bootstrap {
        return None;
    }

    let backup = plan.steps.iter().find(|step| matches!(step.op(), Op::Backup { .. }));
    let mut sentences = vec![match backup {
        Some(step) => format!("Step {} saves a backup.", step.number),
        None => "No backup is taken.".to_owned(),
    }];

    let effects = irreversible_effects(plan);
    if !effects.is_empty() {
        sentences.push(format!("A revert cannot undo {}.", listed(effects)));
    }
    if let Some((from, _)) = final_upgrade(plan).filter(|(from, to)| can_downgrade(*to, *from)) {
        sentences.push(format!("Going back to {} needs `--downgrade`.", minor(from)));
    }
    Some(sentences.join(" "))
}

/// Names the effects that remain if the file is reverted and applied again.
pub(super) fn irreversible_effects(plan: &Plan) -> Vec<String> {
    if plan.purpose() == PlanPurpose::Destroy {
        return vec!["the shutdown of the cluster".to_owned()];
    }
    // No edit of the file causes a recovery, and its warnings say what is lost.
    if plan.has_step(Op::replaces_cluster) {
        return Vec::new();
    }

    let mut effects = Vec::new();
    // A revert adds a member of the same name, but with a new id and without the old data.
    let removed = removed_members(plan);
    if !removed.is_empty() {
        effects.push(format!("the removal of {}", listed(removed.iter().map(code))));
    }
    if plan.steps.iter().any(|step| deletes_data(plan, step)) {
        effects.push("the deletion of the old data".to_owned());
    }
    if let Some((_, to)) = final_upgrade(plan) {
        effects.push(format!("the upgrade to etcd {}", minor(to)));
    }
    if plan.has_step(|op| matches!(op, Op::Compact { .. })) {
        effects.push("the compaction".to_owned());
    }
    effects
}

/// Returns the names of the live members that the plan removes or stops permanently.
pub(super) fn removed_members(plan: &Plan) -> Vec<String> {
    let leaving = plan.turnover().leaving;
    let members = plan.base.members.iter().filter(|live| leaving.contains(&plan.name(live)));
    let mut names: Vec<_> = members.map(ToString::to_string).collect();
    // The shorter name first: m2 before m10.
    names.sort_by_key(|name| (name.len(), name.clone()));
    names
}

/// Whether a step deletes data, and is not known to rename it instead.
pub(crate) fn deletes_data(plan: &Plan, step: &Step) -> bool {
    step.op().deletes_data()
        && relocated_by(plan, step).is_none()
        && !step.member_id.is_some_and(|id| renames_unseen_data_of(plan, id))
}

/// Returns the versions of a minor upgrade that reaches the last member. etcd then raises the cluster version, and the
/// older release no longer starts.
fn final_upgrade(plan: &Plan) -> Option<(Version, Version)> {
    let (from, to) = plan.upgrade()?;
    let mut versions = plan.goal().members.values().filter_map(|member| member.version);
    (!versions.any(|version| version.is_minor_before(to))).then_some((from, to))
}

fn minor(version: Version) -> String {
    format!("{}.{}", version.major, version.minor)
}
