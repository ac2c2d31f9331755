//! Refuses to start a member on a host where an unconfigured etcd has its data.

use crate::base::finding::Finding;
use crate::model::cluster::member::Health;
use crate::model::evidence::default_ids::{DEFAULT_IDS, obstruction, rename_hints};
use crate::model::evidence::hosts::{DataDirectory, MemberSite};
use crate::plan::job::Job;
use crate::planner::host_readiness::preflight::{PreflightChecker, moves};

impl PreflightChecker<'_> {
    /// Returns a refusal for each host where a member would start on the data of an unconfigured etcd. A recovery has
    /// inspected the disks itself, but the `prepare` hook may leave such an etcd later.
    pub(super) fn of_unconfigured_data(&self) -> Vec<Finding> {
        let plan = self.plan;
        let is_checked = |job: &Job| {
            !plan.is_recovery()
                || (plan.prepares(&job.member) && plan.base.cluster_id != DEFAULT_IDS.cluster)
        };

        let mut refusals = Vec::new();
        for start in self.jobs.iter().filter(|job| job.starts() && is_checked(job)) {
            let Some(site) = start.site(self.hosts) else { continue };
            let Ok(facts) = site.facts() else { continue };
            if facts.data.is_unconfigured() && !self.may_be_own_data(start, site, &facts.data) {
                let remedy = rename_hints(&site.host, facts);
                refusals.push(obstruction(&site.host, facts.data.key_count(), remedy));
            }
        }
        refusals
    }

    /// Whether this cluster began as an unconfigured etcd, and the data may be that of its first member.
    fn may_be_own_data(&self, start: &Job, site: &MemberSite, data: &DataDirectory) -> bool {
        let cluster = &self.plan.base;
        let Some(first) = cluster.member(DEFAULT_IDS.member) else { return false };
        let home = self.hosts.of_member(first.id);

        if home.is_some_and(|home| home.is_same_place_as(site)) {
            // Its host was reinstalled if the data knows nothing of the members that serve.
            let knows_no_peer = data.history.as_ref().is_some_and(|it| it.members.len() == 1);
            let others_serve = cluster.standing().has_quorum() && first.health != Health::Healthy;
            return !(knows_no_peer && others_serve);
        }

        // An interrupted move may have copied the data here, but only after it stopped the member.
        let runs_at_home = home.is_some_and(|it| it.facts().is_ok_and(|it| it.process.is_some()));
        moves::moved(self.plan, &start.member) == Some(first)
            && !runs_at_home
            && home.and_then(MemberSite::data).is_none_or(|own| own.first_entry == data.first_entry)
    }
}
