//! Reads the original values of settings that a host has saved for reverts, and computes how a start changes them.

use crate::live::drivers::script::OriginalsWrite;
use crate::live::drivers::ssh::probe::installation::Installation;
use crate::live::drivers::ssh::probe::inventory::HostInventory;
use crate::live::drivers::ssh::probe::{ProbeTarget, ProbedHost};
use crate::model::etcd_config::{SettingValues, StoredSettings};
use crate::model::evidence::hosts::{HostFacts, SettingChange, variables_on};
use crate::model::evidence::originals::{
    ORIGINALS_FOLDER, OriginalsFile, SettingsWrite, StartOriginals,
};
use crate::plan::job::Job;

impl HostInventory<'_> {
    pub(super) fn originals_of(&self, facts: &HostFacts) -> OriginalsFile {
        let bytes = file_name(facts).and_then(|name| self.originals.bytes(&name));
        bytes.and_then(|bytes| OriginalsFile::parse(&bytes)).unwrap_or_default()
    }

    /// Returns the path of the file of originals, if it is damaged.
    pub(super) fn damaged_originals(&self, facts: &HostFacts) -> Option<String> {
        let name = file_name(facts)?;
        let is_damaged = OriginalsFile::parse(&self.originals.bytes(&name)?).is_none();
        is_damaged.then(|| format!("{ORIGINALS_FOLDER}/{name}"))
    }

    /// Returns the variables that a target should get, including secrets. One that its entry no longer sets gets its
    /// saved original value.
    pub(super) fn wanted(
        &self,
        target: &ProbeTarget,
        own: Option<&Installation>,
        facts: &HostFacts,
    ) -> SettingValues {
        let file = self.originals_of(facts);
        let mut wanted = file.values();
        wanted.extend(target.entry.iter().flat_map(|entry| variables_on(entry, facts)));
        file.reveal(&mut wanted, &stored_values(own));
        wanted
    }
}

impl ProbedHost<'_> {
    /// Returns the originals file to store before and after a start writes these changes, or `None` if it is unchanged.
    pub(in crate::live::drivers::ssh) fn originals_for_start(
        &self,
        start: &Job,
        originals: &StartOriginals,
        changes: &[SettingChange],
    ) -> Option<OriginalsWrite> {
        let current = stored_values(self.found.installation.as_ref());
        let mut next = current.clone();
        let given = start.entry.as_ref().map_or_default(|entry| variables_on(entry, &self.facts));
        next.extend(given.clone());
        for change in changes.iter().filter(|change| !given.contains_key(&change.key)) {
            next.insert(change.key.clone(), change.to.clone().unwrap_or_default());
        }

        let stored = self.inventory.originals_of(&self.facts);
        let [before, after] = stored.around(SettingsWrite {
            managed: &start.managed,
            originals,
            current: &current,
            next: &next,
            is_new_member: start.joins_as_new(),
            has_stored_settings: true,
        });

        let name = file_name(&self.facts)?;
        let is_changed =
            before != stored || after != stored || self.facts.damaged_originals.is_some();
        is_changed.then_some(OriginalsWrite { name, before, after })
    }

    /// Returns the write that drops the original values that a start has restored, or `None` if it restored none.
    pub(in crate::live::drivers::ssh) fn originals_after_revert(
        &self,
        start: &Job,
    ) -> Option<OriginalsWrite> {
        self.edit_originals(|file| file.without_restored(&start.managed))
    }

    /// Returns the write that drops the obsolete original values, or `None` if there are none.
    pub(in crate::live::drivers::ssh) fn originals_after_cleanup(
        &self,
        job: &Job,
    ) -> Option<OriginalsWrite> {
        let host = self.facts.host_settings()?;
        self.edit_originals(|file| file.without_obsolete(&job.managed, &host))
    }

    fn edit_originals(
        &self,
        edit: impl FnOnce(OriginalsFile) -> OriginalsFile,
    ) -> Option<OriginalsWrite> {
        let before = self.inventory.originals_of(&self.facts);
        let after = edit(before.clone());
        let name = file_name(&self.facts)?;
        (before != after).then_some(OriginalsWrite { name, before, after })
    }
}

/// Returns an installation's stored settings, including secrets. Empty for a template that is not on the host yet.
pub(super) fn stored_values(own: Option<&Installation>) -> SettingValues {
    let stored = own.filter(|own| !own.is_absent()).and_then(Installation::settings);
    stored.map_or_default(StoredSettings::values)
}

/// Returns the name of the originals file. It is named after the unit, manifest or container, because settings belong
/// to that, whichever member it runs.
fn file_name(facts: &HostFacts) -> Option<String> {
    let is_special = |letter: char| !letter.is_ascii_alphanumeric() && !".-@".contains(letter);
    let name = facts.supervisor.name()?.trim_start_matches('/').replace(is_special, "_");
    Some(format!("{name}.json"))
}
