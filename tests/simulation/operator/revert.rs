//! A revert restores: whoever applies the previous file gives each member the settings that it had.

use std::collections::BTreeMap;

use etcdplan::internal::Exit;

use crate::laws::Law;
use crate::operator::Life;
use crate::story::{Command, File, Flags, Switch};
use crate::world::{HEARTBEAT, QUOTA, Settings};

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
        // Without the policy, no plan compares settings.
        let Some(before) = self.before_edit.take().filter(|_| self.site.syncs_settings()) else {
            return;
        };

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

    pub(super) fn has_succeeded(&self) -> bool {
        self.last.as_ref().is_some_and(|(_, output)| output.exit == Some(Exit::Done))
    }
}
