//! Reboots a host. `apply/session/reboot.rs` says when.
//!
//! Reboots bypass the drivers' `perform`, so that a driver that runs its scripts locally cannot reboot this machine.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::time::Duration;

use crate::base::finding::{Code, Finding, Severity};
use crate::base::text::Say;
use crate::evidence::reboots::BootId;
use crate::machines::run_hook_or_exec::{ProgramInvocation, variables};
use crate::machines::{HostDriver, Machines};
use crate::plan::Plan;
use crate::plan::job::Job;
use crate::plan::preflight::reboots::own_host;
use crate::plan::preflight::review;

impl Machines {
    /// Checks again that the plan's hosts can be rebooted. Ignores warnings, which were shown before the first step.
    pub(crate) async fn check_reboots(&self, plan: &Plan) -> Result<(), Finding> {
        let findings = match &self.driver {
            HostDriver::Ssh(ssh) => review(plan, &ssh.fresh_facts(&plan.base).await, None).findings,
            HostDriver::Manual(_) | HostDriver::Process(_) | HostDriver::Exec(_) => {
                self.check_reboots_without_probes(plan).await
            }
        };
        findings.into_iter().find(|found| found.severity > Severity::Warning).map_or(Ok(()), Err)
    }

    /// Returns the current boot id of a job's host, or `None` if this driver cannot read it.
    pub(crate) async fn boot_id(&self, job: &Job) -> Result<Option<BootId>, Finding> {
        let HostDriver::Ssh(ssh) = &self.driver else { return Ok(None) };
        ssh.boot_id(&job.place().host).await.map(Some)
    }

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

        let call = ProgramInvocation {
            program: plan.reboot_program().unwrap_or_default(),
            folder: &self.folder,
            variables: variables(&self.secrets.reveal_all(&plan.topology), "reboot", job),
        };
        let member = job.name();
        let on_line = &mut |_, line| say(self.secrets.hide(&format!("{member}: {line}").into()));
        call.run(limit, on_line).await.map_err(|problem| Code::HostTaskFailed.error(problem))
    }

    pub(super) async fn check_reboots_without_probes(&self, plan: &Plan) -> Vec<Finding> {
        let mut findings = Vec::new();
        for job in Job::all(plan) {
            if plan.addresses_of(&job.place().host).into_iter().any(is_this_machine) {
                findings.push(own_host(&job));
            }
            findings.extend(self.check_data(&job).await.err());
        }

        // Without a program, the operator runs a script that makes its own checks.
        if let Some(name) = plan.reboot_program().and_then(<[_]>::first) {
            findings.push(if self.is_runnable(name) {
                Code::CheckSkipped
                    .warning("what the hosts start after a reboot is not checked")
                    .detail(
                        "the `reboot` program must make sure that etcd starts at boot, unchanged",
                    )
            } else {
                let message =
                    format!("the `reboot` program cannot run: `{name}` is not an executable file");
                Code::HostTaskFailed.refusal(message)
            });
        }

        findings
    }
}

/// Whether `host` is this machine. An IP address is local if the kernel chooses it as the source for a connection to
/// itself. No packet is sent.
fn is_this_machine(host: &str) -> bool {
    let Ok(address) = host.parse::<IpAddr>() else {
        let system = rustix::system::uname();
        return host == "localhost" || system.nodename().to_bytes() == host.as_bytes();
    };

    let any: IpAddr =
        if address.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let source = UdpSocket::bind((any, 0)).and_then(|socket| {
        socket.connect((address, 1))?;
        socket.local_addr()
    });
    source.is_ok_and(|source| source.ip() == address)
}
