//! Follows `ExecStart=` through `sh -c`, `env` and similar wrappers to the program that it finally runs.

use std::collections::VecDeque;

use crate::config::disk_overlay::{DiskOverlay, absolute, file_name};
use crate::config::program_names::{self, Program};
use crate::config::systemd::environment::{Environment, VariableOrigin};
use crate::config::systemd::environment_file::is_name;
use crate::config::systemd::shell::SimpleCommand;
use crate::config::systemd::unit::LoadedUnit;
use crate::config::systemd::unit_file::Directive;
use crate::config::systemd::words::{self, Escapes};
use crate::config::text::quoting::Quoting;
use crate::config::text::traced::{Char, Traced};
use crate::config::{File, NotUnderstood};

/// Where systemd looks for a bare program name. This is also the `PATH` that it passes on.
const USUAL_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The command that starts etcd.
pub(super) struct ExecStart {
    pub directive: Directive,
    /// The absolute path of the binary.
    pub program: String,
    /// The word before the arguments.
    pub program_word: Traced,
    /// The arguments, including a placeholder for each empty variable.
    pub words: Vec<Traced>,
    /// The variables as etcd gets them.
    pub environment: Environment,
    /// The name of the variable in each reference.
    pub references: Vec<String>,
}

/// A command line whose wrappers are removed from the front, one after the other.
struct Reader<'a> {
    file: &'a str,
    words: VecDeque<Traced>,
    environment: Environment,
    references: Vec<String>,
}

impl ExecStart {
    pub(super) fn read(
        unit: &LoadedUnit,
        environment: &Environment,
        directory: &str,
        disk: &DiskOverlay,
    ) -> Result<Self, NotUnderstood> {
        // systemd stops reading a file at such a line, even if a later one resets it.
        let is_invalid = |directive: &&Directive| {
            directive.name == "ExecStart"
                && !words::split(&directive.value, Escapes::Lenient).is_valid
        };
        if let Some(invalid) = unit.directives().find(is_invalid) {
            let why = "`ExecStart=` has a quote that is not closed";
            return Err(NotUnderstood::new(&invalid.file, why));
        }
        let directive = match unit.list("ExecStart").as_slice() {
            [] => return Err(NotUnderstood::new(unit.path(), "it has no `ExecStart=`")),
            [only] => *only,
            [.., last] => {
                return Err(NotUnderstood::new(&last.file, "the unit has several `ExecStart=`"));
            }
        };
        let refusal = |why: String| NotUnderstood::new(&directive.file, why);
        let mut reader = Reader {
            file: &directive.file,
            words: VecDeque::new(),
            environment: environment.clone(),
            references: Vec::new(),
        };
        let (mut name, mut word) = reader.read_line(directive, unit).map_err(refusal)?;
        let mut path = unit.value("ExecSearchPath");
        let mut is_in_shell = false;
        loop {
            match Program::named(&name) {
                Program::Shell if !is_in_shell => {
                    reader.read_shell(&name).map_err(refusal)?;
                    is_in_shell = true;
                }
                Program::Env => reader.read_env().map_err(refusal)?,
                Program::Scheduler => reader.skip_options(),
                _ if is_in_shell && name == "exec" => {}
                _ if is_in_shell && matches!(name.as_str(), "source" | ".") => {
                    return Err(refusal("`ExecStart=` loads a script with `source`".to_owned()));
                }
                _ => break,
            }
            word = reader.next().map_err(refusal)?;
            name = word.text();
            path = reader.environment.text("PATH");
        }

        let (program, file) = find_program(&name, path.as_deref(), directory, disk);
        let Reader { words, environment, references, .. } = reader;
        let arguments: Vec<_> =
            words.iter().filter(|word| !word.vanishes()).map(Traced::text).collect();
        if let Some(why) = program_names::why_not_etcd(&program, file.as_ref(), &arguments) {
            return Err(refusal(why));
        }
        if let Some(what) = words.iter().find_map(Traced::unknown) {
            return Err(refusal(format!("an argument of etcd has {what}")));
        }
        let (directive, words) = (directive.clone(), words.into());
        Ok(Self { directive, program, program_word: word, words, environment, references })
    }

    pub(super) fn arguments(&self) -> Vec<Traced> {
        self.words.iter().filter(|word| !word.vanishes()).cloned().collect()
    }
}

impl Reader<'_> {
    /// Returns the first program, and the last word before its arguments.
    fn read_line(
        &mut self,
        directive: &Directive,
        unit: &LoadedUnit,
    ) -> Result<(String, Traced), String> {
        let mut words = VecDeque::new();
        for word in words::split(&directive.value, Escapes::Lenient).words {
            let is_bare = |text| word.text() == text && word.is_verbatim();
            if is_bare(";") {
                return Err("`ExecStart=` has several commands".to_owned());
            }
            let word = if is_bare("\\;") { word.slice(1..2) } else { word };
            words.push_back(unit.specifiers.expand(&word));
        }
        self.words = words;

        let mut last = self.next()?;
        let first = last.text();
        let name = first.trim_start_matches(['@', '-', ':', '+', '!']);
        let prefixes = first.strip_suffix(name).unwrap_or_default();
        if prefixes.contains('@') {
            last = self.next()?;
        }
        if !prefixes.contains(':') {
            let words = std::mem::take(&mut self.words);
            self.words = words.iter().flat_map(|word| self.expand(word)).collect();
            last = self.expand_braces(&last);
        }
        Ok((name.to_owned(), last))
    }

    /// Expands the variables in a word. `$NAME` is expanded only if it is the whole word, and yields any number
    /// of words.
    fn expand(&mut self, word: &Traced) -> Vec<Traced> {
        let text = word.text();
        let Some(name) = text.strip_prefix('$').filter(|rest| !rest.starts_with(['{', '$'])) else {
            return vec![self.expand_braces(word)];
        };
        self.references.push(name.to_owned());
        let chars = self.environment.expand(name, 0..word.len());
        let value = word.derive(Quoting::Variables, 0..word.len(), chars);
        words::split(&value, Escapes::Simple).words
    }

    fn expand_braces(&mut self, word: &Traced) -> Traced {
        let mut chars = Vec::new();
        let mut at = 0;
        while let Some(c) = word.copy(at) {
            let close = word.find(at, |c| matches!(c, '}' | ':'));
            at = match (c.value, word.get(at + 1)) {
                ('$', Some('$')) => {
                    chars.push(Char::new('$', at..at + 2));
                    at + 2
                }
                ('$', Some('{')) if word.get(close) == Some('}') => {
                    let name = word.part(at + 2..close);
                    chars.extend(self.environment.expand(&name, at..close + 1));
                    self.references.push(name);
                    close + 1
                }
                // systemd leaves `${NAME:-default}` as it is.
                ('$', Some('{')) => {
                    chars.extend((at..close).filter_map(|at| word.copy(at)));
                    close
                }
                _ => {
                    chars.push(c);
                    at + 1
                }
            };
        }
        word.derive(Quoting::Variables, 0..word.len(), chars)
    }

    fn read_shell(&mut self, shell: &str) -> Result<(), String> {
        let shell = file_name(shell);
        let mut has_script = false;
        let mut word = self.next()?;
        while let Some(options) = word.text().strip_prefix('-') {
            // Other options, such as `-l`, load files that may set anything.
            if !options.chars().all(|c| "ceux".contains(c)) {
                return Err(format!("`ExecStart=` gives `{shell}` an option other than `-ceux`"));
            }
            has_script |= options.contains('c');
            word = self.next()?;
        }
        if !has_script {
            return Err(format!("`{}` is a wrapper script", word.text()));
        }
        if self.environment.text("BASH_ENV").is_some() {
            return Err("`BASH_ENV` loads a script".to_owned());
        }
        let command = SimpleCommand::read(&word, &self.environment)
            .map_err(|what| format!("the script of `{shell} -c` has {what}"))?;
        command.assignments.into_iter().for_each(|word| self.assign(word));
        self.references.extend(command.references);
        self.words = command.words.into();
        Ok(())
    }

    fn read_env(&mut self) -> Result<(), String> {
        while let Some(word) = self.words.pop_front() {
            let text = word.text();
            if text == "-u" || text == "--unset" {
                let name = self.next()?.text();
                self.environment.remove(name);
            } else if let Some(name) = text.strip_prefix("--unset=").or(text.strip_prefix("-u")) {
                self.environment.remove(name.to_owned());
            } else if text.starts_with('-') && text != "--" {
                return Err("`ExecStart=` gives `env` an option other than `-u`".to_owned());
            } else if text.contains('=') {
                self.assign(word);
            } else if text != "--" && !word.vanishes() {
                self.words.push_front(word);
                break;
            }
        }
        Ok(())
    }

    fn assign(&mut self, word: Traced) {
        if let Some((name, value)) = word.assignment().filter(|(name, _)| is_name(name)) {
            self.environment.set(name, value, self.file, VariableOrigin::Command { word });
        }
    }

    /// Skips the options of `nice` and the like, whose values are numbers or the names of classes.
    fn skip_options(&mut self) {
        let is_option = |word: &Traced| {
            let text = word.text();
            text.starts_with(|c: char| c == '-' || c.is_ascii_digit())
                || matches!(text.as_str(), "realtime" | "best-effort" | "idle")
        };
        while self.words.front().is_some_and(is_option) {
            self.words.pop_front();
        }
    }

    fn next(&mut self) -> Result<Traced, String> {
        let word = std::iter::from_fn(|| self.words.pop_front()).find(|word| !word.vanishes());
        let word = word.ok_or("`ExecStart=` names no program")?;
        word.unknown().map_or(Ok(word), |what| Err(format!("`ExecStart=` has {what}")))
    }
}

/// Resolves a program's name to its path. A program that is not found is assumed to be in `/usr/bin`, where a
/// package will install it.
pub(super) fn find_program(
    name: &str,
    path: Option<&str>,
    directory: &str,
    disk: &DiskOverlay,
) -> (String, Option<File>) {
    if name.contains('/') {
        let program = absolute(directory, name);
        return (program.clone(), disk.get(&program));
    }
    let folders = path.unwrap_or(USUAL_PATH).split(':').map(|folder| absolute(directory, folder));
    let found: Vec<File> =
        folders.filter_map(|folder| disk.get(&absolute(&folder, name))).collect();
    let file = found.into_iter().next();
    (file.as_ref().map_or_else(|| format!("/usr/bin/{name}"), |file| file.path.clone()), file)
}
