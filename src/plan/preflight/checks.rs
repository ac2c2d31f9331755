//! Whether etcd can start on a host: one function for each cause, on the facts alone.

mod certificates;
mod data;
mod network;
mod program;
mod settings;
mod supervisor;
mod trust;

use std::fmt::Display;

use crate::base::finding::{Finding, Severity};
use crate::cluster::observation::LiveMember;
use crate::config::Values;
use crate::evidence::hosts::{HostFacts, Readiness, SettingChange};
use crate::plan::job::Job;
use crate::topology::Topology;

pub(crate) use data::can_be_put_aside;
pub(crate) use settings::{changes_warning, forced, unlike_its_peer};
pub(crate) use supervisor::stays_down;
pub(crate) use trust::{Peer, peers_accept};

/// A start or restart, on its host as the earlier steps leave it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Start<'a> {
    pub topology: &'a Topology,
    /// The members that the cluster lists.
    pub members: &'a [LiveMember],
    pub job: &'a Job,
    pub facts: &'a HostFacts,
    /// All that etcd will start with.
    pub values: &'a Values,
    /// What is written for that.
    pub changes: &'a [SettingChange],
    /// The hosts of the live members.
    pub peers: &'a [&'a Readiness],
}

type Check = fn(&Start<'_>) -> Vec<Finding>;

/// Without these, the other checks would only repeat the cause in other words.
const FIRST: [Check; 2] = [supervisor::can_start, settings::are_understood];

const INSTALLATION: [Check; 13] = [
    settings::allow_a_start,
    settings::timers_fit,
    settings::may_be_written,
    data::is_where_etcd_looks,
    data::is_the_members,
    data::is_accessible,
    program::image_is_there,
    program::takes_its_flags,
    program::has_its_settings,
    certificates::are_configured,
    certificates::are_mounted,
    network::can_listen,
    network::answers_its_probes,
];

const READINESS: [Check; 6] = [
    program::version_fits,
    data::has_room,
    certificates::are_readable,
    certificates::are_valid,
    network::members_reach_each_other,
    what_was_not_checked,
];

impl Start<'_> {
    /// All that stands against this start.
    pub(crate) fn check(&self) -> Vec<Finding> {
        let mut findings = self.run(&FIRST);
        if findings.iter().all(|it| it.severity == Severity::Warning) {
            findings.extend(self.run(&INSTALLATION));
            findings.extend(self.check_readiness());
        }
        findings
    }

    /// The checks that need to know nothing about the supervisor.
    pub(crate) fn check_readiness(&self) -> Vec<Finding> {
        self.run(&READINESS)
    }

    /// What would keep a member that runs from coming back after a reboot.
    pub(crate) fn check_return(&self) -> Vec<Finding> {
        self.run(&[supervisor::can_start, data::is_the_members, certificates::are_readable])
    }

    fn run(&self, checks: &[Check]) -> Vec<Finding> {
        checks.iter().flat_map(|check| check(self)).collect()
    }

    fn host(&self) -> &str {
        &self.job.place().host
    }

    fn refusal(&self, problem: impl Display) -> Finding {
        Finding::refusal("E0512", format!("`{}`: {problem}", self.host()))
    }

    fn get(&self, setting: &str) -> Option<&str> {
        self.values.get(setting).map(String::as_str)
    }
}

/// The other checks pass if they lack their facts, so the operator must learn of that.
fn what_was_not_checked(start: &Start<'_>) -> Vec<Finding> {
    let mut gaps = program::gaps(start);
    gaps.extend(certificates::gaps(start));
    if start.job.is_new() && start.peers.is_empty() {
        gaps.push("version, free space and settings: no member's machine could be compared".into());
    } else if start.job.is_new() && start.facts.readiness.free_kib.is_none() {
        gaps.push("free space: `df` failed".into());
    }
    let message = format!("not everything was checked on `{}`", start.host());
    Vec::from_iter((!gaps.is_empty()).then(|| Finding::warning("W0514", message).details(gaps)))
}
