//! Applies the rules of `model/etcd_config/rules.rs` to all settings of a host, wherever they are stored.

use crate::base::finding::{Code, Finding};
use crate::base::version::Version;
use crate::model::etcd_config::{
    MemberSettings, SettingEffect, SettingName, SettingProblem, SettingValues,
};
use crate::model::evidence::hosts::HostFacts;
use crate::model::topology::MemberSpec;
use crate::planner::host_readiness::start_obstacles::{StartContext, StartTrigger, program};

/// Refuses settings that would certainly make etcd exit, and new ones that would block requests or be ignored.
pub(super) fn refusals(start: &StartContext<'_>) -> Vec<Finding> {
    let next = next_settings(start);
    let refused = next.problems().into_iter().filter(|problem| is_refused(start, &next, problem));
    let findings = refused.map(|SettingProblem { effect, mistake, .. }| {
        let mut refusal = start.refusal(mistake.problem).help(mistake.remedy);
        if effect != SettingEffect::Exits {
            refusal.code = Code::SettingCannotWork.as_str().into();
        }
        refusal
    });
    findings.collect()
}

/// Returns the problems in a starting member's settings that get a warning instead of a refusal.
pub(crate) fn tolerated_problems(start: &StartContext<'_>) -> Vec<SettingProblem> {
    let next = next_settings(start);
    let mut problems = next.problems();
    problems.retain(|problem| {
        if is_refused(start, &next, problem) {
            return false;
        }
        if start.facts.settings().is_none() {
            return problem.is_likely();
        }
        // An exit that is not refused has been disproved by the running etcd.
        problem.effect != SettingEffect::Exits
    });
    problems
}

/// Returns the problems in a member's current settings, or `None` if those settings are unknown.
pub(crate) fn current_problems(
    facts: &HostFacts,
    entry: Option<&MemberSpec>,
    running_version: Option<Version>,
) -> Option<Vec<SettingProblem>> {
    let values = facts.settings_in_use()?;
    let version = running_version.or(facts.readiness.version);
    Some(host_settings(facts, entry, values, version).problems())
}

/// Returns the settings that etcd is known to accept because it runs with them now. Returns `None` if a different
/// version may start next.
pub(super) fn proven<'a>(start: &StartContext<'a>) -> Option<&'a SettingValues> {
    let runs = start.job.live.as_ref()?.version?;
    let is_same = start.facts.readiness.version == Some(runs)
        && start.job.op().started_version(None).is_none_or(|next| next == runs);
    if !is_same {
        return None;
    }
    start.facts.running()
}

fn is_refused(start: &StartContext<'_>, next: &MemberSettings, problem: &SettingProblem) -> bool {
    let (facts, entry) = (start.facts, start.job.entry.as_ref());
    let has_it = |values: SettingValues| {
        host_settings(facts, entry, values, next.version).problems().contains(problem)
    };
    // A new member inherits its problems from a peer, and one that is down is better started than left down.
    let restarts =
        facts.process.is_some() && !start.job.is_new() && start.occasion != StartTrigger::AsItIs;

    match problem.effect {
        SettingEffect::Exits => {
            // Behind a wrapper, a setting that looks absent may be there.
            let is_certain = problem.assumed.is_none() || facts.settings().is_some();
            is_certain && !proven(start).cloned().is_some_and(has_it)
        }
        SettingEffect::BlocksRequests => {
            let current = current_problems(facts, entry, next.running_version);
            restarts && !current.is_some_and(|current| current.contains(problem))
        }
        // The stored key is the only evidence that it was applied, so the run would report a false success.
        SettingEffect::Ignored => {
            restarts && next.uses_config_file() && !facts.settings().is_some_and(has_it)
        }
        SettingEffect::EndlessRetention | SettingEffect::Risky => false,
    }
}

fn next_settings(start: &StartContext<'_>) -> MemberSettings {
    let running_version = start.job.live.as_ref().and_then(|live| live.version);
    let version = program::next_version(start).or(running_version);
    let settings =
        host_settings(start.facts, start.job.entry.as_ref(), start.values.clone(), version);
    MemberSettings { running_version, ..settings }
}

fn host_settings(
    facts: &HostFacts,
    entry: Option<&MemberSpec>,
    values: SettingValues,
    version: Option<Version>,
) -> MemberSettings {
    let key_algorithm = |setting: &str| {
        let path = facts.supervisor.host_path(values.get(setting)?)?;
        facts.certificate_at(&path)?.key_algorithm()
    };
    let requested = entry.iter().flat_map(|entry| entry.host.env.keys());

    MemberSettings {
        server_key: key_algorithm("ETCD_CERT_FILE"),
        peer_key: key_algorithm("ETCD_PEER_CERT_FILE"),
        requested: requested.map(|name| SettingName::from_variable(name)).collect(),
        values,
        version,
        running_version: None,
    }
}
