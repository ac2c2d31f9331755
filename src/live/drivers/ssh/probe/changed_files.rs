//! Finds the files that have changed since the member's process read them.

use std::collections::{BTreeMap, BTreeSet};

use crate::live::drivers::ssh::probe::file_times::{STARTUP, may_be_newer_than, parse_file_times};
use crate::live::drivers::ssh::probe::installation::Installation;
use crate::live::drivers::ssh::probe::inventory::HostInventory;
use crate::live::drivers::ssh::probe::parse::RawProcess;
use crate::live::drivers::ssh::probe::session::{ProbeAnswer, question};
use crate::model::etcd_config::FileTimes;
use crate::model::evidence::hosts::{
    ChangedFile, FileChange, HostDifference, HostFacts, read_only_at_start,
};
use crate::plan::start_settings::names_a_file;

/// Builds the probe command for the files of a running member. Returns `None` if there is nothing to ask.
pub(super) fn of_process(facts: &HostFacts) -> Option<String> {
    let (pid, values) = (facts.process.as_ref()?.pid, facts.settings_in_use()?);
    let supervisor = &facts.supervisor;
    let mut commands = BTreeSet::new();
    for path in read_only_at_start(&values) {
        commands.extend(supervisor.host_path(path).map(|path| question("file_times", [path])));
    }

    // The process opens these at each handshake, but may find a copy from the time of its start.
    let named = values.iter().filter(|(key, path)| names_a_file(key) && path.starts_with('/'));
    for (_, path) in named {
        if (supervisor.mounts().is_some() || supervisor.credential(path).is_some())
            && let Some(on_host) = supervisor.host_path(path)
        {
            commands.insert(question("old_copy", [on_host, format!("/proc/{pid}/root{path}")]));
        }
    }
    (!commands.is_empty()).then(|| Vec::from_iter(commands).join("\n"))
}

impl HostInventory<'_> {
    /// Parses the answer to [`of_process`].
    pub(super) fn changed_files(
        &self,
        facts: &HostFacts,
        answer: &ProbeAnswer,
    ) -> BTreeMap<String, ChangedFile> {
        let pid = facts.process.as_ref().map(|own| own.pid);
        let process = self.processes.iter().find(|process| Some(process.pid) == pid);
        process.and_then(|it| it.began).map_or_default(|began| changed_since(began, answer))
    }

    /// Whether the member's next start would be that of its running process again: the same program, with the same
    /// settings, under the same supervisor.
    pub(super) fn would_start_alike(&self, facts: &HostFacts, own: &Installation) -> bool {
        let pid = facts.process.as_ref().filter(|it| it.is_supervised).map(|it| it.pid);
        let process = self.processes.iter().find(|process| Some(process.pid) == pid);
        let Some(began) = process.and_then(|process| process.began) else { return false };

        let (mut paths, program) = match own {
            Installation::Unit { service: Some(service), .. } => {
                (service.files.clone(), service.etcd.as_ref().ok().map(|it| it.program.clone()))
            }
            _ => (Vec::new(), None),
        };
        paths.extend(program);
        let mut files = paths.iter().filter_map(|path| self.files.fetched(path));
        let is_pending = |it: &HostDifference<'_>| matches!(it, HostDifference::Pending(_));
        facts.running().is_some()
            && facts.stored.is_some()
            && !files.any(|file| may_be_newer_than(file.times, began))
            && !facts.differences(None, &<_>::default()).iter().any(is_pending)
    }

    /// Whether a unit was edited under its process, and systemd has not read it since.
    ///
    /// systemd's answer alone is not enough: since version 253, it also asks for a reload of every unit after any other
    /// unit was enabled.
    pub(super) fn needs_reload(&self, own: &Installation, process: &RawProcess) -> bool {
        let Installation::Unit { state, service: Some(service), .. } = own else { return false };
        let mut files = service.files.iter().filter_map(|path| self.files.fetched(path));
        state.needs_reload
            && process.began.is_some_and(|began| files.any(|it| may_be_newer_than(it.times, began)))
    }
}

/// `began` is the start of the process, in milliseconds since 1970.
fn changed_since(began: i64, answer: &ProbeAnswer) -> BTreeMap<String, ChangedFile> {
    let by_times = answer.parse("path", |record| {
        let FileTimes { written, moved, inode } = parse_file_times(record)?;
        let changes = [(written.max(moved), FileChange::Written), (inode, FileChange::Inode)];
        let change = changes.into_iter().find(|(at, _)| *at > began + STARTUP).map(|(_, it)| it);
        Some((record.get("path")?.to_owned(), change))
    });
    let by_times = by_times.into_iter().filter_map(|(path, change)| Some((path, change?)));
    let copies = answer.all("old-copy").map(|path| (path.to_owned(), FileChange::OldCopy));

    let process_start = began / 1000;
    by_times
        .chain(copies)
        .map(|(path, change)| (path, ChangedFile { change, process_start }))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_files_that_are_newer_than_the_process_count() {
        let answer = "path /old\ninode d 50.0 50.0\ninode f 50.0 60.0\n\
            path /by-wrapper\ninode d 100.5 100.5\ninode f 100.5 100.5\n\
            path /chowned\ninode d 50.0 50.0\ninode f 50.0 200.0\n\
            path /moved\ninode d 200.0 200.0\ninode f 50.0 200.0\n\
            old-copy /key";
        let found = changed_since(100_000, &ProbeAnswer(answer.to_owned()));
        let found: Vec<_> = found.iter().map(|(path, it)| (path.as_str(), it.change)).collect();
        assert_eq!(
            found,
            [
                ("/chowned", FileChange::Inode),
                ("/key", FileChange::OldCopy),
                ("/moved", FileChange::Written)
            ]
        );
    }
}
