//! Decides what becomes of each setting that the file has dropped: it gets its original back, is removed, or stays.

use std::collections::BTreeSet;

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintSubcommand};
use crate::base::url::Urls;
use crate::cluster::member::MemberId;
use crate::config::SettingName;
use crate::evidence::databases::{QUOTA, quota_setting};
use crate::evidence::given_settings::settings_of;
use crate::evidence::hosts::{MemberSites, covers};
use crate::evidence::originals::{HostSettings, is_placeholder};
use crate::evidence::recording::Recording;
use crate::evidence::secret_values::OTHER;
use crate::evidence::settings_record::{SettingsBase, WhyLeftAlone, is_listener, is_named};
use crate::plan::Step;
use crate::plan::diff::pair::fits;
use crate::plan::document::PlanDocument;
use crate::plan::draft::PlanDraft;
use crate::plan::host_settings::{names_a_file, urls};
use crate::plan::job::Job;
use crate::plan::request::PlanRequest;
use crate::topology::{MemberSpec, SettingsPolicy, Topology, TopologyFile};

/// Whether the driver saves the original value of each setting that it overrides, so that it can be restored later.
pub(crate) fn keeps_originals(topology: &Topology) -> bool {
    let driver = topology.driver.capabilities();
    driver.runs_locally || (driver.probes_hosts && topology.host.settings == SettingsPolicy::Write)
}

/// Decides how to revert each live member's settings that the file has dropped. The hosts' values correct the cluster's
/// record only if the plan is made from the hosts.
pub(super) fn decide(
    base: &mut SettingsBase,
    file: &TopologyFile,
    recording: &Recording,
    request: &PlanRequest,
) {
    if !keeps_originals(file) {
        base.originals.0.clear();
        return;
    }

    let reads_hosts = request.drift.reads_hosts();
    let sites = if reads_hosts { recording.evidence.hosts.as_ref() } else { None };
    for entry in &file.members {
        for member in recording.live.members.iter().filter(|member| fits(entry, member)) {
            let probed = sites.and_then(|sites| probed_settings(sites, member.id));
            let host = probed.as_ref().or(recording.evidence.local_settings.get(&member.id));
            MemberReverts { id: member.id, entry, file }.decide(base, host);
        }
    }
}

/// Decides how a recovery reverts the settings that the file has dropped. It relies on the hosts, because the record of
/// settings is stored in the cluster that is down.
pub(in crate::plan) fn decide_in_outage(
    draft: &mut PlanDraft,
    recording: &Recording,
    file: &TopologyFile,
) {
    if !draft.is_recovery()
        || !file.extra_policy.syncs_settings
        || !keeps_originals(&draft.topology)
    {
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
        MemberReverts { id, entry, file }.decide(&mut base, Some(host));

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

/// Records in `base` the values that a later revert restores, for a member whose host already has the file's settings.
pub(super) fn add_found_originals(
    base: &mut SettingsBase,
    id: MemberId,
    entry: &MemberSpec,
    topology: &Topology,
    recording: &Recording,
) {
    if !keeps_originals(topology) {
        return;
    }
    let Some(sites) = &recording.evidence.hosts else { return };
    let Some(host) = probed_settings(sites, id) else { return };

    let managed = base.managed(id, entry);
    for (key, named) in &managed.named {
        if !managed.recorded.contains_key(key) {
            let kept = host.originals.get(key).filter(|original| !original.is_overwritten);
            base.originals.insert(id, key, kept.map_or(named, |original| &original.value));
        }
    }
}

/// Returns jobs that clean up obsolete original values on the hosts. A member needs one if the plan resolves one of its
/// settings without starting it.
pub(crate) fn cleanup_jobs(plan: &PlanDocument) -> Vec<Job> {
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

/// Warns of the dropped settings that stay in effect, because the file has also dropped the policy that reverts them.
pub(in crate::plan) fn without_policy(
    plan: &PlanDocument,
    recording: &Recording,
) -> Option<Finding> {
    let record = recording.evidence.recorded_settings();
    let mut kept = BTreeSet::new();
    for entry in &plan.topology.members {
        for member in recording.live.members.iter().filter(|member| fits(entry, member)) {
            for key in record.dropped(member.id, entry) {
                let original = record.originals.get(member.id, &key);
                if original.is_some() && !key.is_same(original, record.given.get(member.id, &key)) {
                    kept.insert(format!("`{key}`"));
                }
            }
        }
    }

    let message = "the file has dropped settings that an earlier apply wrote, and this plan does not revert them";
    (!kept.is_empty()).then(|| {
        Code::SettingsDifferFromFile
            .warning(message)
            .details(kept)
            .help("to revert them, set `policy.syncSettings: true`")
    })
}

fn probed_settings(sites: &MemberSites, id: MemberId) -> Option<HostSettings> {
    sites.of_member(id)?.facts().ok()?.host_settings()
}

/// The inputs for deciding which of one member's settings to revert.
struct MemberReverts<'a> {
    id: MemberId,
    entry: &'a MemberSpec,
    file: &'a TopologyFile,
}

impl MemberReverts<'_> {
    fn decide(&self, base: &mut SettingsBase, host: Option<&HostSettings>) {
        if let Some(host) = host {
            self.add_unrecorded(base, host);
        }

        let id = self.id;
        for key in &base.dropped(id, self.entry) {
            let (original, given) = (base.originals.get(id, key), base.given.get(id, key));
            let is_overwritten =
                host.is_some_and(|host| host.value_to_restore(key, original, given).is_none());

            if !self.may_restore(key, original.unwrap_or_default()) {
                base.originals.remove(id, key);
            } else if original.is_some() && given.is_some() && key.is_same(original, given) {
                base.leave_alone(id, key, WhyLeftAlone::Original);
            } else if is_overwritten {
                base.leave_alone(id, key, WhyLeftAlone::Overwritten);
                base.corrected.insert(id);
            } else if original == Some(OTHER) {
                // Both secrets would appear as the same placeholder.
                base.given.insert(id, key, None);
            }
        }
    }

    /// Corrects the record with the original values stored on the host. The record misses starts made without a quorum,
    /// and is lost in a restore.
    fn add_unrecorded(&self, base: &mut SettingsBase, host: &HostSettings) {
        let id = self.id;
        for (key, original) in host.originals.iter().filter(|(_, it)| !it.is_overwritten) {
            let (original, is_dropped) = (original.value.as_str(), !is_named(self.entry, key));
            let is_restored = is_dropped && self.may_restore(key, original);
            if is_listener(key) && !is_restored && !base.given.contains(id, key) {
                // The file has listed the URLs that the original lacks, so a start closes those that it has dropped.
                let own = urls(&[(key.clone(), original.to_owned())].into(), key);
                let current = urls(&host.current, key);
                let added: Urls =
                    current.iter().filter(|url| !own.contains(url)).cloned().collect();
                if !added.is_empty() {
                    base.given.insert(id, key, Some(&added.to_string()));
                }
            }
            if is_dropped && !is_restored {
                continue;
            }

            let looks_reverted = !base.given.contains(id, key)
                || base.given.get(id, key).is_some_and(|it| key.is_same(Some(it), Some(original)));
            if is_dropped && looks_reverted {
                let current = host.current.get(key).map_or("", String::as_str);
                let is_known =
                    !is_placeholder(current) && !key.is_same(Some(current), Some(original));
                base.given.insert(id, key, is_known.then_some(current));
            } else if !base.given.contains(id, key)
                || key.is_same(base.originals.get(id, key), Some(original))
            {
                continue;
            }
            base.originals.insert(id, key, original);
            base.corrected.insert(id);
        }
    }

    /// Whether a dropped setting may get its original value back.
    ///
    /// Listen URLs may only if the file omits their field, and the original ones still serve the member's URLs.
    /// Otherwise the URLs that the file has dropped are closed.
    fn may_restore(&self, key: &SettingName, original: &str) -> bool {
        if !is_listener(key) {
            return true;
        }
        if self
            .file
            .extra_policy
            .listed_listeners
            .contains(&(self.entry.name.clone(), key.to_string()))
        {
            return false;
        }

        let host = &self.entry.host;
        let needed = if *key == SettingName::LISTEN_PEER_URLS {
            &host.listen_peer_urls
        } else {
            &host.listen_client_urls
        };
        needed.iter().all(|needed| {
            Urls::from_setting(original).iter().any(|url| {
                // A wildcard stands for the unknown address of a host name.
                covers(url, needed) || (covers(needed, url) && !url.is_localhost())
            })
        })
    }
}

/// Refuses a plan whose reverts contradict what the hosts have. This can happen to a saved plan, or to one made only
/// from the record.
pub(in crate::plan) fn check_hosts(plan: &PlanDocument, sites: &MemberSites) -> Option<Finding> {
    if !keeps_originals(&plan.topology) {
        return None;
    }

    let base = plan.settings_base()?;
    let mut differences = Vec::new();
    for step in plan.steps.iter().filter(|step| step.op().applies_settings()) {
        let name = &step.action.member;
        let Some((id, entry)) = plan.settings_owner(step).zip(plan.topology.member(name)) else {
            continue;
        };
        let Some(host) = probed_settings(sites, id) else { continue };

        for key in &base.dropped(id, entry) {
            let planned = base.originals.get(id, key);
            match host.value_to_restore(key, planned, base.given.get(id, key)) {
                _ if is_listener(key) && planned.is_none() => {}
                Some(original) if key.is_same(Some(original), planned) => {}
                Some(_) => differences
                    .push(format!("{name}: the host has a different original of `{key}`")),
                None => differences.push(format!("{name}: `{key}` was changed on the host")),
            }
        }
    }
    if differences.is_empty() {
        return None;
    }

    let message = "this plan reverts settings that differ between the hosts and the record";
    let refusal = Code::StalePlan.refusal(message).details(differences);
    Some(if plan.is_recovery() { refusal.help("plan again") } else { refusal.help(refresh_hint()) })
}

/// Builds the hint to run `apply --refresh`, for when the hosts contradict the recorded originals.
pub(crate) fn refresh_hint() -> Hint {
    Hint::when("to plan from the hosts, and correct the record")
        .run(HintSubcommand::Apply.with([HintFlag::Refresh]))
        .planned()
}

/// Warns if the plan restores original TLS settings. They may name a retired CA, or allow what has since been
/// forbidden.
pub(in crate::plan) fn tls_warning(plan: &PlanDocument) -> Option<Finding> {
    let words = ["TLS", "CIPHER", "CERT_AUTH", "CERT_ALLOWED", "SAN_VERIFICATION"];
    let is_tls = |key: &SettingName| {
        names_a_file(key) || words.iter().any(|word| key.as_str().contains(word))
    };
    let lines_of = |step: &Step| {
        let restored = plan.restored_settings(step).into_iter().filter(|(key, _)| is_tls(key));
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
