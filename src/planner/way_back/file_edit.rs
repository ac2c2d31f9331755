//! Which edit of the topology file undoes a plan. Only the plan shows that, so a run stores the answer in its intent.

use crate::model::etcd_config::SettingName;
use crate::model::record::intent::{FileUndo, SettingsUndo};
use crate::plan::start_settings::keeps_originals;
use crate::plan::{Plan, Step};

/// The instruction for undoing new settings whose original values were not saved.
pub(super) const NAME_OLD_VALUES: &str =
    "put the previous settings into the file, with an empty value for each that was not set";

/// Returns what it takes to undo this plan in the file. `is_file_unchanged` says whether this same file was
/// applied to the end before, so that the plan only corrects drift.
pub(crate) fn undo_in_file(plan: &Plan, is_file_unchanged: bool) -> FileUndo {
    let settings = match settings_undo(plan) {
        SettingsUndo::Revert if is_file_unchanged => SettingsUndo::NameDriftedValues,
        settings => settings,
    };
    FileUndo {
        settings,
        changes_members: changes_entries(plan),
        writes_image: writes_image(plan),
        writes_tls: plan.tls_writes().iter().any(|write| !plan.prepares(&write.member)),
    }
}

/// Returns the edit of the file that undoes the settings of a start during an outage, or `None` if the file has no
/// settings for it.
pub(crate) fn way_back_from_start(plan: &Plan, start: &Step) -> Option<&'static str> {
    if plan.managed_settings(start).named.is_empty() {
        return None;
    }
    let is_restored = plan.settings_base().is_some() && keeps_originals(&plan.topology);
    Some(if is_restored { "revert the file" } else { NAME_OLD_VALUES })
}

fn settings_undo(plan: &Plan) -> SettingsUndo {
    let changes: Vec<_> =
        starts_of_old_members(plan).flat_map(|it| plan.changed_settings(it)).collect();
    if !changes.is_empty() {
        let is_restored =
            keeps_originals(&plan.topology) || changes.iter().all(|it| it.from.is_some());
        return if is_restored { SettingsUndo::Revert } else { SettingsUndo::NameOldValues };
    }

    if starts_of_old_members(plan).any(|step| plan.may_write_named_settings(step)) {
        SettingsUndo::NameOldValues
    } else {
        SettingsUndo::Nothing
    }
}

fn starts_of_old_members(plan: &Plan) -> impl Iterator<Item = &Step> {
    plan.steps.iter().filter(|step| step.op().applies_settings() && !plan.arrives(step))
}

/// Whether the plan adds, promotes or removes a member, moves its data, or changes its name or URLs.
fn changes_entries(plan: &Plan) -> bool {
    plan.has_step(|op| op.changes_members() || op.moves_data())
        || plan.changes.iter().any(|change| {
            plan.live(change).zip(plan.wanted(change)).is_some_and(|(live, entry)| {
                live.name.as_ref() != Some(&entry.name) || live.client_urls != entry.client_urls
            })
        })
}

fn writes_image(plan: &Plan) -> bool {
    let mut written = plan.settings().into_iter().flatten().flat_map(|it| &it.changes);
    written.any(|change| change.key == SettingName::IMAGE)
}
