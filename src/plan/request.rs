//! What the operator asks of the planner, besides the topology file.

use std::collections::BTreeSet;

use crate::base::amount::TimeSpan;
use crate::base::finding::Finding;
use crate::base::json;
use crate::base::text::sha256;
use crate::cluster::member::Name;
use crate::evidence::databases::LeastFree;
use crate::plan::Source;
use crate::plan::diff::Requests;
use crate::topology::{Hooks, SshAccess};

/// What `plan`, `apply -f` or `recover` asks of the planner: the flags, and the file's settings that `Topology` lacks.
#[derive(Clone, Debug, Default)]
pub struct PlanRequest {
    /// The kind of plan, with its flags.
    pub task: PlanTask,
    /// The topology file, and its digest.
    pub source: Source,
    /// The warnings from loading the topology file.
    pub warnings: Vec<Finding>,
    /// Whether `--allow-outage` was given.
    pub allow_outage: bool,
    /// Whether the file sets `policy.onFailedJoin: remove`. `Topology` has no field for this.
    pub removes_failed_joins: bool,
    /// Whether the file sets `policy.syncSettings`, or `policy.refresh`, which implies it.
    pub syncs_settings: bool,
    /// Whether the file sets `policy.allowOutage`.
    pub allows_restart_outage: bool,
    /// The file's `policy.minHealthyTime`: how long a canary must stay healthy.
    pub min_healthy_time: Option<TimeSpan>,
    /// Whether the hosts are read for drift: `policy.refresh`, unless `--refresh` or `--no-refresh` overrides it.
    pub refreshes: bool,
    /// The listen URLs that the file spells out, by member and variable. A topology cannot tell them from the defaults.
    pub listed_listeners: BTreeSet<(Name, String)>,
    /// The file's `hooks`. `Topology` has no field for them.
    pub hooks: Hooks,
    /// The file's `driver.exec.reboot`: the program that reboots a host.
    pub reboot_program: Option<Vec<String>>,
    /// The file's `connect.via` and `connect.credentials`: how etcd is reached through its hosts.
    pub access: SshAccess,
}

/// The kind of plan that is requested. It selects the planner that proposes the steps.
#[derive(Clone, Debug)]
pub enum PlanTask {
    /// Makes the members match the file.
    Change(ChangeRequest),
    /// Frees space, and changes no member.
    Upkeep(UpkeepRequest),
    /// Creates the cluster that the file describes, when nothing answers at its URLs.
    Bootstrap,
    /// Stops all members for good.
    Destroy,
    /// Brings back a cluster that has lost its quorum, or rolls one back to a backup.
    Recover {
        /// Whether `--in-place` was given: a survivor continues with `--force-new-cluster`.
        in_place: bool,
    },
}

/// The options of a change of members that do not come from the topology file.
#[derive(Clone, Debug, Default)]
pub struct ChangeRequest {
    /// The members that `--restart` and `--replace` name.
    pub members: Requests,
    /// `--reboot`: the members to restart are those whose hosts are rebooted.
    pub reboots: bool,
    /// The argument of `--trust`, which says whose data is correct if members hold different data.
    pub trust: Option<String>,
    /// Whether `--downgrade` allows a return to the previous minor version.
    pub downgrade: bool,
    /// Whether `--sync-settings` was given: members whose settings differ from the file are restarted.
    pub has_sync_flag: bool,
    /// Whether `--bootstrap` was given. If a cluster answers, the plan may only finish that bootstrap.
    pub continues_bootstrap: bool,
    /// The plan must not have a `disarm` step, which formats 1 and 2 lack. The removal of a corrupt member then disarms
    /// its alarm.
    pub omits_disarm: bool,
    /// The members that an interrupted apply restarts. Set while its plan is rebuilt, because the hosts have changed
    /// since and no longer show which members those were.
    pub begun_restarts: Option<BTreeSet<Name>>,
    /// The members in the order of an interrupted apply's steps. Set while its plan is rebuilt.
    pub begun_order: Vec<Name>,
    /// The whole change was refused, so only the members named by `--restart` get the file's settings.
    pub only_repairs: bool,
}

/// The maintenance that `--defragment` or `--free-space` requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UpkeepRequest {
    /// Defragments members: `--defragment`.
    Defragment {
        /// The members to defragment, or `None` for `all`.
        members: Option<Vec<Name>>,
        /// The threshold of `--if-free`: a member with less space to free is skipped.
        if_free: Option<LeastFree>,
    },
    /// Compacts the history, defragments the members, and disarms the NOSPACE alarm: `--free-space`.
    FreeSpace,
}

impl Default for PlanTask {
    fn default() -> Self {
        Self::Change(ChangeRequest::default())
    }
}

impl PlanRequest {
    /// Returns a digest of the file's hooks, `onFailedJoin`, `syncSettings` and ssh access, or `None` if all have their
    /// defaults.
    pub(super) fn extras_digest(&self) -> Option<String> {
        let extras = (self.hooks.clone(), self.removes_failed_joins, self.syncs_settings);
        if self.access.is_needed() {
            return Some(sha256(json::write(&(extras, &self.access)).as_bytes()));
        }
        (!json::is_default(&extras)).then(|| sha256(json::write(&extras).as_bytes()))
    }

    pub(super) fn reboots(&self) -> bool {
        self.change().is_some_and(|change| change.reboots)
    }

    /// The flags of a change of members, if that is the task.
    pub(crate) const fn change(&self) -> Option<&ChangeRequest> {
        if let PlanTask::Change(change) = &self.task { Some(change) } else { None }
    }
}
