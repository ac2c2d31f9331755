//! Reboots a host. `apply/session/reboot.rs` says when.
//!
//! A reboot is no job of a driver's `perform`, so that no driver that runs its scripts on this machine can get one.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::time::Duration;

use crate::base::finding::{Finding, Severity};
use crate::base::text::Say;
use crate::evidence::reboots::BootId;
use crate::machines::run_hook_or_exec::{Call, variables};
use crate::machines::{HostDriver, Machines};
use crate::plan::document::Document;
use crate::plan::job::Job;
use crate::plan::preflight::reboots::own_host;
use crate::plan::preflight::review;

impl Machines {
    /// Checks the hosts of a plan's reboots as they are now. The warnings were shown before the first step.
    pub(crate) async fn check_reboots(&self, plan: &Document) -> Result<(), Finding> {
        let findings = match &self.driver {
            HostDriver::Ssh(ssh) => review(plan, &ssh.fresh_facts(&plan.base).await, None).findings,
            HostDriver::Manual(_) | HostDriver::Process(_) | HostDriver::Exec(_) => {
                self.check_reboots_without_probes(plan).await
            }
        };
        findings.into_iter().find(|found| found.severity > Severity::Warning).map_or(Ok(()), Err)
    }

    /// The current boot of a job's host. `None`: this driver cannot tell.
    pub(crate) async fn boot_id(&self, job: &Job) -> Result<Option<BootId>, Finding> {
        let HostDriver::Ssh(ssh) = &self.driver else { return Ok(None) };
        ssh.boot_id(&job.place().host).await.map(Some)
    }

    /// Requests the reboot of a job's host, over ssh or by the plan's program.
    pub(crate) async fn reboot(
        &self,
        plan: &Document,
        job: &Job,
        boot: Option<&BootId>,
        limit: Duration,
        say: &mut Say<'_>,
    ) -> Result<(), Finding> {
        let job = &self.revealed(job);
        if let HostDriver::Ssh(ssh) = &self.driver {
            return ssh.reboot(job, boot).await;
        }
        let call = Call {
            program: plan.reboot_program().unwrap_or_default(),
            folder: &self.folder,
            variables: variables(&self.secrets.reveal_all(&plan.topology), "reboot", job),
        };
        let member = job.name();
        let on_line = &mut |_, line| say(self.secrets.hide(&format!("{member}: {line}").into()));
        call.run(limit, on_line).await.map_err(|problem| Finding::error("E0511", problem))
    }

    pub(super) async fn check_reboots_without_probes(&self, plan: &Document) -> Vec<Finding> {
        let mut findings = Vec::new();
        for job in Job::all(plan) {
            if plan.addresses_of(&job.place().host).into_iter().any(is_this_machine) {
                findings.push(own_host(&job));
            }
            findings.extend(self.check_data(&job).await.err());
        }
        // The script for a person makes its own checks.
        if let Some(name) = plan.reboot_program().and_then(<[_]>::first) {
            findings.push(if self.is_runnable(name) {
                Finding::warning("W0514", "what the hosts start after a reboot is not checked")
                    .detail(
                        "the `reboot` program must make sure that etcd starts at boot, unchanged",
                    )
            } else {
                let message =
                    format!("the `reboot` program cannot run: `{name}` is not an executable file");
                Finding::refusal("E0511", message)
            });
        }
        findings
    }
}

/// Only for an address of its own does a machine choose that same address as the source. No packet is sent.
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
