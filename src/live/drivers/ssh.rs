//! The `ssh` driver: it probes each host, and sends scripts that only guard and act.

mod api_server;
mod client_port;
mod dialer;
mod etcd_access;
mod etcdctl;
mod host_program;
mod inspect;
mod login;
mod lost_members;
mod member_keys;
mod mux;
mod peer_programs;
mod perform;
mod probe;
mod provide;
mod reboot;
mod recent_answers;
mod restore_tools;
mod script_runner;
mod shell;
pub(crate) mod transfer;
mod tunnels;
mod upload;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use crate::base::finding::Finding;
use crate::base::url::Url;
use crate::live::drivers::{HostDriver, LoginTerminal, Machines};
use crate::live::supplies::Supplies;
use crate::model::cluster::member::Health;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::Op;
use crate::model::evidence::hosts::{HostReport, MemberSites, ProbeScope};
use crate::model::evidence::settings_record::SettingsBase;
use crate::model::topology::{SshAccess, Topology};
use crate::plan::Plan;
use crate::plan::job::Job;
use crate::plan::start_settings::{LastCheck, with_reverts};

use host_program::HostProgramUploads;
use login::SshLogin;
use peer_programs::PeerPrograms;
use probe::{ProbeFailure, ProbeResults, ProbeTarget, ProbedHost};
use script_runner::SshClient;
use transfer::DigestCache;

pub(crate) use dialer::Dialer;
pub(crate) use etcd_access::{DiscoveredCluster, SshGateway, needs_credentials};
pub(crate) use etcdctl::{ClusterIdentity, EtcdctlHosts, EtcdctlInput, RunningEtcdctl};
pub(super) use probe::ProbeDepth;
pub(crate) use transfer::CopyProgress;
pub(in crate::live) use transfer::cannot_copy;

#[derive(Debug)]
pub(in crate::live) struct SshDriver {
    pub topology: Topology,
    /// Runs scripts on the hosts.
    client: SshClient,
    /// The results of the probe before the first step.
    gathered: ProbeResults,
    /// The results of the last probe during planning, which the run may reuse.
    planned: Mutex<Option<ProbeResults>>,
    last_check: LastCheck,
    uploads: HostProgramUploads,
    digests: DigestCache,
    supplies: Supplies,
    peer_programs: PeerPrograms,
}

impl Machines {
    /// Sets the terminal for prompts and warnings. Without one, a sudo password can only come from the environment.
    pub(crate) fn with_terminal(mut self, terminal: impl LoginTerminal + 'static) -> Self {
        if let HostDriver::Ssh(ssh) = &mut self.driver {
            ssh.client.login.terminal = Some(Arc::new(terminal));
        }
        self
    }

    /// Makes the driver reach hosts by the same ssh route as the tunnels.
    pub(crate) fn with_access(mut self, access: &SshAccess) -> Self {
        if let HostDriver::Ssh(ssh) = &mut self.driver {
            ssh.client.login.sibling.clone_from(&access.like);
        }
        self
    }

    /// Sets the etcdplan binary that is uploaded to a host whose data must be read.
    pub(crate) fn with_host_program(mut self, program: Option<PathBuf>) -> Self {
        if let HostDriver::Ssh(ssh) = &mut self.driver {
            ssh.uploads.program = program;
        }
        self
    }

    /// Starts computing the digest of that binary, so that its upload does not have to wait.
    pub(crate) fn hash_host_program_ahead(&self) {
        if let HostDriver::Ssh(ssh) = &self.driver {
            ssh.uploads.hash_ahead();
        }
    }

    /// Starts logging in to the hosts in the topology file, without waiting for the logins to finish.
    pub(crate) fn log_in_ahead(&self) {
        let HostDriver::Ssh(ssh) = &self.driver else { return };
        ssh.topology.members.iter().for_each(|entry| ssh.client.log_in_ahead(entry.address()));
    }

    /// Starts logging in to the hosts of these members, which the file may not name.
    pub(crate) fn log_in_ahead_for(&self, members: Vec<LiveMember>) {
        let HostDriver::Ssh(ssh) = &self.driver else { return };
        let live = Observation { members, ..Observation::default() };
        for target in ProbeTarget::all(&ssh.topology, &live) {
            if target.member.is_some() {
                ssh.client.log_in_ahead_to_member(&target.host);
            }
        }
    }

    /// Shares the logins in progress with other drivers of this command, which must reach the hosts in the same way.
    pub(crate) fn with_dialer(mut self, dialer: &Arc<Dialer>) -> Self {
        if let HostDriver::Ssh(ssh) = &mut self.driver {
            ssh.client.dialer = Arc::clone(dialer);
        }
        self
    }

    /// Clears the cached probe results. Call it when something other than the driver may change a host.
    pub(in crate::live) fn forget_answers(&self) {
        if let HostDriver::Ssh(ssh) = &self.driver {
            ssh.client.recent.forget();
            for entry in &ssh.topology.members {
                ssh.client.dialer.forget_timeout(entry.address());
            }
            ssh.planned.lock().unwrap_or_else(PoisonError::into_inner).take();
        }
    }

    /// Returns the options with which another program's ssh logs in to `host` as the driver does.
    pub(super) async fn ssh_options(&self, host: &str) -> Vec<String> {
        let HostDriver::Ssh(ssh) = &self.driver else { return Vec::new() };
        Box::pin(ssh.client.login.options_for_hooks(host)).await
    }
}

impl SshDriver {
    pub(super) fn new(topology: &Topology, folder: &Path, last_check: LastCheck) -> Self {
        let settings = topology.driver.ssh.clone().unwrap_or_default();
        Self {
            topology: topology.clone(),
            client: SshClient::new(SshLogin::new(settings, folder)),
            gathered: ProbeResults::default(),
            planned: Mutex::default(),
            last_check,
            uploads: HostProgramUploads::default(),
            digests: DigestCache::default(),
            supplies: Supplies::new(topology, folder),
            peer_programs: PeerPrograms::default(),
        }
    }

    /// Probes the hosts of all live members and all entries.
    pub(super) async fn host_facts(
        &self,
        live: &Observation,
        recorded: &SettingsBase,
        scope: &ProbeScope,
    ) -> MemberSites {
        let topology = with_reverts(self.topology.clone(), live, recorded);
        let gathered = self.gather(&topology, live, ProbeDepth::Plan, scope).await;
        self.planned.lock().unwrap_or_else(PoisonError::into_inner).insert(gathered).hosts.clone()
    }

    /// Probes the hosts of a plan, and keeps the facts: later probes of this run start from them. A plan that was
    /// just made from these facts needs no second probe, which would wait for a dead host again.
    pub(super) async fn probe_before_run(
        &mut self,
        topology: &Topology,
        live: &Observation,
        plan: &Plan,
    ) -> &MemberSites {
        // The checks are repeated whenever hosts are prepared, and a dead host must not delay each of them.
        let depth =
            if plan.unprepared_hosts().is_empty() { ProbeDepth::Run } else { ProbeDepth::Plan };
        let planned = self.planned.get_mut().unwrap_or_else(PoisonError::into_inner).take();
        let worked_on: BTreeSet<_> = Job::all(plan).into_iter().map(|job| job.member).collect();
        let is_enough = |planned: &ProbeResults| {
            plan.sites().is_some_and(|sites| *sites == planned.hosts.without_connections())
                && planned.untested.is_disjoint(&worked_on)
        };

        self.gathered = match planned.filter(is_enough) {
            Some(planned) => planned,
            None if plan.reboots_hosts() || plan.is_recovery() => {
                self.gather(topology, live, depth, &ProbeScope::Whole).await
            }
            None => {
                let scope = &ProbeScope::Changes(worked_on);
                self.gather(topology, live, depth, scope).await
            }
        };
        &self.gathered.hosts
    }

    /// Probes the host of one job afresh, and reports on it and on its member's last start.
    pub(in crate::live) async fn report(
        &self,
        job: &Job,
        live: &Observation,
    ) -> Result<HostReport, Finding> {
        self.client.recent.forget();
        let serving = live.members.iter().filter(|member| member.health == Health::Healthy);
        let peers = serving.flat_map(|member| &member.peer_urls).map(Url::authority).collect();
        self.probe(job).await?.report(&peers).await
    }

    /// Probes the host of a job, and finds the job's member there.
    async fn probe(&self, job: &Job) -> Result<ProbedHost<'_>, Finding> {
        self.try_probe(job).await.map_err(|failure| failure.why)
    }

    /// Like `probe`, but a failure also has what was found before it.
    async fn try_probe(&self, job: &Job) -> Result<ProbedHost<'_>, ProbeFailure> {
        let found = job.facts(&self.gathered.hosts);
        let arrives = job.starts() || matches!(job.op(), Op::Restore { .. });
        let template = if arrives { self.gathered.templates.get(&job.member) } else { None };
        let target = ProbeTarget::of_job(job, &self.topology, found);
        let mut probed = Box::pin(ProbedHost::find(&self.client, target, template)).await?;

        // The listeners were planned with these addresses.
        probed.facts.resolved = found.map_or_default(|found| found.resolved.clone());
        probed.facts.crash_history = found.and_then(|found| found.crash_history.clone());
        Ok(probed)
    }
}
