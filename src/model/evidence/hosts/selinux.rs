//! What an enforcing SELinux policy says about the start of a unit.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The result of checking a start against the SELinux policy. It is empty on a host that enforces none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Selinux {
    /// The accesses that the start needs and SELinux would deny.
    pub denials: Vec<SelinuxDenial>,
    /// Whether some access could not be checked.
    pub is_incomplete: bool,
}

/// One access that SELinux would deny.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Denial")]
pub(crate) struct SelinuxDenial {
    /// The kind of access that would be denied.
    pub access: FileAccess,
    /// The file or folder that SELinux would deny access to. It may not exist yet.
    pub path: String,
    /// The SELinux type that the path has, or would get.
    pub label: String,
    /// The SELinux type of the process.
    pub domain: String,
    /// The path or its nearest existing parent, if its label differs from the one in the policy.
    pub mislabelled: Option<String>,
}

/// The kind of access to a path that etcd needs in order to start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) enum FileAccess {
    Run,
    Read,
    Write,
}
