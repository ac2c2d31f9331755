//! Shows how the settings recorded in the cluster differ from the file.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::text::{Text, listed};
use crate::model::evidence::given_settings::ChangedSetting;
use crate::model::evidence::originals::WhyLeftAlone;
use crate::model::evidence::settings_record::SettingsBase;
use crate::plan::start_settings::keeps_originals;
use crate::plan::{Plan, Step};
use crate::report::{Row, Sign, code};

/// Returns the diff of the recorded settings. Members with the same changes share one block of rows.
pub(super) fn rows(plan: &Plan) -> Vec<Row> {
    let mut steps: Vec<&Step> = plan.steps.iter().collect();
    steps.sort_by_key(|step| &step.action.member);
    let mut groups: Vec<(Vec<ChangedSetting>, Vec<&Step>)> = Vec::new();
    for step in steps {
        let changes = plan.shown_settings(step);
        match groups.iter_mut().find(|(known, _)| *known == changes) {
            Some((_, steps)) => steps.push(step),
            None if changes.is_empty() => {}
            None => groups.push((changes, vec![step])),
        }
    }

    let mut rows = Vec::new();
    for (changes, steps) in groups {
        let members: Vec<_> = steps.iter().map(|step| code(&step.action.member)).collect();
        let is_unrecorded = steps.iter().any(|step| lacks_record(plan, step));
        // A recovery cannot read the record, and a survivor usually has these values already.
        let is_uncompared = plan.is_recovery()
            && steps.iter().any(|step| !plan.starts_without_data(step))
            && changes.iter().all(|change| change.from.is_none());
        let (why, sign) = match (is_uncompared, is_unrecorded) {
            (true, _) => (" (as in the file; not compared with the old values)", Sign::Same),
            (false, true) => (" (the old values are not on record)", Sign::Add),
            (false, false) => ("", Sign::Add),
        };
        rows.push(Row::new(Sign::Same, [format!("{}{why}:", members.join(", "))]));

        for ChangedSetting { key, from, to } in changes {
            match from.filter(|from| !from.is_empty()) {
                Some(from) => rows.push(Row::new(Sign::Remove, [code(format!("{key}={from}"))])),
                None if to.is_empty() => rows.push(Row::new(Sign::Remove, [code(&key)])),
                None => {}
            }
            if !to.is_empty() {
                rows.push(Row::new(sign, [code(format!("{key}={to}"))]));
            }
        }
    }
    rows
}

fn lacks_record(plan: &Plan, step: &Step) -> bool {
    let live = step.member_id.and_then(|id| plan.member(id));
    let started = live.filter(|live| live.name.is_some()).zip(plan.settings_base());
    started.is_some_and(|(live, base)| !base.given.0.contains_key(&live.id))
}

/// Returns the notes that say which settings are recorded, reverted or left alone.
pub(super) fn notes(plan: &Plan) -> Vec<Text> {
    if !plan.applyable {
        return Vec::new();
    }
    let Some(base) = plan.settings_base() else { return Vec::new() };

    let mut notes = Vec::new();
    if let Some(members) = list(base.found.iter().filter_map(|id| plan.base.member(*id)).map(code))
    {
        notes.push(format!(
            "The hosts of {members} have the file's settings, and `apply` records that in the \
             cluster."
        ));
    }
    notes.extend(skippable_restarts(plan));
    notes.extend(reverts(plan));
    notes.extend(left_alone(plan, base));
    notes.into_iter().map(Text::from).collect()
}

/// Says which members the plan may restart, and what decides that.
fn skippable_restarts(plan: &Plan) -> Option<String> {
    let members: BTreeSet<_> = plan.skippable_steps().map(|it| code(&it.action.member)).collect();
    if members.is_empty() {
        return None;
    }

    let may_skip_canary = !plan.min_healthy_time().is_zero()
        && plan.canaries().iter().any(|start| plan.may_skip(start));
    let canary =
        if may_skip_canary { " The canary is the first member that really restarts." } else { "" };
    Some(format!(
        "This plan may restart {}, because the old values are not on record. `apply` skips the restart of a member \
         that already runs with the file's settings.{canary}",
        listed(members)
    ))
}

/// Returns notes that say whether settings removed from the file revert to the host's original, or to etcd's default.
fn reverts(plan: &Plan) -> Vec<String> {
    if !keeps_originals(&plan.topology) {
        return Vec::new();
    }

    let (mut restored, mut removed) = (Vec::new(), Vec::new());
    for step in &plan.steps {
        restored.extend(plan.restored_settings(step).into_keys().map(code));

        let dropped = plan.managed_settings(step).dropped;
        let removals = plan.changed_settings(step).into_iter().filter(|it| it.to.is_empty());
        removed.extend(removals.filter(|it| dropped.contains(&it.key)).map(|it| code(it.key)));
    }

    let restored = list(restored.into_iter())
        .map(|names| format!("No longer in the file, so the host's original comes back: {names}."));
    let removed = list(removed.into_iter())
        .map(|names| format!("No longer in the file, so etcd's default will apply: {names}."));
    restored.into_iter().chain(removed).collect()
}

/// Returns a note for the settings that stay on the same hosts, for the same reason, although the file has dropped
/// them.
fn left_alone(plan: &Plan, base: &SettingsBase) -> Vec<String> {
    let mut members = BTreeMap::<_, Vec<_>>::new();
    for (id, settings) in &base.left_alone {
        for setting in settings {
            members.entry(setting).or_default().extend(plan.base.member(*id).map(code));
        }
    }

    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for ((key, why), members) in members {
        groups.entry((why, members, key.is_listener())).or_default().push(code(key));
    }

    // A local process gets only the file's settings at each start.
    let runs_locally = plan.topology.driver.capabilities().runs_locally;
    let until = if runs_locally { " until the next start" } else { "" };
    let notes = groups.into_iter().filter_map(|((why, members, are_listeners), keys)| {
        let (stay, it) = if keys.len() == 1 { ("stays", "it") } else { ("stay", "them") };
        let reason = match why {
            WhyLeftAlone::Original => {
                format!("the host had the same value before the file named {it}")
            }
            WhyLeftAlone::Overwritten => format!("someone else has changed {it} on the host"),
            // That has a warning.
            WhyLeftAlone::Lost => return None,
        };
        let removal = if are_listeners {
            String::new()
        } else {
            format!(" To remove {it}, set {it} to `\"\"`.")
        };
        let (keys, members) = (list(keys.into_iter())?, list(members.into_iter())?);
        Some(format!("{keys} {stay} on {members}{until}: {reason}.{removal}"))
    });
    notes.collect()
}

fn list(names: impl Iterator<Item = String>) -> Option<String> {
    let names = Vec::from_iter(names.collect::<BTreeSet<_>>());
    (!names.is_empty()).then(|| names.join(", "))
}
