//! [`HostOperations`] through a real driver.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use crate::base::finding::{Code, Finding};
use crate::base::text::{Say, Text};
use crate::live::backend::{HostOperations, OnCopy};
use crate::live::drivers::ssh::{self, SshDriver};
use crate::live::drivers::{HostDriver, Machines, Script, local, verify_start};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::evidence::disks::{DiskInspections, HostStates};
use crate::model::evidence::hosts::{self, ApiReadiness, ApiServer};
use crate::model::evidence::key_deletion::KeyDeletion;
use crate::model::evidence::lost_members::{HostWait, OldHost};
use crate::model::evidence::originals::{HostSettings, StartOriginals};
use crate::model::evidence::process::ProcessIds;
use crate::model::evidence::recording::Recording;
use crate::model::evidence::settings_record::SettingsBase;
use crate::model::record::reboots::BootId;
use crate::model::topology::Topology;
use crate::plan::Plan;
use crate::plan::data_owner::{self, InspectedData};
use crate::plan::hooks::HookCall;
use crate::plan::host_facts::{OldData, PlanFacts};
use crate::plan::job::Job;
use crate::plan::provisioning::{InstallationAnswer, InstallationQuery, Provided, Provision};
use crate::planner::host_readiness::verdict::check_at_start;

impl Machines {
    /// Creates the driver that a topology names. `folder` is the directory of the topology file.
    pub fn new(topology: &Topology, folder: &Path) -> Self {
        Self::with_last_check(topology, folder, check_at_start)
    }

    fn ssh_for_provisions(&self) -> Result<&SshDriver, Finding> {
        let HostDriver::Ssh(ssh) = &self.driver else {
            return Err(
                Code::InconsistentDriverConfig.error("`install` and `tls` need the `ssh` driver")
            );
        };
        Ok(ssh)
    }
}

impl HostOperations for Machines {
    fn log_in_ahead_for(&self, members: Vec<LiveMember>) {
        self.log_in_ahead_for(members);
    }

    async fn facts(
        &self,
        live: &Observation,
        recorded: &SettingsBase,
        scope: &hosts::ProbeScope,
    ) -> Option<hosts::MemberSites> {
        self.host_facts(live, recorded, scope).await
    }

    fn local_settings(&self, job: &Job) -> Option<HostSettings> {
        self.local_settings(job)
    }

    fn originals(&self, start: &Job) -> StartOriginals {
        let local = || Some(self.local_settings(start)?.originals_for(&start.managed));
        start.approval.originals.clone().or_else(local).unwrap_or_default()
    }

    async fn forget_obsolete_originals(&self, job: &Job) -> Result<(), Finding> {
        match &self.driver {
            HostDriver::Ssh(ssh) => {
                Box::pin(ssh.forget_obsolete_originals(&self.revealed(job))).await
            }
            HostDriver::Process(process) => process.forget_obsolete_originals(job),
            HostDriver::Manual(_) | HostDriver::Exec(_) => Ok(()),
        }
    }

    async fn inspect_disks(&self, topology: &Topology) -> DiskInspections {
        self.inspect_disks(topology).await
    }

    async fn find_lost_member(&self, job: &Job, wait: HostWait) -> OldHost {
        let inspected = match &self.driver {
            HostDriver::Ssh(ssh) => return Box::pin(ssh.find_lost_member(job, wait)).await,
            HostDriver::Manual(_) => Ok(InspectedData::NotPossible),
            HostDriver::Process(process) => process.inspect(job),
            HostDriver::Exec(exec) => exec.inspect_within(job, wait).await,
        };
        data_owner::old_host(job, inspected)
    }

    async fn read_for(&mut self, plan: &Plan) -> PlanFacts {
        Box::pin(self.read_for(plan)).await
    }

    async fn read_installation(
        &self,
        query: &InstallationQuery,
    ) -> Result<InstallationAnswer, Finding> {
        Box::pin(self.ssh_for_provisions()?.read_installation(query)).await
    }

    async fn fetch_supplies(&self, provision: &Provision) -> Vec<Finding> {
        let HostDriver::Ssh(ssh) = &self.driver else { return Vec::new() };
        Box::pin(ssh.fetch_supplies(provision)).await
    }

    async fn provide(&self, provision: &Provision) -> Result<Provided, Finding> {
        self.forget_answers();
        let provided = Box::pin(self.ssh_for_provisions()?.provide(provision)).await;
        self.forget_answers();
        provided
    }

    async fn delete_keys(
        &self,
        deletion: &KeyDeletion,
        live: &Observation,
    ) -> Result<BTreeMap<String, String>, Finding> {
        self.forget_answers();
        let kept = Box::pin(self.ssh_for_provisions()?.delete_keys(deletion, live)).await;
        self.forget_answers();
        kept
    }

    async fn read_for_reboots(&self, plan: &Plan) -> PlanFacts {
        Box::pin(self.read_for_reboots(plan)).await
    }

    async fn old_data(&self, wipe: &Job) -> OldData {
        self.old_data(wipe).await
    }

    fn data_directory(&self, job: &Job) -> Option<String> {
        self.data_directory(job)
    }

    async fn ask_api_server(&self, host: &str, server: &ApiServer) -> ApiReadiness {
        match self.on_api_server("ask", host, server).await.as_deref() {
            Ok("200") => ApiReadiness::Ready,
            // An API server that is starting answers 403 until it has read its roles.
            Ok("401") => ApiReadiness::Unknown("it rejects anonymous requests".into()),
            Ok("no client") => ApiReadiness::Unknown("its host lacks `curl`".into()),
            Ok(_) => ApiReadiness::NotReady,
            Err(why) => ApiReadiness::Unknown(why.message.as_str().into()),
        }
    }

    async fn stop_api_server(&self, host: &str, server: &ApiServer) -> Result<(), Finding> {
        self.on_api_server("stop", host, server).await.map(drop)
    }

    async fn start_api_server(&self, host: &str, server: &ApiServer) -> Result<bool, Finding> {
        Ok(self.on_api_server("start", host, server).await? == "started")
    }

    async fn check_installed(&self, restart: &Job) -> Result<(), Finding> {
        if let HostDriver::Ssh(ssh) = &self.driver {
            return Box::pin(ssh.check_installed(&self.revealed(restart))).await;
        }
        Box::pin(self.check_start(restart)).await
    }

    fn by_hand(&self, job: &Job) -> Option<Script> {
        self.script_for_operator(job)
    }

    async fn perform(
        &self,
        job: &Job,
        live: &Observation,
        say: &mut Say<'_>,
    ) -> Result<(), Finding> {
        Box::pin(self.put_aside_removed(job, live, say)).await?;
        self.do_job(job, say).await
    }

    async fn check_started(&self, start: &Job) -> Result<(), Finding> {
        let start = &self.revealed(start);
        match &self.driver {
            _ if !verify_start::is_needed(start) => Ok(()),
            HostDriver::Ssh(ssh) => Box::pin(ssh.check_started(start)).await,
            HostDriver::Process(process) => process.check_started(start),
            HostDriver::Manual(_) | HostDriver::Exec(_) => Ok(()),
        }
    }

    async fn adopt_process(&self, restart: &Job) -> bool {
        let restart = &self.revealed(restart);
        match &self.driver {
            HostDriver::Ssh(ssh) => Box::pin(ssh.has_settings_of(restart)).await,
            HostDriver::Process(process) => process.adopt_process(restart),
            HostDriver::Manual(_) | HostDriver::Exec(_) => false,
        }
    }

    async fn process_ids(&self, start: &Job) -> Option<ProcessIds> {
        let script = Script::process_ids(start, self.data_directory(start)?);
        let output = match &self.driver {
            HostDriver::Ssh(ssh) => Box::pin(ssh.read_output(&script)).await?,
            HostDriver::Process(_) => Box::pin(local::output(&script)).await.ok()?,
            HostDriver::Manual(_) | HostDriver::Exec(_) => return None,
        };
        output.split_whitespace().map(|pid| pid.parse().ok()).collect()
    }

    async fn peers_have_connected(&self, start: &Job, live: &Observation) -> bool {
        let HostDriver::Ssh(ssh) = &self.driver else { return false };
        Box::pin(ssh.peers_have_connected(start, live)).await
    }

    async fn has_installed_snapshot(&self, start: &Job) -> Option<bool> {
        let script = Script::has_installed_snapshot(start, self.data_directory(start)?);
        let output = match &self.driver {
            // In a container or a pod, restarting a stalled member takes as long as waiting for it.
            HostDriver::Ssh(ssh) => Box::pin(ssh.ask_beside_unit(start, &script)).await?,
            HostDriver::Process(_) => local::output(&script).await.ok()?,
            HostDriver::Manual(_) | HostDriver::Exec(_) => return None,
        };
        output.trim().parse().ok()
    }

    async fn report(&self, start: &Job, live: &Observation) -> Option<hosts::HostReport> {
        let report = match &self.driver {
            HostDriver::Ssh(ssh) => Box::pin(ssh.report(&self.revealed(start), live)).await.ok()?,
            HostDriver::Process(process) => process.report(start),
            HostDriver::Manual(_) | HostDriver::Exec(_) => return None,
        };
        Some(self.without_secrets(report))
    }

    async fn run_hook(
        &self,
        plan: &Plan,
        call: &HookCall,
        limit: Duration,
        say: &mut Say<'_>,
    ) -> Result<(), Finding> {
        Box::pin(self.run_hook(plan, call, limit, say)).await
    }

    async fn boot_id(&self, job: &Job) -> Result<Option<BootId>, Finding> {
        let HostDriver::Ssh(ssh) = &self.driver else { return Ok(None) };
        Box::pin(ssh.boot_id(&job.place().host)).await.map(Some)
    }

    async fn reboot(
        &self,
        plan: &Plan,
        job: &Job,
        boot: Option<&BootId>,
        limit: Duration,
        say: &mut Say<'_>,
    ) -> Result<(), Finding> {
        Box::pin(self.reboot(plan, job, boot, limit, say)).await
    }

    async fn copy_ahead(&self, job: &Job, on: &mut OnCopy<'_>) -> Result<Text, Finding> {
        let HostDriver::Ssh(ssh) = &self.driver else { return Err(ssh::cannot_copy(job)) };
        Box::pin(ssh.copy_ahead(&self.revealed(job), on)).await
    }

    async fn move_data(&self, job: &Job, on: &mut OnCopy<'_>) -> Result<Text, Finding> {
        let HostDriver::Ssh(ssh) = &self.driver else { return Err(ssh::cannot_copy(job)) };
        Box::pin(ssh.move_data(&self.revealed(job), on)).await
    }

    async fn record_outage(&self, last: Option<&Recording>) -> Result<(), Finding> {
        let HostDriver::Ssh(ssh) = &self.driver else { return Ok(()) };
        ssh.record_outage(last).await
    }

    async fn recorded_outage(&self) -> Result<Option<Recording>, Finding> {
        Box::pin(self.recorded_outage()).await
    }

    async fn prepare_restore(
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

    async fn delete_uploaded_backup(&self, plan: &Plan) -> Result<(), Finding> {
        let Some(job) = Job::restore(plan) else { return Ok(()) };
        let HostDriver::Ssh(ssh) = &self.driver else { return Ok(()) };
        ssh.delete_uploaded_backup(&self.revealed(&job)).await
    }
}
