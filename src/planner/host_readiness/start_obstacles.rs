//! Checks whether etcd will start on a host. Each cause of failure has one function, which reads only facts.
//!
//! The caller decides what an obstacle means: `preflight.rs` refuses a plan for a certain one, and warns of the others.
//! `diagnosis/outage.rs` explains an outage with them.

mod boot;
mod cause;
mod certificates;
mod container;
mod data;
mod disks;
mod installed_version;
mod missing_data;
mod network;
mod peer_certificates;
mod program;
mod secrets;
mod selinux;
mod setting_rules;
mod settings;
mod supervisor;
mod unprepared;

use std::fmt::Display;

use crate::base::finding::{Code, Finding, Severity};
use crate::base::help::Hint;
use crate::model::cluster::observation::LiveMember;
use crate::model::etcd_config::SettingValues;
use crate::model::evidence::hosts::{HostFacts, HostReadiness, SettingChange};
use crate::model::topology::{DriverKind, Topology};
use crate::plan::job::Job;

pub(crate) use boot::would_change_version;
pub(crate) use cause::FailureCause;
pub(crate) use container::compose_would_start;
pub(crate) use disks::{WAL_KIB, block_stop, room_for_new_member, shortages_for_new_member};
pub(crate) use installed_version::check_next_version;
pub(crate) use missing_data::ways_to_find_data;
pub(crate) use network::occupies_port;
pub(crate) use peer_certificates::{FIT_THE_PEERS, PeerWithSettings, peers_accept};
pub(crate) use setting_rules::{current_problems, tolerated_problems};
pub(crate) use settings::{changes_warning, forced, has_urls, unlike_its_peer, would_not_join};
pub(crate) use supervisor::{PUT_MANIFEST_BACK, stays_down};
pub(crate) use unprepared::{NewHost, NewHostObstacles, Preparer};

/// A start or restart to check, with its host in the state that the earlier steps leave behind.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StartContext<'a> {
    pub occasion: StartTrigger,
    pub topology: &'a Topology,
    /// The members that the cluster lists. Empty in the ssh driver's last check before a start.
    pub members: &'a [LiveMember],
    pub job: &'a Job,
    pub facts: &'a HostFacts,
    /// All settings that etcd will start with.
    pub values: &'a SettingValues,
    /// The changes that are written to the host before the start.
    pub changes: &'a [SettingChange],
    /// The readiness facts of the peers' hosts. Empty if no peer is available, or if the caller checks this host alone.
    pub peers: &'a [&'a HostReadiness],
    /// Whether the `install` hook has yet to install the etcd for this start. That etcd is checked afterwards.
    pub awaits_install: bool,
    /// Whether the file is known to have no `install` hook, so that a finding may suggest one.
    pub lacks_install_hook: bool,
}

/// The event that starts etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StartTrigger {
    /// The supervisor starts etcd by itself, as after a crash.
    AsItIs,
    /// A step writes its changes, and starts etcd.
    AsPlanned,
    /// The host boots.
    AfterBoot,
}

/// A problem that prevents a start, or may prevent it.
#[derive(Clone, Debug)]
pub(crate) struct StartObstacle {
    pub cause: FailureCause,
    /// The description of the problem, with the evidence as details and the remedy as hints.
    pub finding: Finding,
}

impl StartObstacle {
    pub(crate) fn is_certain(&self) -> bool {
        self.finding.severity > Severity::Warning
    }
}

type StartCheck = (FailureCause, fn(&StartContext<'_>) -> Vec<Finding>);

/// The checks that most others depend on. If one fails, most other findings are dropped, because they would only report
/// the same cause in other words.
const PREREQUISITES: &[StartCheck] = &[
    (FailureCause::Program, program::exists),
    (FailureCause::Supervisor, supervisor::can_start),
    (FailureCause::Unsupported, settings::are_understood),
    (FailureCause::Settings, settings::are_not_lost),
];

const BOOT: &[StartCheck] = &[
    (FailureCause::Supervisor, boot::starts_etcd),
    (FailureCause::Program, boot::keeps_version),
    (FailureCause::Settings, boot::keeps_settings),
];

const INSTALLATION: &[StartCheck] = &[
    (FailureCause::Supervisor, container::has_no_second_owner),
    (FailureCause::Settings, container::has_a_file),
    (FailureCause::Supervisor, container::can_be_made_again),
    (FailureCause::Address, network::is_reachable_in_container),
    (FailureCause::Settings, settings::allow_a_start),
    (FailureCause::Settings, settings::have_valid_values),
    (FailureCause::Settings, setting_rules::refusals),
    (FailureCause::Settings, settings::pass_validation),
    (FailureCause::Settings, settings::may_be_written),
    (FailureCause::Settings, secrets::stay_private),
    (FailureCause::Settings, data::directory_matches_settings),
    (FailureCause::Mount, disks::survive_a_boot),
    (FailureCause::Mount, disks::are_awaited),
    (FailureCause::Mount, disks::can_create_wal),
    (FailureCause::UnwritableDisk, disks::take_writes),
    (FailureCause::DamagedData, data::is_readable),
    (FailureCause::MissingData, data::belongs_to_member),
    (FailureCause::Rights, data::is_accessible),
    (FailureCause::Rights, data::is_writable_for_unit),
    (FailureCause::Rights, selinux::allows_the_start),
    (FailureCause::Program, program::image_is_present),
    (FailureCause::Settings, program::accepts_flags),
    (FailureCause::Settings, program::has_no_removed_settings),
    (FailureCause::Certificates, certificates::are_configured),
    (FailureCause::Certificates, certificates::are_mounted),
    (FailureCause::Address, network::can_listen),
    (FailureCause::Address, network::listens_at_its_urls),
    (FailureCause::Address, network::can_share_client_port),
    (FailureCause::Address, network::listens_no_wider),
    (FailureCause::Address, network::closes_listeners),
    (FailureCause::Address, network::serves_kubelet_probes),
];

/// The checks that do not depend on the supervisor.
const READINESS: &[StartCheck] = &[
    (FailureCause::Program, program::runs),
    (FailureCause::Program, program::version_fits),
    (FailureCause::FullDisk, disks::has_room),
    (FailureCause::Settings, data::fits_quota),
    (FailureCause::Certificates, certificates::are_readable),
    (FailureCause::Certificates, certificates::match_their_keys),
    (FailureCause::Certificates, certificates::are_valid),
    (FailureCause::Names, network::names_resolve),
    (FailureCause::Network, network::members_reach_each_other),
    (FailureCause::Unsupported, warn_about_skipped_checks),
];

/// Runs all checks for a start, and returns the obstacles that they find.
pub(crate) fn obstacles(start: &StartContext<'_>) -> Vec<StartObstacle> {
    if let Some(finding) = missing_data::refusal(start) {
        let mounts = start.run(&[(FailureCause::Mount, disks::survive_a_boot)]);
        return [mounts, vec![StartObstacle { cause: FailureCause::MissingData, finding }]]
            .concat();
    }

    let of_boot =
        if start.occasion == StartTrigger::AfterBoot { start.run(BOOT) } else { Vec::new() };
    let mut found = match container::obstacle_to_start(start) {
        Some(finding) => {
            let is_down = start.facts.supervisor.container().is_some_and(|own| !own.is_engine_up);
            vec![StartObstacle {
                cause: if is_down { FailureCause::Supervisor } else { FailureCause::Unsupported },
                finding,
            }]
        }
        None => start.run(PREREQUISITES),
    };

    let is_blocked = found.iter().any(StartObstacle::is_certain);
    let mut others = [start.run(INSTALLATION), start.run(READINESS)].concat();
    others.retain(|other| !is_blocked || start.is_independent(other));
    found.extend(others);

    // Without its manifest, a pod seems to lack every setting.
    if found.iter().any(StartObstacle::is_certain)
        && let Some(finding) = supervisor::missing_manifest(start)
    {
        found.retain(|it| {
            use FailureCause::{Address, Certificates, Program, Settings, Unsupported};
            ![Address, Certificates, Program, Settings, Unsupported].contains(&it.cause)
        });
        found.insert(0, StartObstacle { cause: FailureCause::Supervisor, finding });
    }

    // `doctor` also reads the hosts of a file that has that driver.
    if start.topology.driver.kind == DriverKind::Exec {
        let exec = Hint::from(container::EXEC_HELP);
        for obstacle in &mut found {
            obstacle.finding.help.retain(|help| *help != exec);
        }
    }

    // If all settings are lost, that is said first.
    if settings::are_not_lost(start).is_empty() { [of_boot, found] } else { [found, of_boot] }
        .concat()
}

impl StartContext<'_> {
    /// Whether an obstacle will still be there once a missing prerequisite is in place.
    fn is_independent(&self, obstacle: &StartObstacle) -> bool {
        use FailureCause::{Certificates, FullDisk, Mount, Rights, UnwritableDisk};
        let HostFacts { stored, supervisor_runs_other_data, readiness, .. } = self.facts;
        let is_known = stored.as_ref().is_some_and(|stored| has_urls(&stored.values()));
        is_known
            && !supervisor_runs_other_data
            && !readiness.lacks_account
            && obstacle.is_certain()
            && [Certificates, FullDisk, Mount, Rights, UnwritableDisk].contains(&obstacle.cause)
    }

    fn run(&self, checks: &[StartCheck]) -> Vec<StartObstacle> {
        let run = |&(cause, check): &StartCheck| {
            check(self).into_iter().map(move |finding| StartObstacle { cause, finding })
        };
        checks.iter().flat_map(run).collect()
    }

    fn host(&self) -> &str {
        &self.job.place().host
    }

    fn refusal(&self, problem: impl Display) -> Finding {
        Code::HostNotReady.refusal(format!("`{}`: {problem}", self.host()))
    }

    fn warning(&self, code: Code, problem: impl Display) -> Finding {
        code.warning(format!("`{}`: {problem}", self.host()))
    }

    fn get(&self, setting: &str) -> Option<&str> {
        self.values.get(setting).map(String::as_str)
    }
}

pub(super) fn as_warning(code: Code, finding: Finding) -> Finding {
    Finding { severity: Severity::Warning, code: code.as_str().into(), ..finding }
}

/// Warns about missing facts. A check passes when its facts are missing, so the operator must be told.
fn warn_about_skipped_checks(start: &StartContext<'_>) -> Vec<Finding> {
    let mut gaps = program::gaps(start);
    gaps.extend(certificates::gaps(start));
    gaps.extend(network::gaps(start));
    gaps.extend(selinux::gap(start));
    if start.job.is_new() && start.peers.is_empty() {
        gaps.push("version, free space and settings: no existing member's host was available for comparison".into());
    } else if start.job.is_new() && start.facts.readiness.free_kib.is_none() {
        gaps.push("free space: the file system does not show it".into());
    }

    let message = format!("not everything was checked on `{}`", start.host());
    Vec::from_iter((!gaps.is_empty()).then(|| Code::CheckSkipped.warning(message).details(gaps)))
}
