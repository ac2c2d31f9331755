//! Reads and edits etcd's settings on a host: which values etcd gets, and in which files they are stored.
//!
//! Everything here is a pure function of [`FetchedFiles`], which the probe has fetched. [`SystemdService`] reads a
//! systemd unit, [`EtcdPod`] the manifest of a static pod, and [`ComposeProject`] the files of Docker Compose. An edit
//! replaces byte ranges, and is accepted only if reading the result gives the expected settings.

mod compose;
mod config_file;
mod container;
mod disk_overlay;
mod flag_types;
mod flags;
mod host_files;
mod initial_cluster;
mod mistyped_settings;
mod pod;
mod program_names;
mod removed_flags;
mod rules;
mod setting_name;
mod setting_syntax;
mod systemd;
mod text;

#[cfg(test)]
mod fixture;
#[cfg(test)]
mod property_tests;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::url::Urls;

pub(crate) use compose::container::ContainerRuntimeOptions;
pub(crate) use compose::{ComposeProject, ComposeService};
pub(crate) use container::existing::ContainerCommand;
pub(crate) use container::{ContainerEngine, ContainerSpec, ContainerVolume};
pub(crate) use flags::of_process;
pub(crate) use host_files::{FetchedFile, FetchedFiles, FileEdit, FileTimes};
pub(crate) use initial_cluster::InitialCluster;
pub(crate) use mistyped_settings::{SettingMistake, intended_setting};
pub(crate) use pod::EtcdPod;
pub(crate) use pod::api_server::ApiServerPod;
pub(crate) use pod::mount::BindMount;
pub(crate) use program_names::is_etcd;
pub(crate) use removed_flags::{SettingUse, UnsupportedSetting};
pub(crate) use rules::{
    CompactionRetention, KeyAlgorithm, MemberSettings, SettingEffect, SettingProblem,
};
pub(crate) use setting_name::SettingName;
pub(crate) use setting_syntax::{SettingLocation, SettingSyntax};
pub(crate) use systemd::environment_file::is_name as is_variable_name;
pub(crate) use systemd::hardening::{SystemdCredential, UnitHardening};
pub(crate) use systemd::manager::SystemdManager;
pub(crate) use systemd::service::SystemdService;
pub(crate) use text::quoting::unit_word;

/// The maximum number of edits to write one setting. Each edit removes at most one definition of the setting.
const MAX_STEPS: usize = 16;

/// The value of each setting, without the file that stores it. An empty value means unset, as it does for etcd.
pub(crate) type SettingValues = BTreeMap<SettingName, String>;

/// The settings that etcd gets at its next start.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Stored")]
pub(crate) struct StoredSettings {
    /// The settings that take effect, by name. An entry with an empty value is unset, and only shows where a value must
    /// be written.
    pub settings: BTreeMap<SettingName, StoredSetting>,
    /// Where a new setting of etcd can be written. The first place is the usual one on this host.
    pub for_flags: Vec<SettingLocation>,
    /// Where a new variable that has no flag is written, such as `GOGC`.
    pub for_variables: SettingLocation,
}

/// A setting's value, with the file that stores it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Setting")]
pub(crate) struct StoredSetting {
    /// The value, as the process gets it.
    pub value: String,
    /// The file that defines the setting, or `container NAME` if only the container engine stores it.
    pub file: String,
    /// Where a new value is written. If a package owns the defining file, this is a different file.
    pub place: SettingLocation,
}

/// One setting to write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SettingWrite {
    pub key: SettingName,
    /// The new value. `None` removes the setting.
    pub value: Option<String>,
    pub place: SettingLocation,
}

/// Why settings cannot be read or written. It never quotes a value.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "NotUnderstood")]
pub(crate) struct HostConfigError {
    /// The file that has the problem, or `container NAME` for a container that no file describes.
    pub file: String,
    /// A description of the problem, such as "`/opt/run-etcd` is a wrapper script".
    pub why: String,
}

impl StoredSettings {
    pub(crate) fn get(&self, key: &SettingName) -> Option<&str> {
        self.settings
            .get(key)
            .map(|setting| setting.value.as_str())
            .filter(|value| !value.is_empty())
    }

    pub(crate) fn values(&self) -> SettingValues {
        let set = self.settings.iter().filter(|(_, setting)| !setting.value.is_empty());
        set.map(|(key, setting)| (key.clone(), setting.value.clone())).collect()
    }

    /// Returns the location where a setting is written. A new setting uses the syntax in `like`, if this host allows
    /// it.
    pub(crate) fn place_of(
        &self,
        key: &SettingName,
        like: Option<&SettingSyntax>,
    ) -> &SettingLocation {
        if let Some(setting) = self.settings.get(key) {
            return &setting.place;
        }
        let alike = self.for_flags.iter().find(|place| Some(&place.syntax) == like);
        key.flag().and(alike.or(self.for_flags.first())).unwrap_or(&self.for_variables)
    }

    /// Checks that an edit changed the settings as `writes` asks, and changed no others except those in `ignored`.
    fn verify(
        &self,
        edited: &Self,
        writes: &[SettingWrite],
        ignored: &[String],
    ) -> Result<(), HostConfigError> {
        let written = writes.iter().map(|write| &write.key);
        for key in written.chain(self.settings.keys()).chain(edited.settings.keys()) {
            let may_change = ignored.iter().any(|name| name == key.as_str());
            if let Some(write) = writes.iter().rfind(|write| write.key == *key) {
                if !key.is_same(write.value.as_deref(), edited.get(key)) {
                    return Err(write.without_effect());
                }
            } else if self.get(key) != edited.get(key) && !may_change {
                let why = format!("the edit would also change `{key}`");
                return Err(HostConfigError::new(&self.place_of(key, None).file, why));
            }
        }
        Ok(())
    }
}

impl StoredSetting {
    /// A setting whose value is in the same file that a change would be written to.
    fn new(value: impl Into<String>, place: SettingLocation) -> Self {
        Self { value: value.into(), file: place.file.clone(), place }
    }
}

impl SettingWrite {
    /// Returns the new value, or `None` to remove the setting. An empty value also removes it.
    fn wanted(&self) -> Option<&str> {
        self.value.as_deref().filter(|value| !value.is_empty())
    }

    /// Whether the stored settings have the new value after `steps` edits. An equivalent spelling counts only after the
    /// first edit, so it is still rewritten once.
    fn is_done(&self, stored: &StoredSettings, steps: usize) -> bool {
        let value = stored.get(&self.key);
        value == self.wanted() || steps > 0 && self.key.is_same(value, self.wanted())
    }

    /// Builds the error for an edit that would not give etcd the new value.
    fn without_effect(&self) -> HostConfigError {
        let why = format!("changing `{}` in this file would not give etcd the new value", self.key);
        HostConfigError::new(&self.place.file, why)
    }
}

impl HostConfigError {
    fn new(file: &str, why: impl Into<String>) -> Self {
        Self { file: file.to_owned(), why: why.into() }
    }
}

/// Fails if an edit has introduced a new reason why etcd cannot start.
fn verify_faults(
    before: &[HostConfigError],
    after: &[HostConfigError],
) -> Result<(), HostConfigError> {
    // Compare faults without their digits and their file: an edit may change an argument's number, and may move
    // it into a drop-in.
    let gist = |fault: &HostConfigError| fault.why.replace(|c: char| c.is_ascii_digit(), "");
    match after.iter().find(|fault| !before.iter().any(|old| gist(old) == gist(fault))) {
        Some(new) => Err(HostConfigError::new(&new.file, format!("after the edit, {}", new.why))),
        None => Ok(()),
    }
}

/// Parses the comma-separated URLs in a setting.
pub(crate) fn urls(values: &SettingValues, key: &SettingName) -> Urls {
    Urls::from_setting(values.get(key).map_or("", String::as_str))
}
