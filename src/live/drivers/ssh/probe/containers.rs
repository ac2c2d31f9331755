//! The containers of etcd on a host, under Docker or podman.

mod consumer;
mod engines;
mod image;
mod owners;
mod template;

use crate::live::drivers::ssh::probe::parse::RawProcess;
use crate::model::etcd_config::{
    BindMount, ContainerCommand, ContainerRuntimeOptions, ContainerSpec, FetchedFiles, FileEdit,
    HostConfigError, SettingWrite, StoredSettings,
};
use crate::model::evidence::hosts::{
    ComposeServiceRef, Container, StandaloneContainer, UnsupportedContainer,
};

use engines::RawContainer;

pub(super) use engines::{ContainerEngines, volume_folder};
pub(in crate::live::drivers::ssh) use template::ComposeTemplate;

/// The container that a member's next start would use, and its existing containers.
#[derive(Clone)]
pub(super) struct MemberContainers {
    pub facts: Container,
    pub spec: ContainerSpec,
    existing: Vec<RawContainer>,
}

/// A container that compose or its engine manages, without a systemd unit.
#[derive(Clone)]
pub(super) struct StandaloneInstallation {
    pub name: String,
    pub contained: MemberContainers,
    pub stored: Result<StoredSettings, HostConfigError>,
    pub faults: Vec<HostConfigError>,
    /// Whether its compose file is a copy of a peer's that has not been written to the host yet.
    pub is_absent: bool,
    source: ContainerSettingsSource,
}

/// Where a standalone container's settings are stored.
#[derive(Clone)]
enum ContainerSettingsSource {
    Compose(ComposeServiceRef, ContainerRuntimeOptions),
    Engine(ContainerCommand),
}

impl MemberContainers {
    pub(super) fn has(&self, process: &RawProcess) -> bool {
        self.existing.iter().any(|existing| existing.has(process))
    }

    pub(super) fn is_in_use(&self) -> bool {
        self.existing.iter().any(RawContainer::is_in_use)
    }

    /// Returns the host paths of the existing containers' data. Their configuration may have been edited since they
    /// were created.
    pub(super) fn present_data(&self) -> impl Iterator<Item = String> {
        self.existing.iter().filter_map(|existing| {
            BindMount::on_host(&existing.mounts, &existing.command.data_dir()?)
        })
    }
}

impl StandaloneInstallation {
    fn of_engine(
        contained: MemberContainers,
        command: ContainerCommand,
        files: &FetchedFiles,
    ) -> Self {
        Self {
            name: command.owner.clone(),
            stored: command.stored(&contained.facts.mounts, files),
            faults: Vec::new(),
            is_absent: false,
            contained,
            source: ContainerSettingsSource::Engine(command),
        }
    }

    /// Describes the container as a supervisor. The caller fills in `owns_data`.
    pub(super) fn supervisor(&self) -> StandaloneContainer {
        StandaloneContainer {
            name: self.name.clone(),
            container: self.contained.facts.clone(),
            compose: self.compose().cloned(),
            starts_at_boot: self.contained.existing.iter().any(RawContainer::starts_at_boot),
            owns_data: false,
        }
    }

    pub(super) const fn compose(&self) -> Option<&ComposeServiceRef> {
        if let ContainerSettingsSource::Compose(compose, _) = &self.source {
            Some(compose)
        } else {
            None
        }
    }

    pub(super) fn unsupported(&self) -> Option<UnsupportedContainer> {
        let existing = self.contained.existing.first()?;
        let swarm =
            existing.label("com.docker.swarm.service.id").map(|_| UnsupportedContainer::Swarm);
        swarm.or(existing.is_removed_at_stop.then_some(UnsupportedContainer::RemovedAtStop))
    }

    /// Returns the reason if the compose file that the container was created from cannot be understood.
    pub(super) fn unread_file(&self, files: &FetchedFiles) -> Option<HostConfigError> {
        let ComposeServiceRef { project, service } = self.contained.existing.first()?.compose()?;
        match project.services(files, std::slice::from_ref(&service)) {
            Ok(all) => all.into_iter().find(|found| found.name == service)?.stored.err(),
            Err(why) => Some(why),
        }
    }

    pub(super) fn edit(
        &self,
        files: &FetchedFiles,
        writes: &[SettingWrite],
    ) -> Result<Vec<FileEdit>, HostConfigError> {
        match &self.source {
            ContainerSettingsSource::Compose(ComposeServiceRef { project, service }, _) => {
                project.edit(service, files, writes)
            }
            ContainerSettingsSource::Engine(command) => {
                command.edit(&self.contained.facts.mounts, files, writes)
            }
        }
    }
}
