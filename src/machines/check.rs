//! Finds problems on the hosts before the first step changes anything.

use std::collections::BTreeSet;
use std::path::Path;

use futures_util::future::join_all;

use crate::base::finding::{Code, Finding, Severity, permit};
use crate::base::url::Url;
use crate::cluster::member::Name;
use crate::cluster::observation::Observation;
use crate::cluster::op::Op;
use crate::cluster::survey::second_cluster;
use crate::etcd::fault_of_key_pair;
use crate::evidence::disks::HostStates;
use crate::evidence::features::crosses;
use crate::evidence::hosts::{HostSection, MemberChanges, MemberSites, Supervisor, variables};
use crate::evidence::recording::{Evidence, Recording};
use crate::evidence::secret_values::Secrets;
use crate::evidence::v2::WITHOUT_V2;
use crate::machines::ssh::SshDriver;
use crate::machines::{HostDriver, Machines, data_owner};
use crate::plan::Plan;
use crate::plan::host_settings::key_pairs;
use crate::plan::job::Job;
use crate::plan::preflight::{PreflightResult, emptiness, kept_data, review, set_aside};
use crate::plan::purpose::PlanPurpose;
use crate::plan::upgrade;
use crate::plan::wipe_or_keep_data::{ObstacleToKeeping, WhyUnverified};
use crate::topology::Topology;

impl Machines {
    /// Checks every host that a plan touches, and refuses the plan if a step would fail there. `Ok` has warnings for
    /// the operator. If the plan already has `approved` settings, only those are written later.
    pub(crate) async fn check_hosts(
        &mut self,
        plan: &Plan,
        approved: Option<&[MemberChanges]>,
    ) -> Result<Vec<Finding>, Vec<Finding>> {
        let mut findings = match &mut self.driver {
            HostDriver::Ssh(ssh) => {
                let review = review_probed_hosts(ssh, &self.secrets, plan, approved).await;
                self.next_quotas.clone_from(&review.quotas);
                self.control_plane.clone_from(&review.control_plane);
                // Refuse now: the check for v2 keys uploads etcdplan to the hosts, which a refused plan does not need.
                permit(review.findings)?
            }
            HostDriver::Manual(_) | HostDriver::Process(_) | HostDriver::Exec(_) => {
                self.check_without_probes(plan).await?
            }
        };

        findings.extend(self.check_hooks(plan));
        findings.extend(self.check_data_for_upgrade(plan).await);
        permit(findings)
    }

    /// Returns the host facts and the approved settings changes of the last check. Only the `ssh` driver has them.
    pub(crate) fn checked_hosts(&self) -> Option<HostSection> {
        let HostDriver::Ssh(ssh) = &self.driver else { return None };
        let (sites, settings) = (ssh.last_facts().clone(), ssh.approved()?.to_vec());
        Some(HostSection { sites, settings, unprepared: ssh.unprepared.clone() })
    }

    /// Returns what prevents a `wipe` job from renaming its data. For the `ssh` driver, the facts of the last check
    /// decide.
    pub(crate) async fn obstacle_to_keeping(
        &self,
        plan: &Plan,
        wipe: &Job,
    ) -> Option<ObstacleToKeeping> {
        match &self.driver {
            HostDriver::Ssh(ssh) => kept_data::lack_of_room(plan, ssh.last_facts(), wipe),
            HostDriver::Process(process) => process.lack_of_room(plan, wipe),
            HostDriver::Exec(exec) if plan.lacks_put_aside(wipe) => {
                let inspected = exec.inspect(&self.revealed(wipe)).await;
                let is_gone = inspected.is_ok_and(|inspected| inspected.is_gone());
                (!is_gone).then_some(ObstacleToKeeping::NoProgram)
            }
            // A rename needs no room, so at worst the new member's start fails.
            HostDriver::Manual(_) | HostDriver::Exec(_) => None,
        }
    }

    /// Checks the hosts for a driver that cannot probe them: the data directories, the key pairs, and the settings that
    /// etcd would inherit from this machine.
    async fn check_without_probes(&self, plan: &Plan) -> Result<Vec<Finding>, Vec<Finding>> {
        if plan.reboots_hosts() {
            return Ok(self.check_reboots_without_probes(plan).await);
        }

        let (jobs, mut findings) = (Job::all(plan), Vec::new());
        // A dead member's disk may be the last copy of the original cluster, if a second one replaced it.
        if jobs.iter().any(Job::targets_dead_member) {
            let what = "whether all data is from the same cluster";
            let inspections = self.inspect_disks(&plan.topology).await;
            second_cluster(&inspections.disks())?;
            findings.extend(inspections.unchecked(&plan.topology, &[], what));
        }
        if plan.purpose() == PlanPurpose::Bootstrap {
            findings.extend(emptiness::of_disks(plan, &self.inspect_disks(&plan.topology).await));
        }

        for wipe in plan.wipes_of_unseen_data() {
            let obstacle = self.obstacle_to_keeping(plan, &wipe).await;
            findings.extend(obstacle.map(|it| it.refusal(plan, &wipe, WhyUnverified::IsDown)));
        }

        // The other starts are checked once the `prepare` hook has run for them.
        let ready: Vec<_> =
            jobs.iter().filter(|job| !plan.prepares(&job.member)).cloned().collect();

        // Check only dead members: a running member evidently has its data.
        let dead = jobs.iter().filter(|job| job.targets_dead_member() && !plan.moves_data_of(job));
        let data = join_all(dead.map(|job| self.check_data(job))).await;
        // `check_start` also checks the installed version, so skip jobs that wait for the `install` hook.
        let installed = ready.iter().filter(|job| !plan.awaits_install(job));
        let starts = join_all(installed.map(|job| self.check_start(job))).await;
        findings.extend(data.into_iter().chain(starts).filter_map(Result::err));

        if let HostDriver::Process(process) = &self.driver
            && ready.iter().any(Job::starts)
        {
            findings.extend(process.check_etcd().err());
            for job in &ready {
                findings.extend(process.check_restore(job, None).await.err());
            }
        }
        findings.extend(check_key_pairs(plan, &ready));
        if let HostDriver::Process(process) = &self.driver {
            let sites = process.examine(&plan.base).await.into_iter().map(|report| report.site);
            findings.extend(set_aside::warnings(plan, &jobs, &MemberSites(sites.collect())));
        }

        // Check the data's owner now. The script that removes data would do so only after the member's removal.
        if let HostDriver::Process(_) = self.driver {
            let takes_data =
                jobs.iter().filter(|job| job.targets_dead_member() && job.stop_before().is_some());
            let owners = join_all(takes_data.map(|job| self.check_owner(job))).await;
            let problems = owners.into_iter().filter_map(Result::err);
            findings.extend(problems.filter(|it| it.severity > Severity::Warning));
        }

        // The other drivers' scripts recognize a member's data by themselves.
        if let HostDriver::Exec(_) = self.driver {
            let stops_running = |job: &&Job| {
                matches!(job.op(), Op::Stop { .. })
                    && job.live.as_ref().is_some_and(|live| live.health.may_run())
            };
            let owners =
                join_all(jobs.iter().filter(stops_running).map(|job| self.check_owner(job))).await;
            findings.extend(owners.into_iter().filter_map(Result::err));
        }

        Ok(findings)
    }

    /// Checks the disks for stale members and v2 keys before an upgrade to etcd 3.6. Only the disks show stale members,
    /// or the keys of a disabled v2 API.
    async fn check_data_for_upgrade(&self, plan: &Plan) -> Vec<Finding> {
        if !plan.upgrade().is_some_and(|(from, to)| crosses(from, to, WITHOUT_V2)) {
            return Vec::new();
        }

        let disks = self.inspect_disks(&plan.topology).await;
        let mut findings = Vec::from_iter(upgrade::stale_members(&disks));
        if let Some(name) = disks.first_with_v2_keys() {
            let evidence =
                Evidence { disk_with_v2_keys: Some(name.clone()), ..Evidence::default() };
            findings.extend(
                plan.judge_remaining_steps(&Recording { live: plan.base.clone(), evidence }),
            );
        } else {
            let what = "whether the data has v2 API keys, or lists removed members";
            findings.extend(disks.unchecked(&plan.topology, &[], what));
        }
        findings
    }

    /// Refuses a job that would stop the wrong member or remove the wrong member's data. Only warns if the data cannot
    /// be inspected.
    async fn check_owner(&self, job: &Job) -> Result<(), Finding> {
        match Box::pin(self.inspect(job, &mut HostStates::default())).await {
            Err(unread) => {
                let message = format!(
                    "not checked on {}: whether the `stop` program acts on this member's data",
                    job.member
                );
                Err(Code::CheckSkipped.warning(message).detail(unread.message.as_str()))
            }
            inspected => data_owner::check_owner(job, async { inspected }).await,
        }
    }

    /// Refuses to start an existing member whose data is missing, damaged, or another member's.
    pub(super) async fn check_data(&self, job: &Job) -> Result<(), Finding> {
        let states = &mut HostStates::default();
        data_owner::check_before_start(job, Box::pin(self.inspect(job, states))).await
    }
}

/// Checks that the certificates in `host.env` match their keys. If the files are not on this machine, warns that they
/// were not checked.
fn check_key_pairs(plan: &Plan, jobs: &[Job]) -> Vec<Finding> {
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

/// Probes the hosts, reviews the plan against their facts, and tells the driver which settings it may write.
async fn review_probed_hosts(
    ssh: &mut SshDriver,
    secrets: &Secrets,
    plan: &Plan,
    approved: Option<&[MemberChanges]>,
) -> PreflightResult {
    let (topology, live) = within_reach(plan);
    let hosts = ssh.probe_before_run(&secrets.reveal_all(&topology), &live, plan).await;
    let review = review(plan, hosts, approved);

    ssh.approve(review.settings_to_write(plan, approved));
    ssh.unprepared.clone_from(&review.unprepared);
    ssh.originals.clone_from(&review.originals);

    let restarts = Job::all(plan)
        .into_iter()
        .filter(|job| matches!(job.op(), Op::Restart { .. }) && !plan.is_recovery());
    let revealed = |job: Job| Job { entry: job.entry.as_ref().map(|it| secrets.reveal(it)), ..job };
    ssh.rolling_restarts = restarts.map(revealed).collect();
    review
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
