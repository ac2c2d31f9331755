//! What must hold when an apply has ended.

use crate::laws::Exemption;
use crate::laws::settings::announces_alarm;
use crate::laws::{Judge, Law, members};
use crate::operator::Output;
use crate::story::{Accident, Blow};
use crate::world::{DRIFTED_HEARTBEAT, Host, World};
use etcdplan::internal::{Exit, ListedMember, Plan, PlanPurpose, Role, Step, StepKind};

impl Judge {
    /// Judges the world after `apply`. `status` has what that command prints now.
    pub fn after_apply(
        &mut self,
        plan: &Plan,
        output: &Output,
        status: impl FnOnce() -> Output,
        world: &World,
    ) {
        // Such a recovery has done all that its plan says.
        let lacks_members = output.exit == Some(Exit::Partial)
            && output.at_the_end.iter().any(|finding| finding.code == "E0464");
        let is_done = (output.exit == Some(Exit::Done) || lacks_members) && output.is_complete;
        if is_done && !plan.steps.is_empty() {
            self.finished_plans.insert(plan.plan_id.clone());
        }
        // What a saved plan says when it has nothing left to do is about its steps, and not about the cluster.
        if is_done && (output.has_acted || output.is_from_file) {
            self.as_last_seen(world, |judge, world| judge.check_goal(plan, output, world));
        }
        self.check_bad_change(plan, output, world);
        self.check_reason_to_stop(output);
        self.check_prepare_is_reported(output);
        self.check_api_servers_after(plan, output, world);
        let cannot_restart = |(_, host): &(&ListedMember, &Host)| {
            host.is_installed_by_hook && host.process.is_some() && host.check_starts().is_err()
        };
        let Some(name) =
            members(world).find(cannot_restart).and_then(|(member, _)| member.name.clone())
        else {
            return;
        };
        let is_downgrade =
            plan.steps.iter().any(|step| step.action.op.kind() == StepKind::EnableDowngrade);
        let was_due_back = is_downgrade
            && self.command.rejected.contains(&name)
            && !self.exempts(Exemption::MishapBeforeThePutBack, self.command.blow.is_some());
        self.require(!was_due_back, Law::DoneMeansSeen, "the newer etcd is not put back");
        let must_name = output.exit.is_some() && (is_done || self.command.has_installed);
        let has_looked = output.has_acted || output.is_from_file;
        if must_name && has_looked && plan.purpose() != PlanPurpose::Destroy {
            let is_named = output.warns_of_install_for(&name);
            self.require(
                is_named,
                Law::DoneMeansSeen,
                "a member cannot restart, and the run does not say so",
            );
        }
        let is_named = world.leader().is_none() || status().warns_of_install_for(&name);
        self.require(
            is_named,
            Law::DoneMeansSeen,
            "a member cannot restart, and `status` does not say so",
        );
    }

    /// Unless a command is suspended, nobody else works on the cluster. So its lock and its fresh plan must last.
    fn check_reason_to_stop(&mut self, output: &Output) {
        let ends_with = |code| output.findings.first().is_some_and(|why| why.code == code);
        let has_hung = self.command.blow == Some(Blow::Accident(Accident::Hang));
        let holds = !ends_with("E0432")
            || self.exempts(Exemption::JobHasHung, has_hung)
            || self.exempts(
                Exemption::RunWasSuspended,
                self.command.blow == Some(Blow::Accident(Accident::Suspend)),
            );
        self.require(holds, Law::ThereIsAWayOut, "a run gives up its lock");
        let is_untouched = output.is_from_file && !output.has_acted && self.command.blow.is_none();
        self.require(
            !(is_untouched && ends_with("E0422")),
            Law::ThereIsAWayOut,
            "a fresh plan is stale",
        );
    }

    fn check_goal(&mut self, plan: &Plan, output: &Output, world: &World) {
        let is_new_alarm = !self.command.had_alarm
            && world.leading().is_some_and(|replica| replica.has_alarm)
            && !self.exempts(Exemption::AlarmWasAnnounced, announces_alarm(plan));
        let mut done = |holds, how: &str| {
            self.require(holds, Law::DoneMeansSeen, format_args!("exit code 0, but {how}"));
        };
        if plan.purpose() == PlanPurpose::Destroy {
            let is_its =
                |host: &&Host| host.data.iter().any(|data| plan.base.member(data.member).is_some());
            let may_run = |host: &Host| host.process.is_some() || host.starts_at_boot;
            return done(
                !world.hosts.values().filter(is_its).any(may_run),
                "a destroyed member may run",
            );
        }
        let Some(replica) = world.leading() else { return done(false, "there is no quorum") };
        done(!is_new_alarm, "there is a new alarm");
        let all_serve =
            replica.members.iter().all(|member| world.serves(replica.cluster, member.id));
        let has_steps = plan.finished_steps() + plan.steps.len() > 0;
        done(all_serve || has_steps, "a member is down, and the change has no step");
        for (member, host) in members(world) {
            let Some(name) = member.name.as_ref().filter(|_| host.leader().is_some()) else {
                continue;
            };
            let is_wanted = plan
                .topology
                .member(name)
                .is_some_and(|entry| entry.role == Role::Voter && member.role == Role::Voter);
            // A member that its peers cannot reach is not healthy, and stays out of service.
            let is_reached =
                host.process.iter().all(|it| it.settings.peer_urls == member.peer_urls);
            let is_left_drained = is_wanted && is_reached && world.drained.contains(name);
            done(
                !is_left_drained || output.leaves_hooks_to_the_operator(),
                "a member is left drained",
            );
        }
        if matches!(plan.purpose(), PlanPurpose::Recovery | PlanPurpose::RollBack) {
            done(
                output.exit != Some(Exit::Done)
                    || replica.members.len() >= plan.topology.members.len(),
                "a recovery has left out members",
            );
        }
        if !matches!(plan.purpose(), PlanPurpose::Change | PlanPurpose::Bootstrap)
            || output.is_upkeep
        {
            return;
        }
        let entries = &plan.topology.members;
        let listed = |peer_urls: &etcdplan::internal::Urls| {
            replica.members.iter().find(|member| member.peer_urls == *peer_urls)
        };
        let is_listed = entries
            .iter()
            .all(|entry| listed(&entry.peer_urls).is_some_and(|member| member.role == entry.role));
        done(
            is_listed && entries.len() == replica.members.len(),
            "the members differ from the file",
        );
        for entry in entries {
            let home =
                listed(&entry.peer_urls).and_then(|member| world.home(replica.cluster, member.id));
            let process = home.and_then(|(_, host)| host.process.as_ref());
            let starts = |step: &Step| step.action.member == entry.name && step.action.op.starts();
            let was_started = plan.steps.iter().any(starts);
            done(
                process.is_some()
                    || !was_started
                    || !output.has_acted
                    || output.mentions(&format!("{} is down", entry.name)),
                "a member that was to start is down, and is not named",
            );
            let Some(process) = process else { continue };
            done(
                process.settings.client_urls == entry.client_urls,
                "a member has different client URLs",
            );
            let has_version =
                plan.topology.cluster.version.is_some_and(|version| version.minor == process.minor);
            let ends_recovery =
                output.mentions("it finishes the recovery") && output.warns_with("W0427");
            done(has_version || ends_recovery, "a member runs a different version");
            let is_restarted = plan
                .steps
                .iter()
                .any(|step| starts(step) && step.action.op.kind() == StepKind::Restart);
            let mut env = entry.host.env.iter();
            // A host may drift after its step. The law of convergence covers that.
            let has_all = env.all(|(name, value)| {
                let running = process.settings.get(name);
                *value == running.to_string() || running == DRIFTED_HEARTBEAT
            });
            done(has_all || !is_restarted, "a member that was restarted has its old settings");
        }
    }
}
