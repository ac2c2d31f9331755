//! The command that a help names, or the flags that it adds to the last one.

use std::collections::BTreeSet;

use crate::help::reading::Reader;
use crate::story::{Command, Flags, Switch};

impl Reader<'_> {
    pub(super) fn named_command(self) -> Option<Command> {
        let plain = Command::Apply(Flags::default());
        if self.says(&["leave out `--bootstrap`"]) {
            return Some(plain);
        }
        if self.says(&["leave out `--lost"]) {
            let is_named = |name: &String| self.help.contains(&format!("--lost {name}`"));
            return map_flags(self.command, |mut flags| {
                flags.lost.retain(|name| !is_named(name));
                flags
            });
        }
        let mut codes = self.help.split('`').skip(1).step_by(2);
        let named = codes.find_map(|code| self.command_in(code));
        let says_apply = self.says(&[
            "apply the file",
            "apply a file",
            "apply only",
            "apply that",
            "grow to three",
            "add another voter",
        ]);
        named.or((says_apply && !self.says(&["command below"])).then_some(plain))
    }

    /// `plan` counts as `apply`, which the operator runs after reading the plan.
    fn command_in(self, code: &str) -> Option<Command> {
        let code = code.replace(" -f FILE", "").replace("--backup FILE", "--backup");
        let (verb, flags) = match code.strip_prefix("etcdplan ") {
            Some(rest) => rest.split_once(' ').unwrap_or((rest, "")),
            None => ("", code.starts_with("--").then_some(code.as_str())?),
        };
        let more: Flags = flags.parse().ok()?;
        match verb {
            "apply" | "plan" => Some(Command::Apply(more)),
            "recover" => Some(Command::Recover(more)),
            "" => Some(self.with_flags(more)),
            _ => None,
        }
    }

    /// The same command with more flags, or another command if it does not have those flags.
    fn with_flags(self, more: Flags) -> Command {
        let names_members = !more.restart.is_empty() || !more.replace.is_empty();
        let is_for_recovery = !more.lost.is_empty() || more.has(Switch::Backup);
        match self.command {
            Command::Recover(flags) if !names_members => Command::Recover(merged(flags, more)),
            _ if is_for_recovery => Command::Recover(more),
            Command::Apply(flags) | Command::Plan(flags) if !names_members || is_change(flags) => {
                Command::Apply(merged(flags, more))
            }
            _ => Command::Apply(more),
        }
    }
}

pub(super) fn map_flags(command: &Command, change: impl FnOnce(Flags) -> Flags) -> Option<Command> {
    match command {
        Command::Apply(flags) | Command::Plan(flags) => Some(Command::Apply(change(flags.clone()))),
        Command::Recover(flags) => Some(Command::Recover(change(flags.clone()))),
        _ => None,
    }
}

pub(super) fn is_change(flags: &Flags) -> bool {
    flags.defragment.is_empty()
        && flags.reboot.is_empty()
        && !flags.has(Switch::FreeSpace)
        && !flags.has(Switch::Destroy)
}

fn merged(flags: &Flags, more: Flags) -> Flags {
    let mut flags = more.switches.into_iter().fold(flags.clone(), Flags::with);
    flags.restart.retain(|name| !more.replace.contains(name));
    Flags {
        restart: united(&flags.restart, &more.restart),
        replace: united(&flags.replace, &more.replace),
        lost: united(&flags.lost, &more.lost),
        ..flags
    }
}

fn united(names: &[String], more: &[String]) -> Vec<String> {
    let all: BTreeSet<_> = names.iter().chain(more).cloned().collect();
    if all.contains("all") { vec!["all".to_owned()] } else { all.into_iter().collect() }
}
