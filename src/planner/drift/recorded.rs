//! Restarts each member whose recorded settings differ from the file.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::{Code, Finding};
use crate::base::help::HintPremise;
use crate::model::cluster::member::{MemberId, Name};
use crate::model::cluster::observation::{Disturbance, LiveMember};
use crate::model::evidence::databases::{QUOTA, quota_setting};
use crate::model::evidence::given_settings::ChangedSetting;
use crate::model::evidence::originals::WhyLeftAlone;
use crate::model::evidence::recording::Recording;
use crate::model::evidence::settings_record::SettingsBase;
use crate::model::record::intent::Intent;
use crate::plan::Plan;
use crate::plan::diff::ChangeKind;
use crate::plan::diff::pair::{fits, kept, pair};
use crate::plan::start_settings::resolution::{ProcessSettings, ReportedQuota, SettingsEvidence};
use crate::plan::start_settings::skippable::are_unrecorded;
use crate::plan::start_settings::{keeps_originals, whole_lists};
use crate::planner::draft::PlanDraft;
use crate::planner::drift::on_hosts::HostComparison;
use crate::planner::host_readiness::preflight::reverts::probed_settings;
use crate::planner::inputs::Planner;
use crate::planner::progress::done::compare_processes::restarted_by_hand;
use crate::planner::repairs::may_be_down_for_its_settings;
use crate::planner::request::DriftMode;
use crate::planner::situation::Situation;

/// Returns the settings last applied to each member, with the reverts decided. Returns `None` if the task starts no
/// member, or the record was not read.
pub(crate) fn record(planner: Planner<'_>) -> Option<SettingsBase> {
    let Planner { recording, situation, .. } = planner;
    let may_start = !matches!(situation, Situation::Upkeep(_) | Situation::Destroy);
    let is_read = recording.evidence.unread_keys.is_none();
    (may_start && is_read).then(|| resolve(planner, &BTreeMap::new()))
}

/// Resolves the settings of each live member. `processes` has the comparison with the file, by member.
fn resolve(planner: Planner<'_>, processes: &BTreeMap<MemberId, ProcessSettings>) -> SettingsBase {
    let Planner { file, recording, request, situation, .. } = planner;
    let kept = kept(file, &recording.live);

    let mut base = recording.evidence.recorded_settings();
    for (entry, live) in kept.iter().filter(|_| recording.evidence.lacks_listed_defaults) {
        whole_lists::assume_applied(&mut base, entry, live);
    }
    if let Some(intent) = &recording.evidence.intent {
        for (entry, live) in &kept {
            base.given.recall_listeners(live.id, entry, &intent.settings, &intent.listeners);
        }
    }
    if !keeps_originals(file) {
        base.originals.0.clear();
    }

    let sites = recording.evidence.hosts.as_ref().filter(|_| request.drift.reads_hosts());
    let is_change = matches!(situation, Situation::Change(_));
    for entry in &file.members {
        for live in recording.live.members.iter().filter(|live| fits(entry, live)) {
            let id = live.id;
            let is_kept =
                kept.iter().any(|(own, member)| own.name == entry.name && member.id == id);
            let probed = sites.and_then(|sites| probed_settings(sites, id));
            // A member that is moving has not started in its new place, which may have older settings.
            let moving = planner.open.and_then(|open| open.pending.moving.as_ref());
            let local = recording.evidence.local_settings.get(&id);
            let host =
                probed.as_ref().or(local.filter(|_| moving.is_none_or(|it| it.member != id)));
            // What an earlier member left on a learner's host is not the learner's. Its first start reverts that.
            let has_had_settings = live.name.is_some() || base.given.0.contains_key(&id);
            let evidence = SettingsEvidence {
                id,
                entry,
                file,
                host: host.filter(|_| has_had_settings),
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
pub(crate) fn drifted(
    draft: &mut PlanDraft,
    planner: Planner<'_>,
    on_hosts: &HostComparison,
) -> Result<BTreeSet<Name>, Vec<Finding>> {
    let mut drifted = compare(draft, planner, on_hosts)?;
    drifted.extend(on_hosts.restarts.keys().cloned());
    Ok(drifted)
}

/// Puts the resolved record into the draft, and returns the members to restart because it differs from the file.
fn compare(
    draft: &mut PlanDraft,
    planner: Planner<'_>,
    on_hosts: &HostComparison,
) -> Result<BTreeSet<Name>, Vec<Finding>> {
    let Planner { file, recording, .. } = planner;
    let mut restarts = BTreeSet::new();
    if let Some(unread) = &recording.evidence.unread_keys {
        let Some(refusal) = unread.refusal() else { return Ok(restarts) };
        // The record must not block a repair, nor any change of a cluster that serves no keys.
        let alarms = [Disturbance::Corrupt, Disturbance::Inconsistent];
        let is_corrupt = alarms.iter().any(|alarm| recording.live.disturbances.contains_key(alarm));
        let serves_keys = recording.live.serves() && !is_corrupt;
        if serves_keys && !planner.is_repair() {
            return Err(refusal.into());
        }
        let why =
            if serves_keys { "the record cannot be read" } else { "the cluster serves no keys" };
        let message = format!("{why}, so the settings were not compared");
        draft.add([Code::SettingsDifferFromFile.warning(message)]);
        return Ok(restarts);
    }

    let before = draft.requires.sync_settings.take().unwrap_or_default();
    let base = with_processes(before, planner, on_hosts);
    for (entry, live) in pair(file, &recording.live)?.kept {
        // Without a record, only the host can show a difference.
        let has_record = recording.evidence.settings.0.contains_key(&live.id)
            || base.corrected.contains(&live.id);
        let may_restart = live.health.may_run() || may_be_down_for_its_settings(live, recording);
        if !base.changes(Some(live.id), entry).is_empty()
            && (has_record || on_hosts.mode != DriftMode::Refresh)
            && may_restart
        {
            restarts.insert(entry.name.clone());
        }
    }

    draft.requires.sync_settings = Some(base);
    Ok(restarts)
}

/// Returns the members that are not known to have the file's settings, whether or not they can be restarted.
pub(crate) fn differing(planner: Planner<'_>, on_hosts: &HostComparison) -> BTreeSet<Name> {
    let mut differing = on_hosts.differing.clone();
    if let Some(before) = record(planner) {
        let base = with_processes(before, planner, on_hosts);
        for (entry, live) in kept(planner.file, &planner.recording.live) {
            let mut left_alone = base.left_alone.get(&live.id).into_iter().flatten();
            let cannot_revert = left_alone.any(|(_, why)| *why == WhyLeftAlone::Lost);
            let changes = base.changes(Some(live.id), entry);
            if cannot_revert
                || !(changes.is_empty() || is_seen_with(&changes, live, planner.recording))
            {
                differing.insert(entry.name.clone());
            }
        }
    }
    differing
}

/// Resolves the record again if a member's process contradicts what it says `before`.
fn with_processes(
    before: SettingsBase,
    planner: Planner<'_>,
    on_hosts: &HostComparison,
) -> SettingsBase {
    let Planner { file, recording, .. } = planner;
    let started_here = restarted_by_hand(file, recording);
    // A new cluster exists only by its first start, which no leader could record.
    let own = recording.evidence.intent.as_ref().filter(|intent| intent.is_for(file));
    let founder =
        own.and_then(Intent::founder).filter(|id| !recording.evidence.settings.0.contains_key(id));
    // A plan lists a restart that its run may skip, so that a plan from a recording has the same id. But such a restart
    // must not get the plan refused.
    let may_restart_needlessly = !file.has_never_compared()
        && !planner.is_repair()
        && recording.live.standing().can_lose() > 0;

    let mut processes = BTreeMap::new();
    for (entry, live) in kept(file, &recording.live) {
        let (id, changes) = (live.id, before.changes(Some(live.id), entry));
        let matches_file = on_hosts.matching.contains(&id)
            || started_here.contains(&id)
            || (Some(id) == founder && !on_hosts.differing.contains(&entry.name))
            || (!may_restart_needlessly
                && !on_hosts.differing.contains(&entry.name)
                && is_seen_with(&changes, live, recording));
        if matches_file && !changes.is_empty() {
            let sites = recording.evidence.hosts.as_ref();
            let host = sites.and_then(|sites| probed_settings(sites, id));
            processes.insert(id, ProcessSettings::AsInFile(host));
        } else if on_hosts.mode == DriftMode::Refresh
            && let Some(drifted) = on_hosts.restarts.get(&entry.name)
        {
            let known = changes.into_iter().map(|change| change.key).collect();
            processes.insert(id, ProcessSettings::Drifted(drifted - &known));
        }
    }

    if processes.is_empty() { before } else { resolve(planner, &processes) }
}

/// Whether a member already runs with all these values, which are not on record: its process is on this machine, or the
/// value is the quota, which etcd reports.
fn is_seen_with(changes: &[ChangedSetting], member: &LiveMember, recording: &Recording) -> bool {
    if !member.health.may_run() || !are_unrecorded(changes, member.id, &recording.evidence.settings)
    {
        return false;
    }

    let local = recording.evidence.local_settings.get(&member.id);
    changes.iter().all(|ChangedSetting { key, to, .. }| match local {
        Some(local) if !local.current.is_empty() => {
            key.is_same(local.current.get(key).map(String::as_str), Some(to))
        }
        _ => {
            key.as_str() == QUOTA
                && member.quota.is_some_and(|has| Some(has) == quota_setting(Some(to)))
        }
    })
}

/// Returns a warning for each member that does not get the file's settings because it is down.
pub(crate) fn left_out(plan: &Plan) -> Vec<Finding> {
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
            .help(HintPremise::Later.say("apply the file again once the member is back"));
        warnings.push(warning);
    }
    warnings
}
