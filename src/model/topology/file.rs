//! A loaded topology file: the one value from which the engine learns what the file says.

use std::ops::{Deref, DerefMut};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::finding::Finding;
use crate::model::cluster::member::Name;
use crate::model::topology::Topology;
use crate::model::topology::uncompared_settings::{UncomparedSettings, UncomparedWith};

/// A valid topology, and what is known about its file.
#[derive(Clone, Debug, Default)]
pub struct TopologyFile {
    /// The file's name and digest.
    pub source: Source,
    /// The desired state of the cluster.
    pub topology: Topology,
    /// Warnings about the file, and the errors that block a change, but not a command that only reads or recovers.
    pub warnings: Vec<Finding>,
    /// What this file did not compare before 0.8, if it is `etcdplan/v1`.
    pub uncompared_settings: Option<UncomparedSettings>,
    /// The members whose `address` stands for an http URL beyond loopback.
    pub implied_http: Vec<Name>,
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
    /// Returns this file without its warnings, which would distract from an outage.
    pub(crate) fn for_recovery(&self) -> Self {
        Self { warnings: Vec::new(), ..self.clone() }
    }

    /// Whether this is a v1 file that compared no settings before 0.8.
    pub(crate) fn has_never_compared(&self) -> bool {
        self.uncompared_settings.as_ref().is_some_and(|it| it.with == UncomparedWith::Anything)
    }
}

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
