//! Reboots a host over ssh.

use crate::base::finding::Finding;
use crate::live::drivers::script::{Script, ScriptInputs};
use crate::live::drivers::ssh::{ProbeDepth, SshDriver};
use crate::model::cluster::observation::Observation;
use crate::model::evidence::hosts::{MemberSites, ProbeScope};
use crate::model::record::reboots::BootId;
use crate::plan::job::Job;

impl SshDriver {
    /// Probes all hosts again, without cached answers, because a hook may have changed any of them.
    pub(in crate::live::drivers) async fn fresh_facts(&self, live: &Observation) -> MemberSites {
        self.client.recent.forget();
        self.gather(&self.topology, live, ProbeDepth::Run, &ProbeScope::Whole).await.hosts
    }

    /// Reboots a job's host. Does nothing if the host has already rebooted since it had the id `boot`.
    pub(in crate::live::drivers) async fn reboot(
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
