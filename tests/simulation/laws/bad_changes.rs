//! A bad change stops early, and a good one raises no alarm.

use etcdplan::internal::{Exit, Plan, PlanPurpose};

use crate::laws::{Judge, Law, members};
use crate::operator::Output;
use crate::story::Symptom;
use crate::world::World;

/// The errors for a crash, a rejected write, and a member that does not stay healthy.
const ALARMS: [&str; 3] = ["E0456", "E0457", "E0458"];

impl Judge {
    pub(super) fn check_bad_change(&mut self, plan: &Plan, output: &Output, world: &World) {
        let has_alarm = output.findings.iter().any(|finding| ALARMS.contains(&&*finding.code));
        let (was_healthy, is_undisturbed) = (self.command.was_healthy, self.command.blow.is_none());
        let (crashes_before, poisoned_before) = (self.command.crashes, self.command.poisoned);
        let mut require = |holds, how: &str| self.require(holds, Law::ABadChangeStopsEarly, how);
        let Some(poison) = world.poison else {
            let is_good = was_healthy && is_undisturbed && world.is_healthy();
            return require(!(is_good && has_alarm), "a good change is stopped");
        };

        let poisoned = poisoned_members(world);
        if plan.purpose() != PlanPurpose::Change || poisoned <= poisoned_before {
            return;
        }
        if poison.symptom == Symptom::DiesAsLeader {
            require(
                poisoned == 1 || poisoned < members(world).count(),
                "no member is left unchanged",
            );
        } else {
            require(poisoned == 1, "the change reaches a second member");
        }

        let has_crashed = crashes(world) > crashes_before;
        if has_crashed || poison.symptom == Symptom::RejectsWrites {
            let is_success = output.exit == Some(Exit::Done) && (output.is_complete || has_crashed);
            require(!is_success, "the run reports success");
        }
        if has_crashed && is_undisturbed {
            let is_named = output.findings.iter().any(|finding| finding.code == ALARMS[0]);
            require(is_named, "the run does not report the crash");
        }
        self.coverage.count_poison(poison);
    }
}

pub(super) fn poisoned_members(world: &World) -> usize {
    members(world).filter(|(_, host)| host.poisoning.is_poisoned).count()
}

pub(super) fn crashes(world: &World) -> u32 {
    world.hosts.values().map(|host| host.poisoning.crashes).sum()
}
