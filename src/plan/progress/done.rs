//! Whether a step is done.
//!
//! A step is done when its action would change nothing in the model of the cluster, and
//! [`Plan::position`](crate::plan::Plan::position) finds the first one that is not. So the answer is only as
//! good as that model, which is built here from all the evidence that a run has:
//!
//! | step | evidence |
//! |---|---|
//! | a membership call | the member list |
//! | `start` | the member is healthy, in a new [`Process`] |
//! | `restart` | the member is healthy, in a [`Process`] that this plan started |
//! | `disarm` | the alarm is gone |
//! | `compact`, `defragment` | see `upkeep.rs` |
//! | any other | a driver or person has reported it, and nothing in the cluster contradicts that |

use crate::cluster::action::Action;
use crate::cluster::member::{Health, Name};
use crate::cluster::model::{ClusterModel, Member};
use crate::cluster::observation::LiveMember;
use crate::cluster::op::{Channel, Op};
use crate::plan::progress::Known;
use crate::plan::progress::restarts::Restarts;

/// Who started the process that a member runs in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Process {
    /// It is the one that the plan was made with, or it shows the settings of that one.
    AsBefore,
    /// A step of this plan, so it has the settings of the file.
    StartedByThisPlan,
    /// A service manager after a crash, or a run that left no evidence. Its settings are unknown.
    StartedOtherwise,
}

impl Known<'_> {
    /// Whether etcd would show that this action is done. If not, the driver or operator must confirm it.
    pub fn shows(&self, act: &Action) -> bool {
        let member = self.member(act);
        // A new process has a new start time, but a busy member may not report it on every look.
        let before = member.and_then(|live| self.plan.base.member(live.id));
        let is_dated = before.is_some_and(|before| before.started_at.is_some());
        match act.op() {
            Op::AddLearner { .. }
            | Op::Promote
            | Op::MoveLeader { .. }
            | Op::UpdatePeerUrls { .. }
            | Op::Remove
            | Op::Start { .. }
            | Op::Disarm { .. } => true,
            Op::Stop { .. } => member.is_some(),
            Op::Restart { .. } => is_dated,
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

    /// The cluster as etcd shows it, with what was done to its machines.
    pub(crate) fn cluster(&self, restarts: &Restarts) -> ClusterModel {
        let mut cluster = self.plan.observed(&self.seen);
        for live in &self.seen.members {
            let name = self.plan.name(live);
            let Some(member) = cluster.members.get_mut(&name) else { continue };
            member.health = self.health(live, member.health);
            member.data_moved = self.has_done(&name, |op| matches!(op, Op::MoveData { .. }))
                || self.has_moved(live);
            member.settled = match self.process(live, member, restarts) {
                Process::AsBefore => true,
                Process::StartedByThisPlan => false,
                // Any process does for a start. A restart is there for its settings, so it is repeated.
                Process::StartedOtherwise => self.steps_of(&name).any(|act| act.op().restarts()),
            };
        }
        // Until more is known, assume that a removed member may still run and still has its data.
        if let Some(stage) = self.plan.stages.iter().find(|stage| stage.same_members(&cluster)) {
            cluster.leftover.clone_from(&stage.leftover);
            cluster.uncleared.clone_from(&stage.uncleared);
            cluster.has_backup = stage.has_backup;
        }
        let hidden = self.done.iter().filter(|act| !act.op().starts() && self.still_holds(act));
        hidden.fold(cluster, |cluster, act| cluster.after(act).unwrap_or(cluster))
    }

    /// `observed` is the member as the look alone shows it.
    fn process(&self, live: &LiveMember, observed: &Member, restarts: &Restarts) -> Process {
        // A restart is not visible if it happened within a second, or if there are no metrics.
        let planned_with = self.plan.base.member(live.id).and_then(|before| before.started_at);
        let is_same = live.started_at.is_some() && live.started_at == planned_with;
        let was_started = self.has_done(&self.plan.name(live), |op| op.starts());
        if was_started && !is_same && !restarts.may_be_pending(live, self.plan, &self.done) {
            Process::StartedByThisPlan
        } else if observed.settled {
            Process::AsBefore
        } else {
            Process::StartedOtherwise
        }
    }

    /// The health of a member, where the run knows more than the look.
    fn health(&self, live: &LiveMember, observed: Health) -> Health {
        let mut health = observed;
        // A member given up during recovery stays lost, unless there is a sign that it is running.
        if self.plan.is_recovery()
            && matches!(observed, Health::Unknown | Health::Dead)
            && !live.connected
            && let Some(lost) = self.plan.base.member(live.id).filter(|it| !it.health.may_run())
        {
            health = lost.health;
        }
        // Since 3.5, a new process does not answer without a leader. A wiped member cannot start.
        let may_wait = !matches!(health, Health::Healthy | Health::Wiped);
        let was_started = self.has_done(&self.plan.name(live), |op| op.starts());
        if may_wait && was_started && self.seen.leader.is_none() {
            Health::Leaderless
        } else {
            health
        }
    }

    fn has_done(&self, member: &Name, is_meant: fn(Op<'_>) -> bool) -> bool {
        self.done.iter().any(|act| act.member == *member && is_meant(act.op()))
    }

    /// A process that answers is not stopped (the operator may not have run the script yet), and a copy of
    /// its data is stale. Once the cluster has a leader, its id shows whether recovery steps are done.
    pub(crate) fn still_holds(&self, act: &Action) -> bool {
        let answering = self.member(act).filter(|live| live.endpoint.is_some());
        match act.op() {
            Op::Stop { .. } => answering.is_none(),
            Op::MoveData { .. } => answering.is_none_or(|it| self.has_moved(it)),
            Op::PutAside { .. } | Op::Restore { .. } | Op::ForceNewCluster { .. } => {
                let is_clean_up = !self.plan.is_recovery();
                is_clean_up || self.seen.leader.is_none()
            }
            Op::Start { .. }
            | Op::Restart { .. }
            | Op::Wipe { .. }
            | Op::AddLearner { .. }
            | Op::Promote
            | Op::MoveLeader { .. }
            | Op::UpdatePeerUrls { .. }
            | Op::Remove
            | Op::Backup { .. }
            | Op::Compact { .. }
            | Op::Defragment { .. } => true,
            // An alarm can be raised again.
            Op::Disarm { .. } => false,
        }
    }

    /// Whether a member's data must be at its new location: its process has published its URLs from there, or
    /// it has the peer URLs that the plan sets only after the move.
    pub(crate) fn has_moved(&self, live: &LiveMember) -> bool {
        let name = self.plan.name(live);
        let has_stage = |moved: bool| {
            let mut members = self.plan.stages.iter().filter_map(|stage| stage.members.get(&name));
            members.any(|it| it.data_moved == moved && it.peer_urls == live.peer_urls)
        };
        let new = self.plan.topology.member(&name).map(|entry| &entry.client_urls);
        let old = self.plan.base.member(live.id).map(|before| &before.client_urls);
        // A process publishes its client URLs when it starts. If the plan changes them, they show its host.
        let is_at_new = new != old && new == Some(&live.client_urls);
        let is_at_old = new != old && !is_at_new && live.endpoint.is_some();
        has_stage(true) && !is_at_old && (is_at_new || !has_stage(false))
    }

    pub(crate) fn member(&self, act: &Action) -> Option<&LiveMember> {
        self.seen.members.iter().find(|live| self.plan.name(live) == act.member)
    }
}

/// Whether the action only needs its member to become healthy. A starting process is not started again.
pub(crate) fn is_under_way(action: &Action, cluster: &ClusterModel) -> bool {
    let mut cluster = cluster.clone();
    let Some(member) = cluster.members.get_mut(&action.member) else { return false };
    let starts = matches!(member.health, Health::Behind | Health::Leaderless | Health::Isolated);
    member.health = Health::Healthy;
    starts && action.op().channel() != Channel::Maintenance && cluster.satisfies(action)
}
