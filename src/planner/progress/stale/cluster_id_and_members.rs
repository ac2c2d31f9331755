//! A plan is stale if somebody else has changed the member list.

use crate::base::finding::{Code, Finding};
use crate::base::help::HintTask;
use crate::model::cluster::member::{Name, Role};
use crate::model::cluster::model::{ClusterModel, Member};
use crate::plan::Plan;
use crate::planner::progress::stale::disks::{after_recovery, another_recovery, has_recovered};

/// Returns the index of the first step that is not done. Refuses the plan as stale if the member list is not what it
/// expects after `done` or more steps.
pub(crate) fn position_from(
    plan: &Plan,
    done: usize,
    cluster: &ClusterModel,
) -> Result<usize, Finding> {
    let is_expected = plan.stages.iter().skip(done).any(|stage| stage.same_members(cluster));
    if is_expected && let Some(position) = plan.position(cluster) {
        return Ok(position);
    }

    if plan.is_recovery() && plan.stages.iter().all(|stage| stage.id != cluster.id) {
        let mut members = cluster.members.keys();
        let is_back = members.find(|name| plan.confirm_lost.contains(*name));
        let detail =
            |name| format!("it has `{name}`, so it may be the lost cluster, which has come back");
        return Err(
            another_recovery(format!("its id is {}", cluster.id)).details(is_back.map(detail))
        );
    }

    let stale = Code::StalePlan.refusal("the member list does not match this plan");
    if has_recovered(plan, cluster) {
        // A new run has done no step yet, and its first stage is the lost cluster.
        let planned = plan.stages.get(done).filter(|stage| stage.id == cluster.id);
        return Err(after_recovery(
            plan,
            stale.details(differences(planned.unwrap_or(plan.goal()), cluster)),
        ));
    }
    Err(stale
        .details(differences(plan.stages.get(done).unwrap_or(cluster), cluster))
        .help(HintTask::Repeat.say("plan again")))
}

fn differences(planned: &ClusterModel, now: &ClusterModel) -> Vec<String> {
    if planned.id != now.id {
        return vec![format!(
            "the cluster has the id {}, and the plan is for {}",
            now.id, planned.id
        )];
    }

    let mut lines = Vec::new();
    for (name, before) in &planned.members {
        match now.members.get(name) {
            Some(member) => lines.extend(changes(name, before, member)),
            None => lines.push(format!("{name} was removed")),
        }
    }

    let added = now.members.iter().filter(|(name, _)| !planned.members.contains_key(*name));
    lines.extend(added.map(|(_, new)| format!("a {} at `{}` was added", new.role, new.peer_urls)));
    lines
}

fn changes(name: &Name, planned: &Member, now: &Member) -> Vec<String> {
    let mut lines = Vec::new();
    match (planned.role, now.role) {
        (Role::Learner, Role::Voter) => lines.push(format!("{name} was promoted")),
        (Role::Voter, Role::Learner) => lines.push(format!("{name} is a learner, and was a voter")),
        (Role::Voter, Role::Voter) | (Role::Learner, Role::Learner) => {}
    }
    if planned.peer_urls != now.peer_urls {
        lines.push(format!(
            "{name} has the peer URLs `{}` instead of `{}`",
            now.peer_urls, planned.peer_urls
        ));
    }
    if planned.data_moved != now.data_moved {
        let place = if now.data_moved { "new" } else { "old" };
        lines.push(format!("{name} runs on its {place} host"));
    }
    lines
}
