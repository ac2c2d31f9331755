//! The `manual` driver: the operator runs a script on the host for each job.
//!
//! No host is probed, so each script finds the member's unit and directories itself (`shell/discover/`).

use crate::live::drivers::script::{Script, ScriptInputs};
use crate::model::topology::Topology;
use crate::plan::job::Job;

#[derive(Debug)]
pub(super) struct ManualDriver {
    pub topology: Topology,
}

impl ManualDriver {
    pub(super) fn script(&self, job: &Job) -> Script {
        Script::new(job, &ScriptInputs::from_topology(job, &self.topology))
    }
}
