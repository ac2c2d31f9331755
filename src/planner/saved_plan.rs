//! Checks a saved plan against the rules of this release, before `apply` accepts it.

use crate::base::finding::{Finding, permit};
use crate::plan::{Plan, host_names};
use crate::planner::draft::PlanDraft;
use crate::planner::likely_mistakes::weaker_tls;
use crate::planner::warnings;

impl Plan {
    /// Checks a saved plan against the safety rules of this release. On success, returns the warnings whose codes the
    /// saved plan lacks.
    pub(crate) fn check_safe_now(&self) -> Result<Vec<Finding>, Vec<Finding>> {
        let mut today = PlanDraft::reopen(self);
        today.set_steps(self.purpose, self.steps.clone())?;
        permit(weaker_tls::of_saved_plan(self))?;
        today.warn(permit(host_names::findings(self))?);
        today.warn(warnings::of_plan(&today, self.sites()));
        let is_new = |found: &&Finding| self.findings.iter().all(|saved| saved.code != found.code);
        Ok(today.findings.iter().filter(is_new).cloned().collect())
    }
}
