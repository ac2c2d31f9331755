//! The settings that etcd gets from its service, and where each is written.

use std::collections::BTreeMap;

use crate::model::etcd_config::compose::command::split;
use crate::model::etcd_config::compose::interpolation::refers_to;
use crate::model::etcd_config::compose::model::{ComposeServiceDefinition, MergedComposeProject};
use crate::model::etcd_config::compose::values::{path_in, text, text_of};
use crate::model::etcd_config::config_file::ConfigFile;
use crate::model::etcd_config::disk_overlay::{DiskOverlay, file_name};
use crate::model::etcd_config::flags::EtcdFlags;
use crate::model::etcd_config::program_names::is_etcd;
use crate::model::etcd_config::{
    BindMount, HostConfigError, SettingLocation, SettingName, SettingSyntax, StoredSetting,
    StoredSettings,
};

/// etcd's settings in a compose service, and the reasons why etcd would not start.
pub(super) struct ComposeEtcdSettings {
    pub flags: EtcdFlags,
    pub config: Option<ConfigFile>,
    pub stored: StoredSettings,
    pub faults: Vec<HostConfigError>,
}

impl ComposeEtcdSettings {
    pub(super) fn read(
        model: &MergedComposeProject,
        service: &ComposeServiceDefinition,
        disk: &DiskOverlay,
    ) -> Result<Self, HostConfigError> {
        if let Some(doubt) = service.doubts.first() {
            return Err(doubt.clone());
        }

        let mut unknown = Vec::new();
        let container = service.container(model, &mut unknown);
        if let Some(why) = unsupported(service).as_deref().or(unknown.first().copied()) {
            return Err(service.refusal(why));
        }

        let flags = EtcdFlags::parse(
            &service.command_line().split_off(usize::from(service.program().is_some())),
        );
        let mut stored = stored(model, service, &flags);
        let fault = |why: String| HostConfigError::new(service.file_of("command"), why);
        let mut faults: Vec<_> = flags.faults.iter().cloned().map(fault).collect();

        let variable = service.environment.get(SettingName::CONFIG_FILE.as_str());
        let Some(path) = flags.config_file(variable.map(|set| set.value.clone())) else {
            let conflicts = flags.conflicts(|key| service.environment.contains_key(key.as_str()));
            faults.extend(conflicts.into_values().map(fault));
            return Ok(Self { flags, config: None, stored, faults });
        };

        let path = path_in(service.get("working_dir").as_str().unwrap_or("/"), &path);
        let path = BindMount::on_host(&container.mounts, &path).ok_or_else(|| {
            service.refusal("does not mount etcd's configuration file from the host")
        })?;
        let config = ConfigFile::read(&path, disk)?;
        config.take_over(&mut stored);
        faults.extend(config.faults.clone());
        Ok(Self { flags, config: Some(config), stored, faults })
    }
}

impl ComposeServiceDefinition {
    /// Maps the index of an etcd argument to its field, `entrypoint` or `command`, and its index in that field.
    pub(super) fn locate(&self, argument: usize) -> (&'static str, usize) {
        let index = argument + usize::from(self.program().is_some());
        match index.checked_sub(self.words("entrypoint").len()) {
            Some(index) => ("command", index),
            None => ("entrypoint", index),
        }
    }

    /// Returns the field that takes a new flag, or `None` if a flag would replace the image's own command.
    pub(super) fn field_for_flags(&self) -> Option<&'static str> {
        ["command", "entrypoint"].into_iter().find(|field| !self.words(field).is_empty())
    }

    /// Returns the program that the service names, or `None` if it uses the image's default.
    fn program(&self) -> Option<String> {
        self.command_line().into_iter().next().filter(|word| !word.starts_with('-'))
    }
}

/// Returns the reason why etcdplan cannot manage this service, if there is one.
fn unsupported(service: &ComposeServiceDefinition) -> Option<String> {
    if let Some(field) =
        ["extends", "volumes_from"].iter().find(|field| !service.get(field).is_null())
    {
        return Some(format!("has `{field}`, which etcdplan does not follow"));
    }
    if let Some(program) = service.program().filter(|program| !is_etcd(program)) {
        let program = program.split([' ', '=']).next().unwrap_or_default();
        return Some(format!("starts etcd through `{}`", file_name(program)));
    }

    let replicas = text(service.get("scale")).or(text_of(service.get("deploy"), "replicas"));
    let lines =
        ["entrypoint", "command"].into_iter().filter_map(|field| service.get(field).as_str());
    let why = if replicas.is_some_and(|replicas| replicas != "1") {
        "does not have exactly one replica"
    } else if service.get("image").as_str().is_none_or(str::is_empty) {
        "has no `image`"
    } else if service.get("network_mode").as_str().is_some_and(|mode| mode.contains(':')) {
        "uses the network of another container"
    } else if lines.flat_map(split).any(|word| word.is_doubtful) {
        "has an open quote or an operator of the shell in its command"
    } else {
        return None;
    };
    Some(why.to_owned())
}

/// Collects the settings from the service's variables, flags and image, and chooses where new ones are written.
fn stored(
    model: &MergedComposeProject,
    service: &ComposeServiceDefinition,
    flags: &EtcdFlags,
) -> StoredSettings {
    let in_service =
        SettingLocation::new(service.file_of("environment"), SettingSyntax::ComposeVariable);
    let mut settings = BTreeMap::new();
    for (name, setting) in &service.environment {
        let is_overridden = setting.place.syntax == SettingSyntax::ComposeEnvFile
            && is_shared(model, service, &setting.file, name);
        let place = if is_overridden { &in_service } else { &setting.place }.clone();
        settings
            .insert(SettingName::from_variable(name), StoredSetting { place, ..setting.clone() });
    }

    // A new variable goes where most of etcd's variables are.
    let places: Vec<_> =
        settings.iter().filter(|(key, _)| key.is_known()).map(|(_, set)| &set.place).collect();
    let usual = places
        .iter()
        .copied()
        .max_by_key(|&place| places.iter().filter(|&&other| other == place).count());
    let for_variables = usual.unwrap_or(&in_service).clone();

    let place_of =
        |field: &str| SettingLocation::new(service.file_of(field), SettingSyntax::Compose);
    let mut for_flags = vec![for_variables.clone()];
    for_flags.extend(service.field_for_flags().map(place_of));
    if flags.all.len() > places.len() {
        for_flags.reverse();
    }

    let mut add = |key: SettingName, value: &str, field: &str| {
        settings.insert(key, StoredSetting::new(value, place_of(field)));
    };
    for flag in &flags.all {
        add(flag.key.clone(), &flag.value, service.locate(flag.last_index()).0);
    }
    add(SettingName::IMAGE, service.get("image").as_str().unwrap_or_default(), "image");
    StoredSettings { settings, for_flags, for_variables }
}

/// Whether a variable of an `env_file` also reaches another service, or another value through a reference.
fn is_shared(
    model: &MergedComposeProject,
    service: &ComposeServiceDefinition,
    path: &str,
    variable: &str,
) -> bool {
    let env_files = || model.services.values().flat_map(|service| &service.env_files);
    let real_path =
        service.env_files.iter().find(|file| file.path == path).map(|file| &file.real_path);
    let mut texts = env_files().chain(&model.files).filter_map(|file| file.text.as_deref());
    env_files().filter(|file| Some(&file.real_path) == real_path).count() > 1
        || texts.any(|text| refers_to(text, variable))
}
