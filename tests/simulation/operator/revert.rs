//! A revert restores: whoever applies the previous file gives each member the settings that it had.

use std::collections::{BTreeMap, BTreeSet};

use etcdplan::internal::{Exit, Plan, PlanPurpose};

use crate::laws::Law;
use crate::operator::{Life, Output};
use crate::story::{Command, File, Flags, Switch};
use crate::world::{Data, HEARTBEAT, NETWORK, QUOTA, Settings};

/// A file, and the running and stored settings on each host that has a process.
#[derive(Clone, PartialEq)]
pub(super) struct Snapshot {
    file: File,
    settings: BTreeMap<u8, [[u64; 2]; 2]>,
}

impl Life {
    pub(super) fn snapshot(&self) -> Snapshot {
        let values = |settings: &Settings| [QUOTA, HEARTBEAT].map(|name| settings.get(name));
        let settings = self.world.hosts.iter().filter_map(|(number, host)| {
            Some((*number, [&host.process.as_ref()?.settings, host.stored.as_ref()?].map(values)))
        });
        Snapshot { file: self.file.clone(), settings: settings.collect() }
    }

    pub(super) fn revert(&mut self) {
        let Some(before) = self.before_edit.take() else { return };

        self.change_machines();
        self.edit(&before.file);

        // Any restart of a sole voter needs the flag, as the change itself did.
        let is_alone = self.file.members.len() == 1;
        let flags =
            if is_alone { Flags::default().with(Switch::AllowOutage) } else { Flags::default() };
        self.run(&Command::Apply(flags), None);
        if !self.has_succeeded() {
            self.follow_first_command();
        }

        let (has_succeeded, is_restored) = (self.has_succeeded(), self.snapshot() == before);
        self.judge.require(has_succeeded, Law::ARevertRestores, "two commands are not enough");
        self.judge.require(is_restored, Law::ARevertRestores, "a member lacks its first settings");
    }

    /// The hosts on which a listed member runs.
    pub(super) fn serving_hosts(&self) -> BTreeSet<u8> {
        let members = self.world.newest().into_iter().flat_map(|replica| &replica.members);
        let hosts = members.filter_map(|member| self.world.host_with_data_of(member.id));
        hosts.filter(|number| self.world.hosts[number].process.is_some()).collect()
    }

    /// A change that takes a member off its host names the data that it leaves there.
    pub(super) fn check_leftovers(&mut self, before: &BTreeSet<u8>, plan: &Plan, output: &Output) {
        if plan.purpose() != PlanPurpose::Change || !output.is_complete || !output.has_acted {
            return;
        }
        for number in before {
            let is_in_file = self.file.members.iter().any(|entry| entry.host == *number);
            let is_removed = |data: &Data| {
                plan.base.member(data.member).is_some()
                    && self
                        .world
                        .newest()
                        .is_some_and(|it| it.members.iter().all(|member| member.id != data.member))
            };
            if output.is_from_file
                && !is_in_file
                && self.world.hosts[number].data.as_ref().is_some_and(is_removed)
            {
                let is_named = output.mentions(&format!("`{NETWORK}.{number}`"));
                self.judge.require(is_named, Law::ARevertRestores, "leftover data is not named");
            }
        }
    }

    pub(super) fn has_succeeded(&self) -> bool {
        self.last.as_ref().is_some_and(|(_, output)| output.exit == Some(Exit::Done))
    }
}
