//! A loaded topology file: the one value from which the engine learns what the file says.

use std::ops::{Deref, DerefMut};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::finding::Finding;
use crate::base::json;
use crate::base::text::sha256;
use crate::topology::uncompared_settings::{UncomparedSettings, UncomparedWith};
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
    /// What this file did not compare before 0.8, if it is `etcdplan/v1`.
    pub uncompared_settings: Option<UncomparedSettings>,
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
    /// Whether this is a v1 file that compared no settings before 0.8.
    pub(crate) fn has_never_compared(&self) -> bool {
        self.uncompared_settings.as_ref().is_some_and(|it| it.with == UncomparedWith::Anything)
    }

    /// Returns a digest of the hooks, `onFailedJoin` and ssh access, and of whether the file has ever compared its
    /// settings. Stored ids depend on it. Returns `None` for a v1 file with none of these.
    pub(crate) fn extras_digest(&self) -> Option<String> {
        let removes_failed_joins = self.extra_policy.removes_failed_joins;
        let extras = (self.hooks.clone(), removes_failed_joins, !self.has_never_compared());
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
