//! Lists the etcd versions that the evidence shows, for the warning about an unknown one.

use crate::base::version::unknown::SeenVersion;
use crate::model::cluster::observation::Observation;
use crate::model::evidence::hosts::MemberSites;
use crate::model::evidence::recording::Recording;
use crate::model::evidence::remains::RecoveryEvidence;
use crate::model::topology::Topology;

pub(crate) fn in_file(file: &Topology) -> Option<SeenVersion> {
    Some(file.cluster.version?.seen_in("the topology file"))
}

pub(crate) fn of_members(live: &Observation) -> impl Iterator<Item = SeenVersion> {
    live.members.iter().filter_map(|member| Some(member.version?.seen_in(member.to_string())))
}

pub(crate) fn installed(hosts: &MemberSites) -> impl Iterator<Item = SeenVersion> {
    hosts.0.iter().filter_map(|site| {
        let version = site.facts().ok()?.readiness.version?;
        Some(version.seen_in(format!("the binary on `{}`", site.host)))
    })
}

/// Returns the versions of the members, of the hosts, and of what is left of a lost cluster.
pub(crate) fn in_recording(Recording { live, evidence }: &Recording) -> Vec<SeenVersion> {
    let remains = &evidence.remains;
    let survivors = remains.survey.live.as_ref().filter(|_| live.members.is_empty());
    let mut seen: Vec<_> = of_members(survivors.unwrap_or(live)).collect();
    match &evidence.hosts {
        Some(hosts) => seen.extend(installed(hosts)),
        None => seen.extend(
            remains
                .hosts
                .installed
                .iter()
                .map(|(name, it)| it.seen_in(format!("the binary of {name}"))),
        ),
    }
    seen.extend(of_data(remains));
    seen
}

fn of_data(remains: &RecoveryEvidence) -> impl Iterator<Item = SeenVersion> {
    let disks = remains.databases.iter().filter_map(|(name, database)| {
        Some(database.cluster_version?.seen_in(format!("the data of {name}")))
    });
    disks.chain(remains.backup.and_then(|backup| Some(backup.version?.seen_in("the backup"))))
}
