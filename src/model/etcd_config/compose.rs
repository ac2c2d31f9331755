//! Reads a Docker Compose project, and finds the services that run etcd.

mod attachment;
mod command;
pub(super) mod container;
mod edit;
pub(super) mod env_file;
mod interpolation;
mod model;
mod settings;
mod values;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::model::etcd_config::compose::container::ContainerRuntimeOptions;
use crate::model::etcd_config::compose::interpolation::{ComposeVariables, escaped};
use crate::model::etcd_config::compose::model::MergedComposeProject;
use crate::model::etcd_config::compose::settings::ComposeEtcdSettings;
use crate::model::etcd_config::compose::values::{map_strings, path_in};
use crate::model::etcd_config::disk_overlay::{DiskOverlay, file_name};
use crate::model::etcd_config::{ContainerSpec, FetchedFiles, HostConfigError, StoredSettings};

/// The default names of the compose file. Compose uses the first that exists, and then the first of [`OVERRIDES`].
const FILES: [&str; 4] =
    ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
const OVERRIDES: [&str; 4] = [
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];
const PROJECT_NAME: &str = "COMPOSE_PROJECT_NAME";

/// A project of Docker Compose, as the labels of its containers describe it. All paths are absolute.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "camelCase")]
pub struct ComposeProject {
    /// The project name, which prefixes the names of its containers and volumes.
    pub name: String,
    /// The directory against which relative paths are resolved.
    pub directory: String,
    /// The compose files. A later one overrides an earlier one.
    pub files: Vec<String>,
    /// The files with the values for `${NAME}`. If there are none, `.env` is read.
    pub env_files: Vec<String>,
}

/// A service that runs an etcd server.
#[derive(Clone, Debug)]
pub(crate) struct ComposeService {
    pub name: String,
    /// The service's container. It may be incomplete if `stored` is an error.
    pub container: ContainerSpec,
    pub surroundings: ContainerRuntimeOptions,
    pub stored: Result<StoredSettings, HostConfigError>,
    /// Why etcd would not start.
    pub faults: Vec<HostConfigError>,
}

impl ComposeProject {
    /// Returns the project that `docker compose up` would find in a directory, or `None` if there is no compose file.
    pub(crate) fn in_directory(directory: &str, files: &FetchedFiles) -> Option<Self> {
        // Request every name, so that one round trip to the host fetches them all.
        let first = |names: [&str; 4]| {
            let found = names.map(|name| files.get(&path_in(directory, name)));
            found.into_iter().flatten().next().map(|file| file.path.clone())
        };
        let (main, overriding) = (first(FILES), first(OVERRIDES));

        let disk = DiskOverlay::new(files);
        let mut project = Self { directory: path_in(directory, "."), ..Self::default() };
        // A file that cannot be read is reported by `services`.
        let variables = project.variables(&disk).unwrap_or_default();
        project.files = match variables.value("COMPOSE_FILE") {
            Some(list) => list.split(':').map(|name| path_in(directory, name)).collect(),
            None => [main?].into_iter().chain(overriding).collect(),
        };

        let model = MergedComposeProject::read(&project, &disk).ok();
        let written = model.as_ref().and_then(|model| model.shared.get("name")?.as_str());
        let name = variables.value(PROJECT_NAME).or(written.filter(|name| !name.is_empty()));
        let mut name = name.unwrap_or(file_name(&project.directory)).to_lowercase();
        name.retain(|c| c.is_ascii_alphanumeric() || "_-".contains(c));
        Some(Self { name: name.trim_start_matches(['_', '-']).to_owned(), ..project })
    }

    /// Returns the services that appear to run an etcd server, and those named in `known`. Fails if a file is missing
    /// or cannot be parsed.
    pub(crate) fn services(
        &self,
        files: &FetchedFiles,
        known: &[String],
    ) -> Result<Vec<ComposeService>, HostConfigError> {
        let disk = DiskOverlay::new(files);

        let model = MergedComposeProject::read(self, &disk)?;
        let mut services = Vec::new();
        for service in model
            .services
            .values()
            .filter(|service| service.may_run_etcd() || known.contains(&service.name))
        {
            let etcd = ComposeEtcdSettings::read(&model, service, &disk);
            services.push(ComposeService {
                name: service.name.clone(),
                container: service.container(&model, &mut Vec::new()),
                surroundings: service.surroundings(&model),
                faults: etcd.as_ref().map_or_default(|etcd| etcd.faults.clone()),
                stored: etcd.map(|etcd| etcd.stored),
            });
        }
        Ok(services)
    }

    /// Builds a self-contained compose file with only this service, for the same directory on a new host.
    pub(crate) fn template(
        &self,
        service: &str,
        files: &FetchedFiles,
    ) -> Result<String, HostConfigError> {
        let disk = DiskOverlay::new(files);
        let model = MergedComposeProject::read(self, &disk)?;
        let service = model.service(service)?;
        ComposeEtcdSettings::read(&model, service, &disk)?;

        let mut fields = service.fields.clone();
        for name in ["build", "depends_on", "env_file", "environment", "external_links", "links"] {
            fields.remove(name);
        }
        if !service.environment.is_empty() {
            let entries =
                service.environment.iter().map(|(name, set)| format!("{name}={}", set.value));
            fields.insert("environment".to_owned(), entries.collect());
        }

        let mut root = Map::new();
        root.insert("name".to_owned(), self.name.as_str().into());
        root.insert("services".to_owned(), json!({ &service.name: fields }));
        for section in model::SECTIONS {
            let declared =
                |name: String| Some((name.clone(), model.declared(section, &name)?.clone()));
            let used: Map<_, _> =
                service.names_in(section).into_iter().filter_map(declared).collect();
            if !used.is_empty() {
                root.insert(section.to_owned(), used.into());
            }
        }

        serde_yaml::to_string(&map_strings(&Value::Object(root), &mut escaped))
            .map_err(|_| service.refusal("cannot be written as YAML"))
    }

    /// Returns the options with which `docker compose` finds exactly this project.
    pub(crate) fn options(&self) -> Vec<String> {
        let mut options = vec![
            format!("--project-name={}", self.name),
            format!("--project-directory={}", self.directory),
        ];
        options.extend(self.files.iter().map(|file| format!("--file={file}")));
        options.extend(self.env_files.iter().map(|file| format!("--env-file={file}")));
        options
    }

    /// Reads the variables for interpolation from the project's environment files, or else from `.env`.
    fn variables(&self, disk: &DiskOverlay) -> Result<ComposeVariables, HostConfigError> {
        let mut files: Vec<_> =
            self.env_files.iter().map(|path| model::required(disk, path)).collect();
        if files.is_empty() {
            files.extend(disk.get(&path_in(&self.directory, ".env")).map(Ok));
        }

        let mut variables = ComposeVariables::default();
        for file in files {
            for entry in env_file::entries(&file?)? {
                let value = entry.value(&variables);
                variables.0.insert(entry.name, value);
            }
        }
        Ok(variables)
    }
}

#[cfg(test)]
mod tests;
