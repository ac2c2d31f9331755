//! Which edit of the topology file undoes a plan. Only the plan shows that, so a run stores the answer in its intent.

use crate::model::etcd_config::SettingName;
use crate::model::record::intent::{FileUndo, Intent, SettingsUndo};
use crate::plan::start_settings::keeps_originals;
use crate::plan::{Plan, Step};

/// The instruction for undoing new settings whose original values were not saved.
pub(super) const NAME_OLD_VALUES: &str =
    "put the previous settings into the file, with an empty value for each that was not set";

impl Plan {
    /// Returns what it takes to undo this plan in the file. `is_file_unchanged` says whether this same file was
    /// applied to the end before, so that the plan only corrects drift.
    pub(crate) fn file_undo(&self, is_file_unchanged: bool) -> FileUndo {
        let settings = match self.settings_undo() {
            SettingsUndo::Revert if is_file_unchanged => SettingsUndo::NameDriftedValues,
            settings => settings,
        };
        FileUndo {
            settings,
            changes_members: self.changes_entries(),
            writes_image: self.writes_image(),
        }
    }

    /// Returns the edit of the file that undoes the settings of a start during an outage, or `None` if the file has no
    /// settings for it.
    pub(crate) fn way_back_from_start(&self, start: &Step) -> Option<&'static str> {
        if self.managed_settings(start).named.is_empty() {
            return None;
        }
        let is_restored = self.settings_base().is_some() && keeps_originals(&self.topology);
        Some(if is_restored { "revert the file" } else { NAME_OLD_VALUES })
    }

    fn settings_undo(&self) -> SettingsUndo {
        let changes: Vec<_> =
            self.starts_of_old_members().flat_map(|it| self.changed_settings(it)).collect();
        if !changes.is_empty() {
            let is_restored =
                keeps_originals(&self.topology) || changes.iter().all(|it| it.from.is_some());
            return if is_restored { SettingsUndo::Revert } else { SettingsUndo::NameOldValues };
        }

        if self.starts_of_old_members().any(|step| self.may_write_named_settings(step)) {
            SettingsUndo::NameOldValues
        } else {
            SettingsUndo::Nothing
        }
    }

    fn starts_of_old_members(&self) -> impl Iterator<Item = &Step> {
        self.steps.iter().filter(|step| step.op().applies_settings() && !self.arrives(step))
    }

    /// Whether the plan adds, promotes or removes a member, moves its data, or changes its name or URLs.
    fn changes_entries(&self) -> bool {
        self.has_step(|op| op.changes_members() || op.moves_data())
            || self.changes.iter().any(|change| {
                self.live(change).zip(self.wanted(change)).is_some_and(|(live, entry)| {
                    live.name.as_ref() != Some(&entry.name) || live.client_urls != entry.client_urls
                })
            })
    }

    fn writes_image(&self) -> bool {
        let mut written = self.settings().into_iter().flatten().flat_map(|it| &it.changes);
        written.any(|change| change.key == SettingName::IMAGE)
    }
}

impl Intent {
    /// Returns what it takes to undo this change in the file. Earlier releases do not store that, so it is estimated
    /// for their intents.
    pub(super) fn file_undo(&self) -> FileUndo {
        self.undo.unwrap_or_else(|| {
            let settings = if !self.with_new_settings.is_empty() {
                SettingsUndo::Revert
            } else if self.writes_unrecorded_settings && !self.restarts().is_empty() {
                SettingsUndo::NameOldValues
            } else {
                SettingsUndo::Nothing
            };
            let changes_members =
                !self.new_names.is_empty() || self.steps.iter().any(|it| it.op().changes_members());
            FileUndo { settings, changes_members, writes_image: false }
        })
    }
}
