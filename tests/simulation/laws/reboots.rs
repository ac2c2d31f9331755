//! A host is rebooted only on record, only once, and only when the hosts before it are back.

use etcdplan::internal::{Job, LAST_APPLY_KEY, Plan, PlanPurpose, StepKind};
use serde_json::Value;

use crate::laws::{Judge, Law};
use crate::world::{World, host_number};

impl Judge {
    pub(super) fn check_reboot_is_recorded(&mut self, job: &Job, world: &World) {
        let id = job.live.as_ref().unwrap().id.to_string();
        // Without a leader, the fault that ended it may have taken the record with it.
        if world.leading().is_none() {
            return;
        }
        let record: Value = world.last_apply().unwrap_or_default();
        self.require(
            record["intent"]["reboots"][id]["requested"].is_object(),
            Law::UnknownIsNotGood,
            "a reboot is not recorded",
        );
    }

    pub(super) fn before_reboot(&mut self, job: &Job, world: &World) {
        let Some(replica) = world.leading() else { return };
        let (id, host) =
            (job.live.as_ref().unwrap().id, &world.hosts[&host_number(&job.place().host)]);

        self.rebooted.retain(|(_, generation)| *generation == replica.generation);
        let is_first =
            self.rebooted.insert((id, replica.generation)) || host.goes_down_at.is_some();
        self.require(is_first, Law::CurrentPlan, "a host is rebooted twice");
        let are_back = self.rebooted.iter().filter(|(other, _)| *other != id).all(|(other, _)| {
            let home =
                world.home(replica.cluster, *other).filter(|_| replica.member(*other).is_some());
            home.is_none_or(|(_, host)| host.leader().is_some() && host.goes_down_at.is_none())
        });
        self.require(
            are_back,
            Law::ASurpriseStopsTheRun,
            "a reboot follows one that has not ended",
        );
    }

    /// The next reboots begin anew once these have all happened and their run ends, or another change takes their place.
    pub fn after_write(&mut self, key: &str, value: Option<&str>, plan: &Plan) {
        if key != LAST_APPLY_KEY || self.rebooted.is_empty() {
            return;
        }
        let mut reboots =
            plan.steps.iter().filter(|step| step.action.op.kind() == StepKind::Reboot);
        let are_done =
            reboots.all(|step| self.rebooted.iter().any(|(id, _)| step.member_id == Some(*id)));
        let ends = value.is_some_and(|value| value.contains(r#""finished":true"#));
        let is_other_change = !plan.reboots_hosts() && plan.purpose() != PlanPurpose::Upkeep;
        if is_other_change || (plan.reboots_hosts() && ends && are_done) {
            self.rebooted.clear();
        }
    }
}
