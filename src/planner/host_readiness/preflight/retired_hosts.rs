//! Names the way out if a recovery needs a host that cannot start its member, and that nobody will repair.

use crate::base::finding::{Finding, Severity};
use crate::model::cluster::member::Name;
use crate::plan::purpose::PlanPurpose;
use crate::plan::retirement::Retirement;
use crate::planner::host_readiness::preflight::PreflightChecker;

impl PreflightChecker<'_> {
    /// Adds a recovery without the `blocked` members to the last refusal, so that it follows all repairs.
    pub(super) fn offer_retirement(&self, blocked: Vec<Name>, findings: &mut [Finding]) {
        let plan = self.plan;
        if plan.purpose() != PlanPurpose::Recovery || blocked.is_empty() {
            return;
        }
        let Some(last) = findings.iter_mut().rfind(|it| it.severity > Severity::Warning) else {
            return;
        };

        let has_data = |name: &Name| {
            plan.restored_backup().is_some()
                || self.hosts.of_entry(name).is_some_and(|it| it.data().is_some())
        };
        if !plan.topology.voters().any(|it| !blocked.contains(&it.name) && has_data(&it.name)) {
            return;
        }

        let command = plan.recovery_without(&blocked);
        let retirement = Retirement { members: blocked, file: &plan.topology };
        let steps = retirement.steps_before_recovery(retirement.condition());
        let steps = steps.into_iter().chain([Retirement::recovery(command).unchecked()]);
        last.help.extend(steps);
    }
}
