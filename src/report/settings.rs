//! The settings that a plan writes: file by file if it has seen the hosts, and otherwise by name.

use std::collections::BTreeSet;

use crate::base::finding::code::OTHER_QUOTA;
use crate::base::text::Text;
use crate::evidence::hosts::{MemberChanges, SettingChange};
use crate::plan::Step;
use crate::plan::document::Document;
use crate::plan::purpose::Purpose;
use crate::report::note::{Effect, Note};
use crate::report::{Column, Depth, Row, Section, Sign, code, recorded_settings};
use crate::topology::{DriverKind, SettingsPolicy};

pub(super) const TITLE: &str = "Settings";

pub(super) fn section(plan: &Document) -> Option<Section> {
    let mut rows = Vec::new();
    for MemberChanges { member, host, data_dir, changes } in plan.settings().unwrap_or_default() {
        for (file, changes) in SettingChange::by_file(changes) {
            rows.push(Row::new(
                Sign::Same,
                [format!("{} on {}: {}", code(member), code(host), code(file))],
            ));
            for change in changes {
                rows.extend(change.old_line().map(|line| Row::new(Sign::Remove, [code(line)])));
                rows.extend(change.new_line().map(|line| Row::new(Sign::Add, [code(line)])));
            }
        }
        let volume =
            data_dir.iter().map(|path| format!("with its data in {} on the host", code(path)));
        rows.extend(volume.map(|words| Row::new(Sign::Same, [words])));
    }
    if rows.is_empty() {
        rows = recorded_settings::rows(plan);
    }
    let columns = vec![Column::Text("")];
    (!rows.is_empty()).then_some(Section { title: TITLE, depth: Depth::Normal, columns, rows })
}

/// For a plan without a diff: a note for each group of starts that may change the same settings.
pub(super) fn notes(plan: &Document) -> Vec<Note<'_>> {
    let mut groups: Vec<(String, Vec<&Step>)> = Vec::new();
    for step in &plan.steps {
        let Some(change) = possible_change(plan, step) else { continue };
        match groups.iter_mut().find(|(known, _)| *known == change) {
            Some((_, steps)) => steps.push(step),
            None => groups.push((change, vec![step])),
        }
    }
    groups
        .into_iter()
        .map(|(change, steps)| Note::OfSteps(steps, Effect::ChangesSettings(change)))
        .collect()
}

/// How to get a diff instead of those notes.
pub(super) fn tip(plan: &Document) -> Option<Note<'_>> {
    let can_show_diff = plan.topology.driver.capabilities().probes_hosts && !plan.is_recovery();
    (can_show_diff && !notes(plan).is_empty()).then_some(Note::DiffIsAvailable)
}

/// What a start may do to its member's settings, besides the name and URLs that the table of members shows. It names
/// no value, because nothing can tell for sure which values are secret.
pub(super) fn possible_change(plan: &Document, step: &Step) -> Option<String> {
    let topology = &plan.topology;
    if !step.op().applies_settings() {
        return None;
    }
    let entry = plan.entry_for(step)?;
    let is_applied = match topology.driver.kind {
        DriverKind::Ssh if plan.settings().is_some() => false,
        DriverKind::Ssh | DriverKind::Manual => topology.host.settings == SettingsPolicy::Write,
        DriverKind::Exec | DriverKind::Process => true,
    };
    if !is_applied {
        return None;
    }
    let (mut set, mut removed) = (BTreeSet::new(), BTreeSet::new());
    for (name, value) in &entry.host.env {
        if value.is_empty() { &mut removed } else { &mut set }.insert(code(name));
    }
    set.extend(entry.own_listeners().map(|(name, _)| code(name)));
    let mut parts = Vec::new();
    let joined = |names: BTreeSet<String>| Vec::from_iter(names).join(", ");
    if !set.is_empty() {
        parts.push(format!("sets {} as in the file", joined(set)));
    }
    if !removed.is_empty() {
        parts.push(format!("removes {}", joined(removed)));
    }
    let has_run = plan.purpose() != Purpose::Bootstrap && step.member_id.is_some();
    let has_peers = plan.purpose() != Purpose::Bootstrap;
    match topology.driver.kind {
        DriverKind::Process if has_run => {
            parts.push("drops any setting that the file lacks".into());
        }
        DriverKind::Ssh if has_peers && !has_run => {
            parts.push("copies from a peer the settings that the host lacks".into());
        }
        _ => {}
    }
    (!parts.is_empty()).then(|| parts.join(", and "))
}

/// A step's title with its settings, for a graph, which has no other place for them.
pub(super) fn titled(plan: &Document, step: &Step, title: &Text) -> Text {
    let all = plan.settings().unwrap_or_default().iter();
    let own = all.filter(|settings| settings.member == step.action.member && step.op().starts());
    let files = own.flat_map(|own| SettingChange::by_file(&own.changes)).map(|(file, changes)| {
        let lines: Vec<_> = changes.into_iter().flat_map(SettingChange::diff).map(code).collect();
        format!("; {}: {}", code(file), lines.join(" "))
    });
    let possible = possible_change(plan, step).map(|change| format!("; {change}"));
    (title.as_str().to_owned() + &files.chain(possible).collect::<String>()).into()
}

/// Notes what was not compared, so that "No changes" is not taken to cover it.
pub(super) fn not_compared(plan: &Document) -> Option<Note<'_>> {
    let topology = &plan.topology;
    let has_settings = topology.members.iter().any(|entry| !entry.host.env.is_empty());
    let has_quota = plan.findings.iter().any(|finding| finding.code == OTHER_QUOTA);
    let settings = if has_quota { "Other settings" } else { "Settings" };
    match topology.driver.capabilities().probes_hosts {
        _ if !plan.applyable || !plan.steps.is_empty() || plan.settings().is_some() => None,
        _ if plan.leaves_file_out() => None,
        _ if plan.settings_base().is_some() => has_settings.then(|| {
            Note::OfPlan(
                "The settings are those that were last applied. The hosts were not checked.".into(),
            )
        }),
        true => Some(Note::NotCompared { settings }),
        false => has_settings.then(|| {
            Note::OfPlan(format!("{settings} were not compared: `policy.syncSettings` does that."))
        }),
    }
}
