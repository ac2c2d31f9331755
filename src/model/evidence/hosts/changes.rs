//! The settings that a plan writes, and their diff.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::model::cluster::member::Name;
use crate::model::etcd_config::{SettingLocation, SettingName};
use crate::model::evidence::originals::is_placeholder;
use crate::model::evidence::secret_values::{OTHER, WITHHELD, is_secret};

/// The settings that are written for one member.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub(crate) struct MemberChanges {
    /// The member's name in the plan.
    pub member: Name,
    /// The host that the settings are written to.
    pub host: String,
    /// For a new pod or container: its data directory on the host. Its settings contain the path inside the
    /// container.
    #[serde(rename = "dataDir", default, skip_serializing_if = "Option::is_none")]
    pub data_dir: Option<String>,
    pub changes: Vec<SettingChange>,
}

/// A setting that changes. A secret value appears as `(withheld)` if it is the value in the topology file, and
/// as `(secret)` otherwise.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub(crate) struct SettingChange {
    /// The name of the setting.
    #[serde(rename = "name")]
    pub key: SettingName,
    /// The value stored on the host. Absent if the setting is not set there.
    pub from: Option<String>,
    /// The new value. Absent if the setting is removed.
    pub to: Option<String>,
    #[serde(flatten)]
    pub place: SettingLocation,
}

impl SettingChange {
    /// Groups changes by the file that they are written to.
    pub(crate) fn by_file(changes: &[Self]) -> BTreeMap<&str, Vec<&Self>> {
        let mut files = BTreeMap::<_, Vec<_>>::new();
        for change in changes {
            files.entry(change.place.file.as_str()).or_default().push(change);
        }
        files
    }

    /// Whether the new value is a secret, which the driver fills in.
    pub(crate) fn writes_secret(&self) -> bool {
        self.to.as_deref() == Some(WITHHELD)
    }

    /// Returns the line that is removed, in the syntax of its file.
    pub(crate) fn old_line(&self) -> Option<String> {
        self.from.as_ref().map(|value| self.line(value))
    }

    /// Returns the line that is added, in the syntax of its file.
    pub(crate) fn new_line(&self) -> Option<String> {
        self.to.as_ref().map(|value| self.line(value))
    }

    /// Returns the removed and the added line, with the `-` and `+` prefixes of a diff.
    pub(crate) fn diff(&self) -> impl Iterator<Item = String> {
        let old = self.old_line().map(|line| format!("- {line}"));
        old.into_iter().chain(self.new_line().map(|line| format!("+ {line}")))
    }

    /// Formats the setting with this value. A plan that an earlier release has saved may hold a secret.
    fn line(&self, value: &str) -> String {
        let is_unredacted = !is_placeholder(value) && is_secret(self.key.as_str(), value);
        self.place.syntax.line(&self.key, if is_unredacted { OTHER } else { value })
    }
}
