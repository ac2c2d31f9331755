//! Checks a saved plan against the rules of this release, before `apply` accepts it.

use crate::base::finding::{Finding, permit};
use crate::plan::{Plan, host_names};
use crate::planner::draft::PlanDraft;
use crate::planner::likely_mistakes::weaker_tls;
use crate::planner::warnings;

/// Checks a saved plan against the safety rules of this release. On success, returns the warnings whose codes the
/// saved plan lacks.
pub(crate) fn check_safe_now(plan: &Plan) -> Result<Vec<Finding>, Vec<Finding>> {
    let mut today = PlanDraft::reopen(plan);
    today.set_steps(plan.purpose, plan.steps.clone())?;
    permit(weaker_tls::of_saved_plan(plan))?;
    today.warn(permit(host_names::findings(plan))?);
    today.warn(warnings::of_plan(&today, plan.sites()));
    let is_new = |found: &&Finding| plan.findings.iter().all(|saved| saved.code != found.code);
    Ok(today.findings.iter().filter(is_new).cloned().collect())
}
