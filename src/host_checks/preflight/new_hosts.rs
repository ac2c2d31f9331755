//! Checks the hosts on which the plan starts a member that has no data there.

use crate::base::finding::Finding;
use crate::host_checks::preflight::PreflightChecker;
use crate::host_checks::start_obstacles::{NewHost, NewHostObstacles, StartContext};
use crate::plan::job::Job;
use crate::plan::start_settings::{SettingsSource, StartSettings};

impl PreflightChecker<'_> {
    /// Checks a start on a new host. Returns `None` if the member has its data there.
    pub(super) fn of_new_host(
        &self,
        start: &StartContext<'_>,
        model: Option<&SettingsSource<'_>>,
    ) -> Option<NewHostObstacles> {
        let Self { plan, hosts, .. } = self;
        let step = plan.steps.iter().find(|step| Some(step.id) == start.job.step)?;
        let has_hook = plan.prepares(&step.action.member);
        if !has_hook && !plan.starts_without_data(step) {
            return None;
        }

        let version = plan.version_for_new_host(&plan.base, Some(hosts));
        let peers = &self.peers_at(start.job);
        Some(NewHost { start: *start, model, peers, version, has_hook }.obstacles())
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
        starts.filter(|job| !self.plan.prepares(&job.member)).filter_map(refusal).collect()
    }
}
