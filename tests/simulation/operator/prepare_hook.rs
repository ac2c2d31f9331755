//! The `prepare` hook changes no `changeID`, and an accident in it does not spoil its command.

use etcdplan::internal::{Exit, Plan};

use crate::help::continuation;
use crate::laws::Law;
use crate::operator::{Life, Output};
use crate::scene::Scene;
use crate::story::{Accident, Blow, Command, Flags, Mishap, Switch, Target};

impl Life {
    /// A change has the same id whether its hosts are bare or ready, and whether or not they are read.
    pub(super) fn check_id_ignores_hosts(&mut self, command: &Command) {
        let (Command::Apply(flags) | Command::Plan(flags)) = command else { return };
        let Some(plan) = self.plan_to_compare(flags, true) else { return };
        if !self.topology.members.iter().any(|entry| plan.prepares(&entry.name)) {
            return;
        }

        let mut ready = self.clone();
        for entry in &self.file.members {
            let host = ready.world.host(entry.host);
            if host.data.is_none() {
                host.set_up(self.file.minor);
            }
        }

        // Drift, which only a refresh finds, is a different change.
        let has_no_drift = !self.site.refreshes() || self.hosts_match_record();
        let unread = flags.clone().with(Switch::NoRefresh);
        let others = [
            (ready.plan_to_compare(flags, true), "ready"),
            (has_no_drift.then(|| self.plan_to_compare(&unread, false)).flatten(), "not read"),
        ];
        for (other, how) in others {
            self.judge.require(
                other.is_none_or(|other| other.change_id() == plan.change_id()),
                Law::CurrentPlan,
                format_args!("a change has another id if its hosts are {how}"),
            );
        }
    }

    fn plan_to_compare(&self, flags: &Flags, is_for_apply: bool) -> Option<Plan> {
        let scene = Scene::new(self.world.clone(), self.judge.clone(), &self.site, None);
        let (plan, ..) = scene.play(Box::pin(self.plan(flags, is_for_apply, &scene)))?.ok()?;
        plan.applyable.then_some(plan)
    }

    /// Whether this mishap only ends a call of the hook, in a command that would succeed without it.
    pub(super) fn only_interrupts_prepare(&self, command: &Command, mishap: Mishap) -> bool {
        use Accident::{CtrlC, CtrlCTwice, Fail, Hang, Kill};
        mishap.target == Target::Prepare
            && matches!(mishap.blow, Blow::Accident(CtrlC | CtrlCTwice | Fail | Hang | Kill))
            && self.world.next_misdeed.is_none()
            && self.would_succeed(command)
    }

    pub(super) fn check_same_command_continues(&mut self, command: &Command, output: &Output) {
        let holds = output.is_complete || self.would_succeed(&continuation(command, output));
        self.judge.require(holds, Law::ThereIsAWayOut, "the same command fails after `prepare`");
    }

    fn would_succeed(&self, command: &Command) -> bool {
        let output = self.clone().play(command, None).1;
        output.exit == Some(Exit::Done) && output.is_complete
    }
}
