//! Whether the cluster that answers is the one that the topology file means.

use crate::base::finding::Finding;
use crate::base::url::Url;
use crate::cluster::member::ClusterId;
use crate::cluster::observation::{Disturbance, Observation};
use crate::plan::draft::Draft;
use crate::plan::request::Task;
use crate::topology::{MemberSpec, Topology};

/// Refuses a plan if the cluster is not the one that the file describes.
pub(super) fn check(draft: &Draft, task: &Task) -> Result<(), Finding> {
    match task {
        Task::Change(_) | Task::Upkeep(_) => is_this_cluster(&draft.topology, &draft.base),
        Task::Bootstrap => is_not_pinned(&draft.topology),
        // The disks say which cluster was lost, so `recovery/blockers.rs` compares them with the file.
        Task::Recover { .. } => Ok(()),
    }
}

pub(crate) fn is_this_cluster(topology: &Topology, live: &Observation) -> Result<(), Finding> {
    if let Some(second) = live.disturbance(Disturbance::SecondCluster) {
        return Err(second);
    }
    for MemberSpec { name, client_urls, peer_urls, .. } in &topology.members {
        // At a member's own address, a process with an unknown cluster id is taken to be that member.
        let is_there = live.members.iter().any(|member| member.peer_urls.shares_any(peer_urls));
        let is_ours = |id: ClusterId| id == live.cluster_id || (is_there && id.known().is_none());
        let is_taken = |url: &&Url| live.strangers.get(url).is_some_and(|id| !is_ours(*id));
        if let Some(url) = client_urls.iter().find(is_taken) {
            return Err(Finding::refusal("E0403", format!("the address of {name} is taken"))
                .detail(format!("`{url}` leads to {}", live.stranger(url)))
                .help(format!("give {name} another address or other ports"))
                .help("if nobody needs that cluster any more, end its process first"));
        }
    }
    topology.cluster.check_id(live)
}

/// A host whose disk is not mounted looks empty, so a file that names an existing cluster never creates one.
fn is_not_pinned(topology: &Topology) -> Result<(), Finding> {
    let members = topology.members.iter().filter_map(|entry| Some((&entry.name, entry.id?)));
    let members = members.map(|(name, id)| format!("`{name}` has the id {id}"));
    let cluster = topology.cluster.id.map(|id| format!("`cluster.id` is {id}"));
    let ids: Vec<_> = cluster.into_iter().chain(members).collect();
    if ids.is_empty() {
        return Ok(());
    }
    Err(Finding::refusal("E0540", "the file names a cluster that exists, and it does not answer")
        .details(ids)
        .help("to bring that cluster back: `etcdplan recover`")
        .help("if it is gone and nobody needs its data: delete these ids from the file"))
}
