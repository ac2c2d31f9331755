//! A member that runs under Docker or podman.

use std::path::{Path, PathBuf};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::json::is_default;
use crate::config::{ComposeProject, Engine, Mount};

/// The container in which etcd will start next.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Container {
    pub engine: Engine,
    pub is_engine_up: bool,
    /// The folder in which the engine keeps its containers.
    #[serde(default, skip_serializing_if = "is_default")]
    pub store: Option<String>,
    /// The ids of the member's containers that exist, and the name of its next one if that is known.
    pub names: Vec<String>,
    /// Folders of the host, and named volumes.
    pub mounts: Vec<Mount>,
    /// The paths inside that a new container would not find again, or that the host sees only while it runs.
    #[serde(default, skip_serializing_if = "is_default")]
    pub unreliable: Vec<String>,
    /// `USER` or `USER:GROUP`, unless the image decides.
    #[serde(default, skip_serializing_if = "is_default")]
    pub user: Option<String>,
    /// The folder inside from which relative paths start.
    #[serde(default, skip_serializing_if = "is_default")]
    pub working_dir: Option<String>,
    /// The restart policy in its compose file.
    #[serde(default, skip_serializing_if = "is_default")]
    pub restart_policy: Option<String>,
    pub has_host_network: bool,
    /// The ports of the host that lead into a network of its own.
    #[serde(default, skip_serializing_if = "is_default")]
    pub published_ports: Vec<u16>,
}

/// A container that its engine keeps running, without a unit.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Standalone {
    /// `container NAME`, or `service NAME in FOLDER` for compose.
    pub name: String,
    pub container: Container,
    /// Where a new container is made from. Without it, only the existing one can be started.
    pub compose: Option<Compose>,
    /// Whether the engine starts the existing container at boot.
    pub starts_at_boot: bool,
    /// Whether it runs etcd for this member, or did so until it was stopped.
    pub owns_data: bool,
}

/// A service of Docker Compose.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Compose {
    pub project: ComposeProject,
    pub service: String,
}

/// What happens if compose makes a member's container again.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Recreation {
    /// Whether the file or its image has changed since the container was made, so that any start makes it again.
    /// Some versions of compose also say so of an unchanged service with an `env_file`.
    pub is_due: bool,
    /// Compose 1 fails on an image of Docker 26 or later, after it has stopped the old container.
    pub would_fail: bool,
    /// What only the existing container has, in words.
    pub losses: Vec<String>,
    /// The files that were put into it.
    pub files: Vec<String>,
}

/// A way to run a container that etcdplan refuses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Unsupported {
    /// A swarm decides where and whether it runs.
    Swarm,
    /// The engine belongs to a user, so root does not see its containers.
    Rootless,
    /// Bitnami's entry point changes members and deletes data by itself.
    Bitnami,
    /// The engine deletes the container when it stops, and no file describes it.
    RemovedAtStop,
}

impl Container {
    /// Where a path inside is on the host. `None`: it is in no volume that lasts.
    pub(crate) fn host_path(&self, path: &str) -> Option<String> {
        let path = &Path::new(self.working_dir.as_deref().unwrap_or("/"))
            .join(path)
            .components()
            .collect::<PathBuf>()
            .display()
            .to_string();
        Mount::on_host(&self.mounts, path).filter(|_| !self.is_unreliable(path))
    }

    /// The closest mount decides.
    pub(crate) fn is_unreliable(&self, path: &str) -> bool {
        let depth = |folder: &String| Path::new(path).starts_with(folder).then_some(folder.len());
        self.unreliable.iter().filter_map(depth).max()
            > self.mounts.iter().filter_map(|mount| depth(&mount.container)).max()
    }
}
