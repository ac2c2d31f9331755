//! Finds what manages each etcd container on a host: a unit, a compose file, or only its engine.

use std::collections::BTreeSet;

use super::engines::{ContainerEngines, RawContainer};
use super::template::ComposeTemplate;
use super::{ContainerSettingsSource, MemberContainers, StandaloneInstallation};
use crate::live::drivers::ssh::probe::installation::Installation;
use crate::model::etcd_config::{
    BindMount, ComposeProject, ComposeService, ContainerSpec, FetchedFiles, SystemdService,
};
use crate::model::evidence::hosts::{ComposeServiceRef, Container};

impl ContainerEngines {
    /// Assigns containers to the units that run them, and adds an installation for each compose service and each
    /// remaining container. `inherited` holds the compose files copied from peers.
    pub(in crate::live::drivers::ssh::probe) fn add_to(
        &self,
        installations: &mut Vec<Installation>,
        inherited: &[ComposeTemplate],
        files: &FetchedFiles,
    ) {
        let mut unclaimed = self.containers.clone();
        for installation in installations.iter_mut() {
            let Installation::Unit { state, service: Some(service), container, .. } = installation
            else {
                continue;
            };
            let Some(spec) = service.etcd.as_ref().ok().and_then(|etcd| etcd.container.as_ref())
            else {
                continue;
            };
            let own = unclaimed.extract_if(.., |existing| is_made_by(existing, spec, &state.names));
            *container = Some(self.contained(spec.clone(), own.collect()).into());
        }

        for project in self.projects(inherited, files) {
            let is_absent = project.files.iter().any(|file| files.is_assumed(file));
            // A new container from a file that is not understood might lose settings. The existing one is used instead.
            let made = self.containers.iter().filter_map(RawContainer::compose);
            let known = made
                .chain(inherited.iter().map(|template| template.compose.clone()))
                .filter(|known| known.project.name == project.name);
            let services = project
                .services(files, &known.map(|known| known.service).collect::<Vec<_>>())
                .unwrap_or_default()
                .into_iter();
            for service in services.filter(|service| service.stored.is_ok()) {
                let service = self.of_compose(&project, service, &mut unclaimed);
                installations.push(Installation::Container(
                    StandaloneInstallation { is_absent, ..service }.into(),
                ));
            }
        }

        for existing in unclaimed {
            let contained = self.contained(existing.spec.clone(), vec![existing.clone()]);
            let mut wrappers =
                installations.iter_mut().filter(|unit| unit.is_for_etcd() && !unit.is_understood());
            let slot =
                wrappers.find_map(|unit| match unit {
                    Installation::Unit {
                        service: Some(service), container: slot @ None, ..
                    } if starts(service, &existing, files) => Some(slot),
                    _ => None,
                });

            match slot {
                Some(slot) => *slot = Some(contained.into()),
                None => installations.push(Installation::Container(
                    StandaloneInstallation::of_engine(contained, existing.command, files).into(),
                )),
            }
        }
    }

    /// Lists the host's compose projects. Skips one that has the same name as the project of an existing container,
    /// because `compose up` would replace that container.
    fn projects(&self, inherited: &[ComposeTemplate], files: &FetchedFiles) -> Vec<ComposeProject> {
        let labelled =
            self.containers.iter().filter_map(|existing| Some(existing.compose()?.project));
        let labelled: Vec<_> = labelled.collect();

        let inherited = inherited.iter().map(|template| &template.compose.project);
        let folders =
            self.compose_folders.iter().chain(inherited.clone().map(|project| &project.directory));
        let found = folders.filter_map(|folder| ComposeProject::in_directory(folder, files));
        let others = found.chain(inherited.cloned());
        let others = others.filter(|other| labelled.iter().all(|own| own.name != other.name));

        let mut seen = BTreeSet::new();
        labelled
            .iter()
            .cloned()
            .chain(others)
            .filter(|project| seen.insert(project.files.first().cloned()))
            .collect()
    }

    fn of_compose(
        &self,
        project: &ComposeProject,
        service: ComposeService,
        unclaimed: &mut Vec<RawContainer>,
    ) -> StandaloneInstallation {
        let ComposeService { name, container, surroundings, stored, faults } = service;
        let is_own =
            |made: ComposeServiceRef| made.project.name == project.name && made.service == name;
        let own = unclaimed.extract_if(.., |existing| existing.compose().is_some_and(is_own));

        // Compose finds its containers by their labels, and another container may have taken the name.
        let mut contained =
            self.contained(ContainerSpec { name: None, ..container }, own.collect());
        contained.facts.restart_policy = Some(surroundings.restart_policy.clone());
        StandaloneInstallation {
            name: format!("service {name} in {}", project.directory),
            contained,
            stored,
            faults,
            is_absent: false,
            source: ContainerSettingsSource::Compose(
                ComposeServiceRef { project: project.clone(), service: name },
                surroundings,
            ),
        }
    }

    fn contained(&self, spec: ContainerSpec, existing: Vec<RawContainer>) -> MemberContainers {
        let (mut mounts, mut unreliable) = (spec.mounts.clone(), BTreeSet::new());
        // An image may declare volumes, which only an existing container shows.
        let of_image = existing
            .iter()
            .flat_map(|existing| &existing.spec.volumes)
            .filter(|volume| volume.name.is_none());
        for volume in spec.volumes.iter().chain(of_image) {
            let container = volume.container.clone();
            let folder = |name| self.volumes.get(&(spec.engine, name))?.clone();
            match volume.name.clone().and_then(folder) {
                Some(host) => mounts.push(BindMount { host, container }),
                None => drop(unreliable.insert(container)),
            }
        }

        // The scripts take these as plain words. An engine accepts no other name.
        let is_valid = |name: &String| {
            !name.starts_with('-')
                && name.chars().all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c))
        };
        let names = existing.iter().map(|existing| existing.id.clone()).chain(spec.name.clone());
        let facts = Container {
            engine: spec.engine,
            is_engine_up: self.is_up.get(&spec.engine) == Some(&true),
            store: self.stores.get(&spec.engine).cloned(),
            names: names.filter(is_valid).collect(),
            mounts,
            unreliable: unreliable.into_iter().collect(),
            user: spec.user.clone(),
            working_dir: spec
                .working_dir
                .clone()
                .or_else(|| existing.first()?.spec.working_dir.clone()),
            restart_policy: None,
            has_host_network: spec.has_host_network,
            published_ports: spec.published_ports.clone(),
        };
        MemberContainers { facts, spec, existing }
    }
}

/// Whether a container was created by the unit with these names, whose command describes `spec`.
fn is_made_by(existing: &RawContainer, spec: &ContainerSpec, unit: &[String]) -> bool {
    let is_labelled = existing
        .label("PODMAN_SYSTEMD_UNIT")
        .is_some_and(|name| unit.iter().any(|own| own == name));
    let has_same_mounts = spec.mounts.iter().all(|mount| existing.spec.mounts.contains(mount))
        && spec.volumes.iter().all(|volume| existing.spec.volumes.contains(volume))
        && spec.mounts.len() + spec.volumes.len() > 0;
    let is_alike =
        if spec.name.is_some() { spec.name == existing.spec.name } else { has_same_mounts };
    existing.spec.engine == spec.engine && existing.compose().is_none() && (is_labelled || is_alike)
}

/// Guesses from the words in its files whether a unit that is not understood starts this container. A backup unit does
/// not count: it names the container only to run a tool in it.
fn starts(service: &SystemdService, existing: &RawContainer, files: &FetchedFiles) -> bool {
    let texts = service
        .files
        .iter()
        .chain(&service.named_paths)
        .filter_map(|path| files.fetched(path)?.text.as_deref());
    let lines = texts.flat_map(str::lines).filter(|line| !line.trim_start().starts_with('#'));
    let words: BTreeSet<_> = lines
        .flat_map(|text| text.split(|c: char| !c.is_alphanumeric() && !"_.-".contains(c)))
        .collect();

    let is_named = existing.spec.name.as_deref().is_some_and(|name| words.contains(name));
    let shares_mount =
        existing.spec.mounts.iter().any(|mount| service.named_paths.contains(&mount.host));
    words.contains(&*existing.spec.engine.to_string())
        && (words.contains("run") || words.contains("start"))
        && !["snapshot", "defrag", "compose", "docker-compose"]
            .iter()
            .any(|word| words.contains(word))
        && (is_named || shares_mount)
}
