//! Turns the steps of a plan and the facts of its hosts into one value: the findings, the settings that each start may
//! write, and whose data is kept. A run owns that value, and gives each job its part.

use crate::plan::deferred_checks::deferred_check;
use std::collections::BTreeMap;

use crate::base::amount::Size;
use crate::base::finding::{Code, Finding, Severity, permit};
use crate::model::cluster::member::Name;
use crate::model::cluster::op::Op;
use crate::model::cluster::survey::second_cluster;
use crate::model::evidence::disks::DiskInspections;
use crate::model::evidence::features::crosses;
use crate::model::evidence::hosts::{
    ControlPlane, HostFacts, HostSection, MemberSites, SettingChange,
};
use crate::model::evidence::originals::StartOriginals;
use crate::model::evidence::recording::{Evidence, Recording};
use crate::model::evidence::v2::WITHOUT_V2;
use crate::model::topology::{DriverKind, Topology};
use crate::plan::Plan;
use crate::plan::data_owner::{refuse_other_owner, refuse_start_without_data};
use crate::plan::host_facts::{OldData, PlanFacts};
use crate::plan::job::Job;
use crate::plan::purpose::PlanPurpose;
use crate::plan::start_settings::StartSettings;
use crate::planner::host_readiness::delete_or_rename_data::{self, ObstacleToKeeping};
use crate::planner::host_readiness::preflight::reboots::own_host;
use crate::planner::host_readiness::preflight::{
    compare_discarded_data, emptiness, review, room_beside_kept_data,
};
use crate::planner::host_readiness::provisioning::Provisions;
use crate::planner::host_readiness::start_obstacles::{
    StartContext, StartObstacle, StartTrigger, obstacles,
};
use crate::planner::likely_mistakes::upgrade;
use crate::planner::progress::stale::settings::still_to_write;

/// The verdict on the hosts of a plan. The default is that of hosts that were not checked.
#[derive(Clone, Debug, Default)]
pub struct HostCheck {
    /// The refusals and the warnings.
    pub findings: Vec<Finding>,
    /// The facts of the hosts, and the only settings that a run may write there. `None`: the driver probes no hosts.
    pub(crate) hosts: Option<HostSection>,
    /// The facts with each member's connections, of which `hosts` keeps only those to the URLs that go away.
    pub(crate) sites_as_read: Option<MemberSites>,
    /// What the file's `install` and `tls` sections put on each host.
    pub(crate) provisions: Provisions,
    /// The quota that each starting member will run with, where its host has one.
    pub(crate) quotas: BTreeMap<Name, Size>,
    pub(crate) control_plane: ControlPlane,
    /// The original values of settings that each starting member saves on its host.
    pub(super) originals: BTreeMap<Name, StartOriginals>,
    /// The restarts of a rolling change, in order.
    restarts: Vec<Job>,
}

impl HostCheck {
    /// Judges the steps of a plan by the facts of its hosts.
    pub(crate) fn new(plan: &Plan, facts: &PlanFacts) -> Self {
        let mut check = Self::default();
        match without_probes(plan, facts) {
            Ok(findings) => check.findings = findings,
            Err(second_cluster) => return Self { findings: vec![second_cluster], ..check },
        }
        if let Some(sites) = &facts.sites {
            check.add_review(plan, sites);
        }

        check.control_plane.api_servers.clone_from(&facts.api_servers);
        check.findings.extend_from_slice(&facts.missing_hooks);
        check
    }

    fn add_review(&mut self, plan: &Plan, sites: &MemberSites) {
        let review = review(plan, sites, plan.settings());
        let settings = review.settings_to_write(plan, plan.settings());
        self.findings.extend_from_slice(&review.findings);
        if !plan.topology.driver.capabilities().probes_hosts {
            return;
        }

        self.hosts = Some(review.section(plan, sites.clone(), settings));
        self.sites_as_read = Some(sites.clone());
        (self.quotas, self.originals) = (review.quotas, review.originals);
        self.control_plane = review.control_plane;
        if !plan.is_recovery() {
            self.restarts = Job::all(plan);
            self.restarts.retain(|job| job.op().restarts());
        }
    }

    pub(crate) fn is_refused(&self) -> bool {
        self.findings.iter().any(|finding| finding.severity > Severity::Warning)
    }

    /// Lets a plan pass without a CA's key, which may be only on the machine that applies it.
    pub(crate) fn leave_keys_to_apply(&mut self) {
        for absent in self.findings.iter_mut().filter(|finding| finding.is(Code::CaKeyAbsent)) {
            *absent = deferred_check("the CA's key").detail(absent.message.clone());
        }
    }

    /// Returns the warnings, or all findings if one is a refusal.
    pub fn verdict(&self) -> Result<Vec<Finding>, Vec<Finding>> {
        permit(self.findings.clone())
    }

    pub(crate) fn sites(&self) -> Option<&MemberSites> {
        Some(&self.hosts.as_ref()?.sites)
    }

    /// Returns the job with what it may do on its host.
    pub(crate) fn approve(&self, job: Job) -> Job {
        let next = self.restarts.iter().skip_while(|it| it.member != job.member).nth(1);
        let next = next.filter(|_| job.op().restarts());
        let next_restart = next.map(|next| Box::new(self.with_settings(next.clone())));

        let mut job = self.with_settings(job);
        job.approval.next_restart = next_restart;
        if let Some(owner) =
            self.sites().and_then(|sites| delete_or_rename_data::relocated_owner(&job, sites))
        {
            job = job.with_op(Op::PutAside { at: job.place().clone(), cluster: owner.cluster });
            job.approval.aside_suffix = Some(owner.removed_suffix());
        }
        job
    }

    /// Returns what prevents a `wipe` job from renaming its data instead.
    pub(crate) fn obstacle_to_keeping(
        &self,
        plan: &Plan,
        wipe: &Job,
        data: &OldData,
    ) -> Option<ObstacleToKeeping> {
        let on_host = || room_beside_kept_data::lack_of_room(plan, self.sites()?, wipe);
        delete_or_rename_data::obstacle_to_keeping(plan, wipe, data).or_else(on_host)
    }
}

/// Judges the facts that a driver reads without a probe. Fails if the disks belong to two clusters.
fn without_probes(plan: &Plan, facts: &PlanFacts) -> Result<Vec<Finding>, Finding> {
    let mut findings: Vec<_> = facts.on_this_machine.iter().map(own_host).collect();
    if let Some(disks) = &facts.disks {
        if plan.purpose() == PlanPurpose::Bootstrap {
            findings.extend(emptiness::of_disks(plan, disks));
        } else {
            // A dead member's disk may be the last copy of the original cluster, if a second one replaced it.
            second_cluster(&disks.disks())?;
            let what = "whether all data is from the same cluster";
            findings.extend(disks.unchecked(&plan.topology, &[], what));
        }
    }

    findings.extend(delete_or_rename_data::refusals(plan, &facts.old_data));
    for (start, data) in &facts.data_to_start {
        findings.extend(refuse_start_without_data(start, data.clone()).err());
    }
    findings.extend_from_slice(&facts.trials);
    if let Some(sites) = &facts.local_sites {
        findings.extend(compare_discarded_data::warnings(plan, &Job::all(plan), sites));
    }

    for (job, data) in &facts.data_to_stop {
        findings.extend(match data {
            Ok(_) => refuse_other_owner(job, data.clone()).err(),
            Err(unread) => unchecked_stop(plan, job, unread),
        });
    }
    Ok(findings)
}

/// Warns that nothing shows which member a `stop` program acts on. The scripts of the other drivers find that out.
fn unchecked_stop(plan: &Plan, job: &Job, unread: &Finding) -> Option<Finding> {
    let message = format!(
        "not checked on {}: whether the `stop` program acts on this member's data",
        job.member
    );
    let warning = Code::CheckSkipped.warning(message).detail(unread.message.as_str());
    (plan.topology.driver.kind == DriverKind::Exec).then_some(warning)
}

/// Returns the first reason why a host would not come back from its reboot. The warnings were shown before the first
/// step.
pub(crate) fn check_reboots(plan: &Plan, facts: &PlanFacts) -> Result<(), Finding> {
    let mut findings = without_probes(plan, facts)?;
    findings.extend(facts.sites.iter().flat_map(|sites| review(plan, sites, None).findings));
    findings.into_iter().find(|it| it.severity > Severity::Warning).map_or(Ok(()), Err)
}

/// Whether only the disks can show that the plan's upgrade is safe: etcd 3.6 fails on stale members, and on the keys of
/// a disabled v2 API.
pub(crate) fn needs_disks_for_upgrade(plan: &Plan) -> bool {
    plan.upgrade().is_some_and(|(from, to)| crosses(from, to, WITHOUT_V2))
}

/// Checks the disks for stale members and v2 keys.
pub(crate) fn check_disks_for_upgrade(plan: &Plan, disks: &DiskInspections) -> Vec<Finding> {
    let mut findings = Vec::from_iter(upgrade::stale_members(disks));
    if let Some(name) = disks.first_with_v2_keys() {
        let evidence = Evidence { disk_with_v2_keys: Some(name.clone()), ..Evidence::default() };
        let recording = Recording { live: plan.base.clone(), evidence };
        findings.extend(plan.judge_remaining_steps(&recording));
    } else {
        let what = "whether the data has v2 API keys, or lists removed members";
        findings.extend(disks.unchecked(&plan.topology, &[], what));
    }
    findings
}

/// The [`LastCheck`](crate::plan::start_settings::LastCheck) of every start over ssh. Returns the changes of settings
/// that are still to be written.
pub(crate) fn check_at_start(
    topology: &Topology,
    job: &Job,
    facts: &HostFacts,
    wanted: &StartSettings,
) -> Result<Vec<SettingChange>, Finding> {
    let changes = match job.approved_settings(topology) {
        Some(approved) => still_to_write(job, facts, approved)?,
        None => wanted.changes(facts),
    };
    let start = StartContext {
        occasion: StartTrigger::AsPlanned,
        topology,
        members: &[],
        job,
        facts,
        values: &wanted.effective(facts),
        changes: &changes,
        peers: &[],
        awaits_install: false,
        lacks_install_hook: false,
    };

    // The warnings were shown before the first step.
    match obstacles(&start).into_iter().find(StartObstacle::is_certain) {
        Some(obstacle) => Err(obstacle.finding.into_error()),
        None => Ok(changes),
    }
}
