//! Keeps a recovery from mistaking an unconfigured etcd for a survivor of the lost cluster.

use crate::base::finding::Finding;
use crate::cluster::observation::LiveMember;
use crate::cluster::survey::{Disk, DiskState};
use crate::evidence::default_ids::{
    CLEAR_THE_HOST, DEFAULT_IDS, is_described_by, is_unconfigured, obstruction,
};
use crate::evidence::remains::RecoveryEvidence;
use crate::topology::Topology;

/// Returns a refusal for each host whose data belongs to an unconfigured etcd that the file does not describe.
pub(crate) fn refusals(topology: &Topology, remains: &RecoveryEvidence) -> Vec<Finding> {
    let is_in_place = |disk: &Disk| disk.state != DiskState::PutAside;
    let is_other_cluster_meant = topology.cluster.id.is_some_and(|id| id != DEFAULT_IDS.cluster)
        || remains.survey.disks().any(|disk| is_in_place(disk) && disk.current_list().len() > 1);

    let mut refusals = Vec::new();
    for entry in &topology.members {
        let Some(Some(disk)) = remains.survey.disks.get(&entry.name) else { continue };
        let members @ [member] = disk.current_list() else { continue };
        if !is_in_place(disk) || !is_unconfigured(members) {
            continue;
        }

        // A fresh package names its member after the host, so the name counts only for data that has been used.
        let keys = remains.databases.get(&entry.name).and_then(|database| database.keys);
        let is_survivor = entry.peer_urls.shares_any(&member.peer_urls)
            || (keys != Some(0) && is_described_by(&LiveMember::from(member), entry));
        if is_survivor && !is_other_cluster_meant {
            continue;
        }

        let remedy = remains.hosts.rename_hints.get(&entry.name).cloned();
        let remedy = remedy.unwrap_or_else(|| vec![CLEAR_THE_HOST.into()]);
        refusals.push(obstruction(entry.address(), keys, remedy));
    }
    refusals
}
