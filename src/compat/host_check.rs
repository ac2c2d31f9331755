//! `machines::preflight`: judges the results of a host check that the caller has run.

pub(super) mod facts;

use std::collections::BTreeMap;

use crate::base::finding::{Code, Finding};
use crate::cluster::member::MemberId;
use crate::cluster::op::Op;
use crate::compat::host_check::facts::{Facts, HostCheckKind};
use crate::compat::job::Job;
use crate::config::{SettingName, SettingValues};
use crate::evidence::hosts::HostFacts;
use crate::plan::start_obstacles::{StartContext, StartTrigger};
use crate::plan::{Plan, Step};

/// The results of checking each member's host, by member id.
pub type Peers = BTreeMap<MemberId, Facts>;

/// Judges the `facts` from the caller's check of a host on which `job` will start etcd, and returns all findings.
pub fn judge(plan: &Plan, job: &Job, facts: &Facts, peers: &Peers) -> Vec<Finding> {
    let host = &job.place().host;
    let makes_room = |step: &Step| {
        let kind = step.op();
        matches!(kind, Op::Stop { at } | Op::Wipe { at } | Op::PutAside { at, .. } if at.host == *host)
    };
    let is_cleared = plan.steps.iter().take(job.step).any(makes_room);
    let obstacles = facts.problems.iter().filter(|problem| match problem.check {
        HostCheckKind::Room => !is_cleared,
        HostCheckKind::Settings => false,
        HostCheckKind::Other => true,
    });
    let mut findings: Vec<_> = obstacles.map(|problem| problem.finding.clone()).collect();

    let settings = facts.settings.iter().chain(&facts.new_settings);
    let values: SettingValues =
        settings.map(|(name, value)| (SettingName::from_variable(name), value.clone())).collect();
    let start = StartContext {
        occasion: StartTrigger::AsPlanned,
        awaits_install: false,
        lacks_install_hook: false,
        topology: &plan.topology,
        members: &plan.base.members,
        job: &job.for_engine(),
        facts: &HostFacts { readiness: facts.readiness.clone(), ..HostFacts::default() },
        values: &values,
        changes: &[],
        peers: &peers.values().map(|peer| &peer.readiness).collect::<Vec<_>>(),
    };
    findings.extend(start.check_readiness());

    findings.extend(changed_settings(host, facts));
    findings
}

/// Returns a finding that lists the settings that will change on `host`, if there are any.
fn changed_settings(host: &str, facts: &Facts) -> Option<Finding> {
    let refused = facts.problems.iter().find(|problem| problem.check == HostCheckKind::Settings);
    let change =
        || Code::SettingsWillChange.warning(format!("the settings of etcd on `{host}` change"));
    let lines = facts.new_settings.iter().flat_map(|(name, new)| {
        let old = facts.settings.get(name).map(|old| format!("- {name}={old}"));
        old.into_iter().chain([format!("+ {name}={new}")])
    });

    let finding = refused.map_or_else(change, |problem| problem.finding.clone()).details(lines);
    (!facts.new_settings.is_empty()).then_some(finding)
}
