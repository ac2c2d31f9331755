//! Data that a restore has created, and on which etcd has never started. Its first start gives up the old cluster.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::model::cluster::member::ClusterId;
use crate::model::cluster::op::Origin;

/// The name of the restore marker. It is in `member/`, so it appears, moves and disappears together with the restored
/// data.
pub(crate) const MARKER_FILE: &str = "restored.json";

/// Restored data on which etcd has never started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct UnstartedRestore {
    /// The marker that the restore left. Absent if an `exec` program or a release before 0.6 has restored the data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub marker: Option<RestoreMarker>,
}

/// The parameters of a restore, which it saves on its host so that anyone can plan it again.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RestoreMarker {
    pub(crate) from: Origin,
    /// The token from which etcd has derived the new ids.
    pub(crate) token: String,
    pub(crate) raise_revisions: u64,
    /// The old cluster. Absent if nothing was left of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) replaces: Option<ClusterId>,
}

impl UnstartedRestore {
    /// Where the data came from, if that is known.
    pub(crate) fn origin(&self) -> Option<&Origin> {
        Some(&self.marker.as_ref()?.from)
    }

    /// Describes where the data came from, for messages.
    pub(crate) fn source(&self) -> String {
        match self.origin() {
            Some(Origin::Backup { path, .. }) => format!("the backup `{path}`"),
            Some(Origin::Log) => "that member's old data".to_owned(),
            None => "a backup or an old disk".to_owned(),
        }
    }

    /// Describes the writes that are lost if etcd starts on this data.
    pub(crate) fn lost_writes(&self) -> &'static str {
        match self.origin() {
            Some(Origin::Backup { .. }) => "all writes after the backup",
            Some(Origin::Log) => "any writes that only the lost members have",
            None => "the writes that the restored data lacks",
        }
    }
}
