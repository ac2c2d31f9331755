//! The settings that a local etcd really runs with. A wrapper or an inherited variable may have changed them.

use std::fs;
use std::path::{Path, PathBuf};

use super::ProcessDriver;
use super::report::process_in;
use crate::base::finding::Finding;
use crate::live::drivers::verify_start;
use crate::live::storage;
use crate::model::etcd_config;
use crate::model::etcd_config::{SettingName, SettingValues};
use crate::model::evidence::hosts::{HostFacts, RunningEtcd, variables};
use crate::model::evidence::secret_values;
use crate::plan::job::Job;

impl ProcessDriver {
    pub(in crate::live) fn check_started(&self, start: &Job) -> Result<(), Finding> {
        let data = PathBuf::from(self.data_directory(start));
        let started = process_in(&data.with_file_name("etcd.pid")).map(|(pid, _)| pid);
        // The run reports an etcd that has exited.
        if !storage::is_in_use(&data) {
            return started.map_or(Ok(()), |_| Err(verify_start::no_process(start)));
        }
        let Some(pid) = holder(&data.join("member/snap/db"), started) else {
            return Err(verify_start::not_verified(start));
        };

        let local = self.settings(start);
        let start = &local.reveal(start);
        let wanted = start.entry.as_ref().map_or_default(variables);
        let mut settings = settings_of(pid);
        for (key, value) in settings.iter_mut().flatten() {
            *value = secret_values::redacted(key, value, &wanted);
        }

        let process =
            RunningEtcd { pid, settings, is_supervised: true, has_deleted_database: false };
        verify_start::compare(start, HostFacts { process: Some(process), ..HostFacts::default() })?;
        self.store_originals(start, &local.file.without_restored(&start.managed))
    }

    /// Whether the member's process has the settings of this restart. If so, saves their originals, because nothing
    /// else shows them while the member is down.
    pub(in crate::live) fn adopt_process(&self, restart: &Job) -> bool {
        let is_readable = running_settings(self.data_directory(restart).as_ref()).is_some();
        if !is_readable || self.check_started(restart).is_err() {
            return false;
        }
        let [_, originals] = self.settings(restart).originals_around(restart);
        self.store_originals(restart, &originals).is_ok()
    }
}

/// The settings of the process that has this data open, with their secrets.
pub(super) fn running_settings(data: &Path) -> Option<SettingValues> {
    if !storage::is_in_use(data) {
        return None;
    }
    let started = process_in(&data.with_file_name("etcd.pid")).map(|(pid, _)| pid);
    settings_of(holder(&data.join("member/snap/db"), started)?)
}

/// Finds the process that has a database open. Tries `started` first, which may be only a wrapper.
fn holder(database: &Path, started: Option<u32>) -> Option<u32> {
    let database = database.canonicalize().ok()?;
    let all = fs::read_dir("/proc").ok()?.flatten();
    let all = all.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    started.into_iter().chain(all).find(|pid| {
        let mut open = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
        open.any(|file| fs::read_link(file.path()).is_ok_and(|name| name == database))
    })
}

/// Reads a process's settings from `/proc`. Returns `None` if they cannot be read, or are in a configuration file.
fn settings_of(pid: u32) -> Option<SettingValues> {
    let words = |name| {
        let bytes = fs::read(format!("/proc/{pid}/{name}")).ok()?;
        Some(
            String::from_utf8_lossy(&bytes)
                .split_terminator('\0')
                .map(str::to_owned)
                .collect::<Vec<_>>(),
        )
    };

    let environment = words("environ")?;
    let pairs = environment.iter().filter_map(|variable| variable.split_once('='));
    let environment = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    let values = etcd_config::of_process(&words("cmdline")?, &environment, |_| true);
    (!values.contains_key(&SettingName::CONFIG_FILE)).then_some(values)
}
