//! What a run knows about its cluster: what etcd shows, plus completed actions that etcd does not show.
//!
//! Only the machines show whether a process will stay stopped and where its data is, so the driver or
//! operator verifies and reports those actions. A restarted run repeats them, which is safe.

use std::mem;

use crate::action::{Action, HostTask, Kind, Upkeep};
use crate::diff::ChangeKind::{Readdress, Rename, Upgrade};
use crate::finding::{Finding, code};
use crate::member::{Health, Name};
use crate::model::ClusterModel;
use crate::observation::{LiveMember, Observation};
use crate::plan::Plan;
use crate::quorum::Standing;

/// What a run knows of its cluster.
#[derive(Clone, Debug)]
pub struct Known<'p> {
    /// The plan that is performed.
    pub plan: &'p Plan,
    /// What etcd showed when it last answered.
    pub seen: Observation,
    /// What this run has done on machines, and its backup.
    pub done: Vec<Action>,
}

impl Known<'_> {
    /// Records a look. Getting no answer is expected if the plan has left too few voters running.
    pub fn take(
        &mut self,
        look: Result<Observation, Vec<Finding>>,
    ) -> Result<ClusterModel, Vec<Finding>> {
        let silence = look.map(|seen| self.seen = seen).err();
        if silence.is_some() {
            self.seen.leader = None;
            for member in self.seen.members.iter_mut().filter(|member| member.health.may_run()) {
                (member.health, member.endpoint, member.connected) = (Health::Unknown, None, false);
            }
        }
        let done = mem::take(&mut self.done).into_iter();
        self.done = done.filter(|act| !act.kind.moves_data() || self.still_holds(act)).collect();
        self.check_starts()?;
        let cluster = self.cluster();
        let running = cluster.voters().filter(|(_, voter)| voter.health.may_run()).count();
        let could_answer = Standing { healthy: running, ..cluster.standing() }.has_quorum();
        match silence {
            // Members that reject our connection may still have a quorum.
            Some(why) if could_answer || why.iter().any(|it| it.code != code::NO_ANSWER) => {
                Err(why)
            }
            _ => Ok(cluster),
        }
    }

    /// Refuses a plan that predates the last apply and would undo it, unless all its steps are done. Steps
    /// that etcd does not show are assumed to have been done by that apply, but restarts only if it had this plan.
    pub fn check_age(&mut self, cluster: ClusterModel) -> Result<ClusterModel, Finding> {
        let plan = self.plan;
        let last = self.seen.apply_since(&plan.base, &plan.plan_id);
        let Some(stale) = last else { return Ok(cluster) };
        let was_applied = self.seen.last_apply.iter().any(|it| it.plan_id.as_str() == plan.plan_id);
        let is_assumed =
            |act: &&Action| if act.kind.restarts() { was_applied } else { !self.shows(act) };
        let hidden = plan.steps.iter().map(|step| &step.action).filter(is_assumed);
        self.done = hidden.cloned().collect();
        let cluster = self.cluster();
        let is_done = plan.position(&cluster) == Some(plan.steps.len());
        if is_done { Ok(cluster) } else { Err(stale) }
    }

    /// Whether etcd would show that this action is done. If not, the driver or operator must confirm it.
    pub fn shows(&self, act: &Action) -> bool {
        let member = self.member(act);
        // A new process has a new start time, but a busy member may not report it on every look.
        let before = member.and_then(|live| self.plan.base.member(live.id));
        let is_dated = before.is_some_and(|before| before.started_at.is_some());
        match act.kind {
            Kind::Member(_) | Kind::Host(HostTask::Start { .. }) => true,
            Kind::Host(HostTask::Stop { .. }) => member.is_some(),
            Kind::Host(HostTask::Restart { .. }) => is_dated,
            Kind::Host(
                HostTask::MoveData { .. }
                | HostTask::Wipe { .. }
                | HostTask::PutAside { .. }
                | HostTask::Restore { .. },
            )
            | Kind::Upkeep(Upkeep::Backup { .. }) => false,
        }
    }

    /// A dead member that is to start with new settings may come back with its old ones. Starting it would
    /// then do nothing.
    fn check_starts(&self) -> Result<(), Finding> {
        for change in &self.plan.changes {
            let live = change.member_id.and_then(|id| self.seen.member(id));
            let (Some(live), Some(entry)) = (live, self.plan.wanted(change)) else { continue };
            let is_start = |act: &Action| act.kind.starts() && !act.kind.restarts();
            let gets_settings = matches!(change.kind, Readdress | Rename | Upgrade)
                && self.steps_of(&change.member).any(is_start);
            let versions = live.version.zip(self.plan.topology.cluster.version);
            let has_them = live.name.as_ref() == Some(&entry.name)
                && live.client_urls == entry.client_urls
                && versions.is_none_or(|(runs, wanted)| runs == wanted);
            if gets_settings && live.health == Health::Healthy && !has_them {
                let message = format!("{live} runs again, but not as the file says");
                return Err(Finding::refusal(code::STALE_PLAN, message)
                    .detail("its name, its client URLs or its etcd version differ")
                    .help("plan again"));
            }
        }
        Ok(())
    }

    fn steps_of(&self, member: &Name) -> impl Iterator<Item = &Action> {
        self.plan.steps.iter().map(|step| &step.action).filter(move |act| act.member == *member)
    }

    /// The cluster as etcd shows it, with what was done to its machines.
    fn cluster(&self) -> ClusterModel {
        let mut cluster = self.plan.observed(&self.seen);
        for live in &self.seen.members {
            let name = self.plan.name(live);
            let was = |is: fn(&Kind) -> bool| {
                self.done.iter().any(|it| it.member == name && is(&it.kind))
            };
            let before = self.plan.base.member(live.id);
            if let Some(member) = cluster.members.get_mut(&name) {
                // A member given up during recovery stays lost, unless there is a sign that it is running.
                let lost = before.filter(|it| {
                    self.plan.is_recovery() && !it.health.may_run() && !live.connected
                });
                if let (Health::Unknown | Health::Dead, Some(lost)) = (member.health, lost) {
                    member.health = lost.health;
                }
                member.data_moved = was(Kind::moves_data) || self.has_moved(live);
                // A member that crashed has a new process too, with its old settings.
                member.settled |= self.steps_of(&name).any(|act| act.kind.restarts());
                // A restart is not visible if it happened within a second, or if there are no metrics.
                let started_at = before.and_then(|before| before.started_at);
                let is_same = live.started_at.is_some() && live.started_at == started_at;
                member.settled &= is_same || !was(Kind::starts);
                // Since 3.5, a new process does not answer without a leader. A wiped member cannot start.
                let may_wait = !matches!(member.health, Health::Healthy | Health::Wiped);
                if may_wait && self.seen.leader.is_none() && was(Kind::starts) {
                    member.health = Health::Leaderless;
                }
            }
        }
        // Until more is known, assume that a removed member may still run and still has its data.
        if let Some(stage) = self.plan.stages.iter().find(|stage| stage.same_members(&cluster)) {
            cluster.leftover.clone_from(&stage.leftover);
            cluster.uncleared.clone_from(&stage.uncleared);
            cluster.has_backup = stage.has_backup;
        }
        let hidden = self.done.iter().filter(|act| !act.kind.starts() && self.still_holds(act));
        hidden.fold(cluster, |cluster, act| cluster.after(act).unwrap_or(cluster))
    }

    /// A process that answers is not stopped (the operator may not have run the script yet), and a copy of
    /// its data is stale. Once the cluster has a leader, its id shows whether recovery steps are done.
    fn still_holds(&self, act: &Action) -> bool {
        let answering = self.member(act).filter(|live| live.endpoint.is_some());
        match act.kind {
            Kind::Host(HostTask::Stop { .. }) => answering.is_none(),
            Kind::Host(HostTask::MoveData { .. }) => answering.is_none_or(|it| self.has_moved(it)),
            Kind::Host(HostTask::PutAside { .. } | HostTask::Restore { .. }) => {
                let is_clean_up = !self.plan.is_recovery();
                is_clean_up || self.seen.leader.is_none()
            }
            Kind::Host(
                HostTask::Start { .. } | HostTask::Restart { .. } | HostTask::Wipe { .. },
            )
            | Kind::Upkeep(Upkeep::Backup { .. })
            | Kind::Member(_) => true,
        }
    }

    /// Whether a member's data must be at its new location: its process has published its URLs from there, or
    /// it has the peer URLs that the plan sets only after the move.
    fn has_moved(&self, live: &LiveMember) -> bool {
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

    fn member(&self, act: &Action) -> Option<&LiveMember> {
        self.seen.members.iter().find(|live| self.plan.name(live) == act.member)
    }
}
