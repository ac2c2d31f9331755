//! Looks for what is left of the members that a recovery gives up. `planner/procedures/recovery/lost_members.rs` judges it.
//!
//! An etcd that hangs, or has started without a quorum, answers no client, so no observation shows it. It forms a second
//! cluster as soon as another lost member returns.

use std::collections::BTreeMap;

use futures_util::future::{join, join_all};

use crate::backend::{Etcd, HostOperations};
use crate::base::finding::Finding;
use crate::base::url::Url;
use crate::cluster::member::MemberId;
use crate::cluster::observation::{LiveMember, Observation};
use crate::cluster::op::DataLocation;
use crate::evidence::intent::BegunRecovery;
use crate::evidence::lost_members::{HostWait, LostMemberTraces, OldHost, PeerPort};
use crate::plan::Plan;
use crate::plan::job::Job;
use crate::plan::purpose::PlanPurpose;
use crate::planner::procedures::recovery::lost_members::{
    given_up, refusal, runs_beside_the_recovered,
};

/// Asks the old host and the peer port of each member that the plan gives up, unless its traces are `known`. All waits
/// overlap.
pub(crate) async fn search(
    plan: &Plan,
    mut known: BTreeMap<MemberId, LostMemberTraces>,
    cluster: &impl Etcd,
    hosts: &impl HostOperations,
) -> BTreeMap<MemberId, LostMemberTraces> {
    let unknown = given_up(plan).filter(|member| !known.contains_key(&member.id));
    let searches = unknown.map(async |it| (it.id, traces(it, plan, cluster, hosts).await));
    let found = join_all(searches).await;
    known.extend(found);
    known
}

/// Returns a refusal for each lost member that may still form a second cluster.
pub(crate) async fn refusals(
    plan: &Plan,
    found: &BTreeMap<MemberId, LostMemberTraces>,
    cluster: &impl Etcd,
) -> Vec<Finding> {
    let refused =
        given_up(plan).filter_map(|it| Some((it, refusal(plan, it, found.get(&it.id)?)?)));
    let mut refused: Vec<_> = refused.collect();
    if !refused.is_empty()
        && let Ok(live) = cluster.look().await
    {
        // Either the lost cluster is back, which makes the plan stale, or the new one serves and only needs its members.
        let is_to_be_stopped =
            plan.purpose() == PlanPurpose::RollBack && live.cluster_id == plan.base.cluster_id;
        if live.leader.is_some() && !is_to_be_stopped {
            return Vec::new();
        }
        // The other checks judge a member that answers clients.
        refused.retain(|(lost, _)| live.member(lost.id).is_none_or(|it| it.endpoint.is_none()));
    }
    refused.into_iter().map(|(_, refusal)| refusal).collect()
}

/// Refuses to continue a recovery while a member that it has given up answers as part of the old cluster.
pub(crate) async fn check_none_is_back(
    begun: &BegunRecovery,
    live: &Observation,
    cluster: &impl Etcd,
) -> Result<(), Vec<Finding>> {
    let is_reused = |url: &Url| live.members.iter().any(|member| member.peer_urls.contains(url));
    let ports =
        begun.old_members.iter().flat_map(|old| old.peer_urls.iter().map(move |url| (old, url)));
    let asked = ports.filter(|(_, url)| !is_reused(url)).map(async |(old, url)| {
        let is_back = cluster.accepts_connections(url).await
            && cluster.cluster_at_peer_url(url).await == Some(begun.old_cluster);
        is_back.then(|| runs_beside_the_recovered(old, url))
    });

    let refusals: Vec<_> = join_all(asked).await.into_iter().flatten().collect();
    if refusals.is_empty() { Ok(()) } else { Err(refusals) }
}

async fn traces(
    member: &LiveMember,
    plan: &Plan,
    cluster: &impl Etcd,
    hosts: &impl HostOperations,
) -> LostMemberTraces {
    let ports = join_all(member.peer_urls.iter().map(|url| peer_port(url, plan, cluster)));
    let (ports, mut host) = join(ports, old_host(member, plan, hosts, HostWait::Short)).await;
    let port = ports.into_iter().max().unwrap_or(PeerPort::Harmless);

    // Something is up at that address, so its host may only be slow.
    if port != PeerPort::Harmless && matches!(host, OldHost::Unread(_)) {
        host = old_host(member, plan, hosts, HostWait::Full).await;
    }
    LostMemberTraces { host, port }
}

/// Looks for a member on the host of its peer URL, and on the host of its client URL if that differs.
async fn old_host(
    member: &LiveMember,
    plan: &Plan,
    hosts: &impl HostOperations,
    wait: HostWait,
) -> OldHost {
    if plan.topology.members.iter().any(|entry| entry.peer_urls.shares_any(&member.peer_urls)) {
        return OldHost::NotAsked;
    }

    let of_clients = plan.topology.place_of(member);
    let of_peers =
        DataLocation { host: member.peer_urls.first_host().to_owned(), ..of_clients.clone() };
    let find = async |at: &DataLocation| {
        let (live, cluster) = (Some(member.clone()), plan.base.cluster_id.known());
        let job = Job { live, cluster, ..Job::start(plan.name(member), at.clone()) };
        Box::pin(hosts.find_lost_member(&job.stop_at(at), wait)).await
    };
    if of_peers == of_clients {
        return find(&of_peers).await;
    }

    match join(find(&of_peers), find(&of_clients)).await {
        (_, found @ OldHost::HasMember(_)) | (found, _) => found,
    }
}

async fn peer_port(url: &Url, plan: &Plan, cluster: &impl Etcd) -> PeerPort {
    if !cluster.accepts_connections(url).await {
        return PeerPort::Harmless;
    }

    let lost = plan.base.cluster_id;
    match cluster.cluster_at_peer_url(url).await {
        None => PeerPort::Unidentified(url.clone()),
        Some(id) if plan.new_cluster() == Some(id) => PeerPort::Harmless,
        // After a total loss, the id of the lost cluster may be unknown.
        Some(id) if lost.known().is_some() && id.is_other_than(lost) => PeerPort::Harmless,
        Some(_) => PeerPort::LostCluster(url.clone()),
    }
}
