//! The settings that a plan writes: file by file if it has seen the hosts, and otherwise by name.

use std::collections::BTreeSet;

use crate::base::finding::code::OTHER_QUOTA;
use crate::base::text::Text;
use crate::evidence::given_settings::settings_of;
use crate::evidence::hosts::{MemberChanges, SettingChange};
use crate::plan::Step;
use crate::plan::document::Document;
use crate::plan::purpose::Purpose;
use crate::report::{Reader, Row, Section, Sign, code, recorded_settings};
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
    Section::diff(TITLE, rows)
}

/// Whether reading the hosts would show a diff in place of the names of settings.
pub(super) fn could_show_diff(plan: &Document) -> bool {
    plan.topology.driver.capabilities().probes_hosts
        && !plan.is_recovery()
        && plan.steps.iter().any(|step| at_step(plan, step).is_some())
}

/// What a start may do to its member's settings. Those in the section above are not named again.
pub(super) fn at_step(plan: &Document, step: &Step) -> Option<String> {
    let shown = plan.shown_settings(step).into_iter().map(|change| code(change.key));
    possible_change(plan, step, &shown.collect())
}

/// The same for a graph, which has no such section.
pub(super) fn in_full(plan: &Document, step: &Step) -> Option<String> {
    let all = plan.settings().unwrap_or_default().iter();
    let own = all.filter(|settings| settings.member == step.action.member && step.op().starts());
    let files = own.flat_map(|own| SettingChange::by_file(&own.changes)).map(|(file, changes)| {
        let lines: Vec<_> = changes.into_iter().flat_map(SettingChange::diff).map(code).collect();
        format!("{}: {}", code(file), lines.join(" "))
    });
    let parts: Vec<_> = files.chain(possible_change(plan, step, &BTreeSet::new())).collect();
    (!parts.is_empty()).then(|| parts.join("; "))
}

/// The table of members has the name and the URLs. This names no value, because nothing can tell for sure which values
/// are secret.
fn possible_change(plan: &Document, step: &Step, shown: &BTreeSet<String>) -> Option<String> {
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
    let (set, removed) = (&set - shown, &removed - shown);
    let mut parts =
        Vec::from_iter((!shown.is_empty()).then(|| "applies the settings above".into()));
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
            parts.push("copies missing settings from a peer".into());
        }
        _ => {}
    }
    (!parts.is_empty()).then(|| parts.join(", and "))
}

/// Notes what was not compared, so that "No changes" is not taken to cover it.
pub(super) fn not_compared(plan: &Document, reader: Reader) -> Option<Text> {
    if !plan.applyable || plan.settings().is_some() || plan.leaves_file_out() {
        return None;
    }
    let topology = &plan.topology;
    let has_settings = topology.members.iter().any(|entry| !settings_of(entry).is_empty());
    let can_refresh = topology.driver.capabilities().probes_hosts && reader == Reader::Operator;
    let unread = if can_refresh {
        "The hosts were not read: `--refresh` does that."
    } else {
        "The hosts were not read."
    };
    let has_quota = plan.findings.iter().any(|finding| finding.code == OTHER_QUOTA);
    let others = if has_quota { "Other settings" } else { "Settings" };
    Some(match plan.settings_base() {
        Some(_) if has_settings => {
            format!("The settings are those that were last applied. {unread}").into()
        }
        None if has_settings && !topology.driver.capabilities().probes_hosts => {
            format!("{unread} {others} were not compared: `policy.syncSettings` does that.").into()
        }
        _ => unread.into(),
    })
}
