//! Checks that the host of a recovered cluster's first member has the programs for its restore.

use crate::base::finding::Finding;
use crate::model::etcd_config::SettingName;
use crate::model::evidence::hosts::RestoreNeeds;
use crate::planner::host_readiness::preflight::{PreflightChecker, PreflightResult};

impl PreflightChecker<'_> {
    /// Checks the programs for the plan's restore, if it has one. `review` has the results of checking the starts.
    pub(super) fn of_restore(&self, review: &PreflightResult) -> Option<Finding> {
        let job = self.jobs.iter().find(|job| job.op().replaces_cluster())?;
        let facts = self.facts(job).ok()?;

        // The `prepare` hook or a new image may bring the programs. `apply` looks for them once those are there.
        let own = review.settings.iter().filter(|settings| settings.member == job.member);
        let has_new_image =
            own.flat_map(|own| &own.changes).any(|change| change.key == SettingName::IMAGE);
        if review.is_unprepared(&job.member) || has_new_image {
            return None;
        }
        facts.check_restore(RestoreNeeds::of(job.op(), &facts.data)?, &job.place().host)
    }
}
