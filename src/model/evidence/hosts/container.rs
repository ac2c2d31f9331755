//! A member that runs under Docker or podman.

use std::path::{Path, PathBuf};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::json::is_default;
use crate::model::etcd_config::{BindMount, ComposeProject, ContainerEngine};

/// The container in which etcd will start next.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Container {
    pub engine: ContainerEngine,
    pub is_engine_up: bool,
    /// The folder in which the engine keeps its containers.
    #[serde(default, skip_serializing_if = "is_default")]
    pub store: Option<String>,
    /// The ids of the member's containers that exist, and the name of its next one if that is known.
    pub names: Vec<String>,
    /// The host directories and named volumes that are mounted into the container.
    pub mounts: Vec<BindMount>,
    /// The paths in the container whose content a new container would lose, or that the host sees only while it runs.
    #[serde(default, skip_serializing_if = "is_default")]
    pub unreliable: Vec<String>,
    /// The user that etcd runs as: `USER` or `USER:GROUP`. Absent if the image decides.
    #[serde(default, skip_serializing_if = "is_default")]
    pub user: Option<String>,
    /// The working directory in the container, from which relative paths start.
    #[serde(default, skip_serializing_if = "is_default")]
    pub working_dir: Option<String>,
    /// The restart policy in the container's compose file.
    #[serde(default, skip_serializing_if = "is_default")]
    pub restart_policy: Option<String>,
    pub has_host_network: bool,
    /// The host ports that are forwarded into the container's own network.
    #[serde(default, skip_serializing_if = "is_default")]
    pub published_ports: Vec<u16>,
}

/// A container that its engine keeps running, without a unit.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Standalone")]
pub struct StandaloneContainer {
    /// The name in messages: `container NAME`, or `service NAME in FOLDER` for compose.
    pub name: String,
    pub container: Container,
    /// The compose service that can recreate the container. Without one, only the existing container can be started.
    pub compose: Option<ComposeServiceRef>,
    /// Whether the engine starts the existing container at boot.
    pub starts_at_boot: bool,
    /// Whether the container runs etcd on this member's data, or is set up to do so.
    pub owns_data: bool,
}

/// A service of Docker Compose.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Compose")]
pub struct ComposeServiceRef {
    pub project: ComposeProject,
    pub service: String,
}

/// The consequences of compose recreating a member's container.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Recreation")]
pub(crate) struct ContainerRecreation {
    /// Whether the next start recreates the container, because its compose file or image has changed. Some versions of
    /// compose also report this for an unchanged service with an `env_file`.
    pub is_due: bool,
    /// Whether recreating the container would fail. Compose 1 fails on an image of Docker 26 or later, after it has
    /// stopped the old container.
    pub would_fail: bool,
    /// Descriptions of what the existing container has and a new one would lack.
    pub losses: Vec<String>,
    /// The files that were added to the existing container.
    pub files: Vec<String>,
}

/// A way to run a container that etcdplan refuses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Unsupported")]
pub(crate) enum UnsupportedContainer {
    /// Docker Swarm decides where and whether the container runs.
    Swarm,
    /// The engine belongs to a user, so root does not see its containers.
    Rootless,
    /// Bitnami's entry point changes members and deletes data by itself.
    Bitnami,
    /// The engine deletes the container when it stops, and no file describes it.
    RemovedAtStop,
}

impl Container {
    /// Translates a path in the container to the host. Returns `None` if it is not in a persistent volume.
    pub(crate) fn host_path(&self, path: &str) -> Option<String> {
        let path = &Path::new(self.working_dir.as_deref().unwrap_or("/"))
            .join(path)
            .components()
            .collect::<PathBuf>()
            .display()
            .to_string();
        if self.is_unreliable(path) {
            return None;
        }
        BindMount::on_host(&self.mounts, path)
    }

    /// Whether a path in the container is under one of the `unreliable` paths. The closest mount decides.
    pub(crate) fn is_unreliable(&self, path: &str) -> bool {
        let depth = |folder: &String| Path::new(path).starts_with(folder).then_some(folder.len());
        self.unreliable.iter().filter_map(depth).max()
            > self.mounts.iter().filter_map(|mount| depth(&mount.container)).max()
    }
}
