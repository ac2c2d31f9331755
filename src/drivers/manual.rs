//! The `manual` driver: the operator runs a script on the host for each job.
//!
//! No host is probed, so each script finds the member's unit and directories itself (`shell/discover/`).

use crate::base::finding::Finding;
use crate::base::text::Say;
use crate::drivers::local;
use crate::drivers::script::{Script, ScriptInputs};
use crate::plan::job::Job;
use crate::topology::Topology;

#[derive(Debug)]
pub(super) struct ManualDriver {
    pub topology: Topology,
}

impl ManualDriver {
    pub(super) fn script(&self, job: &Job) -> Script {
        Script::new(job, &ScriptInputs::from_topology(job, &self.topology))
    }

    /// Runs the job's script on this machine. `apply` shows the script instead, but a user of the library may
    /// call `Machines::perform` on the member's own host.
    pub(super) async fn perform(&self, job: &Job, say: &mut Say<'_>) -> Result<(), Finding> {
        let (job, _backup) = &local::unpack_backup(job).await?;
        local::run(&self.script(job), say).await
    }
}
