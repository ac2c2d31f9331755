//! Finds reverted changes in git, so that every job sees them, even if the revert had no comment or no run.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::base::finding::Finding;
use crate::base::input::Input;
use crate::cli::file::ExtendedFiles;
use crate::cli::fleet::{Fleet, FleetFile, from_working_directory, resolved};
use crate::model::topology::{SharedFiles, merged_values};
use crate::pipeline::history::path_after;
use crate::pipeline::job::CiJob;
use crate::pipeline::other_jobs::{comes_before, fleets_with_earlier_clusters};
use crate::pipeline::reviews::ReviewFinder;
use crate::plan::reviews::next_change::RolloutCluster;
use crate::plan::reviews::revert::{FileHistory, RevertExtent, TopologyValues};

/// Detects reverts of a merged pull request by comparing the topologies before it, after it and now.
pub(super) struct RevertFinder<'r, 'j> {
    reviews: &'r mut ReviewFinder<'j>,
    commits: BTreeMap<String, CommittedFiles<'j>>,
}

/// The files of one commit, each of which is read once.
struct CommittedFiles<'j> {
    job: &'j CiJob,
    commit: String,
    contents: BTreeMap<PathBuf, Option<Vec<u8>>>,
    topologies: BTreeMap<PathBuf, Option<TopologyValues>>,
    /// A failure of git, which must not be mistaken for an invalid topology.
    failure: Option<Finding>,
}

impl<'r, 'j> RevertFinder<'r, 'j> {
    pub(super) const fn new(reviews: &'r mut ReviewFinder<'j>) -> Self {
        Self { reviews, commits: BTreeMap::new() }
    }

    /// Marks the pending changes that were reverted in an earlier cluster, unless a person has released them.
    pub(super) fn hold_reverted_changes<'t>(
        &mut self,
        fleet: &Fleet,
        clusters: impl Iterator<Item = (&'t FleetFile, &'t mut RolloutCluster)>,
    ) -> Result<(), Finding> {
        let mut other_fleets = BTreeMap::new();
        for (file, target) in clusters {
            for number in target.awaited_requests().collect::<Vec<_>>() {
                let Some(request) = self.reviews.requests.get(&number) else { continue };
                if request.is_released_by(self.reviews.job)
                    || self.reviews.since(number).next().is_none()
                {
                    continue;
                }

                let others = other_fleets
                    .entry(number)
                    .or_insert_with(|| fleets_with_earlier_clusters(number, fleet, self.reviews));
                let mut earlier = fleet.clusters();
                earlier.extend(others.iter().flat_map(Fleet::clusters));
                earlier.retain(|other| {
                    self.reviews.is_touched_since(number, other)
                        && comes_before(other, file, number, fleet, self.reviews)
                });

                let Some(reverted_in) = self.find_revert(number, file, &earlier)? else { continue };
                for review in &mut target.reviews {
                    if review.request == Some(number) {
                        review.held_by_revert_in = Some(reverted_in.clone());
                    }
                }
            }
        }
        Ok(())
    }

    /// How much of a pull request's change to this cluster was reverted, if any.
    pub(super) fn extent(
        &mut self,
        number: u64,
        file: &FleetFile,
    ) -> Result<Option<RevertExtent>, Finding> {
        if !self.reviews.is_touched_since(number, file) {
            return Ok(None);
        }

        let mut extent = None;
        for base in self.reviews.bases_of(number)? {
            let history = self.history(number, base, file)?;
            extent = extent.max(history.and_then(|history| history.revert_extent()));
        }
        Ok(extent)
    }

    /// Returns the file of the first `earlier` cluster in which the pull request's change was reverted while `file`
    /// still has it.
    fn find_revert(
        &mut self,
        number: u64,
        file: &FleetFile,
        earlier: &[&FleetFile],
    ) -> Result<Option<String>, Finding> {
        for other in earlier {
            for base in self.reviews.bases_of(number)? {
                if let Some(own) = self.history(number, base, file)?
                    && let Some(theirs) = self.history(number, base, other)?
                    && own.keeps_change_reverted_in(&theirs)
                {
                    let path = from_working_directory(&other.path);
                    return Ok(Some(path.to_string_lossy().into_owned()));
                }
            }
        }
        Ok(None)
    }

    /// Returns a cluster's topology at three points: at the commit with the index `base`, after the pull request, and
    /// now. Returns `None` if either of the last two cannot be read.
    fn history(
        &mut self,
        number: u64,
        base: usize,
        file: &FleetFile,
    ) -> Result<Option<FileHistory>, Finding> {
        let Some(merge) = self.reviews.last_commit_of(number) else { return Ok(None) };
        let before = self.topology_at(base, file)?.unwrap_or_default();
        let after = self.topology_at(merge, file)?;

        let newer = &self.reviews.newer;
        let newest = newer.first().map_or_else(|| "HEAD".to_owned(), |commit| commit.id.clone());
        let path = path_after(newer, file.real_path.clone());
        let now = self.files_of(newest).topology(&path)?;

        Ok(after.zip(now).map(|(after, now)| FileHistory { before, after, now }))
    }

    fn topology_at(
        &mut self,
        index: usize,
        file: &FleetFile,
    ) -> Result<Option<TopologyValues>, Finding> {
        let Some(commit) = self.reviews.commits.get(index) else { return Ok(None) };
        let (commit, path) = (commit.id.clone(), self.reviews.path_at(index, file));
        self.files_of(commit).topology(&path)
    }

    fn files_of(&mut self, commit: String) -> &mut CommittedFiles<'j> {
        self.commits.entry(commit.clone()).or_insert_with(|| CommittedFiles {
            job: self.reviews.job,
            commit,
            contents: BTreeMap::new(),
            topologies: BTreeMap::new(),
            failure: None,
        })
    }
}

impl CommittedFiles<'_> {
    /// The values of a file and of those that it extends. Returns `None` if it is missing or cannot be parsed.
    fn topology(&mut self, path: &Path) -> Result<Option<TopologyValues>, Finding> {
        if let Some(known) = self.topologies.get(path) {
            return Ok(known.clone());
        }

        let Some(bytes) = self.content(path)? else { return Ok(None) };
        let values = merged_values(&path.to_string_lossy(), &bytes, self);
        if let Some(failure) = self.failure.take() {
            return Err(failure);
        }

        let topology = values.as_ref().map(TopologyValues::new);
        self.topologies.insert(path.to_owned(), topology.clone());
        Ok(topology)
    }

    fn content(&mut self, path: &Path) -> Result<Option<Vec<u8>>, Finding> {
        if let Some(known) = self.contents.get(path) {
            return Ok(known.clone());
        }

        let real_path = resolved(path);
        let Ok(relative) = real_path.strip_prefix(resolved(".".as_ref())) else { return Ok(None) };
        let content = self.job.file_at(&self.commit, relative)?;
        self.contents.insert(path.to_owned(), content.clone());
        Ok(content)
    }
}

impl SharedFiles for CommittedFiles<'_> {
    fn read(&mut self, path: &Path, input: Input) -> Result<Vec<u8>, Finding> {
        match self.content(path) {
            Ok(Some(bytes)) => {
                input.read(&*bytes).map_err(|_| input.too_large(&path.to_string_lossy()))
            }
            // A file in a submodule or outside the repository has no history here.
            Ok(None) => ExtendedFiles::default().read(path, input),
            Err(failure) => Err(self.failure.insert(failure).clone()),
        }
    }

    fn is_link(&self, folder: &Path) -> bool {
        folder.is_symlink()
    }
}
