//! Reboots a host. `apply/session/reboot.rs` says when.
//!
//! Reboots bypass the drivers' `perform`, so that a driver that runs its scripts locally cannot reboot this machine.

use std::time::Duration;

use crate::base::finding::{Code, Finding};
use crate::base::text::Say;
use crate::live::drivers::run_hook_or_exec::{run_program, variables};
use crate::live::drivers::{HostDriver, Machines};
use crate::model::record::reboots::BootId;
use crate::plan::Plan;
use crate::plan::job::Job;

impl Machines {
    /// Requests the reboot of a job's host, over ssh or by the plan's program.
    pub(crate) async fn reboot(
        &self,
        plan: &Plan,
        job: &Job,
        boot: Option<&BootId>,
        limit: Duration,
        say: &mut Say<'_>,
    ) -> Result<(), Finding> {
        let job = &self.revealed(job);
        if let HostDriver::Ssh(ssh) = &self.driver {
            return ssh.reboot(job, boot).await;
        }

        let variables = variables(&self.secrets.reveal_all(&plan.topology), "reboot", job);
        let (program, member) = (plan.reboot_program().unwrap_or_default(), job.name());
        let on_line = &mut |_, line| say(self.secrets.hide(&format!("{member}: {line}").into()));
        let ended = run_program(program, &self.folder, variables, limit, on_line).await;
        ended.map_err(|problem| Code::HostTaskFailed.error(problem))
    }
}
