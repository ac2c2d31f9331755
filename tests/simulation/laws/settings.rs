//! With `policy.syncSettings`, the record of the settings is true, and a finished apply leaves no member with others.

use etcdplan::amount::Size;
use etcdplan::internal::{Document, Exit, Job, Purpose};

use crate::laws::Exemption;
use crate::laws::{Judge, Law, members};
use crate::operator::Output;
use crate::story::{Accident, Blow, Site};
use crate::world::World;
use crate::world::driver::{settings, starts};
use crate::world::quota_in_effect;
use crate::world::{Host, QUOTA};

impl Judge {
    pub fn check_settings(&mut self, plan: &Document, output: &Output, world: &World, site: &Site) {
        if !site.syncs_settings() || world.leader().is_none() {
            return;
        }
        let is_complete = output.exit == Some(Exit::Done)
            && output.is_complete
            && (output.is_from_file || output.has_acted);
        let is_done = is_complete
            && output.is_from_file
            && !output.is_upkeep
            && plan.purpose() == Purpose::Change;
        let is_write_lost = self.command.blow.is_some() && output.mentions("not record");
        if is_complete && world.takes_writes() && !is_write_lost {
            self.unrecorded.retain(|_, why| *why != Exemption::StartedDuringAnAlarm);
        }
        let (record, wanted) = (world.recorded_quotas(), plan.topology.host.env.get(QUOTA));
        for (member, host) in members(world) {
            let Some(process) = &host.process else { continue };
            let (has, recorded) = (process.settings.quota, record.get(&member.id).copied());
            // A setting that was never recorded is not etcdplan's to remove.
            let is_as_wanted =
                has == quota_in_effect(wanted) || (wanted.is_none() && recorded.is_none());
            let is_named = output.mentions(&format!("{} is down", process.settings.name));
            self.require(
                !is_done || is_as_wanted || is_named,
                Law::DoneMeansSeen,
                "exit code 0, but a member has other settings",
            );
            if recorded.is_some_and(|recorded| recorded != has) {
                let why = self.unrecorded.get(&member.id).copied();
                let holds = why.is_some_and(|why| self.exempts(why, true));
                self.require(
                    holds,
                    Law::DoneMeansSeen,
                    "the record has settings that its member lacks",
                );
            }
            if is_done
                && world.takes_writes()
                && wanted.is_some()
                && recorded.is_none()
                && !is_named
            {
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
        match world.leading() {
            None => self.unrecorded.insert(member.id, Exemption::StartedWithoutALeader),
            Some(replica) if replica.has_alarm => {
                self.unrecorded.insert(member.id, Exemption::StartedDuringAnAlarm)
            }
            Some(_) => self.unrecorded.remove(&member.id),
        };
    }

    /// A start must not lower a quota below the size that the plan has seen.
    pub(super) fn check_quota(&mut self, job: &Job, host: &Host, plan: &Document, site: &Site) {
        let Some(seen) = job.live.as_ref().and_then(|live| plan.base.member(live.id)) else {
            return;
        };
        let next = Some(Size(settings(job, host, site.driver).quota));
        let is_too_small = next < seen.db_size && next < seen.quota;
        self.require(
            !is_too_small,
            Law::CheckBeforeYouStop,
            "a quota drops below the size of the database",
        );
    }
}
