//! The file of `--config-file`, as etcd's `embed/config.go` reads it.
//!
//! etcd converts the YAML into JSON and decodes that. A value of the wrong type is therefore fatal, and an
//! unknown key is silently ignored. `cert-file` at the top level is such a key.

pub(super) mod keys;

use std::collections::BTreeMap;

use crate::model::etcd_config::config_file::keys::{PATHS, path_of, typed};
use crate::model::etcd_config::disk_overlay::DiskOverlay;
use crate::model::etcd_config::flag_types::FlagType;
use crate::model::etcd_config::text::yaml;
use crate::model::etcd_config::text::yaml::{YamlContent, YamlDocument, YamlNode};
use crate::model::etcd_config::{
    FetchedFile, FileEdit, HostConfigError, SettingLocation, SettingName, SettingSyntax,
    SettingWrite, StoredSetting, StoredSettings, flag_types,
};

pub(super) struct ConfigFile {
    pub place: SettingLocation,
    /// The file on the host. `None` if it does not exist yet.
    pub file: Option<FetchedFile>,
    pub settings: BTreeMap<SettingName, StoredSetting>,
    /// The reasons why etcd rejects the file, such as invalid YAML or a value of the wrong type.
    pub faults: Vec<HostConfigError>,
}

impl ConfigFile {
    pub(super) fn read(path: &str, disk: &DiskOverlay) -> Result<Self, HostConfigError> {
        let file = disk.get(path);
        let text = file.as_ref().map_or(Ok(""), FetchedFile::readable)?.to_owned();
        let place = SettingLocation::new(path, SettingSyntax::ConfigFile);
        let mut config = Self { place, file, settings: BTreeMap::new(), faults: Vec::new() };
        match YamlDocument::read(&text) {
            Ok(document) => config.add_all(&document.root),
            Err(error @ yaml::YamlError::Invalid { .. }) => config.add_fault(error.why()),
            Err(error) => return Err(HostConfigError::new(path, error.why())),
        }
        Ok(config)
    }

    /// Replaces the flags and their variables in `stored` with this file's settings, because etcd ignores both when it
    /// has a configuration file.
    pub(super) fn take_over(&self, stored: &mut StoredSettings) {
        stored.settings.retain(|key, _| key.flag().is_none() || *key == SettingName::CONFIG_FILE);
        stored.settings.extend(self.settings.clone());
        stored.for_flags = vec![self.place.clone()];
    }

    /// Returns an edit that sets or removes one setting in this file. A key that occurs twice takes two edits to
    /// remove.
    pub(super) fn edit(&self, write: &SettingWrite) -> Result<FileEdit, HostConfigError> {
        let key = &write.key;
        let refusal = |why: String| HostConfigError::new(&self.place.file, why);
        let text = self.file.as_ref().map_or(Ok(""), FetchedFile::readable)?;
        let document = YamlDocument::read(text).map_err(|error| refusal(error.why()))?;

        let flag = key.flag().unwrap_or_default();
        let path = path_of(&flag)
            .ok_or_else(|| refusal(format!("`{key}` cannot be set in a configuration file")))?;

        let text = if let Some(value) = write.wanted() {
            let wrong = || format!("the value of `{key}` must be {}", described(key.flag_type()));
            let value = typed(key, value).ok_or_else(|| refusal(wrong()))?;
            document.set(&document.root, &path, &value)
        } else {
            let (name, parents) = path.split_last().ok_or_else(|| write.without_effect())?;
            let parent = document.root.at(parents).ok_or_else(|| write.without_effect())?;
            document.remove_field(parent, name)
        };
        Ok(FileEdit { path: self.place.file.clone(), text })
    }

    /// Reads every setting in the file, and records a fault for each value of the wrong type.
    fn add_all(&mut self, root: &YamlNode) {
        if !matches!(root.content, YamlContent::Mapping { .. } | YamlContent::Null) {
            self.add_fault("it is not a YAML mapping".to_owned());
        }

        let is_parent =
            |name: &str| PATHS.iter().any(|(_, path)| path.split(' ').next() == Some(name));
        let names = root.fields().iter().map(yaml::YamlField::name).filter(|name| !is_parent(name));
        for flag in names.chain(PATHS.iter().map(|(flag, _)| *flag)) {
            let key = SettingName::from_flag(flag);
            if key.flag().as_deref() != Some(flag) {
                continue;
            }
            let Some(path) = path_of(flag) else { continue };
            let Some(node) = root.at(&path) else { continue };

            let value = match value_of(node, key.flag_type()) {
                Some(value) => value,
                // Only 3.4 reads `log-output`, which older files have as a string.
                None if key.flag_type().is_none() || flag == "log-output" => continue,
                None => {
                    let name = path.join(": ");
                    self.add_fault(format!("`{name}` must be {}", described(key.flag_type())));
                    // Keep the text anyway: the intended value is still useful, for example as the name of a
                    // member.
                    node.text().unwrap_or_default().to_owned()
                }
            };
            self.settings.insert(key, StoredSetting::new(value, self.place.clone()));
        }
    }

    fn add_fault(&mut self, why: String) {
        let fault = HostConfigError::new(&self.place.file, why);
        if !self.faults.contains(&fault) {
            self.faults.push(fault);
        }
    }
}

/// Converts a YAML value to the text of its flag. Returns `None` if the value has the wrong type.
fn value_of(node: &YamlNode, kind: Option<FlagType>) -> Option<String> {
    match (&node.content, kind) {
        (YamlContent::Null, _) => Some(String::new()),
        (YamlContent::List { items, .. }, Some(FlagType::List) | None) => {
            Some(items.iter().map(YamlNode::string).collect::<Option<Vec<_>>>()?.join(","))
        }
        (_, Some(FlagType::List)) => None,
        (_, Some(FlagType::Boolean)) => node.boolean().map(|value| value.to_string()),
        (_, Some(FlagType::Number)) => node.integer().map(|value| value.to_string()),
        (_, Some(FlagType::Duration)) => node.integer().map(flag_types::duration),
        (_, Some(FlagType::Urls | FlagType::Directory | FlagType::Text)) => {
            node.string().map(str::to_owned)
        }
        (_, None) => node.text().map(str::to_owned),
    }
}

/// Describes the YAML value that a flag type requires, for an error message.
fn described(kind: Option<FlagType>) -> &'static str {
    match kind {
        Some(FlagType::Boolean) => "`true` or `false`, without quotes",
        Some(FlagType::Number) => "an integer, without quotes",
        Some(FlagType::Duration) => "a duration, written in this file as a number of nanoseconds",
        Some(FlagType::List) => "a list of strings",
        _ => "a string, in quotes if it looks like a number",
    }
}

#[cfg(test)]
mod tests;
