//! Reads the facts of a plan's hosts, as far as each driver can.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};
use std::path::Path;

use futures_util::future::join_all;

use crate::base::finding::{Code, Finding};
use crate::base::url::Url;
use crate::live::drivers::{HostDriver, Machines};
use crate::live::etcd::fault_of_key_pair;
use crate::model::cluster::member::Name;
use crate::model::cluster::observation::Observation;
use crate::model::cluster::op::Op;
use crate::model::evidence::disks::HostStates;
use crate::model::evidence::hosts::{MemberSites, Supervisor, variables};
use crate::model::topology::Topology;
use crate::plan::Plan;
use crate::plan::data_owner::{depends_on_owner, needs_own_data};
use crate::plan::host_facts::{DataOfJob, OldData, PlanFacts};
use crate::plan::job::Job;
use crate::plan::purpose::PlanPurpose;
use crate::plan::start_settings::key_pairs;

impl Machines {
    /// Reads every host that a plan touches.
    pub(crate) async fn read_for(&mut self, plan: &Plan) -> PlanFacts {
        let facts = if let HostDriver::Ssh(ssh) = &mut self.driver {
            let (topology, live) = within_reach(plan);
            let sites =
                ssh.probe_before_run(&self.secrets.reveal_all(&topology), &live, plan).await;
            probed(sites.clone())
        } else if plan.reboots_hosts() {
            self.read_for_reboots(plan).await
        } else {
            self.read_without_probes(plan).await
        };
        PlanFacts { missing_hooks: self.missing_hooks(plan), ..facts }
    }

    /// Reads the hosts of a plan's reboots afresh.
    pub(crate) async fn read_for_reboots(&self, plan: &Plan) -> PlanFacts {
        if let HostDriver::Ssh(ssh) = &self.driver {
            return probed(ssh.fresh_facts(&plan.base).await);
        }

        let jobs = Job::all(plan);
        let is_here =
            |job: &&Job| plan.addresses_of(&job.place().host).into_iter().any(is_this_machine);
        PlanFacts {
            on_this_machine: jobs.iter().filter(is_here).cloned().collect(),
            data_to_start: self.data_of(jobs.iter().filter(|job| needs_own_data(job))).await,
            trials: Vec::from_iter(self.try_reboot_program(plan)),
            ..PlanFacts::default()
        }
    }

    /// Reads the data that a `wipe` job would have to keep. A probe has already read that for the `ssh` driver.
    pub(crate) async fn old_data(&self, wipe: &Job) -> OldData {
        let (inspected, free_space) = match &self.driver {
            HostDriver::Process(process) => (process.inspect(wipe), process.free_space(wipe)),
            HostDriver::Exec(exec) if !exec.can_put_aside() => {
                (exec.inspect(&self.revealed(wipe)).await, None)
            }
            HostDriver::Ssh(_) | HostDriver::Manual(_) | HostDriver::Exec(_) => {
                return OldData::default();
            }
        };
        OldData { is_gone: inspected.is_ok_and(|inspected| inspected.is_gone()), free_space }
    }

    /// Reads the data directories, and tries the programs and key pairs that are on this machine.
    async fn read_without_probes(&self, plan: &Plan) -> PlanFacts {
        let (jobs, mut facts) = (Job::all(plan), PlanFacts::default());
        if plan.purpose() == PlanPurpose::Bootstrap || jobs.iter().any(Job::targets_dead_member) {
            facts.disks = Some(self.inspect_disks(&plan.topology).await);
        }

        // A running member evidently has its data.
        let dead = || jobs.iter().filter(|job| job.targets_dead_member());
        let is_down = |job: &&Job| job.live.as_ref().is_some_and(|live| !live.health.may_run());
        for wipe in jobs.iter().filter(is_down).filter(|job| job.op().deletes_data()) {
            facts.old_data.push((wipe.clone(), self.old_data(wipe).await));
        }
        let starts = dead().filter(|job| needs_own_data(job) && !plan.moves_data_of(job));
        facts.data_to_start = self.data_of(starts).await;
        facts.trials = self.try_starts(plan, &jobs).await;

        match &self.driver {
            HostDriver::Process(process) => {
                let sites = process.examine(&plan.base).await.into_iter().map(|report| report.site);
                facts.local_sites = Some(MemberSites(sites.collect()));
                // The script that removes data would look at it only after the member's removal.
                let clear =
                    dead().filter(|job| depends_on_owner(job) && job.stop_before().is_some());
                facts.data_to_stop = self.data_of(clear).await;
            }
            // The other drivers' scripts recognize a member's data by themselves.
            HostDriver::Exec(_) => {
                let stops = jobs.iter().filter(|job| {
                    matches!(job.op(), Op::Stop { .. })
                        && depends_on_owner(job)
                        && job.live.as_ref().is_some_and(|live| live.health.may_run())
                });
                facts.data_to_stop = self.data_of(stops).await;
            }
            HostDriver::Ssh(_) | HostDriver::Manual(_) => {}
        }
        facts
    }

    async fn data_of(&self, jobs: impl Iterator<Item = &Job>) -> Vec<DataOfJob> {
        let read = async |job: &Job| {
            (job.clone(), Box::pin(self.inspect(job, &mut HostStates::default())).await)
        };
        join_all(jobs.map(read)).await
    }

    /// Tries what the starts of a plan need on this machine: etcd with their settings, its tools, and the key pairs.
    async fn try_starts(&self, plan: &Plan, jobs: &[Job]) -> Vec<Finding> {
        // The other starts are tried once the `prepare` hook has run for them.
        let ready: Vec<_> =
            jobs.iter().filter(|job| !plan.prepares(&job.member)).cloned().collect();
        // A trial also checks the installed version, so it waits for the `install` hook.
        let installed = ready.iter().filter(|job| !plan.awaits_install(job));
        let starts = join_all(installed.map(|job| self.check_start(job))).await;
        let mut findings: Vec<_> = starts.into_iter().filter_map(Result::err).collect();

        if let HostDriver::Process(process) = &self.driver
            && ready.iter().any(Job::starts)
        {
            findings.extend(process.check_etcd().err());
            for job in &ready {
                findings.extend(process.check_restore(job, None).await.err());
            }
        }
        findings.extend(try_key_pairs(plan, &ready));
        findings
    }

    /// Looks for the `reboot` program. Without one, the operator runs a script that makes its own checks.
    fn try_reboot_program(&self, plan: &Plan) -> Option<Finding> {
        let name = plan.reboot_program()?.first()?;
        if !self.is_runnable(name) {
            let message =
                format!("the `reboot` program cannot run: `{name}` is not an executable file");
            return Some(Code::HostTaskFailed.refusal(message));
        }

        Code::CheckSkipped
            .warning("what the hosts start after a reboot is not checked")
            .detail("the `reboot` program must make sure that etcd starts at boot, unchanged")
            .into()
    }
}

fn probed(sites: MemberSites) -> PlanFacts {
    PlanFacts { api_servers: sites.api_servers(), sites: Some(sites), ..PlanFacts::default() }
}

/// Checks that the certificates in `host.env` match their keys. If the files are not on this machine, warns that they
/// were not checked.
fn try_key_pairs(plan: &Plan, jobs: &[Job]) -> Vec<Finding> {
    let entries = jobs.iter().filter(|job| job.starts()).filter_map(|job| job.entry.as_ref());
    let pairs: BTreeSet<_> = entries
        .clone()
        .flat_map(|entry| key_pairs(&variables(entry), &Supervisor::Unknown))
        .collect();

    if !plan.topology.driver.capabilities().runs_locally {
        let unchecked = Code::CheckSkipped
            .warning("the certificates were not compared with their keys")
            .details(
                pairs.iter().map(|(certificate, key)| format!("`{certificate}` needs `{key}`")),
            );
        // The paths may also be in the host's own settings.
        let mut urls = entries.flat_map(|entry| entry.peer_urls.iter().chain(&entry.client_urls));
        let has_tls = !pairs.is_empty() || urls.any(Url::is_https);
        return Vec::from_iter(has_tls.then_some(unchecked));
    }

    let paths = pairs.iter().map(|(certificate, key)| (Path::new(certificate), Path::new(key)));
    let absolute =
        paths.filter(|(certificate, key)| certificate.is_absolute() && key.is_absolute());
    let faults = absolute.filter_map(|(certificate, key)| fault_of_key_pair(certificate, key));
    let refusal =
        |fault: Finding| Code::HostNotReady.refusal("etcd would not start").detail(fault.message);
    faults.map(refusal).collect()
}

/// Narrows the plan's topology and observation to the members whose hosts are probed.
///
/// A recovery skips the hosts of members that are confirmed lost, unless all members are lost: then only those hosts
/// can show how etcd is set up.
fn within_reach(plan: &Plan) -> (Topology, Observation) {
    let (mut topology, mut live) = (plan.topology.clone(), plan.base.clone());
    for entry in &mut topology.members {
        let start = plan.steps_of(&entry.name).find(|step| step.op().starts());
        if let Some(with_reverts) = start.and_then(|start| plan.entry_for(start)) {
            *entry = with_reverts;
        }
    }

    let has_step = |name: &Name| plan.steps.iter().any(|step| step.action.member == *name);
    let is_gone = |name: &Name| plan.confirm_lost.contains(name) && !has_step(name);
    topology.members.retain(|entry| !is_gone(&entry.name));
    if live.members.iter().any(|member| !plan.confirm_lost.contains(&plan.name(member))) {
        live.members.retain(|member| !is_gone(&plan.name(member)));
    }

    (topology, live)
}

/// Whether `host` is this machine. An IP address is local if the kernel chooses it as the source for a connection to
/// itself. No packet is sent.
pub(super) fn is_this_machine(host: &str) -> bool {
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
