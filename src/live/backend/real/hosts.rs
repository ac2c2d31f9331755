//! [`HostOperations`] through a real driver.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use crate::base::finding::Finding;
use crate::base::text::{Say, Text};
use crate::live::backend::{HostOperations, OnCopy};
use crate::live::drivers::{Machines, Script};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::evidence::disks::DiskInspections;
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
        self.originals(start)
    }

    async fn forget_obsolete_originals(&self, job: &Job) -> Result<(), Finding> {
        Box::pin(self.forget_obsolete_originals(job)).await
    }

    async fn inspect_disks(&self, topology: &Topology) -> DiskInspections {
        self.inspect_disks(topology).await
    }

    async fn find_lost_member(&self, job: &Job, wait: HostWait) -> OldHost {
        self.find_lost_member(job, wait).await
    }

    async fn read_for(&mut self, plan: &Plan) -> PlanFacts {
        Box::pin(self.read_for(plan)).await
    }

    async fn read_installation(
        &self,
        query: &InstallationQuery,
    ) -> Result<InstallationAnswer, Finding> {
        Box::pin(self.read_installation(query)).await
    }

    async fn fetch_supplies(&self, provision: &Provision) -> Vec<Finding> {
        Box::pin(self.fetch_supplies(provision)).await
    }

    async fn provide(&self, provision: &Provision) -> Result<Provided, Finding> {
        Box::pin(self.provide(provision)).await
    }

    async fn delete_keys(
        &self,
        deletion: &KeyDeletion,
        live: &Observation,
    ) -> Result<BTreeMap<String, String>, Finding> {
        Box::pin(self.delete_keys(deletion, live)).await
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

    async fn check_installed(&self, job: &Job) -> Result<(), Finding> {
        Box::pin(self.check_installed(job)).await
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
        Box::pin(self.check_started(start)).await
    }

    async fn adopt_process(&self, restart: &Job) -> bool {
        Box::pin(self.adopt_process(restart)).await
    }

    async fn process_ids(&self, start: &Job) -> Option<ProcessIds> {
        Box::pin(self.process_ids(start)).await
    }

    async fn peers_have_connected(&self, start: &Job, live: &Observation) -> bool {
        self.peers_have_connected(start, live).await
    }

    async fn has_installed_snapshot(&self, start: &Job) -> Option<bool> {
        self.has_installed_snapshot(start).await
    }

    async fn report(&self, start: &Job, live: &Observation) -> Option<hosts::HostReport> {
        Box::pin(self.report(start, live)).await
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
        Box::pin(self.boot_id(job)).await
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
        Box::pin(self.copy_ahead(job, on)).await
    }

    async fn move_data(&self, job: &Job, on: &mut OnCopy<'_>) -> Result<Text, Finding> {
        Box::pin(self.move_data(job, on)).await
    }

    async fn record_outage(&self, last: Option<&Recording>) -> Result<(), Finding> {
        match last {
            Some(last) => self.record_outage(last).await,
            None => self.end_outage().await,
        }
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
        self.prepare_restore(plan, restore, say).await
    }

    async fn delete_uploaded_backup(&self, plan: &Plan) -> Result<(), Finding> {
        self.delete_uploaded_backup(plan).await
    }
}
