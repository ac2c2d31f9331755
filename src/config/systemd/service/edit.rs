//! Writes settings into a unit's files. Each step makes one change, and the unit is read again after it.

mod container;

use std::ops::Range;

use crate::config::disk_overlay::DiskOverlay;
use crate::config::flags::{Flag, Form};
use crate::config::systemd::environment::{Environment, Variable, VariableOrigin};
use crate::config::systemd::environment_file::EnvironmentFile;
use crate::config::systemd::service::start::EtcdStart;
use crate::config::systemd::unit::LoadedUnit;
use crate::config::systemd::unit_file::UnitFile;
use crate::config::text::lines::BLANKS;
use crate::config::text::quoting::{Quote, Quoting};
use crate::config::text::traced::{Replacement, Splice, Traced};
use crate::config::{
    ContainerSpec, File, FileEdit, Files, Key, MAX_STEPS, Manager, NotUnderstood, Service, Syntax,
    Write, verify_faults,
};

/// A unit with its variables and etcd's settings, as parsed after the latest edit.
struct ParsedService<'a> {
    unit: LoadedUnit<'a>,
    environment: Environment,
    start: EtcdStart,
}

/// Computes the next file edit that writing one setting needs.
struct EditStep<'a> {
    parsed: &'a ParsedService<'a>,
    write: &'a Write,
}

impl Service {
    /// Returns the edits that write these settings, in an order in which they are safe to write.
    pub(crate) fn edit(
        names: &[String],
        manager: &Manager,
        files: &Files,
        writes: &[Write],
    ) -> Result<Vec<FileEdit>, NotUnderstood> {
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
                return Err(NotUnderstood::new(&write.place.file, why));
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
        manager: &'a Manager,
        disk: &DiskOverlay,
    ) -> Result<Self, NotUnderstood> {
        let name = names.first().map_or("", String::as_str);
        let unit = LoadedUnit::find(names, manager, disk)
            .ok_or_else(|| NotUnderstood::new(name, "the unit has no file, or is masked"))?;
        let environment = Environment::read(&unit, disk);
        let start = EtcdStart::read(&unit, &environment, disk)?;
        Ok(Self { unit, environment, start })
    }

    fn container(&self) -> Option<&ContainerSpec> {
        self.start.command.exec_start.container.as_ref().map(|container| &container.spec)
    }

    /// Fails if the target file cannot hold the value, or is a quadlet file that must not be edited.
    fn verify_place(&self, write: &Write) -> Result<(), NotUnderstood> {
        let Write { key, place, .. } = write;
        let has_lines = write.wanted().is_some_and(|value| value.contains(['\n', '\r']));
        let is_of_quadlet = self.unit.quadlet.is_some() && self.unit.file(&place.file).is_some();

        let why = if has_lines && place.syntax == Syntax::EnvFile {
            format!("`{key}` has a line break, which a file of `--env-file` cannot hold")
        } else if is_of_quadlet && !self.unit.may_edit(&place.file) {
            "it belongs to a package, is generated, or applies to other containers too".to_owned()
        } else {
            return Ok(());
        };
        Err(NotUnderstood::new(&place.file, why))
    }

    fn file(&self, path: &str) -> Option<&File> {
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
    fn edit(&self) -> Option<Result<FileEdit, NotUnderstood>> {
        let EtcdStart { command, config, .. } = &self.parsed.start;
        let Write { key, place, .. } = self.write;
        let is_in_command = matches!(
            place.syntax,
            Syntax::ExecStart | Syntax::Assignment | Syntax::EnvOption | Syntax::Image
        ) && self.parsed.unit.quadlet.is_none()
            && !command.exec_start.is_script(&place.file);

        let edit = match (&place.syntax, command.flags.last(key)) {
            (Syntax::ConfigFile, _) => return Some(config.as_ref()?.edit(self.write)),
            _ if is_in_command && command.exec_start.directive.file != place.file => {
                self.override_command()
            }
            _ if *key == Key::IMAGE => self.change_image(),
            (Syntax::EnvFile, _) => self.change_env_file(),
            (Syntax::EnvOption | Syntax::ScriptEnvOption | Syntax::QuadletEnvironment, _) => {
                self.change_env_option()
            }
            (Syntax::Environment | Syntax::EnvironmentFile, _) => self.set_variable(key.as_str()),
            (Syntax::Assignment, _) => self.change_assignment(),
            (Syntax::Variable { name, .. }, flag)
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

    /// Copies `ExecStart=` to the drop-in, where the next step changes it.
    fn override_command(&self) -> Option<FileEdit> {
        let directive = &self.parsed.start.command.exec_start.directive;
        let written = self.parsed.unit.file(&directive.file)?.written(directive);
        Some(self.add_to_unit("ExecStart", &format!("ExecStart=\n{}", written.trim())))
    }

    /// Changes or removes a `NAME=value` assignment before the program.
    fn change_assignment(&self) -> Option<FileEdit> {
        let variables = &self.parsed.start.command.exec_start.environment.variables;
        let Variable { value, origin: VariableOrigin::Command { word }, .. } =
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

    fn change_flag(&self, flag: &Flag) -> Option<FileEdit> {
        let command = &self.parsed.start.command;
        let word = command.arguments.get(flag.index)?;
        match (self.write.wanted(), command.value_of(flag)) {
            (Some(new), Some(old)) => self.replace(&old, new),
            (Some(new), None) => {
                let end = word.len()..word.len();
                self.apply(
                    word.replace(end, &format!("={new}"), &self.follows()),
                    Splice::into_edit,
                )
            }
            (None, Some(value)) if flag.form == Form::Separate => self.remove_both(word, &value),
            (None, _) => self.remove(word),
        }
    }

    /// Adds the flag after the last flag in the same place. If that flag has its own line, the new one gets a
    /// line too.
    fn add_flag(&self) -> Option<FileEdit> {
        let command = &self.parsed.start.command;
        let follows = self.follows();
        let words = command.flags.arguments_for(&self.write.key.flag()?, self.write.wanted()?);

        let variable = self.write.place.syntax.variable();
        let owner =
            |word: &Traced| word.variable_with_words(&|name| variable.is_none_or(|v| v == name));
        let is_here = |word: &&Traced| {
            owner(word).as_deref() == variable
                && (variable.is_some() || word.path() == self.write.place.file)
        };
        let in_place =
            |flag: &&Flag| command.arguments.get(flag.index).is_some_and(|word| is_here(&word));

        let Some(last) = command.flags.all.iter().rfind(in_place) else {
            let start = &command.exec_start;
            if variable.is_some() {
                let room = start.words.iter().rfind(is_here)?;
                return self.apply(room.add_words(&words, &follows), Splice::into_edit);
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

    fn remove_variable(&self, name: &str, variable: &Variable) -> Option<FileEdit> {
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

    fn replace(&self, old: &Traced, new: &str) -> Option<FileEdit> {
        self.apply(old.replace(0..old.len(), new, &self.follows()), Splice::into_edit)
    }

    fn remove(&self, word: &Traced) -> Option<FileEdit> {
        self.remove_both(word, word)
    }

    /// Removes two consecutive words, such as a flag and its value.
    fn remove_both(&self, first: &Traced, last: &Traced) -> Option<FileEdit> {
        let follows = self.follows();
        let change = match (first.remove_word(&follows), last.remove_word(&follows)) {
            (Replacement::File(first), Replacement::File(last)) => {
                Replacement::File(Splice { after: last.after, ..first })
            }
            (
                Replacement::Variable { name, range, new },
                Replacement::Variable { range: last, .. },
            ) => Replacement::Variable { name, range: range.start..last.end, new },
            _ => return None,
        };
        self.apply(change, |splice| splice.without_gap().into_edit())
    }

    /// Turns a change into an edit of its file. A variable that another file defines is overridden as a whole.
    fn apply(
        &self,
        change: Replacement,
        finish: impl FnOnce(Splice) -> FileEdit,
    ) -> Option<FileEdit> {
        if let Replacement::Variable { name, range, new } = &change
            && self.variable_in_place(name).is_none()
        {
            return self.add_variable(name, &self.changed_value(name, range.clone(), new));
        }
        self.splice(change).map(finish)
    }

    /// Resolves a change to a range of a file, following a variable to its definition in the target file.
    fn splice(&self, change: Replacement) -> Option<Splice> {
        match change {
            Replacement::File(splice) => Some(splice),
            Replacement::Variable { name, range, new } => {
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
    fn variable_in_place(&self, name: &str) -> Option<&Variable> {
        let variable = self.parsed.environment.variables.get(name);
        variable.filter(|variable| variable.file == self.write.place.file)
    }

    fn environment_file(&self) -> Option<EnvironmentFile> {
        let path = &self.write.place.file;
        let text = self.parsed.file(path).and_then(|file| file.text.as_deref());
        EnvironmentFile::read(path, text.unwrap_or_default()).ok()
    }

    /// Returns a predicate for the variable whose value this write may change.
    fn follows(&self) -> impl Fn(&str) -> bool {
        |name| self.write.place.syntax.variable() == Some(name)
    }

    fn is_in_unit(&self) -> bool {
        match &self.write.place.syntax {
            Syntax::Variable { syntax, .. }
            | Syntax::FlagInVariable { syntax, .. }
            | Syntax::ImageTag { syntax, .. } => **syntax != Syntax::EnvironmentFile,
            syntax => *syntax != Syntax::EnvironmentFile,
        }
    }
}
