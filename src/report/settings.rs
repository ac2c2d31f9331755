//! The settings that a plan writes: file by file if it has seen the hosts, and otherwise by name.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::Code;
use crate::base::text::Text;
use crate::model::etcd_config::SettingName;
use crate::model::evidence::given_settings::{settings_of, settings_to_record};
use crate::model::evidence::hosts::{MemberChanges, SettingChange};
use crate::model::evidence::secret_values::WITHHELD;
use crate::model::topology::{DriverKind, SettingsPolicy};
use crate::plan::purpose::PlanPurpose;
use crate::plan::{Plan, Step};
use crate::report::{ReportAudience, Row, Section, SectionKind, Sign, code, recorded_settings};

pub(super) fn section(plan: &Plan) -> Option<Section> {
    let all = plan.settings().unwrap_or_default();
    let mut files = BTreeMap::<_, Vec<_>>::new();
    for member in all {
        for (file, changes) in SettingChange::by_file(&member.changes) {
            files.entry(file).or_default().push((member, changes));
        }
    }

    let mut rows = Vec::new();
    for (file, mut members) in files {
        members.sort_by_key(|(it, _)| (it.member.len(), &it.member));
        // What all hosts have in common is shown once.
        let lines = |change: &SettingChange| change.diff().collect::<Vec<_>>();
        let diffs =
            members.iter().map(|(_, own)| own.iter().copied().map(lines).collect::<BTreeSet<_>>());
        let on_all = diffs.reduce(|common, own| &common & &own).unwrap_or_default();
        let is_common =
            |change: &&SettingChange| members.len() > 1 && on_all.contains(&lines(change));
        let names: Vec<_> = members.iter().map(|(it, _)| code(&it.member)).collect();
        let common = members.iter().take(1).flat_map(|(_, own)| own).copied().filter(is_common);
        rows.extend(diff(&names.join(", "), file, common));

        for (MemberChanges { member, host, .. }, changes) in &members {
            let own = changes.iter().copied().filter(|change| !is_common(change));
            rows.extend(diff(&format!("{} on {}", code(member), code(host)), file, own));
        }
    }

    for (member, path) in all.iter().filter_map(|it| Some((&it.member, it.data_dir.as_ref()?))) {
        rows.push(Row::new(
            Sign::Same,
            [format!("{} keeps its data in {} on the host", code(member), code(path))],
        ));
    }

    if rows.is_empty() {
        rows = recorded_settings::rows(plan);
        rows.extend(other_drift(plan, |step| {
            plan.shown_settings(step).into_iter().map(|it| it.key).collect()
        }));
    } else {
        rows.extend(other_drift(plan, |step| {
            written_for(plan, step).map(|it| it.key.clone()).collect()
        }));
    }

    rows.extend(private_files(plan));
    Some(Section { kind: SectionKind::Settings, ..Section::diff("Settings", rows)? })
}

/// Returns what the plan writes into the files of a step's member. Empty if the hosts were not read.
pub(super) fn written_for<'p>(
    plan: &'p Plan,
    step: &Step,
) -> impl Iterator<Item = &'p SettingChange> {
    let all = plan.settings().unwrap_or_default().iter();
    all.filter(|own| own.member == step.action.member).flat_map(|own| &own.changes)
}

/// Returns a row for each file that becomes private because it holds a secret.
fn private_files(plan: &Plan) -> Vec<Row> {
    let mut members = BTreeMap::<_, BTreeSet<_>>::new();
    for step in plan.steps.iter().filter(|step| step.op().applies_settings()) {
        for file in private_files_at(plan, step) {
            members.entry(file).or_default().insert(code(&step.action.member));
        }
    }

    let rows = members.into_iter().map(|(file, names)| {
        let names = Vec::from_iter(names).join(", ");
        Row::new(Sign::Change, [format!("{names}: {file}")])
    });
    rows.collect()
}

/// Describes the files that a start makes private. They have names only if the hosts were read.
fn private_files_at(plan: &Plan, step: &Step) -> Vec<String> {
    let describe = |file: String, reader: &str| {
        let owner = if reader == "root" { "its owner".to_owned() } else { code(reader) };
        format!("{file} holds a secret, so only {owner} will be able to read it")
    };
    let member = &step.action.member;
    let may_write = plan.topology.host.settings == SettingsPolicy::Write
        && matches!(plan.topology.driver.kind, DriverKind::Ssh | DriverKind::Manual);
    if !may_write {
        return Vec::new();
    }

    let Some(all) = plan.settings() else {
        let values = plan.entry_for(step).map_or_default(|entry| settings_of(&entry));
        let has_secret = values.values().any(|value| value == WITHHELD);
        return Vec::from_iter(
            has_secret.then(|| describe("the settings file".to_owned(), "root")),
        );
    };
    let site = plan.sites().and_then(|sites| sites.of_entry(member));
    let Some(facts) = site.and_then(|site| site.facts().ok()) else { return Vec::new() };
    let own = all.iter().filter(|own| own.member == *member);
    let files = own.flat_map(|own| facts.private_files(&own.changes));
    files.map(|(file, reader)| describe(code(file), reader)).collect()
}

/// Returns rows for drift that causes a restart but appears in no diff: the member's files have a setting, but its
/// process does not yet.
fn other_drift(plan: &Plan, shown_at: impl Fn(&Step) -> BTreeSet<SettingName>) -> Vec<Row> {
    let drift = |step: &Step| {
        let mut drift = plan.drift_at(step)?;
        let shown = shown_at(step);
        drift.from_file.retain(|key, _| !shown.contains(key));
        Some(drift.lines().collect::<Vec<_>>()).filter(|lines| !lines.is_empty())
    };

    let mut members = BTreeMap::<_, BTreeSet<_>>::new();
    for step in &plan.steps {
        if let Some(lines) = drift(step) {
            members.entry(lines).or_default().insert(code(&step.action.member));
        }
    }

    let mut rows = Vec::new();
    for (lines, names) in members {
        let heading = format!("{}: pending restart", Vec::from_iter(names).join(", "));
        rows.push(Row::new(Sign::Same, [heading]));
        rows.extend(lines.into_iter().map(|line| Row::new(Sign::Change, [line])));
    }
    rows
}

fn diff<'c>(whose: &str, file: &str, changes: impl Iterator<Item = &'c SettingChange>) -> Vec<Row> {
    let lines = changes.flat_map(|it| [(Sign::Remove, it.old_line()), (Sign::Add, it.new_line())]);
    let rows: Vec<_> =
        lines.filter_map(|(sign, line)| Some(Row::new(sign, [code(line?)]))).collect();
    let heading = rows.first().map(|_| Row::new(Sign::Same, [format!("{whose}: {}", code(file))]));
    heading.into_iter().chain(rows).collect()
}

/// Whether reading the hosts would show a diff in place of the names of settings.
pub(super) fn could_show_diff(plan: &Plan) -> bool {
    plan.topology.driver.capabilities().probes_hosts
        && !plan.is_recovery()
        && plan.steps.iter().any(|step| possible_change(plan, step, &BTreeSet::new()).is_some())
}

/// Describes how a start may change its member's settings, omitting those that the settings section shows.
pub(super) fn at_step(plan: &Plan, step: &Step) -> Option<String> {
    let shown = plan.shown_settings(step).into_iter().map(|change| code(change.key));
    possible_change(plan, step, &shown.collect())
}

/// Describes all of a step's setting changes, for a graph, which has no settings section.
pub(super) fn in_full(plan: &Plan, step: &Step) -> Option<String> {
    let all = plan.settings().unwrap_or_default().iter();
    let own = all.filter(|settings| settings.member == step.action.member && step.op().starts());
    let files = own.flat_map(|own| SettingChange::by_file(&own.changes)).map(|(file, changes)| {
        let lines: Vec<_> = changes.into_iter().flat_map(SettingChange::diff).map(code).collect();
        format!("{}: {}", code(file), lines.join(" "))
    });
    let parts: Vec<_> = files.chain(possible_change(plan, step, &BTreeSet::new())).collect();
    (!parts.is_empty()).then(|| parts.join("; "))
}

/// Names the settings that a step may set or remove, other than those in `shown`.
///
/// Values are left out, because secrets cannot be detected reliably. The member's name and URLs are in the table of
/// members.
fn possible_change(plan: &Plan, step: &Step, shown: &BTreeSet<String>) -> Option<String> {
    let topology = &plan.topology;
    if !step.op().applies_settings() {
        return None;
    }

    let entry = plan.entry_for(step)?;
    let is_unprepared = plan.unprepared_hosts().iter().any(|it| it.member == step.action.member);
    let is_applied = match topology.driver.kind {
        DriverKind::Ssh if plan.settings().is_some() && !is_unprepared => false,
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

    // The record shows which settings change, unless they are secrets without a digest.
    if plan.settings_base().is_some() {
        let changed: BTreeSet<_> =
            plan.shown_settings(step).into_iter().map(|it| code(it.key)).collect();
        let known = settings_to_record(&entry).into_iter().filter(|(_, value)| value != WITHHELD);
        let known: BTreeSet<_> = known.map(|(key, _)| code(key)).collect();
        set.retain(|name| !known.contains(name) || changed.contains(name));
        removed.retain(|name| changed.contains(name));
    }

    let (set, removed, mut parts) = (&set - shown, &removed - shown, Vec::new());
    let joined = |names: BTreeSet<String>| Vec::from_iter(names).join(", ");
    if !set.is_empty() {
        parts.push(format!("sets {} as in the file", joined(set)));
    }
    if !removed.is_empty() {
        parts.push(format!("removes {}", joined(removed)));
    }
    if topology.driver.kind == DriverKind::Ssh
        && plan.purpose() != PlanPurpose::Bootstrap
        && step.member_id.is_none()
    {
        parts.push("copies missing settings from a peer".into());
    }

    (!parts.is_empty()).then(|| parts.join(", and "))
}

/// Whether a step drops an existing member's settings that the file lacks. The `process` driver passes only the file's
/// settings.
pub(super) fn drops_others(plan: &Plan, step: &Step) -> bool {
    plan.topology.driver.kind == DriverKind::Process
        && plan.purpose() != PlanPurpose::Bootstrap
        && step.op().applies_settings()
        && step.member_id.is_some()
}

/// Returns a note if the hosts were not read or the settings not compared, so that "No changes" does not mislead.
pub(super) fn not_compared(plan: &Plan, reader: ReportAudience) -> Option<Text> {
    if !plan.applyable || plan.settings().is_some() || plan.leaves_file_out() {
        return None;
    }

    let topology = &plan.topology;
    let has_settings = topology.members.iter().any(|entry| !settings_of(entry).is_empty());
    let can_refresh =
        topology.driver.capabilities().probes_hosts && reader == ReportAudience::Operator;
    let unread = if can_refresh {
        "The hosts were not read: `--refresh` does that."
    } else {
        "The hosts were not read."
    };
    // The `process` driver has no hosts.
    let unread = if topology.driver.kind == DriverKind::Process { "" } else { unread };

    let has_quota = plan.findings.iter().any(|finding| finding.is(Code::QuotaDiffersFromFile));
    let others = if has_quota { "Other settings" } else { "Settings" };
    let note = match plan.settings_base() {
        Some(_) if has_settings => {
            format!("The settings are those that were last applied. {unread}")
        }
        None if has_settings && !topology.driver.capabilities().probes_hosts => {
            format!("{unread} {others} were not compared.")
        }
        _ => unread.to_owned(),
    };
    (!note.is_empty()).then(|| note.trim().into())
}
