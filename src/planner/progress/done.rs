//! Whether a step is done.
//!
//! A step is done when its action would change nothing in the model of the cluster, and
//! [`Plan::position`](crate::plan::Plan::position) finds the first one that is not. So the answer is only as
//! good as that model, which is built here from all the evidence that a run has:
//!
//! | step | evidence |
//! |---|---|
//! | a membership call | the member list |
//! | `start` | the member is healthy, in a new [`ProcessOrigin`] |
//! | `restart` | the member is healthy, in a [`ProcessOrigin`] that this plan started: `done/restarts.rs` |
//! | `restart`, before this run | the intent and the member's process: `model/record/earlier_restarts.rs` |
//! | `restart`, for unrecorded settings | or the process already has them: `apply/session/skipped_restarts.rs` |
//! | a reboot | the member is healthy, and the run has seen a new boot: `apply/session/reboot.rs` |
//! | `disarm` | the alarm is gone |
//! | `enableDowngrade` | every member reports the older storage version |
//! | `cancelDowngrade` | no member reports a downgrade |
//! | `compact`, `defragment` | the size of the database: `done/upkeep.rs` |
//! | any other | a driver or person has reported it, and nothing in the cluster contradicts that |

pub(crate) mod compare_processes;
pub(crate) mod restarts;
mod upkeep;

use crate::model::cluster::action::Action;
use crate::model::cluster::member::{Health, Name};
use crate::model::cluster::model::{ClusterModel, Member};
use crate::model::cluster::observation::{Disturbance, LiveMember};
use crate::model::cluster::op::{Op, StepChannel};
use crate::plan::assumed_health;
use crate::plan::purpose::PlanPurpose;
use crate::planner::progress::Progress;
use crate::planner::progress::interrupted_move::has_moved;

/// Who started the process that a member runs in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ProcessOrigin {
    /// The process is the one that ran when the plan was made, or it still shows that process's settings.
    AsBefore,
    /// A step of this plan started the process or rebooted its host, so it has the settings that the plan intends.
    StartedByThisPlan,
    /// The process had the settings that the plan intends, so its restart was skipped.
    Adopted,
    /// A service manager started the process after a crash, or a run did and left no evidence. Its settings are
    /// unknown.
    StartedOtherwise,
}

impl Progress<'_> {
    /// Whether etcd would show that this action is done. If not, the driver or operator must confirm it.
    pub fn shows(&self, action: &Action) -> bool {
        let member = self.member(action);
        // A new process has a new start time, but a busy member may not report it in every observation.
        let before = member.and_then(|live| self.plan.base.member(live.id));
        let is_dated = before.is_some_and(|before| before.started_at.is_some());

        match action.op() {
            Op::AddLearner { .. }
            | Op::Promote
            | Op::MoveLeader { .. }
            | Op::UpdatePeerUrls { .. }
            | Op::Remove
            | Op::Start { .. }
            | Op::Disarm { .. }
            | Op::EnableDowngrade { .. }
            | Op::CancelDowngrade => true,
            // A member that does not answer may still come back, and `--destroy` must ensure that it stays down.
            Op::Stop { .. } if self.plan.purpose() == PlanPurpose::Destroy => {
                member.is_some_and(|live| live.endpoint.is_some())
            }
            Op::Stop { .. } => member.is_some(),
            Op::Restart { .. } | Op::Reboot { .. } => is_dated,
            Op::MoveData { .. }
            | Op::Wipe { .. }
            | Op::PutAside { .. }
            | Op::Restore { .. }
            | Op::ForceNewCluster { .. }
            | Op::Backup { .. }
            | Op::Compact { .. }
            | Op::Defragment { .. } => false,
        }
    }

    /// Builds the current model of the cluster from the last observation and the work completed on the hosts.
    pub(crate) fn cluster(&self) -> ClusterModel {
        let mut cluster = self.plan.observed(&self.last_observation);
        for live in &self.last_observation.members {
            let name = self.plan.name(live);
            let Some(member) = cluster.members.get_mut(&name) else { continue };
            member.health = assumed_health::still_lost(self.plan, live, member.health);
            if self.last_observation.leader.is_none() && self.has_done(&name, Op::starts) {
                member.health = assumed_health::started_without_leader(member.health);
            }
            member.data_moved = self.has_done(&name, Op::moves_data) || has_moved(self.plan, live);
            member.has_old_process = match self.process(live, member) {
                ProcessOrigin::AsBefore => true,
                ProcessOrigin::StartedByThisPlan | ProcessOrigin::Adopted => false,
                // Any new process completes a start. A restart exists to apply settings, so it is repeated.
                ProcessOrigin::StartedOtherwise => {
                    self.plan.steps_of(&name).any(|step| step.op().restarts())
                }
            };
        }

        // Until more is known, assume that a removed member may still run and still has its data.
        if let Some(stage) = self.plan.stages.iter().find(|stage| stage.same_members(&cluster)) {
            cluster.leftover.clone_from(&stage.leftover);
            cluster.uncleared.clone_from(&stage.uncleared);
            cluster.has_backup = stage.has_backup;
        }

        let hidden =
            self.done.iter().filter(|action| !action.op().starts() && self.still_holds(action));
        hidden.fold(cluster, |cluster, action| cluster.after(action).unwrap_or(cluster))
    }

    /// Determines who started a member's current process. `observed` is the member according to etcd alone.
    fn process(&self, live: &LiveMember, observed: &Member) -> ProcessOrigin {
        // A restart is not visible if it happened within a second, or if there are no metrics.
        let planned_with = self.plan.base.member(live.id).and_then(|before| before.started_at);
        let is_same = live.started_at.is_some() && live.started_at == planned_with;
        let was_started = self.has_done(&self.plan.name(live), Op::starts);
        let is_new = !is_same && !self.restarts.may_be_pending(live, self.plan, &self.done);
        // A reboot counts as done only once it was seen, and the host may have booted before this plan was made.
        let was_rebooted =
            self.has_done(&self.plan.name(live), |op| matches!(op, Op::Reboot { .. }));

        if (was_started && is_new) || was_rebooted {
            ProcessOrigin::StartedByThisPlan
        } else if self.restarts.is_skipped(live.id) {
            ProcessOrigin::Adopted
        } else if observed.has_old_process {
            ProcessOrigin::AsBefore
        } else {
            ProcessOrigin::StartedOtherwise
        }
    }

    pub(super) fn has_done(&self, member: &Name, is_meant: fn(&Op) -> bool) -> bool {
        self.done.iter().any(|action| action.member == *member && is_meant(action.op()))
    }

    /// Whether an action that was reported as done can still be assumed to be in effect.
    ///
    /// A process that answers is not stopped (the operator may not have run the script yet), and a copy of its data is
    /// stale. Once the cluster has a leader, its id shows whether recovery steps are done.
    pub(crate) fn still_holds(&self, action: &Action) -> bool {
        let answering = self.member(action).filter(|live| live.endpoint.is_some());
        match action.op() {
            Op::Stop { .. } => answering.is_none(),
            Op::MoveData { .. } => answering.is_none_or(|live| has_moved(self.plan, live)),
            Op::PutAside { .. } | Op::Restore { .. } | Op::ForceNewCluster { .. } => {
                let is_clean_up = !self.plan.is_recovery();
                is_clean_up || self.last_observation.leader.is_none()
            }
            Op::Start { .. }
            | Op::Restart { .. }
            | Op::Reboot { .. }
            | Op::Wipe { .. }
            | Op::AddLearner { .. }
            | Op::Promote
            | Op::MoveLeader { .. }
            | Op::UpdatePeerUrls { .. }
            | Op::Remove
            | Op::Backup { .. }
            | Op::Compact { .. }
            | Op::Defragment { .. } => true,
            // An alarm can be raised again, and etcd's answers about a downgrade prove nothing.
            Op::Disarm { .. } | Op::EnableDowngrade { .. } | Op::CancelDowngrade => false,
        }
    }

    pub(crate) fn member(&self, action: &Action) -> Option<&LiveMember> {
        self.last_observation.members.iter().find(|live| self.plan.name(live) == action.member)
    }
}

/// Whether the action is already in progress, so that the run only has to wait. For example, a process that is starting
/// is not started again.
pub(crate) fn is_under_way(action: &Action, cluster: &ClusterModel) -> bool {
    // A second request fails once the version has dropped, while the members still convert their data.
    if matches!(action.op(), Op::EnableDowngrade { .. }) {
        return cluster.disturbances.contains(&Disturbance::Downgrade);
    }

    let mut cluster = cluster.clone();
    let Some(member) = cluster.members.get_mut(&action.member) else { return false };
    let starts = matches!(member.health, Health::Behind | Health::Leaderless | Health::Isolated);
    member.health = Health::Healthy;
    starts && action.op().channel() != StepChannel::Maintenance && cluster.satisfies(action)
}
