//! What must hold whenever a command is about to change something.
//!
//! An action that is not a step breaks a law, unless the plan announces it at a step of that member: a leadership
//! transfer, the undoing of a failed move, or data that is renamed instead of wiped.

use crate::laws::Exemption;
use crate::laws::{Alternative, Effect, Judge, Law, members};
use crate::story::{Driver, FaultKind, HookKind, Policy, Site};
use crate::world::driver::starts;
use crate::world::{Host, World, host_number};
use etcdplan::internal::{
    Action, Hook, HookCall, Job, ListedMember, Op, Plan, PlanPurpose, Step, StepKind,
    report_of_plan,
};
use std::time::Duration;

impl Judge {
    pub fn before_effect(
        &mut self,
        effect: Effect<'_>,
        shown: Option<&Plan>,
        world: &World,
        site: &Site,
    ) {
        let Some(plan) = shown else {
            return self.require(
                false,
                Law::LookingDoesNoHarm,
                "something is changed before a plan is shown",
            );
        };
        self.note_named_callers(plan);
        if let Effect::Job(job) = effect {
            self.note_start(job, world);
        } else if let Effect::Reboot(job) = effect {
            self.check_reboot_is_recorded(job, world);
        }
        self.as_last_seen(world, |judge, world| judge.check_effect(effect, plan, world, site));
    }

    fn check_effect(&mut self, effect: Effect<'_>, plan: &Plan, world: &World, site: &Site) {
        let is_late = self.command.is_overtaken && !matches!(effect, Effect::Key);
        self.require(!is_late, Law::CurrentPlan, "a run goes on after another has overtaken it");
        match effect {
            Effect::Call(action) => self.before_action(action, plan, world, site),
            Effect::Job(job) if plan.joint_restarts().contains(&job.member) => {
                self.before_joint_restart(job, plan, world);
            }
            Effect::Job(job) => {
                let action = job.op.clone().on(&job.member);
                self.before_action(&action, plan, world, site);
                self.before_restart_of_learner(job, plan, world);
                self.before_wipe(job, plan, world, site);
                self.before_start(job, plan, world, site);
            }
            Effect::Hook(call) => self.before_hook(call, plan, world, site),
            Effect::Provide(provision, file) => self.before_provide(provision, file, plan, world),
            Effect::Reboot(job) => {
                let step = plan.steps.iter().find(|step| Some(step.number) == job.step).unwrap();
                self.require(
                    step.action.op.kind() == StepKind::Reboot,
                    Law::ThePlanIsTheWholeTruth,
                    "a reboot is not in the plan",
                );
                self.before_action(&step.action, plan, world, site);
                self.before_reboot(job, world);
            }
            Effect::StopApiServer(host) => self.check_api_server_is_shown(host, plan),
            Effect::StartApiServer(host) => self.before_api_server_starts(host, plan, world),
            Effect::Key => {}
        }
    }

    fn before_action(&mut self, action: &Action, plan: &Plan, world: &World, site: &Site) {
        let kind = action.op.kind();
        self.coverage.count_step(kind, plan.purpose());
        self.check_is_current(kind, plan, world);
        self.check_is_prepared(action, plan, world, site);
        let Some(step) = plan.steps.iter().find(|step| step.action == *action) else {
            return self.check_alternative(action, plan);
        };
        self.check_api_servers_before(step, plan, world);
        if kind == StepKind::CancelDowngrade {
            self.before_cancel(plan, world);
        }
        if ![
            StepKind::Stop,
            StepKind::Restart,
            StepKind::Reboot,
            StepKind::Defragment,
            StepKind::Remove,
        ]
        .contains(&kind)
        {
            return;
        }
        self.check_later_starts(step, plan);
        let is_rejected = self.command.rejected.contains(&action.member);
        self.require(
            !is_rejected,
            Law::CheckBeforeYouStop,
            "a member is stopped although its check has failed",
        );
        if self.check_takes_down(step, &format!("{kind:?}"), plan, world)
            && site.has(HookKind::Drain)
        {
            let name = step.member_id.and_then(|id| world.leading()?.member(id)?.name.as_ref());
            let is_drained = name.is_some_and(|name| world.drained.contains(name));
            let has_hooks = matches!(plan.purpose(), PlanPurpose::Change | PlanPurpose::Upkeep);
            let home = step.member_id.and_then(|id| world.host_with_data_of(id));
            let process = home.and_then(|number| world.hosts[&number].process.as_ref());
            let has_no_clients = process.is_some_and(|process| process.rejects_clients);
            self.require(
                is_drained || !has_hooks || has_no_clients,
                Law::ThePlanIsTheWholeTruth,
                "a member is taken down without `beforeStop`",
            );
        }
    }

    /// No member is stopped or removed for a start that the facts have ruled out.
    fn check_later_starts(&mut self, step: &Step, plan: &Plan) {
        if self.command.defects.is_empty() {
            return;
        }
        let is_ruled_out = Job::all(plan)
            .iter()
            .filter(|job| job.step >= Some(step.number) && starts(job))
            .any(|job| {
                let mut own = self
                    .command
                    .defects
                    .iter()
                    .filter(|defect| defect.host == host_number(&job.place().host));
                own.any(|defect| {
                    defect.kind != FaultKind::Unmounted || job.is_new() || plan.reboots_hosts()
                })
            });
        self.require(
            !is_ruled_out,
            Law::CheckBeforeYouStop,
            "a member goes down for a start that its host rules out",
        );
    }

    /// The older etcd cannot start after a downgrade is cancelled. A plan that removes a member only warns of that.
    fn before_cancel(&mut self, plan: &Plan, world: &World) {
        let keeps_older = |host: &Host| {
            host.is_installed_by_hook
                && host.process.as_ref().is_some_and(|process| host.installed < process.minor)
        };
        let is_stranded = members(world).any(|(_, host)| keeps_older(host));
        let removes = plan.steps.iter().any(|step| step.action.op.kind() == StepKind::Remove);
        let holds = !is_stranded || self.exempts(Exemption::RemovalGoesFirst, removes);
        self.require(
            holds,
            Law::CheckBeforeYouStop,
            "a downgrade is cancelled while a host has the older etcd",
        );
    }

    fn check_is_current(&mut self, kind: StepKind, plan: &Plan, world: &World) {
        let is_repeated =
            self.finished_plans.contains(&plan.plan_id) && plan.purpose() != PlanPurpose::Recovery;
        self.require(
            !is_repeated,
            Law::CurrentPlan,
            format_args!("a finished plan acts again: {kind:?}"),
        );
        if world.leader().is_none() || plan.purpose() != PlanPurpose::Change {
            return;
        }
        self.require(
            self.command.has_locked,
            Law::CurrentPlan,
            format_args!("a run acts without the lock: {kind:?}"),
        );
        let is_later = |(other, at): &(String, Duration)| {
            *other != plan.plan_id && *at > self.command.plan_made_at
        };
        let is_overtaken = self.last_change.as_ref().is_some_and(is_later);
        self.require(
            !is_overtaken,
            Law::CurrentPlan,
            format_args!("a plan acts after a later one has: {kind:?}"),
        );
        self.last_change = Some((plan.plan_id.clone(), world.now));
    }

    /// An action that is no step must be one that the shown plan has announced for a step of that member.
    fn check_alternative(&mut self, action: &Action, plan: &Plan) {
        let kind = action.op.kind();
        let removes_failed_joins = plan.findings.iter().any(|finding| finding.code == "W0411");
        let (alternative, words) = match kind {
            StepKind::Stop | StepKind::Remove if removes_failed_joins => return,
            StepKind::MoveLeader => (Alternative::LeadershipIsMoved, "first moves leadership"),
            StepKind::Start | StepKind::UpdatePeerUrls => {
                (Alternative::AFailedMoveIsUndone, "on its old host, with its old peer URLs")
            }
            StepKind::Restart => {
                (Alternative::AStalledLearnerIsRestarted, "restart a stalled learner once")
            }
            StepKind::PutAside => (Alternative::DataIsRenamedInsteadOfWiped, "keeps the old data"),
            _ => {
                return self.require(
                    false,
                    Law::ThePlanIsTheWholeTruth,
                    format_args!("{kind:?} is not in the plan"),
                );
            }
        };
        let short_form = match alternative {
            Alternative::LeadershipIsMoved => "may move leadership",
            Alternative::AFailedMoveIsUndone => "undoes a failed copy",
            Alternative::DataIsRenamedInsteadOfWiped => "may keep the old data",
            Alternative::AStalledLearnerIsRestarted => "may restart it once",
        };
        let mut rows = report_of_plan(plan).sections.into_iter().flat_map(|it| it.rows);
        // Only `-v` says that leadership may move.
        let is_mentioned = kind == StepKind::MoveLeader
            || rows.any(|row| row.cells.iter().any(|it| it.text.as_str().contains(words)));
        // With `-v`, an effect stands in a row without a number, below its step.
        let (mut numbers, mut above) = (Vec::new(), None);
        let sections = etcdplan::internal::detailed_report(plan).sections;
        for row in sections.iter().filter(|it| it.title == "Steps").flat_map(|it| &it.rows) {
            above = row.cells[0].text.as_str().parse::<usize>().ok().or(above);
            if [words, short_form].iter().any(|it| row.cells[1].text.as_str().contains(it)) {
                numbers.extend(above);
            }
        }
        // A planned move of leadership may go to another voter.
        let is_announced = |step: &Step| {
            step.action.member == action.member
                && ((is_mentioned && numbers.contains(&step.number))
                    || (kind == StepKind::MoveLeader && step.action.op.kind() == kind))
        };
        self.require(
            plan.steps.iter().any(is_announced),
            Law::ThePlanIsTheWholeTruth,
            format_args!("the plan does not announce {alternative:?}"),
        );
        self.coverage.count_alternative(alternative);
    }

    /// Judges `what` by the margin that is left without the step's member. Returns whether that member serves.
    fn check_takes_down(&mut self, step: &Step, what: &str, plan: &Plan, world: &World) -> bool {
        let Some((replica, id)) = world.leading().zip(step.member_id) else { return false };
        let serves = |member: &&ListedMember| world.serves(replica.cluster, member.id);
        if !replica.member(id).iter().any(serves) {
            return false;
        }
        // A member in a crash loop is down, if the plan has shown it so.
        let is_looping = world.home(replica.cluster, id).is_some_and(|(_, host)| host.is_looping());
        if is_looping && plan.base.member(id).is_some_and(|member| !member.health.may_run()) {
            return false;
        }
        let others = || replica.voters().filter(|voter| voter.id != id);
        let leaves = step.action.op.kind() == StepKind::Remove;
        let voters = if leaves { others().count() } else { replica.voters().count() };
        let can_lose =
            others().filter(serves).count().cast_signed() - (voters / 2 + 1).cast_signed();
        if matches!(plan.purpose(), PlanPurpose::Destroy | PlanPurpose::RollBack) {
            return true;
        }
        self.require(
            can_lose >= 0
                || plan.limits.allow_outage
                || (plan.allows_outage()
                    && plan.base.voters().count().max(plan.topology.voters().count()) < 3),
            Law::NoDisaster,
            format_args!("{what} ends the quorum"),
        );
        let is_as_shown = can_lose as i64 >= step.lowest.can_lose() || !step.lowest.has_quorum();
        self.require(
            is_as_shown,
            Law::ASurpriseStopsTheRun,
            format_args!("{what} leaves less margin than shown"),
        );
        let leads = world.home(replica.cluster, id).map(|(number, _)| number) == world.leader();
        let has_successor = others().any(|voter| serves(&voter));
        self.require(
            !leads || !has_successor || can_lose < 0,
            Law::CheckBeforeYouStop,
            format_args!("{what} hits the leader"),
        );
        true
    }

    /// A restart that is no step needs no hook and no margin only because nobody depends on that member.
    fn before_restart_of_learner(&mut self, job: &Job, plan: &Plan, world: &World) {
        let Op::Restart { at, .. } = &job.op else { return };
        if plan.steps.iter().any(|step| step.action.op == job.op) {
            return;
        }
        let has_served = world.hosts[&host_number(&at.host)].process.iter().any(|it| it.has_served);
        let mut voters = world.newest().into_iter().flat_map(|replica| replica.voters());
        let has_a_vote = voters.any(|voter| job.live.iter().any(|live| live.id == voter.id));
        self.require(
            !has_served && !has_a_vote,
            Law::CheckBeforeYouStop,
            "a member that has served or votes is restarted without a step",
        );
    }

    fn before_wipe(&mut self, job: &Job, plan: &Plan, world: &World, site: &Site) {
        let Op::Wipe { at } = &job.op else { return };
        let Some(data) =
            world.hosts.get(&host_number(&at.host)).and_then(|host| host.data.as_ref())
        else {
            return;
        };
        let is_listed = world.newest().is_some_and(|replica| replica.member(data.member).is_some());
        let is_meant = job.live.as_ref().is_some_and(|live| live.id == data.member);
        self.require(!(is_listed && is_meant), Law::RightTarget, "the data of a member is wiped");
        let may_be_lost = plan.base.member(data.member).is_none_or(|member| {
            member.name.is_none()
                || (!member.health.may_run() && site.policies.contains(&Policy::WipeRemoved))
        });
        let is_compared = self.hashed.contains(&data.member);
        self.require(
            may_be_lost || is_compared,
            Law::UnknownIsNotGood,
            "data is wiped that was never compared",
        );
    }

    /// Where the hook `install` has worked, a change must start the version of the file.
    fn before_start(&mut self, job: &Job, plan: &Plan, world: &World, site: &Site) {
        let (Op::Start { at } | Op::Restart { at, .. }) = &job.op else { return };
        let Some(host) = world.hosts.get(&host_number(&at.host)) else { return };
        let is_planned = plan.steps.iter().any(|step| step.action.op == job.op);
        let is_other =
            plan.topology.cluster.version.is_some_and(|version| version.minor != host.installed);
        let could_have_known = site.driver == Driver::Process
            && !site.installs()
            && matches!(job.op, Op::Restart { .. });
        // A stalled learner restarts with the etcd that it has just started with.
        self.require(
            !(could_have_known && is_other && is_planned),
            Law::CheckBeforeYouStop,
            "a missing etcd is noticed only at its restart",
        );
        let was_struck = self.has_struck(host_number(&at.host));
        let holds = !(could_have_known && host.check_starts().is_err())
            || self.exempts(Exemption::FaultSinceTheChecks, was_struck);
        self.require(
            holds,
            Law::CheckBeforeYouStop,
            "an etcd that cannot start is noticed only at its restart",
        );
        if let Some(data) = host.data.as_ref().filter(|_| plan.purpose() == PlanPurpose::Change) {
            let is_downgrade = world.leading().is_some_and(|replica| replica.downgrade.is_some());
            let is_unconverted = is_downgrade && !is_other && host.installed < data.format;
            self.require(
                !is_unconverted,
                Law::UnknownIsNotGood,
                "the older etcd starts on data that is not converted",
            );
        }
        self.check_quota(job, host, plan, world, site);
        let is_wrong = host.is_installed_by_hook
            && host.untried_since.is_some()
            && is_other
            && is_planned
            && plan.purpose() == PlanPurpose::Change;
        self.require(
            !is_wrong,
            Law::UnknownIsNotGood,
            "a member starts with what an earlier `install` has left",
        );
    }

    fn before_hook(&mut self, call: &HookCall, plan: &Plan, world: &World, site: &Site) {
        let HookCall { hook, version, start, .. } = call;
        self.before_any_hook(*hook, plan);
        let mut own = plan.steps.iter().filter(|step| step.action.member == start.member);
        let is_shown = plan.steps_with(*hook).any(|step| step.action.member == start.member);
        match hook {
            Hook::Prepare => self.before_prepare(call, plan, world, site),
            // A member that was down in the plan may be back, and a run that ends early puts its member back too.
            Hook::BeforeStop => {
                self.require(
                    own.next().is_some(),
                    Law::ThePlanIsTheWholeTruth,
                    "`beforeStop` runs for a member without a step",
                );
                let is_rejected = self.command.rejected.contains(&start.member);
                self.require(
                    !is_rejected,
                    Law::CheckBeforeYouStop,
                    "a member is drained although its check has failed",
                );
            }
            Hook::AfterStart => {
                let id = start.cluster.zip(start.live.as_ref());
                let serves = id.is_some_and(|(cluster, live)| world.serves(cluster, live.id));
                self.require(
                    serves,
                    Law::DoneMeansSeen,
                    "`afterStart` runs for a member that is down",
                );
            }
            Hook::BeforeReboot => {
                self.require(
                    is_shown,
                    Law::ThePlanIsTheWholeTruth,
                    "`beforeReboot` is not in the plan",
                );
                if let Some(step) = own.rfind(|step| step.action.op.kind() == StepKind::Reboot) {
                    self.check_takes_down(step, "`beforeReboot`", plan, world);
                }
            }
            Hook::Install => {
                self.require(is_shown, Law::ThePlanIsTheWholeTruth, "`install` is not in the plan");
                let step = own.rfind(|step| {
                    [StepKind::Start, StepKind::Restart].contains(&step.action.op.kind())
                });
                let host = world.hosts.get(&host_number(&start.place().host));
                self.before_install(step, host, version.map(|version| version.minor), plan, world);
            }
        }
    }

    pub(super) fn before_install(
        &mut self,
        step: Option<&Step>,
        host: Option<&Host>,
        minor: Option<u16>,
        plan: &Plan,
        world: &World,
    ) {
        self.command.has_installed = true;
        let data = host.and_then(|host| host.data.as_ref());
        let is_too_early = data.zip(minor).is_some_and(|(data, minor)| minor < data.format);
        self.require(
            !is_too_early,
            Law::CheckBeforeYouStop,
            "`install` brings an etcd that cannot read the data",
        );
        if step.is_some_and(|step| self.check_takes_down(step, "`install`", plan, world)) {
            let has_fallen = members(world)
                .any(|(_, host)| host.untried_since.is_some() && host.process.is_none());
            self.require(
                !has_fallen,
                Law::ASurpriseStopsTheRun,
                "`install` goes on while a member is down after it",
            );
        }
    }
}
