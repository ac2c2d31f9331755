//! A loaded topology file: the one value from which the engine learns what the file says.

use std::ops::{Deref, DerefMut};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::finding::Finding;
use crate::base::json;
use crate::base::text::sha256;
use crate::topology::{ExtraPolicy, Hooks, SshAccess, Topology};

/// Everything that a valid topology file says. It extends the released `Topology`, which cannot get new fields.
#[derive(Clone, Debug, Default)]
pub struct TopologyFile {
    /// The file's name and digest.
    pub source: Source,
    /// The desired state of the cluster, which plans store in their `topology`.
    pub topology: Topology,
    /// The policies that `Policy` has no field for.
    pub extra_policy: ExtraPolicy,
    /// The programs that run before and after steps: `hooks`.
    pub hooks: Hooks,
    /// How etcd is reached through its hosts: `connect.via`, `sshLike` and `credentials`.
    pub access: SshAccess,
    /// Warnings about the file, and violations of its voter policy. Those violations block a change, but not a command
    /// that only reads or recovers.
    pub warnings: Vec<Finding>,
    /// The warning that the file has settings which its plans do not compare. It is not among `warnings`, because only
    /// `validate` and a change that reads no host show it.
    pub uncompared_settings: Option<Finding>,
}

/// The topology file from which a plan was made.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Source {
    /// The topology file, as the user named it.
    pub file: String,
    /// The SHA-256 digest of the file's text.
    pub sha256: String,
}

impl TopologyFile {
    /// Returns the file from which a diagnosis plans its commands. `policy.syncSettings` is off, because a diagnosis
    /// does not have the cluster's record of its settings.
    pub(crate) fn for_advice(&self) -> Self {
        let mut file = self.clone();
        file.extra_policy.syncs_settings = false;
        file
    }

    /// Returns a digest of the hooks, `onFailedJoin`, `syncSettings` and ssh access, or `None` if all have their
    /// defaults.
    pub(crate) fn extras_digest(&self) -> Option<String> {
        let policy = &self.extra_policy;
        let extras = (self.hooks.clone(), policy.removes_failed_joins, policy.syncs_settings);
        if self.access.is_needed() {
            return Some(sha256(json::write(&(extras, &self.access)).as_bytes()));
        }
        (!json::is_default(&extras)).then(|| sha256(json::write(&extras).as_bytes()))
    }
}

/// Wraps a topology, with defaults for the hooks, ssh access and extra policies.
impl From<Topology> for TopologyFile {
    fn from(topology: Topology) -> Self {
        Self { topology, ..Self::default() }
    }
}

impl Deref for TopologyFile {
    type Target = Topology;

    fn deref(&self) -> &Topology {
        &self.topology
    }
}

impl DerefMut for TopologyFile {
    fn deref_mut(&mut self) -> &mut Topology {
        &mut self.topology
    }
}
