//! Writes settings into a unit's files. Each step makes one change, and the unit is read again after it.

mod container;

use std::ops::Range;

use crate::model::etcd_config::disk_overlay::DiskOverlay;
use crate::model::etcd_config::flags::{EtcdFlag, FlagForm};
use crate::model::etcd_config::systemd::environment::{
    UnitEnvironment, UnitVariable, VariableOrigin,
};
use crate::model::etcd_config::systemd::environment_file::EnvironmentFile;
use crate::model::etcd_config::systemd::service::start::EtcdStart;
use crate::model::etcd_config::systemd::unit::LoadedUnit;
use crate::model::etcd_config::systemd::unit_file::UnitFile;
use crate::model::etcd_config::text::lines::BLANKS;
use crate::model::etcd_config::text::quoting::{Quote, Quoting};
use crate::model::etcd_config::text::traced::{FileSplice, TextReplacement, TracedText};
use crate::model::etcd_config::{
    ContainerSpec, FetchedFile, FetchedFiles, FileEdit, HostConfigError, MAX_STEPS, SettingName,
    SettingSyntax, SettingWrite, SystemdManager, SystemdService, verify_faults,
};

/// A unit with its variables and etcd's settings, as parsed after the latest edit.
struct ParsedService<'a> {
    unit: LoadedUnit<'a>,
    environment: UnitEnvironment,
    start: EtcdStart,
}

/// Computes the next file edit that writing one setting needs.
struct EditStep<'a> {
    parsed: &'a ParsedService<'a>,
    write: &'a SettingWrite,
}

impl SystemdService {
    /// Returns the edits that write these settings, in an order in which they are safe to write.
    pub(crate) fn edit(
        names: &[String],
        manager: &SystemdManager,
        files: &FetchedFiles,
        writes: &[SettingWrite],
    ) -> Result<Vec<FileEdit>, HostConfigError> {
        let mut disk = DiskOverlay::new(files);
        let mut parsed = ParsedService::new(names, manager, &disk)?;
        let (stored, faults) = (parsed.start.stored.clone(), parsed.start.faults.clone());
        let mut carriers = parsed.start.command.exec_start.references.clone();
        let container = parsed.container().cloned();

        for write in writes {
            for step in 0..MAX_STEPS {
                if write.is_done(&parsed.start.stored, step) {
                    break;
                }

                parsed.verify_place(write)?;
                let edit = EditStep { parsed: &parsed, write }.edit();
                let edit = edit.ok_or_else(|| write.without_effect())??;
                if edit.path != write.place.file {
                    return Err(write.without_effect());
                }

                let old = parsed.file(&edit.path);
                disk.write(edit, old)?;
                parsed = ParsedService::new(names, manager, &disk)
                    .map_err(|_| write.without_effect())?;
            }

            if parsed.container() != container.as_ref() {
                let why = format!(
                    "changing `{}` would also change the container's mounts or options",
                    write.key
                );
                return Err(HostConfigError::new(&write.place.file, why));
            }
        }

        // A variable becomes a setting of its own when its last reference is overwritten.
        carriers.retain(|name| !stored.settings.contains_key(name.as_str()));
        stored.verify(&parsed.start.stored, writes, &carriers)?;
        verify_faults(&faults, &parsed.start.faults)?;

        // Write the unit's own files last: they refer to the other files, which must exist first.
        let mut edits = disk.into_edits();
        edits.sort_by_key(|edit| parsed.unit.file(&edit.path).is_some());
        Ok(edits)
    }
}

impl<'a> ParsedService<'a> {
    fn new(
        names: &'a [String],
        manager: &'a SystemdManager,
        disk: &DiskOverlay,
    ) -> Result<Self, HostConfigError> {
        let name = names.first().map_or("", String::as_str);
        let unit = LoadedUnit::find(names, manager, disk)
            .ok_or_else(|| HostConfigError::new(name, "the unit has no file, or is masked"))?;
        let environment = UnitEnvironment::read(&unit, disk);
        let start = EtcdStart::read(&unit, &environment, disk)?;
        Ok(Self { unit, environment, start })
    }

    fn container(&self) -> Option<&ContainerSpec> {
        self.start.command.exec_start.container.as_ref().map(|container| &container.spec)
    }

    /// Fails if the target file cannot hold the value, or is a quadlet file that must not be edited.
    fn verify_place(&self, write: &SettingWrite) -> Result<(), HostConfigError> {
        let SettingWrite { key, place, .. } = write;
        let has_lines = write.wanted().is_some_and(|value| value.contains(['\n', '\r']));
        let is_of_quadlet = self.unit.quadlet.is_some() && self.unit.file(&place.file).is_some();

        let why = if has_lines && place.syntax == SettingSyntax::EnvFile {
            format!("`{key}` has a line break, which a file of `--env-file` cannot hold")
        } else if is_of_quadlet && !self.unit.may_edit(&place.file) {
            "it belongs to a package, is generated, or applies to other containers too".to_owned()
        } else {
            return Ok(());
        };
        Err(HostConfigError::new(&place.file, why))
    }

    fn file(&self, path: &str) -> Option<&FetchedFile> {
        let start = &self.start.command.exec_start;
        let named = self.environment.files.iter().chain(&start.environment.files);
        let of_variables = named.filter_map(|named| named.found.as_ref());
        let config = self.start.config.as_ref().and_then(|config| config.file.as_ref());
        let mut all = self.unit.files.iter().chain(of_variables).chain(config).chain(&start.script);
        all.find(|file| file.path == path)
    }
}

impl EditStep<'_> {
    /// Returns the next edit, or `None` if the setting cannot be written at the requested location in this unit.
    fn edit(&self) -> Option<Result<FileEdit, HostConfigError>> {
        let EtcdStart { command, config, .. } = &self.parsed.start;
        let SettingWrite { key, place, .. } = self.write;
        let is_in_command = matches!(
            place.syntax,
            SettingSyntax::ExecStart
                | SettingSyntax::Assignment
                | SettingSyntax::EnvOption
                | SettingSyntax::Image
        ) && self.parsed.unit.quadlet.is_none()
            && !command.exec_start.is_script(&place.file);

        let edit = match (&place.syntax, command.flags.last(key)) {
            (SettingSyntax::ConfigFile, _) => return Some(config.as_ref()?.edit(self.write)),
            _ if is_in_command && command.exec_start.directive.file != place.file => {
                self.override_command()
            }
            _ if *key == SettingName::IMAGE => self.change_image(),
            (SettingSyntax::EnvFile, _) => self.change_env_file(),
            (
                SettingSyntax::EnvOption
                | SettingSyntax::ScriptEnvOption
                | SettingSyntax::QuadletEnvironment,
                _,
            ) => self.change_env_option(),
            (SettingSyntax::Environment | SettingSyntax::EnvironmentFile, _) => {
                self.set_variable(key.as_str())
            }
            (SettingSyntax::Assignment, _) => self.change_assignment(),
            (SettingSyntax::Variable { name, .. }, flag)
                if self.write.wanted().is_none()
                    || flag.is_none() && command.exec_start.run().is_some() =>
            {
                self.set_variable(name)
            }
            (_, Some(flag)) => self.change_flag(flag),
            (_, None) if command.exec_start.takes_flags() => self.add_flag(),
            (_, None) => None,
        };
        edit.map(Ok)
    }

    /// Overrides `ExecStart=` with a copy in the target drop-in, so that the next edit can change the command there.
    fn override_command(&self) -> Option<FileEdit> {
        let directive = &self.parsed.start.command.exec_start.directive;
        let written = self.parsed.unit.file(&directive.file)?.written(directive);
        Some(self.add_to_unit("ExecStart", &format!("ExecStart=\n{}", written.trim())))
    }

    /// Changes or removes a `NAME=value` assignment before the program.
    fn change_assignment(&self) -> Option<FileEdit> {
        let variables = &self.parsed.start.command.exec_start.environment.variables;
        let UnitVariable { value, origin: VariableOrigin::Command { word }, .. } =
            variables.get(self.write.key.as_str())?
        else {
            return None;
        };

        let is_also_in_unit = self.parsed.environment.text(self.write.key.as_str()).is_some();
        match self.write.wanted() {
            None if !is_also_in_unit => self.remove(word),
            new => self.replace(value, new.unwrap_or_default()),
        }
    }

    fn change_flag(&self, flag: &EtcdFlag) -> Option<FileEdit> {
        let command = &self.parsed.start.command;
        let word = command.arguments.get(flag.index)?;
        match (self.write.wanted(), command.value_of(flag)) {
            (Some(new), Some(old)) => self.replace(&old, new),
            (Some(new), None) => {
                let end = word.len()..word.len();
                self.apply(
                    word.replace(end, &format!("={new}"), &self.follows()),
                    FileSplice::into_edit,
                )
            }
            (None, Some(value)) if flag.form == FlagForm::Separate => {
                self.remove_both(word, &value)
            }
            (None, _) => self.remove(word),
        }
    }

    /// Adds the new flag after the last flag in the target file or variable. If that flag has its own line, the new
    /// flag gets one too.
    fn add_flag(&self) -> Option<FileEdit> {
        let command = &self.parsed.start.command;
        let follows = self.follows();
        let words = command.flags.arguments_for(&self.write.key.flag()?, self.write.wanted()?);

        let variable = self.write.place.syntax.variable();
        let owner = |word: &TracedText| {
            word.variable_with_words(&|name| variable.is_none_or(|v| v == name))
        };
        let is_here = |word: &&TracedText| {
            owner(word).as_deref() == variable
                && (variable.is_some() || word.path() == self.write.place.file)
        };
        let in_place =
            |flag: &&EtcdFlag| command.arguments.get(flag.index).is_some_and(|word| is_here(&word));

        let Some(last) = command.flags.all.iter().rfind(in_place) else {
            let start = &command.exec_start;
            if variable.is_some() {
                let room = start.words.iter().rfind(is_here)?;
                return self.apply(room.add_words(&words, &follows), FileSplice::into_edit);
            }
            let change = start.program_word.add_words(&words, &follows);
            return self.apply(change, |splice| splice.on_next_line(" \\", "  ").into_edit());
        };

        let change = command.arguments.get(last.last_index())?.add_words(&words, &follows);
        let before = self.splice(command.arguments.get(last.index)?.remove_word(&follows));
        self.apply(change, |splice| match before {
            Some(last) => splice.like(&last, self.is_in_unit()).into_edit(),
            None => splice.into_edit(),
        })
    }

    fn set_variable(&self, name: &str) -> Option<FileEdit> {
        self.set_variable_to(name, self.write.wanted())
    }

    fn set_variable_to(&self, name: &str, new: Option<&str>) -> Option<FileEdit> {
        match (self.variable_in_place(name), new) {
            (Some(variable), Some(new)) => self.replace(&variable.value, new),
            (Some(variable), None) => self.remove_variable(name, variable),
            // An empty value overrides the value from another file, and etcd treats it as unset.
            (None, _) => self.add_variable(name, new.unwrap_or_default()),
        }
    }

    fn remove_variable(&self, name: &str, variable: &UnitVariable) -> Option<FileEdit> {
        let VariableOrigin::Unit { directive, word } = &variable.origin else {
            return Some(self.environment_file()?.without(name));
        };

        // Remove the whole line, because an empty `Environment=` would reset all earlier ones.
        if self.parsed.unit.words_of(directive).len() == 1 {
            return Some(self.parsed.unit.file(&directive.file)?.without(directive));
        }
        self.remove(word)
    }

    fn add_variable(&self, name: &str, value: &str) -> Option<FileEdit> {
        if !self.is_in_unit() {
            return Some(self.environment_file()?.with(name, value));
        }

        let lines = self.parsed.unit.list("Environment");
        let last = lines.into_iter().rfind(|line| line.file == self.write.place.file);
        let like = last.and_then(|last| Quote::opened_by(last.value.get(0)?));
        let word = Quoting::Specifiers.word(Quote::None, &format!("{name}={value}"));
        let word = Quoting::UnitWord.word(like.unwrap_or(Quote::None), &word);
        Some(self.add_to_unit("Environment", &format!("Environment={word}")))
    }

    fn add_to_unit(&self, name: &str, lines: &str) -> FileEdit {
        let path = &self.write.place.file;
        match self.parsed.unit.file(path) {
            Some(file) => file.with(name, lines),
            None => UnitFile::read(path, "", "Service").with(name, lines),
        }
    }

    fn replace(&self, old: &TracedText, new: &str) -> Option<FileEdit> {
        self.apply(old.replace(0..old.len(), new, &self.follows()), FileSplice::into_edit)
    }

    fn remove(&self, word: &TracedText) -> Option<FileEdit> {
        self.remove_both(word, word)
    }

    /// Removes two consecutive words, such as a flag and its value.
    fn remove_both(&self, first: &TracedText, last: &TracedText) -> Option<FileEdit> {
        let follows = self.follows();
        let change = match (first.remove_word(&follows), last.remove_word(&follows)) {
            (TextReplacement::File(first), TextReplacement::File(last)) => {
                TextReplacement::File(FileSplice { after: last.after, ..first })
            }
            (
                TextReplacement::Variable { name, range, new },
                TextReplacement::Variable { range: last, .. },
            ) => TextReplacement::Variable { name, range: range.start..last.end, new },
            _ => return None,
        };
        self.apply(change, |splice| splice.without_gap().into_edit())
    }

    /// Turns a change into an edit of its file. A variable that another file defines is overridden as a whole.
    fn apply(
        &self,
        change: TextReplacement,
        finish: impl FnOnce(FileSplice) -> FileEdit,
    ) -> Option<FileEdit> {
        if let TextReplacement::Variable { name, range, new } = &change
            && self.variable_in_place(name).is_none()
        {
            return self.add_variable(name, &self.changed_value(name, range.clone(), new));
        }
        self.splice(change).map(finish)
    }

    /// Resolves a change to a range of a file, following a variable to its definition in the target file.
    fn splice(&self, change: TextReplacement) -> Option<FileSplice> {
        match change {
            TextReplacement::File(splice) => Some(splice),
            TextReplacement::Variable { name, range, new } => {
                self.splice(self.variable_in_place(&name)?.value.replace(range, &new, &|_| false))
            }
        }
    }

    fn changed_value(&self, name: &str, range: Range<usize>, new: &str) -> String {
        let old = self.parsed.environment.variables.get(name);
        let value = old.map_or_else(|| new.to_owned(), |old| old.value.with(range, new));
        if new.is_empty() { value.trim_matches(BLANKS).to_owned() } else { value }
    }

    /// Returns a variable if the target file of this write defines it.
    fn variable_in_place(&self, name: &str) -> Option<&UnitVariable> {
        let variable = self.parsed.environment.variables.get(name);
        variable.filter(|variable| variable.file == self.write.place.file)
    }

    fn environment_file(&self) -> Option<EnvironmentFile> {
        let path = &self.write.place.file;
        let text = self.parsed.file(path).and_then(|file| file.text.as_deref());
        EnvironmentFile::read(path, text.unwrap_or_default()).ok()
    }

    /// Returns a predicate that accepts only the variable that holds the setting, so that an edit changes no other
    /// variable's value.
    fn follows(&self) -> impl Fn(&str) -> bool {
        |name| self.write.place.syntax.variable() == Some(name)
    }

    fn is_in_unit(&self) -> bool {
        match &self.write.place.syntax {
            SettingSyntax::Variable { syntax, .. }
            | SettingSyntax::FlagInVariable { syntax, .. }
            | SettingSyntax::ImageTag { syntax, .. } => **syntax != SettingSyntax::EnvironmentFile,
            syntax => *syntax != SettingSyntax::EnvironmentFile,
        }
    }
}
