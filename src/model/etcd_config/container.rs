//! A container of Docker or podman, as a unit, a compose file or the engine describes it.

pub(super) mod existing;

use std::net::SocketAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::model::etcd_config::BindMount;

/// The program that runs containers.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    JsonSchema,
    strum::Display,
    strum::EnumString,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
#[schemars(rename = "Engine")]
pub enum ContainerEngine {
    Docker,
    Podman,
}

/// The options of a container that are not etcd settings. The image counts as a setting, and paths in settings are
/// paths inside the container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ContainerSpec {
    pub engine: ContainerEngine,
    /// The container's name. `None` if it is generated, or if the container is identified by its Compose service.
    pub name: Option<String>,
    /// The bind mounts of host directories and files, with absolute paths.
    pub mounts: Vec<BindMount>,
    pub volumes: Vec<ContainerVolume>,
    /// The user to run as: `USER` or `USER:GROUP`, by number or by name. `None` uses the image's default.
    pub user: Option<String>,
    pub has_host_network: bool,
    /// The host ports that are forwarded into the container's own network.
    pub published_ports: Vec<u16>,
    /// The program that replaces the image's entry point. For an existing container, the program that it runs.
    pub entrypoint: Option<String>,
    /// The first word of the command that overrides the image's default. `None` if there is no such command, if it
    /// begins with a flag, or if this describes an existing container.
    pub command: Option<String>,
    /// The working directory in the container. `None` uses the image's default.
    pub working_dir: Option<String>,
    /// The entries that are added to the container's `/etc/hosts`, as `NAME:ADDRESS` or `NAME=ADDRESS`.
    pub extra_hosts: Vec<String>,
}

/// A volume that the container engine manages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ContainerVolume {
    /// The volume's name in the engine. `None` for an anonymous or in-memory volume, whose content is lost when the
    /// container is recreated.
    pub name: Option<String>,
    /// The path in the container.
    pub container: String,
}

impl ContainerSpec {
    /// Resolves `HOST:PORT` to a socket address with the container's `extra_hosts`, if the host is listed there.
    pub(crate) fn destination(&self, authority: &str) -> Option<String> {
        let (host, port) = authority.rsplit_once(':')?;
        let address = self
            .extra_hosts
            .iter()
            .find_map(|line| line.strip_prefix(host)?.strip_prefix([':', '=']))?;
        let address = address.trim_matches(['[', ']', ' ']).parse().ok()?;
        Some(SocketAddr::new(address, port.parse().ok()?).to_string())
    }
}
