//! `recover --backup FILE --allow-outage`: a backup takes the place of a cluster that has a quorum.

use crate::base::finding::{Finding, code};
use crate::cluster::member::Health;
use crate::cluster::observation::{Disturbance, LiveMember, Observation};
use crate::cluster::quorum::Standing;
use crate::evidence::remains::{RecoveryEvidence, Revisions};
use crate::plan::recovery::roster::{Roster, RosterEntry, is_in_file};

/// The live cluster, if it has a quorum and is the cluster that the file describes.
pub(super) fn cluster_to_give_up<'a>(roster: &Roster<'a>) -> Option<&'a Observation> {
    let live = roster.survey.live.as_ref().filter(|_| roster.survey.backup.is_some())?;
    let serves = |member: &LiveMember| {
        member.health == Health::Healthy && is_in_file(roster.topology, member)
    };
    let is_one = live.disturbance(Disturbance::SecondCluster).is_none();
    (is_one && live.voters().any(serves)).then_some(live)
}

/// A majority that is not stopped would keep serving alongside the restored cluster.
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
    Finding::refusal(
        code::MAY_HAVE_QUORUM,
        "a rollback must stop a majority of the voters, but cannot reach a majority",
    )
    .detail(format!("not confirmed as running by both etcd and the host: {}", names.join(", ")))
    .help("run this where their hosts and their client URLs can be reached")
    .into()
}

/// The plan's cluster, with the health that its members really have if it still serves.
pub(super) fn as_it_serves(mut base: Observation, serving: Option<&Observation>) -> Observation {
    let Some(live) = serving else { return base };
    for member in base.members.iter_mut().filter(|member| member.health.may_run()) {
        if let Some(now) = live.member(member.id).filter(|now| now.health == Health::Healthy) {
            (member.health, member.role, member.version) = (now.health, now.role, now.version);
        }
    }
    Observation { leader: live.leader, raft_index: live.raft_index, version: live.version, ..base }
}

pub(super) fn warning(remains: &RecoveryEvidence) -> Finding {
    let message = match lost_revisions(remains) {
        Some(1) => "this rolls the cluster back: you lose 1 revision".to_owned(),
        Some(count) => format!("this rolls the cluster back: you lose {count} revisions"),
        None => "this rolls the cluster back: you lose all writes made after the backup".to_owned(),
    };
    let numbers = remains.revisions().map(|Revisions { live, backup }| {
        let doubt = match lost_revisions(remains) {
            Some(_) => "",
            None => {
                ", but a restore may lie between them, so the difference is not a count of writes"
            }
        };
        format!("the cluster is at revision {live}, and the backup at {backup}{doubt}")
    });
    Finding::warning(code::ROLLED_BACK, message)
        .details(numbers)
        .detail("you also lose everything written from now until the members stop; their old data is renamed and kept")
        .detail("the cluster is unavailable from the first stop until the restored member starts")
}

/// Revisions count writes only within one history. A restore moves the revision, and usually makes new member ids.
fn lost_revisions(remains: &RecoveryEvidence) -> Option<u64> {
    let (live, backup) = (remains.survey.live.as_ref()?, remains.survey.backup.as_ref()?);
    let revisions = remains.revisions()?;
    let count = revisions.live.checked_sub(revisions.backup)?;
    let shares_a_member = backup.members.iter().any(|member| live.member(member.id).is_some());
    (shares_a_member && count < Revisions::BUMP).then_some(count)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::amount::Size;
    use crate::cluster::survey::Backup;
    use crate::evidence::remains::BackupFacts;

    #[test]
    fn revisions_are_not_counted_across_a_restore() {
        let lost = |revision, shared| {
            let live: Observation = "voters=(m1*)".parse().unwrap();
            let members = live.members.iter().take(shared).map(Into::into).collect();
            let facts = BackupFacts {
                revision: 5,
                version: None,
                size: Size(0),
                is_downgrading: false,
                has_authentication: false,
            };
            let mut remains = RecoveryEvidence {
                revision: Some(revision),
                backup: Some(facts),
                ..RecoveryEvidence::default()
            };
            remains.survey.backup = Some(Backup { members, ..Backup::default() });
            remains.survey.live = Some(live);
            lost_revisions(&remains)
        };
        assert_eq!(lost(9, 1), Some(4));
        assert_eq!([lost(9, 0), lost(3, 1), lost(Revisions::BUMP + 9, 1)], [None; 3]);
    }
}
