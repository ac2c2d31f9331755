//! Checks the hosts on which the plan starts a member that has no data there.

use crate::base::finding::Finding;
use crate::model::evidence::hosts::{HostFacts, Supervisor};
use crate::plan::job::Job;
use crate::plan::start_settings::{SettingsSource, StartSettings};
use crate::planner::host_readiness::preflight::PreflightChecker;
use crate::planner::host_readiness::start_obstacles::{
    NewHost, NewHostObstacles, Preparer, StartContext,
};

impl PreflightChecker<'_> {
    /// Checks a start on a new host. Returns `None` if the member has its data there.
    pub(super) fn of_new_host(
        &self,
        start: &StartContext<'_>,
        model: Option<&SettingsSource<'_>>,
    ) -> Option<NewHostObstacles> {
        let Self { plan, hosts, .. } = self;
        let step = plan.steps.iter().find(|step| Some(step.number) == start.job.step)?;
        let is_prepared = plan.prepares(&step.action.member);
        if !is_prepared && !plan.starts_without_data(step) {
            return None;
        }

        let installs = plan.topology.install.is_some() && can_get_unit(start.facts, model);
        let preparer = match (is_prepared, plan.provisions_new_hosts()) {
            (true, false) => Preparer::Hook,
            (true, true) if installs => Preparer::InstallSection,
            // The facts already have the files that `tls` provides.
            _ => Preparer::Nobody,
        };

        let version = plan.version_for_new_host(&plan.base, Some(hosts));
        let peers = &self.peers_at(start.job);
        Some(NewHost { start: *start, model, peers, version, preparer }.obstacles())
    }

    /// Returns only the refusals for what new hosts lack, so that another refusal does not hide them.
    pub(super) fn of_unprepared_hosts(&self) -> Vec<Finding> {
        let refusal = |job: &Job| {
            let (facts, model) = (self.facts(job).ok()?, self.model_for(job));
            let values = StartSettings::new(job, facts, model.as_ref()).effective(facts);
            let peers = self.readiness_of_peers();
            self.of_new_host(&self.start(job, facts, &values, &peers), model.as_ref())?.refusal
        };
        let starts = self.jobs.iter().filter(|job| job.starts());
        starts.filter_map(refusal).collect()
    }
}

/// Whether a host has a unit that runs the etcd binary, or can get one: its peer's, or ours if it has no peer.
fn can_get_unit(facts: &HostFacts, model: Option<&SettingsSource<'_>>) -> bool {
    let runs_binary = |facts: &HostFacts| {
        facts.supervisor.plain_unit().is_some_and(|unit| !unit.is_masked && unit.program.is_some())
    };
    if facts.supervisor == Supervisor::Unknown {
        model.is_none_or(|model| runs_binary(model.facts))
    } else {
        runs_binary(facts)
    }
}
