//! The variables that systemd gives a unit's command.
//!
//! The variables of the service manager come first, then `Environment=`, then the environment files, regardless
//! of the order of their lines in the unit. The last definition wins, and `UnsetEnvironment=` removes it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;

use crate::model::etcd_config::disk_overlay::{DiskOverlay, may_edit};
use crate::model::etcd_config::systemd::container::run_command::RunOption;
use crate::model::etcd_config::systemd::environment_file::{
    EnvironmentAssignment, EnvironmentFile, is_name,
};
use crate::model::etcd_config::systemd::unit::LoadedUnit;
use crate::model::etcd_config::systemd::unit_file::Directive;
use crate::model::etcd_config::text::traced::{NOTHING, TracedChar, TracedText, VariableReference};
use crate::model::etcd_config::{FetchedFile, HostConfigError, SettingLocation, SettingSyntax};

/// The file name that is shown for a variable that systemd itself sets.
const MANAGER: &str = "systemctl show-environment";

/// Variables that systemd may set at the start, to values that no file contains.
const SET_AT_START: [&str; 8] = [
    "HOME",
    "SHELL",
    "USER",
    "LOGNAME",
    "INVOCATION_ID",
    "JOURNAL_STREAM",
    "NOTIFY_SOCKET",
    "SYSTEMD_EXEC_PID",
];

#[derive(Clone, Default)]
pub(super) struct UnitEnvironment {
    pub variables: BTreeMap<String, UnitVariable>,
    /// The variables that are removed by name, even if a file sets them.
    pub unset: BTreeSet<String>,
    /// The environment files in their order, including those that are missing.
    pub files: Vec<ReferencedEnvFile>,
    /// The errors from environment files that could not be read. The other files are still read, to find the paths that
    /// the unit may use.
    pub errors: Vec<HostConfigError>,
}

#[derive(Clone)]
pub(super) struct UnitVariable {
    pub value: TracedText,
    pub file: String,
    pub origin: VariableOrigin,
}

#[derive(Clone)]
pub(super) enum VariableOrigin {
    Manager,
    /// A word of `Environment=`.
    Unit {
        directive: Directive,
        word: TracedText,
    },
    EnvironmentFile,
    /// A container's `--env-file`.
    EnvFile,
    /// A container's `--env NAME=value`, or a word of `Environment=` in a quadlet's `[Container]` section.
    EnvOption(RunOption),
    /// `NAME=value` before the program.
    Command {
        word: TracedText,
    },
}

/// A file that `EnvironmentFile=` or `--env-file` names.
#[derive(Clone)]
pub(super) struct ReferencedEnvFile {
    /// The file's path, or the pattern if a wildcard has no match.
    pub path: String,
    pub found: Option<FetchedFile>,
    pub is_required: bool,
}

impl UnitEnvironment {
    pub(super) fn read(unit: &LoadedUnit, disk: &DiskOverlay) -> Self {
        let mut environment = Self::default();
        environment.add_of_manager(unit);

        for directive in unit.list("Environment") {
            for word in unit.words_of(directive) {
                if let Some((name, value)) = word.assignment().filter(|(name, _)| is_name(name)) {
                    let origin = VariableOrigin::Unit { directive: directive.clone(), word };
                    environment.set(name, value, &directive.file, origin);
                }
            }
        }

        for directive in unit.list("EnvironmentFile") {
            environment.add_files(unit, directive, disk);
        }

        for word in unit.words("UnsetEnvironment") {
            match word.split_once('=') {
                None => environment.remove(word),
                Some((name, value)) if environment.text(name).as_deref() == Some(value) => {
                    environment.variables.remove(name);
                }
                Some(_) => {}
            }
        }

        environment
    }

    pub(super) fn set(
        &mut self,
        name: String,
        value: TracedText,
        file: &str,
        origin: VariableOrigin,
    ) {
        self.variables.insert(name, UnitVariable { value, file: file.to_owned(), origin });
    }

    pub(super) fn remove(&mut self, name: String) {
        self.variables.remove(&name);
        self.unset.insert(name);
    }

    pub(super) fn text(&self, name: &str) -> Option<String> {
        self.variables.get(name).map(|variable| variable.value.text())
    }

    /// Returns the characters that a reference to a variable expands to. `at` is the position of the reference.
    pub(super) fn expand(&self, name: &str, at: Range<usize>) -> Vec<TracedChar> {
        let chars = match self.variables.get(name) {
            Some(variable) => variable.value.chars(),
            None if SET_AT_START.contains(&name) => {
                return vec![TracedChar::unknown("a variable that systemd sets at the start", at)];
            }
            None => &[TracedChar::new(NOTHING, 0..0)],
        };

        let variable: Rc<str> = name.into();
        let referred = |(index, c): (usize, &TracedChar)| {
            let reference = Some(VariableReference { variable: Rc::clone(&variable), index });
            TracedChar { reference, unknown: c.unknown, ..TracedChar::new(c.value, at.clone()) }
        };
        chars.iter().enumerate().map(referred).collect()
    }

    /// Returns where a new value of a variable is written, whether or not the variable is already set.
    pub(super) fn place_of(&self, name: &str, unit: &LoadedUnit) -> SettingLocation {
        let Some(UnitVariable { file, origin, .. }) = self.variables.get(name) else {
            return self.place_for_new(unit);
        };
        match origin {
            VariableOrigin::Unit { .. } if unit.may_edit(file) => {
                SettingLocation::new(file, SettingSyntax::Environment)
            }
            // Only a later file overrides an environment file.
            VariableOrigin::EnvironmentFile => {
                let mut from_here = self.files.iter().skip_while(|named| named.path != *file);
                let editable = from_here.find(|named| named.may_edit());
                SettingLocation::new(
                    editable.map_or(file, |named| &named.path),
                    SettingSyntax::EnvironmentFile,
                )
            }
            _ => self.place_for_new(unit),
        }
    }

    /// Returns where a new variable is written: the last editable environment file that is in use, else the last
    /// optional one, else `Environment=`.
    pub(super) fn place_for_new(&self, unit: &LoadedUnit) -> SettingLocation {
        let mut editable = self.files.iter().filter(|named| named.may_edit());
        let in_use = editable.clone().rfind(|named| named.found.is_some() || named.is_required);
        match in_use.or(editable.next_back()) {
            Some(named) => SettingLocation::new(&named.path, SettingSyntax::EnvironmentFile),
            None => Self::place_in_unit(unit),
        }
    }

    /// Returns where an added `Environment=` line overrides all others.
    pub(super) fn place_in_unit(unit: &LoadedUnit) -> SettingLocation {
        let last = unit.directives().filter(|directive| directive.name == "Environment").last();
        let file = last.map(|last| last.file.clone()).filter(|file| unit.may_edit(file));
        SettingLocation::new(
            &file.unwrap_or_else(|| unit.last_drop_in()),
            SettingSyntax::Environment,
        )
    }

    /// Adds the variables that systemd itself sets, such as `STATE_DIRECTORY`.
    fn add_of_manager(&mut self, unit: &LoadedUnit) {
        let mut all = unit.specifiers.manager.environment.clone();
        if let Some(path) = unit.value("ExecSearchPath") {
            all.insert("PATH".to_owned(), path);
        }

        for (directive, variable, parent) in [
            ("StateDirectory", "STATE_DIRECTORY", "/var/lib"),
            ("RuntimeDirectory", "RUNTIME_DIRECTORY", "/run"),
            ("CacheDirectory", "CACHE_DIRECTORY", "/var/cache"),
            ("LogsDirectory", "LOGS_DIRECTORY", "/var/log"),
            ("ConfigurationDirectory", "CONFIGURATION_DIRECTORY", "/etc"),
        ] {
            let names = unit.words(directive);
            let names = names.iter().filter_map(|name| name.split(':').next());
            let paths: Vec<_> = names.map(|name| format!("{parent}/{name}")).collect();
            if !paths.is_empty() {
                all.insert(variable.to_owned(), paths.join(":"));
            }
        }

        if unit.directives().any(|directive| directive.name.contains("Credential")) {
            let path = format!("/run/credentials/{}", unit.specifiers.unit);
            all.insert("CREDENTIALS_DIRECTORY".to_owned(), path);
        }

        for (name, value) in all {
            let value = TracedText::file(MANAGER, &value);
            self.set(name, value.slice(0..value.len()), MANAGER, VariableOrigin::Manager);
        }
    }

    /// Reads the files that one `EnvironmentFile=` directive names.
    fn add_files(&mut self, unit: &LoadedUnit, directive: &Directive, disk: &DiskOverlay) {
        let value = unit.specifiers.expand(&directive.value);
        if let Some(what) = value.unknown() {
            let why = format!("`EnvironmentFile=` has {what}");
            return self.errors.push(HostConfigError::new(&directive.file, why));
        }

        let value = value.text();
        let pattern = value.strip_prefix('-').unwrap_or(&value);
        let is_required = pattern == value;
        // systemd ignores a path that is not absolute, including one in quotes.
        if !pattern.starts_with('/') {
            return;
        }

        let found = disk.matching(pattern);
        if found.is_empty() {
            self.files.push(ReferencedEnvFile {
                path: pattern.to_owned(),
                found: None,
                is_required,
            });
        }
        for file in found {
            match file.readable().and_then(|text| EnvironmentFile::read(&file.path, text)) {
                Ok(read) => {
                    for EnvironmentAssignment { name, value, .. } in read.assignments {
                        self.set(name, value, &file.path, VariableOrigin::EnvironmentFile);
                    }
                }
                Err(error) => self.errors.push(error),
            }
            self.files.push(ReferencedEnvFile {
                path: file.path.clone(),
                found: Some(file),
                is_required,
            });
        }
    }
}

impl ReferencedEnvFile {
    pub(super) fn may_edit(&self) -> bool {
        match &self.found {
            Some(file) => may_edit(&file.real_path),
            None => may_edit(&self.path) && !self.path.contains(['*', '?', '[', '\\']),
        }
    }
}
