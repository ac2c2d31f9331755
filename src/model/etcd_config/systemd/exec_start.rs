//! Follows `ExecStart=` through `sh -c`, `env` and similar wrappers to the program that it finally runs.

use std::collections::VecDeque;

use crate::model::etcd_config::disk_overlay::{DiskOverlay, absolute, file_name};
use crate::model::etcd_config::program_names::ProgramKind;
use crate::model::etcd_config::systemd::container::quadlet::QuadletSource;
use crate::model::etcd_config::systemd::container::run_command::RunCommand;
use crate::model::etcd_config::systemd::container::{UnitContainer, flatcar};
use crate::model::etcd_config::systemd::environment::{UnitEnvironment, VariableOrigin};
use crate::model::etcd_config::systemd::environment_file::is_name;
use crate::model::etcd_config::systemd::shell::SimpleCommand;
use crate::model::etcd_config::systemd::unit::LoadedUnit;
use crate::model::etcd_config::systemd::unit_file::Directive;
use crate::model::etcd_config::systemd::words::EscapeMode;
use crate::model::etcd_config::systemd::{script, words};
use crate::model::etcd_config::text::quoting::Quoting;
use crate::model::etcd_config::text::traced::{TracedChar, TracedText};
use crate::model::etcd_config::{FetchedFile, HostConfigError, program_names};

/// Where systemd looks for a bare program name. This is also the `PATH` that it passes on.
const USUAL_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The command that starts etcd.
pub(super) struct ExecStart {
    /// The `ExecStart=` directive, or `Image=` for a quadlet.
    pub directive: Directive,
    /// The absolute path of the binary, or of the engine's program.
    pub program: String,
    /// The last word before etcd's arguments, usually the program or the image.
    pub program_word: TracedText,
    /// The arguments, including a placeholder for each empty variable.
    pub words: Vec<TracedText>,
    /// The environment that the etcd process receives.
    pub environment: UnitEnvironment,
    /// The variables that the command refers to, once per reference.
    pub references: Vec<String>,
    /// The script that runs the container.
    pub script: Option<FetchedFile>,
    pub container: Option<UnitContainer>,
}

/// The program or container that a command runs, once its wrappers are removed.
pub(super) enum ExecTarget {
    Program(Option<FetchedFile>),
    Container(RunCommand),
}

/// A parser that removes the wrappers from the front of a command line, one at a time.
struct ExecStartParser<'a> {
    file: &'a str,
    words: VecDeque<TracedText>,
    environment: UnitEnvironment,
    references: Vec<String>,
}

impl ExecStart {
    pub(super) fn read(
        unit: &LoadedUnit,
        environment: &UnitEnvironment,
        directory: &str,
        disk: &DiskOverlay,
    ) -> Result<Self, HostConfigError> {
        let (mut start, target) = Self::follow(unit, environment, directory, disk)?;
        let file =
            start.script.as_ref().map_or(&start.directive.file, |script| &script.path).clone();
        start
            .enter(target, unit, directory, disk)
            .map_err(|why| HostConfigError::new(&file, why))?;
        Ok(start)
    }

    /// Follows `ExecStart=` through its wrappers to the final program or container, without checking that it is etcd.
    pub(super) fn follow(
        unit: &LoadedUnit,
        environment: &UnitEnvironment,
        directory: &str,
        disk: &DiskOverlay,
    ) -> Result<(Self, ExecTarget), HostConfigError> {
        if let Some(source) = &unit.quadlet {
            return Self::of_quadlet(source, unit, environment, disk);
        }

        // systemd stops reading a file at such a line, even if a later one resets it.
        let is_invalid = |directive: &&Directive| {
            directive.name == "ExecStart"
                && !words::split(&directive.value, EscapeMode::Lenient).is_valid
        };
        if let Some(invalid) = unit.directives().find(is_invalid) {
            let why = "`ExecStart=` has a quote that is not closed";
            return Err(HostConfigError::new(&invalid.file, why));
        }

        let directive = match unit.list("ExecStart").as_slice() {
            [] => return Err(HostConfigError::new(unit.path(), "it has no `ExecStart=`")),
            [only] => *only,
            [.., last] => {
                return Err(HostConfigError::new(&last.file, "the unit has several `ExecStart=`"));
            }
        };

        let refusal = |why: String| HostConfigError::new(&directive.file, why);
        let mut reader = ExecStartParser::new(&directive.file, environment);
        let (mut name, mut word) = reader.read_line(directive, unit).map_err(refusal)?;
        let mut path = unit.value("ExecSearchPath");
        let mut is_in_shell = false;
        let mut script = None;
        let (program, file) = loop {
            match ProgramKind::named(&name) {
                ProgramKind::Shell if !is_in_shell => {
                    reader.read_shell(&name).map_err(refusal)?;
                    is_in_shell = true;
                }
                ProgramKind::Env => reader.read_env().map_err(refusal)?,
                ProgramKind::Scheduler => reader.skip_options(),
                _ if is_in_shell && name == "exec" => {}
                _ if is_in_shell && matches!(name.as_str(), "source" | ".") => {
                    return Err(refusal("`ExecStart=` loads a script with `source`".to_owned()));
                }
                kind => match find_program(&name, path.as_deref(), directory, disk) {
                    (program, Some(file))
                        if script.is_none()
                            && kind != ProgramKind::ContainerRuntime
                            && !flatcar::is_wrapper(&program)
                            && script::names_engine(&file) =>
                    {
                        reader.read_script(&file).map_err(refusal)?;
                        script = Some(file);
                        is_in_shell = true;
                    }
                    found => break found,
                },
            }

            word = reader.next().map_err(refusal)?;
            name = word.text();
            path = reader.environment.text("PATH");
        };

        let target = match (program_names::engine(&program, file.as_ref()), &script) {
            (Some(engine), _) => {
                let file = script.as_ref().map_or(&directive.file, |script| &script.path);
                let run = RunCommand::parse(engine, std::mem::take(&mut reader.words));
                ExecTarget::Container(run.map_err(|why| HostConfigError::new(file, why))?)
            }
            (None, Some(script)) => {
                return Err(refusal(format!("`{}` is a wrapper script", script.path)));
            }
            (None, None) => ExecTarget::Program(file),
        };
        Ok((Self { script, ..reader.finish(directive, program, word) }, target))
    }

    pub(super) fn run(&self) -> Option<&RunCommand> {
        self.container.as_ref()?.run()
    }

    /// Whether a flag for etcd can be added to the command.
    pub(super) fn takes_flags(&self) -> bool {
        // A quadlet without `Exec=` has no line to add a flag to.
        let has_line = |run: &RunCommand| {
            run.verb.is_some() || run.command.is_some() || !run.arguments.is_empty()
        };
        self.run().is_none_or(|run| run.takes_flags() && has_line(run))
    }

    pub(super) fn is_script(&self, path: &str) -> bool {
        self.script.as_ref().is_some_and(|script| script.path == path)
    }

    pub(super) fn arguments(&self) -> Vec<TracedText> {
        self.words.iter().filter(|word| !word.vanishes()).cloned().collect()
    }

    fn of_quadlet(
        source: &QuadletSource,
        unit: &LoadedUnit,
        environment: &UnitEnvironment,
        disk: &DiskOverlay,
    ) -> Result<(Self, ExecTarget), HostConfigError> {
        if let Some(own) = unit.directives().find(|directive| directive.name == "ExecStart") {
            return Err(HostConfigError::new(
                &own.file,
                "`ExecStart=` changes the command of a quadlet",
            ));
        }

        let refusal = |why: &str| HostConfigError::new(unit.path(), why);
        let directive = source.list("Image").pop().ok_or_else(|| refusal("it has no `Image=`"))?;
        let mut reader = ExecStartParser::new(&directive.file, environment);
        let run = source.command(&mut |word| reader.expand(&unit.specifiers.expand(word)), disk);
        let run = run.map_err(|why| refusal(&why))?;

        let (program, _) = find_program("podman", None, "/", disk);
        Ok((reader.finish(directive, program, run.image.clone()), ExecTarget::Container(run)))
    }

    /// Checks that the target is etcd. For a container, takes the arguments and the variables from inside it.
    fn enter(
        &mut self,
        target: ExecTarget,
        unit: &LoadedUnit,
        directory: &str,
        disk: &DiskOverlay,
    ) -> Result<(), String> {
        let arguments: Vec<_> = self.arguments().iter().map(TracedText::text).collect();
        match target {
            ExecTarget::Container(_) if unit.is_generated() => {
                return Err(
                    "the unit is generated, and there is no quadlet of the same name".to_owned()
                );
            }
            ExecTarget::Container(run) => {
                self.program_word = run.command.as_ref().unwrap_or(&run.image).clone();
                self.words.clone_from(&run.arguments);
                self.container =
                    Some(UnitContainer::read(&run, unit, &self.environment, directory, disk)?);
            }
            ExecTarget::Program(file) if flatcar::is_wrapper(&self.program) => {
                self.container =
                    Some(flatcar::container(file.as_ref(), &arguments, &self.environment)?);
                flatcar::ENGINE.clone_into(&mut self.program);
            }
            ExecTarget::Program(file) => {
                program_names::verify_is_etcd(&self.program, file.as_ref(), &arguments)?;
            }
        }

        if let Some(container) = &self.container {
            container.verify(unit)?;
            self.environment = container.inside.clone();
        }

        let unknown = self.words.iter().find_map(TracedText::unknown);
        unknown.map_or(Ok(()), |what| Err(format!("an argument of etcd has {what}")))
    }
}

impl<'a> ExecStartParser<'a> {
    fn new(file: &'a str, environment: &UnitEnvironment) -> Self {
        let environment = environment.clone();
        Self { file, words: VecDeque::new(), environment, references: Vec::new() }
    }

    fn finish(self, directive: &Directive, program: String, program_word: TracedText) -> ExecStart {
        ExecStart {
            directive: directive.clone(),
            program,
            program_word,
            words: self.words.into(),
            environment: self.environment,
            references: self.references,
            script: None,
            container: None,
        }
    }

    /// Splits `ExecStart=` into words and expands them. Returns the first program, and the last word
    /// before its arguments.
    fn read_line(
        &mut self,
        directive: &Directive,
        unit: &LoadedUnit,
    ) -> Result<(String, TracedText), String> {
        let mut words = VecDeque::new();
        for word in words::split(&directive.value, EscapeMode::Lenient).words {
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
    fn expand(&mut self, word: &TracedText) -> Vec<TracedText> {
        let text = word.text();
        let Some(name) = text.strip_prefix('$').filter(|rest| !rest.starts_with(['{', '$'])) else {
            return vec![self.expand_braces(word)];
        };

        self.references.push(name.to_owned());
        let chars = self.environment.expand(name, 0..word.len());
        let value = word.derive(Quoting::Variables, 0..word.len(), chars);
        words::split(&value, EscapeMode::Simple).words
    }

    /// Expands `${NAME}` and `$$` within a word.
    fn expand_braces(&mut self, word: &TracedText) -> TracedText {
        let mut chars = Vec::new();
        let mut at = 0;
        while let Some(c) = word.copy(at) {
            let close = word.find(at, |c| matches!(c, '}' | ':'));
            at = match (c.value, word.get(at + 1)) {
                ('$', Some('$')) => {
                    chars.push(TracedChar::new('$', at..at + 2));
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

    /// Replaces the remaining words with the command in the script of `sh -c`.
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
        self.continue_with(command);
        Ok(())
    }

    fn read_script(&mut self, file: &FetchedFile) -> Result<(), String> {
        let command = script::read(file, self.words.make_contiguous(), &self.environment)
            .map_err(|what| format!("`{}` is a wrapper script with {what}", file.path))?;
        self.continue_with(command);
        Ok(())
    }

    fn continue_with(&mut self, command: SimpleCommand) {
        command.assignments.into_iter().for_each(|word| self.assign(word));
        self.references.extend(command.references);
        self.words = command.words.into();
    }

    /// Consumes the options and assignments of `env`, and applies them to the environment.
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

    fn assign(&mut self, word: TracedText) {
        if let Some((name, value)) = word.assignment().filter(|(name, _)| is_name(name)) {
            self.environment.set(name, value, self.file, VariableOrigin::Command { word });
        }
    }

    /// Skips the options of `nice` and the like, whose values are numbers or the names of classes.
    fn skip_options(&mut self) {
        let is_option = |word: &TracedText| {
            let text = word.text();
            text.starts_with(|c: char| c == '-' || c.is_ascii_digit())
                || matches!(text.as_str(), "realtime" | "best-effort" | "idle")
        };
        while self.words.front().is_some_and(is_option) {
            self.words.pop_front();
        }
    }

    fn next(&mut self) -> Result<TracedText, String> {
        let word = std::iter::from_fn(|| self.words.pop_front()).find(|word| !word.vanishes());
        let word = word.ok_or("`ExecStart=` names no program")?;
        word.unknown().map_or(Ok(word), |what| Err(format!("`ExecStart=` has {what}")))
    }
}

/// Resolves a program's name to its path and file. A name without a slash that is not found is assumed to be in
/// `/usr/bin`, where a package will install it.
pub(super) fn find_program(
    name: &str,
    path: Option<&str>,
    directory: &str,
    disk: &DiskOverlay,
) -> (String, Option<FetchedFile>) {
    if name.contains('/') {
        let program = absolute(directory, name);
        return (program.clone(), disk.get(&program));
    }

    let folders = path.unwrap_or(USUAL_PATH).split(':').map(|folder| absolute(directory, folder));
    let found: Vec<FetchedFile> =
        folders.filter_map(|folder| disk.get(&absolute(&folder, name))).collect();
    let file = found.into_iter().next();
    (file.as_ref().map_or_else(|| format!("/usr/bin/{name}"), |file| file.path.clone()), file)
}
