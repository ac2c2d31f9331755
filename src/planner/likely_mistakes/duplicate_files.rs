//! Finds topology files that describe the same cluster. Each would undo what the other has applied.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::{Code, Finding};
use crate::base::url::Url;
use crate::model::cluster::member::ClusterId;
use crate::model::cluster::observation::Observation;
use crate::model::topology::Topology;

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

/// Finds the clusters that have an identity's id or addresses, without comparing it with all of them. `K` names a
/// cluster, and decides their order.
#[derive(Debug)]
pub(crate) struct ClusterIndex<K> {
    by_id: BTreeMap<ClusterId, BTreeSet<K>>,
    by_address: BTreeMap<String, BTreeSet<K>>,
    without_id_by_address: BTreeMap<String, BTreeSet<K>>,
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

    /// Returns the identity of a cluster that was observed for `file`, whatever that file says.
    pub(crate) fn observed(file: &str, live: &Observation) -> Self {
        let mut identity = Self { file: file.to_owned(), id: None, addresses: BTreeSet::new() };
        identity.add_observed(live);
        identity
    }

    /// Adds the id and peer addresses of the live cluster, unless the file has a different `cluster.id`.
    pub(crate) fn add_observed(&mut self, live: &Observation) {
        self.id = self.id.or(live.cluster_id.known());
        if self.id == Some(live.cluster_id) {
            let urls = live.members.iter().flat_map(|member| &member.peer_urls);
            self.addresses.extend(urls.filter_map(address));
        }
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

impl<K: Ord + Clone> ClusterIndex<K> {
    pub(crate) const fn new() -> Self {
        Self {
            by_id: BTreeMap::new(),
            by_address: BTreeMap::new(),
            without_id_by_address: BTreeMap::new(),
        }
    }

    pub(crate) fn insert(&mut self, key: &K, identity: &ClusterIdentity) {
        if let Some(id) = identity.id {
            self.by_id.entry(id).or_default().insert(key.clone());
        }
        for address in &identity.addresses {
            self.by_address.entry(address.clone()).or_default().insert(key.clone());
            if identity.id.is_none() {
                self.without_id_by_address.entry(address.clone()).or_default().insert(key.clone());
            }
        }
    }

    /// Returns the first entries that [overlap](ClusterIdentity::overlap) `identity`: as many as a finding lists, and
    /// one more for the identity's own entry.
    pub(crate) fn first_matches(&self, identity: &ClusterIdentity) -> Vec<&K> {
        let by_address =
            if identity.id.is_some() { &self.without_id_by_address } else { &self.by_address };
        let same_id = identity.id.and_then(|id| self.by_id.get(&id));
        let same_address = identity.addresses.iter().filter_map(|address| by_address.get(address));

        let firsts = same_address.chain(same_id).flat_map(|keys| keys.iter().take(NAMED + 1));
        firsts.collect::<BTreeSet<_>>().into_iter().take(NAMED + 1).collect()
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

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_set, vec};
    use proptest::option;

    use super::*;

    proptest::proptest! {
        #[test]
        fn the_index_finds_the_first_overlaps_and_no_others(
            files in vec((option::of(1..4_u64), btree_set("[a-d]", 0..3)), 0..12)
        ) {
            let identity = |(id, addresses): (Option<u64>, _)| ClusterIdentity {
                file: String::new(),
                id: id.map(ClusterId::new),
                addresses,
            };
            let all: Vec<_> = files.into_iter().map(identity).enumerate().collect();
            let mut index = ClusterIndex::new();
            for (key, identity) in &all {
                index.insert(key, identity);
            }

            for (_, own) in &all {
                let overlaps = all.iter().filter(|(_, other)| own.overlap(other).is_some());
                let expected: Vec<_> = overlaps.map(|(key, _)| key).take(NAMED + 1).collect();
                assert_eq!(index.first_matches(own), expected);
            }
        }
    }
}
