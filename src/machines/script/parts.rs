//! Which files of `scripts/` make up each script.

use crate::cluster::op::Op;
use crate::machines::script::host::{Host, Runner};
use crate::plan::job::Job;
use crate::topology::{DataPolicy, MemberSpec};

/// A file of `scripts/`.
macro_rules! file {
    ($name:literal) => {
        include_str!(concat!("../scripts/", $name, ".sh"))
    };
}

/// A file of functions, in the order in which they stand in a script.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Part {
    Member,
    LockHost,
    Systemd,
    MayStart,
    StopEtcd,
    StartEtcd,
    StartUnit,
    KeepDown,
    KeepUnitDown,
    // Only over ssh.
    Path,
    KnownStarters,
    WriteFiles,
    Pod,
    StartPod,
    Probe,
    Tools,
    Transfer,
    // Never over ssh: these read settings in the shell.
    ReadUnit,
    Manifests,
    Starters,
    Settings,
    StartProcess,
    Program,
    ForceNewCluster,
    ReportProblems,
    /// It runs before `main`, so it comes last.
    Find,
}

pub(super) const PROBE: [Part; 8] = [
    Part::Path,
    Part::Member,
    Part::Systemd,
    Part::KeepDown,
    Part::KeepUnitDown,
    Part::KnownStarters,
    Part::Probe,
    Part::Tools,
];

/// What a script does, and what it needs for that.
pub(super) struct Recipe {
    pub verb: &'static str,
    pub main: &'static str,
    pub parts: Vec<Part>,
}

/// What a task has to do with the supervisor.
#[derive(Clone, Copy, PartialEq)]
enum Role {
    Starts,
    Stops,
    /// It takes data away, so the member must be down for good.
    KeepsDown,
    OnlyData,
}

impl Recipe {
    pub(super) fn by_hand(job: &Job, host: &Host) -> Self {
        let (mut recipe, role) = Self::of_task(job, file!("by_hand/start"));
        let moves =
            |it: &MemberSpec| it.data == DataPolicy::Copy && it.address() != job.place().host;
        if role == Role::Stops && host.data_dir.is_none() && job.entry.as_ref().is_some_and(moves) {
            recipe.main = concat!(file!("by_hand/stop_to_move"), file!("stop"));
        }
        recipe.with_parts_by_hand(role, host)
    }

    pub(super) fn over_ssh(job: &Job, host: &Host) -> Self {
        use Part::{KeepDown, KnownStarters, MayStart, StartEtcd, StopEtcd, Systemd, WriteFiles};
        let (mut recipe, role) = Self::of_task(job, file!("ssh/start"));
        recipe.parts.push(Part::Path);
        let is_pod = matches!(host.runner, Some(Runner::Pod(_)));
        recipe.parts.extend::<&[Part]>(match role {
            Role::Starts if is_pod => &[MayStart, WriteFiles, StartEtcd, Part::Pod, Part::StartPod],
            Role::Starts => &[MayStart, WriteFiles, StartEtcd, Systemd, Part::StartUnit],
            Role::Stops | Role::KeepsDown if is_pod => {
                &[StopEtcd, KeepDown, KnownStarters, Part::Pod]
            }
            Role::Stops | Role::KeepsDown => {
                &[StopEtcd, KeepDown, KnownStarters, Systemd, Part::KeepUnitDown]
            }
            Role::OnlyData => &[],
        });
        recipe
    }

    pub(super) fn leave_source(host: &Host) -> Self {
        let recipe = Self { verb: "stop", main: file!("leave_source"), parts: vec![Part::Member] };
        recipe.with_parts_by_hand(Role::KeepsDown, host)
    }

    pub(super) fn locate_source(host: &Host) -> Self {
        let main = file!("by_hand/locate_source");
        Self { verb: "find", main, parts: vec![Part::Member] }
            .with_parts_by_hand(Role::OnlyData, host)
    }

    /// The functions of a stop, with which the old host keeps the member down, and those of the copy.
    pub(super) fn of_transfer(job: &Job, host: &Host, main: &'static str) -> Self {
        let stop = job.stop_at(job.place());
        let mut parts = Self::over_ssh(&stop, host).parts;
        parts.push(Part::Transfer);
        Self { verb: "move the data of", main, parts }
    }

    pub(super) fn check_not_forced() -> Self {
        use Part::{
            ForceNewCluster, Manifests, Member, Program, ReadUnit, ReportProblems, Systemd,
        };
        let parts =
            vec![Member, Systemd, ReadUnit, Manifests, Program, ForceNewCluster, ReportProblems];
        Self {
            verb: "look at",
            main: "report_problems is_not_forced program_fits\necho end",
            parts,
        }
    }

    fn of_task(job: &Job, start: &'static str) -> (Self, Role) {
        let (verb, main, role) = match job.op() {
            Op::Start { .. } => ("start", start, Role::Starts),
            Op::Restart { .. } => ("restart", start, Role::Starts),
            Op::Stop { .. } => ("stop", file!("stop"), Role::Stops),
            Op::Wipe { .. } => ("clear the data of", file!("wipe"), Role::KeepsDown),
            Op::MoveData { .. } => ("move the data of", file!("move_data"), Role::OnlyData),
            Op::PutAside { .. } if job.differing_suffix().is_some() => {
                ("put aside the data of", file!("put_aside_removed"), Role::KeepsDown)
            }
            Op::PutAside { .. } => ("put aside the data of", file!("put_aside"), Role::KeepsDown),
            Op::ForceNewCluster { .. } => {
                ("drop the peers of", file!("restore_in_place"), Role::OnlyData)
            }
            Op::Restore { .. } => ("restore the data of", file!("restore"), Role::OnlyData),
            // No job holds a step of etcd's API.
            Op::AddLearner { .. }
            | Op::Promote
            | Op::MoveLeader { .. }
            | Op::UpdatePeerUrls { .. }
            | Op::Remove
            | Op::Backup { .. }
            | Op::Compact { .. }
            | Op::Defragment { .. }
            | Op::Disarm { .. } => ("work on", "exit 1", Role::OnlyData),
        };
        (Self { verb, main, parts: vec![Part::Member, Part::LockHost] }, role)
    }

    fn with_parts_by_hand(mut self, role: Role, host: &Host) -> Self {
        use Part::{
            ForceNewCluster, KeepDown, KeepUnitDown, MayStart, Settings, Starters, StopEtcd,
        };
        self.parts.extend::<&[Part]>(match role {
            Role::Starts => &[
                MayStart,
                StopEtcd,
                Part::StartEtcd,
                Part::StartUnit,
                Part::StartProcess,
                Settings,
                Part::Program,
                ForceNewCluster,
            ],
            Role::Stops => &[StopEtcd, KeepDown, KeepUnitDown, Starters],
            Role::KeepsDown => &[KeepDown, KeepUnitDown, Starters],
            Role::OnlyData => &[],
        });
        let finds = host.data_dir.is_none() || (host.runner.is_none() && role != Role::OnlyData);
        if finds || role != Role::OnlyData {
            self.parts.extend([Part::Systemd, Part::ReadUnit, Part::Manifests]);
        }
        self.parts.extend(finds.then_some(Part::Find));
        self
    }
}

impl Part {
    pub(super) fn joined(parts: &[Self]) -> String {
        let mut parts = parts.to_vec();
        parts.sort();
        parts.into_iter().map(Self::text).collect::<Vec<_>>().join("\n")
    }

    const fn text(self) -> &'static str {
        match self {
            Self::Member => file!("member"),
            Self::LockHost => file!("lock_host"),
            Self::Systemd => file!("systemd"),
            Self::MayStart => file!("may_start"),
            Self::StopEtcd => file!("stop_etcd"),
            Self::StartEtcd => file!("start_etcd"),
            Self::StartUnit => file!("start_unit"),
            Self::KeepDown => file!("supervisor"),
            Self::KeepUnitDown => file!("keep_unit_down"),
            Self::Path => file!("ssh/path"),
            Self::KnownStarters => file!("ssh/starters"),
            Self::WriteFiles => file!("ssh/write"),
            Self::Pod => file!("ssh/pod"),
            Self::StartPod => file!("ssh/start_pod"),
            Self::Probe => file!("ssh/probe"),
            Self::Tools => file!("ssh/tools"),
            Self::Transfer => file!("ssh/transfer"),
            Self::ReadUnit => file!("by_hand/read_unit"),
            Self::Manifests => file!("by_hand/manifests"),
            Self::Starters => file!("by_hand/starters"),
            Self::Settings => file!("by_hand/settings"),
            Self::StartProcess => file!("by_hand/start_process"),
            Self::Program => file!("by_hand/program"),
            Self::ForceNewCluster => file!("by_hand/force_new_cluster"),
            Self::ReportProblems => file!("by_hand/report_problems"),
            Self::Find => file!("by_hand/find"),
        }
    }
}

#[cfg(test)]
mod tests;
