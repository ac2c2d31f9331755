//! A plan is stale once it has finished, or if another apply has changed the cluster since: it could undo that apply.

use crate::base::finding::{Code, Finding};
use crate::base::help::HintTask;
use crate::model::cluster::model::ClusterModel;
use crate::model::cluster::observation::{LastApply, Observation};
use crate::model::cluster::op::Op;
use crate::plan::Step;
use crate::plan::purpose::PlanPurpose;
use crate::planner::progress::Progress;
use crate::planner::progress::done::restarts::RestartTracker;
use crate::planner::progress::stale::disks::{
    after_recovery, after_replaced_recovery, has_recovered,
};

impl Progress<'_> {
    /// Refuses a plan that has finished, or is older than the last apply, unless all its steps are done.
    ///
    /// For such a plan, steps whose effect etcd cannot report are assumed done. Restarts, reboots, compactions and
    /// defragmentations are assumed done only if the last apply ran this same plan.
    pub fn check_age(&mut self, cluster: ClusterModel) -> Result<ClusterModel, Finding> {
        let plan = self.plan;
        let last = self.last_observation.last_apply.as_ref();
        let own = last.filter(|last| last.plan_id.as_str() == plan.plan_id);
        let finished = match (&self.finished_at, own.filter(|own| own.finished)) {
            (Some(time), _) => Some(finished(&format!("its journal ends at {time}"))),
            (None, Some(own)) => Some(finished(&format!("{} applied it", own.by.as_str()))),
            (None, None) => None,
        };
        let Some(stale) =
            apply_since(&self.last_observation, &plan.base, &plan.plan_id).or(finished)
        else {
            return Ok(cluster);
        };

        let was_applied = own.is_some() || (last.is_none() && self.finished_at.is_some());
        let is_assumed = |step: &&Step| {
            // A destroyed cluster keeps no record. A member that answers again does not count as stopped anyway.
            if plan.purpose() == PlanPurpose::Destroy {
                return self.finished_at.is_some();
            }
            let leaves_no_trace = matches!(
                step.op(),
                Op::Restart { .. } | Op::Reboot { .. } | Op::Compact { .. } | Op::Defragment { .. }
            );
            if leaves_no_trace { was_applied } else { !self.shows(&step.action) }
        };
        self.done = plan.steps.iter().filter(is_assumed).map(|step| step.action.clone()).collect();

        // The restarts that this run has requested say nothing about the processes that the other apply has left
        // running.
        let mut restarts = RestartTracker::default();
        // A member whose restart this plan has skipped still runs its old process.
        for id in plan.skippable_steps().filter_map(|step| step.member_id).filter(|_| was_applied) {
            restarts.skip(id);
        }
        let cluster = Self { restarts, ..self.clone() }.cluster();
        // The model shows neither a defragmentation nor TLS files.
        let is_left = !was_applied
            && (plan.has_step(|op| matches!(op, Op::Defragment { .. }))
                || (plan.steps.is_empty() && !plan.tls_writes().is_empty()));
        let is_done = plan.position(&cluster) == Some(plan.steps.len()) && !is_left;
        if is_done {
            return Ok(cluster);
        }

        let has_finished_recovery =
            self.finished_at.is_some() && plan.has_step(Op::replaces_cluster);
        Err(if has_recovered(plan, &cluster) {
            after_recovery(plan, stale)
        } else if has_finished_recovery {
            after_replaced_recovery(stale)
        } else {
            stale
        })
    }
}

fn finished(evidence: &str) -> Finding {
    Code::StalePlan
        .refusal("this plan has finished, and the cluster has changed since")
        .detail(evidence)
        .help(HintTask::Repeat.say("plan again"))
}

/// Returns a refusal if another apply has changed the cluster since the `planned` observation.
pub(crate) fn apply_since(
    live: &Observation,
    planned: &Observation,
    plan_id: &str,
) -> Option<Finding> {
    let is_continued = |last: &&LastApply| !last.finished && last.plan_id.as_str() == plan_id;
    let last = live.last_apply.as_ref().filter(|last| !is_continued(last))?;
    // The record of a restored cluster has an index of the old one, which the new log passes sooner or later.
    if planned.last_apply.as_ref() == Some(last) {
        return None;
    }
    // A restore resets the raft index.
    if live.raft_index < Some(last.raft_index) {
        return None;
    }

    // A cluster without a leader may have reported too low an index.
    let index = planned.leader.and(planned.raft_index);
    let index = index.or(planned.last_apply.as_ref().map(|known| known.raft_index))?;
    (index < last.raft_index).then(|| {
        Code::StalePlan
            .refusal("the cluster has been changed since this plan was made")
            .detail(format!("{} applied plan {}", last.by.as_str(), last.plan_id.as_str()))
            .help(HintTask::Repeat.say("plan again"))
    })
}
