//! Checks that a new member fits beside the unverified data of the member that it replaces.

use crate::base::finding::Finding;
use crate::model::cluster::op::Op;
use crate::model::evidence::hosts::{HostFacts, MemberSites};
use crate::plan::Plan;
use crate::plan::job::Job;
use crate::plan::purpose::PlanPurpose;
use crate::planner::host_readiness::delete_or_rename_data::{
    ObstacleToKeeping, WhyUnverified, renames_unseen_data_of,
};
use crate::planner::host_readiness::preflight::{PreflightChecker, moves};
use crate::planner::host_readiness::start_obstacles::shortages_for_new_member;

/// Returns the lack of room that results if a `wipe` job renames the data instead.
pub(crate) fn lack_of_room(
    plan: &Plan,
    hosts: &MemberSites,
    wipe: &Job,
) -> Option<ObstacleToKeeping> {
    let checker = PreflightChecker { plan, hosts, jobs: moves::jobs(plan) };
    checker.jobs.iter().find_map(|start| checker.lack_of_room(wipe, start))
}

impl PreflightChecker<'_> {
    /// Refuses a start that has no room only because an earlier step keeps the old data.
    pub(super) fn of_kept_data(&self, start: &Job) -> Option<Finding> {
        // A recovery never deletes data, and has its own advice.
        if self.plan.purpose() != PlanPurpose::Change {
            return None;
        }

        self.jobs.iter().find_map(|job| {
            let old = job.live.as_ref()?;
            let is_kept = match job.op() {
                Op::Wipe { .. } => renames_unseen_data_of(self.plan, old.id),
                op => matches!(op, Op::PutAside { .. }),
            };
            let obstacle = is_kept.then(|| self.lack_of_room(job, start))??;
            let why = if old.health.may_run() {
                WhyUnverified::NoMatchingHash
            } else {
                WhyUnverified::IsDown
            };
            Some(obstacle.refusal(self.plan, job, why))
        })
    }

    /// Returns what `start` lacks if the job `clears` keeps the data. Returns `None` if deleting that data would not
    /// make enough room either: the start has its own refusal for that.
    fn lack_of_room(&self, clears: &Job, start: &Job) -> Option<ObstacleToKeeping> {
        if !start.starts() || !start.is_new() || start.step < clears.step {
            return None;
        }

        let (old, new) = (self.facts(clears).ok()?, self.facts(start).ok()?);
        let (peers, at) = (self.readiness_of_peers(), clears.place());
        let shortage = |facts: HostFacts| shortages_for_new_member(&facts, &peers).pop();
        if shortage(new.after(&Op::Wipe { at: at.clone() }, old)).is_some() {
            return None;
        }

        let cluster = self.plan.base.cluster_id;
        let shortage = shortage(new.after(&Op::PutAside { at: at.clone(), cluster }, old))?;
        Some(ObstacleToKeeping::NoRoom {
            data_dir: old.data.path.clone(),
            free_kib: shortage.free_kib,
            needed_kib: shortage.needed_kib,
        })
    }
}

#[cfg(test)]
mod tests {
    use crate::model::evidence::hosts::DataState;
    use crate::planner::host_readiness::tests::fixture::Bed;

    /// The peers use 100,000 KiB each, and so does the old data of the dead m3.
    fn dead_member_with(free_kib: u64) -> Bed {
        let mut bed = Bed::replacement_in_place();
        bed.kill(3);
        bed.live.members[2].endpoint = None;
        bed.host(3).readiness.free_kib = Some(free_kib);
        bed
    }

    #[test]
    fn unverified_data_is_not_deleted_for_room() {
        assert_eq!(dead_member_with(200_000).findings(), "");
        let mut bed = dead_member_with(199_999);
        assert_eq!(bed.codes(), "E0373");
        bed.assert_finds("move `/data/m3/member`");

        bed.topology.policy.wipe_removed = true;
        assert_eq!(bed.findings(), "");
    }

    #[test]
    fn verified_data_makes_room() {
        let mut bed = Bed::replacement_in_place();
        bed.host(3).readiness.free_kib = Some(100_000);
        assert_eq!(bed.findings(), "");
    }

    #[test]
    fn a_disk_that_is_too_small_anyway_is_no_reason_to_delete_data() {
        let mut bed = dead_member_with(99_999);
        assert_eq!(bed.codes(), "E0512");

        let host = bed.host(3);
        (host.data.state, host.data.owner, host.readiness.used_kib) = (DataState::Empty, None, 0);
        host.readiness.free_kib = Some(199_999);
        assert_eq!(bed.codes(), "E0512");
    }
}
