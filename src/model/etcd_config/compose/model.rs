//! A project with its files interpolated and merged, as `docker compose config` prints it.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use crate::model::etcd_config::compose::attachment::ComposeMount;
use crate::model::etcd_config::compose::interpolation::ComposeVariables;
use crate::model::etcd_config::compose::values::{
    items, map_strings, mapping, path_in, text, text_of,
};
use crate::model::etcd_config::compose::{ComposeProject, PROJECT_NAME, env_file};
use crate::model::etcd_config::disk_overlay::DiskOverlay;
use crate::model::etcd_config::text::yaml::YamlDocument;
use crate::model::etcd_config::{
    FetchedFile, HostConfigError, SettingLocation, SettingSyntax, StoredSetting,
};

/// The top-level compose sections that declare resources, which services refer to by name.
pub(super) const SECTIONS: [&str; 4] = ["configs", "networks", "secrets", "volumes"];

pub(super) struct MergedComposeProject<'p> {
    pub project: &'p ComposeProject,
    pub files: Vec<FetchedFile>,
    pub variables: ComposeVariables,
    pub services: BTreeMap<String, ComposeServiceDefinition>,
    /// The merged top-level fields that all services share: `name`, `configs`, `networks`, `secrets` and `volumes`.
    pub shared: Map<String, Value>,
}

/// The merged definition of a compose service, whether or not it runs etcd.
#[derive(Default)]
pub(super) struct ComposeServiceDefinition {
    pub name: String,
    pub fields: Map<String, Value>,
    /// The variables of the container, from `env_file` and `environment`.
    pub environment: BTreeMap<String, StoredSetting>,
    pub env_files: Vec<FetchedFile>,
    /// The reasons why this definition may differ from what Compose would run, such as an unknown variable.
    pub doubts: Vec<HostConfigError>,
    /// The first file that has the service.
    file: String,
    /// Maps each field, and each `environment.NAME`, to the last compose file that sets it.
    origins: BTreeMap<String, String>,
}

impl<'p> MergedComposeProject<'p> {
    pub(super) fn read(
        project: &'p ComposeProject,
        disk: &DiskOverlay,
    ) -> Result<Self, HostConfigError> {
        // Request every file before failing on a missing one, so that they are fetched together.
        let files: Vec<_> = project.files.iter().map(|path| required(disk, path)).collect();
        let mut variables = project.variables(disk)?;
        variables.0.insert(PROJECT_NAME.to_owned(), Ok(project.name.clone()));
        let mut model = Self {
            project,
            files: Vec::new(),
            variables,
            services: BTreeMap::new(),
            shared: Map::new(),
        };

        let mut roots = Vec::new();
        for file in files {
            let file = file?;
            let root = parse(&file)?.root.resolved();
            model.add(&file.path, &root)?;
            model.files.push(file);
            roots.push(root);
        }

        for service in model.services.values_mut() {
            service.read_environment(&project.directory, &model.variables, disk);
            for root in &roots {
                service.check_declarations(root, &model.variables);
            }
        }
        Ok(model)
    }

    pub(super) fn service(&self, name: &str) -> Result<&ComposeServiceDefinition, HostConfigError> {
        let file = self.project.files.first().unwrap_or(&self.project.directory);
        self.services
            .get(name)
            .ok_or_else(|| HostConfigError::new(file, format!("it has no service `{name}`")))
    }

    pub(super) fn declared(&self, section: &str, name: &str) -> Option<&Value> {
        self.shared.get(section)?.get(name)
    }

    /// Merges one compose file into the project.
    fn add(&mut self, path: &str, root: &Value) -> Result<(), HostConfigError> {
        if root.get("include").is_some() {
            return Err(HostConfigError::new(
                path,
                "it has `include`, which etcdplan does not follow",
            ));
        }

        for name in SECTIONS.into_iter().chain(["name"]) {
            if let Some(value) = root.get(name) {
                let value = interpolated(value, &self.variables, &mut Vec::new());
                merge(self.shared.entry(name).or_insert(Value::Null), value);
            }
        }

        for (name, fields) in root.get("services").map_or_default(mapping) {
            let new = ComposeServiceDefinition {
                name: name.clone(),
                file: path.to_owned(),
                ..ComposeServiceDefinition::default()
            };
            let service = self.services.entry(name).or_insert(new);
            for (field, value) in mapping(&fields) {
                service.add(path, field, &value, &self.variables);
            }
        }
        Ok(())
    }
}

impl ComposeServiceDefinition {
    pub(super) fn get(&self, field: &str) -> &Value {
        self.fields.get(field).unwrap_or(&Value::Null)
    }

    /// Returns the last file that sets a field, or else the first file that has the service.
    pub(super) fn file_of(&self, field: &str) -> &str {
        self.origins.get(field).unwrap_or(&self.file)
    }

    pub(super) fn refusal(&self, predicate: &str) -> HostConfigError {
        HostConfigError::new(&self.file, format!("the service `{}` {predicate}", self.name))
    }

    /// Returns the names in one of the [`SECTIONS`] that the service may refer to.
    pub(super) fn names_in(&self, section: &str) -> Vec<String> {
        let value = self.get(section);
        match section {
            "networks" if value.is_null() && self.get("network_mode").is_null() => {
                vec!["default".to_owned()]
            }
            "networks" => mapping(value).keys().cloned().collect(),
            _ => items(value)
                .iter()
                .filter_map(|item| ComposeMount::read(section, item).source)
                .collect(),
        }
    }

    fn doubt(&mut self, file: &str, predicate: &str) {
        self.doubts.push(HostConfigError::new(file, self.refusal(predicate).why));
    }

    /// Interpolates one field of the file at `path`, and merges it into the service by Compose's rules.
    fn add(&mut self, path: &str, field: String, value: &Value, variables: &ComposeVariables) {
        let mut unknown = Vec::new();
        let mut value = interpolated(value, variables, &mut unknown);
        for why in unknown {
            self.doubt(path, &format!("{why} (in `{field}`)"));
        }

        if field == "environment" {
            let origin = |name| (format!("environment.{name}"), path.to_owned());
            self.origins.extend(mapping(&value).keys().map(origin));
        }

        let old = self.fields.entry(&field).or_insert(Value::Null);
        match field.as_str() {
            "command" | "entrypoint" => *old = Value::Null,
            "environment" | "labels" | "networks" | "sysctls" => value = mapping(&value).into(),
            "dns" | "env_file" | "tmpfs" => value = items(&value).into(),
            "configs" | "secrets" | "volumes" => {
                let target = |item: &Value| ComposeMount::read(&field, item).target;
                let replaced: Vec<_> = items(&value).iter().map(target).collect();
                *old = items(old)
                    .iter()
                    .filter(|item| !replaced.contains(&target(item)))
                    .cloned()
                    .collect();
            }
            _ => {}
        }

        merge(old, value);
        self.origins.insert(field, path.to_owned());
    }

    /// Collects the container's variables from `env_file`, and then from `environment`, which overrides them.
    fn read_environment(
        &mut self,
        directory: &str,
        variables: &ComposeVariables,
        disk: &DiskOverlay,
    ) {
        let mut outer = variables.clone();
        // Compose may resolve a reference in an `env_file` with the value in `environment`.
        for (name, _) in mapping(self.get("environment")) {
            let why = format!("sets `{name}` in `environment`, and refers to it in an `env_file`");
            outer.0.entry(name).or_insert(Err(why));
        }

        let mut known = outer.clone();
        for item in items(&self.get("env_file").clone()) {
            let path =
                path_in(directory, &text(item).or(text_of(item, "path")).unwrap_or_default());
            if item.get("format").is_some() {
                self.doubts.push(self.refusal("has an `env_file` with a `format`"));
            }

            let file = required(disk, &path);
            if file.is_err() && text_of(item, "required").as_deref() == Some("false") {
                continue;
            }

            let entries = file.clone().and_then(|file| env_file::entries(&file));
            self.env_files.extend(file);
            self.doubts.extend(entries.as_ref().err().cloned());
            for entry in entries.unwrap_or_default() {
                let value = entry.value(&known);
                // The project's own variables win in a reference.
                if !outer.0.contains_key(&entry.name) {
                    known.0.insert(entry.name.clone(), value.clone());
                }
                self.set(
                    entry.name,
                    value,
                    SettingLocation::new(&path, SettingSyntax::ComposeEnvFile),
                );
            }
        }

        for (name, value) in mapping(self.get("environment")) {
            let value = text(&value).map_or_else(|| variables.required(&name), Ok);
            let place = SettingLocation::new(
                self.file_of(&format!("environment.{name}")),
                SettingSyntax::ComposeVariable,
            );
            self.set(name, value, place);
        }
    }

    fn set(&mut self, name: String, value: Result<String, String>, place: SettingLocation) {
        match value {
            Ok(value) => {
                self.environment.insert(name, StoredSetting::new(value, place));
            }
            Err(why) => self.doubt(&place.file, &why),
        }
    }

    /// Records unknown variables in the volumes, networks, secrets and configs that this service uses. Declarations
    /// that it does not use cannot affect it.
    fn check_declarations(&mut self, root: &Value, variables: &ComposeVariables) {
        for section in SECTIONS {
            let mut unknown = Vec::new();
            for declared in
                self.names_in(section).iter().filter_map(|name| root.get(section)?.get(name))
            {
                interpolated(declared, variables, &mut unknown);
            }
            for why in unknown {
                self.doubts.push(self.refusal(&format!("{why} (in `{section}`)")));
            }
        }
    }
}

pub(super) fn required(disk: &DiskOverlay, path: &str) -> Result<FetchedFile, HostConfigError> {
    disk.get(path).ok_or_else(|| {
        HostConfigError::new(path, "the compose project needs this file, which does not exist")
    })
}

pub(super) fn parse(file: &FetchedFile) -> Result<YamlDocument<'_>, HostConfigError> {
    YamlDocument::read_with_aliases(file.readable()?)
        .map_err(|error| HostConfigError::new(&file.path, error.why()))
}

/// Expands the variables in every string. A string that cannot be expanded is kept, and the reason is
/// added to `unknown`.
fn interpolated(value: &Value, variables: &ComposeVariables, unknown: &mut Vec<String>) -> Value {
    map_strings(value, &mut |text| {
        variables.expand(text).unwrap_or_else(|why| {
            unknown.push(why);
            text.to_owned()
        })
    })
}

fn merge(old: &mut Value, new: Value) {
    match (old, new) {
        (Value::Object(old), Value::Object(new)) => {
            for (name, value) in new {
                // The command of a health check is replaced as a whole.
                if name == "test" && value.is_array() {
                    old.remove(&name);
                }
                merge(old.entry(name).or_insert(Value::Null), value);
            }
        }
        (Value::Array(old), Value::Array(mut new)) => {
            new.retain(|item| !old.contains(item));
            old.extend(new);
        }
        (Value::Object(_) | Value::Array(_), Value::Null) => {}
        (old, new) => *old = new,
    }
}
