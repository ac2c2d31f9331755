//! The refusals that a plan or a run can get from etcd, with etcd's own messages.
//!
//! `tests/fast/servers.txt` holds the answers, which are also checked against real servers.

use super::Servers;
use etcdplan::internal::{Finding, Health, Name, Op, Role, Standing};

impl Servers {
    /// Checks a call as etcd does, on the serving voter and then on the leader (`mayAddMember` and the
    /// like in `etcdserver/server.go`, then `ValidateConfigurationChange`).
    pub(super) fn check(&self, name: &Name, call: &Op) -> Result<(), Finding> {
        let member = self.cluster.members.get(name);
        let votes = member.is_some_and(|member| member.role == Role::Voter);
        let runs = member.is_some_and(|member| member.health.may_run());

        match call {
            Op::AddLearner { .. } => {
                passes(self.connected() == self.cluster.standing().voters, "unhealthy cluster")?;
            }
            Op::Remove if votes => {
                let left = self.started_without(name);
                refuse(
                    left.has_quorum(),
                    "re-configuration failed due to not enough started members",
                )?;
                let stay = Standing { healthy: self.connected() - 1, ..left };
                passes(!runs || stay.has_quorum(), "unhealthy cluster")?;
            }
            Op::Promote if member.is_some() && !votes => {
                // A dead learner may still count as in sync.
                let behind = [Some(Health::Behind), Some(Health::Unstarted)];
                passes(
                    !behind.contains(&member.map(|member| member.health)),
                    "can only promote a learner member which is in sync with leader",
                )?;
            }
            _ => {}
        }

        let has_leader = self.cluster.leader.is_some() && self.cluster.standing().has_quorum();
        passes(has_leader, "no answer")?;

        match call {
            Op::AddLearner { .. } => {
                refuse(member.is_none(), "Peer URLs already exists")?;
                let is_first = self.cluster.learners().next().is_none();
                refuse(is_first, "too many learner members in cluster")
            }
            Op::Promote if votes => refuse(false, "can only promote a learner member"),
            Op::MoveLeader { to } => {
                let is_voter = self.cluster.voters().any(|(voter, _)| voter == to);
                refuse(is_voter, "bad leader transferee")
            }
            _ => refuse(member.is_some(), "member not found"),
        }
    }

    /// Counts the voter that serves the call, plus the voters that have been connected to it for 5 s.
    fn connected(&self) -> usize {
        let voters = self.cluster.voters().filter(|(_, voter)| voter.health.may_run());
        voters.filter(|(name, _)| !self.fresh.contains(*name)).count().max(1)
    }

    /// Counts the voters other than `name`. Those that have ever started count as healthy.
    fn started_without(&self, name: &Name) -> Standing {
        let others = || self.cluster.voters().filter(|(other, _)| *other != name);
        let started = others().filter(|(_, other)| other.health != Health::Unstarted);
        Standing { voters: others().count(), healthy: started.count() }
    }
}

/// Returns a temporary refusal unless the condition holds.
fn passes(holds: bool, words: &'static str) -> Result<(), Finding> {
    if holds { Ok(()) } else { Err(Finding::not_yet("E0427", words)) }
}

/// Returns a permanent refusal unless the condition holds.
fn refuse(holds: bool, words: &'static str) -> Result<(), Finding> {
    if holds { Ok(()) } else { Err(Finding::refusal("E0425", words)) }
}
