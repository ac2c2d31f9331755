//! What a reboot of a host would do, besides restarting its member.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::json::is_default;
use crate::model::evidence::hosts::disks::ListedMount;

/// The facts about a host that show what a reboot would do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct BootFacts {
    /// The units that the supervisor needs in order to start etcd, and that do not start at boot.
    #[serde(skip_serializing_if = "is_default")]
    pub disabled_units: Vec<String>,
    /// The mount point of the data or the WAL, if that file system is in memory.
    #[serde(skip_serializing_if = "is_default")]
    pub volatile_mount: Option<String>,
    /// The mount point of the data or the WAL, if neither `/etc/fstab` nor a unit mounts it.
    #[serde(skip_serializing_if = "is_default")]
    pub unlisted_mount: Option<String>,
    /// The mounts that decide where the data and the WAL are after a boot.
    #[serde(skip_serializing_if = "is_default")]
    pub mounts: Vec<ListedMount>,
    /// The data directories of the other etcd servers that run on the host.
    #[serde(skip_serializing_if = "is_default")]
    pub other_etcds: Vec<String>,
    /// Whether the etcdplan that probed the host runs on it.
    #[serde(skip_serializing_if = "is_default")]
    pub runs_etcdplan: bool,
    /// The address that etcdplan's ssh login came from, which is that of the jump host if there is one.
    #[serde(skip_serializing_if = "is_default")]
    pub login_from: Option<String>,
}
