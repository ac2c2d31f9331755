//! What the operator asks of the planner, besides the topology file.

use crate::model::cluster::member::Name;
use crate::model::evidence::databases::LeastFree;
use crate::model::evidence::hosts::ProbeScope;
use crate::model::topology::TopologyFile;
use crate::plan::diff::Requests;

/// The planner's options from the command line of `plan`, `apply -f` or `recover`.
#[derive(Clone, Debug, Default)]
pub struct PlanRequest {
    /// The kind of plan, with its flags.
    pub task: PlanTask,
    /// Whether `--allow-outage` was given.
    pub allow_outage: bool,
    /// Whether host settings that differ from the file are only reported, or also corrected.
    pub drift: DriftMode,
}

/// Whether a plan corrects drift on the hosts. This is `policy.refresh`, as overridden by the flags.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DriftMode {
    /// Drift causes no restart. It is reported only if the hosts are read for another reason.
    #[default]
    Report,
    /// The hosts are read as far as the driver allows, and drift is corrected where possible: `policy.refresh`, or
    /// `--refresh`.
    Refresh,
}

/// The kind of plan that is requested.
#[derive(Clone, Debug)]
pub enum PlanTask {
    /// Makes the members match the file.
    Change(ChangeRequest),
    /// Frees space, and changes no member.
    Upkeep(UpkeepRequest),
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
    /// The members that `--restart`, `--reboot` and `--replace` name.
    pub members: Requests,
    /// Whether `--reboot` was given. If so, each restart in `members` reboots that member's host.
    pub reboots: bool,
    /// The argument of `--trust`, which says whose data is correct if members hold different data.
    pub trust: Option<String>,
    /// Whether `--downgrade` allows a return to the previous minor version.
    pub downgrade: bool,
    /// Whether `--bootstrap` was given.
    pub bootstrap: bool,
    /// Whether a flag asks to restart the members whose settings differ from the file: `--refresh`.
    pub corrects_drift: bool,
    /// If the flags of a recovery ask only for its rest, with the file that was reviewed: its digest.
    pub file_of_recovery: Option<String>,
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

impl DriftMode {
    /// Returns `Refresh` if `refreshes` is true, and otherwise `Report`.
    pub const fn refresh_if(refreshes: bool) -> Self {
        if refreshes { Self::Refresh } else { Self::Report }
    }

    pub(crate) const fn reads_hosts(self) -> bool {
        matches!(self, Self::Refresh)
    }
}

impl ChangeRequest {
    /// Whether `--restart` is the only flag that names members.
    pub(super) fn only_restarts(&self) -> bool {
        !self.members.restart.is_empty() && self.members.replace.is_empty() && !self.reboots
    }
}

impl PlanRequest {
    /// Returns the request of `apply -f` for this file, with no other flag.
    pub(crate) fn without_flags(file: &TopologyFile) -> Self {
        Self { drift: DriftMode::refresh_if(file.refreshes()), ..Self::default() }
    }

    /// Returns the request of a separate command for the same file. Only `--refresh` or `--no-refresh` carries over.
    pub(crate) const fn for_other_task(&self, task: PlanTask) -> Self {
        Self { task, allow_outage: false, drift: self.drift }
    }

    /// Whether the plan reads all hosts. Only they show whether the file's `tls` section has changed.
    pub(crate) fn reads_hosts(&self, file: &TopologyFile) -> bool {
        self.drift.reads_hosts() || (file.tls.is_some() && self.change().is_some())
    }

    /// Returns which hosts must be tested for a start or a stop, as far as the flags show.
    pub(crate) fn probe_scope(&self) -> ProbeScope {
        match self.change() {
            Some(asked) if !asked.reboots => {
                ProbeScope::Changes(&asked.members.restart | &asked.members.replace)
            }
            _ => ProbeScope::Whole,
        }
    }

    /// Whether the request is only to match the file: no flag names members or asks for a bootstrap.
    pub(crate) fn is_plain_change(&self) -> bool {
        self.change().is_some_and(|asked| asked.members == Requests::default() && !asked.bootstrap)
    }

    /// The flags of a change of members, if that is the task.
    pub(crate) const fn change(&self) -> Option<&ChangeRequest> {
        if let PlanTask::Change(change) = &self.task { Some(change) } else { None }
    }
}
