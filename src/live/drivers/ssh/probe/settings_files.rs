//! Computes the settings files that a start writes, from the approved changes and the current files.

use crate::live::drivers::script::FileWrite;
use crate::live::drivers::ssh::probe::installation::Installation;
use crate::live::drivers::ssh::probe::inventory::HostInventory;
use crate::live::drivers::ssh::probe::target::ProbeTarget;
use crate::live::drivers::ssh::probe::{ProbedHost, text};
use crate::model::etcd_config::{
    FileEdit, HostConfigError, SettingName, SettingWrite, StoredSettings,
};
use crate::model::evidence::hosts::{HostFacts, ManifestState, SettingChange};
use crate::model::evidence::secret_values;

impl ProbedHost<'_> {
    /// Returns the settings files with these changes applied, in the order in which they are written.
    pub(in crate::live::drivers::ssh) fn files_with(
        &self,
        changes: &[SettingChange],
    ) -> Result<Vec<FileWrite>, HostConfigError> {
        let Some(own) = &self.found.installation else { return Ok(Vec::new()) };
        self.inventory.files_with(own, &self.target, &self.facts, changes)
    }
}

impl HostInventory<'_> {
    pub(super) fn files_with(
        &self,
        own: &Installation,
        target: &ProbeTarget,
        facts: &HostFacts,
        changes: &[SettingChange],
    ) -> Result<Vec<FileWrite>, HostConfigError> {
        let secrets = self.wanted(target, Some(own), facts);
        let writes = changes.iter().map(|SettingChange { key, to, place, .. }| {
            let value = match to {
                Some(to) if to == secret_values::WITHHELD => Some(secrets.get(key).unwrap_or(to)),
                _ => to.as_ref(),
            };
            SettingWrite { key: key.clone(), value: value.cloned(), place: place.clone() }
        });
        let mut writes: Vec<_> = writes.collect();
        if own.is_absent()
            && let Some(template) = own.settings()
        {
            writes = in_template(writes, template);
        }

        let mut edits = if writes.is_empty() {
            Vec::new()
        } else {
            own.edit(&self.manager, &self.files, &writes)?
        };
        if let Installation::Container(own) = own {
            let assumed = own.compose().into_iter().flat_map(|compose| &compose.project.files);
            for path in assumed.filter(|path| self.files.is_assumed(path)) {
                let text = self.files.get(path).and_then(|file| file.text.clone());
                let is_edited = edits.iter().any(|edit| edit.path == *path);
                if !is_edited && let Some(text) = text {
                    edits.push(FileEdit { path: path.clone(), text });
                }
            }
        }

        // A stopped pod's manifest gets a different path below.
        let private = facts.private_files(changes);
        let mut readers: Vec<_> = edits.iter().map(|it| private.get(&*it.path).copied()).collect();

        let mut before: Vec<_> = edits
            .iter()
            .map(|file| self.files.fetched(&file.path).and_then(|file| file.text.clone()))
            .collect();
        if let Installation::Pod { manifest, text, state, .. } = own {
            if *state == ManifestState::Absent
                && edits.last().is_none_or(|last| last.path != *manifest)
            {
                edits.push(FileEdit { path: manifest.clone(), text: text.clone() });
                before.push(None);
                readers.push(None);
            }
            if let Some((edit, old)) =
                edits.iter_mut().zip(&mut before).find(|(edit, _)| edit.path == *manifest)
            {
                *old = (*state != ManifestState::Absent).then(|| text.clone());
                if *state != ManifestState::Active {
                    edit.path = ManifestState::parked(manifest);
                }
            }
        }

        let has_secret = changes.iter().any(SettingChange::writes_secret);
        let is_private = has_secret || own.is_absent() || matches!(own, Installation::Pod { .. });
        let configuration =
            facts.stored.as_ref().filter(|stored| stored.get(&SettingName::CONFIG_FILE).is_some());
        let files = edits.into_iter().zip(before).zip(readers);
        let files = files.map(|((FileEdit { path, text }, before), reader)| {
            // systemd reads its files as root, but etcd reads its configuration file as the unit's user.
            let is_read_by_etcd = configuration
                .is_some_and(|stored| stored.for_flags.iter().any(|place| place.file == path));
            FileWrite {
                before: before.map(|before| text::encode(&before)),
                after: text::encode(&text),
                mode: if is_private { "600" } else { "644" },
                owner: if is_private && is_read_by_etcd { facts.supervisor.user() } else { "root" }
                    .to_owned(),
                private_to: reader.map(str::to_owned),
                path,
            }
        });
        Ok(files.collect())
    }
}

/// Returns the writes that turn the etcd settings in a template into exactly the approved ones.
fn in_template(writes: Vec<SettingWrite>, template: &StoredSettings) -> Vec<SettingWrite> {
    let is_extra = |key: &&SettingName| {
        key.as_str().starts_with("ETCD_")
            && **key != SettingName::CONFIG_FILE
            && writes.iter().all(|write| write.key != **key)
    };
    let removed: Vec<_> =
        template.settings.keys().filter(is_extra).map(|key| (key.clone(), None)).collect();

    let all = writes.into_iter().map(|write| (write.key, write.value)).chain(removed);
    let differing = all.filter(|(key, value)| template.get(key) != value.as_deref());
    differing
        .map(|(key, value)| SettingWrite {
            place: template.place_of(&key, None).clone(),
            key,
            value,
        })
        .collect()
}
