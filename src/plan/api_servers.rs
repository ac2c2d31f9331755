//! The Kubernetes API servers that a plan starts, and when each may start.

use crate::model::cluster::member::{Health, Name, Role};
use crate::model::cluster::model::ClusterModel;
use crate::model::cluster::observation::{Disturbance, Observation};
use crate::model::evidence::hosts::ApiServer;
use crate::plan::{Plan, Step};

/// An API server that a plan starts, after this plan or an unfinished one stopped it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PausedApiServer<'p> {
    pub member: &'p Name,
    pub host: &'p str,
    pub server: &'p ApiServer,
    /// The number of the step after which the API server starts.
    pub starts_after: usize,
}

impl PausedApiServer<'_> {
    /// Whether this API server may start now.
    ///
    /// After a restore it may, because the restore has stopped the old cluster. In any other plan, its member must
    /// serve, and no second cluster may be running.
    pub(crate) fn may_start(&self, plan: &Plan, live: &Observation) -> bool {
        let is_alone = live.cluster_id == plan.goal().id && !has_second_cluster(live);
        plan.requires.api_servers.contains_key(self.member)
            || (is_alone && serves(&plan.observed(live), self.member))
    }
}

impl Plan {
    /// Returns the API servers that this plan starts, each with the step after which it starts.
    pub(crate) fn paused_api_servers(&self) -> impl Iterator<Item = PausedApiServer<'_>> {
        let all = self.requires.api_servers.iter().chain(&self.requires.start_api_servers);
        all.filter_map(|(member, server)| {
            let last = self.steps_of(member).last().map(|step| step.position);
            let first = self.first_start_of_restored().map(|step| step.position);
            let first = first.or_else(|| self.stages.iter().position(|it| serves(it, member)));
            let starts_after = last.max(first)?;
            let host = self.topology.member(member)?.address();
            Some(PausedApiServer { member, host, server, starts_after })
        })
    }

    /// The step that starts the first member of the recovered cluster. Until it is done, no API server may run.
    pub(crate) fn first_start_of_restored(&self) -> Option<&Step> {
        let mut rest = self.steps.iter().skip_while(|step| !step.op().replaces_cluster());
        rest.find(|step| step.op().starts())
    }
}

/// Whether the member is a healthy voter in a cluster that has a quorum.
pub(crate) fn serves(cluster: &ClusterModel, member: &Name) -> bool {
    let member = cluster.members.get(member);
    cluster.standing().has_quorum()
        && member.is_some_and(|it| it.role == Role::Voter && it.health == Health::Healthy)
}

pub(crate) fn has_second_cluster(live: &Observation) -> bool {
    live.another_cluster().is_some() || live.disturbances.contains_key(&Disturbance::SecondCluster)
}
