//! The record of the settings is true, and no start cuts a quota below its database.

use etcdplan::internal::{Exit, Job, Op, Plan, PlanPurpose};

use crate::laws::Exemption;
use crate::laws::{Judge, Law, members};
use crate::operator::Output;
use crate::story::{Accident, Blow, Site};
use crate::world::driver::{settings, starts};
use crate::world::{DRIFTED_HEARTBEAT, HEARTBEAT, Host, QUOTA, World, host_number};

impl Judge {
    pub fn check_record(&mut self, plan: &Plan, output: &Output, world: &World) {
        if world.leader().is_none() {
            return;
        }
        let is_complete = output.exit == Some(Exit::Done)
            && output.is_complete
            && (output.is_from_file || output.has_acted);
        let is_done = is_complete
            && output.is_from_file
            && !output.is_upkeep
            && plan.purpose() == PlanPurpose::Change;
        let is_write_lost = (self.command.blow.is_some() && output.mentions("not record"))
            || (self.command.was_locked
                && output.mentions("not recorded: another apply is running"));
        if is_complete && world.takes_writes() && !is_write_lost {
            self.unrecorded.retain(|_, why| *why != Exemption::StartedDuringAnAlarm);
        }
        let records = [QUOTA, HEARTBEAT].map(|setting| (setting, world.recorded(setting)));
        let pairs = members(world).flat_map(|member| records.iter().map(move |it| (member, it)));
        for ((member, host), (setting, record)) in pairs {
            let Some(process) = &host.process else { continue };
            // No record can know of an edit on a host. `operator/convergence.rs` judges those.
            if process.settings.get(setting) == DRIFTED_HEARTBEAT {
                continue;
            }
            let wanted = plan.topology.host.env.get(*setting);
            let (has, recorded) = (process.settings.get(setting), record.get(&member.id).copied());
            if recorded.is_some_and(|recorded| recorded != has) {
                let why = self.unrecorded.get(&member.id).copied();
                let holds = why.is_some_and(|why| self.exempts(why, true));
                self.require(
                    holds,
                    Law::DoneMeansSeen,
                    "the record has settings that its member lacks",
                );
            }
            if is_done && world.takes_writes() && wanted.is_some() && recorded.is_none() {
                let has_failed = self.command.started_before_blow == Some(member.id)
                    && matches!(
                        self.command.blow,
                        Some(Blow::Accident(
                            Accident::Fail | Accident::Hang | Accident::CtrlCTwice
                        ))
                    );
                let holds = self.exempts(Exemption::RecordWasLost, is_write_lost)
                    || self.exempts(Exemption::StartIsUnconfirmed, has_failed);
                self.require(
                    holds,
                    Law::DoneMeansSeen,
                    "exit code 0, but settings are not recorded",
                );
            }
        }
    }

    pub(super) fn note_start(&mut self, job: &Job, world: &World) {
        let (Some(member), true) = (&job.live, starts(job)) else { return };
        if self.command.blow.is_none() {
            self.command.started_before_blow = Some(member.id);
        }
        let host = host_number(&job.place().host);
        let is_too_late = matches!(job.op, Op::Start { .. })
            && self.has_struck(host)
            && world.hosts.get(&host).is_some_and(|host| host.process.is_some());
        // A leader that depends on a member in a crash loop does not count.
        let is_outage = !self.command.has_locked && world.hosts.values().any(Host::is_looping);
        let leading = if is_outage { None } else { world.leading() };
        match leading {
            _ if is_too_late => self.unrecorded.insert(member.id, Exemption::BootedBeforeItsStart),
            None => self.unrecorded.insert(member.id, Exemption::StartedWithoutALeader),
            Some(replica) if replica.has_alarm => {
                self.unrecorded.insert(member.id, Exemption::StartedDuringAnAlarm)
            }
            Some(_) => self.unrecorded.remove(&member.id),
        };
    }

    /// No start of any plan lowers a quota below the size that the database really has.
    pub(super) fn check_quota(
        &mut self,
        job: &Job,
        host: &Host,
        plan: &Plan,
        world: &World,
        site: &Site,
    ) {
        let leader = world.leader().map(|number| &world.hosts[&number]);
        let is_own = host
            .data
            .as_ref()
            .zip(job.live.as_ref())
            .is_some_and(|(data, live)| data.member == live.id);
        let source = if is_own { Some(host) } else { leader };
        let Some(bytes) = source.and_then(|it| Some(it.data.as_ref()?.file_size)) else { return };
        let quotas = members(world).filter_map(|(_, it)| Some(it.stored.as_ref()?.quota));
        let next = settings(job, host, site).quota;
        let is_lower = quotas.min().is_none_or(|least| next < least);
        let holds = next > bytes
            || !is_lower
            || self.exempts(Exemption::AlarmWasAnnounced, announces_alarm(plan));
        self.require(
            holds,
            Law::CheckBeforeYouStop,
            "a quota drops below the size of the database",
        );
    }
}

pub(super) fn announces_alarm(plan: &Plan) -> bool {
    let details = plan.findings.iter().filter(|it| it.code == "E0343").flat_map(|it| &it.details);
    details.into_iter().any(|line| line.as_str().contains("NOSPACE"))
}
