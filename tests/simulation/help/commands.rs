//! The command that a help names, or the flags that it adds to the last one.

use std::collections::BTreeSet;

use etcdplan::internal::{HintCommand, HintFlag, HintMembers, HintSubcommand};

use crate::help::reading::Reader;
use crate::story::{Command, Flags, Switch};

impl Reader<'_> {
    /// The command as the operator types it. `None`: the simulation lacks that command, or one of its flags.
    pub(super) fn typed(self, command: &HintCommand) -> Option<Command> {
        match command.verb {
            Some(_) => whole_command(command),
            None => Some(self.with_flags(flags_of(command)?)),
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

/// `plan` counts as `apply`, which the operator runs after reading the plan.
pub fn whole_command(command: &HintCommand) -> Option<Command> {
    match command.verb? {
        HintSubcommand::Apply if command.recovers() => {
            Some(Command::Recover(flags_of(command)?.with(Switch::AtOnce)))
        }
        HintSubcommand::Plan | HintSubcommand::Apply => flags_of(command).map(Command::Apply),
        HintSubcommand::Recover => flags_of(command).map(Command::Recover),
        HintSubcommand::Doctor | HintSubcommand::Backup => None,
    }
}

fn flags_of(command: &HintCommand) -> Option<Flags> {
    let mut flags = Flags::default();
    for flag in &command.flags {
        let owned = |members| names(members).into_iter().map(str::to_owned);
        match flag {
            HintFlag::Restart(members) => flags.restart.extend(owned(members)),
            HintFlag::Reboot(members) => flags.reboot.extend(owned(members)),
            HintFlag::Replace(members) => flags.replace.extend(owned(members)),
            HintFlag::DefragmentMembers(members) => flags.defragment.extend(owned(members)),
            HintFlag::Lost(members) => flags.lost.extend(owned(members)),
            HintFlag::Downgrade => flags.switches.push(Switch::Downgrade),
            HintFlag::Bootstrap => flags.switches.push(Switch::Bootstrap),
            HintFlag::FreeSpace => flags.switches.push(Switch::FreeSpace),
            HintFlag::AllowOutage => flags.switches.push(Switch::AllowOutage),
            HintFlag::InPlace => flags.switches.push(Switch::InPlace),
            HintFlag::Backup(_) => flags.switches.push(Switch::Backup),
            HintFlag::ForeignBackup => flags.switches.push(Switch::ForeignBackup),
            HintFlag::Trust | HintFlag::Refresh | HintFlag::Defragment { .. } | HintFlag::Hosts => {
                return None;
            }
        }
    }
    Some(flags)
}

/// The members that the flags of a command name.
pub(super) fn members_in(command: &HintCommand) -> Vec<&str> {
    let named = command.flags.iter().flat_map(|flag| match flag {
        HintFlag::Restart(members)
        | HintFlag::Reboot(members)
        | HintFlag::Replace(members)
        | HintFlag::DefragmentMembers(members)
        | HintFlag::Lost(members) => names(members),
        _ => Vec::new(),
    });
    named.collect()
}

pub(super) fn names(members: &HintMembers) -> Vec<&str> {
    match members {
        HintMembers::All => vec!["all"],
        HintMembers::Named(names) => names.iter().map(String::as_str).collect(),
        HintMembers::Placeholder(word) => vec![word],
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
