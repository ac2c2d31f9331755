//! Reads what `install` and `tls` need to know about a host: its etcd, its unit, and who else owns or uses each file.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::Finding;
use crate::live::drivers::ssh::SshDriver;
use crate::live::drivers::ssh::probe::installation::Installation;
use crate::live::drivers::ssh::probe::inventory::HostInventory;
use crate::live::drivers::ssh::probe::session::{ProbeAnswer, ProbeSession, question};
use crate::live::drivers::ssh::probe::text;
use crate::model::etcd_config::StoredSettings;
use crate::model::evidence::hosts::HostFacts;
use crate::plan::provisioning::{InstallationAnswer, InstallationQuery};
use crate::plan::start_settings::{files, names_a_file};

/// Only a file with these sections needs the functions, so they are not among those that every probe sends.
const FUNCTIONS: &str = include_str!("../../shell/provide/installed.sh");

impl SshDriver {
    pub(in crate::live) async fn read_installation(
        &self,
        query: &InstallationQuery,
    ) -> Result<InstallationAnswer, Finding> {
        let session = ProbeSession::new(&self.client, &query.host);
        let mut used = BTreeMap::new();
        if !query.files.is_empty() {
            used = HostInventory::take(session.clone(), &[]).await?.files_of_others(query);
        }

        let unit = query.supervisor.as_deref().filter(|name| name.ends_with(".service"));
        let questions = [
            FUNCTIONS.to_owned(),
            question("installed", [unit, query.program.as_deref()].map(Option::unwrap_or_default)),
            question("owners", &query.files),
            question("real_paths", used.keys()),
        ];
        let [_, installed, own, others] = &session.ask(&questions).await?[..] else {
            return Err(session.cannot_look());
        };

        let of_record = |record: &ProbeAnswer, name| {
            Some((record.get("path")?.to_owned(), record.get(name)?.to_owned()))
        };
        let users: BTreeMap<_, _> = others
            .records("path")
            .iter()
            .filter_map(|it| of_record(it, "real"))
            .filter_map(|(path, real)| Some((real, used.get(&path)?)))
            .collect();
        let own = own.records("path");
        let other_users = own
            .iter()
            .filter_map(|it| of_record(it, "real"))
            .filter_map(|(path, real)| Some((path, (*users.get(&real)?).clone())));

        Ok(InstallationAnswer {
            architecture: architecture(installed.get("machine").unwrap_or_default()).to_owned(),
            version: installed.get("version").and_then(|version| version.parse().ok()),
            is_script: installed.get("script").is_some(),
            unit_text: text::decode(&installed.bytes("unit").unwrap_or_default()),
            groups: installed
                .get("groups")
                .unwrap_or_default()
                .split_whitespace()
                .map(str::to_owned)
                .collect(),
            packages: own.iter().filter_map(|record| of_record(record, "package")).collect(),
            other_users: other_users.collect(),
        })
    }
}

/// Returns the name that etcd's releases have for the output of `uname -m`.
fn architecture(machine: &str) -> &str {
    match machine {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

impl HostInventory<'_> {
    /// Returns those of a member's files that no other etcd on the host names.
    pub(super) fn unshared<'p>(
        &self,
        paths: impl Iterator<Item = &'p String>,
        facts: &HostFacts,
    ) -> BTreeSet<String> {
        let used = self.files_of_others(&InstallationQuery {
            supervisor: facts.supervisor.name().map(str::to_owned),
            pid: facts.process.as_ref().map(|process| process.pid),
            ..InstallationQuery::default()
        });
        paths.filter(|path| !used.contains_key(*path)).cloned().collect()
    }

    /// Returns the binaries and TLS files of every other etcd on the host, running or stopped, each with its user.
    fn files_of_others(&self, query: &InstallationQuery) -> BTreeMap<String, String> {
        let is_own =
            |it: &Installation| query.supervisor.as_ref().is_some_and(|name| it.is_called(name));
        let mut used = BTreeMap::new();

        for process in self.processes.iter().filter(|process| Some(process.pid) != query.pid) {
            if self.installations.iter().any(|it| is_own(it) && it.has(process)) {
                continue;
            }
            let values = process.settings();
            let named = values.iter().filter(|(key, _)| names_a_file(key));
            let paths = named.filter_map(|(_, path)| self.engines.host_path(process, path));
            let program = (!process.is_contained).then(|| format!("/proc/{}/exe", process.pid));
            used.extend(
                paths.chain(program).map(|path| (path, format!("the process {}", process.pid))),
            );
        }

        for other in self.installations.iter().filter(|it| it.is_for_etcd() && !is_own(it)) {
            let supervisor = other.supervisor();
            let values = other.settings().map_or_default(StoredSettings::values);
            let mut paths: Vec<_> = files(&values, &supervisor).map(|(_, path)| path).collect();
            paths.extend(supervisor.plain_unit().and_then(|unit| unit.program.clone()));
            if let Installation::Unit { service: Some(service), .. } = other {
                paths.extend_from_slice(&service.named_paths);
            }
            used.extend(paths.into_iter().map(|path| (path, other.starter().name())));
        }
        used
    }
}
