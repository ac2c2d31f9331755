//! `recover --backup FILE --allow-outage`: a backup takes the place of a cluster that has a quorum.

use crate::base::finding::{Code, Finding};
use crate::model::cluster::member::Health;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::quorum::Standing;
use crate::planner::procedures::recovery::roster::{Roster, RosterEntry, serving};

/// Returns the live cluster that a backup would replace, if it has a quorum and is the one that the file describes.
pub(super) fn cluster_to_give_up<'a>(roster: &Roster<'a>) -> Option<&'a Observation> {
    serving(roster.topology, roster.survey).filter(|_| roster.survey.backup.is_some())
}

/// Refuses a rollback that cannot stop a majority of the voters, which could keep serving alongside the restored
/// cluster.
pub(super) fn a_majority_is_out_of_reach(roster: &Roster<'_>) -> Vec<Finding> {
    let live = roster.survey.live.iter().flat_map(Observation::voters);
    let can_stop = |voter: &&LiveMember| {
        let runs_voter = |entry: &RosterEntry<'_>| {
            entry.runs() && entry.data().is_some_and(|disk| disk.member == voter.id)
        };
        voter.health == Health::Healthy && roster.members.iter().any(runs_voter)
    };
    let (reached, others): (Vec<_>, Vec<_>) = live.partition(can_stop);
    if (Standing { voters: reached.len() + others.len(), healthy: reached.len() }).has_quorum() {
        return Vec::new();
    }

    let names: Vec<_> = others.iter().map(ToString::to_string).collect();
    Code::MayHaveQuorum
        .refusal("a rollback must stop a majority of the voters, but cannot reach a majority")
        .detail(format!("not confirmed as running by both etcd and the host: {}", names.join(", ")))
        .help("run this where their hosts and their client URLs can be reached")
        .into()
}

/// Updates `base` with the leader and the healthy members of the cluster that still serves, if there is one.
pub(super) fn as_it_serves(mut base: Observation, serving: Option<&Observation>) -> Observation {
    let Some(live) = serving else { return base };
    for member in base.members.iter_mut().filter(|member| member.health.may_run()) {
        if let Some(now) = live.member(member.id).filter(|now| now.health == Health::Healthy) {
            (member.health, member.role, member.version) = (now.health, now.role, now.version);
        }
    }
    Observation { leader: live.leader, raft_index: live.raft_index, version: live.version, ..base }
}
