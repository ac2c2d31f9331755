//! Reverts of dropped settings: those of a recovery, their check against the hosts, and their warnings.
//! `resolution.rs` decides each one.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::{Code, Finding};
use crate::base::help::HintTask;
use crate::model::cluster::member::MemberId;
use crate::model::etcd_config::SettingName;
use crate::model::evidence::closed_listeners::ClosedListeners;
use crate::model::evidence::databases::{QUOTA, quota_setting};
use crate::model::evidence::given_settings::settings_of;
use crate::model::evidence::hosts::HostFacts;
use crate::model::evidence::originals::{WhyLeftAlone, is_placeholder};
use crate::model::evidence::recording::Recording;
use crate::model::evidence::settings_record::SettingsBase;
use crate::model::topology::{MemberSpec, TopologyFile};
use crate::plan::job::Job;
use crate::plan::start_settings::resolution::{ProcessSettings, SettingsEvidence};
use crate::plan::start_settings::{is_about_tls, keeps_originals};
use crate::plan::{Plan, Step};
use crate::planner::draft::PlanDraft;
use crate::planner::drift::consent::may_revert;

/// Decides how a recovery reverts the settings that the file has dropped. It relies on the hosts, because the record of
/// settings is stored in the cluster that is down.
pub(crate) fn decide_in_outage(draft: &mut PlanDraft, recording: &Recording, file: &TopologyFile) {
    if !draft.is_recovery() || !keeps_originals(&draft.topology) {
        return;
    }

    let remains = &recording.evidence.remains;
    let mut base = draft.settings_base().cloned().unwrap_or_default();
    let mut kept = Vec::new();
    for step in draft.steps.iter().filter(|step| step.op().applies_settings()) {
        let name = &step.action.member;
        let (Some(id), Some(entry), Some(host)) = (
            draft.settings_owner(step),
            draft.topology.member(name),
            remains.hosts.settings.get(name),
        ) else {
            continue;
        };
        if !may_revert(file, recording, id) {
            continue;
        }

        let process = &ProcessSettings::AsRecorded;
        SettingsEvidence { id, entry, file, host: Some(host), quota: None, process }
            .resolve_all(&mut base);

        // The checkout may only be stale, and a quota that is too small would stop all writes.
        let quota = &SettingName::named(QUOTA);
        if base.dropped(id, entry).contains(quota)
            && let Some(current) = host.current.get(quota)
            && let Some(original) = quota_setting(base.restored(id, entry).get(quota))
            && quota_setting(Some(current)).is_none_or(|current| original < current)
        {
            let own = draft.size_at(
                step,
                remains.survey.live.as_ref().unwrap_or(&recording.live),
                remains,
            );
            let mut all = remains.databases.values().filter_map(|it| it.db_size).chain(own);
            if own.is_none() || all.any(|size| size >= original) {
                base.kept_quotas.insert(id, current.clone());
                kept.push(format!(
                    "{name} keeps `{QUOTA}={current}`, and would go back to {original}"
                ));
            }
        }
    }

    if base != SettingsBase::default() {
        draft.requires.sync_settings = Some(base);
    }
    if !kept.is_empty() {
        let message =
            "the file no longer sets the quota, but the database may not fit the original one";
        draft.add([Code::QuotaNotReverted
            .warning(message)
            .details(kept)
            .help("check that your copy of the file is up to date")]);
    }
}

/// Decides from a member's host which of its `recorded` settings a plan would revert. Returns its entry with those
/// reverts, and the listeners to close.
pub(crate) fn on_host(
    file: &TopologyFile,
    recorded: &SettingsBase,
    id: MemberId,
    entry: &MemberSpec,
    facts: &HostFacts,
) -> (MemberSpec, ClosedListeners) {
    let mut base = recorded.clone();
    if !keeps_originals(file) {
        base.originals.0.clear();
    }
    let (host, process) = (facts.host_settings(), &ProcessSettings::AsRecorded);
    SettingsEvidence { id, entry, file, host: host.as_ref(), quota: None, process }
        .resolve_all(&mut base);

    let entry = base.with_reverts(id, entry);
    let closed = base.given.closed_listeners(id, &entry);
    (entry, closed)
}

/// Returns jobs that clean up obsolete original values on the hosts. A member needs one if the plan resolves one of its
/// settings without starting it.
pub(crate) fn cleanup_jobs(plan: &Plan) -> Vec<Job> {
    let Some(base) = plan.settings_base() else { return Vec::new() };
    let has_read_hosts = plan.sites().is_some() || plan.topology.driver.capabilities().runs_locally;
    if !has_read_hosts || !keeps_originals(&plan.topology) {
        return Vec::new();
    }

    let mut jobs = Vec::new();
    for member in &plan.base.members {
        let mut job = Job::start_of(plan, None, member, &plan.base);
        let left_alone = base.left_alone.get(&member.id);
        let is_settled = left_alone.is_some() || base.found.contains(&member.id);
        let is_started = plan.steps_of(&job.member).any(|step| step.op().applies_settings());
        if let Some(entry) = &job.entry
            && is_settled
            && !is_started
        {
            job.managed.named = settings_of(entry);
            job.managed.dropped.extend(left_alone.into_iter().flat_map(|it| it.keys().cloned()));
            jobs.push(job);
        }
    }
    jobs
}

/// Reports the dropped settings that stay in effect, because their hosts have lost the originals. That refuses any plan
/// but a repair.
pub(crate) fn lost_originals(
    plan: &Plan,
    recording: &Recording,
    is_repair: bool,
) -> Option<Finding> {
    let mut lines = Vec::new();
    let mut originals = BTreeMap::new();
    for (id, settings) in &plan.settings_base()?.left_alone {
        let Some(member) = plan.base.member(*id) else { continue };
        for (key, _) in settings.iter().filter(|(_, why)| **why == WhyLeftAlone::Lost) {
            let copy = recording.evidence.originals.get(*id, key).filter(|it| !is_placeholder(it));
            originals.entry(key.to_string()).or_insert(copy.map(ToString::to_string));
            let copy =
                copy.map(|value| format!("; the cluster has recorded `{value}` as its original"));
            lines.push(format!("`{key}` stays on {member}{}", copy.unwrap_or_default()));
        }
    }

    let message = "the saved originals are damaged or missing, so some settings cannot be reverted";
    let finding = if is_repair {
        Code::OriginalsLost.warning(message)
    } else {
        Code::CannotRevert.refusal(message)
    };
    let help = HintTask::SetValues(originals)
        .say("give each one its value in the file, or `\"\"` to remove it");
    (!lines.is_empty()).then(|| finding.details(lines).help(help))
}

/// Warns if the plan restores original TLS settings. They may name a retired CA, or allow what has since been
/// forbidden.
pub(crate) fn tls_warning(plan: &Plan) -> Option<Finding> {
    let lines_of = |step: &Step| {
        let restored =
            plan.restored_settings(step).into_iter().filter(|(key, _)| is_about_tls(key));
        restored.map(|(key, value)| format!("`{key}={value}`"))
    };

    let lines: BTreeSet<_> = plan.steps.iter().flat_map(lines_of).collect();
    (!lines.is_empty()).then(|| {
        Code::TlsSettingReverted
            .warning("this plan restores TLS settings from before the file named them")
            .details(lines)
            .help(
                "if one is outdated, give it an explicit value in the file, or `\"\"` to remove it",
            )
    })
}
