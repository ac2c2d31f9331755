//! The recording of several clusters: one line of JSON for each topology file.
//!
//! A line is that cluster's [`Recording`] with the fields `file`, `name` and `lastChange`. If the cluster could not be
//! recorded, the line has only `file`, `name`, `observedAt` and `failure`.

use crate::model::evidence::hosts::unchecked;
use serde::{Deserialize, Serialize};

use crate::base::finding::{Finding, Severity};
use crate::base::json;
use crate::model::evidence::recording::Recording;
use crate::model::record::last_change::LastChange;

/// One cluster in the recording of a fleet.
#[derive(Clone, Debug)]
pub(crate) struct RecordedCluster {
    /// The topology file, as `observe` was given it.
    pub file: String,
    /// The file's `cluster.name`, unless the file is invalid.
    pub name: Option<String>,
    /// When the cluster was asked: UTC, RFC 3339, whole seconds.
    pub observed_at: String,
    /// What was seen, or why nothing was.
    pub state: Result<RecordedState, Vec<Finding>>,
}

/// All that a rollout needs to know of a cluster.
#[derive(Clone, Debug)]
pub(crate) struct RecordedState {
    pub recording: Recording,
    pub last_change: Option<LastChange>,
}

/// The fields that a line has beside those of its recording.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct LineFields {
    file: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    last_change: Option<LastChange>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    failure: Vec<Finding>,
}

/// The one field of a recording that a failure has too.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ObservedAt {
    observed_at: String,
}

#[derive(Serialize)]
struct Line<T> {
    #[serde(flatten)]
    fields: LineFields,
    #[serde(flatten)]
    rest: T,
}

impl RecordedState {
    /// Returns a warning for each host that could not be read.
    pub(crate) fn unread_hosts(&self) -> Vec<Finding> {
        let sites = self.recording.evidence.hosts.iter().flat_map(|hosts| &hosts.0);
        sites.filter_map(|site| site.facts().err()).map(unchecked).collect()
    }
}

impl RecordedCluster {
    pub(crate) fn seen(file: String, name: Option<String>, state: RecordedState) -> Self {
        Self { file, name, observed_at: state.recording.live.observed_at.clone(), state: Ok(state) }
    }

    /// Keeps only the headlines of the errors: their details may quote a file or a program, and so a secret.
    pub(crate) fn unseen(
        file: String,
        name: Option<String>,
        observed_at: String,
        why: &[Finding],
    ) -> Self {
        let headline = |finding: &Finding| Finding {
            details: Vec::new(),
            help: Vec::new(),
            at: Vec::new(),
            ..finding.clone()
        };
        let errors = why.iter().filter(|finding| finding.severity > Severity::Warning);
        Self { file, name, observed_at, state: Err(errors.map(headline).collect()) }
    }

    /// Parses the lines that name a file. A line whose recording cannot be read counts as a failure of that cluster
    /// only.
    pub(crate) fn from_lines(text: &str) -> Vec<Self> {
        let parse = |line: &str| {
            let LineFields { file, name, last_change, failure } = json::read(line).ok()?;
            let ObservedAt { observed_at } = json::read(line).ok()?;
            let state = if failure.is_empty() {
                let recording = Recording::from_json(line).map_err(Vec::from);
                recording.map(|recording| RecordedState { recording, last_change })
            } else {
                Err(failure.into_iter().map(Finding::into_error).collect())
            };
            Some(Self { file, name, observed_at, state })
        };
        text.lines().filter(|line| line.contains("\"file\"")).filter_map(parse).collect()
    }

    pub(crate) fn to_line(&self) -> String {
        let fields = LineFields {
            file: self.file.clone(),
            name: self.name.clone(),
            ..LineFields::default()
        };
        let line = match self.state.clone() {
            Ok(RecordedState { recording, last_change }) => serde_json::to_string(&Line {
                fields: LineFields { last_change, ..fields },
                rest: recording,
            }),
            Err(failure) => serde_json::to_string(&Line {
                fields: LineFields { failure, ..fields },
                rest: ObservedAt { observed_at: self.observed_at.clone() },
            }),
        };
        line.unwrap_or_default() + "\n"
    }
}
