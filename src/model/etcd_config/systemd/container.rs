//! Reads the container in which a systemd unit runs etcd, and which it creates at each start.

pub(super) mod env_file;
pub(super) mod flatcar;
mod mounts;
mod option_names;
pub(in crate::model::etcd_config) mod quadlet;
pub(super) mod run_command;

use std::collections::BTreeSet;

use crate::model::etcd_config::disk_overlay::{DiskOverlay, absolute};
use crate::model::etcd_config::systemd::container::env_file::ContainerEnvFile;
use crate::model::etcd_config::systemd::container::run_command::{RunCommand, RunOption};
use crate::model::etcd_config::systemd::environment::{
    ReferencedEnvFile, UnitEnvironment, VariableOrigin,
};
use crate::model::etcd_config::systemd::unit::LoadedUnit;
use crate::model::etcd_config::systemd::unit_file::is_yes;
use crate::model::etcd_config::text::traced::TracedText;
use crate::model::etcd_config::{BindMount, ContainerEngine, ContainerSpec};

pub(super) struct UnitContainer {
    pub spec: ContainerSpec,
    pub image: String,
    pub launcher: ContainerLauncher,
    /// The variables of the `docker` or `podman` process itself.
    pub outside: UnitEnvironment,
    /// The variables that etcd gets, and the files of `--env-file`.
    pub inside: UnitEnvironment,
    /// The variables that the container inherits by name, as in `--env NAME`, whether or not they are set.
    pub passed_on: BTreeSet<String>,
}

/// The command or wrapper that creates the container.
pub(super) enum ContainerLauncher {
    Command(RunCommand),
    FlatcarWrapper,
}

impl UnitContainer {
    pub(super) fn read(
        run: &RunCommand,
        unit: &LoadedUnit,
        outside: &UnitEnvironment,
        directory: &str,
        disk: &DiskOverlay,
    ) -> Result<Self, String> {
        run.verify()?;
        // podman's monitor stays behind as the unit's main process. Docker's belongs to the daemon.
        let is_watched = run.engine == ContainerEngine::Podman
            && matches!(unit.value("Type").as_deref(), Some("notify" | "forking"));
        if run.is_on("detach") && !is_watched && unit.quadlet.is_none() {
            return Err(format!("`{} run -d` detaches the container from the unit", run.engine));
        }

        let mut spec = ContainerSpec {
            engine: run.engine,
            name: run.last("name"),
            mounts: Vec::new(),
            volumes: Vec::new(),
            user: run.last("user"),
            has_host_network: run.values("network").any(|network| network == "host"),
            published_ports: run.values("publish").flat_map(|ports| host_ports(&ports)).collect(),
            entrypoint: run.entrypoint(),
            command: run.command.as_ref().map(TracedText::text),
            working_dir: run.last("workdir"),
            extra_hosts: run.values("add-host").collect(),
        };
        mounts::add_all(run, directory, &mut spec)?;

        let mut container = Self {
            spec,
            image: run.image.text(),
            launcher: ContainerLauncher::Command(run.clone()),
            outside: outside.clone(),
            inside: UnitEnvironment::default(),
            passed_on: BTreeSet::new(),
        };

        // `--env` overrides `--env-file`, regardless of their order.
        for path in run.values("env-file") {
            container.add_file(absolute(directory, &path), disk)?;
        }
        for option in run.all("env") {
            container.add_option(option)?;
        }
        Ok(container)
    }

    /// Refuses a container that root would not find in the host's engine, or whose image has no valid name.
    pub(super) fn verify(&self, unit: &LoadedUnit) -> Result<(), String> {
        let engine = self.spec.engine;
        let is_root = unit.value("User").is_none_or(|user| user == "root" || user == "0")
            && !unit.value("DynamicUser").is_some_and(|value| is_yes(&value));
        if engine == ContainerEngine::Podman && !is_root {
            return Err("podman runs rootless, because the unit's user is not root".to_owned());
        }

        let selectors: &[&str] = match engine {
            ContainerEngine::Docker => &["DOCKER_HOST", "DOCKER_CONTEXT"],
            ContainerEngine::Podman => {
                &["CONTAINER_HOST", "CONTAINER_CONNECTION", "CONTAINERS_STORAGE_CONF"]
            }
        };
        let usual = ["", "default", "unix:///run/docker.sock", "unix:///var/run/docker.sock"];
        for name in selectors {
            if self.outside.text(name).is_some_and(|value| !usual.contains(&value.as_str())) {
                return Err(format!("`{name}` selects a remote engine, or one other than root's"));
            }
        }

        let is_valid = self.image.starts_with(|c: char| c.is_ascii_alphanumeric())
            && !self.image.ends_with(':')
            && self.image.chars().all(|c| c.is_ascii_alphanumeric() || "._-/:@".contains(c));
        if is_valid { Ok(()) } else { Err("the name of the image is not valid".to_owned()) }
    }

    pub(super) fn run(&self) -> Option<&RunCommand> {
        match &self.launcher {
            ContainerLauncher::Command(run) => Some(run),
            ContainerLauncher::FlatcarWrapper => None,
        }
    }

    /// Translates a container path to a host path. Returns `None` unless the path is in a bind mount.
    pub(super) fn on_host(&self, path: &str) -> Option<String> {
        let path = match &self.spec.working_dir {
            Some(directory) => absolute(directory, path),
            None => path.to_owned(),
        };

        let depth =
            |folder: &str| std::path::Path::new(&path).starts_with(folder).then_some(folder.len());
        let mount = self.spec.mounts.iter().filter_map(|mount| depth(&mount.container)).max();
        let volume = self.spec.volumes.iter().filter_map(|volume| depth(&volume.container)).max();
        if volume >= mount {
            return None;
        }
        BindMount::on_host(&self.spec.mounts, &path)
    }

    fn add_file(&mut self, path: String, disk: &DiskOverlay) -> Result<(), String> {
        let found = disk.get(&path);
        let text = found.as_ref().map_or(Ok(""), |file| file.readable());
        match text.and_then(|text| ContainerEnvFile::read(&path, text)) {
            Ok(file) => {
                for line in file.lines {
                    match line.value {
                        Some(value) => {
                            self.inside.set(line.name, value, &path, VariableOrigin::EnvFile);
                        }
                        None => self.pass_on(line.name)?,
                    }
                }
            }
            Err(error) => self.inside.errors.push(error),
        }
        self.inside.files.push(ReferencedEnvFile { path, found, is_required: true });
        Ok(())
    }

    fn add_option(&mut self, option: &RunOption) -> Result<(), String> {
        let Some(text) = &option.value else { return Ok(()) };
        if let Some((name, value)) = text.assignment() {
            self.inside.set(name, value, text.path(), VariableOrigin::EnvOption(option.clone()));
            return Ok(());
        }

        // If the variable is not set outside, Docker unsets it, and podman keeps an earlier value.
        if self.spec.engine == ContainerEngine::Docker {
            self.inside.variables.remove(&text.text());
        }
        self.pass_on(text.text())
    }

    /// Copies a variable from the engine's environment into the container.
    fn pass_on(&mut self, name: String) -> Result<(), String> {
        if name.ends_with('*') {
            return Err("the container gets variables by a pattern".to_owned());
        }

        if let Some(variable) = self.outside.variables.get(&name) {
            self.inside.variables.insert(name.clone(), variable.clone());
        }
        self.passed_on.insert(name);
        Ok(())
    }
}

/// Returns the fixed TCP ports of the host in `[ADDRESS:]HOST:CONTAINER[/PROTOCOL]`, where ports may be ranges.
fn host_ports(mapping: &str) -> Vec<u16> {
    let (mapping, protocol) = mapping.split_once('/').unwrap_or((mapping, "tcp"));
    let ports = mapping.rsplit(':').nth(1).unwrap_or_default();
    let (first, last) = ports.split_once('-').unwrap_or((ports, ports));
    match (first.parse::<u16>(), last.parse()) {
        (Ok(first), Ok(last)) if protocol == "tcp" => (first..=last).collect(),
        _ => Vec::new(),
    }
}
