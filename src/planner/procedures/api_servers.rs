//! When a recovery stops and starts Kubernetes' API servers.
//!
//! ```text
//! stop all API servers -> stop the members -> restore -> for each member: start or join it -> start its API server
//! ```
//!
//! An API server that runs through a restore keeps objects in its cache that no longer exist. It also hangs without etcd,
//! and the kubelet waits for its answer before it starts etcd's pod.

use std::collections::BTreeSet;

use crate::base::finding::Code;
use crate::cluster::member::{Health, Name, Role};
use crate::cluster::model::ClusterModel;
use crate::cluster::observation::{Disturbance, Observation};
use crate::evidence::disks::HostStates;
use crate::evidence::hosts::{ApiServer, MemberSite};
use crate::evidence::recording::Recording;
use crate::plan::{Plan, Step};
use crate::planner::draft::PlanDraft;

/// An API server that a plan starts, after this plan or an unfinished one stopped it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PausedApiServer<'p> {
    pub member: &'p Name,
    pub host: &'p str,
    pub server: &'p ApiServer,
    /// The number of the step after which the API server starts.
    pub starts_after: usize,
}

/// Records the API servers that `apply` must stop for a restore, and warns of hosts that were not read. A plan that
/// only starts members stops none.
pub(crate) fn require(draft: &mut PlanDraft, hosts: &HostStates) {
    if draft.first_start_of_restored().is_none() || hosts.api_servers.is_empty() {
        return;
    }
    draft.requires.api_servers.clone_from(&hosts.api_servers);

    let skipped = |members: &BTreeSet<Name>| {
        let names = members.iter().filter(|name| !hosts.api_servers.contains_key(*name));
        let entries = names.filter_map(|name| draft.topology.member(name));
        let addresses: Vec<_> = entries.map(|entry| format!("`{}`", entry.address())).collect();
        let message = format!("no API server is stopped on {}", addresses.join(", "));
        (!addresses.is_empty()).then(|| Code::ApiServerNotStopped.warning(message))
    };
    let unreachable = skipped(&hosts.unreachable).map(|warning| {
        warning.detail(
            "ssh cannot connect; if an API server is still running, it serves outdated objects",
        )
    });
    let unreadable = skipped(&hosts.unreadable).map(|warning| {
        warning
            .detail("the host is up, but could not be inspected; an API server there would serve outdated objects")
            .help("before the recovery, move that API server's manifest out of the kubelet's directory")
    });
    draft.add(unreachable.into_iter().chain(unreadable));
}

/// Records the API servers that an unfinished recovery left stopped, so that `apply` starts them. Applies only to a
/// plan without a restore, and to members that serve at its end.
pub(crate) fn require_starts(draft: &mut PlanDraft, recording: &Recording) {
    let sites = || recording.evidence.hosts.iter().flat_map(|sites| &sites.0);
    let serves_other = |site: &MemberSite| {
        site.facts().is_ok_and(|facts| facts.process.is_some())
            && site.owner().is_some_and(|owner| owner.cluster != draft.goal().id)
    };
    let is_split = sites().any(serves_other) || has_second_cluster(&recording.live);
    if draft.is_refused() || draft.first_start_of_restored().is_some() || is_split {
        return;
    }

    let mut parked = recording.evidence.remains.hosts.api_servers.clone();
    parked.extend(sites().filter_map(|site| site.entry.clone().zip(site.api_server().cloned())));
    parked.retain(|member, server| server.is_stopped && serves(draft.goal(), member));
    draft.requires.start_api_servers = parked;
}

/// Whether the member is a healthy voter in a cluster that has a quorum.
fn serves(cluster: &ClusterModel, member: &Name) -> bool {
    let member = cluster.members.get(member);
    cluster.standing().has_quorum()
        && member.is_some_and(|it| it.role == Role::Voter && it.health == Health::Healthy)
}

fn has_second_cluster(live: &Observation) -> bool {
    live.another_cluster().is_some() || live.disturbances.contains_key(&Disturbance::SecondCluster)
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
            let last = self.steps_of(member).last().map(|step| step.id);
            let first = self.first_start_of_restored().map(|step| step.id);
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::member::{ClusterId, MemberId};
    use crate::evidence::hosts::{HostFacts, MemberSites, RunningEtcd, WalOwner};
    use crate::planner::make::make;
    use crate::planner::request::PlanRequest;
    use crate::shared::notation::Notation as _;

    #[test]
    fn no_api_server_starts_while_a_host_serves_a_different_cluster() {
        let live: Observation = "voters=(m1* m2 m3)".notation();
        let plan = make(&"m1 m2 m3".notation(), &live.clone().into(), &PlanRequest::default());
        let site = |name: &str, facts| MemberSite {
            host: name.into(),
            entry: Some(name.into()),
            member_id: None,
            probe: Ok(facts).into(),
        };

        let starts = |cluster, runs: bool| {
            let [mut parked, mut other]: [HostFacts; 2] = Default::default();
            parked.api_server = Some(ApiServer { is_stopped: true, ..ApiServer::default() });
            other.data.owner = Some(WalOwner { member: MemberId(3), cluster });
            other.process = runs.then_some(RunningEtcd {
                pid: 1,
                settings: None,
                is_supervised: true,
                has_deleted_database: false,
            });

            let (mut draft, mut seen) =
                (PlanDraft::of(plan.clone()), Recording::from(live.clone()));
            seen.evidence.hosts = Some(MemberSites(vec![site("m1", parked), site("m3", other)]));
            require_starts(&mut draft, &seen);
            draft.requires.start_api_servers.contains_key("m1")
        };
        assert!(starts(live.cluster_id, true) && starts(ClusterId::new(0xbad), false));
        assert!(!starts(ClusterId::new(0xbad), true));
    }
}
