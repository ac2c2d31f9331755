//! Combines a unit's flags, variables and configuration file into the settings of etcd's next start.

mod container;

use std::collections::BTreeMap;

use crate::model::etcd_config::config_file::ConfigFile;
use crate::model::etcd_config::disk_overlay::{DiskOverlay, absolute};
use crate::model::etcd_config::flags::{EtcdFlag, EtcdFlags, FlagForm};
use crate::model::etcd_config::systemd::environment::{
    UnitEnvironment, UnitVariable, VariableOrigin,
};
use crate::model::etcd_config::systemd::exec_start::ExecStart;
use crate::model::etcd_config::systemd::service::UnitEtcdProcess;
use crate::model::etcd_config::systemd::unit::LoadedUnit;
use crate::model::etcd_config::text::traced::TracedText;
use crate::model::etcd_config::{
    HostConfigError, SettingLocation, SettingName, SettingSyntax, StoredSetting, StoredSettings,
};

pub(super) struct EtcdStart {
    pub command: EtcdCommandLine,
    pub config: Option<ConfigFile>,
    pub stored: StoredSettings,
    pub faults: Vec<HostConfigError>,
}

/// The command that starts etcd, with its arguments parsed as flags.
pub(super) struct EtcdCommandLine {
    pub exec_start: ExecStart,
    pub arguments: Vec<TracedText>,
    pub flags: EtcdFlags,
}

/// Finds where each setting of a unit is defined, and where a new value must be written.
struct SettingLocator<'a> {
    unit: &'a LoadedUnit<'a>,
    /// The variables that systemd passes to the command, before wrappers such as `env` change any.
    environment: &'a UnitEnvironment,
    command: &'a EtcdCommandLine,
}

impl EtcdStart {
    pub(super) fn read(
        unit: &LoadedUnit,
        environment: &UnitEnvironment,
        disk: &DiskOverlay,
    ) -> Result<Self, HostConfigError> {
        let directory = working_directory(unit);
        let exec_start = ExecStart::read(unit, environment, &directory, disk)?;
        refuse_what_is_unknown(unit, environment)?;
        if let Some(error) = exec_start.environment.errors.first() {
            return Err(error.clone());
        }

        let arguments = exec_start.arguments();
        let flags = EtcdFlags::parse(&arguments.iter().map(TracedText::text).collect::<Vec<_>>());
        let command = EtcdCommandLine { exec_start, arguments, flags };
        let reader = SettingLocator { unit, environment, command: &command };

        let mut settings = reader.variables()?;
        settings.extend(command.flags.all.iter().map(|flag| (flag.key.clone(), reader.flag(flag))));
        let container = command.exec_start.container.as_ref();
        if let Some(container) = container {
            reader.add_of_container(container, &mut settings);
        }

        let for_variables = reader.for_variables();
        let mut stored =
            StoredSettings { for_flags: reader.for_flags(&settings), settings, for_variables };

        let variable = command.exec_start.environment.text(SettingName::CONFIG_FILE.as_str());
        let config = command.flags.config_file(variable);
        let on_host = |path: &str| match container {
            Some(container) => container.on_host(path).ok_or_else(|| {
                let why = "the configuration file is not mounted from a path of the host";
                HostConfigError::new(reader.file(), why)
            }),
            None => Ok(absolute(&directory, path)),
        };
        let config = config.map(|path| ConfigFile::read(&on_host(&path)?, disk));
        let config = config.transpose()?;

        let mut faults = reader.faults(&stored, config.is_some());
        if let Some(config) = &config {
            config.take_over(&mut stored);
            faults.extend(config.faults.clone());
        }

        let is_absolute = |key| stored.get(&key).map(|path| path.starts_with('/'));
        let has_relative_path = is_absolute(SettingName::DATA_DIR) != Some(true)
            || [SettingName::WAL_DIR, SettingName::CONFIG_FILE]
                .map(is_absolute)
                .contains(&Some(false));
        if has_relative_path && container.is_none() && !directory.starts_with('/') {
            let why = "`WorkingDirectory=` is a home directory, and etcd has a relative path";
            return Err(HostConfigError::new(unit.path(), why));
        }

        Ok(Self { command, config, stored, faults })
    }

    pub(super) fn into_etcd(self) -> UnitEtcdProcess {
        let ExecStart { program, container, .. } = self.command.exec_start;
        let container = container.map(|container| container.spec);
        UnitEtcdProcess { program, container, stored: self.stored, faults: self.faults }
    }
}

impl EtcdCommandLine {
    /// Returns a flag's value, or `None` if the flag is written without one.
    pub(super) fn value_of(&self, flag: &EtcdFlag) -> Option<TracedText> {
        let word = self.arguments.get(flag.last_index())?;
        match flag.form {
            FlagForm::Joined => word.assignment().map(|(_, value)| value),
            FlagForm::Separate => Some(word.clone()),
            FlagForm::Bare => None,
        }
    }
}

impl SettingLocator<'_> {
    /// Returns the variables that are settings of etcd. This excludes variables that only carry arguments, and those of
    /// the service manager unless they begin with `ETCD_` or `GO`.
    fn variables(&self) -> Result<BTreeMap<SettingName, StoredSetting>, HostConfigError> {
        let ExecStart { environment, references, .. } = &self.command.exec_start;
        let mut settings = BTreeMap::new();
        for (name, variable) in &environment.variables {
            let key = SettingName::from_variable(name);
            let is_of_etcd = name.starts_with("ETCD_");
            if let Some(what) = variable.value.unknown() {
                if is_of_etcd {
                    return Err(HostConfigError::new(
                        &variable.file,
                        format!("`{name}` has {what}"),
                    ));
                }
                continue;
            }

            let is_setting = match variable.origin {
                VariableOrigin::EnvOption(_) => true,
                _ if references.contains(name) => key.is_known(),
                VariableOrigin::Manager => is_of_etcd || name.starts_with("GO"),
                _ => true,
            };
            if is_setting {
                settings.insert(key, self.variable(name, variable));
            }
        }

        // A setting whose variable is removed can only be set as a flag.
        let hidden = environment.unset.iter().map(|name| SettingName::from_variable(name));
        for key in hidden.filter(SettingName::is_known) {
            let (file, place) = (self.file().to_owned(), self.in_command(SettingSyntax::ExecStart));
            settings.entry(key).or_insert(StoredSetting { value: String::new(), file, place });
        }
        Ok(settings)
    }

    fn variable(&self, name: &str, variable: &UnitVariable) -> StoredSetting {
        let place = match &variable.origin {
            VariableOrigin::Command { word } => {
                self.in_file(word.path(), SettingSyntax::Assignment)
            }
            VariableOrigin::EnvFile => SettingLocation::new(&variable.file, SettingSyntax::EnvFile),
            VariableOrigin::EnvOption(_) => self.place_of_option(&variable.value),
            _ => self.environment.place_of(name, self.unit),
        };
        StoredSetting { value: variable.value.text(), file: variable.file.clone(), place }
    }

    fn flag(&self, flag: &EtcdFlag) -> StoredSetting {
        let follows = |name: &str| self.may_change(name, Some(&flag.key));
        let variable_of = |text: &TracedText| text.variable_at(0..text.len(), &follows);
        let of_name = self.command.arguments.get(flag.index).and_then(variable_of);
        let of_value = self.command.value_of(flag).as_ref().and_then(variable_of);
        let written_in =
            self.command.arguments.get(flag.index).map_or(self.file(), TracedText::path);

        let place = match (&of_name, &of_value) {
            (Some(name), _) => self.in_flag_variable(name),
            (None, Some(name)) => self.in_whole_variable(name),
            (None, None) => self.in_arguments(written_in),
        };

        let variable = of_name.or(of_value).and_then(|name| self.environment.variables.get(&name));
        let file = variable.map_or(written_in, |variable| &variable.file).to_owned();
        StoredSetting { value: flag.value.clone(), file, place }
    }

    /// Whether a variable can be edited without side effects: it is referenced only once, and a new value changes
    /// nothing but the flag of `key`.
    fn may_change(&self, name: &str, key: Option<&SettingName>) -> bool {
        let ExecStart { environment, references, container, .. } = &self.command.exec_start;
        let reaches_etcd = container.as_ref().is_none_or(|container| {
            container.run().is_none() || container.passed_on.contains(name)
        });

        // Setting the variable that belongs to a flag would make etcd report a conflict, unless that variable
        // is already set.
        let is_own =
            key.is_some_and(|key| key.as_str() == name) && environment.variables.contains_key(name);
        let is_other_setting = SettingName::from_variable(name).is_known()
            && reaches_etcd
            && !is_own
            && !environment.unset.contains(name);

        let outside = container.as_ref().map_or(environment, |container| &container.outside);
        let origin = outside.variables.get(name).map(|variable| &variable.origin);
        references.iter().filter(|other| *other == name).count() == 1
            && !is_other_setting
            && !matches!(origin, Some(VariableOrigin::Command { .. }))
            && !self.environment.unset.contains(name)
    }

    /// Returns where a new variable is written.
    fn for_variables(&self) -> SettingLocation {
        match self.command.exec_start.run() {
            Some(run) => self.in_env_file().unwrap_or_else(|| self.in_new_option(run)),
            None => self.environment.place_for_new(self.unit),
        }
    }

    /// Returns the places where a new flag can be written, those with the most settings first. If a required
    /// environment file is missing, it may be the only place returned.
    fn for_flags(&self, settings: &BTreeMap<SettingName, StoredSetting>) -> Vec<SettingLocation> {
        let start = &self.command.exec_start;
        let for_variables = self.for_variables();
        let has_file =
            matches!(for_variables.syntax, SettingSyntax::EnvironmentFile | SettingSyntax::EnvFile);
        let mut places = Vec::new();
        if has_file {
            places.push(for_variables);
        }
        if start.takes_flags() {
            let last_word = self.command.arguments.last().unwrap_or(&start.program_word);
            places.push(self.in_arguments(last_word.path()));
        }
        places.push(match start.run() {
            Some(run) => self.in_new_option(run),
            None => UnitEnvironment::place_in_unit(self.unit),
        });

        let follows = |name: &str| self.may_change(name, None);
        let is_flag_or_room = |word: &&TracedText| word.vanishes() || word.text().starts_with('-');
        if start.takes_flags() {
            for word in start.words.iter().filter(is_flag_or_room) {
                let Some(name) = word.variable_with_words(&follows) else { continue };
                let place = self.in_flag_variable(&name);
                if !places.contains(&place) {
                    places.push(place);
                }
            }
        }

        let count = |place: &SettingLocation| {
            let flags = settings
                .iter()
                .filter(|(key, setting)| key.flag().is_some() && !setting.value.is_empty());
            let is_there =
                |(_, setting): &(&SettingName, &StoredSetting)| match &setting.place.syntax {
                    SettingSyntax::Variable { syntax, .. } => **syntax == place.syntax,
                    // If there is an environment file, `Environment=` holds only defaults, so count its settings
                    // for that file.
                    SettingSyntax::Environment if has_file => {
                        place.syntax == SettingSyntax::EnvironmentFile
                    }
                    syntax => *syntax == place.syntax,
                };
            flags.filter(is_there).count()
        };
        places.sort_by_key(|place| std::cmp::Reverse(count(place)));
        if start.run().is_some() {
            places.sort_by_key(|place| !self.missing_files().any(|path| path == place.file));
        }

        // The unit cannot start until its missing environment file exists, so new settings must go there.
        if places.first().is_some_and(|first| self.missing_files().any(|path| path == first.file)) {
            places.truncate(1);
        }
        places
    }

    /// Returns the reasons why etcd would not start: invalid or conflicting flags, and missing environment files.
    fn faults(&self, stored: &StoredSettings, has_config_file: bool) -> Vec<HostConfigError> {
        let EtcdCommandLine { flags, exec_start, .. } = self.command;
        let in_command = |why: &String| HostConfigError::new(self.file(), why);
        let mut faults: Vec<_> = flags.faults.iter().map(in_command).collect();

        let variable = |key: &SettingName| exec_start.environment.variables.get(key.as_str());
        for (key, why) in flags.conflicts(|key| !has_config_file && variable(key).is_some()) {
            // The variables may come from a package's unit, so the flags are what to correct.
            let defined = variable(&key).map(|it| &it.file).filter(|file| *file != self.file());
            let place = defined.map(|file| format!("; the variable is in `{file}`"));
            faults.push(in_command(&(why + &place.unwrap_or_default())));
        }

        // On a new host, the file for new settings may be missing: writing the first setting creates it.
        let for_new_settings = stored.for_flags.first().map(|place| place.file.as_str());
        let will_be_created = |path: &str| !has_config_file && Some(path) == for_new_settings;
        for path in self.missing_files().filter(|path| !will_be_created(path)) {
            faults.push(HostConfigError::new(path, "this environment file is missing"));
        }
        faults
    }

    fn missing_files(&self) -> impl Iterator<Item = &str> {
        let of_container =
            self.command.exec_start.container.iter().flat_map(|container| &container.inside.files);
        let required =
            self.environment.files.iter().chain(of_container).filter(|named| named.is_required);
        required.filter(|named| named.found.is_none()).map(|named| named.path.as_str())
    }

    fn in_arguments(&self, file: &str) -> SettingLocation {
        let is_script = self.command.exec_start.is_script(file);
        self.in_file(file, if is_script { SettingSyntax::Script } else { SettingSyntax::ExecStart })
    }

    /// Returns where to edit a word of the command that is written in `file`. A drop-in can override `ExecStart=`, but
    /// not a script or a quadlet.
    fn in_file(&self, file: &str, syntax: SettingSyntax) -> SettingLocation {
        if self.unit.quadlet.is_some() || self.command.exec_start.is_script(file) {
            return SettingLocation::new(file, syntax);
        }
        self.in_command(syntax)
    }

    /// Returns where to edit `ExecStart=`: in its own file if that is editable, and otherwise in a drop-in.
    fn in_command(&self, syntax: SettingSyntax) -> SettingLocation {
        if self.unit.may_edit(self.file()) {
            return SettingLocation::new(self.file(), syntax);
        }
        SettingLocation::new(&self.unit.last_drop_in(), syntax)
    }

    fn in_whole_variable(&self, name: &str) -> SettingLocation {
        self.in_variable(name, |name, syntax| SettingSyntax::Variable { name, syntax })
    }

    fn in_flag_variable(&self, name: &str) -> SettingLocation {
        self.in_variable(name, |name, syntax| SettingSyntax::FlagInVariable { name, syntax })
    }

    fn in_variable(
        &self,
        name: &str,
        form: impl FnOnce(String, Box<SettingSyntax>) -> SettingSyntax,
    ) -> SettingLocation {
        let SettingLocation { file, syntax } = self.environment.place_of(name, self.unit);
        SettingLocation { file, syntax: form(name.to_owned(), Box::new(syntax)) }
    }

    /// Returns the file that has `ExecStart=`, or `Image=` for a quadlet.
    fn file(&self) -> &str {
        &self.command.exec_start.directive.file
    }
}

/// Returns the unit's working directory, or `~` for the home directory of a user other than root.
pub(super) fn working_directory(unit: &LoadedUnit) -> String {
    let directory = unit.value("WorkingDirectory").unwrap_or_else(|| "/".to_owned());
    match directory.trim_start_matches('-') {
        "~" if unit.value("User").is_none_or(|user| user == "root") => "/root".to_owned(),
        directory => directory.to_owned(),
    }
}

/// Refuses a unit whose etcd would see other files or variables than those that were read.
fn refuse_what_is_unknown(
    unit: &LoadedUnit,
    environment: &UnitEnvironment,
) -> Result<(), HostConfigError> {
    for file in &unit.files {
        file.readable()?;
    }

    for name in ["RootDirectory", "RootImage", "BindPaths", "BindReadOnlyPaths"] {
        let moves_paths = |value: String| name.starts_with("Root") || value.contains(":/");
        if let Some(directive) =
            unit.list(name).iter().find(|directive| moves_paths(directive.value.text()))
        {
            let why = format!("`{name}=` makes etcd see different paths than the host does");
            return Err(HostConfigError::new(&directive.file, why));
        }
    }

    if unit.words("PassEnvironment").iter().any(|name| name.starts_with("ETCD_")) {
        return Err(HostConfigError::new(
            unit.path(),
            "`PassEnvironment=` names a setting of etcd",
        ));
    }
    environment.errors.first().cloned().map_or(Ok(()), Err)
}
