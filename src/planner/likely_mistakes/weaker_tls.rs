//! Refuses a start that weakens TLS, unless the file sets `policy.allowWeakerTLS`, or the start reverts an unfinished
//! change.
//!
//! A member is compared with its present self. One that is new or stopped is compared with its running peers too,
//! because the settings on its host do not prove what it accepted. `weakening.rs` says what is weaker.

mod baseline;
pub(crate) mod reverts;
mod weakening;

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::{Code, Finding, Severity};
use crate::base::url::Urls;
use crate::model::cluster::member::MemberId;
use crate::model::cluster::observation::LiveMember;
use crate::model::etcd_config::{SettingName, SettingValues, urls};
use crate::model::evidence::closed_listeners::lists_of;
use crate::model::evidence::hosts::{HostFacts, MemberSites};
use crate::model::evidence::originals::HostSettings;
use crate::plan::Plan;
use crate::plan::job::Job;
use crate::plan::listening::Traffic;
use crate::plan::start_settings::whole_lists;

use baseline::{Baseline, Certainty};
use weakening::Weakening;

/// Returns the refusals for a saved plan, which an earlier release may have accepted with a warning. With the `ssh`
/// driver, the check of the hosts decides instead.
pub(crate) fn of_saved_plan(plan: &Plan) -> Vec<Finding> {
    let driver = plan.topology.driver.capabilities();
    // A plan does not store the settings of the local processes that it was compared with.
    let was_cleared =
        driver.runs_locally && !plan.findings.iter().any(|it| it.is(Code::WeakensTls));
    if driver.probes_hosts || was_cleared {
        return Vec::new();
    }

    let mut findings = in_file(plan, &BTreeMap::new(), None);
    findings.retain(|finding| finding.severity > Severity::Warning);
    findings
}

/// Checks a start with these `values` against the settings that were read from the hosts.
pub(crate) fn on_hosts(
    plan: &Plan,
    hosts: &MemberSites,
    job: &Job,
    values: &SettingValues,
) -> Option<Finding> {
    let running = |member: &LiveMember| hosts.facts_of_member(member.id)?.running().cloned();
    let read = |member: &LiveMember| {
        let stopped = || settings_of_stopped(hosts.facts_of_member(member.id)?, member);
        running(member).or_else(|| Some(without_unlisted(stopped()?, plan, member)))
    };

    let baselines = [Some(Baseline::new(plan, job, read)), Baseline::of_peers(plan, job, running)];
    let (finding, found) = baselines.iter().flatten().find_map(|baseline| {
        let found = baseline.weakenings(Certainty::Proven, |_| values.clone());
        Some((describe(job, baseline, &found)?, found))
    })?;
    Some(if is_allowed(plan, job) { finding } else { offer_consent(refusal(finding, job, &found)) })
}

/// Checks the starts on hosts that were not read, judging by the file, the member list, the recorded settings and the
/// `local` processes.
pub(crate) fn in_file(
    plan: &Plan,
    local: &BTreeMap<MemberId, HostSettings>,
    hosts: Option<&MemberSites>,
) -> Vec<Finding> {
    let is_unread = |job: &Job| hosts.is_none_or(|hosts| job.facts(hosts).is_none());
    Job::all(plan)
        .iter()
        .filter(|job| job.op().applies_settings() && is_unread(job))
        .filter_map(|job| of_unread_start(plan, local, job))
        .collect()
}

fn of_unread_start(
    plan: &Plan,
    local: &BTreeMap<MemberId, HostSettings>,
    job: &Job,
) -> Option<Finding> {
    let probes_hosts = plan.topology.driver.capabilities().probes_hosts;
    let read = |member: &LiveMember| {
        Some(local.get(&member.id)?.current.clone()).filter(|values| !values.is_empty())
    };
    let planned = planned_settings(job);
    // Only the `ssh` driver keeps or copies the settings that the file does not name.
    let after = |before: &SettingValues| {
        let mut values = if probes_hosts { before.clone() } else { SettingValues::new() };
        values.extend(planned.clone());
        values
    };

    let baseline = Baseline::new(plan, job, read);
    let found = baseline.weakenings(Certainty::Proven, after);
    let Some(finding) = describe(job, &baseline, &found) else {
        let guess = describe(job, &baseline, &baseline.weakenings(Certainty::Guessed, after))?;
        return Some(guess.detail("this is a guess: the present settings are not on record"));
    };

    // The hosts of a recovery are always checked, and their settings outrank the record.
    if is_allowed(plan, job) || (probes_hosts && plan.is_recovery()) {
        return Some(finding);
    }

    let mut refusal = refusal(finding, job, &found);
    if probes_hosts {
        refusal = refusal.help("or, if the hosts already run that way, plan with `--refresh`");
    }
    Some(offer_consent(refusal))
}

/// Returns the settings that the file gives a start. The default listener for a host name is narrowed on the host, so
/// the advertised URLs stand in for it.
fn planned_settings(job: &Job) -> SettingValues {
    let settings = job.settings().into_iter();
    let mut values: SettingValues =
        settings.map(|(name, value)| (SettingName::from_variable(&name), value)).collect();

    let Some(entry) = &job.entry else { return values };
    for traffic in Traffic::BOTH {
        if entry.guessed_listeners().any(|name| name == traffic.setting().as_str()) {
            values.insert(traffic.setting(), traffic.advertised_in_file(entry).to_string());
        }
    }
    values
}

/// Returns the stored settings of a member without a readable process. A reinstalled host has only the defaults of a
/// package, which say nothing about the member.
fn settings_of_stopped(facts: &HostFacts, member: &LiveMember) -> Option<SettingValues> {
    let has_its_data = facts.data.owner.is_some_and(|owner| owner.member == member.id);
    facts.settings().filter(|values| has_its_data || weakening::listens_beyond_host(values))
}

/// Removes the listeners without TLS that a stopped member's explicit lists leave out. Nothing shows that it had them.
fn without_unlisted(mut stored: SettingValues, plan: &Plan, member: &LiveMember) -> SettingValues {
    for (key, list) in plan.topology.member(&plan.name(member)).map_or_default(lists_of) {
        let all = urls(&stored, &key);
        let unlisted = whole_lists::unlisted(&list, &all);
        let kept = all.iter().filter(|url| url.is_https() || !unlisted.contains(url));
        stored.insert(key, kept.cloned().collect::<Urls>().to_string());
    }
    stored
}

fn is_allowed(plan: &Plan, job: &Job) -> bool {
    plan.requires.weaker_tls || plan.reverted_members.contains(&job.member)
}

/// Builds the warning for a start with these weakenings, or returns `None` if it has none.
fn describe(job: &Job, baseline: &Baseline<'_>, found: &BTreeSet<Weakening>) -> Option<Finding> {
    found.first()?;
    let mut accepted: Vec<_> = found.iter().map(Weakening::accepted).collect();
    accepted.dedup();

    let unlike = if baseline.is_of_peers() {
        "which the other members refuse"
    } else {
        "which it refuses now"
    };
    let message = format!("{} will accept {}, {unlike}", job.member, accepted.join(" and "));
    let warning = Code::WeakensTls.warning(message);
    Some(warning.details(found.iter().filter_map(Weakening::evidence)))
}

/// Turns the warning into a refusal that says how to keep each protection.
fn refusal(warning: Finding, job: &Job, found: &BTreeSet<Weakening>) -> Finding {
    let mut remedies: Vec<_> = found.iter().map(|weakening| weakening.remedy(job)).collect();
    remedies.dedup();
    let refusal = Code::WeakerTlsNotAllowed.refusal(warning.message).details(warning.details);
    remedies.into_iter().fold(refusal, Finding::help)
}

fn offer_consent(refusal: Finding) -> Finding {
    refusal.help("or, if you want that, set `policy.allowWeakerTLS: true` and plan again")
}
