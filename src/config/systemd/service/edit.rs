//! Writes settings into a unit's files. Each step makes one change, and the unit is read again after it.

use std::ops::Range;

use crate::config::disk::Disk;
use crate::config::flags::{Flag, Form};
use crate::config::systemd::environment::{Environment, Origin, Variable};
use crate::config::systemd::environment_file::EnvironmentFile;
use crate::config::systemd::service::start::Start;
use crate::config::systemd::unit::Unit;
use crate::config::systemd::unit_file::UnitFile;
use crate::config::text::lines::BLANKS;
use crate::config::text::quoting::{Quote, Quoting};
use crate::config::text::traced::{Change, Splice, Traced};
use crate::config::{
    File, FileEdit, Files, MOST_STEPS, Manager, NotUnderstood, Syntax, Write, verify_faults,
};

/// A unit as it was last read.
struct Reading<'a> {
    unit: Unit<'a>,
    environment: Environment,
    start: Start,
}

/// The next change for one write.
struct Step<'a> {
    reading: &'a Reading<'a>,
    write: &'a Write,
}

pub(super) fn edit(
    names: &[String],
    manager: &Manager,
    files: &Files,
    writes: &[Write],
) -> Result<Vec<FileEdit>, NotUnderstood> {
    let mut disk = Disk::new(files);
    let mut reading = Reading::new(names, manager, &disk)?;
    let (stored, faults) = (reading.start.stored.clone(), reading.start.faults.clone());
    let mut carriers = reading.start.command.exec_start.references.clone();
    for write in writes {
        for step in 0..MOST_STEPS {
            if write.is_done(&reading.start.stored, step) {
                break;
            }
            let edit = Step { reading: &reading, write }.edit();
            let edit = edit.ok_or_else(|| write.without_effect())??;
            if edit.path != write.place.file {
                return Err(write.without_effect());
            }
            let old = reading.file(&edit.path);
            disk.write(edit, old)?;
            reading = Reading::new(names, manager, &disk).map_err(|_| write.without_effect())?;
        }
    }
    // A variable becomes a setting of its own when its last reference is overwritten.
    carriers.retain(|name| !stored.settings.contains_key(name.as_str()));
    stored.verify(&reading.start.stored, writes, &carriers)?;
    verify_faults(&faults, &reading.start.faults)?;

    // A unit names the other files, so they must be there first.
    let mut edits = disk.into_edits();
    edits.sort_by_key(|edit| reading.unit.file(&edit.path).is_some());
    Ok(edits)
}

impl<'a> Reading<'a> {
    fn new(names: &'a [String], manager: &'a Manager, disk: &Disk) -> Result<Self, NotUnderstood> {
        let name = names.first().map_or("", String::as_str);
        let unit = Unit::find(names, manager, disk)
            .ok_or_else(|| NotUnderstood::new(name, "the unit has no file, or is masked"))?;
        let environment = Environment::read(&unit, disk);
        let start = Start::read(&unit, &environment, disk)?;
        Ok(Self { unit, environment, start })
    }

    fn file(&self, path: &str) -> Option<&File> {
        let of_variables = self.environment.files.iter().filter_map(|named| named.found.as_ref());
        let config = self.start.config.as_ref().and_then(|config| config.file.as_ref());
        self.unit.files.iter().chain(of_variables).chain(config).find(|file| file.path == path)
    }
}

impl Step<'_> {
    /// `None`: the place of the write is not one of this unit's.
    fn edit(&self) -> Option<Result<FileEdit, NotUnderstood>> {
        let Start { command, config, .. } = &self.reading.start;
        let Write { key, place, .. } = self.write;
        let is_in_command = matches!(place.syntax, Syntax::ExecStart | Syntax::Assignment);
        let edit = match (&place.syntax, command.flags.last(key)) {
            (Syntax::ConfigFile, _) => return Some(config.as_ref()?.edit(self.write)),
            _ if is_in_command && command.exec_start.directive.file != place.file => {
                self.override_command()
            }
            (Syntax::Environment | Syntax::EnvironmentFile, _) => self.set_variable(key.as_str()),
            (Syntax::Assignment, _) => self.change_assignment(),
            (Syntax::Variable { name, .. }, _) if self.write.wanted().is_none() => {
                self.set_variable(name)
            }
            (_, Some(flag)) => self.change_flag(flag),
            (_, None) => self.add_flag(),
        };
        edit.map(Ok)
    }

    /// Copies `ExecStart=` to the drop-in, where the next step changes it.
    fn override_command(&self) -> Option<FileEdit> {
        let directive = &self.reading.start.command.exec_start.directive;
        let written = self.reading.unit.file(&directive.file)?.written(directive);
        Some(self.add_to_unit("ExecStart", &format!("ExecStart=\n{}", written.trim())))
    }

    fn change_assignment(&self) -> Option<FileEdit> {
        let variables = &self.reading.start.command.exec_start.environment.variables;
        let Variable { value, origin: Origin::Command { word }, .. } =
            variables.get(self.write.key.as_str())?
        else {
            return None;
        };
        let is_also_in_unit = self.reading.environment.text(self.write.key.as_str()).is_some();
        match self.write.wanted() {
            None if !is_also_in_unit => self.remove(word),
            new => self.replace(value, new.unwrap_or_default()),
        }
    }

    fn change_flag(&self, flag: &Flag) -> Option<FileEdit> {
        let command = &self.reading.start.command;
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

    /// Adds the flag after the last one in the same place, and on a line of its own if that has one.
    fn add_flag(&self) -> Option<FileEdit> {
        let command = &self.reading.start.command;
        let follows = self.follows();
        let words = command.flags.arguments_for(&self.write.key.flag()?, self.write.wanted()?);
        let variable = self.write.place.syntax.variable();
        let owner =
            |word: &Traced| word.variable_with_words(&|it| variable.is_none_or(|v| v == it));
        let is_here = |word: &&Traced| owner(word).as_deref() == variable;
        let in_place =
            |flag: &&Flag| command.arguments.get(flag.index).is_some_and(|it| is_here(&it));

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
        let new = self.write.wanted();
        match (self.variable_in_place(name), new) {
            (Some(variable), Some(new)) => self.replace(&variable.value, new),
            (Some(variable), None) => self.remove_variable(name, variable),
            // An empty value overrides that of another file, and is no setting.
            (None, _) => self.add_variable(name, new.unwrap_or_default()),
        }
    }

    fn remove_variable(&self, name: &str, variable: &Variable) -> Option<FileEdit> {
        let Origin::Unit { directive, word } = &variable.origin else {
            return Some(self.environment_file()?.without(name));
        };
        // An empty `Environment=` would reset all before it.
        if self.reading.unit.words_of(directive).len() == 1 {
            return Some(self.reading.unit.file(&directive.file)?.without(directive));
        }
        self.remove(word)
    }

    fn add_variable(&self, name: &str, value: &str) -> Option<FileEdit> {
        if !self.is_in_unit() {
            return Some(self.environment_file()?.with(name, value));
        }
        let lines = self.reading.unit.list("Environment");
        let last = lines.into_iter().rfind(|line| line.file == self.write.place.file);
        let like = last.and_then(|last| Quote::opened_by(last.value.get(0)?));
        let word = Quoting::Specifiers.word(Quote::None, &format!("{name}={value}"));
        let word = Quoting::UnitWord.word(like.unwrap_or(Quote::None), &word);
        Some(self.add_to_unit("Environment", &format!("Environment={word}")))
    }

    fn add_to_unit(&self, name: &str, lines: &str) -> FileEdit {
        let path = &self.write.place.file;
        match self.reading.unit.file(path) {
            Some(file) => file.with(name, lines),
            None => UnitFile::read(path, "").with(name, lines),
        }
    }

    fn replace(&self, old: &Traced, new: &str) -> Option<FileEdit> {
        self.apply(old.replace(0..old.len(), new, &self.follows()), Splice::into_edit)
    }

    fn remove(&self, word: &Traced) -> Option<FileEdit> {
        self.remove_both(word, word)
    }

    /// Removes two words that follow each other.
    fn remove_both(&self, first: &Traced, last: &Traced) -> Option<FileEdit> {
        let follows = self.follows();
        let change = match (first.remove_word(&follows), last.remove_word(&follows)) {
            (Change::File(first), Change::File(last)) => {
                Change::File(Splice { after: last.after, ..first })
            }
            (Change::Variable { name, range, new }, Change::Variable { range: last, .. }) => {
                Change::Variable { name, range: range.start..last.end, new }
            }
            _ => return None,
        };
        self.apply(change, |splice| splice.without_gap().into_edit())
    }

    /// Carries a change into its file. A variable of another file is overridden as a whole.
    fn apply(&self, change: Change, finish: impl FnOnce(Splice) -> FileEdit) -> Option<FileEdit> {
        if let Change::Variable { name, range, new } = &change
            && self.variable_in_place(name).is_none()
        {
            return self.add_variable(name, &self.changed_value(name, range.clone(), new));
        }
        self.splice(change).map(finish)
    }

    fn splice(&self, change: Change) -> Option<Splice> {
        match change {
            Change::File(splice) => Some(splice),
            Change::Variable { name, range, new } => {
                self.splice(self.variable_in_place(&name)?.value.replace(range, &new, &|_| false))
            }
        }
    }

    fn changed_value(&self, name: &str, range: Range<usize>, new: &str) -> String {
        let old = self.reading.environment.variables.get(name);
        let value = old.map_or_else(|| new.to_owned(), |old| old.value.with(range, new));
        if new.is_empty() { value.trim_matches(BLANKS).to_owned() } else { value }
    }

    fn variable_in_place(&self, name: &str) -> Option<&Variable> {
        let variable = self.reading.environment.variables.get(name);
        variable.filter(|variable| variable.file == self.write.place.file)
    }

    fn environment_file(&self) -> Option<EnvironmentFile> {
        let path = &self.write.place.file;
        let text = self.reading.file(path).and_then(|file| file.text.as_deref());
        EnvironmentFile::read(path, text.unwrap_or_default()).ok()
    }

    fn follows(&self) -> impl Fn(&str) -> bool {
        |name| self.write.place.syntax.variable() == Some(name)
    }

    fn is_in_unit(&self) -> bool {
        match &self.write.place.syntax {
            Syntax::Variable { syntax, .. } | Syntax::FlagInVariable { syntax, .. } => {
                **syntax != Syntax::EnvironmentFile
            }
            syntax => *syntax != Syntax::EnvironmentFile,
        }
    }
}
