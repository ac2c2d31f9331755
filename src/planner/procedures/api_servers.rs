//! When a recovery stops and starts Kubernetes' API servers.
//!
//! ```text
//! stop all API servers -> stop the members -> restore -> for each member: start or join it -> start its API server
//! ```
//!
//! An API server that runs through a restore keeps objects in its cache that no longer exist. It also hangs without
//! etcd, and the kubelet waits for its answer before it starts etcd's pod.

use std::collections::BTreeSet;

use crate::base::finding::Code;
use crate::model::cluster::member::Name;
use crate::model::evidence::disks::HostStates;
use crate::model::evidence::hosts::MemberSite;
use crate::model::evidence::recording::Recording;
use crate::plan::api_servers::{has_second_cluster, serves};
use crate::planner::draft::PlanDraft;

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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::cluster::member::{ClusterId, MemberId};
    use crate::model::cluster::observation::Observation;
    use crate::model::evidence::hosts::{ApiServer, HostFacts, MemberSites, RunningEtcd, WalOwner};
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
