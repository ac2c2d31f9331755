//! A host is rebooted only on record, only once, and only when the hosts before it are back.

use etcdplan::internal::{Document, Job};
use serde_json::Value;

use crate::laws::{Judge, Law};
use crate::world::{World, host_number};

impl Judge {
    pub(super) fn before_reboot(&mut self, job: &Job, world: &World) {
        let Some(replica) = world.leading().filter(|_| !self.command.is_outdated) else { return };
        let (id, host) =
            (job.live.as_ref().unwrap().id, &world.hosts[&host_number(&job.place().host)]);
        let is_recorded = record(world)[id.to_string()]["requested"].is_object();
        self.require(is_recorded, Law::UnknownIsNotGood, "a reboot is not recorded");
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

    /// Once the reboots have finished or another change has taken their place, the next ones begin anew.
    pub(super) fn before_write(&mut self, world: &World) {
        if world.leader().is_some() && record(world).is_null() {
            self.rebooted.clear();
        }
    }
}

fn record(world: &World) -> Value {
    world.last_apply().unwrap_or_default()["intent"]["reboots"].clone()
}
