//! Evidence that a process is the one that a planned restart began.
//!
//! A new start time proves nothing, since the member may have crashed. A restart is done when a run asked
//! for it, and then saw another process. The intent hands that on to the next run. Without evidence, a
//! restart is repeated.

use crate::action::Action;
use crate::apply::known::Known;
use crate::intent::{Intent, Restarted};
use crate::member::Name;
use crate::model::{ClusterModel, is_same_process};
use crate::observation::{LiveMember, Observation};

/// What a run knows about its restarts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Restarts {
    /// The process that the last restart is to replace. A person may not have run the script yet.
    replacing: Option<Process>,
    done: Restarted,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Process {
    member: Name,
    started_at: u64,
}

impl Restarts {
    /// Takes over the restarts of an earlier run of the same change, where their processes still run.
    pub fn resume(&mut self, earlier: &Intent, seen: &Observation, known: &mut Known<'_>) {
        for step in known.plan.steps.iter().filter(|step| step.action.kind.restarts()) {
            let Some(live) = step.member_id.and_then(|id| seen.member(id)) else { continue };
            let Some(&started_at) = earlier.restarted.get(&live.id) else { continue };
            if live.health.may_run()
                && is_same_process(&LiveMember { started_at, ..live.clone() }, live)
            {
                self.done.insert(live.id, started_at);
                known.done.push(step.action.clone());
            }
        }
    }

    /// The restarts that were seen to be done.
    pub fn done(&self) -> Restarted {
        self.done.clone()
    }

    /// Notes the process that an action is about to replace.
    pub(super) fn before(&mut self, action: &Action, known: &Known<'_>) {
        if action.kind.restarts() {
            let started_at = known.member(action).and_then(|live| live.started_at);
            let member = action.member.clone();
            self.replacing = started_at.map(|started_at| Process { member, started_at });
        }
    }

    /// Corrects a look in which the process to replace still runs, and notes the restarts that are done.
    pub fn check(&mut self, cluster: &mut ClusterModel, known: &Known<'_>) {
        for restart in known.done.iter().filter(|action| action.kind.restarts()) {
            let Some(live) = known.member(restart) else { continue };
            let is_old = |old: &Process| {
                old.member == restart.member && live.started_at == Some(old.started_at)
            };
            if let Some(member) = cluster.members.get_mut(&restart.member) {
                member.settled |= self.replacing.as_ref().is_some_and(is_old);
            }
            if cluster.satisfies(restart) {
                self.done.entry(live.id).or_insert(live.started_at);
            }
        }
    }
}
