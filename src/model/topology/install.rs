//! The `install` section: where etcd's binaries come from.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Lets etcdplan install etcd on new hosts, and change its version on the others.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Install {
    /// An https URL with the layout of etcd's releases, or a directory of release archives, relative to this file. Both
    /// have `SHA256SUMS`.
    pub from: String,
}

impl Install {
    pub(crate) fn is_url(&self) -> bool {
        is_url(&self.from)
    }
}

pub(super) fn is_url(source: &str) -> bool {
    source.contains("://")
}
