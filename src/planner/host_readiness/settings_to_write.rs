//! Which settings a run may write on the hosts: those that the plan has shown, and no others.
//!
//! A plan that was made without the hosts shows none, so the check before the first step works them out.

use crate::model::evidence::hosts::MemberChanges;
use crate::plan::Plan;
use crate::plan::job::{Approval, Job};
use crate::planner::host_readiness::preflight::PreflightResult;
use crate::planner::host_readiness::verdict::HostCheck;

impl PreflightResult {
    /// Returns the settings that a run may write: the `approved` ones, except where the plan leaves them open.
    pub(crate) fn settings_to_write(
        &self,
        plan: &Plan,
        approved: Option<&[MemberChanges]>,
    ) -> Vec<MemberChanges> {
        let is_open = |own: &&MemberChanges| plan.leaves_settings_open(&own.member);
        let fixed = approved.unwrap_or(&self.settings).iter().filter(|own| !is_open(own));
        fixed.chain(self.settings.iter().filter(is_open)).cloned().collect()
    }
}

impl HostCheck {
    /// Returns the job with the settings that it may write, and the originals that it saves.
    pub(super) fn with_settings(&self, job: Job) -> Job {
        let settings = self.hosts.as_ref().map(|hosts| {
            let own = hosts.settings.iter().find(|own| own.member == job.member);
            own.map_or_default(|own| own.changes.clone())
        });
        let originals = self.originals.get(&job.member).cloned();
        Job { approval: Approval { settings, originals, ..Approval::default() }, ..job }
    }
}
