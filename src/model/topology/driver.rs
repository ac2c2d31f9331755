//! The `driver` section: how etcd is started and stopped on the hosts.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::amount::TimeSpan;
use crate::model::cluster::op::Op;
use crate::model::topology::legacy_keys;

/// How etcd is started and stopped on the hosts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Driver {
    /// The driver to use.
    pub kind: DriverKind,
    /// Settings of the `ssh` driver.
    pub ssh: Option<Ssh>,
    /// Settings of the `exec` driver.
    pub exec: Option<Exec>,
    /// Settings of the `process` driver.
    pub process: Option<Process>,
}

/// The kind of driver that performs the steps on hosts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum DriverKind {
    /// Each step on a host prints a script for you to run.
    #[default]
    Manual,
    /// etcdplan runs each step's script over ssh.
    Ssh,
    /// etcdplan runs your own program for each action.
    Exec,
    /// etcdplan runs etcd as processes on this machine.
    Process,
}

/// The abilities of a driver besides starting and stopping etcd. Where one fits, check it instead of the driver's kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct DriverCapabilities {
    /// The driver reads how etcd is installed on each host. Hosts are then checked before the first step,
    /// settings are compared with the file, and a new member inherits the settings of a peer.
    pub probes_hosts: bool,
    /// The driver streams the data of a move through etcdplan, so it can copy most of the data while the member
    /// still runs.
    pub streams_data: bool,
    /// The driver renames the data that a removed member left in the directory of a joining member.
    pub renames_removed_data: bool,
    /// The driver detects when a new learner has installed its snapshot, so that a stalled learner can be restarted.
    pub sees_snapshots: bool,
    /// etcd runs on this machine, so the files that `host.env` names can be read here.
    pub runs_locally: bool,
}

/// How to log in over ssh. Anything not set here comes from OpenSSH's own configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Ssh {
    /// The user to log in as.
    pub user: Option<String>,
    /// A configuration file to use instead of `~/.ssh/config`; relative to this file.
    pub config_file: Option<String>,
}

/// A program for each action: an argument list, run without a shell. An action that is not
/// configured is done manually.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(transform = legacy_keys::exec_schema)]
pub struct Exec {
    /// Starts a member's process.
    pub start: Option<Vec<String>>,
    /// Stops a member, and prevents it from starting again.
    pub stop: Option<Vec<String>>,
    /// Restarts a member with the settings in this file.
    pub restart: Option<Vec<String>>,
    /// Moves a member's data directory to its new host.
    pub move_data: Option<Vec<String>>,
    /// Clears a member's data directory.
    pub wipe: Option<Vec<String>>,
    /// Prints the output of `etcdplan inspect DIR` on the host; used in a recovery, and before a stop, wipe or restart.
    pub check: Option<Vec<String>>,
    /// Renames a member's data directory to `ETCDPLAN_ASIDE_DIR`.
    pub put_aside: Option<Vec<String>>,
    /// Restores a member's data directory from `ETCDPLAN_BACKUP`.
    pub restore: Option<Vec<String>>,
    /// Reboots a member's host, for `--reboot`.
    pub reboot: Option<Vec<String>>,
    /// How long a program may run, except for `moveData`, `restore` and `reboot`.
    #[serde(default = "TimeSpan::minutes::<2>")]
    pub timeout: TimeSpan,
    /// How long `moveData` and `restore` may take.
    #[serde(default = "TimeSpan::minutes::<60>")]
    pub move_data_timeout: TimeSpan,
}

/// Settings of the `process` driver, which runs etcd on this machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Process {
    /// The etcd program; a bare name is looked up on PATH.
    pub etcd: String,
    /// Where data, logs, and pid files are kept; relative to this file.
    pub root: String,
}

impl Default for Process {
    fn default() -> Self {
        Self { etcd: "etcd".to_owned(), root: ".etcdplan".to_owned() }
    }
}

impl Driver {
    pub(crate) fn capabilities(&self) -> DriverCapabilities {
        let none = DriverCapabilities::default();
        match self.kind {
            DriverKind::Ssh => DriverCapabilities {
                probes_hosts: true,
                streams_data: true,
                renames_removed_data: true,
                sees_snapshots: true,
                ..none
            },
            DriverKind::Process => DriverCapabilities {
                runs_locally: true,
                renames_removed_data: true,
                sees_snapshots: true,
                ..none
            },
            DriverKind::Manual | DriverKind::Exec => none,
        }
    }

    /// Whether the operator has a program that inspects a data directory.
    pub(crate) fn has_check(&self) -> bool {
        self.exec.as_ref().is_some_and(|exec| exec.check.is_some())
    }

    pub(crate) fn reboot_program(&self) -> Option<Vec<String>> {
        self.exec.as_ref()?.reboot.clone()
    }

    pub(crate) fn reads_disks(&self) -> bool {
        matches!(self.kind, DriverKind::Ssh | DriverKind::Process) || self.has_check()
    }

    /// Returns the operator's program for a op, if there is one.
    pub fn program(&self, op: &Op) -> Option<&[String]> {
        let exec = self.exec.as_ref()?;
        match op {
            Op::Start { .. } => exec.start.as_deref(),
            Op::Stop { .. } => exec.stop.as_deref(),
            Op::Restart { .. } => exec.restart.as_deref(),
            Op::MoveData { .. } => exec.move_data.as_deref(),
            Op::Wipe { .. } => exec.wipe.as_deref(),
            Op::PutAside { .. } => exec.put_aside.as_deref(),
            Op::Restore { .. } => exec.restore.as_deref(),
            // This includes `ForceNewCluster`: the `restore` program expects that the old data was renamed.
            _ => None,
        }
    }

    /// Whether the operator performs this op manually.
    pub fn is_by_hand(&self, op: &Op) -> bool {
        match self.kind {
            DriverKind::Manual => true,
            DriverKind::Exec => self.program(op).is_none(),
            DriverKind::Ssh | DriverKind::Process => false,
        }
    }

    /// Whether the operator restores a backup manually. Unlike [`is_by_hand`](Self::is_by_hand), this needs no
    /// op.
    pub(crate) fn restores_by_hand(&self) -> bool {
        let has_program = self.exec.as_ref().is_some_and(|exec| exec.restore.is_some());
        self.kind == DriverKind::Manual || (self.kind == DriverKind::Exec && !has_program)
    }
}

impl Exec {
    /// Returns the programs by their names in the file.
    pub fn programs(&self) -> [(&'static str, Option<&[String]>); 9] {
        [
            ("start", &self.start),
            ("stop", &self.stop),
            ("restart", &self.restart),
            ("moveData", &self.move_data),
            ("wipe", &self.wipe),
            ("check", &self.check),
            ("putAside", &self.put_aside),
            ("restore", &self.restore),
            ("reboot", &self.reboot),
        ]
        .map(|(name, program)| (name, program.as_deref()))
    }
}
