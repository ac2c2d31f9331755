//! Predicts from the host probes what `recover` would find on the disks. What they do not show is assumed to be intact.

use crate::model::cluster::member::{Health, Name};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::survey::{Disk, DiskState, Flaw, ListedMember, Log};
use crate::model::evidence::hosts::{DataState, HostFacts, MemberSites, WalOwner};
use crate::model::evidence::remains::RecoveryEvidence;
use crate::model::evidence::v2::StoredState;
use crate::model::topology::Topology;
use crate::plan::diff::pair::fits;

/// Builds the evidence that `recover` would probably gather. `live` lists the members even if none answers. `damaged`
/// names the entries on whose data etcd is known not to start.
pub(crate) fn assumed_remains(
    topology: &Topology,
    live: &Observation,
    hosts: Option<&MemberSites>,
    damaged: &[Name],
) -> RecoveryEvidence {
    let mut remains = RecoveryEvidence::default();
    let answers = live.members.iter().any(|member| member.endpoint.is_some());
    remains.survey.live = answers.then(|| live.clone());
    remains.survey.observed_at.clone_from(&live.observed_at);

    for entry in &topology.members {
        let (name, member) = (&entry.name, live.members.iter().find(|it| fits(entry, it)));
        let facts = match hosts.and_then(|hosts| hosts.of_entry(name)).map(|site| site.facts()) {
            Some(Err(_)) => {
                remains.hosts.unreachable.insert(name.clone());
                continue;
            }
            facts => facts
                .and_then(Result::ok)
                .filter(|facts| !facts.data.is_guess || facts.has_no_data(topology.driver.kind)),
        };
        let disk = match facts {
            Some(facts) => as_probed(facts, member, live),
            None => member.filter(|it| it.health != Health::Unstarted).map(|it| whole(it, live)),
        };

        if facts.is_none_or(|facts| facts.boot.disabled_units.is_empty()) && disk.is_some() {
            remains.hosts.supervised.insert(name.clone());
        }
        // `recover` tests the old links of a member that has a new address.
        if member.is_some_and(|member| member.peer_urls != entry.peer_urls) {
            remains.hosts.cut_off.insert(name.clone());
        }

        if disk.is_some() && answers {
            remains.databases.insert(name.clone(), database(member, live));
        }

        let with_damage = |disk: Disk| {
            let flaw = disk.flaw.or(damaged.contains(name).then_some(Flaw::LostDatabase));
            Disk { flaw, ..disk }
        };
        remains.survey.disks.insert(name.clone(), disk.map(with_damage));
    }

    remains
}

/// Predicts from a host probe what `recover` would find on its disk. Returns `None` if there is no data, or its owner
/// is unknown.
fn as_probed(facts: &HostFacts, member: Option<&LiveMember>, live: &Observation) -> Option<Disk> {
    let data = &facts.data;
    let flaw = match data.state {
        DataState::Empty => return None,
        DataState::Whole => None,
        DataState::EmptyLog => Some(Flaw::LostData),
        DataState::WithoutLog => Some(Flaw::LostLog),
        DataState::WithoutDatabase => Some(Flaw::LostDatabase),
        DataState::Unreadable => Some(Flaw::BrokenLog),
    };

    let has_run = |member: &&LiveMember| member.health != Health::Unstarted;
    let own = member.filter(has_run).map(|it| WalOwner { member: it.id, cluster: live.cluster_id });
    let WalOwner { member, cluster } = data.owner.or(own)?;
    let mut disk = Disk { member, cluster, flaw, ..whole(&LiveMember::default(), live) };
    disk.state = if facts.process.is_some() { DiskState::Runs } else { DiskState::Stopped };
    disk.log.beginning = data.first_entry.map(Into::into);

    // A former member's disk would have a shorter log, and so would that of a member that restarted without its data.
    if cluster != live.cluster_id || live.member(member).is_none() || data.is_blank() {
        (disk.log.last, disk.log.committed) = (1, 1);
    }
    Some(disk)
}

/// Predicts a member's database. That of a member that is down is assumed to be like those of its peers.
fn database(member: Option<&LiveMember>, live: &Observation) -> StoredState {
    let of_peers = || live.voters().filter_map(|voter| voter.db_size).max();
    let db_size = member.and_then(|member| member.db_size).or_else(of_peers);
    StoredState { cluster_version: live.version, db_size, ..StoredState::default() }
}

/// Returns what `recover` would find on a member's disk if its data were intact and up to date.
fn whole(member: &LiveMember, live: &Observation) -> Disk {
    let list: Vec<_> = live.members.iter().map(ListedMember::from).collect();
    Disk {
        member: member.id,
        cluster: live.cluster_id,
        state: if member.endpoint.is_some() { DiskState::Runs } else { DiskState::Stopped },
        flaw: None,
        log: Log { terms: [(1, 1), (2, 2)].into(), last: 2, committed: 2, beginning: None },
        lists: [list.clone(), list],
    }
}
