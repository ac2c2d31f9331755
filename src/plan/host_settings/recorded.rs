//! `policy.syncSettings`: restarts each member whose recorded settings differ from the file.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::{Code, Finding};
use crate::cluster::member::{MemberId, Name};
use crate::cluster::observation::{Disturbance, LiveMember, Observation};
use crate::evidence::recording::Recording;
use crate::evidence::settings_record::SettingsBase;
use crate::plan::continuation::manual_restarts;
use crate::plan::diff::ChangeKind;
use crate::plan::diff::pair::{fits, pair};
use crate::plan::document::PlanDocument;
use crate::plan::draft::PlanDraft;
use crate::plan::host_settings::keeps_originals;
use crate::plan::host_settings::resolution::{ProcessSettings, ReportedQuota, SettingsEvidence};
use crate::plan::host_settings::reverts::probed_settings;
use crate::plan::host_settings::sync::HostComparison;
use crate::plan::planner::{BegunRestarts, Planner};
use crate::plan::repairs::may_be_down_for_its_settings;
use crate::plan::request::DriftMode;
use crate::plan::situation::Situation;
use crate::topology::Topology;

/// Returns the settings last applied to each member, with the reverts decided. Returns `None` if `policy.syncSettings`
/// is off, the task starts no member, or the record could not be read.
pub(in crate::plan) fn record(planner: Planner<'_>) -> Option<SettingsBase> {
    let Planner { file, recording, situation, .. } = planner;
    let may_start = !matches!(situation, Situation::Upkeep(_) | Situation::Destroy);
    let is_compared = file.extra_policy.syncs_settings && recording.evidence.unread_keys.is_none();
    (may_start && is_compared).then(|| resolve(planner, &BTreeMap::new()))
}

/// Resolves the settings of each live member. `processes` has the comparison with the file, by member.
fn resolve(planner: Planner<'_>, processes: &BTreeMap<MemberId, ProcessSettings>) -> SettingsBase {
    let Planner { file, recording, request, situation, .. } = planner;
    let kept = pair(file, &recording.live).map(|pairing| pairing.kept).unwrap_or_default();

    let mut base = recording.evidence.recorded_settings();
    if let Some(intent) = &recording.evidence.intent {
        for (entry, live) in &kept {
            base.given.recall_listeners(live.id, entry, &intent.settings, &intent.listeners);
        }
    }
    if !keeps_originals(file) {
        base.originals.0.clear();
    }

    let sites = recording.evidence.hosts.as_ref().filter(|_| request.drift.reads_hosts());
    let is_change = matches!(situation, Situation::Change(_) | Situation::Continuation(_));
    for entry in &file.members {
        for live in recording.live.members.iter().filter(|live| fits(entry, live)) {
            let id = live.id;
            let is_kept =
                kept.iter().any(|(own, member)| own.name == entry.name && member.id == id);
            let probed = sites.and_then(|sites| probed_settings(sites, id));
            let evidence = SettingsEvidence {
                id,
                entry,
                file,
                host: probed.as_ref().or(recording.evidence.local_settings.get(&id)),
                quota: reported_quota(live, recording).filter(|_| is_change && is_kept),
                process: processes
                    .get(&id)
                    .filter(|_| is_kept)
                    .unwrap_or(&ProcessSettings::AsRecorded),
            };
            evidence.resolve_all(&mut base);
        }
    }
    base
}

fn reported_quota(live: &LiveMember, recording: &Recording) -> Option<ReportedQuota> {
    if recording.evidence.databases.get(live).is_some_and(|database| database.has_no_quota) {
        return Some(ReportedQuota::Unlimited);
    }
    live.quota.map(ReportedQuota::Limited)
}

/// Returns the members to restart because their settings differ from the file, according to the record or the hosts.
pub(in crate::plan) fn drifted(
    draft: &mut PlanDraft,
    planner: Planner<'_>,
    on_hosts: &HostComparison,
    begun: Option<&BegunRestarts>,
) -> Result<BTreeSet<Name>, Vec<Finding>> {
    if !on_hosts.mode.is_sync()
        && let Some(begun) = begun
    {
        if on_hosts.mode == DriftMode::Refresh && !planner.file.extra_policy.syncs_settings {
            return Ok(begun.members.clone());
        }

        // The intent's record already includes what the hosts showed when that apply began.
        let in_record = compare(draft, planner, &HostComparison::default())?;
        return Ok(&in_record & &begun.members);
    }

    // A new apply restarts each member whose record or host differs from the file.
    let mut drifted = compare(draft, planner, on_hosts)?;
    drifted.extend(on_hosts.restarts.keys().cloned());
    Ok(drifted)
}

/// Resolves the record with what the processes show, and returns the members to restart because their record differs
/// from the file.
fn compare(
    draft: &mut PlanDraft,
    planner: Planner<'_>,
    on_hosts: &HostComparison,
) -> Result<BTreeSet<Name>, Vec<Finding>> {
    let Planner { file, recording, .. } = planner;
    let mut restarts = BTreeSet::new();
    if !file.extra_policy.syncs_settings {
        return Ok(restarts);
    }

    if let Some(unread) = &recording.evidence.unread_keys {
        // The record must not block the repair of a cluster that serves no keys.
        let alarms = [Disturbance::Corrupt, Disturbance::Inconsistent];
        let is_corrupt = alarms.iter().any(|alarm| recording.live.disturbances.contains_key(alarm));
        if recording.live.serves() && !is_corrupt {
            return Err(unread.refusal().into());
        }
        let message = "the cluster serves no keys, so the settings were not compared";
        draft.add([Code::SettingsDifferFromFile.warning(message)]);
        return Ok(restarts);
    }

    let before = draft.requires.sync_settings.take().unwrap_or_default();
    let kept = pair(&draft.topology, &recording.live)?.kept;
    let started_here = manual_restarts::on_this_machine(file, recording);
    let is_refresh = on_hosts.mode == DriftMode::Refresh;

    let mut processes = BTreeMap::new();
    for (entry, live) in &kept {
        let (id, changes) = (live.id, before.changes(Some(live.id), entry));
        if (on_hosts.matching.contains(&id) || started_here.contains(&id)) && !changes.is_empty() {
            let sites = recording.evidence.hosts.as_ref();
            let host = sites.and_then(|sites| probed_settings(sites, id));
            processes.insert(id, ProcessSettings::AsInFile(host));
        } else if is_refresh && let Some(drifted) = on_hosts.restarts.get(&entry.name) {
            let known = changes.into_iter().map(|change| change.key).collect();
            processes.insert(id, ProcessSettings::Drifted(drifted - &known));
        }
    }

    let base = if processes.is_empty() { before } else { resolve(planner, &processes) };
    for (entry, live) in kept {
        // Without a record, only the host can show a difference.
        let has_record = recording.evidence.settings.0.contains_key(&live.id)
            || base.corrected.contains(&live.id);
        let may_restart = live.health.may_run() || may_be_down_for_its_settings(live, recording);
        if !base.changes(Some(live.id), entry).is_empty()
            && (has_record || !is_refresh)
            && may_restart
        {
            restarts.insert(entry.name.clone());
        }
    }

    draft.requires.sync_settings = Some(base);
    Ok(restarts)
}

/// Returns a warning for each member that does not get the file's settings because it is down.
pub(crate) fn left_out(plan: &PlanDocument) -> Vec<Finding> {
    if plan.is_recovery() {
        return Vec::new();
    }
    let Some(base) = plan.settings_base() else { return Vec::new() };

    let kept = plan.changes.iter().filter(|change| {
        change.kind == ChangeKind::Keep && plan.live(change).is_none_or(|it| !it.health.may_run())
    });
    let mut warnings = Vec::new();
    for change in kept {
        let Some(entry) = plan.wanted(change) else { continue };
        let changes = base.changes(change.member_id, entry);
        if changes.is_empty() {
            continue;
        }

        let name = &change.member;
        let message = format!("{name} is down, so this plan does not give it the file's settings");
        let warning = Code::SettingsDifferFromFile
            .warning(message)
            .details(changes.iter().map(|setting| format!("`{}` may differ", setting.key)))
            .help("apply the file again once the member is back");
        warnings.push(warning);
    }
    warnings
}

/// Adds the reverts of dropped settings to the topology's entries, so that host probes report them. Besides etcd's own
/// variables, a probe reports only those that the topology names.
pub(crate) fn with_reverts(
    mut topology: Topology,
    live: &Observation,
    base: &SettingsBase,
) -> Topology {
    let kept = pair(&topology, live).map(|pairing| pairing.kept).unwrap_or_default();
    let ids: BTreeMap<_, _> =
        kept.into_iter().map(|(entry, live)| (entry.name.clone(), live.id)).collect();

    for entry in &mut topology.members {
        if let Some(id) = ids.get(&entry.name) {
            *entry = base.with_reverts(*id, entry);
        }
    }
    topology
}
