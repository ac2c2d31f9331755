//! `policy.syncSettings`: restarts each member whose recorded settings differ from the file.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::{Code, Finding};
use crate::cluster::member::Name;
use crate::cluster::observation::{Disturbance, LiveMember, Observation};
use crate::config::SettingName;
use crate::evidence::databases::{QUOTA, quota_setting};
use crate::evidence::given_settings::GivenSettings;
use crate::evidence::recording::Recording;
use crate::evidence::settings_record::SettingsBase;
use crate::plan::continuation::manual_restarts;
use crate::plan::diff::ChangeKind;
use crate::plan::diff::pair::pair;
use crate::plan::document::PlanDocument;
use crate::plan::draft::PlanDraft;
use crate::plan::host_settings::reverts;
use crate::plan::host_settings::sync::HostComparison;
use crate::plan::planner::{BegunRestarts, Planner};
use crate::plan::repairs::may_be_down_for_its_settings;
use crate::plan::request::DriftMode;
use crate::plan::situation::Situation;
use crate::topology::{Topology, TopologyFile};

/// Returns the settings last applied to each member, with the reverts decided. Returns `None` if `policy.syncSettings`
/// is off, the task starts no member, or the record could not be read.
pub(in crate::plan) fn record(planner: Planner<'_>) -> Option<SettingsBase> {
    let Planner { file, recording, request, situation, .. } = planner;
    let may_start = !matches!(situation, Situation::Upkeep(_) | Situation::Destroy);
    if !file.extra_policy.syncs_settings || !may_start || recording.evidence.unread_keys.is_some() {
        return None;
    }

    let mut base = recording.evidence.recorded_settings();
    if let Some((intent, pairing)) =
        recording.evidence.intent.as_ref().zip(pair(file, &recording.live).ok())
    {
        for (entry, live) in pairing.kept {
            base.given.recall_listeners(live.id, entry, &intent.settings, &intent.listeners);
        }
    }

    reverts::decide(&mut base, file, recording, request);
    Some(base)
}

/// Returns the members to restart because their settings differ from the file, according to the record or the hosts.
pub(in crate::plan) fn drifted(
    draft: &mut PlanDraft,
    Planner { file, recording, .. }: Planner<'_>,
    on_hosts: &HostComparison,
    begun: Option<&BegunRestarts>,
) -> Result<BTreeSet<Name>, Vec<Finding>> {
    if !on_hosts.mode.is_sync()
        && let Some(begun) = begun
    {
        if on_hosts.mode == DriftMode::Refresh && !file.extra_policy.syncs_settings {
            return Ok(begun.members.clone());
        }

        // The intent's record already includes what the hosts showed when that apply began.
        let in_record = compare(draft, recording, file, &HostComparison::default())?;
        return Ok(&in_record & &begun.members);
    }

    // A new apply restarts each member whose record or host differs from the file.
    let mut drifted = compare(draft, recording, file, on_hosts)?;
    drifted.extend(on_hosts.restarts.keys().cloned());
    Ok(drifted)
}

/// Corrects the record with what the members and hosts report, and returns the members to restart because their record
/// differs from the file.
fn compare(
    draft: &mut PlanDraft,
    recording: &Recording,
    file: &TopologyFile,
    on_hosts: &HostComparison,
) -> Result<BTreeSet<Name>, Vec<Finding>> {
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

    let mut base = draft.requires.sync_settings.take().unwrap_or_default();
    let started_here = manual_restarts::on_this_machine(file, recording);
    let is_refresh = on_hosts.mode == DriftMode::Refresh;
    for (entry, live) in pair(&draft.topology, &recording.live)?.kept {
        let differs = |base: &SettingsBase| !base.changes(Some(live.id), entry).is_empty();
        // Without a record, only the host can show a difference.
        let is_left_to_host = is_refresh && !base.given.0.contains_key(&live.id);

        correct_quota(&mut base.given, live);
        if recording.evidence.databases.get(live).is_some_and(|database| database.has_no_quota)
            && entry.host.env.get(QUOTA).is_some_and(|it| quota_setting(Some(it)).is_some())
        {
            let key = &SettingName::named(QUOTA);
            if reverts::keeps_originals(&draft.topology) && !base.given.contains(live.id, key) {
                base.originals.insert(live.id, key, "-1");
            }
            base.given.insert(live.id, key, Some("-1"));
        }

        let is_matching = on_hosts.matching.contains(&live.id) || started_here.contains(&live.id);
        if is_matching && differs(&base) {
            reverts::add_found_originals(&mut base, live.id, entry, &draft.topology, recording);
            base.mark_found(live.id, entry);
        }
        if is_refresh && let Some(drifted) = on_hosts.restarts.get(&entry.name) {
            let entry = base.with_originals(live.id, entry);
            base.given.disprove(live.id, &entry, drifted);
        }

        let may_restart = live.health.may_run() || may_be_down_for_its_settings(live, recording);
        if differs(&base) && !is_left_to_host && may_restart {
            restarts.insert(entry.name.clone());
        }
    }

    draft.requires.sync_settings = Some(base);
    Ok(restarts)
}

/// Replaces the recorded quota with the one that etcd reports. A quota is often raised during an alarm, when nothing
/// can be recorded.
fn correct_quota(given: &mut GivenSettings, live: &LiveMember) {
    let recorded =
        given.0.get_mut(&live.id).and_then(|given| given.get_mut(&SettingName::named(QUOTA)));
    if let (Some(Some(recorded)), Some(quota)) = (recorded, live.quota)
        && SettingName::number(recorded).is_some_and(|bytes| bytes != 0 && bytes != quota.0)
    {
        *recorded = quota.0.to_string();
    }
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
