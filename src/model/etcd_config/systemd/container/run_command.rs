//! The command line of `docker run` and `podman run`.

use std::collections::VecDeque;

use crate::model::etcd_config::disk_overlay::file_name;
use crate::model::etcd_config::program_names::ProgramKind;
use crate::model::etcd_config::systemd::container::option_names;
use crate::model::etcd_config::text::traced::TracedText;
use crate::model::etcd_config::{ContainerEngine, SettingName, program_names};

#[derive(Clone)]
pub(in crate::model::etcd_config::systemd) struct RunCommand {
    pub engine: ContainerEngine,
    /// The `run` subcommand, as written in the unit or script. `None` for a quadlet.
    pub verb: Option<TracedText>,
    pub options: Vec<RunOption>,
    pub image: TracedText,
    /// The word after the image, unless it is a flag.
    pub command: Option<TracedText>,
    /// The words after the image and `command`, including a placeholder for each empty variable.
    pub arguments: Vec<TracedText>,
}

#[derive(Clone)]
pub(in crate::model::etcd_config::systemd) struct RunOption {
    /// The option's long name, without leading dashes.
    pub name: String,
    pub value: Option<TracedText>,
    /// The word that holds the option's name. For an option from a quadlet key, the word that it was derived from.
    pub first: TracedText,
    /// The word that holds the option's value, which may be the same as `first`.
    pub last: TracedText,
}

impl RunCommand {
    /// Parses the words after the engine's program.
    pub(in crate::model::etcd_config::systemd) fn parse(
        engine: ContainerEngine,
        mut words: VecDeque<TracedText>,
    ) -> Result<Self, String> {
        skip_global_options(engine, &mut words)?;
        next_if(&mut words, |word| word == "container");
        let verb = next(&mut words).ok_or_else(|| format!("`{engine}` has no command"))?;
        let text = verb.text();
        if text != "run" {
            let why = match text.as_str() {
                "compose" => "whose settings are not in the unit",
                "start" | "attach" | "logs" | "wait" | "exec" => {
                    "on a container that another command has made"
                }
                _ => "not etcd",
            };
            return Err(format!("the unit runs `{engine} {text}`, {why}"));
        }

        let options = read_options(engine, &mut words)?;
        let image = next(&mut words).ok_or_else(|| format!("`{engine} run` names no image"))?;
        Ok(Self { verb: Some(verb), ..Self::new(engine, options, image, words) })
    }

    pub(super) fn new(
        engine: ContainerEngine,
        options: Vec<RunOption>,
        image: TracedText,
        mut rest: VecDeque<TracedText>,
    ) -> Self {
        let command = next_if(&mut rest, |word| !word.starts_with('-'));
        Self { engine, verb: None, options, image, command, arguments: rest.into() }
    }

    /// Fails if the container is not an etcd server, or if the command line does not fully describe it.
    pub(super) fn verify(&self) -> Result<(), String> {
        let words = self.options.iter().flat_map(|option| [&option.first, &option.last]);
        if let Some(what) =
            words.chain([&self.image]).chain(&self.command).find_map(TracedText::unknown)
        {
            return Err(format!("an argument of `{} run` has {what}", self.engine));
        }

        if self.is_proxy() {
            return Err("the container runs a proxy, which is not a member".to_owned());
        }
        match self.program() {
            Some(program) if program.contains([' ', '[']) => {
                return Err("the container's program is more than one word".to_owned());
            }
            Some(program) if !program_names::is_etcd(&program) => {
                return Err(format!("the container runs `{}`, not etcd", file_name(&program)));
            }
            None if !program_names::is_etcd_image(&self.image.text()) => {
                return Err("the container names no program, and its image is not etcd".to_owned());
            }
            _ => {}
        }
        if self.entrypoint().is_some() && self.command.is_some() {
            return Err("the first argument of etcd is not a flag".to_owned());
        }

        for RunOption { name, value, .. } in &self.options {
            let value = value.as_ref().map_or_default(TracedText::text);
            if let Some(effect) = option_names::unknown_effect(name, &value) {
                return Err(format!("`--{name}` {effect}"));
            }
        }
        Ok(())
    }

    /// Guesses whether a container that is not understood runs a member. Its mounts and variables do not count,
    /// since clients name etcd there too.
    pub(in crate::model::etcd_config::systemd) fn may_run_etcd(&self) -> bool {
        let arguments = self.command.iter().chain(&self.arguments).map(TracedText::text);
        let command = self.entrypoint().into_iter().chain(arguments).collect::<Vec<_>>().join(" ");
        match self.program().as_deref().map(ProgramKind::named) {
            _ if self.is_proxy() => false,
            Some(ProgramKind::Etcd) => true,
            Some(ProgramKind::Tool) => false,
            Some(kind) if kind.is_launcher() && program_names::mentions_etcd(&command) => true,
            Some(ProgramKind::Shell)
                if program_names::rough_words(&command)
                    .any(|word| ProgramKind::named(word) == ProgramKind::Tool) =>
            {
                false
            }
            _ => {
                program_names::is_etcd_image(&self.image.text())
                    || self.last("name").is_some_and(|name| program_names::is_etcd(&name))
            }
        }
    }

    /// Whether an etcd flag can be appended. That needs a program or an argument already, because the first word after
    /// the image replaces the image's own command.
    pub(in crate::model::etcd_config::systemd) fn takes_flags(&self) -> bool {
        self.program().is_some() || self.arguments.iter().any(|word| !word.vanishes())
    }

    pub(in crate::model::etcd_config::systemd) fn all<'a>(
        &'a self,
        name: &'a str,
    ) -> impl DoubleEndedIterator<Item = &'a RunOption> {
        self.options.iter().filter(move |option| option.name == name)
    }

    pub(super) fn values<'a>(&'a self, name: &'a str) -> impl DoubleEndedIterator<Item = String> {
        self.all(name).filter_map(|option| option.value.as_ref()).map(TracedText::text)
    }

    pub(super) fn last(&self, name: &str) -> Option<String> {
        self.values(name).next_back().filter(|value| !value.is_empty())
    }

    pub(super) fn is_on(&self, name: &str) -> bool {
        let last = self.all(name).next_back();
        last.is_some_and(|last| {
            last.value.as_ref().is_none_or(|value| SettingName::is_true(&value.text()))
        })
    }

    /// Returns the value of `--entrypoint`. podman also accepts a JSON list, so a list of one word is unwrapped.
    pub(super) fn entrypoint(&self) -> Option<String> {
        let text = self.last("entrypoint")?;
        Some(serde_json::from_str::<[String; 1]>(&text).map_or(text, |[program]| program))
    }

    fn program(&self) -> Option<String> {
        self.entrypoint().or_else(|| self.command.as_ref().map(TracedText::text))
    }

    fn is_proxy(&self) -> bool {
        let first = self.arguments.iter().find(|word| !word.vanishes());
        self.command.iter().chain(first).any(|word| program_names::is_proxy(&word.text()))
    }
}

impl RunOption {
    /// Creates an option that is written as one word.
    pub(super) fn new(name: &str, word: &TracedText, value: Option<TracedText>) -> Self {
        Self { name: name.to_owned(), value, first: word.clone(), last: word.clone() }
    }
}

/// Consumes the options before `run`. Fails if one of them may select a different engine.
pub(super) fn skip_global_options(
    engine: ContainerEngine,
    words: &mut VecDeque<TracedText>,
) -> Result<(), String> {
    while let Some(word) = next_if(words, |word| word.starts_with('-')) {
        let text = word.text();
        let name = text.split('=').next().unwrap_or_default();
        // A letter may be followed by its value.
        let name = if name.starts_with("--") { name } else { name.get(..2).unwrap_or(name) };
        match name {
            "-D" | "--debug" | "--syslog" => {}
            "-l" | "--log-level" | "--cgroup-manager" | "--events-backend" | "--runtime" => {
                next_if(words, |_| name == text);
            }
            "-H" | "--host" | "-c" | "--context" | "--connection" | "-r" | "--remote" | "--url" => {
                return Err(format!(
                    "`{engine} {name}` selects a remote engine, or one other than root's"
                ));
            }
            _ => return Err(format!("`{engine} {name}` may select an engine other than root's")),
        }
    }
    Ok(())
}

/// Consumes and parses the options before the image.
pub(super) fn read_options(
    engine: ContainerEngine,
    words: &mut VecDeque<TracedText>,
) -> Result<Vec<RunOption>, String> {
    let mut options = Vec::new();
    while let Some(first) = next_if(words, |word| word.starts_with('-')) {
        if first.text() == "--" {
            break;
        }

        let in_word = options_in(&first).map_err(|name| {
            format!("`{engine} run` has the unknown option `{name}`, which may take a value")
        })?;
        for mut option in in_word {
            if option.value.is_none() && option_names::takes_value(&option.name) == Some(true) {
                option.last =
                    next(words).ok_or_else(|| format!("`--{}` has no value", option.name))?;
                option.value = Some(option.last.clone());
            }
            options.push(option);
        }
    }
    Ok(options)
}

/// Parses the options in a word such as `--name=a`, `-it` or `-eA=1`. The error is the name of an unknown option.
fn options_in(word: &TracedText) -> Result<Vec<RunOption>, String> {
    if let Some(long) = word.text().strip_prefix("--") {
        let name = long.split('=').next().unwrap_or_default();
        let name = if name == "net" { "network" } else { name };
        let value = word.assignment().map(|(_, value)| value);
        if value.is_none() && option_names::takes_value(name).is_none() {
            return Err(format!("--{name}"));
        }
        return Ok(vec![RunOption::new(name, word, value)]);
    }

    let mut options = Vec::new();
    for (at, letter) in word.chars().iter().enumerate().skip(1) {
        let name =
            option_names::of_letter(letter.value).ok_or_else(|| format!("-{}", letter.value))?;
        let has_equals = word.get(at + 1) == Some('=');
        if has_equals || option_names::takes_value(name) == Some(true) && at + 1 < word.len() {
            let value = word.slice(at + 1 + usize::from(has_equals)..word.len());
            options.push(RunOption::new(name, word, Some(value)));
            break;
        }
        options.push(RunOption::new(name, word, None));
    }
    Ok(options)
}

pub(super) fn next(words: &mut VecDeque<TracedText>) -> Option<TracedText> {
    next_if(words, |_| true)
}

/// Consumes the next word if `is_wanted` accepts it, skipping the placeholders of empty variables.
fn next_if(
    words: &mut VecDeque<TracedText>,
    is_wanted: impl Fn(&str) -> bool,
) -> Option<TracedText> {
    let (at, word) = words.iter().enumerate().find(|(_, word)| !word.vanishes())?;
    if is_wanted(&word.text()) { words.drain(..=at).next_back() } else { None }
}
