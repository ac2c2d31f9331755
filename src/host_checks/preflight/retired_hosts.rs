//! Names the way out if a recovery needs a host that cannot start its member, and that nobody will repair.

use crate::base::finding::{Finding, Severity};
use crate::base::help::{HintCommand, HintFlag, HintSubcommand};
use crate::cluster::member::{Health, Name};
use crate::cluster::op::{Op, Origin};
use crate::host_checks::preflight::PreflightChecker;
use crate::plan::purpose::PlanPurpose;
use crate::plan::retirement::Retirement;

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
            self.backup().is_some()
                || self.hosts.of_entry(name).is_some_and(|it| it.data().is_some())
        };
        if !plan.topology.voters().any(|it| !blocked.contains(&it.name) && has_data(&it.name)) {
            return;
        }

        let command = self.recovery_without(&blocked);
        let retirement = Retirement { members: blocked, file: &plan.topology };
        let steps = retirement.steps_before_recovery(retirement.condition());
        let steps = steps.into_iter().chain([Retirement::recovery(command).unchecked()]);
        last.help.extend(steps);
    }

    /// Builds the command for this plan's kind of recovery, in which the `retired` members are lost too.
    fn recovery_without(&self, retired: &[Name]) -> HintCommand {
        let plan = self.plan;
        let lost = plan.base.members.iter().filter_map(|member| {
            let name = plan.name(member);
            let is_lost = member.health == Health::Wiped || retired.contains(&name);
            is_lost.then(|| HintFlag::lost(name))
        });
        let backup =
            self.backup().map(|path| HintFlag::Backup(shell_words::quote(path).into_owned()));
        let in_place = plan.survivor().map(|_| HintFlag::InPlace);
        HintSubcommand::Recover.with(lost.chain(backup).chain(in_place))
    }

    /// Returns the path of the backup that the plan restores.
    fn backup(&self) -> Option<&str> {
        self.plan.steps.iter().find_map(|step| match step.op() {
            Op::Restore { from: Origin::Backup { path, .. }, .. } => Some(path.as_str()),
            _ => None,
        })
    }
}
