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
mod local;
pub(crate) mod local_settings;
mod manual;
mod process;
mod read_for_plan;
mod reboot;
mod run_hook_or_exec;
pub(crate) mod script;
pub(crate) mod ssh;
mod subprocess;
mod trial_start;
mod verify_start;

use std::fmt;
use std::path::{Path, PathBuf};

use futures_util::future::join_all;

use crate::base::finding::{Code, Finding};
use crate::base::text::{Say, Text};
use crate::model::cluster::observation::Observation;
use crate::model::evidence::disks::{DiskInspections, HostStates};
use crate::model::evidence::hosts::{HostReport, MemberSites, ProbeScope};
use crate::model::evidence::lost_members::{HostWait, OldHost};
use crate::model::evidence::originals::{HostSettings, StartOriginals};
use crate::model::evidence::process::ProcessIds;
use crate::model::evidence::recording::Recording;
use crate::model::evidence::secret_values::{self, Secrets};
use crate::model::evidence::settings_record::SettingsBase;
use crate::model::topology::{DriverKind, Topology};
use crate::plan::Plan;
use crate::plan::data_owner::{self, InspectedData};
use crate::plan::job::Job;
use crate::plan::start_settings::LastCheck;

use exec::ExecDriver;
use manual::ManualDriver;
use process::ProcessDriver;
use ssh::{OnProgress, SshDriver};

pub(crate) use script::Script;
pub(crate) use ssh::CopyProgress;
pub(crate) use ssh::{ClusterIdentity, EtcdctlHosts, EtcdctlInput, RunningEtcdctl};
pub(crate) use ssh::{Dialer, DiscoveredCluster, SshGateway, needs_credentials};
pub(crate) use subprocess::{PASSWORD_VARIABLES, without_password};

/// The machines of a topology, and how they are reached.
#[derive(Debug)]
pub struct Machines {
    driver: HostDriver,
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
enum HostDriver {
    Ssh(Box<SshDriver>),
    Manual(ManualDriver),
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
            DriverKind::Manual => HostDriver::Manual(ManualDriver { topology: topology.clone() }),
            DriverKind::Process => HostDriver::Process(ProcessDriver::new(topology, folder)),
            DriverKind::Exec => HostDriver::Exec(ExecDriver::new(topology, folder)),
        };

        Self { driver, folder: folder.to_owned(), secrets: Secrets::default() }
    }

    /// Sets the secret values that plans leave out, so that they can be filled back into each job.
    pub(crate) fn with_secrets(mut self, secrets: &Secrets) -> Self {
        let topology = match &mut self.driver {
            HostDriver::Ssh(ssh) => &mut ssh.topology,
            HostDriver::Manual(manual) => &mut manual.topology,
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

    /// Returns the original values of settings that a start will save on its host, so that they can be reverted later.
    pub(crate) fn originals(&self, start: &Job) -> StartOriginals {
        let local = || Some(self.local_settings(start)?.originals_for(&start.managed));
        start.approval.originals.clone().or_else(local).unwrap_or_default()
    }

    /// Deletes the saved original settings on a job's host that no revert needs any more.
    pub(crate) async fn forget_obsolete_originals(&self, job: &Job) -> Result<(), Finding> {
        match &self.driver {
            HostDriver::Ssh(ssh) => ssh.forget_obsolete_originals(&self.revealed(job)).await,
            HostDriver::Process(process) => process.forget_obsolete_originals(job),
            HostDriver::Manual(_) | HostDriver::Exec(_) => Ok(()),
        }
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

    /// Looks for an etcd with the ids of a job's member on the job's host.
    pub(crate) async fn find_lost_member(&self, job: &Job, wait: HostWait) -> OldHost {
        let inspected = match &self.driver {
            HostDriver::Ssh(ssh) => return Box::pin(ssh.find_lost_member(job, wait)).await,
            HostDriver::Manual(_) => Ok(InspectedData::NotPossible),
            HostDriver::Process(process) => process.inspect(job),
            HostDriver::Exec(exec) => exec.inspect_within(job, wait).await,
        };
        data_owner::old_host(job, inspected)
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
            HostDriver::Manual(manual) => Some(manual.script(job)),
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

    /// Checks that a newly started etcd runs with the topology file's settings. The `manual` and `exec` drivers cannot
    /// tell, and always pass.
    ///
    /// Fails with a "not yet" finding if there is no process yet, and with a warning if its settings cannot be read.
    pub(crate) async fn check_started(&self, start: &Job) -> Result<(), Finding> {
        let start = &self.revealed(start);
        match &self.driver {
            _ if !verify_start::is_needed(start) => Ok(()),
            HostDriver::Ssh(ssh) => ssh.check_started(start).await,
            HostDriver::Process(process) => process.check_started(start),
            HostDriver::Manual(_) | HostDriver::Exec(_) => Ok(()),
        }
    }

    /// Whether a member already runs with the settings of this restart, so that its process can stay. The `manual` and
    /// `exec` drivers cannot tell.
    pub(crate) async fn adopt_process(&self, restart: &Job) -> bool {
        let restart = &self.revealed(restart);
        match &self.driver {
            HostDriver::Ssh(ssh) => ssh.has_settings_of(restart).await,
            HostDriver::Process(process) => process.adopt_process(restart),
            HostDriver::Manual(_) | HostDriver::Exec(_) => false,
        }
    }

    /// Returns the processes that have the data of a job's member open, or `None` if the driver cannot see them.
    pub(crate) async fn process_ids(&self, start: &Job) -> Option<ProcessIds> {
        let script = Script::process_ids(start, self.data_directory(start)?);
        let output = match &self.driver {
            HostDriver::Ssh(ssh) => ssh.read_output(&script).await?,
            HostDriver::Process(_) => local::output(&script).await.ok()?,
            HostDriver::Manual(_) | HostDriver::Exec(_) => return None,
        };
        output.split_whitespace().map(|pid| pid.parse().ok()).collect()
    }

    /// Whether a job's member has installed the leader's snapshot.
    ///
    /// Returns `None` if that is unknown. Also returns `None` in a container or a pod, where restarting a stalled
    /// member takes as long as waiting for it.
    pub(crate) async fn has_installed_snapshot(&self, start: &Job) -> Option<bool> {
        let script = Script::has_installed_snapshot(start, self.data_directory(start)?);
        let output = match &self.driver {
            HostDriver::Ssh(ssh) => Box::pin(ssh.ask_beside_unit(start, &script)).await?,
            HostDriver::Process(_) => local::output(&script).await.ok()?,
            HostDriver::Manual(_) | HostDriver::Exec(_) => return None,
        };
        output.trim().parse().ok()
    }

    /// Reports the current state of the hosts of all members. Empty if the driver cannot see the hosts.
    pub(crate) async fn examine(&self, live: &Observation) -> Vec<HostReport> {
        let reports = match &self.driver {
            HostDriver::Ssh(ssh) => Box::pin(ssh.examine(live)).await,
            HostDriver::Process(process) => process.examine(live).await,
            HostDriver::Manual(_) | HostDriver::Exec(_) => Vec::new(),
        };
        reports.into_iter().map(|report| self.without_secrets(report)).collect()
    }

    /// Like `examine`, but checks each host with its own settings, and not with those that a plan would write.
    pub(crate) async fn diagnose(&self, live: &Observation) -> Vec<HostReport> {
        let HostDriver::Ssh(ssh) = &self.driver else { return self.examine(live).await };
        let reports = Box::pin(ssh.diagnose(live)).await;
        reports.into_iter().map(|report| self.without_secrets(report)).collect()
    }

    /// Reports the current state of the host on which a job has started a member, if the driver can see it.
    pub(crate) async fn report(&self, start: &Job, live: &Observation) -> Option<HostReport> {
        let report = match &self.driver {
            HostDriver::Ssh(ssh) => Box::pin(ssh.report(&self.revealed(start), live)).await.ok()?,
            HostDriver::Process(process) => process.report(start),
            HostDriver::Manual(_) | HostDriver::Exec(_) => return None,
        };
        Some(self.without_secrets(report))
    }

    fn without_secrets(&self, mut report: HostReport) -> HostReport {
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

    /// Copies the data of a running member, ahead of the job that moves it. Returns a line for the operator.
    pub(crate) async fn copy_ahead(
        &self,
        job: &Job,
        on_progress: &mut OnProgress<'_>,
    ) -> Result<Text, Finding> {
        let HostDriver::Ssh(ssh) = &self.driver else { return Err(ssh::cannot_copy(job)) };
        Box::pin(ssh.copy_ahead(&self.revealed(job), on_progress)).await
    }

    /// Streams the data of a stopped member to its new host. Returns a line for the operator.
    pub(crate) async fn move_data(
        &self,
        job: &Job,
        on_progress: &mut OnProgress<'_>,
    ) -> Result<Text, Finding> {
        let HostDriver::Ssh(ssh) = &self.driver else { return Err(ssh::cannot_copy(job)) };
        Box::pin(ssh.move_data(&self.revealed(job), on_progress)).await
    }

    /// Stores the last observation on the new host of the only voter, before that voter is stopped for a move.
    pub(crate) async fn record_outage(&self, last: &Recording) -> Result<(), Finding> {
        let HostDriver::Ssh(ssh) = &self.driver else { return Ok(()) };
        ssh.record_outage(last).await
    }

    /// Returns the recorded state of a cluster whose only voter is down for a move, or `None` if there is no record.
    pub(crate) async fn recorded_outage(&self) -> Result<Option<Recording>, Finding> {
        let HostDriver::Ssh(ssh) = &self.driver else { return Ok(None) };
        ssh.recorded_outage().await
    }

    /// Deletes the cluster state that was saved on a host for a move of the only voter, once the cluster answers again.
    pub(crate) async fn end_outage(&self) -> Result<(), Finding> {
        let HostDriver::Ssh(ssh) = &self.driver else { return Ok(()) };
        ssh.end_outage().await
    }

    /// Checks or provides the backup and tools for the plan's restore, before any member is stopped. Reports each
    /// upload to `say`.
    pub(crate) async fn prepare_restore(
        &self,
        plan: &Plan,
        restore: &Job,
        say: &mut Say<'_>,
    ) -> Result<(), Finding> {
        let job = self.revealed(restore);
        if let HostDriver::Ssh(ssh) = &self.driver {
            return ssh.prepare_restore(&job, say).await;
        }

        // A run that continues after the restore no longer needs anything for it.
        let inspected = self.inspect(&job, &mut HostStates::default()).await;
        if matches!(inspected, Ok(InspectedData::Found(found)) if found.disk.cluster == plan.goal().id)
        {
            return Ok(());
        }

        let backup = local::check_backup(&job, plan.topology.driver.capabilities().runs_locally)?;
        let HostDriver::Process(process) = &self.driver else { return Ok(()) };
        process.check_restore(&job, backup).await
    }

    /// Deletes the backup that was uploaded for a run that then changed nothing.
    pub(crate) async fn delete_uploaded_backup(&self, plan: &Plan) -> Result<(), Finding> {
        let Some(job) = Job::restore(plan) else { return Ok(()) };
        let HostDriver::Ssh(ssh) = &self.driver else { return Ok(()) };
        ssh.delete_uploaded_backup(&self.revealed(&job)).await
    }

    /// Inspects the data directory of a job's member, and adds the other facts about its host to `states`.
    async fn inspect(&self, job: &Job, states: &mut HostStates) -> Result<InspectedData, Finding> {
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
    async fn check_start(&self, job: &Job) -> Result<(), Finding> {
        match &self.driver {
            HostDriver::Process(process) => process.check_start(job).await,
            HostDriver::Exec(exec) => exec.check_not_forced(job).await,
            // These drivers pass nothing on from this machine. The probe or the start script searches the host.
            HostDriver::Ssh(_) | HostDriver::Manual(_) => Ok(()),
        }
    }

    /// Returns the job with the secret values that its plan withholds filled in.
    fn revealed(&self, job: &Job) -> Job {
        let mut job = job.clone();
        job.entry = job.entry.map(|entry| self.secrets.reveal(&entry));
        if let Some(next) = &mut job.approval.next_restart {
            **next = self.revealed(next);
        }
        job
    }
}
