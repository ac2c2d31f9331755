//! Which files of `shell/` make up each script.
//!
//! A script is one main part and the files with the functions that it calls. The files are copied verbatim, so a
//! change of a comment in `shell/` changes what operators see.
//!
//! The variable `SUPERVISOR` is `unit`, `pod` or `container`, and chooses the functions that start and stop etcd.
//!
//! `is_its_unit` and `has_no_other_supervisor` have two definitions, in `stop/other_starters_*.sh`: by hand, the script
//! searches the host, and over ssh the probe has done so. A [`ScriptRecipe`] includes one of them.

use crate::live::drivers::script::host::{ScriptInputs, ScriptSupervisor};
use crate::model::cluster::op::Op;
use crate::model::topology::{DataPolicy, MemberSpec};
use crate::plan::job::Job;

/// Includes the text of a file in `shell/`, given its path without `.sh`.
macro_rules! file {
    ($name:literal) => {
        include_str!(concat!("../shell/", $name, ".sh"))
    };
}

/// A file of shell functions. A script has them in the order of the variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ShellFile {
    MemberData,
    LockHost,
    Systemd,
    CheckData,
    KillProcesses,
    RetryAndReport,
    StartUnit,
    Supervisor,
    StopUnit,
    Boot,
    Selinux,
    // Only over ssh.
    OtherStartersOverSsh,
    WriteSettingsOverSsh,
    Originals,
    StopPod,
    StartPod,
    NewProcess,
    Engine,
    StopContainer,
    StartContainer,
    ProbeContainers,
    ProbeDisks,
    ProbeLastStart,
    ProbeCrashes,
    ProbeCredentials,
    Probe,
    FindTools,
    Transfer,
    ApiServer,
    WriteFiles,
    // Never over ssh: these read settings in the shell.
    UnitSettings,
    PodManifests,
    OtherStartersByHand,
    WriteSettingsByHand,
    StartProcess,
    CheckEtcdVersion,
    CheckForceNewCluster,
    ReportProblems,
    /// Finds the member's data directory and unit. It runs before `main` and calls the other parts, so it comes last.
    FindDataDirAndUnit,
}

/// The parts that make up the probe's shell functions.
pub(super) const PROBE: [ShellFile; 17] = [
    ShellFile::Engine,
    ShellFile::StopPod,
    ShellFile::StopContainer,
    ShellFile::ProbeContainers,
    ShellFile::ProbeDisks,
    ShellFile::Selinux,
    ShellFile::ProbeLastStart,
    ShellFile::ProbeCrashes,
    ShellFile::ProbeCredentials,
    ShellFile::Boot,
    ShellFile::MemberData,
    ShellFile::Systemd,
    ShellFile::Supervisor,
    ShellFile::StopUnit,
    ShellFile::OtherStartersOverSsh,
    ShellFile::Probe,
    ShellFile::FindTools,
];

/// The main part of a script, and the files with the functions that it calls.
pub(super) struct ScriptRecipe {
    pub verb: &'static str,
    pub main: &'static str,
    pub parts: Vec<ShellFile>,
}

/// What a job does to the supervisor of etcd.
#[derive(Clone, Copy, PartialEq)]
enum SupervisorUse {
    Starts,
    Stops,
    /// The job removes data, so nothing may start the member again.
    KeepsDown,
    OnlyData,
}

impl ScriptRecipe {
    pub(super) fn by_hand(job: &Job, host: &ScriptInputs) -> Self {
        let (mut recipe, role) = Self::for_job(job, file!("start/main_by_hand"));
        let moves = |entry: &MemberSpec| {
            entry.data == DataPolicy::Copy && entry.address() != job.place().host
        };
        if role == SupervisorUse::Stops
            && host.data_dir.is_none()
            && job.entry.as_ref().is_some_and(moves)
        {
            recipe.main = concat!(file!("move_data/check_before_stop"), file!("stop/main"));
        }

        recipe.with_parts_by_hand(role, host)
    }

    pub(super) fn over_ssh(job: &Job, host: &ScriptInputs) -> Self {
        let (mut recipe, role) = Self::for_job(job, file!("start/main_over_ssh"));
        let parts = &mut recipe.parts;
        match role {
            SupervisorUse::Starts => {
                parts.extend([
                    ShellFile::CheckData,
                    ShellFile::WriteSettingsOverSsh,
                    ShellFile::Originals,
                    ShellFile::RetryAndReport,
                ]);
                parts.extend::<&[ShellFile]>(match host.runner {
                    Some(ScriptSupervisor::Pod(_)) => {
                        &[ShellFile::StopPod, ShellFile::StartPod, ShellFile::NewProcess]
                    }
                    _ => &[ShellFile::Systemd, ShellFile::StartUnit],
                });
                if let Some(ScriptSupervisor::Container(..)) = host.runner {
                    parts.extend([
                        ShellFile::Engine,
                        ShellFile::StartContainer,
                        ShellFile::NewProcess,
                    ]);
                }
            }
            SupervisorUse::Stops | SupervisorUse::KeepsDown => {
                parts.extend([
                    ShellFile::KillProcesses,
                    ShellFile::Supervisor,
                    ShellFile::OtherStartersOverSsh,
                ]);
                parts.extend::<&[ShellFile]>(match host.runner {
                    Some(ScriptSupervisor::Pod(_)) => &[ShellFile::StopPod],
                    _ => &[ShellFile::Systemd, ShellFile::StopUnit],
                });
                if let Some(ScriptSupervisor::Container(..)) = host.runner {
                    parts.extend([ShellFile::Engine, ShellFile::StopContainer]);
                }
            }
            SupervisorUse::OnlyData => {}
        }

        recipe
    }

    pub(super) fn reboot_by_hand() -> Self {
        let parts = vec![
            ShellFile::MemberData,
            ShellFile::LockHost,
            ShellFile::Systemd,
            ShellFile::CheckData,
            ShellFile::Boot,
            ShellFile::UnitSettings,
            ShellFile::PodManifests,
            ShellFile::Selinux,
            ShellFile::CheckEtcdVersion,
            ShellFile::CheckForceNewCluster,
            ShellFile::FindDataDirAndUnit,
        ];
        Self { verb: "reboot the host of", main: file!("reboot/main_by_hand"), parts }
    }

    pub(super) fn reboot_over_ssh() -> Self {
        let parts =
            vec![ShellFile::MemberData, ShellFile::LockHost, ShellFile::CheckData, ShellFile::Boot];
        Self { verb: "reboot the host of", main: file!("reboot/main_over_ssh"), parts }
    }

    pub(super) fn leave_source(host: &ScriptInputs) -> Self {
        let recipe = Self {
            verb: "stop",
            main: file!("move_data/keep_source_down"),
            parts: vec![ShellFile::MemberData, ShellFile::LockHost],
        };
        recipe.with_parts_by_hand(SupervisorUse::KeepsDown, host)
    }

    pub(super) fn locate_source(host: &ScriptInputs) -> Self {
        let main = file!("move_data/locate_source");
        Self { verb: "find", main, parts: vec![ShellFile::MemberData] }
            .with_parts_by_hand(SupervisorUse::OnlyData, host)
    }

    /// The recipe for a data transfer. It includes the stop functions, with which the old host keeps the member down.
    pub(super) fn of_transfer(job: &Job, host: &ScriptInputs, main: &'static str) -> Self {
        let stop = job.stop_at(job.place());
        let mut parts = Self::over_ssh(&stop, host).parts;
        parts.push(ShellFile::Transfer);
        Self { verb: "move the data of", main, parts }
    }

    pub(super) fn check_not_forced() -> Self {
        let parts = vec![
            ShellFile::MemberData,
            ShellFile::Systemd,
            ShellFile::UnitSettings,
            ShellFile::PodManifests,
            ShellFile::Selinux,
            ShellFile::CheckEtcdVersion,
            ShellFile::CheckForceNewCluster,
            ShellFile::ReportProblems,
        ];
        let main = "report_problems is_not_forced program_fits\necho end";
        Self { verb: "inspect", main, parts }
    }

    /// Picks the main part for a job, and tells how the job uses the supervisor. `start` is the main part for a start
    /// or restart.
    fn for_job(job: &Job, start: &'static str) -> (Self, SupervisorUse) {
        let (verb, main, role) = match job.op() {
            Op::Start { .. } => ("start", start, SupervisorUse::Starts),
            Op::Restart { .. } => ("restart", start, SupervisorUse::Starts),
            Op::Stop { .. } => ("stop", file!("stop/main"), SupervisorUse::Stops),
            Op::Wipe { .. } => {
                ("delete the data of", file!("remove_data/wipe"), SupervisorUse::KeepsDown)
            }
            Op::MoveData { .. } => {
                ("move the data of", file!("move_data/main_by_hand"), SupervisorUse::OnlyData)
            }
            Op::PutAside { .. } => {
                let main = match job.quarantine_suffix() {
                    Some(_) => file!("remove_data/put_aside_differing"),
                    None => file!("remove_data/put_aside_for_recovery"),
                };
                ("rename the data directory of", main, SupervisorUse::KeepsDown)
            }
            Op::ForceNewCluster { .. } => {
                ("drop the peers of", file!("recover/force_new_cluster"), SupervisorUse::OnlyData)
            }
            Op::Restore { .. } => {
                ("restore the data of", file!("recover/restore"), SupervisorUse::OnlyData)
            }
            // Steps that use etcd's API have no script, and a reboot has scripts of its own.
            Op::Reboot { .. }
            | Op::AddLearner { .. }
            | Op::Promote
            | Op::MoveLeader { .. }
            | Op::UpdatePeerUrls { .. }
            | Op::Remove
            | Op::Backup { .. }
            | Op::Compact { .. }
            | Op::Defragment { .. }
            | Op::Disarm { .. }
            | Op::EnableDowngrade { .. }
            | Op::CancelDowngrade => ("work on", "exit 1", SupervisorUse::OnlyData),
        };

        (Self { verb, main, parts: vec![ShellFile::MemberData, ShellFile::LockHost] }, role)
    }

    /// Adds the parts that a script needs on a host that was not probed.
    fn with_parts_by_hand(mut self, role: SupervisorUse, host: &ScriptInputs) -> Self {
        self.parts.extend::<&[ShellFile]>(match role {
            SupervisorUse::Starts => &[
                ShellFile::CheckData,
                ShellFile::KillProcesses,
                ShellFile::RetryAndReport,
                ShellFile::StartUnit,
                ShellFile::StartProcess,
                ShellFile::WriteSettingsByHand,
                ShellFile::Selinux,
                ShellFile::CheckEtcdVersion,
                ShellFile::CheckForceNewCluster,
            ],
            SupervisorUse::Stops | SupervisorUse::KeepsDown => &[
                ShellFile::KillProcesses,
                ShellFile::Supervisor,
                ShellFile::StopUnit,
                ShellFile::OtherStartersByHand,
            ],
            SupervisorUse::OnlyData => &[],
        });

        let finds =
            host.data_dir.is_none() || (host.runner.is_none() && role != SupervisorUse::OnlyData);
        if finds || role != SupervisorUse::OnlyData {
            self.parts.extend([
                ShellFile::Systemd,
                ShellFile::UnitSettings,
                ShellFile::PodManifests,
            ]);
        }
        self.parts.extend(finds.then_some(ShellFile::FindDataDirAndUnit));
        self
    }
}

impl ShellFile {
    pub(super) fn joined(parts: &[Self]) -> String {
        let mut parts = parts.to_vec();
        parts.sort();
        parts.into_iter().map(Self::text).collect::<Vec<_>>().join("\n")
    }

    const fn text(self) -> &'static str {
        match self {
            Self::MemberData => {
                concat!(file!("common/member_data"), "\n", file!("common/selinux_labels"))
            }
            Self::LockHost => file!("common/lock_host"),
            Self::Systemd => file!("common/systemd"),
            Self::CheckData => file!("start/check_data"),
            Self::KillProcesses => file!("stop/kill_processes"),
            Self::RetryAndReport => file!("start/retry_and_report"),
            Self::StartUnit => file!("start/systemd_unit"),
            Self::Supervisor => file!("stop/supervisor"),
            Self::StopUnit => file!("stop/systemd_unit"),
            Self::Boot => file!("reboot/boot"),
            Self::Selinux => file!("discover/selinux"),
            Self::OtherStartersOverSsh => file!("stop/other_starters_over_ssh"),
            Self::WriteSettingsOverSsh => file!("start/write_settings_over_ssh"),
            Self::Originals => file!("start/originals"),
            Self::StopPod => file!("stop/static_pod"),
            Self::StartPod => file!("start/static_pod"),
            Self::NewProcess => file!("start/new_process"),
            Self::Engine => file!("common/engine"),
            Self::StopContainer => file!("stop/container"),
            Self::StartContainer => file!("start/container"),
            Self::ProbeContainers => file!("discover/containers"),
            Self::ProbeDisks => file!("discover/disks"),
            Self::ProbeLastStart => file!("discover/last_start"),
            Self::ProbeCrashes => file!("discover/crashes"),
            Self::ProbeCredentials => file!("discover/members_and_credentials"),
            Self::Probe => file!("discover/probe_over_ssh"),
            Self::FindTools => file!("recover/find_tools"),
            Self::Transfer => file!("move_data/transfer_over_ssh"),
            Self::ApiServer => file!("kubernetes/api_server"),
            Self::WriteFiles => file!("provide/write_files"),
            Self::UnitSettings => file!("discover/unit_settings"),
            Self::PodManifests => file!("discover/pod_manifests"),
            Self::OtherStartersByHand => file!("stop/other_starters_by_hand"),
            Self::WriteSettingsByHand => file!("start/write_settings_by_hand"),
            Self::StartProcess => file!("start/plain_process"),
            Self::CheckEtcdVersion => file!("start/check_etcd_version"),
            Self::CheckForceNewCluster => file!("start/check_force_new_cluster"),
            Self::ReportProblems => file!("start/report_problems"),
            Self::FindDataDirAndUnit => file!("discover/data_dir_and_unit"),
        }
    }
}

#[cfg(test)]
mod tests;
