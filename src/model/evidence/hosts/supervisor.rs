//! What starts a member's etcd: a systemd unit, the kubelet, or a container engine.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::help::{Hint, HintTask};
use crate::base::json::is_default;
use crate::base::url::Urls;
use crate::model::etcd_config::{BindMount, ContainerEngine, SystemdCredential, UnitHardening};
use crate::model::evidence::hosts::{Container, StandaloneContainer};

/// The service manager that starts a member's etcd.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Supervisor {
    /// No supervisor was found.
    #[default]
    Unknown,
    /// A systemd unit.
    Unit(SupervisingUnit),
    /// The kubelet, from the manifest of a static pod.
    Kubelet(Kubelet),
    /// Docker or podman, by the restart policy of a container.
    Engine(StandaloneContainer),
}

/// A systemd unit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(rename = "Unit")]
pub struct SupervisingUnit {
    pub name: String,
    pub is_masked: bool,
    /// Whether systemd refused to load the unit.
    #[serde(skip_serializing_if = "is_default")]
    pub is_rejected: bool,
    /// Whether the unit was edited while etcd ran, and systemd has not read it since.
    #[serde(skip_serializing_if = "is_default")]
    pub needs_reload: bool,
    /// An environment file that the unit requires, and that does not exist.
    #[serde(skip_serializing_if = "is_default")]
    pub missing_file: Option<String>,
    /// The user that runs etcd. With a dynamic user, root stands in as the owner of new files.
    pub user: String,
    pub working_directory: String,
    #[serde(skip_serializing_if = "is_default")]
    pub sandbox: UnitHardening,
    /// The binary that the unit starts, if known.
    pub program: Option<String>,
    /// Whether the binary in `program` is missing.
    #[serde(skip_serializing_if = "is_default")]
    pub lacks_program: bool,
    /// The container in which the unit runs etcd. `program` is then the container engine.
    #[serde(skip_serializing_if = "is_default")]
    pub container: Option<Box<Container>>,
    /// Whether podman generates the unit from a Quadlet file. etcdplan masks such a unit to keep it stopped, so it does
    /// not report that mask.
    #[serde(skip_serializing_if = "is_default")]
    pub is_quadlet: bool,
    /// Whether the unit runs etcd on this data, or is taken to be set up for that. Only then is it stopped for this
    /// member.
    pub owns_data: bool,
}

/// A static pod.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Kubelet {
    /// Whether the kubelet runs.
    pub runs: bool,
    /// The path at which the kubelet reads the manifest.
    pub manifest: String,
    pub state: ManifestState,
    /// Other manifests for the same data, such as a backup copy in the same folder.
    pub copies: Vec<String>,
    pub mounts: Vec<BindMount>,
    /// The URLs of the kubelet's health probes.
    #[serde(default)]
    pub probes: Urls,
    /// Whether the manifest exists on the host, and runs etcd on this data.
    pub owns_data: bool,
}

/// Whether the kubelet sees a manifest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum ManifestState {
    /// The kubelet reads the manifest.
    Active,
    /// The member was stopped: its manifest has a name that the kubelet ignores.
    Parked,
    /// The host has no etcd manifest yet. One is written when the member starts.
    Absent,
}

impl ManifestState {
    /// Returns the hidden path that `stop/static_pod.sh` renames a manifest to, so that the kubelet ignores it.
    pub(crate) fn parked(manifest: &str) -> String {
        let (folder, name) = manifest.rsplit_once('/').unwrap_or(("", manifest));
        format!("{folder}/.{name}.stopped")
    }

    /// Tells from a manifest's file name whether the kubelet reads it, and returns the path that it has when active.
    pub(crate) fn of_file(path: &str) -> (Self, String) {
        let (folder, name) = path.rsplit_once('/').unwrap_or(("", path));
        match name.strip_circumfix('.', ".stopped") {
            Some(name) => (Self::Parked, format!("{folder}/{name}")),
            None => (Self::Active, path.to_owned()),
        }
    }
}

/// A unit, manifest or container that is certain to start etcd.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Starter")]
pub enum EtcdStarter {
    /// A unit that runs or is enabled.
    Unit(String),
    /// A manifest that a kubelet reads.
    Manifest(String),
    /// A container that runs or has a restart policy, by its name or id.
    Container(ContainerEngine, String),
}

impl EtcdStarter {
    pub(crate) fn name(&self) -> String {
        match self {
            Self::Unit(unit) => format!("`{unit}`"),
            Self::Manifest(file) => format!("the static pod `{file}`"),
            Self::Container(_, name) => format!("the container `{name}`"),
        }
    }

    pub(crate) fn how_to_disable(&self) -> Hint {
        match self {
            Self::Unit(unit) => Hint::default()
                .asks(HintTask::Disable)
                .run_on_host(format!("sudo systemctl disable --now {unit}")),
            Self::Manifest(file) => Hint::new(format!("move `{file}` out of its directory")),
            Self::Container(engine, name) => Hint::default().run_on_host(format!(
                "sudo {engine} update --restart=no {name} && sudo {engine} stop {name}"
            )),
        }
    }
}

impl Supervisor {
    /// Translates a path in etcd's settings to the host. Returns `None` if it exists only inside a container, or only
    /// while the unit runs.
    pub(crate) fn host_path(&self, path: &str) -> Option<String> {
        match self {
            Self::Kubelet(kubelet) => BindMount::on_host(&kubelet.mounts, path),
            Self::Engine(StandaloneContainer { container, .. }) => container.host_path(path),
            Self::Unit(SupervisingUnit { container: Some(container), .. }) => {
                container.host_path(path)
            }
            Self::Unit(unit) if !path.starts_with('/') => {
                Some(format!("{}/{path}", unit.working_directory.trim_end_matches('/')))
            }
            Self::Unit(unit) => match unit.sandbox.credential(path) {
                Some(SystemdCredential::File(source)) => Some(source),
                Some(SystemdCredential::Opaque) => None,
                None => Some(path.to_owned()),
            },
            Self::Unknown => Some(path.to_owned()),
        }
    }

    /// Returns the container of Docker or podman that etcd runs in.
    pub(crate) fn container(&self) -> Option<&Container> {
        match self {
            Self::Unit(unit) => unit.container.as_deref(),
            Self::Engine(standalone) => Some(&standalone.container),
            Self::Kubelet(_) | Self::Unknown => None,
        }
    }

    /// Returns the path where the supervisor records whether etcd starts at boot.
    pub(crate) fn boot_record(&self) -> Option<&str> {
        match self {
            Self::Unit(_) => Some("/etc/systemd/system"),
            Self::Kubelet(kubelet) => Some(&kubelet.manifest),
            Self::Engine(standalone) => standalone.container.store.as_deref(),
            Self::Unknown => None,
        }
    }

    /// Returns the paths outside etcd's data that must be writable for a start under this supervisor.
    pub(crate) fn work_folders(&self) -> Vec<&str> {
        let own: &[&str] = match self {
            Self::Unit(_) => &["/run/systemd/system"],
            Self::Kubelet(kubelet) => &["/var/log/pods", &kubelet.manifest],
            Self::Engine(_) | Self::Unknown => &[],
        };
        own.iter()
            .copied()
            .chain(self.container().and_then(|container| container.store.as_deref()))
            .collect()
    }

    /// Returns the mounts of the pod or container, or `None` if etcd runs directly on the host.
    pub(crate) fn mounts(&self) -> Option<&[BindMount]> {
        if let Self::Kubelet(kubelet) = self {
            Some(&kubelet.mounts)
        } else {
            Some(&self.container()?.mounts)
        }
    }

    /// Whether the supervisor runs etcd on the member's data, or is taken to be set up for that. Only then is it
    /// stopped for that member.
    pub(crate) const fn owns_data(&self) -> bool {
        match self {
            Self::Unit(SupervisingUnit { owns_data, .. })
            | Self::Kubelet(Kubelet { owns_data, .. })
            | Self::Engine(StandaloneContainer { owns_data, .. }) => *owns_data,
            Self::Unknown => false,
        }
    }

    /// Returns the unit, if it runs etcd itself and not in a container.
    pub(crate) const fn plain_unit(&self) -> Option<&SupervisingUnit> {
        if let Self::Unit(unit @ SupervisingUnit { container: None, .. }) = self {
            Some(unit)
        } else {
            None
        }
    }

    /// Returns the credential that a path in etcd's settings names.
    pub(crate) fn credential(&self, path: &str) -> Option<SystemdCredential> {
        self.sandbox()?.credential(path)
    }

    pub(crate) fn sandbox(&self) -> Option<&UnitHardening> {
        Some(&self.plain_unit()?.sandbox)
    }

    /// Names the user who must be able to read the file at a path in etcd's settings.
    pub(crate) fn reader(&self, path: &str) -> &str {
        match self {
            _ if self.credential(path).is_some() => "root",
            _ if self.container().is_some() => "the container's user",
            Self::Unit(unit) if unit.sandbox.dynamic_user.is_some() => "the unit's dynamic user",
            Self::Unit(_) | Self::Kubelet(_) | Self::Engine(_) | Self::Unknown => self.user(),
        }
    }

    /// Returns the name of the unit or the container, or the path of the manifest.
    pub(crate) fn name(&self) -> Option<&str> {
        match self {
            Self::Unit(unit) => Some(&unit.name),
            Self::Kubelet(kubelet) => Some(&kubelet.manifest),
            Self::Engine(standalone) => Some(&standalone.name),
            Self::Unknown => None,
        }
    }

    pub(crate) fn starter(&self) -> Option<EtcdStarter> {
        match self {
            Self::Unit(unit) => Some(EtcdStarter::Unit(unit.name.clone())),
            Self::Kubelet(pod) => Some(EtcdStarter::Manifest(pod.manifest.clone())),
            Self::Engine(StandaloneContainer { container, .. }) => {
                Some(EtcdStarter::Container(container.engine, container.names.first()?.clone()))
            }
            Self::Unknown => None,
        }
    }

    /// Returns the user of a unit that runs etcd without a container, and `root` for any other supervisor.
    pub(crate) fn user(&self) -> &str {
        self.plain_unit().map_or("root", |unit| &unit.user)
    }
}
