//! A cluster in memory: what real servers and machines do, as far as a run can notice.

mod refusals;

use std::collections::BTreeSet;

use etcdplan::internal::{Action, ClusterModel, Finding, Health, Name, Op, StepChannel};

/// Simulated servers, and the machines that they run on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Servers {
    /// The true state of the simulated cluster.
    pub cluster: ClusterModel,
    /// Members whose process has run for less than 5 s.
    pub fresh: BTreeSet<Name>,
    /// A delayed action, which takes effect after the caller has stopped waiting.
    pub late: Option<Action>,
}

/// A fault that can be injected into a simulated action.
#[derive(Clone, Copy, Debug)]
pub enum Fault {
    /// The action takes effect, but the response is lost.
    AnswerLost,
    /// The request never arrives, so the action has no effect.
    RequestLost,
    /// The request arrives after the caller has stopped waiting.
    Delayed,
    /// The action's script reports a failure, and changes nothing.
    Failed,
}

impl Servers {
    /// Performs an action, with an optional injected fault.
    pub fn act(&mut self, action: &Action, fault: Option<Fault>) -> Result<(), Finding> {
        // A machine runs one script at a time, and a member one defragmentation, so the next one waits. A request that
        // has not arrived after 5 s never arrives (`etcd/network.rs`).
        let is_before = |late: &mut Action| {
            late.member == action.member
                && (late.op().channel() == StepChannel::Host
                    || matches!(late.op(), Op::Defragment { .. }))
        };
        if let Some(late) = self.late.take_if(is_before) {
            let _ = self.perform(&late);
        }

        match fault {
            None => return self.perform(action),
            Some(Fault::Failed) => {
                return Err(Finding::error("E0426", format!("{action} failed")));
            }
            Some(Fault::AnswerLost) => drop(self.perform(action)),
            Some(Fault::RequestLost) => {}
            Some(Fault::Delayed) => self.late = Some(action.clone()),
        }
        Err(Finding::not_yet("E0427", "no answer"))
    }

    /// Performs an action as etcd would. etcd allows more than the safety rules: it promotes even while members are
    /// dead.
    pub fn perform(&mut self, action: &Action) -> Result<(), Finding> {
        if action.op.channel() == StepChannel::Membership {
            self.check(&action.member, &action.op)?;
        }

        let after = self.cluster.after(action)?;
        if action.op().starts() && after != self.cluster {
            self.fresh.insert(action.member.clone());
        }

        let was_up = self.health(&action.member) == Some(Health::Healthy);
        self.cluster = after;
        // A member that was down has to catch up first.
        let is_up = self.health(&action.member) == Some(Health::Healthy);
        if is_up && (!was_up || action.op().interrupts()) {
            self.set_health(&action.member, Health::Behind);
        }
        Ok(())
    }

    /// Lets time pass, so that members catch up, elect a leader if they can, and have been connected for 5 s.
    pub fn settle(&mut self) {
        self.fresh.clear();
        self.catch_up();
    }

    /// Lets members catch up with the log, and elect a leader if they have a quorum.
    pub fn catch_up(&mut self) {
        self.cluster.elect();
        for member in self.cluster.members.values_mut() {
            if member.health == Health::Behind {
                member.health = Health::Healthy;
            }
        }

        let candidate = self.cluster.healthy_voters().next().cloned();
        if self.cluster.leader.is_none() && self.cluster.standing().has_quorum() {
            self.cluster.leader = candidate;
        }
    }

    /// Simulates a crash of the member's process.
    pub fn kill(&mut self, name: &str) {
        self.set_health(name, Health::Dead);
        self.cluster.leader.take_if(|leader| **leader == *name);
    }

    /// Brings a dead member back. A stopped member stays stopped.
    pub fn revive(&mut self, name: &str) {
        if self.health(name) == Some(Health::Dead) {
            let has_quorum = self.cluster.standing().has_quorum();
            self.set_health(name, if has_quorum { Health::Behind } else { Health::Leaderless });
        }
    }

    fn health(&self, name: &str) -> Option<Health> {
        self.cluster.members.get(name).map(|member| member.health)
    }

    fn set_health(&mut self, name: &str, health: Health) {
        if let Some(member) = self.cluster.members.get_mut(name) {
            member.health = health;
        }
    }
}

impl From<ClusterModel> for Servers {
    fn from(cluster: ClusterModel) -> Self {
        Self { cluster, ..Self::default() }
    }
}
