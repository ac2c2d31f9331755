//! A container of Docker or podman, as a unit, a compose file or the engine describes it.

pub(super) mod existing;

use std::net::SocketAddr;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::config::Mount;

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
pub(crate) enum Engine {
    Docker,
    Podman,
}

/// All about a container that is no setting of etcd. Its image is among the settings, whose paths are paths inside it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ContainerSpec {
    pub engine: Engine,
    /// `None`: the engine or compose makes one up.
    pub name: Option<String>,
    /// The folders and files of the host that it mounts, by their absolute paths.
    pub mounts: Vec<Mount>,
    pub volumes: Vec<Volume>,
    /// `USER` or `USER:GROUP`, by number or by a name that the host knows. `None`: the image decides.
    pub user: Option<String>,
    pub has_host_network: bool,
    /// The ports of the host that lead into a network of its own.
    pub published_ports: Vec<u16>,
    /// The program that replaces the image's entry point.
    pub entrypoint: Option<String>,
    /// The first word of the command that replaces the image's, unless that word is a flag.
    pub command: Option<String>,
    /// `None`: the image decides.
    pub working_dir: Option<String>,
    /// The lines that are added to its `/etc/hosts`, as `NAME:ADDRESS` or `NAME=ADDRESS`.
    pub extra_hosts: Vec<String>,
}

/// A volume that the engine keeps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Volume {
    /// Its name in the engine. `None`: it is anonymous, or in memory, so a new container does not find it again.
    pub name: Option<String>,
    /// The path in the container.
    pub container: String,
}

impl ContainerSpec {
    /// Where `HOST:PORT` leads from inside.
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
