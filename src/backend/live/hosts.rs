//! [`Hosts`] through a real driver.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::backend::{Hosts, OnCopy, Say};
use crate::base::amount::Size;
use crate::base::finding::Finding;
use crate::base::text::Text;
use crate::cluster::member::{MemberId, Name};
use crate::cluster::observation::Observation;
use crate::evidence::disks::DiskInspections;
use crate::evidence::given_settings::GivenSettings;
use crate::evidence::hosts;
use crate::evidence::reboots::BootId;
use crate::evidence::recording::Recording;
use crate::machines::{Machines, Script};
use crate::plan::document::Document;
use crate::plan::hooks::HookCall;
use crate::plan::job::Job;
use crate::topology::Topology;

impl Hosts for Machines {
    async fn facts(&self, live: &Observation, given: &GivenSettings) -> Option<hosts::Hosts> {
        self.host_facts(live, given).await
    }

    async fn inspect_disks(&self, topology: &Topology) -> DiskInspections {
        self.inspect_disks(topology).await
    }

    async fn check(&mut self, plan: &Document) -> Result<Vec<Finding>, Vec<Finding>> {
        self.check_hosts(plan, plan.settings()).await
    }

    fn next_quotas(&self) -> BTreeMap<Name, Size> {
        self.next_quotas.clone()
    }

    fn lacks_room_to_keep(&self, member: MemberId) -> bool {
        self.without_room.contains(&member)
    }

    async fn check_installed(&self, job: &Job) -> Result<(), Finding> {
        Box::pin(self.check_installed(job)).await
    }

    fn drain_notices(&self) -> Vec<Text> {
        self.drain_notices()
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

    async fn report(&self, start: &Job, live: &Observation) -> Option<hosts::HostReport> {
        Box::pin(self.report(start, live)).await
    }

    async fn run_hook(
        &self,
        plan: &Document,
        call: &HookCall,
        limit: Duration,
        say: &mut Say<'_>,
    ) -> Result<(), Finding> {
        Box::pin(self.run_hook(plan, call, limit, say)).await
    }

    async fn check_reboots(&self, plan: &Document) -> Result<(), Finding> {
        Box::pin(self.check_reboots(plan)).await
    }

    async fn boot_id(&self, job: &Job) -> Result<Option<BootId>, Finding> {
        Box::pin(self.boot_id(job)).await
    }

    async fn reboot(
        &self,
        plan: &Document,
        job: &Job,
        boot: Option<&BootId>,
        limit: Duration,
        say: &mut Say<'_>,
    ) -> Result<(), Finding> {
        Box::pin(self.reboot(plan, job, boot, limit, say)).await
    }

    async fn copy_ahead(&self, job: &Job, on: &mut OnCopy<'_>) -> Result<Text, Finding> {
        self.copy_ahead(job, on).await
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

    async fn prepare_restore(&self, plan: &Document, say: &mut Say<'_>) -> Result<(), Finding> {
        self.prepare_restore(plan, say).await
    }

    async fn delete_uploaded_backup(&self, plan: &Document) -> Result<(), Finding> {
        self.delete_uploaded_backup(plan).await
    }
}
