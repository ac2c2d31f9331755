//! Finds topology files that describe the same cluster. Each would undo what the other has applied.

use std::collections::BTreeSet;

use crate::base::finding::{Code, Finding};
use crate::base::url::Url;
use crate::cluster::member::ClusterId;
use crate::cluster::observation::Observation;
use crate::topology::Topology;

/// The maximum number of duplicate topology files that one finding lists.
const NAMED: usize = 3;

/// The id and the addresses by which the cluster of a topology file is recognized.
#[derive(Debug)]
pub(crate) struct ClusterIdentity {
    file: String,
    id: Option<ClusterId>,
    /// The cluster's peer addresses, client addresses and endpoints, each as `host:port`.
    addresses: BTreeSet<String>,
}

impl ClusterIdentity {
    pub(crate) fn new(file: &str, topology: &Topology) -> Self {
        // Further client URLs are often on `localhost`, which every cluster has.
        let services = topology.services();
        let members = topology.members.iter().flat_map(|member| {
            let client = member.client_urls.iter().find(|url| !services.contains(url));
            member.peer_urls.iter().chain(client)
        });
        let addresses = members.chain(&topology.connect.endpoints).filter_map(address).collect();
        Self { file: file.to_owned(), id: topology.cluster.id, addresses }
    }

    /// Adds the id and peer addresses of the live cluster, unless the file has a different `cluster.id`.
    pub(crate) fn add_observed(&mut self, live: &Observation) {
        self.id = self.id.or(live.cluster_id.known());
        if self.id == Some(live.cluster_id) {
            let urls = live.members.iter().flat_map(|member| &member.peer_urls);
            self.addresses.extend(urls.filter_map(address));
        }
    }

    /// Whether `live` is the cluster of this file.
    pub(crate) fn is_of(&self, live: &Observation) -> bool {
        let mut observed = Self { file: String::new(), id: None, addresses: BTreeSet::new() };
        observed.add_observed(live);
        self.overlap(&observed).is_some()
    }

    /// Returns a finding that names the other files for this cluster, if there are any. `refuses` makes it a refusal
    /// instead of a warning.
    pub(crate) fn duplicates<'o>(
        &self,
        all: impl Iterator<Item = &'o Self>,
        refuses: bool,
    ) -> Option<Finding> {
        let others = all.filter(|other| other.file != self.file);
        let evidence: Vec<_> = others.filter_map(|other| self.overlap(other)).take(NAMED).collect();
        if evidence.is_empty() {
            return None;
        }

        let message = format!("`{}` is not the only file for its cluster", self.file);
        let finding = if refuses {
            Code::ConflictingClusterFiles.refusal(message)
        } else {
            Code::FilesShareCluster.warning(message)
        };
        let help =
            "keep one file for each cluster: delete the copy, or give it its own id and members";
        Some(finding.details(evidence).help(help))
    }

    /// Describes the id or address that shows `other` to be the same cluster, if any. The ids decide if both are known:
    /// separate networks may use the same addresses.
    fn overlap(&self, other: &Self) -> Option<String> {
        let file = &other.file;
        if let Some((id, other_id)) = self.id.zip(other.id) {
            return (id == other_id).then(|| format!("`{file}` also describes the cluster {id}"));
        }
        let address = self.addresses.intersection(&other.addresses).next()?;
        Some(format!("`{file}` also has the address `{address}`"))
    }
}

fn address(url: &Url) -> Option<String> {
    if url.is_socket() {
        return None;
    }

    let port = url.port()?;
    let host = url.canonical_host();
    let host = if host.contains(':') { format!("[{host}]") } else { host };
    Some(format!("{host}:{port}"))
}
