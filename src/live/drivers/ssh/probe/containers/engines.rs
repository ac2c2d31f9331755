//! Parses what Docker and podman report about a host. Both print nearly the same JSON, which Docker also keeps on disk.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::live::drivers::ssh::probe::parse::{RawProcess, variables};
use crate::live::drivers::ssh::probe::session::ProbeAnswer;
use crate::model::etcd_config::{
    BindMount, ComposeProject, ContainerCommand, ContainerEngine, ContainerRuntimeOptions,
    ContainerSpec, ContainerVolume,
};
use crate::model::evidence::hosts::ComposeServiceRef;

#[derive(Default)]
pub(in crate::live::drivers::ssh::probe) struct ContainerEngines {
    /// The engines that are installed, and whether each answers.
    pub is_up: BTreeMap<ContainerEngine, bool>,
    /// The directory in which each engine keeps its containers.
    pub stores: BTreeMap<ContainerEngine, String>,
    /// The containers that may run a member. The kubelet's are excluded, because they are found by their manifests.
    pub containers: Vec<RawContainer>,
    /// The directories with a compose file that mentions etcd.
    pub compose_folders: BTreeSet<String>,
    /// The host directory of each volume that was looked up, or `None` if the volume has no permanent one.
    pub volumes: BTreeMap<(ContainerEngine, String), Option<String>>,
}

#[derive(Clone)]
pub(in crate::live::drivers::ssh::probe) struct RawContainer {
    pub id: String,
    pub image_id: String,
    pub spec: ContainerSpec,
    pub command: ContainerCommand,
    /// The container's current mounts, including anonymous volumes.
    pub mounts: Vec<BindMount>,
    pub is_removed_at_stop: bool,
    is_running: bool,
    pid: Option<u64>,
    pub surroundings: ContainerRuntimeOptions,
    labels: Value,
}

impl ContainerEngines {
    pub(in crate::live::drivers::ssh::probe) fn parse(
        answer: &ProbeAnswer,
        processes: &[RawProcess],
    ) -> Self {
        let mut engines = Self::default();
        for record in answer.records("engine") {
            let Some(engine) = record.get("engine").and_then(|name| name.parse().ok()) else {
                continue;
            };
            engines.is_up.insert(engine, record.get("up").is_some());
            engines.stores.extend(record.get("store").map(|store| (engine, store.to_owned())));

            let all = record.all("container").filter_map(|json| serde_json::from_str(json).ok());
            let is_member = |container: &RawContainer| {
                let holds_database = processes.iter().any(|process| container.has(process));
                container.label("io.kubernetes.pod.name").is_none()
                    && (holds_database
                        || (container.command.may_run_etcd() && !container.is_one_off()))
            };
            engines.containers.extend(
                all.filter_map(|json| RawContainer::parse(engine, &json)).filter(is_member),
            );
            engines.compose_folders.extend(
                record.all("compose").filter_map(|file| Some(file.rsplit_once('/')?.0.to_owned())),
            );
        }

        engines
    }

    /// Translates a path that a process sees into a host path. It is unchanged unless the process is in a known
    /// container.
    pub(in crate::live::drivers::ssh::probe) fn host_path(
        &self,
        process: &RawProcess,
        path: &str,
    ) -> Option<String> {
        let container = self.containers.iter().find(|container| container.has(process));
        container.map_or_else(
            || Some(path.to_owned()),
            |container| BindMount::on_host(&container.mounts, path),
        )
    }
}

impl RawContainer {
    fn parse(engine: ContainerEngine, json: &Value) -> Option<Self> {
        let name = text(json, "/Name")?.trim_start_matches('/').to_owned();
        let (program, mut arguments) = (text(json, "/Path")?, texts(json, "/Args"));
        // podman repeats a program that has no arguments.
        if arguments == [program.as_str()] {
            arguments.clear();
        }

        let bindings =
            items(json, "/HostConfig/PortBindings").into_iter().flat_map(|port| items(port, ""));
        let mut spec = ContainerSpec {
            engine,
            name: Some(name.clone()),
            mounts: Vec::new(),
            volumes: Vec::new(),
            user: text(json, "/Config/User"),
            has_host_network: text(json, "/HostConfig/NetworkMode")
                .is_some_and(|mode| mode == "host"),
            published_ports: bindings
                .filter_map(|binding| text(binding, "/HostPort")?.parse().ok())
                .collect(),
            entrypoint: Some(program.clone()),
            command: None,
            working_dir: text(json, "/Config/WorkingDir"),
            extra_hosts: texts(json, "/HostConfig/ExtraHosts"),
        };

        let mut mounts = Vec::new();
        for mount in [items(json, "/Mounts"), items(json, "/MountPoints")].concat() {
            let container = text(mount, "/Destination")?;
            let now =
                text(mount, "/Source").map(|host| BindMount { host, container: container.clone() });
            mounts.extend(now.clone());
            if text(mount, "/Type").is_some_and(|kind| kind == "bind") {
                spec.mounts.extend(now);
            } else {
                let is_made_up =
                    |name: &String| name.len() == 64 && name.chars().all(|c| c.is_ascii_hexdigit());
                spec.volumes.push(ContainerVolume {
                    name: text(mount, "/Name").filter(|name| !is_made_up(name)),
                    container,
                });
            }
        }

        // Docker lists them in any order, and a plan must not depend on that.
        spec.mounts.sort_by_key(|mount| mount.container.clone());
        spec.volumes.sort_by_key(|volume| volume.container.clone());

        let is_set = |at| json.pointer(at).is_some_and(|value| value == true);
        Some(Self {
            id: text(json, "/Id").or_else(|| text(json, "/ID"))?,
            image_id: text(json, "/Image")?,
            command: ContainerCommand {
                owner: format!("container {name}"),
                image: text(json, "/Config/Image")?,
                words: [program].into_iter().chain(arguments).collect(),
                environment: variables(texts(json, "/Config/Env").iter().map(String::as_str)),
            },
            spec,
            mounts,
            is_removed_at_stop: is_set("/HostConfig/AutoRemove"),
            is_running: is_set("/State/Running"),
            pid: json.pointer("/State/Pid").and_then(Value::as_u64),
            surroundings: surroundings(json),
            labels: json.pointer("/Config/Labels").cloned().unwrap_or_default(),
        })
    }

    /// Whether the process runs in this container. With `--cgroups=disabled`, only the pid shows that.
    pub(in crate::live::drivers::ssh::probe) fn has(&self, process: &RawProcess) -> bool {
        process.cgroups.contains(&self.id)
            || (process.is_contained && self.pid == Some(process.pid.into()))
    }

    /// Whether the container is running, or its engine may restart it.
    pub(super) fn is_in_use(&self) -> bool {
        self.is_running || self.surroundings.restart_policy != "no"
    }

    pub(super) fn starts_at_boot(&self) -> bool {
        let is_kept_up = self.spec.engine == ContainerEngine::Docker
            && self.surroundings.restart_policy == "unless-stopped";
        self.surroundings.restart_policy == "always" || (is_kept_up && self.is_running)
    }

    pub(super) fn label(&self, name: &str) -> Option<&str> {
        self.labels.get(name)?.as_str()
    }

    /// Whether `compose run` created the container. It lacks the service's ports, and keeps its old arguments.
    fn is_one_off(&self) -> bool {
        self.label("com.docker.compose.oneoff") == Some("True")
    }

    /// Returns the Docker Compose service that created the container. podman-compose sets the same labels, but is a
    /// different program and does not count.
    pub(super) fn compose(&self) -> Option<ComposeServiceRef> {
        let label = |name: &str| self.label(&format!("com.docker.compose.{name}"));
        if self.spec.engine != ContainerEngine::Docker || self.is_one_off() {
            return None;
        }

        let directory = label("project.working_dir")?;
        let paths = |name| {
            let all = label(name).unwrap_or_default().split_terminator(',');
            all.map(|file| std::path::Path::new(directory).join(file).display().to_string())
                .collect()
        };

        let project = ComposeProject {
            name: label("project")?.to_owned(),
            directory: directory.to_owned(),
            files: paths("project.config_files"),
            env_files: paths("project.environment_file"),
        };
        Some(ComposeServiceRef { project, service: label("service")?.to_owned() })
    }
}

fn surroundings(json: &Value) -> ContainerRuntimeOptions {
    let networks = json.pointer("/NetworkSettings/Networks").and_then(Value::as_object);
    let is_set = |limit: &&str| {
        json.pointer(&format!("/HostConfig/{limit}")).is_some_and(|value| value != 0 && value != "")
    };
    ContainerRuntimeOptions {
        networks: networks.into_iter().flat_map(|all| all.keys().cloned()).collect(),
        restart_policy: text(json, "/HostConfig/RestartPolicy/Name")
            .unwrap_or_else(|| "no".to_owned()),
        has_limits: ["Memory", "NanoCpus", "CpuQuota", "CpuShares", "CpusetCpus"]
            .iter()
            .any(is_set),
    }
}

/// Parses a volume's host directory from the answer to `volume`.
///
/// Returns `None` for a volume with another driver or a device, which is mounted only while a container uses it, unless
/// it is a bind mount of a directory.
pub(in crate::live::drivers::ssh::probe) fn volume_folder(answer: &ProbeAnswer) -> Option<String> {
    let Some(json) = answer.get("volume") else { return answer.get("folder").map(str::to_owned) };
    let json = serde_json::from_str(json).ok()?;
    let is_bind = text(&json, "/Options/o")
        .is_some_and(|options| options.split(',').any(|option| option == "bind"));
    match (&*text(&json, "/Driver")?, text(&json, "/Options/device")) {
        ("local", None) => text(&json, "/Mountpoint"),
        ("local", device) if is_bind => device,
        _ => None,
    }
}

/// Returns the string at a JSON pointer, or `None` if it is missing or empty.
pub(super) fn text(json: &Value, at: &str) -> Option<String> {
    json.pointer(at)?.as_str().filter(|text| !text.is_empty()).map(str::to_owned)
}

fn texts(json: &Value, at: &str) -> Vec<String> {
    items(json, at).into_iter().filter_map(Value::as_str).map(str::to_owned).collect()
}

/// Returns the values of the array or object at a JSON pointer.
fn items<'j>(json: &'j Value, at: &str) -> Vec<&'j Value> {
    match json.pointer(at) {
        Some(Value::Array(list)) => list.iter().collect(),
        Some(Value::Object(mapping)) => mapping.values().collect(),
        _ => Vec::new(),
    }
}
