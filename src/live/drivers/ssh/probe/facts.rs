//! Turns the raw evidence about a member into facts, which hold no secret.

use std::collections::BTreeSet;

use crate::live::debug_log;
use crate::live::drivers::ssh::probe::file_times::may_be_newer_than;
use crate::live::drivers::ssh::probe::find_supervisor_and_data::FoundMember;
use crate::live::drivers::ssh::probe::installation::Installation;
use crate::live::drivers::ssh::probe::inventory::HostInventory;
use crate::live::drivers::ssh::probe::parse::{RawDirectory, RawProcess};
use crate::live::drivers::ssh::probe::{ProbeTarget, api_server, disks, kubelet, originals};
use crate::model::etcd_config;
use crate::model::etcd_config::{SettingName, SettingSyntax, SettingValues, StoredSettings};
use crate::model::evidence::hosts::{
    ApiServer, GeneratedFile, HostFacts, ManifestState, RunningEtcd, Supervisor,
    UnsupportedContainer,
};
use crate::model::evidence::secret_values;

const FORCE_NEW_CLUSTER: SettingName = SettingName::named("ETCD_FORCE_NEW_CLUSTER");

impl HostInventory<'_> {
    /// Builds the facts about a member's host that the inventory shows. Crashes, boot facts and readiness are added
    /// later: readiness depends on the settings that the member will get.
    pub(super) fn facts(&self, target: &ProbeTarget, found: &FoundMember) -> HostFacts {
        let mut facts = HostFacts {
            machine: self.machine.clone(),
            resolved: self.resolved.clone(),
            lacking: self.lacking.clone(),
            has_io_log: self.has_io_log,
            awaits_kubeadm: self.awaits_kubeadm,
            ..HostFacts::default()
        };

        let Some(data) = self.directories.get(&found.directories) else { return facts };
        facts.data = data.data.clone();
        facts.data.is_guess = found.is_guess;

        let (own, process) = (found.installation.as_ref(), self.process_on(data));
        if let Some(own) = own {
            self.add_installation(&mut facts, own, data, target);
        }

        let is_rootless = |other: &RawProcess| {
            other.is_contained
                && other.cgroups.contains("/user.slice/")
                && !self.installations.iter().any(|own| own.has(other))
        };
        if process
            .map_or_else(|| own.is_none() && self.processes.iter().any(is_rootless), is_rootless)
        {
            facts.unsupported = Some(UnsupportedContainer::Rootless);
        }

        let others = self
            .installations
            .iter()
            .filter(|other| other.is_in_use() && Some(other.name()) != own.map(Installation::name));
        for other in others {
            let is_same_data = self.leads_to(other, data) || self.has_mounted(other, data);
            let is_same_member = other.member_name().is_some()
                && other.member_name() == own.and_then(Installation::member_name);
            match (&mut facts.supervisor, other) {
                (Supervisor::Kubelet(kubelet), Installation::Pod { is_managed: false, .. })
                    if is_same_data || is_same_member =>
                {
                    kubelet.copies.push(other.name().to_owned());
                }
                _ if is_same_data => facts.other_starters.push(other.starter()),
                _ => {}
            }
        }

        let wanted = self.wanted(target, own, &facts);
        facts.process = process.map(|process| RunningEtcd {
            pid: process.pid,
            settings: self.running(process, facts.stored.as_ref(), &wanted),
            has_deleted_database: process.has_deleted_database,
            is_supervised: own.is_some_and(|own| own.supervises(process)),
        });

        facts.api_server = self.api_server(target, &facts);
        facts.tls_records.clone_from(&self.tls_records);

        if facts.stored.is_some() {
            let file = self.originals_of(&facts);
            facts.damaged_originals = self.damaged_originals(&facts);
            facts.originals = file.pending(&originals::stored_values(own), facts.running());
        }

        facts.generated_files =
            facts.stored.iter().flat_map(|it| self.generated_files(it)).collect();
        redact(&mut facts, &wanted);
        facts
    }

    /// Finds the API server on this host that uses a target's member.
    pub(super) fn api_server(&self, target: &ProbeTarget, facts: &HostFacts) -> Option<ApiServer> {
        let mut client_urls: Vec<_> = target.entry.iter().flat_map(|it| &it.client_urls).collect();
        client_urls.extend(target.member.iter().flat_map(|member| &member.client_urls));
        api_server::find(&kubelet::manifests(&self.kubelets, &self.files), facts, &client_urls)
    }

    /// Finds the files that a setting could be written to, and that a configuration tool manages.
    fn generated_files(&self, stored: &StoredSettings) -> Vec<GeneratedFile> {
        let paths: BTreeSet<_> = disks::writable_files(stored).collect();
        let detect =
            |path: &String| GeneratedFile::detect(path, self.files.fetched(path)?.text.as_ref()?);
        paths.into_iter().filter_map(detect).collect()
    }

    /// Adds the facts about the member's unit, pod or container: its stored settings, and whether it owns the data.
    fn add_installation(
        &self,
        facts: &mut HostFacts,
        own: &Installation,
        data: &RawDirectory,
        target: &ProbeTarget,
    ) {
        let is_named = target.supervisor.is_some();
        let is_its_data = self.leads_to(own, data);
        // Use the same spelling of the path as the settings.
        if is_its_data
            && own.is_understood()
            && let Some(stored) = own.directories().pop()
        {
            facts.data.path = stored.data;
        }

        let runs_another = self.runs_another(own, data);
        let has_other_data = own.is_understood()
            && !is_its_data
            && own
                .directories()
                .iter()
                .filter_map(|paths| self.directories.get(paths))
                .any(|directory| directory.data.owner.is_some());
        facts.supervisor_runs_other_data = runs_another || (has_other_data && own.is_in_use());
        facts.has_other_data = has_other_data;

        facts.supervisor = own.supervisor();
        let process = self.process_on(data).filter(|process| own.has(process));
        let owns_data = process.is_some()
            || is_its_data
            || self.has_mounted(own, data)
            || self.hides(own, data)
            || (is_named && !own.is_understood() && !runs_another)
            || (facts.data.is_guess && self.advertises(own, target));
        match &mut facts.supervisor {
            Supervisor::Unit(unit) => {
                unit.owns_data = owns_data;
                unit.needs_reload = process.is_some_and(|process| self.needs_reload(own, process));
            }
            Supervisor::Engine(standalone) => standalone.owns_data = owns_data && !own.is_absent(),
            Supervisor::Kubelet(kubelet) => {
                kubelet.runs = !self.kubelets.is_empty();
                kubelet.owns_data = is_its_data && kubelet.state != ManifestState::Absent;
            }
            Supervisor::Unknown => {}
        }

        match own.stored() {
            Some(Ok(stored)) => facts.stored = Some(stored.clone()),
            Some(Err(why)) => facts.not_understood = Some(why.clone()),
            None => {}
        }

        match (own, &mut facts.stored) {
            (Installation::Pod { state: ManifestState::Absent, .. }, Some(stored)) => {
                stored.settings.retain(|key, _| *key == SettingName::CONFIG_FILE);
                stored.for_variables.syntax = SettingSyntax::Manifest;
            }
            (Installation::Container(own), Some(stored)) if own.is_absent => {
                stored
                    .settings
                    .retain(|key, _| [SettingName::CONFIG_FILE, SettingName::IMAGE].contains(key));
                // The image is written like any other setting, but has a place of its own.
                stored.settings.entry(SettingName::IMAGE).and_modify(|image| image.value.clear());
            }
            (Installation::Container(own), _) => {
                facts.faults.clone_from(&own.faults);
                (facts.unsupported, facts.unread_file) =
                    (own.unsupported(), own.unread_file(&self.files));
            }
            (Installation::Unit { service: Some(service), .. }, _) => {
                facts.faults = service.etcd.iter().flat_map(|etcd| etcd.faults.clone()).collect();
            }
            _ => {}
        }

        let forced =
            facts.stored.as_ref().and_then(|stored| stored.settings.get(&FORCE_NEW_CLUSTER));
        let is_forced = |value: &str| {
            !value.is_empty() && !FORCE_NEW_CLUSTER.is_same(Some(value), Some("false"))
        };
        facts.forced_in =
            forced.filter(|setting| is_forced(&setting.value)).map(|setting| setting.file.clone());
    }

    /// Returns the settings of a running process, or `None` if they are unknown. etcd reads its configuration file only
    /// at startup, so the file counts only if it has not changed since.
    fn running(
        &self,
        process: &RawProcess,
        stored: Option<&StoredSettings>,
        wanted: &SettingValues,
    ) -> Option<SettingValues> {
        let is_wanted = |key: &SettingName| wanted.contains_key(key);
        let mut values =
            etcd_config::of_process(&process.arguments, &process.environment, is_wanted);
        // A variable may only carry flags or their values, such as `ETCD_OPTS`.
        let is_stored =
            |key: &SettingName| stored.is_some_and(|stored| stored.settings.contains_key(key));
        values.retain(|key, _| key.is_known() || is_wanted(key) || is_stored(key));

        let Some(configuration) = values.get(&SettingName::CONFIG_FILE) else {
            return Some(values);
        };
        let stored =
            stored.filter(|stored| stored.get(&SettingName::CONFIG_FILE) == Some(configuration))?;
        let file = self.files.get(&stored.for_flags.first()?.file)?;
        values.retain(|key, _| key.flag().is_none());
        values.extend(stored.values().into_iter().filter(|(key, _)| key.flag().is_some()));
        (!may_be_newer_than(file.times, process.began?)).then_some(values)
    }
}

/// Drops settings that concern neither etcd nor the topology file. Replaces each secret by a marker that says
/// whether it equals the value in the file.
fn redact(facts: &mut HostFacts, wanted: &SettingValues) {
    let matters = |key: &SettingName| {
        key.as_str().starts_with("ETCD_")
            || wanted.contains_key(key)
            || [SettingName::IMAGE, SettingName::STARTUP_FAILURES].contains(key)
    };

    for (key, value) in wanted {
        if secret_values::is_secret(key.as_str(), value) {
            debug_log::hide(value);
        }
    }

    let kubespray_file = facts.kubespray_file();
    if let Some(stored) = &mut facts.stored {
        for (key, setting) in &stored.settings {
            if secret_values::is_secret(key.as_str(), &setting.value) {
                debug_log::hide(&setting.value);
            }

            // The inventory snippet must be complete. kubespray writes etcdctl's variables itself.
            let is_in_inventory = kubespray_file.is_some_and(|file| file.path() == setting.file)
                && !key.as_str().starts_with("ETCDCTL_");
            if is_in_inventory && !matters(key) {
                let value = secret_values::redacted(key, &setting.value, wanted);
                facts.other_variables.insert(key.clone(), value);
            }
        }

        stored.settings.retain(|key, _| matters(key));
        for (key, setting) in &mut stored.settings {
            setting.value = secret_values::redacted(key, &setting.value, wanted);
        }
    }

    for (key, value) in facts.process.iter_mut().flat_map(|process| &mut process.settings).flatten()
    {
        *value = secret_values::redacted(key, value, wanted);
    }
}
