//! The state of the other members at the time when a member starts.

use super::PreflightChecker;
use crate::model::access::port::CaSource;
use crate::model::cluster::observation::LiveMember;
use crate::model::cluster::op::Op;
use crate::model::evidence::hosts::{HostReadiness, MemberSite};
use crate::plan::job::Job;
use crate::plan::purpose::PlanPurpose;
use crate::plan::start_settings::StartSettings;
use crate::planner::host_readiness::start_obstacles::PeerWithSettings;

impl PreflightChecker<'_> {
    /// Returns the readiness facts of the hosts that a starting member is compared with. A member that is down or cut
    /// off is left out, because it may be the very reason for the start.
    pub(super) fn readiness_of_peers(&self) -> Vec<&HostReadiness> {
        let is_healthy = |site: &&MemberSite| match self.plan.purpose() {
            PlanPurpose::Change | PlanPurpose::Upkeep => {
                self.member_at(site).is_some_and(|live| live.health.serves())
            }
            PlanPurpose::Recovery
            | PlanPurpose::RollBack
            | PlanPurpose::Renewal
            | PlanPurpose::Bootstrap
            | PlanPurpose::Destroy => site.entry.is_some(),
        };
        let sites = self.hosts.0.iter().filter(is_healthy);
        sites.filter_map(|site| Some(&site.facts().ok()?.readiness)).collect()
    }

    /// Returns the other members that run now and will still be members when this job starts. Those that an earlier
    /// step restarts have their new settings.
    pub(super) fn peers_at(&self, job: &Job) -> Vec<PeerWithSettings<'_>> {
        let is_change = self.plan.purpose() == PlanPurpose::Change;
        let running =
            self.plan.base.members.iter().filter(|member| is_change && member.health.may_run());
        let others =
            running.filter(|member| job.live.as_ref().is_none_or(|own| own.id != member.id));
        let is_removed = |member: &&LiveMember| {
            let mut earlier = self.plan.steps.iter().filter(|step| Some(step.number) < job.step);
            earlier.any(|step| *step.op() == Op::Remove && step.member_id == Some(member.id))
        };
        let peers = others.filter(|member| !is_removed(member)).filter_map(|member| {
            let earlier = self.jobs.iter().filter(|other| other.step < job.step);
            let mut member_jobs = earlier
                .filter(|other| other.live.as_ref().is_some_and(|live| live.id == member.id));
            let (facts, values, source) = match member_jobs.next_back() {
                Some(last) if last.starts() => {
                    let facts = self.facts(last).ok()?;
                    (facts, StartSettings::new(last, facts, None).effective(facts), CaSource::Disk)
                }
                Some(_) => return None,
                None => {
                    let facts = self.hosts.facts_of_member(member.id)?;
                    (facts, facts.running()?.clone(), CaSource::Loaded)
                }
            };
            Some(PeerWithSettings { name: self.plan.name(member), facts, values, source })
        });
        peers.collect()
    }
}
