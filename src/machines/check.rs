//! Finds problems on the hosts before the first step changes anything.

use futures_util::future::join_all;

use crate::base::finding::{Finding, permit};
use crate::cluster::member::Name;
use crate::cluster::observation::Observation;
use crate::cluster::survey::second_cluster;
use crate::evidence::hosts::{Hosts, MemberChanges};
use crate::machines::{Machines, probe};
use crate::plan::Plan;
use crate::plan::document::Document;
use crate::plan::job::Job;
use crate::plan::preflight::{emptiness, review};
use crate::plan::purpose::Purpose;
use crate::topology::Topology;

impl Machines {
    /// Looks at every host that a plan touches, and refuses what would fail later.
    ///
    /// Returns warnings for the operator to read before confirming, above all the etcd settings that will
    /// change. [`perform`](Self::perform) writes exactly those settings.
    pub async fn check(&mut self, plan: &Plan) -> Result<Vec<Finding>, Vec<Finding>> {
        self.check_approved(&plan.clone().into(), None).await
    }

    /// [`check`](Self::check), for a plan that may have its settings already. They are then the only ones.
    pub(crate) async fn check_approved(
        &mut self,
        plan: &Document,
        approved: Option<&[MemberChanges]>,
    ) -> Result<Vec<Finding>, Vec<Finding>> {
        let (topology, live) = within_reach(plan);
        let Some(gathered) = self.probe_all(&topology, &live).await else {
            return self.check_without_ssh(plan).await;
        };
        let review = review(plan, &gathered.hosts, approved);
        let mut findings =
            if approved.is_some() { review.findings.clone() } else { review.with_diffs() };
        self.approved = Some(approved.map_or(review.settings, <[_]>::to_vec));
        self.gathered = gathered;
        // This brings a program to the hosts, which a refused plan does not need.
        findings = permit(findings)?;
        findings.extend(self.check_v2_keys(plan).await);
        permit(findings)
    }

    /// The facts of the hosts of all live members and all entries. `None`: this driver cannot see them.
    pub(crate) async fn hosts(&self, live: &Observation) -> Option<Hosts> {
        Some(self.probe_all(&self.topology, live).await?.hosts)
    }

    /// What the other drivers can check: data directories, and what this machine passes on to etcd.
    async fn check_without_ssh(&self, plan: &Document) -> Result<Vec<Finding>, Vec<Finding>> {
        let (jobs, mut findings) = (Job::all(plan), Vec::new());
        // A dead member's disk may be the last copy of the original cluster, if a second one replaced it.
        if jobs.iter().any(Job::is_for_the_dead) {
            let what = "whether all data is from the same cluster";
            let remains = self.remains(&plan.topology).await;
            second_cluster(&remains.disks())?;
            findings.extend(remains.unchecked(&plan.topology, what));
        }
        if plan.purpose() == Purpose::Bootstrap {
            findings.extend(emptiness::of_disks(plan, &self.remains(&plan.topology).await));
        }
        // Check only dead members: a running member evidently has its data.
        let dead = jobs.iter().filter(|job| job.is_for_the_dead());
        let looks = join_all(dead.map(|job| self.check_data(job))).await;
        let forced = join_all(jobs.iter().map(|job| self.check_not_forced(job))).await;
        findings.extend(looks.into_iter().chain(forced).filter_map(Result::err));
        findings.extend(self.check_v2_keys(plan).await);
        permit(findings)
    }

    async fn probe_all(&self, topology: &Topology, live: &Observation) -> Option<probe::Gathered> {
        Some(probe::gather(self.ssh.as_ref()?, &self.secrets.reveal_all(topology), live).await)
    }
}

/// The entries and members whose hosts are probed. A recovery does not wait for hosts that it has given up,
/// unless only they can show how members are set up.
fn within_reach(plan: &Plan) -> (Topology, Observation) {
    let (mut topology, mut live) = (plan.topology.clone(), plan.base.clone());
    let has_step = |name: &Name| plan.steps.iter().any(|step| step.action.member == *name);
    let is_gone = |name: &Name| plan.confirm_lost.contains(name) && !has_step(name);
    topology.members.retain(|entry| !is_gone(&entry.name));
    if live.members.iter().any(|member| !plan.confirm_lost.contains(&plan.name(member))) {
        live.members.retain(|member| !is_gone(&plan.name(member)));
    }
    (topology, live)
}
