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

/// The command line of `plan`, `apply -f` or `recover`.
#[derive(Clone, Debug, Default)]
pub struct Request {
    /// The kind of plan, with its flags.
    pub task: Task,
    /// The topology file, and its digest.
    pub source: Source,
    /// Warnings about that file.
    pub warnings: Vec<Finding>,
    /// `--allow-outage`.
    pub allow_outage: bool,
    /// `policy.onFailedJoin: remove`, for which a topology has no field.
    pub removes_failed_joins: bool,
    /// `policy.syncSettings`, likewise.
    pub syncs_settings: bool,
    /// `policy.allowOutage`, likewise.
    pub allows_restart_outage: bool,
    /// `policy.minHealthyTime`, likewise.
    pub min_healthy_time: Option<TimeSpan>,
    /// `policy.refresh`, unless `--refresh` or `--no-refresh` says otherwise.
    pub refreshes: bool,
    /// The listen URLs that the file spells out, by member and variable. A topology cannot tell them from the defaults.
    pub listed_listeners: BTreeSet<(Name, String)>,
    /// `hooks`, for which a topology has no field.
    pub hooks: Hooks,
    /// `driver.exec.reboot`, likewise.
    pub reboot_program: Option<Vec<String>>,
    /// `connect.via` and `connect.credentials`, likewise.
    pub access: SshAccess,
}

/// Which planner proposes the steps.
#[derive(Clone, Debug)]
pub enum Task {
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
        /// `--in-place`.
        in_place: bool,
    },
}

/// The flags that ask for more than the file says.
#[derive(Clone, Debug, Default)]
pub struct ChangeRequest {
    /// `--restart` and `--replace`.
    pub members: Requests,
    /// `--reboot`: the members to restart are those whose hosts are rebooted.
    pub reboots: bool,
    /// `--trust`.
    pub trust: Option<String>,
    /// `--downgrade`.
    pub downgrade: bool,
    /// `--sync-settings`.
    pub sync_settings: bool,
    /// `--bootstrap`, and a cluster answers: the plan may only finish that bootstrap.
    pub continues_bootstrap: bool,
    /// The plan must not have a `disarm` step, which formats 1 and 2 lack. The removal of a corrupt member then disarms
    /// its alarm.
    pub omits_disarm: bool,
    /// While the plan of an interrupted apply is made again: the members that it restarts. The hosts have changed since,
    /// and cannot show which those were.
    pub begun_restarts: Option<BTreeSet<Name>>,
    /// Likewise: the members in the order of that apply's steps.
    pub begun_order: Vec<Name>,
    /// The whole change was refused, so only the members named by `--restart` get the file's settings.
    pub only_repairs: bool,
}

/// `--defragment` or `--free-space`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UpkeepRequest {
    /// `--defragment`.
    Defragment {
        /// The members that it names. `None`: `all`.
        members: Option<Vec<Name>>,
        /// `--if-free`.
        if_free: Option<LeastFree>,
    },
    /// `--free-space`.
    FreeSpace,
}

impl Default for Task {
    fn default() -> Self {
        Self::Change(ChangeRequest::default())
    }
}

impl Request {
    /// A digest of what the file says beyond its topology, if it says anything.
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
        if let Task::Change(change) = &self.task { Some(change) } else { None }
    }
}
