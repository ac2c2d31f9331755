//! Finds the files of a fleet that describe the same cluster.

use std::collections::BTreeMap;
use std::path::Path;

use crate::base::finding::Finding;
use crate::cli::fleet::{Fleet, FleetFile};
use crate::model::cluster::observation::Observation;
use crate::model::topology::TopologyContents;
use crate::planner::likely_mistakes::duplicate_files::{ClusterIdentity, ClusterIndex};

/// Detects topology files that describe the same cluster.
pub(crate) struct DuplicateDetector<'f> {
    identities: Vec<ClusterIdentity>,
    /// The index in `identities` of each valid file.
    by_path: BTreeMap<&'f Path, usize>,
    by_cluster: ClusterIndex<usize>,
    refuses: bool,
}

impl Fleet {
    /// Collects the cluster identity of each valid file, to detect duplicates. An observation, where given, adds to its
    /// file's identity.
    pub(crate) fn duplicates(
        &self,
        observed: &[(&FleetFile, &Observation)],
    ) -> DuplicateDetector<'_> {
        let observed: BTreeMap<_, _> =
            observed.iter().map(|(file, live)| (&file.path, *live)).collect();
        let (mut identities, mut by_path) = (Vec::new(), BTreeMap::new());
        let mut by_cluster = ClusterIndex::new();

        for file in &self.files {
            let Ok(TopologyContents::Cluster(wanted)) = &file.contents else { continue };
            let mut identity = ClusterIdentity::new(&wanted.source.file, &wanted.topology);
            if let Some(live) = observed.get(&file.path) {
                identity.add_observed(live);
            }
            by_path.insert(file.path.as_path(), identities.len());
            by_cluster.insert(&identities.len(), &identity);
            identities.push(identity);
        }
        DuplicateDetector { identities, by_path, by_cluster, refuses: self.is_recursive }
    }
}

impl DuplicateDetector<'_> {
    /// Makes every duplicate a refusal. A rollout would apply both files, and the second would undo the first.
    pub(in crate::cli) fn for_rollout(self) -> Self {
        Self { refuses: true, ..self }
    }

    /// Returns a finding if another file describes the same cluster: a refusal in a rollout or with `--recursive`, and
    /// otherwise a warning.
    pub(crate) fn finding(&self, file: &FleetFile) -> Option<Finding> {
        let own = self.identities.get(*self.by_path.get(file.path.as_path())?)?;
        let matches = self.by_cluster.first_matches(own).into_iter();
        own.duplicates(matches.filter_map(|index| self.identities.get(*index)), self.refuses)
    }
}
