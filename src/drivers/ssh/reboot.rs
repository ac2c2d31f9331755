//! Reboots a host over ssh.

use crate::base::finding::Finding;
use crate::cluster::observation::Observation;
use crate::drivers::script::{Script, ScriptInputs};
use crate::drivers::ssh::{SshDriver, probe};
use crate::evidence::hosts::MemberSites;
use crate::evidence::hosts::ProbeScope;
use crate::evidence::reboots::BootId;
use crate::plan::job::Job;

impl SshDriver {
    /// Probes all hosts again, without cached answers, because a hook may have changed any of them.
    pub(in crate::drivers) async fn fresh_facts(&self, live: &Observation) -> MemberSites {
        self.client.recent.forget();
        probe::gather(
            &self.client,
            &self.topology,
            live,
            probe::ProbeDepth::Run,
            &ProbeScope::Whole,
        )
        .await
        .hosts
    }

    pub(in crate::drivers) async fn boot_id(&self, host: &str) -> Result<BootId, Finding> {
        probe::boot_id(&self.client, host).await
    }

    /// Reboots a job's host. Does nothing if the host has already rebooted since it had the id `boot`.
    pub(in crate::drivers) async fn reboot(
        &self,
        job: &Job,
        boot: Option<&BootId>,
    ) -> Result<(), Finding> {
        let host = ScriptInputs {
            boot: boot.cloned(),
            ..ScriptInputs::probed(job, &self.probe(job).await?.facts)
        };
        self.client.run(&Script::reboot_over_ssh(job, &host), &mut drop).await
    }
}
