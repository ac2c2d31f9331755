//! Decides whether a `wipe` step deletes a member's data, or renames it.
//!
//! Data is deleted only if its hash has matched another member's, or if `policy.wipeRemoved` asks for that. A typo in
//! the settings is enough to silence a member, and its disk may have the only copy of a write. So all other data is
//! renamed, and the plan is refused where that is impossible.

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintTask};
use crate::model::cluster::member::MemberId;
use crate::model::cluster::observation::LiveMember;
use crate::model::cluster::op::Op;
use crate::model::evidence::hosts::{HostFacts, MemberSites, WalOwner};
use crate::plan::host_facts::OldData;
use crate::plan::job::Job;
use crate::plan::preparation::CompletedPreparations;
use crate::plan::{Plan, Step};
use crate::planner::host_readiness::start_obstacles::{WAL_KIB, room_for_new_member};

/// Why a member's data has not been verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::Display)]
pub(crate) enum WhyUnverified {
    /// The member was down when the plan was made.
    #[strum(to_string = "did not answer")]
    IsDown,
    /// The run compares no hashes.
    #[strum(to_string = "was not compared because of `--no-verify`")]
    NotCompared,
    /// The member gave no hash, or a different one.
    #[strum(to_string = "has no hash that matches another member's")]
    NoMatchingHash,
}

/// What prevents a `wipe` step from renaming the data instead of deleting it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ObstacleToKeeping {
    /// The `exec` driver has a `wipe` program, but no `putAside` program.
    NoProgram,
    /// The new member does not fit beside the old data.
    NoRoom {
        /// The directory that has the old data.
        data_dir: String,
        /// The space that is free beside that data.
        free_kib: u64,
        /// The space that the new member needs.
        needed_kib: u64,
    },
}

impl ObstacleToKeeping {
    /// Refuses the `job` that wipes or renames unverified data.
    pub(crate) fn refusal(&self, plan: &Plan, job: &Job, why: WhyUnverified) -> Finding {
        let member = job.live.as_ref().and_then(|old| old.name.as_ref()).unwrap_or(&job.member);
        let host = &job.place().host;
        let refusal = Code::CannotKeepUnverifiedData
            .refusal(format!("`{host}`: the unverified data of {member} cannot be kept"))
            .detail(format!("{member} {why}, so it may have writes that the cluster lacks"));
        let move_away = |data: &str, then: &str| {
            HintTask::Repeat.say(format!(
                "or stop and disable etcd there, move {data} and any separate WAL to another disk, \
                 {then}and run the same command again"
            ))
        };

        let mut refusal = match self {
            Self::NoProgram => {
                let refusal = refusal
                    .detail("`driver.exec` has no `putAside` program to rename the data")
                    .help(HintTask::AddPutAside.say(
                        "add a `putAside` program that renames the data directory to \
                         `ETCDPLAN_ASIDE_DIR`",
                    ));
                // Only the `check` program can show that the data is gone.
                let has_check = plan.topology.driver.has_check();
                let then = if has_check { "" } else { "then set `policy.wipeRemoved: true`, " };
                refusal.help(move_away("the `member` directory", then))
            }
            Self::NoRoom { data_dir, free_kib, needed_kib } => refusal
                .detail(format!(
                    "{} MiB are free beside that data, and the new member needs {}",
                    free_kib / 1024,
                    needed_kib / 1024
                ))
                .help(Hint::free_disk_space())
                .help(move_away(&format!("`{data_dir}/member`"), "")),
        };

        if why == WhyUnverified::NotCompared {
            refusal = refusal.help("or omit `--no-verify`, so that the data is verified first");
        }
        if job.op().deletes_data() && why != WhyUnverified::NoMatchingHash {
            refusal = refusal.help("or, to delete the data, set `policy.wipeRemoved: true`");
        }
        refusal
    }
}

/// Returns why a member's data is renamed although the plan wipes it, or `None` if it is deleted.
pub(crate) fn reason_to_keep_data(
    prepared: &CompletedPreparations,
    plan: &Plan,
    member: MemberId,
) -> Option<WhyUnverified> {
    if !plan.member(member)?.health.may_run() {
        return renames_unseen_data_of(plan, member).then_some(WhyUnverified::IsDown);
    }
    if prepared.skips_hashes {
        return (!plan.topology.policy.wipe_removed).then_some(WhyUnverified::NotCompared);
    }
    (!prepared.hashed.contains(&member)).then_some(WhyUnverified::NoMatchingHash)
}

/// Whether the plan wipes this member while it is down, so that its data is renamed instead.
pub(crate) fn renames_unseen_data_of(plan: &Plan, member: MemberId) -> bool {
    !plan.topology.policy.wipe_removed && unseen_wipes(plan).any(|wiped| wiped.id == member)
}

/// Whether a program would delete the data in this `wipe` job, and none can rename it. If the operator runs the
/// step, the script renames the data.
pub(crate) fn lacks_put_aside(plan: &Plan, wipe: &Job) -> bool {
    let driver = &plan.topology.driver;
    !plan.topology.policy.wipe_removed
        && !driver.is_by_hand(&wipe.op)
        && driver.is_by_hand(&put_aside_instead_of(plan, wipe))
}

/// Returns the task that renames the data which a job would wipe.
pub(crate) fn put_aside_instead_of(plan: &Plan, wipe: &Job) -> Op {
    Op::PutAside { at: wipe.place().clone(), cluster: plan.base.cluster_id }
}

/// Warns of the data that `policy.wipeRemoved` deletes although its member is down.
pub(crate) fn warnings_of_wipes(plan: &Plan) -> impl Iterator<Item = Finding> {
    unseen_wipes(plan).filter(|_| plan.topology.policy.wipe_removed).map(|member| {
        let message =
            format!("{member} does not answer, so its data is deleted without a comparison");
        Code::DeletesUncomparedData.warning(message).detail("`policy.wipeRemoved` asks for that")
    })
}

/// Returns the members that the plan wipes while they are down, so that their data cannot be compared.
fn unseen_wipes(plan: &Plan) -> impl Iterator<Item = &LiveMember> {
    let wipes = plan.steps.iter().filter(|step| step.op().deletes_data());
    let members = wipes.filter_map(|step| plan.member(step.member_id?));
    let was_compared = |id| plan.clean_up_of(id).is_some_and(|it| it.is_verified);
    // A member without a name has never served.
    members.filter(move |it| it.name.is_some() && !it.health.may_run() && !was_compared(it.id))
}

/// Returns the `wipe` jobs that are known to rename their data, because their members are down.
pub fn wipes_of_unseen_data(plan: &Plan) -> Vec<Job> {
    let wipes = plan.steps.iter().filter(|step| {
        step.op().deletes_data()
            && step.member_id.is_some_and(|id| renames_unseen_data_of(plan, id))
    });
    wipes.filter_map(|step| Job::for_step(plan, step, &plan.base)).collect()
}

/// Refuses each wipe of unseen data that no program can rename. With a `check` program, the check of the hosts
/// decides instead, because the data may be gone.
pub(crate) fn refusals_of_wipes(plan: &Plan) -> Vec<Finding> {
    let mut wipes = wipes_of_unseen_data(plan);
    wipes.retain(|wipe| lacks_put_aside(plan, wipe) && !plan.topology.driver.has_check());
    let refusal = |wipe| ObstacleToKeeping::NoProgram.refusal(plan, wipe, WhyUnverified::IsDown);
    wipes.iter().map(refusal).collect()
}

/// Whether only the check of the hosts can tell if unseen data can be kept. The `ssh` driver reads that with the
/// other facts of a host.
pub(crate) fn needs_check_to_keep_data(plan: &Plan) -> bool {
    let is_local = plan.topology.driver.capabilities().runs_locally;
    wipes_of_unseen_data(plan).iter().any(|wipe| is_local || lacks_put_aside(plan, wipe))
}

/// The facts of the host on which a `wipe` only renames the data, because the member moves to another directory.
pub(crate) fn relocated_by<'p>(plan: &'p Plan, step: &Step) -> Option<&'p HostFacts> {
    if !step.op().deletes_data() {
        return None;
    }

    let site = plan.sites()?.of_member(step.member_id?)?;
    site.facts().ok().filter(|facts| facts.keeps_old_data())
}

/// Returns what prevents a `wipe` job from renaming its data instead, by what a driver has read without a probe.
pub(super) fn obstacle_to_keeping(
    plan: &Plan,
    wipe: &Job,
    data: &OldData,
) -> Option<ObstacleToKeeping> {
    if data.is_gone {
        return None;
    }
    if lacks_put_aside(plan, wipe) {
        return Some(ObstacleToKeeping::NoProgram);
    }

    let (data_dir, free_kib) = data.free_space.clone()?;
    let has_successor = Job::all(plan).iter().any(|job| job.starts() && job.is_new());
    // A peer uses the space of its database and of its WAL.
    let largest = plan.base.voters().filter_map(|voter| Some(voter.db_size?.0)).max();
    let needed_kib = room_for_new_member(largest.unwrap_or_default() / 1024 + WAL_KIB, false);
    let obstacle = ObstacleToKeeping::NoRoom { data_dir, free_kib, needed_kib };
    (has_successor && free_kib < needed_kib).then_some(obstacle)
}

/// Refuses each wipe of unseen data that cannot be renamed, by what a driver has read without a probe.
pub(super) fn refusals(plan: &Plan, old_data: &[(Job, OldData)]) -> Vec<Finding> {
    let refusal = |(wipe, data): &(Job, OldData)| {
        wipe.live.as_ref().filter(|old| renames_unseen_data_of(plan, old.id))?;
        Some(obstacle_to_keeping(plan, wipe, data)?.refusal(plan, wipe, WhyUnverified::IsDown))
    };
    old_data.iter().filter_map(refusal).collect()
}

/// Returns the owner of the data that a job would clear, if that data is only renamed, because its member moves to
/// another directory.
pub(super) fn relocated_owner(job: &Job, sites: &MemberSites) -> Option<WalOwner> {
    let is_kept = job.facts(sites)?.keeps_old_data();
    let owner = WalOwner { member: job.live.as_ref()?.id, cluster: job.cluster? };
    (job.op().clears_data() && is_kept && !job.replaces_cluster()).then_some(owner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::topology::Topology;
    use crate::shared::notation::Notation as _;
    use crate::shared::planning::{PlanOptions, build};

    fn replacement_of_m3(live: &str, topology: &Topology) -> Plan {
        let mut options = PlanOptions::default();
        options.requests.replace.insert("m3".into());
        build(topology, &live.notation(), &options)
    }

    #[test]
    fn skipping_the_comparison_is_no_request_to_delete() {
        let mut topology: Topology = "m1 m2 m3".notation();
        for (wipes, why) in [(false, Some(WhyUnverified::NotCompared)), (true, None)] {
            topology.policy.wipe_removed = wipes;
            let plan = replacement_of_m3("voters=(m1* m2 m3)", &topology);
            let without_hashes = CompletedPreparations::new(true);
            assert_eq!(reason_to_keep_data(&without_hashes, &plan, MemberId(3)), why);
        }
    }

    #[test]
    fn a_wipe_program_needs_a_put_aside_program_for_a_dead_member() {
        let mut topology: Topology = "m1 m2 m3".notation();
        for (programs, is_refused) in
            [("wipe: [x]", true), ("wipe: [x], putAside: [x]", false), ("stop: [x]", false)]
        {
            let driver = format!("{{ kind: exec, exec: {{ {programs} }} }}");
            topology.driver = serde_yaml::from_str(&driver).unwrap();
            let findings = replacement_of_m3("voters=(m1* m2 m3!)", &topology).findings;
            let refusal = findings.iter().find(|it| it.is(Code::CannotKeepUnverifiedData));
            let says_how = refusal.map(|it| it.to_string().contains("move the `member` directory"));
            assert_eq!(says_how, is_refused.then_some(true), "{programs}: {findings:?}");
        }
    }
}
