//! A recovery is stale if the disks have changed since it was planned.

use std::collections::BTreeMap;
use std::fmt::Display;

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintSubcommand, HintTask};
use crate::model::cluster::member::{Health, Name, Role};
use crate::model::cluster::model::ClusterModel;
use crate::model::cluster::op::{Op, Origin};
use crate::model::cluster::survey::{Disk, DiskState, Survey};
use crate::model::evidence::default_ids::{clear_the_host, is_unconfigured, obstruction};
use crate::plan::Plan;

const REPEATING_LOSES_WRITES: &str = "do not repeat the recovery: that would lose all writes since";
const PLAN_THE_REST: &str = "plan what the recovered cluster still needs";

/// Refuses a recovery if the disks have changed since it was planned: for example, a disk has reappeared, or is ahead
/// of the disk that the plan recovers from.
pub fn check_disks(plan: &Plan, mut disks: BTreeMap<Name, Option<Disk>>) -> Result<(), Finding> {
    let (old, new) = (plan.base.cluster_id, plan.goal().id);
    if old == new && was_made_without_disks(plan) {
        return Ok(());
    }

    // Data that an earlier recovery has renamed and kept says nothing about these clusters.
    for disk in disks.values_mut() {
        disk.take_if(|disk| disk.state == DiskState::PutAside && disk.cluster.is_other_than(old));
    }
    let survey = Survey { disks, ..Survey::default() };
    let disks = || survey.disks.iter().filter_map(|(name, disk)| Some((name, disk.as_ref()?)));

    // An earlier run has restored the new cluster already.
    let is_new = |disk: &Disk| {
        disk.cluster == new
            || (plan.survivor() == Some(disk.member)
                && plan.has_dropped_others(disk.list_after_log().iter().map(|member| member.id)))
    };
    if old != new && disks().any(|(_, disk)| is_new(disk)) {
        return check_restored_cluster(plan, &survey, is_new);
    }

    let is_third =
        |disk: &Disk| disk.state != DiskState::PutAside && disk.cluster.is_other_than(old);
    if let Some((name, disk)) = disks().find(|(_, disk)| old != new && is_third(disk)) {
        if is_unconfigured(disk.current_list())
            && let Some(entry) = plan.topology.member(name)
        {
            return Err(obstruction(entry.address(), None, vec![clear_the_host()]));
        }
        return Err(another_recovery(format!("`{name}` has data of cluster {}", disk.cluster)));
    }

    let is_stopped =
        |name: &Name| plan.steps_of(name).any(|step| matches!(step.op(), Op::Stop { .. }));
    let had_none = |name: &Name| {
        let before = plan.stages.first().and_then(|base| base.members.get(name));
        before.is_some_and(|member| !member.health.may_run() && member.health != Health::Stopped)
            && !is_stopped(name)
    };

    // When restoring a backup, the plan has already warned of lost writes: there is no disk to compare with.
    let reads_backup =
        plan.has_step(|op| matches!(op, Op::Restore { from: Origin::Backup { .. }, .. }));
    let first = plan.steps.iter().find(|step| step.op().starts());
    let first = if reads_backup { None } else { first.map(|step| &step.action.member) };
    let begin = disks().filter(|(name, disk)| first == Some(name) || disk.state == DiskState::Runs);
    let lost_its_data = |name: &&Name| survey.disks.get(*name).is_some_and(Option::is_none);
    if let Some(name) = first.filter(lost_its_data) {
        let message = format!("`{name}` no longer has the data that this plan recovers from");
        return Err(plan_again(&message));
    }

    let farthest = if first.is_some() { begin.map(|(_, disk)| disk.log.end()).max() } else { None };
    let has_part = |name: &Name| plan.steps_of(name).next().is_some();
    let is_stale = |(name, disk): &(&Name, &Disk)| {
        let is_later = has_part(name) && farthest.is_some_and(|end| disk.log.end() > end);
        let is_whole = disk.flaw.is_none() && survey.is_complete(&disk.log);
        (disk.state != DiskState::PutAside && had_none(name)) || (is_later && is_whole)
    };

    let Some((name, _)) = disks().find(is_stale) else { return Ok(()) };
    let message = format!("`{name}` has data that this plan does not take into account");
    Err(plan_again(&message))
}

/// Whether this plan is a recovery, and `cluster` is the one that it creates.
pub(crate) fn has_recovered(plan: &Plan, cluster: &ClusterModel) -> bool {
    plan.has_step(Op::replaces_cluster) && cluster.id == plan.goal().id
}

/// Whether the plan is an ordinary change, which has no disks to compare: the host checks cover its data. A plan from
/// `recover`, in contrast, first starts a member that was seen stopped.
fn was_made_without_disks(plan: &Plan) -> bool {
    let starts = plan.steps.iter().filter(|step| step.op().starts());
    let mut members = starts.filter_map(|step| plan.member(step.member_id?));
    members.next().is_some_and(|first| first.health != Health::Stopped)
}

/// Checks that a plan can continue with the cluster that it has already restored. It must not restore again: the second
/// cluster would get the same ids, and serve alongside the first.
fn check_restored_cluster(
    plan: &Plan,
    survey: &Survey,
    is_new: impl Fn(&Disk) -> bool,
) -> Result<(), Finding> {
    let stale = Code::StalePlan.refusal("this plan has already restored the cluster once");
    let restore = plan.steps.iter().find(|step| step.op().replaces_cluster());
    let first = restore.and_then(|step| survey.disks.get_key_value(&step.action.member));
    if let Some((name, _)) = first.filter(|(_, disk)| !disk.as_ref().is_some_and(&is_new)) {
        let evidence = format!(
            "`{name}` no longer has the data of the restored cluster, but other members do"
        );
        return Err(after_recovery(plan, stale.detail(evidence)));
    }

    // With a second voter, the start of the first member no longer brings a quorum.
    let has_grown = |disk: &Disk| {
        is_new(disk)
            && disk.list_after_log().iter().filter(|member| member.role == Role::Voter).count() > 1
    };
    if survey.disks().any(has_grown) && survey.disks().all(|disk| disk.state != DiskState::Runs) {
        let start = HintSubcommand::Plan.with([HintFlag::RESTART_ALL]);
        return Err(stale
            .detail("the restored cluster has gained voters since then, and none of its members is running now")
            .detail(REPEATING_LOSES_WRITES)
            .help(with_new_id(plan, "plan the start of its members").run(start).unchecked()));
    }
    Ok(())
}

/// Builds the refusal for a stale recovery plan, with a hint to plan again.
pub(crate) fn plan_again(message: &str) -> Finding {
    Code::StalePlan
        .refusal(message)
        .help(HintTask::Repeat.say("plan the recovery again, with the same flags"))
}

/// Replaces the hints of a stale plan whose recovery has already created its cluster. "Plan again" would go back to
/// the old backup or disk.
pub(crate) fn after_recovery(plan: &Plan, stale: Finding) -> Finding {
    instead_of_recovery(stale, with_new_id(plan, PLAN_THE_REST))
}

/// The same for a finished recovery whose cluster was not found, so that its id may be the wrong one for the file.
pub(crate) fn after_replaced_recovery(stale: Finding) -> Finding {
    instead_of_recovery(stale, Hint::new(PLAN_THE_REST))
}

fn instead_of_recovery(stale: Finding, next: Hint) -> Finding {
    let next = next.run(HintSubcommand::Plan).unchecked();
    Finding { help: vec![next], ..stale }.detail(REPEATING_LOSES_WRITES)
}

/// Builds the hint for the `next` step after a recovery. A file with the id of the lost cluster would be refused, and a
/// plan does not show which id the file has now.
fn with_new_id(plan: &Plan, next: &str) -> Hint {
    let Some(id) = plan.new_cluster() else { return Hint::new(next) };
    HintTask::SetClusterId(Some(id.number()))
        .say(format!("make sure that `cluster.id` in the file is `{id}`, and {next}"))
}

/// The refusal for a cluster that is neither the lost one nor the one that this plan restores. Clients may already be
/// writing to it.
pub(crate) fn another_recovery(evidence: impl Display) -> Finding {
    Code::StalePlan
        .refusal("found a cluster that this plan did not restore")
        .detail(evidence)
        .detail("another recovery may have created that cluster, and may still be running")
        .help("do not change that cluster; check its state: `etcdplan status -f FILE`")
}
