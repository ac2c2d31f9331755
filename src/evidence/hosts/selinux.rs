//! What an enforcing SELinux policy says about the start of a unit.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The answers of the SELinux policy. It is empty on a host that enforces none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Selinux {
    /// What the start needs, and would be denied.
    pub denials: Vec<Denial>,
    /// Whether a question was left without an answer.
    pub is_incomplete: bool,
}

/// One access that SELinux would deny.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Denial {
    /// What the path is needed for.
    pub access: FileAccess,
    /// The file or folder, which may not exist yet.
    pub path: String,
    /// The type that it has, or would get.
    pub label: String,
    /// The type of the process.
    pub domain: String,
    /// The path or its nearest existing folder, if the policy has another label for that.
    pub mislabelled: Option<String>,
}

/// What a start does with a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) enum FileAccess {
    Run,
    Read,
    Write,
}
