//! Finds each topology file's recording: in a file, in a directory, or among the lines for a fleet.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::base::finding::{Code, Finding};
use crate::base::input::Input;
use crate::cli::file;
use crate::cli::fleet::{FileNames, FleetFile, resolved};
use crate::model::evidence::fleet_recording::RecordedCluster;
use crate::model::evidence::recording::Recording;
use crate::planner::likely_mistakes::duplicate_files::{ClusterIdentity, ClusterIndex};

/// What `--live` names.
pub(crate) enum Recordings {
    /// A directory with a recording for each cluster.
    Folder(PathBuf),
    /// The recording of a single topology file, or why there is none. The errors of that file are reported first.
    One(Result<Box<Recording>, Finding>),
    Fleet(FleetRecording),
}

/// The recorded clusters of a fleet.
pub(crate) struct FleetRecording {
    by_file: RecordingsByFile,
    /// The files of the clusters that were observed.
    by_cluster: ClusterIndex<PathBuf>,
    /// The files that no longer exist and have no observation, by the names of their clusters.
    renamed_by_name: BTreeMap<String, PathBuf>,
}

/// Recorded clusters, by the [`resolved`] paths of their files.
pub(crate) type RecordingsByFile = BTreeMap<PathBuf, RecordedCluster>;

impl Recordings {
    /// Opens the recording for a single topology file.
    pub(crate) fn for_one(path: &Path) -> Self {
        if path.is_dir() || path.as_os_str().as_encoded_bytes().ends_with(b"/") {
            return Self::Folder(path.to_owned());
        }
        let text = match file::text(path, Input::Document) {
            Ok(text) => text,
            Err(unread) => return Self::One(Err(unread)),
        };

        let fleet = FleetRecording::parse(&text);
        if fleet.is_empty() {
            Self::One(file::parse_observation(&text, path).map(Box::new))
        } else {
            Self::Fleet(fleet)
        }
    }

    /// Opens the recordings for several topology files. Fails if `path` cannot have a recording for any of them.
    pub(crate) fn for_many(path: &Path) -> Result<Self, Finding> {
        if path.is_dir() {
            return Ok(Self::Folder(path.to_owned()));
        }

        let fleet = FleetRecording::parse(&file::text(path, Input::Document)?);
        if fleet.is_empty() {
            let message = format!("`{}` is not the recording of a fleet", path.display());
            return Err(Code::NotARecording.error(message).help(RECORD_FLEET));
        }
        Ok(Self::Fleet(fleet))
    }

    pub(crate) fn of(
        &self,
        file: &FleetFile,
        names: &FileNames<'_>,
    ) -> Result<Recording, Vec<Finding>> {
        match self {
            Self::Folder(folder) => Ok(file::observation(&names.recording(folder, file))?),
            Self::One(recording) => Ok(*recording.clone()?),
            Self::Fleet(fleet) => {
                let cluster = fleet.of(file).ok_or_else(|| missing(file).help(RECORD_FLEET))?;
                match &cluster.state {
                    Ok(state) => Ok(state.recording.clone()),
                    Err(why) => Err(not_recorded(cluster, why).help(RECORD_FLEET).into()),
                }
            }
        }
    }
}

const RECORD_FLEET: &str = "record the clusters again, with `observe` on the same files";

impl FleetRecording {
    pub(crate) fn parse(text: &str) -> Self {
        let by_file = parse_by_file(text);
        let (mut by_cluster, mut renamed_by_name) = (ClusterIndex::new(), BTreeMap::new());
        for (path, RecordedCluster { file, name, state, .. }) in &by_file {
            if let Ok(state) = state {
                by_cluster.insert(path, &ClusterIdentity::observed(file, &state.recording.live));
            } else if let Some(name) = name.as_ref().filter(|_| !path.exists()) {
                renamed_by_name.entry(name.clone()).or_insert_with(|| path.clone());
            }
        }
        Self { by_file, by_cluster, renamed_by_name }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_file.is_empty()
    }

    /// Returns the recording under the path of this file. A renamed file is recognized by its cluster's id or
    /// addresses, or by its name if the cluster was down.
    pub(crate) fn of(&self, file: &FleetFile) -> Option<&RecordedCluster> {
        self.by_file.get(&file.real_path).or_else(|| {
            let wanted = file.wanted().ok()?;
            let identity = ClusterIdentity::new(&wanted.source.file, &wanted.topology);
            let observed = self.by_cluster.first_matches(&identity);
            let down = self.renamed_by_name.get(&wanted.cluster.name);
            self.by_file.get(observed.into_iter().chain(down).min()?)
        })
    }
}

/// Parses the lines of a fleet's recording. Of two lines for one file, the later one counts.
pub(crate) fn parse_by_file(text: &str) -> RecordingsByFile {
    let clusters = RecordedCluster::from_lines(text).into_iter();
    clusters.map(|cluster| (resolved(cluster.file.as_ref()), cluster)).collect()
}

pub(crate) fn missing(file: &FleetFile) -> Finding {
    Code::NoUsableRecording.error(format!("there is no recording of `{}`", file.path.display()))
}

/// Builds the error for a cluster whose recording has only the reasons `why` it failed.
pub(crate) fn not_recorded(cluster: &RecordedCluster, why: &[Finding]) -> Finding {
    let RecordedCluster { file, observed_at, .. } = cluster;
    let is_down = why.iter().any(|finding| finding.is(Code::NoMemberResponds));
    let state = if is_down { "was down" } else { "could not be recorded" };
    Code::NoUsableRecording
        .error(format!("the cluster of `{file}` {state} at {observed_at}"))
        .details(why.iter().map(|finding| finding.message.clone()))
}
