//! A plan is stale if a member's health differs from what the operator has approved.

use crate::base::finding::{Code, Finding};
use crate::base::help::HintTask;
use crate::model::cluster::action::Action;
use crate::model::cluster::member::{Health, Name};
use crate::model::cluster::model::{ClusterModel, Member, is_same_process};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::Op;
use crate::model::topology::{MemberSpec, Topology};
use crate::plan::diff::ChangeKind;
use crate::plan::{Plan, Step};

/// Blocks a step that takes a member down, if the cluster would tolerate fewer failures than the plan showed.
pub(crate) fn check_margin(
    step: &Step,
    action: &Action,
    cluster: &ClusterModel,
) -> Result<(), Finding> {
    let lowest = cluster.lowest(action, &cluster.after(action)?);
    // If the operator approved an outage, there is no quorum to protect.
    let is_less = step.lowest.has_quorum() && lowest.can_lose() < step.lowest.can_lose();
    if action.op().takes_down() && is_less {
        return Err(Code::LessSafeThanPlanned
            .not_yet(format!("{} is less safe than planned", action.doing()))
            .detail(format!("now: {lowest}"))
            .detail(format!("planned: {}", step.lowest))
            .help(HintTask::BringBackAll.say("bring every member back, or plan again")));
    }
    Ok(())
}

/// Fails if a member may have gone down since an action was last sent, so that the action is not sent again. `then` is
/// the member at that time.
pub(crate) fn check_survived(
    action: &Action,
    then: &LiveMember,
    now: &LiveMember,
) -> Result<(), Finding> {
    let is_dated = then.started_at.is_some() && now.started_at.is_some();
    if then.id != now.id || (is_dated && is_same_process(then, now)) {
        return Ok(());
    }

    let went = if is_dated { "went" } else { "may have gone" };
    Err(Code::DownDuringDefragment
        .error(format!("{now} {went} down while `apply` was {}", action.doing()))
        .detail(
            "the member is running again, and etcdplan does not repeat the request; the member's \
             log shows the cause, such as a full disk or a memory limit",
        ))
}

/// Refuses to continue a recovery if a voter of the lost cluster has come back, because two clusters could then serve.
/// `done` is the number of steps that are done.
pub(crate) fn check_lost_members(
    plan: &Plan,
    done: usize,
    cluster: &ClusterModel,
) -> Result<(), Finding> {
    let planned = plan.stages.get(done).filter(|stage| stage.id != plan.goal().id);
    let was = |name: &Name| Some(planned?.members.get(name)?.health);
    let is_better = |(name, voter): &(&Name, &Member)| {
        was(name).is_some_and(|was| {
            voter.health.may_run() && (voter.health == Health::Healthy || !was.may_run())
        })
    };
    let Some((name, voter)) = cluster.voters().find(is_better) else { return Ok(()) };

    let message = format!("there may be a quorum: `{name}` is {}", voter.health);
    let lost = plan.base.cluster_id;
    Err(Code::MayHaveQuorum
        .refusal(message)
        .help(HintTask::Repeat.say("plan the recovery again, with the same flags"))
        .help(format!(
            "on each host where the recovery renamed the data: move `member` away, and rename \
             `member.{lost}` to `member`"
        )))
}

/// Refuses the plan if a dead member that was to start with new settings has come back with its old ones. Starting it
/// would do nothing.
pub(crate) fn check_starts(plan: &Plan, observation: &Observation) -> Result<(), Finding> {
    for change in &plan.changes {
        let live = change.member_id.and_then(|id| observation.member(id));
        let (Some(live), Some(entry)) = (live, plan.wanted(change)) else { continue };
        let is_start = |step: &Step| matches!(step.op(), Op::Start { .. });
        let gets_settings =
            matches!(change.kind, ChangeKind::Readdress | ChangeKind::Rename | ChangeKind::Upgrade)
                && plan.steps_of(&change.member).any(is_start);
        if gets_settings
            && live.health == Health::Healthy
            && !matches_file(live, entry, &plan.topology)
        {
            let message = format!("{live} is running again, but does not match the file");
            return Err(Code::StalePlan
                .refusal(message)
                .detail("its name, its client URLs or its etcd version differ")
                .help(HintTask::Repeat.say("plan again")));
        }
    }
    Ok(())
}

/// Whether a member has the name, the client URLs and, as far as it shows one, the version that the file gives it.
pub(crate) fn matches_file(live: &LiveMember, entry: &MemberSpec, topology: &Topology) -> bool {
    let versions = live.version.zip(topology.cluster.version);
    live.name.as_ref() == Some(&entry.name)
        && live.client_urls == entry.client_urls
        && versions.is_none_or(|(runs, wanted)| runs == wanted)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shared::notation::Notation as _;

    #[test]
    fn only_the_same_process_gets_the_action_again() {
        let live: Observation = "voters=(m1* m2)".notation();
        let started =
            |index: usize, at| LiveMember { started_at: Some(at), ..live.members[index].clone() };
        let action = Op::Remove.on(&"m2".into());
        let check =
            |now| check_survived(&action, &started(1, 5000), &now).map_err(|finding| finding.code);
        assert_eq!(check(started(1, 5000)), Ok(()));
        assert_eq!(check(started(0, 9000)), Ok(()));
        assert_eq!(check(started(1, 9000)), Err("E0437".into()));
        assert_eq!(check(live.members[1].clone()), Err("E0437".into()));
    }
}
