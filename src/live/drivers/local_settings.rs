//! The settings of a member that is started directly, without a settings file.

use crate::model::etcd_config::{SettingName, SettingValues};
use crate::model::evidence::hosts::variables;
use crate::model::evidence::originals::{HostSettings, OriginalsFile, SettingsWrite};
use crate::model::evidence::secret_values;
use crate::plan::job::Job;

/// A member's current settings and their saved original values, including secrets.
#[expect(missing_debug_implementations, reason = "the values may be secret")]
pub struct LocalSettings {
    pub(super) current: SettingValues,
    pub(super) file: OriginalsFile,
    pub(super) is_file_damaged: bool,
}

impl LocalSettings {
    /// Creates the settings from a member's environment variables and its saved original values.
    pub fn new<'a>(
        variables: impl Iterator<Item = (&'a str, String)>,
        file: OriginalsFile,
    ) -> Self {
        let current =
            variables.map(|(name, value)| (SettingName::from_variable(name), value)).collect();
        Self { current, file, is_file_damaged: false }
    }

    /// Returns the settings with secrets redacted, so that a plan may contain them.
    pub fn redacted(&self) -> HostSettings {
        self.redacted_against(&SettingValues::new())
    }

    /// Returns the settings with secrets redacted. Each redacted value shows whether it equals the job's value.
    pub(super) fn without_secrets(&self, job: &Job) -> HostSettings {
        self.redacted_against(&job.entry.as_ref().map_or_default(variables))
    }

    /// Returns the originals file to store before a start takes effect, and the one to store afterwards.
    pub fn originals_around(&self, start: &Job) -> [OriginalsFile; 2] {
        let settings = start.settings().into_iter();
        let next =
            settings.map(|(name, value)| (SettingName::from_variable(&name), value)).collect();
        self.file.around(SettingsWrite {
            managed: &start.managed,
            originals: &self.without_secrets(start).originals_for(&start.managed),
            current: &self.current,
            next: &next,
            is_new_member: start.joins_as_new(),
            has_stored_settings: false,
        })
    }

    /// Returns the job with the real values of the secret settings that it reverts.
    pub(super) fn reveal(&self, start: &Job) -> Job {
        let mut start = start.clone();
        if let Some(entry) = &mut start.entry {
            let mut restored = variables(entry);
            restored.retain(|key, _| start.managed.dropped.contains(key));
            self.file.reveal(&mut restored, &self.current);
            entry
                .host
                .env
                .extend(restored.into_iter().map(|(key, value)| (key.to_string(), value)));
        }
        start
    }

    fn redacted_against(&self, wanted: &SettingValues) -> HostSettings {
        let mut current = self.current.clone();
        for (key, value) in &mut current {
            *value = secret_values::redacted(key, value, wanted);
        }
        HostSettings {
            current,
            originals: self.file.pending(&self.current, None),
            has_damaged_originals: self.is_file_damaged,
        }
    }
}
