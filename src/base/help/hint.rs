//! A hint, which is one step of a remedy, and how it is rendered as English.

use std::fmt::Display;
use std::hash::{Hash, Hasher};

use serde::{Deserialize, Serialize};

use super::command::{HintCommand, HintSubcommand};
use super::meaning::{HintPremise, HintTask};
use crate::base::text::Text;

/// One step of a remedy. It is rendered as `ORDER TITLE: CONDITIONS, WORDS: STEP`.
///
/// Only its text is stored, so a hint that is read back is plain words. Two hints with the same text are equal.
#[derive(Clone, Debug, Default, Eq, Deserialize)]
#[serde(from = "String")]
pub struct Hint {
    pub order: HintOrder,
    /// The goal of the remedy that begins with this step.
    pub title: Option<String>,
    pub conditions: Vec<String>,
    pub words: Option<String>,
    /// The names and values to write into `host.env` before the step.
    pub settings: Vec<(&'static str, String)>,
    pub step: HintStep,
    pub check: HintCheckStatus,
    /// What the title, the conditions and the words presuppose, in that order.
    pub premises: Vec<HintPremise>,
    pub tasks: Vec<HintTask>,
    /// The members and hosts that the words name.
    pub names: Vec<String>,
}

/// Whether the planner has checked the command that a hint suggests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HintCheckStatus {
    #[default]
    Pending,
    Planned,
    /// The command was not planned, or only under an assumption, so it is shown as unchecked.
    Unchecked,
}

/// How a hint relates to the one before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HintOrder {
    #[default]
    Independent,
    Next,
    Alternative,
    /// An alternative that gives up a member whose host could be repaired. The quorum does not depend on it.
    LastResort,
}

impl HintOrder {
    pub const fn is_alternative(self) -> bool {
        matches!(self, Self::Alternative | Self::LastResort)
    }
}

/// The action that a hint asks for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum HintStep {
    /// Follow the hint's text manually.
    #[default]
    Manual,
    Run(HintCommand),
    /// Run the failed command again, with the flags that the hint's text describes.
    ChangeFlags,
    /// Edit the topology file.
    Edit,
    /// Do something on a host. If `host` is `None`, the finding names the host.
    OnHost {
        host: Option<String>,
        command: Option<String>,
    },
    /// Look something up on a host. With a `manifest`, etcd runs as that static pod.
    Inspect {
        subject: InspectionSubject,
        manifest: Option<String>,
    },
}

/// The information that a hint tells the operator to look up on a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InspectionSubject {
    Log { pattern: &'static str },
    CpuLimits,
}

impl Hint {
    pub(crate) fn new(words: impl Into<String>) -> Self {
        Self::default().say(words)
    }

    /// Creates a hint with a condition or a purpose, such as "if its data is lost".
    pub(crate) fn when(condition: impl Into<String>) -> Self {
        Self { conditions: vec![condition.into()], ..Self::default() }
    }

    /// Creates the first step of an alternative remedy.
    pub(crate) fn alternative(title: impl Into<String>) -> Self {
        Self { order: HintOrder::Alternative, title: Some(title.into()), ..Self::default() }
    }

    /// Makes this hint the first step of a last resort.
    pub(crate) fn last_resort(self, title: impl Into<String>) -> Self {
        Self { order: HintOrder::LastResort, title: Some(title.into()), ..self }
    }

    pub(crate) fn say(self, words: impl Into<String>) -> Self {
        Self { words: Some(words.into()), ..self }
    }

    #[must_use]
    pub fn provided(mut self, premise: HintPremise) -> Self {
        self.premises.push(premise);
        self
    }

    #[must_use]
    pub fn asks(mut self, task: HintTask) -> Self {
        self.tasks.push(task);
        self
    }

    #[must_use]
    pub fn about(mut self, names: impl IntoIterator<Item = impl Display>) -> Self {
        self.names.extend(names.into_iter().map(|name| name.to_string()));
        self
    }

    pub(crate) fn set(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.settings.push((name, value.into()));
        self
    }

    /// Drops the settings that the topology file already `has`.
    pub(crate) fn without_settings(mut self, has: impl Fn(&str, &str) -> bool) -> Self {
        let has_any = !self.settings.is_empty();
        self.settings.retain(|(name, value)| !has(name, value));
        if has_any && self.settings.is_empty() {
            return self.say("give the members the file's settings");
        }
        self
    }

    #[must_use]
    pub fn run(self, command: impl Into<HintCommand>) -> Self {
        Self { step: HintStep::Run(command.into()), ..self }
    }

    pub(crate) fn changes_flags(self) -> Self {
        Self { step: HintStep::ChangeFlags, ..self }
    }

    pub(crate) fn edits_file(self) -> Self {
        Self { step: HintStep::Edit, ..self }
    }

    pub(crate) fn on_host(self) -> Self {
        Self { step: HintStep::OnHost { host: None, command: None }, ..self }
    }

    pub(crate) fn run_on_host(self, command: impl Into<String>) -> Self {
        Self { step: HintStep::OnHost { host: None, command: Some(command.into()) }, ..self }
    }

    pub(crate) fn inspect(self, subject: InspectionSubject) -> Self {
        Self { step: HintStep::Inspect { subject, manifest: None }, ..self }
    }

    /// Sets the host of an `OnHost` step. Other steps are unchanged.
    pub(crate) fn at(mut self, name: impl Into<String>) -> Self {
        if let HintStep::OnHost { host, .. } = &mut self.step {
            *host = Some(name.into());
        }
        self
    }

    pub(crate) fn next(self) -> Self {
        Self { order: HintOrder::Next, ..self }
    }

    /// Marks the hint's command as accepted, and turns `recover` into the `apply` that performs the same plan.
    pub(crate) fn planned(self) -> Self {
        let step = match self.step {
            HintStep::Run(command) => HintStep::Run(command.applied()),
            other => other,
        };
        Self { step, check: HintCheckStatus::Planned, ..self }
    }

    /// Marks the hint's command as unchecked, and turns `apply` into `plan` or `recover` so that it changes nothing.
    /// Bare flags, `doctor` and `backup` are left alone.
    pub(crate) fn unchecked(mut self) -> Self {
        if let HintStep::Run(command @ HintCommand { verb: Some(_), .. }) = &mut self.step
            && !matches!(command.verb, Some(HintSubcommand::Doctor | HintSubcommand::Backup))
        {
            (command.verb, self.check) = (command.planner(), HintCheckStatus::Unchecked);
        }
        self
    }

    /// Like [`Self::unchecked`], but also marks bare flags that can be pasted as they are.
    pub(crate) fn unchecked_with_flags(mut self) -> Self {
        if self.command().is_some_and(|it| it.verb.is_none() && it.is_complete()) {
            self.check = HintCheckStatus::Unchecked;
        }
        self.unchecked()
    }

    /// Puts the first condition of the hint that this one clears the way for before its own, unless that repeats it.
    pub(crate) fn under(mut self, outer: &Self) -> Self {
        let is_new = |first: &&String| self.conditions.iter().all(|own| !own.starts_with(*first));
        if let Some(first) = outer.conditions.first().filter(is_new) {
            self.conditions.insert(0, first.clone());
            self.premises.splice(0..0, outer.premises.first().cloned());
        }
        self
    }

    /// Turns flags into a whole command, unless the command that has just run `accepts` them.
    pub(crate) fn fitted(mut self, accepts: impl FnOnce(&HintCommand) -> bool) -> Self {
        if let HintStep::Run(command @ HintCommand { verb: None, .. }) = &mut self.step
            && !accepts(command)
        {
            command.verb = Some(command.planner().unwrap_or(HintSubcommand::Plan));
        }
        self
    }

    /// Puts `first` in this hint's place in its remedy, and makes this hint the next step.
    pub(crate) fn preceded_by(mut self, first: Self) -> [Self; 2] {
        [Self { order: self.order, title: self.title.take(), ..first }, self.next()]
    }

    pub const fn command(&self) -> Option<&HintCommand> {
        if let HintStep::Run(command) = &self.step { Some(command) } else { None }
    }

    pub(crate) fn runs(&self, verb: HintSubcommand) -> bool {
        self.command().is_some_and(|command| command.verb == Some(verb))
    }

    pub(crate) fn recovers(&self) -> bool {
        self.command().is_some_and(HintCommand::recovers)
    }

    /// Renders the hint as it is printed and stored.
    pub fn text(&self) -> Text {
        let order = match self.order {
            HintOrder::Independent => "",
            HintOrder::Next => "then ",
            HintOrder::Alternative | HintOrder::LastResort => "or, ",
        };

        let clauses = self.conditions.iter().chain(&self.words).cloned();
        let clauses = clauses.chain(self.edit_of_settings()).collect::<Vec<_>>().join(", ");
        let sentence = match &self.step {
            HintStep::Manual | HintStep::ChangeFlags | HintStep::Edit => clauses,
            HintStep::Run(command) if self.check == HintCheckStatus::Unchecked => {
                format!("{clauses}: `{command}` (unchecked: it may still be refused)")
            }
            HintStep::Run(command) => format!("{clauses}: `{command}`"),
            HintStep::OnHost { host, command } => {
                let host = host.as_deref().unwrap_or("that host");
                let command = command.as_ref().map(|command| format!(": `{command}`"));
                let comma = if self.words.is_none() && !clauses.is_empty() { "," } else { "" };
                let sentence = format!("{clauses}{comma} on {host}{}", command.unwrap_or_default());
                sentence.trim_start().to_owned()
            }
            HintStep::Inspect { subject, manifest } => {
                format!("{clauses}: {}", subject.commands(manifest.as_deref()))
            }
        };

        let title = self.title.as_ref().map_or_default(|title| format!("{title}: "));
        format!("{order}{title}{sentence}").into()
    }

    fn edit_of_settings(&self) -> Option<String> {
        let lines = self.settings.iter().map(|(name, value)| {
            let quote = if value.parse::<u64>().is_ok() { "\"" } else { "" };
            format!("`{name}: {quote}{value}{quote}`")
        });
        let lines: Vec<_> = lines.collect();
        (!lines.is_empty()).then(|| format!("write {} into `host.env`", lines.join(" and ")))
    }
}

impl<T: Display> From<T> for Hint {
    fn from(words: T) -> Self {
        Self::new(words.to_string())
    }
}

impl From<Text> for Hint {
    fn from(words: Text) -> Self {
        Self::new(words.as_str())
    }
}

impl Serialize for Hint {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.text().serialize(serializer)
    }
}

impl PartialEq for Hint {
    fn eq(&self, other: &Self) -> bool {
        self.text() == other.text()
    }
}

impl Hash for Hint {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.text().hash(state);
    }
}

impl InspectionSubject {
    fn commands(self, manifest: Option<&str>) -> String {
        match (self, manifest.map(shell_words::quote)) {
            (Self::Log { pattern }, None) => format!("`journalctl -u etcd -g '{pattern}'`"),
            (Self::Log { pattern }, Some(_)) => {
                format!("`sudo sh -c \"grep -hE '{pattern}' /var/log/pods/*/etcd/*.log\"`")
            }
            (Self::CpuLimits, None) => {
                "`systemctl show etcd -p CPUQuotaPerSecUSec`, `vmstat 1 5`".to_owned()
            }
            (Self::CpuLimits, Some(file)) => {
                format!("`sudo grep -A6 resources: {file}`, `vmstat 1 5`")
            }
        }
    }
}

impl HintPremise {
    /// Creates a hint that has only this condition so far: see [`Hint::when`].
    pub fn when(self, condition: impl Into<String>) -> Hint {
        Hint::when(condition).provided(self)
    }

    /// Creates a hint whose words include this premise.
    pub fn say(self, words: impl Into<String>) -> Hint {
        Hint::new(words).provided(self)
    }
}

impl HintTask {
    /// Creates a hint whose words ask for this task.
    pub fn say(self, words: impl Into<String>) -> Hint {
        Hint::new(words).asks(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hint_asks_only_for_the_settings_that_the_file_lacks() {
        let hint = || Hint::default().set("A", "1").set("B", "1h");
        assert_eq!(hint().text().as_str(), "write `A: \"1\"` and `B: 1h` into `host.env`");
        let lacking = hint().without_settings(|name, _| name == "A");
        assert_eq!(lacking.text().as_str(), "write `B: 1h` into `host.env`");
        assert!(!hint().without_settings(|_, _| true).text().as_str().contains("host.env"));
    }
}
