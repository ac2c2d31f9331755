//! What etcd does with a call, and which calls it refuses.

use crate::world::client::{Answer, TIMED_OUT};
use crate::world::{Replica, SECOND, World};
use etcdplan::internal::{
    Action, EtcdCall, Finding, ListedMember, LiveMember, MemberId, Observation, Op, Plan, Role,
};
use std::rc::Rc;

impl World {
    /// etcd adds and removes voters only through a member whose peers have been connected for 5 s.
    fn long_connected(&self, replica: &Replica, member: MemberId) -> bool {
        let process =
            self.home(replica.cluster, member).and_then(|(_, host)| host.process.as_ref());
        process.is_some_and(|process| {
            process.leader.is_some() && self.now >= process.started_at + 5 * SECOND
        })
    }

    fn change_members(
        &mut self,
        call: &Op,
        id: Option<MemberId>,
        to: Option<MemberId>,
    ) -> Result<(), Finding> {
        let replica = Rc::clone(self.leading().ok_or_else(|| not_yet(TIMED_OUT))?);
        let voters: Vec<_> = replica.voters().map(|voter| voter.id).collect();
        let connected =
            |voter: &&MemberId| voters.len() == 1 || self.long_connected(&replica, **voter);
        let listed =
            || id.and_then(|id| replica.member(id)).ok_or_else(|| not_yet("member not found"));
        match call {
            Op::AddLearner { peer_urls } => {
                require(
                    voters.iter().all(|voter| connected(&voter)),
                    not_yet("unhealthy cluster"),
                )?;
                let is_free = replica.members.iter().all(|member| member.peer_urls != *peer_urls);
                require(is_free, refused("Peer URLs already exists"))?;
                require(
                    replica.members.len() == voters.len(),
                    refused("too many learner members in cluster"),
                )?;
                let (id, peer_urls) = (self.new_member_id(), peer_urls.clone());
                let new =
                    ListedMember { id, peer_urls, role: Role::Learner, ..ListedMember::default() };
                self.commit(|replica| replica.members.push(new));
            }
            Op::Promote => {
                let ListedMember { id, role, .. } = listed()?;
                require(*role == Role::Learner, refused("can only promote a learner member"))?;
                require(self.serves(replica.cluster, *id), not_yet("the learner is not in sync"))?;
                self.commit(|replica| {
                    replica.member_mut(*id).map(|member| member.role = Role::Voter)
                });
            }
            Op::MoveLeader { .. } => {
                let to = to.filter(|to| voters.contains(to) && self.serves(replica.cluster, *to));
                let home = to.and_then(|to| self.home(replica.cluster, to));
                let (number, _) = home.ok_or_else(|| refused("bad leader transferee"))?;
                self.hand_over(number);
            }
            Op::UpdatePeerUrls { peer_urls } => {
                let LiveMember { id, peer_urls: old, .. } = LiveMember::from(listed()?);
                let processes = self.hosts.values_mut().filter_map(|host| host.process.as_mut());
                for process in processes.filter(|process| process.settings.peer_urls == old) {
                    process.readdressed_at = Some(self.now);
                }
                self.commit(|replica| {
                    replica.member_mut(id).map(|member| member.peer_urls = peer_urls.clone())
                });
            }
            Op::Remove => {
                let id = listed()?.id;
                let staying = || voters.iter().filter(|voter| **voter != id);
                let is_safe = staying().filter(connected).count() > staying().count() / 2;
                let is_exempt = !voters.contains(&id) || !self.serves(replica.cluster, id);
                require(is_safe || is_exempt, not_yet("unhealthy cluster"))?;
                self.commit(|replica| {
                    replica.members.retain(|member| member.id != id);
                    replica.removed.insert(id);
                });
            }
            _ => panic!("{call:?} is no membership call"),
        }
        Ok(())
    }

    pub(super) fn perform(
        &mut self,
        action: &Action,
        call: EtcdCall<'_>,
        live: &Observation,
    ) -> Result<(), Finding> {
        let now = self.now;
        let committed = match call {
            EtcdCall::Members(plan) => {
                let call = &action.op;
                let to =
                    if let Op::MoveLeader { to } = call { named(plan, live, to) } else { None };
                return self.change_members(call, named(plan, live, &action.member), to);
            }
            EtcdCall::Backup(file) => return self.back_up(&file.to_string_lossy()),
            EtcdCall::Compact(revision, _) => {
                self.commit(|replica| (replica.history, replica.compacted) = (0, Some(revision)))
            }
            EtcdCall::Defragment(member, _) => {
                let home = member.and_then(|member| self.home(live.cluster_id, member.id));
                let number =
                    home.filter(|(_, host)| host.process.is_some()).map(|(number, _)| number);
                let data = number.and_then(|number| self.host(number).data.as_mut());
                data.map(|data| data.file_size = data.replica.in_use())
            }
            EtcdCall::Disarm(_) => self.commit(|replica| replica.has_alarm = false),
            EtcdCall::EnableDowngrade(to) => {
                let is_valid = |replica: &Rc<Replica>| {
                    replica.downgrade.is_some() || replica.version == to.minor + 1
                };
                require(
                    self.leading().is_none_or(is_valid),
                    not_yet("invalid downgrade target version"),
                )?;
                self.commit(|replica| _ = replica.downgrade.get_or_insert((to.minor, now)))
            }
            EtcdCall::CancelDowngrade => self.commit(|replica| replica.downgrade = None),
        };
        committed.ok_or_else(|| not_yet(TIMED_OUT))
    }

    pub fn back_up(&mut self, file: &str) -> Result<(), Finding> {
        if self.backups.iter().all(|(name, _)| name != file) {
            // Without a leader, a voter that answers gives what it has.
            let voters = self.hosts.values().filter_map(Answer::of).filter(|it| it.votes());
            let newest = voters.map(|answer| &answer.data.replica).max_by_key(|it| it.end());
            let replica = self.leading().or(newest);
            let replica = replica.ok_or_else(|| Finding::error("E0450", "cannot back up"))?;
            self.backups.push((file.to_owned(), Rc::clone(replica)));
        }
        Ok(())
    }
}

fn named(plan: &Plan, live: &Observation, name: &str) -> Option<MemberId> {
    live.members.iter().find(|member| *plan.name(member) == *name).map(|member| member.id)
}

fn require(holds: bool, otherwise: Finding) -> Result<(), Finding> {
    if holds { Ok(()) } else { Err(otherwise) }
}

pub(super) fn not_yet(message: &str) -> Finding {
    Finding::not_yet("E0427", format!("etcd has not done this yet: {message}"))
}

fn refused(message: &str) -> Finding {
    Finding::refusal("E0425", format!("etcd refuses: {message}"))
}
