//! Guesses which files and directories an inventory will turn out to need, so that one round trip fetches them all.
//!
//! Otherwise each would take its own: a unit names a file, which names another, which names the data. A wrong guess
//! only costs time.

use crate::live::drivers::ssh::probe::inventory::{
    HostInventory, directory_question, files_question, resolve_question,
};
use crate::live::drivers::ssh::probe::parse::{self, DataAndWalDirs};
use crate::live::drivers::ssh::probe::session::ProbeAnswer;
use crate::live::drivers::ssh::probe::target::ProbeTarget;
use crate::model::etcd_config::{FetchedFiles, SettingName};

/// Where packages and installers put etcd.
const USUAL_PROGRAMS: [&str; 2] = ["/usr/bin/etcd", "/usr/local/bin/etcd"];

/// The data directory in the units of Debian and Ubuntu.
const DEBIAN_DATA_DIR: &str = "/var/lib/etcd/default";

impl HostInventory<'_> {
    /// Returns the likely questions, given the running processes and what systemd has said about the `units`.
    pub(super) fn guesses(&self, units: &ProbeAnswer, targets: &[ProbeTarget]) -> Vec<String> {
        let mut paths: Vec<_> = parse::environment_files(units).map(str::to_owned).collect();
        for process in self.processes.iter().filter(|process| !process.is_contained) {
            paths.extend(process.arguments.first().cloned());
            paths.extend(process.settings().remove(&SettingName::CONFIG_FILE));
        }

        let mut directories = Vec::new();
        for target in targets {
            directories.extend(self.candidates(target));
            directories.extend(self.other_places(target));
        }
        if self.processes.is_empty() {
            paths.extend(USUAL_PROGRAMS.map(str::to_owned));
            let of_debian = DataAndWalDirs { data: DEBIAN_DATA_DIR.to_owned(), wal: None };
            directories.extend(targets.iter().map(|it| it.directories_or(of_debian.clone())));
        }

        paths.retain(|path| path.starts_with('/'));
        let files = paths.iter().map(|path| files_question(&FetchedFiles::literal(path)));
        let names = targets.iter().filter_map(|target| resolve_question(target.entry.as_ref()?));
        files.chain(directories.iter().map(directory_question)).chain(names).collect()
    }
}
