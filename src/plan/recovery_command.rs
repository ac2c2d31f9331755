//! The command that plans a recovery again, from the file as it is then.

use crate::base::help::{HintCommand, HintFlag, HintSubcommand};
use crate::model::cluster::member::{Health, Name};
use crate::model::cluster::op::{Op, Origin};
use crate::plan::Plan;
use crate::plan::purpose::PlanPurpose;

impl Plan {
    /// Builds the command for this plan's kind of recovery, in which the `retired` members are lost too.
    pub(crate) fn recovery_without(&self, retired: &[Name]) -> HintCommand {
        let lost = self.base.members.iter().filter_map(|member| {
            let name = self.name(member);
            let is_lost = member.health == Health::Wiped || retired.contains(&name);
            is_lost.then(|| HintFlag::lost(name))
        });
        let backup =
            self.restored_backup().map(|path| HintFlag::Backup(shell_words::quote(path).into()));
        let outage = (self.purpose() == PlanPurpose::RollBack).then_some(HintFlag::AllowOutage);
        let in_place = self.survivor().map(|_| HintFlag::InPlace);
        HintSubcommand::Recover.with(lost.chain(backup).chain(outage).chain(in_place))
    }

    /// Returns the path of the backup that the plan restores.
    pub(crate) fn restored_backup(&self) -> Option<&str> {
        self.steps.iter().find_map(|step| match step.op() {
            Op::Restore { from: Origin::Backup { path, .. }, .. } => Some(path.as_str()),
            _ => None,
        })
    }
}
