//! Whether etcd can start on a host. Each cause of failure has one function, which reads only the collected
//! facts.

mod certificates;
mod container;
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

pub(crate) use container::compose_would_start;
pub(crate) use settings::{changes_warning, forced, unlike_its_peer, would_not_join};
pub(crate) use supervisor::stays_down;
pub(crate) use trust::{Peer, peers_accept};

/// A start or restart to check, with its host in the state that the earlier steps leave behind.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Start<'a> {
    pub topology: &'a Topology,
    /// The members that the cluster lists.
    pub members: &'a [LiveMember],
    pub job: &'a Job,
    pub facts: &'a HostFacts,
    /// All settings that etcd will start with.
    pub values: &'a Values,
    /// The changes that are written to the host before the start.
    pub changes: &'a [SettingChange],
    /// What was found on the hosts of the live members.
    pub peers: &'a [&'a Readiness],
    /// The hook `install` has yet to provide the etcd that starts. That etcd is checked afterwards.
    pub awaits_install: bool,
}

type Check = fn(&Start<'_>) -> Vec<Finding>;

/// If one of these checks fails, the others are skipped: they would only report the same cause in other words.
const PREREQUISITES: [Check; 2] = [supervisor::can_start, settings::are_understood];

const INSTALLATION: [Check; 18] = [
    container::has_no_second_owner,
    container::has_a_file,
    network::is_reachable_in_container,
    settings::allow_a_start,
    settings::timers_fit,
    settings::may_be_written,
    data::directory_matches_settings,
    data::belongs_to_member,
    data::is_accessible,
    data::is_writable_for_unit,
    program::image_is_present,
    program::accepts_flags,
    program::has_no_removed_settings,
    certificates::are_configured,
    certificates::are_mounted,
    network::can_listen,
    network::listens_no_wider,
    network::serves_kubelet_probes,
];

const READINESS: [Check; 9] = [
    program::runs,
    program::version_fits,
    data::has_room,
    data::fits_quota,
    certificates::are_readable,
    certificates::match_their_keys,
    certificates::are_valid,
    network::members_reach_each_other,
    warn_about_skipped_checks,
];

impl Start<'_> {
    /// Runs all checks of this start.
    pub(crate) fn check(&self) -> Vec<Finding> {
        if let Some(obstacle) = container::obstacle_to_start(self) {
            return obstacle.into();
        }
        let mut findings = self.run(&PREREQUISITES);
        if findings.iter().all(|finding| finding.severity == Severity::Warning) {
            findings.extend(self.run(&INSTALLATION));
            findings.extend(self.check_readiness());
        }
        findings
    }

    /// Runs only the checks that do not depend on the supervisor.
    pub(crate) fn check_readiness(&self) -> Vec<Finding> {
        self.run(&READINESS)
    }

    /// Finds what would keep a running member from starting again after a reboot.
    pub(crate) fn check_return(&self) -> Vec<Finding> {
        if let Some(obstacle) = container::obstacle_to_start(self) {
            return obstacle.into();
        }
        self.run(&[
            supervisor::can_start,
            data::belongs_to_member,
            certificates::are_readable,
            certificates::match_their_keys,
        ])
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

/// Warns about missing facts. A check passes when its facts are missing, so the operator must be told.
fn warn_about_skipped_checks(start: &Start<'_>) -> Vec<Finding> {
    let mut gaps = program::gaps(start);
    gaps.extend(certificates::gaps(start));
    gaps.extend(network::gaps(start));
    if start.job.is_new() && start.peers.is_empty() {
        gaps.push("version, free space and settings: no existing member's host was available for comparison".into());
    } else if start.job.is_new() && start.facts.readiness.free_kib.is_none() {
        gaps.push("free space: `df` failed".into());
    }
    let message = format!("not everything was checked on `{}`", start.host());
    Vec::from_iter((!gaps.is_empty()).then(|| Finding::warning("W0514", message).details(gaps)))
}
