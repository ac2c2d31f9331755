//! The other members, as a start finds them.

use super::Reviewer;
use crate::plan::host_settings::StartSettings;
use crate::plan::job::Job;
use crate::plan::preflight::checks::Peer;
use crate::plan::purpose::Purpose;

impl Reviewer<'_> {
    /// The members that run now and still do at this job, with their new settings if an earlier step restarts them.
    pub(super) fn peers_at(&self, job: &Job) -> Vec<Peer<'_>> {
        let is_change = self.plan.purpose() == Purpose::Change;
        let running = self.plan.base.members.iter().filter(|it| is_change && it.health.may_run());
        let others = running.filter(|it| job.live.as_ref().is_none_or(|own| own.id != it.id));
        let peers = others.filter_map(|member| {
            let earlier = self.jobs.iter().filter(|it| it.step < job.step);
            let mut its =
                earlier.filter(|it| it.live.as_ref().is_some_and(|it| it.id == member.id));
            let (facts, values) = match its.next_back() {
                Some(last) if last.starts() => {
                    let facts = self.facts(last).ok()?;
                    (facts, StartSettings::new(last, facts, None).effective(facts))
                }
                Some(_) => return None,
                None => {
                    let facts = self.hosts.of_member(member.id)?.facts().ok()?;
                    (facts, facts.process.as_ref()?.settings.clone()?)
                }
            };
            Some(Peer { name: self.plan.name(member), facts, values })
        });
        peers.collect()
    }
}
