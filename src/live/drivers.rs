//! Work on the machines that etcd runs on.
//!
//! ```text
//! host ── probe ──> facts ──> (the checks of the hosts) ──> approved job ──> guarded script ──> host
//! ```
//!
//! etcd's API cannot start a process. A [`Job`] is the work on a host for one step, and [`Machines`] passes it to
//! the driver that the topology file names:
//!
//! | driver | how it performs a job |
//! |---|---|
//! | `ssh` | It probes the host, renders its files on this machine, and sends a script that only guards and acts. |
//! | `manual` | The operator runs a script. There is no probe, so the script finds the unit and the data itself. |
//! | `process` | It runs the scripts of `manual` on this machine, with etcd as a plain process. |
//! | `exec` | It runs the operator's own programs. A job without a program is done as with `manual`. |
//!
//! With every driver, the effect is verified by observing the cluster, whatever the script or program reports.

mod exec;
mod force_new_cluster;
mod hooks;
pub(super) mod local;
pub(crate) mod local_settings;
mod process;
mod read_for_plan;
mod reboot;
mod run_hook_or_exec;
pub(crate) mod script;
pub(crate) mod ssh;
mod subprocess;
mod trial_start;
pub(super) mod verify_start;

use std::fmt;
use std::path::{Path, PathBuf};

use futures_util::future::join_all;

use crate::base::finding::{Code, Finding};
use crate::base::text::{Say, Text};
use crate::model::cluster::observation::Observation;
use crate::model::evidence::disks::{DiskInspections, HostStates};
use crate::model::evidence::hosts::{HostReport, MemberSites, ProbeScope};
use crate::model::evidence::originals::HostSettings;
use crate::model::evidence::recording::Recording;
use crate::model::evidence::secret_values::{self, Secrets};
use crate::model::evidence::settings_record::SettingsBase;
use crate::model::topology::{DriverKind, Topology};
use crate::plan::data_owner::{self, InspectedData};
use crate::plan::job::Job;
use crate::plan::start_settings::LastCheck;

use exec::ExecDriver;
use process::ProcessDriver;
use script::ScriptInputs;
use ssh::{ProbeDepth, SshDriver};

pub(crate) use script::Script;
pub(crate) use ssh::CopyProgress;
pub(crate) use ssh::{ClusterIdentity, EtcdctlHosts, EtcdctlInput, RunningEtcdctl};
pub(crate) use ssh::{Dialer, DiscoveredCluster, SshGateway, needs_credentials};
pub(crate) use subprocess::{PASSWORD_VARIABLES, without_password};

/// The machines of a topology, and how they are reached.
#[derive(Debug)]
pub struct Machines {
    pub(super) driver: HostDriver,
    /// The directory of the topology file.
    folder: PathBuf,
    /// The secret values that plans withhold. They are put back into each job, and hidden in the driver's output.
    secrets: Secrets,
}

/// Lets an ssh login prompt and warn the operator.
pub(crate) trait LoginTerminal: fmt::Debug + Send + Sync {
    /// Prompts for a secret without echoing it. Returns `None` if nobody can answer.
    fn ask_secret(&self, question: Text) -> Option<String>;

    fn warn(&self, warning: Finding);
}

/// The driver of this run, with its state. Only the methods of [`Machines`] match on it.
#[derive(Debug)]
pub(super) enum HostDriver {
    Ssh(Box<SshDriver>),
    /// No host is probed, so each script finds the member's unit and directories itself (`shell/discover/`).
    Manual(Topology),
    Process(ProcessDriver),
    Exec(ExecDriver),
}

impl Machines {
    /// Creates the driver that a topology names. `folder` is the directory of the topology file.
    pub(crate) fn with_last_check(
        topology: &Topology,
        folder: &Path,
        last_check: LastCheck,
    ) -> Self {
        let driver = match topology.driver.kind {
            DriverKind::Ssh => {
                HostDriver::Ssh(Box::new(SshDriver::new(topology, folder, last_check)))
            }
            DriverKind::Manual => HostDriver::Manual(topology.clone()),
            DriverKind::Process => HostDriver::Process(ProcessDriver::new(topology, folder)),
            DriverKind::Exec => HostDriver::Exec(ExecDriver::new(topology, folder)),
        };

        Self { driver, folder: folder.to_owned(), secrets: Secrets::default() }
    }

    /// Sets the secret values that plans leave out, so that they can be filled back into each job.
    pub(crate) fn with_secrets(mut self, secrets: &Secrets) -> Self {
        let topology = match &mut self.driver {
            HostDriver::Ssh(ssh) => &mut ssh.topology,
            HostDriver::Manual(topology) => topology,
            HostDriver::Process(process) => &mut process.topology,
            HostDriver::Exec(exec) => &mut exec.topology,
        };

        *topology = secrets.reveal_all(topology);
        Self { secrets: secrets.clone(), ..self }
    }

    /// Probes the hosts of all members in the cluster or in the file. Returns `None` unless the driver is `ssh`.
    pub(crate) async fn host_facts(
        &self,
        live: &Observation,
        recorded: &SettingsBase,
        scope: &ProbeScope,
    ) -> Option<MemberSites> {
        let HostDriver::Ssh(ssh) = &self.driver else { return None };
        Some(ssh.host_facts(live, recorded, scope).await)
    }

    /// Returns the redacted settings of a job's member, or `None` unless the driver is `process`.
    pub(crate) fn local_settings(&self, job: &Job) -> Option<HostSettings> {
        let HostDriver::Process(process) = &self.driver else { return None };
        let job = &self.revealed(job);
        Some(process.settings(job).without_secrets(job))
    }

    /// Inspects the data directory of each member in the file.
    pub async fn inspect_disks(&self, topology: &Topology) -> DiskInspections {
        let inspections = topology.members.iter().map(async |entry| {
            let mut states = HostStates::default();
            let inspected = self.inspect(&Job::at_home(entry), &mut states).await;
            (entry.name.clone(), inspected, states)
        });
        let mut all = data_owner::collect(join_all(inspections).await);
        if let HostDriver::Process(process) = &self.driver
            && let Some(version) = process.version().await
        {
            all.hosts.installed.extend(all.inspections.keys().map(|name| (name.clone(), version)));
        }
        all
    }

    /// The data directory of a job's member, as far as the driver knows it after the hosts were checked.
    pub(crate) fn data_directory(&self, job: &Job) -> Option<String> {
        let found = match &self.driver {
            HostDriver::Ssh(ssh) => ssh.data_directory(job),
            HostDriver::Process(process) => Some(process.data_directory(job)),
            HostDriver::Manual(_) | HostDriver::Exec(_) => None,
        };
        found.or_else(|| job.place().data_dir.clone())
    }

    /// Returns the script that the operator must run for this job, or `None` if the driver performs the job itself.
    pub fn script_for_operator(&self, job: &Job) -> Option<Script> {
        let script = |job: &Job| match &self.driver {
            HostDriver::Manual(topology) => {
                Some(Script::new(job, &ScriptInputs::from_topology(job, topology)))
            }
            HostDriver::Exec(exec) => exec.script_if_no_program(job),
            HostDriver::Ssh(_) | HostDriver::Process(_) => None,
        };
        // A plan that an earlier release has saved may hold a secret.
        let mut withheld = job.clone();
        withheld.entry.iter_mut().for_each(secret_values::withhold_in);
        Some(script(&self.revealed(job))?.recorded_as(script(&withheld)?))
    }

    /// Performs a job, and passes each line of its output to `say`.
    pub async fn do_job(&self, job: &Job, say: &mut Say<'_>) -> Result<(), Finding> {
        let job = &self.revealed(job);
        let say = &mut |line: Text| say(self.secrets.hide(&line));

        let performed =
            match &self.driver {
                HostDriver::Ssh(ssh) => Box::pin(ssh.perform(job, say)).await,
                HostDriver::Manual(_) => Err(Code::HostTaskFailed
                    .error("with the `manual` driver, a person performs this step")),
                HostDriver::Process(process) => process.perform(job, say).await,
                HostDriver::Exec(exec) => exec.perform(job, say).await,
            };

        performed.map_err(|failed| Finding {
            message: self.secrets.hide(&failed.message),
            details: failed.details.iter().map(|line| self.secrets.hide(line)).collect(),
            ..failed
        })
    }

    /// Reports the current state of the hosts of all members. Empty if the driver cannot see the hosts.
    pub(crate) async fn examine(&self, live: &Observation) -> Vec<HostReport> {
        let reports = match &self.driver {
            HostDriver::Ssh(ssh) => Box::pin(ssh.examine(live, ProbeDepth::LastStarts)).await,
            HostDriver::Process(process) => process.examine(live).await,
            HostDriver::Manual(_) | HostDriver::Exec(_) => Vec::new(),
        };
        reports.into_iter().map(|report| self.without_secrets(report)).collect()
    }

    /// Like `examine`, but checks each host with its own settings, and not with those that a plan would write.
    pub(crate) async fn diagnose(&self, live: &Observation) -> Vec<HostReport> {
        let HostDriver::Ssh(ssh) = &self.driver else { return self.examine(live).await };
        let reports = Box::pin(ssh.examine(live, ProbeDepth::Diagnosis)).await;
        reports.into_iter().map(|report| self.without_secrets(report)).collect()
    }

    pub(super) fn without_secrets(&self, mut report: HostReport) -> HostReport {
        for message in report
            .last_start
            .iter_mut()
            .flat_map(|last| last.log.texts_mut().chain(&mut last.previous_error))
        {
            *message = self.secrets.hide(message);
        }
        report
    }

    /// Renames a removed member's leftover data, if this job starts a new member in the same directory. `live` must be
    /// a fresh observation. Does nothing with the `manual` and `exec` drivers.
    pub(crate) async fn put_aside_removed(
        &self,
        job: &Job,
        live: &Observation,
        say: &mut Say<'_>,
    ) -> Result<(), Finding> {
        if !job.starts() || !job.is_new() {
            return Ok(());
        }
        match &self.driver {
            HostDriver::Ssh(ssh) => ssh.put_aside_removed(&self.revealed(job), live, say).await,
            HostDriver::Process(process) => process.put_aside_removed(job, live, say).await,
            // These do not know where the data is.
            HostDriver::Manual(_) | HostDriver::Exec(_) => Ok(()),
        }
    }

    /// Returns the recorded state of a cluster whose only voter is down for a move, or `None` if there is no record.
    pub(crate) async fn recorded_outage(&self) -> Result<Option<Recording>, Finding> {
        let HostDriver::Ssh(ssh) = &self.driver else { return Ok(None) };
        ssh.recorded_outage().await
    }

    /// Inspects the data directory of a job's member, and adds the other facts about its host to `states`.
    pub(super) async fn inspect(
        &self,
        job: &Job,
        states: &mut HostStates,
    ) -> Result<InspectedData, Finding> {
        states.settings.extend(self.local_settings(job).map(|own| (job.member.clone(), own)));
        let job = &self.revealed(job);
        match &self.driver {
            HostDriver::Ssh(ssh) => ssh.inspect(job, states).await,
            HostDriver::Manual(_) => Ok(InspectedData::NotPossible),
            HostDriver::Process(process) => process.inspect(job),
            HostDriver::Exec(exec) => exec.inspect(job).await,
        }
    }

    /// Refuses a start that would inherit `force-new-cluster` from this machine. The `process` driver also checks
    /// etcd's version and settings.
    pub(super) async fn check_start(&self, job: &Job) -> Result<(), Finding> {
        match &self.driver {
            HostDriver::Process(process) => process.check_start(job).await,
            HostDriver::Exec(exec) => exec.check_not_forced(job).await,
            // These drivers pass nothing on from this machine. The probe or the start script searches the host.
            HostDriver::Ssh(_) | HostDriver::Manual(_) => Ok(()),
        }
    }

    /// Returns the job with the secret values that its plan withholds filled in.
    pub(super) fn revealed(&self, job: &Job) -> Job {
        let mut job = job.clone();
        job.entry = job.entry.map(|entry| self.secrets.reveal(&entry));
        if let Some(next) = &mut job.approval.next_restart {
            **next = self.revealed(next);
        }
        job
    }
}
