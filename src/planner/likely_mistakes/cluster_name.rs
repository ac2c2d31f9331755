//! Compares `cluster.name` with the name that the last apply recorded in the cluster.
//!
//! A file that is copied for another cluster gets a new name and new members, but may keep the old endpoints, and even
//! the old id. Its plan would move the old cluster onto the new hosts. Only the name tells the two files apart, so:
//!
//! | recorded name | a plan that keeps a member | a plan that keeps none |
//! |---|---|---|
//! | the file's | runs | runs |
//! | a different one | is refused if it has any effect | is refused |
//! | `adopt`'s placeholder | runs if it keeps most members | is refused |
//! | none | runs, and records the name | is refused, or needs a person if the name cannot be recorded now |

use std::collections::BTreeSet;

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintPremise, HintTask};
use crate::base::text::Text;
use crate::model::cluster::member::Name;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::Op;
use crate::model::evidence::settings_record::SettingsRecord;
use crate::model::evidence::unread_keys::UnreadKeys;
use crate::model::topology::{DataPolicy, MemberSpec, PLACEHOLDER_NAME};
use crate::plan::Plan;
use crate::plan::purpose::PlanPurpose;
use crate::plan::step_safety::troubles;
use crate::planner::likely_mistakes::leftovers::is_removed;

/// The name in the cluster's record, if it has one, or why that record could not be read.
pub(crate) type RecordedName<'a> = Result<Option<&'a str>, &'a UnreadKeys>;

/// Whether the recorded name decides if this plan may run. Files and hooks count like steps.
pub(crate) fn depends_on_name(plan: &Plan) -> bool {
    match plan.purpose() {
        PlanPurpose::Change | PlanPurpose::Upkeep | PlanPurpose::Destroy => plan.needs_run(),
        // Expired certificates may keep every member from answering.
        PlanPurpose::Renewal => !plan.base.members.is_empty(),
        // These have their own rules.
        PlanPurpose::Bootstrap | PlanPurpose::Recovery | PlanPurpose::RollBack => false,
    }
}

/// Judges this plan by the cluster's `recorded` name. Returns a warning if a person must confirm the plan.
///
/// `now` is the cluster as it is now. If this plan continues an apply, it may have the file's members already.
pub(crate) fn check_recorded_name(
    plan: &Plan,
    now: &Observation,
    recorded: RecordedName<'_>,
) -> Result<Option<Finding>, Finding> {
    if !depends_on_name(plan) {
        return Ok(None);
    }
    if let Ok(Some(name)) = recorded {
        return match other_name(plan, Some(name)) {
            Some(PLACEHOLDER_NAME) if has_most_members_of(plan, now) => Ok(None),
            Some(other) => Err(change_under_other_name(plan, other)),
            None => Ok(None),
        };
    }
    if keeps_one_of(plan, now) {
        return Ok(None);
    }

    let members = now.members.iter().map(located);
    let if_copy =
        HintPremise::Mistake.say("if this file is a copy, correct its endpoints and `cluster.id`");
    if let Some(why) = why_name_cannot_be_recorded(plan, now, recorded) {
        let warning = Code::NameCannotBeRecorded
            .warning("this plan keeps no member, and no recorded name shows that the file is for this cluster")
            .details(members)
            .detail(format!("the name cannot be recorded now: {}", why.as_str()))
            .help(if_copy);
        return Ok(Some(warning));
    }

    Err(Code::NameNotRecorded
        .refusal("this plan keeps no member, and the cluster has not recorded its name yet")
        .details(members)
        .help(if_copy)
        .help(
            HintPremise::Confirmed
                .say(
                    "if these are the members to change, first apply the file as it was before \
                     your edit, which records the name",
                )
                .asks(HintTask::RecordName)
                .asks(HintTask::Apply),
        ))
}

/// Whether the file has a peer URL of a member of `live` that no step removes.
pub(crate) fn keeps_one_of(plan: &Plan, live: &Observation) -> bool {
    let mut kept = live.members.iter().filter(|member| !is_removed(plan, member));
    kept.any(|member| has_entry(plan, member))
}

/// Whether the file has more than half of the members of `live`, which no copy for another cluster has.
fn has_most_members_of(plan: &Plan, live: &Observation) -> bool {
    2 * live.members.iter().filter(|it| has_entry(plan, it)).count() > live.members.len()
}

fn has_entry(plan: &Plan, member: &LiveMember) -> bool {
    plan.topology.members.iter().any(|entry| stays(member, entry))
}

/// Whether a member stays at one of its peer URLs, and is not among the `replaced`. A member with the same name at
/// another address does not count, because a copied file often keeps the members' names.
pub(crate) fn keeps_a_member(plan: &Plan, replaced: &BTreeSet<Name>) -> bool {
    let mut entries = plan.topology.members.iter().filter(|it| !replaced.contains(&it.name));
    entries.any(|entry| plan.base.members.iter().any(|member| stays(member, entry)))
}

/// Returns the `recorded` name if it differs from the file's.
pub(crate) fn other_name<'n>(plan: &Plan, recorded: Option<&'n str>) -> Option<&'n str> {
    recorded.filter(|name| *name != plan.topology.cluster.name)
}

/// Refuses this plan, which keeps no member, if the cluster has `recorded` a different name.
pub(crate) fn require_same_name(plan: &Plan, recorded: Option<&str>) -> Result<(), Finding> {
    let Some(recorded) = other_name(plan, recorded) else { return Ok(()) };
    let wanted = &plan.topology.cluster.name;
    let reason = if keeps_a_member(plan, &BTreeSet::new()) {
        "this plan would keep none of its members"
    } else {
        "the file has none of its peer URLs"
    };
    Err(Code::ClusterNameMismatch
        .refusal(format!("the cluster that answers is `{recorded}`, not `{wanted}`"))
        .detail(reason)
        .details(plan.base.members.iter().map(located))
        .help(Hint::correct_endpoints())
        .help(format!(
            "to rename `{recorded}`, apply the rename by itself: change only `cluster.name` in its current file"
        )))
}

/// Warns that `apply` replaces the `recorded` name.
pub(crate) fn rename_warning(plan: &Plan, recorded: Option<&str>) -> Option<Finding> {
    let recorded = other_name(plan, recorded).filter(|_| sets_name(plan))?;
    let wanted = &plan.topology.cluster.name;
    let message = format!("`apply` renames the cluster from `{recorded}` to `{wanted}`");
    Some(Code::ClusterIsRenamed.warning(message).help(Hint::correct_endpoints()))
}

/// Puts the file's name into a record. A plan that does not set the name only adds a first one, from a file that
/// has a member of the cluster.
pub(crate) fn put_name_into(plan: &Plan, record: &mut SettingsRecord) {
    // `doctor` advises a file from `adopt` for one repair. Its name would lock the operator's real file out.
    let may_be_repair = plan.needs_run() && plan.purpose() != PlanPurpose::Bootstrap;
    if may_be_repair && plan.topology.cluster.name == PLACEHOLDER_NAME {
        return;
    }

    let is_first = record.cluster_name.is_none() && keeps_a_member(plan, &BTreeSet::new());
    if is_first || sets_name(plan) {
        record.cluster_name = Some(plan.topology.cluster.name.clone());
    }
}

/// Whether this plan replaces a recorded name. Upkeep does not, because it leaves the file out. A restore does,
/// because its data may come from a different cluster.
fn sets_name(plan: &Plan) -> bool {
    match plan.purpose() {
        PlanPurpose::Change => !plan.leaves_file_out(),
        PlanPurpose::Bootstrap => true,
        PlanPurpose::Recovery | PlanPurpose::RollBack => plan.has_step(Op::replaces_cluster),
        PlanPurpose::Upkeep | PlanPurpose::Renewal | PlanPurpose::Destroy => false,
    }
}

fn change_under_other_name(plan: &Plan, recorded: &str) -> Finding {
    let wanted = &plan.topology.cluster.name;
    Code::ClusterNameMismatch
        .refusal(format!("the cluster that answers is `{recorded}`, not `{wanted}`"))
        .detail("a cluster is renamed only by an apply that changes nothing else")
        .help(Hint::correct_endpoints())
        .help(format!(
            "if this file is for `{recorded}`, set `cluster.name` back to that, and rename the \
             cluster after this change"
        ))
}

/// Returns what keeps an apply without steps from recording the name: it needs the record, and a healthy cluster.
fn why_name_cannot_be_recorded(
    plan: &Plan,
    now: &Observation,
    recorded: RecordedName<'_>,
) -> Option<Text> {
    if let Some(trouble) = troubles(now).into_iter().next() {
        return Some(trouble.message);
    }
    if let Some(member) = now.members.iter().find(|it| !it.health.serves()) {
        return Some(format!("{member} is not healthy").into());
    }
    if plan.requires.divergence.is_some() {
        return Some("the members have different data".into());
    }
    recorded.is_err().then(|| "the keys under `etcdplan/` cannot be read".into())
}

/// Whether an entry has one of a member's peer URLs, or gives it another one in place, at the same client URL.
fn stays(member: &LiveMember, entry: &MemberSpec) -> bool {
    let client_url = entry.client_urls.first().filter(|url| !url.is_localhost());
    let is_readdressed = entry.data == DataPolicy::InPlace
        && client_url.is_some_and(|url| {
            member.client_urls.contains(url) && entry.peer_urls.first_host() == url.host()
        });
    member.peer_urls.shares_any(&entry.peer_urls) || is_readdressed
}

pub(crate) fn located(member: &LiveMember) -> String {
    format!("{member} is at `{}`", member.peer_urls)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_saved_plan_without_steps_needs_the_recorded_name() {
        for name in ["named", "stopped-api-server"] {
            let path = format!("tests/released/4c11215b/plans/{name}.json");
            let plan = Plan::from_json(&std::fs::read_to_string(path).unwrap()).unwrap();
            assert!(plan.steps.is_empty() && depends_on_name(&plan), "{name}");
            assert_eq!(check_recorded_name(&plan, &plan.base, Ok(Some("bed"))), Ok(None));
            assert_eq!(
                check_recorded_name(&plan, &plan.base, Ok(Some("prod"))).unwrap_err().code,
                "E0549"
            );
        }
    }
}
