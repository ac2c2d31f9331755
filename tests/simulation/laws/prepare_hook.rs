//! When the `prepare` hook may run, and which steps may follow it.
//!
//! - The hook runs only if the plan showed it, and only where a member starts without data. If hosts are read, it never
//!   runs for a ready host.
//! - While the cluster serves, all calls precede the first step. In an outage, only the host that gets the backup comes
//!   first. A recovery runs no other hook.
//! - No step follows a failed call, a member that is down since the call, or new connections that fail. If hosts are
//!   read, no step follows a changed CA or a member that can no longer restart. The run then says that the hook ran.
//! - No member is added for a host that is still bare.

use std::collections::BTreeSet;

use etcdplan::internal::{
    Action, Exit, Hook, HookCall, Job, MemberId, Op, Origin, Plan, PlanPurpose, StepKind,
    detailed_report, report_of_plan,
};

use crate::laws::{Exemption, Judge, Law, members};
use crate::operator::Output;
use crate::story::{FaultKind, Site};
use crate::world::bare_hosts::Lack;
use crate::world::driver::starts;
use crate::world::{Host, World, host_number};

/// The calls of the `prepare` hook in the current command.
#[derive(Clone, Debug, Default)]
pub(super) struct PrepareRecord {
    has_stepped: bool,
    /// Whether the first step was taken to end an outage.
    began_in_outage: bool,
    /// The hosts for which it was called.
    called: BTreeSet<u8>,
    /// Why no further step may follow.
    harm: Option<&'static str>,
    /// Whether a call has succeeded since the last step.
    has_succeeded: bool,
    /// The members that served when it was last called, until a step follows.
    served: Vec<MemberId>,
}

impl PrepareRecord {
    /// Whether the plan ends an outage. A rollback does if the quorum was lost after it was planned.
    fn ends_outage(&self, plan: &Plan, world: &World) -> bool {
        let is_down =
            if self.has_stepped { self.began_in_outage } else { world.leader().is_none() };
        plan.purpose() == PlanPurpose::Recovery || (replaces_cluster(plan) && is_down)
    }
}

impl Judge {
    pub(super) fn before_any_hook(&mut self, hook: Hook, plan: &Plan) {
        let holds = hook == Hook::Prepare || !replaces_cluster(plan);
        self.require(holds, Law::ThePlanIsTheWholeTruth, "a recovery runs another hook");
    }

    pub(super) fn before_prepare(
        &mut self,
        call: &HookCall,
        plan: &Plan,
        world: &World,
        site: &Site,
    ) {
        let address = &call.start.place().host;
        let number = host_number(address);
        self.coverage.count_prepare(plan.purpose(), world.next_misdeed);
        let is_shown = is_shown_for(address, plan);
        self.require(is_shown, Law::ThePlanIsTheWholeTruth, "`prepare` is not in the plan");
        let is_new = starts_without_data(number, plan, world);
        self.require(is_new, Law::RightTarget, "`prepare` runs for a member that has its data");
        let is_first = self.command.prepare.called.insert(number);
        self.require(is_first, Law::RightTarget, "`prepare` runs twice for a host");

        let pinned = plan.topology.cluster.version.unwrap().minor;
        let is_ready = world.hosts.get(&number).is_some_and(|host| host.is_ready(pinned));
        let holds = !(is_ready && site.reads_new_hosts());
        self.require(holds, Law::RightTarget, "`prepare` runs for a host that is ready");

        let record = &self.command.prepare;
        let (has_stepped, harm) = (record.has_stepped, record.harm);
        if let Some(harm) = harm {
            self.require(
                false,
                Law::ASurpriseStopsTheRun,
                format_args!("`prepare` follows {harm}"),
            );
        }
        if !self.command.prepare.ends_outage(plan, world) || gets_the_backup(number, plan) {
            self.require(!has_stepped, Law::CheckBeforeYouStop, "`prepare` follows a step");
        } else {
            let serves = world.leader().is_some();
            self.require(serves, Law::ThereIsAWayOut, "an outage waits for `prepare`");
        }
    }

    /// Notes what a call has done. `before` is the world in which it began.
    pub fn after_prepare(
        &mut self,
        succeeded: bool,
        plan: &Plan,
        before: &World,
        now: &World,
        site: &Site,
    ) {
        let running = now.hosts.iter().filter(|(_, host)| host.leader().is_some());
        let mut seen = running
            .filter(|_| site.reads_new_hosts())
            .map(|(number, new)| (*number, &before.hosts[number], new));
        let is_broken = |(number, old, new)| {
            can_restart(old) && !can_restart(new) && must_restart_as_it_is(number, plan)
        };
        let harm = if !succeeded {
            Some("a failed `prepare`")
        } else if seen.clone().any(|(_, old, new)| old.has_other_ca != new.has_other_ca) {
            Some("a change of the CA")
        } else if seen.any(is_broken) {
            Some("a `prepare` that keeps a member from restarting")
        } else {
            None
        };

        let served = members(before).filter(|(_, host)| host.leader().is_some());
        let record = &mut self.command.prepare;
        record.served = served.map(|(member, _)| member.id).collect();
        record.harm = record.harm.or(harm);
        record.has_succeeded |= succeeded;
    }

    /// Judges an action by the calls before it, and by the hosts that it needs.
    pub(super) fn check_is_prepared(
        &mut self,
        action: &Action,
        plan: &Plan,
        world: &World,
        site: &Site,
    ) {
        let record = &mut self.command.prepare;
        let (harm, served) = (record.harm, std::mem::take(&mut record.served));
        record.began_in_outage = record.ends_outage(plan, world);
        (record.has_stepped, record.has_succeeded) = (true, false);
        if let Some(harm) = harm {
            self.require(false, Law::ASurpriseStopsTheRun, format_args!("a step follows {harm}"));
        }
        if !served.is_empty() {
            let is_up =
                |id: &MemberId| world.leading().is_some_and(|it| world.serves(it.cluster, *id));
            self.require(
                served.iter().all(is_up),
                Law::ASurpriseStopsTheRun,
                "a step follows a `prepare` after which a member is down",
            );
            self.require(
                world.now >= world.refuses_connections_until,
                Law::UnknownIsNotGood,
                "a step follows a `prepare` while new connections fail",
            );
        }

        if site.prepares() || site.reads_new_hosts() {
            self.check_hosts_are_set_up(action, plan, world, site);
        }
    }

    /// While the cluster serves, no step is taken for a later start on a host that is still bare. In an outage, no member
    /// is added for one. A driver that reads no hosts must trust a hook that has succeeded.
    fn check_hosts_are_set_up(&mut self, action: &Action, plan: &Plan, world: &World, site: &Site) {
        let Some(step) = plan.steps.iter().find(|step| step.action == *action) else { return };
        let adds = [StepKind::AddLearner, StepKind::Restore].contains(&action.op.kind());
        let ends_outage = self.command.prepare.ends_outage(plan, world);
        for job in Job::all(plan).iter().filter(|job| job.step > Some(step.number)) {
            let Op::Start { at } = &job.op else { continue };
            let number = host_number(&at.host);
            let is_needed = !ends_outage || (adds && job.member == action.member);
            let is_unfit = |host: &Host| {
                host.lacks == Some(Lack::Everything)
                    || (site.reads_new_hosts()
                        && (host.lacks.is_some() || host.unconfigured.is_some()))
            };
            let holds = !(is_needed && world.hosts.get(&number).is_none_or(is_unfit))
                || self.exempts(Exemption::FaultSinceTheChecks, self.has_struck(number));
            self.require(
                holds,
                Law::CheckBeforeYouStop,
                "a step is taken for a host that is not prepared",
            );
        }
    }

    /// A run that ends between the hook and the next step has changed hosts, and must say so.
    pub(super) fn check_prepare_is_reported(&mut self, output: &Output) {
        let has_stopped =
            output.ends_at_prepare && output.exit.is_some_and(|exit| exit != Exit::Done);
        self.require(
            !(has_stopped && self.command.prepare.has_succeeded) || output.mentions("hook has run"),
            Law::DoneMeansSeen,
            "a run stops after `prepare`, and does not say that it has run",
        );
    }
}

fn replaces_cluster(plan: &Plan) -> bool {
    matches!(plan.purpose(), PlanPurpose::Recovery | PlanPurpose::RollBack)
}

/// Whether the short and the detailed report both have the hook for this host.
fn is_shown_for(address: &str, plan: &Plan) -> bool {
    let host = format!("`{address}`");
    [report_of_plan(plan), detailed_report(plan)].iter().all(|report| {
        let rows = report.sections.iter().flat_map(|section| &section.rows);
        let mut texts = rows.flat_map(|row| &row.cells).map(|cell| cell.text.as_str());
        texts.any(|text| text.contains("`prepare`") && text.contains(&host))
    })
}

/// Whether the plan starts a member on this host that does not go on with the data that is there now.
fn starts_without_data(number: u8, plan: &Plan, world: &World) -> bool {
    // A member publishes its name once it has served. Until then, only its own host knows of its data.
    let has_data = members(world).any(|(member, _)| {
        member.name.is_some() && world.host_with_data_of(member.id) == Some(number)
    });
    let (mut is_started, mut keeps_data) = (false, has_data);
    for job in Job::all(plan).iter().filter(|job| host_number(&job.place().host) == number) {
        match &job.op {
            Op::Start { .. } => is_started = true,
            Op::Restore { from: Origin::Log, .. } | Op::ForceNewCluster { .. } => keeps_data = true,
            Op::Wipe { .. } | Op::PutAside { .. } | Op::MoveData { .. } | Op::Restore { .. } => {
                keeps_data = false;
            }
            _ => {}
        }
    }
    is_started && !keeps_data
}

fn gets_the_backup(number: u8, plan: &Plan) -> bool {
    Job::all(plan).iter().any(|job| {
        matches!(&job.op, Op::Restore { at, from: Origin::Backup { .. }, .. } if host_number(&at.host) == number)
    })
}

fn can_restart(host: &Host) -> bool {
    host.check_starts().is_ok() && !host.defects.contains_key(&FaultKind::BadSetting)
}

/// Whether the member on this host stays, and the plan installs no other etcd for it.
fn must_restart_as_it_is(number: u8, plan: &Plan) -> bool {
    let mut own = Job::all(plan).into_iter().filter(|job| host_number(&job.place().host) == number);
    own.all(|job| starts(&job) && !plan.awaits_install(&job))
}
