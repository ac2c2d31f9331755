//! Keeps a recovery from mistaking an unconfigured etcd for a survivor of the lost cluster.

use crate::base::finding::Finding;
use crate::model::cluster::observation::LiveMember;
use crate::model::cluster::survey::{Disk, DiskState};
use crate::model::evidence::default_ids::{
    DEFAULT_IDS, clear_the_host, is_described_by, is_unconfigured, obstruction,
};
use crate::model::evidence::remains::RecoveryEvidence;
use crate::model::topology::Topology;

/// Returns a refusal for each host whose data belongs to an unconfigured etcd that the file does not describe.
pub(crate) fn refusals(topology: &Topology, remains: &RecoveryEvidence) -> Vec<Finding> {
    let is_in_place = |disk: &Disk| disk.state != DiskState::PutAside;
    let other_id = topology.cluster.id.filter(|id| *id != DEFAULT_IDS.cluster);
    let is_other_cluster_meant = other_id.is_some()
        || remains.survey.disks().any(|disk| is_in_place(disk) && disk.current_list().len() > 1);

    let mut refusals = Vec::new();
    for entry in &topology.members {
        let Some(Some(disk)) = remains.survey.disks.get(&entry.name) else { continue };
        let members @ [member] = disk.current_list() else { continue };
        if !is_in_place(disk) || !is_unconfigured(members) {
            continue;
        }

        // A fresh package names its member after the host, and an adopted file may have its peer URL too.
        // Neither counts for data without keys that served clients somewhere else.
        let keys = remains.databases.get(&entry.name).and_then(|database| database.keys);
        let has_same_peer_url = entry.peer_urls.shares_any(&member.peer_urls);
        let is_survivor = if keys == Some(0) {
            has_same_peer_url && entry.client_urls.shares_any(&member.client_urls)
        } else {
            let member = LiveMember::from(member);
            has_same_peer_url
                || member.name.as_ref() == Some(&entry.name)
                || is_described_by(&member, entry)
        };
        if is_survivor && !is_other_cluster_meant {
            continue;
        }

        let remedy = remains.hosts.rename_hints.get(&entry.name).cloned();
        let remedy = remedy.unwrap_or_else(|| vec![clear_the_host()]);
        let mut refusal = obstruction(entry.address(), keys, remedy);
        if is_survivor && let Some(id) = other_id {
            refusal = refusal.detail(format!(
                "this data matches the file, except that `cluster.id` is {id} instead of {}",
                DEFAULT_IDS.cluster
            ));
        }
        refusals.push(refusal);
    }
    refusals
}
