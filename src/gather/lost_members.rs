//! Looks for what is left of the members that a recovery gives up. `planner/procedures/recovery/lost_members.rs` judges
//! it.
//!
//! An etcd that hangs, or has started without a quorum, answers no client, so no observation shows it. It forms a
//! second cluster as soon as another lost member returns.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::{join, join_all};

use crate::base::finding::Finding;
use crate::base::url::Url;
use crate::live::backend::{Etcd, HostOperations};
use crate::model::cluster::member::{ClusterId, MemberId, Name};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::cluster::op::DataLocation;
use crate::model::cluster::survey::Survey;
use crate::model::evidence::lost_members::{HostWait, LostMemberTraces, OldHost, PeerPort};
use crate::model::record::intent::BegunRecovery;
use crate::model::topology::Topology;
use crate::plan::Plan;
use crate::plan::job::Job;
use crate::plan::purpose::PlanPurpose;
use crate::planner::procedures::recovery::lost_members::{
    given_up, refusal, refusal_after_recovery,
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
        // Either the lost cluster is back, which makes the plan stale, or the new one serves and only needs its
        // members.
        let is_to_be_stopped =
            plan.purpose() == PlanPurpose::RollBack && live.cluster_id == plan.base.cluster_id;
        if live.leader.is_some() && !is_to_be_stopped {
            return Vec::new();
        }
        // The other checks judge a member that answers clients.
        refused.retain(|(lost, _)| live.member(lost.id).is_none_or(|it| it.endpoint.is_none()));
        refused.retain(|(lost, _)| {
            !found.get(&lost.id).is_some_and(|traces| is_port_of_successor(plan, traces, &live))
        });
    }
    refused.into_iter().map(|(_, refusal)| refusal).collect()
}

/// Whether all that was found is an open port, which belongs to a member of the plan's new cluster that answers
/// clients.
fn is_port_of_successor(plan: &Plan, traces: &LostMemberTraces, live: &Observation) -> bool {
    let PeerPort::Unidentified(url) = &traces.port else { return false };
    let answers_there = |member: &LiveMember| {
        member.endpoint.is_some() && member.peer_urls.iter().any(|own| own.is_at(url))
    };
    plan.new_cluster() == Some(live.cluster_id)
        && !matches!(traces.host, OldHost::HasMember(_))
        && live.members.iter().any(answers_there)
}

/// Refuses to continue a recovery while a member of the old cluster may be back. `live` is the recovered cluster.
pub(crate) async fn check_none_is_back(
    begun: &BegunRecovery,
    topology: &Topology,
    survey: &Survey,
    live: &Observation,
    cluster: &impl Etcd,
    hosts: &impl HostOperations,
) -> Result<(), Vec<Finding>> {
    let port = async |url: &Url| {
        if is_reused(url, live, cluster).await {
            return PeerPort::Harmless;
        }
        peer_port(url, cluster, |id| id == begun.old_cluster).await
    };
    let checks = begun.old_members.iter().map(async |old| {
        let port = join_all(old.peer_urls.iter().map(port)).await.into_iter().max()?;
        let PeerPort::Unidentified(_) = port else {
            let found = LostMemberTraces { host: OldHost::NotAsked, port };
            return refusal_after_recovery(topology, survey, old, &found);
        };
        let lost =
            LostMember { member: old, name: old.to_string().into(), cluster: begun.old_cluster };
        let host = lost.old_host(topology, hosts, HostWait::Full).await;
        refusal_after_recovery(topology, survey, old, &LostMemberTraces { host, port })
    });

    let refusals: Vec<_> = join_all(checks).await.into_iter().flatten().collect();
    if refusals.is_empty() { Ok(()) } else { Err(refusals) }
}

/// Whether a `live` member has the address and port of this peer URL, however its own URL is spelled.
async fn is_reused(url: &Url, live: &Observation, cluster: &impl Etcd) -> bool {
    let all = live.members.iter().flat_map(|member| &member.peer_urls);
    let on_same_port: Vec<_> = all.filter(|own| own.port() == url.port()).collect();
    if on_same_port.iter().any(|own| own.is_at(url)) {
        return true;
    }

    let addresses = async |url: &Url| {
        if url.has_host_name() {
            cluster.resolve(url.host()).await.unwrap_or_default()
        } else {
            BTreeSet::from([url.canonical_host()])
        }
    };
    let (old, used) = join(addresses(url), join_all(on_same_port.into_iter().map(addresses))).await;
    used.iter().any(|used| !used.is_disjoint(&old))
}

async fn traces(
    member: &LiveMember,
    plan: &Plan,
    cluster: &impl Etcd,
    hosts: &impl HostOperations,
) -> LostMemberTraces {
    let lost = LostMember { member, name: plan.name(member), cluster: plan.base.cluster_id };
    // After a total loss, the id of the lost cluster may be unknown.
    let is_lost = |id: ClusterId| {
        plan.new_cluster() != Some(id)
            && !(lost.cluster.known().is_some() && id.is_other_than(lost.cluster))
    };
    let ports = join_all(member.peer_urls.iter().map(|url| peer_port(url, cluster, is_lost)));

    let mut entries = plan.topology.members.iter();
    let has_entry = entries.any(|entry| entry.peer_urls.shares_any(&member.peer_urls));
    let at_first = async {
        if has_entry {
            return OldHost::NotAsked;
        }
        lost.old_host(&plan.topology, hosts, HostWait::Short).await
    };
    let (ports, mut host) = join(ports, at_first).await;
    let port = ports.into_iter().max().unwrap_or(PeerPort::Harmless);

    // Something is up at that address. Its host may only be slow, or run the entry as a member of the new cluster.
    let asks_again = match &port {
        PeerPort::Harmless => false,
        PeerPort::Unidentified(_) => has_entry || matches!(host, OldHost::Unread(_)),
        PeerPort::LostCluster(_) => matches!(host, OldHost::Unread(_)),
    };
    if asks_again {
        host = lost.old_host(&plan.topology, hosts, HostWait::Full).await;
    }
    LostMemberTraces { host, port }
}

/// A member of the lost cluster.
struct LostMember<'a> {
    member: &'a LiveMember,
    name: Name,
    cluster: ClusterId,
}

impl LostMember<'_> {
    /// Looks for the member on the host of its peer URL, and on the host of its client URL if that differs.
    async fn old_host(
        &self,
        topology: &Topology,
        hosts: &impl HostOperations,
        wait: HostWait,
    ) -> OldHost {
        let of_clients = topology.place_of(self.member);
        let host = self.member.peer_urls.first_host().to_owned();
        let of_peers = DataLocation { host, ..of_clients.clone() };
        let find = async |at: &DataLocation| {
            let (live, cluster) = (Some(self.member.clone()), self.cluster.known());
            let job = Job { live, cluster, ..Job::start(self.name.clone(), at.clone()) };
            Box::pin(hosts.find_lost_member(&job.stop_at(at), wait)).await
        };
        if of_peers == of_clients {
            return find(&of_peers).await;
        }

        match join(find(&of_peers), find(&of_clients)).await {
            (_, found @ OldHost::HasMember(_)) | (found, _) => found,
        }
    }
}

/// Asks a peer port for its cluster. One that accepts only members rejects our certificate, and stays unidentified.
async fn peer_port(
    url: &Url,
    cluster: &impl Etcd,
    is_lost: impl Fn(ClusterId) -> bool,
) -> PeerPort {
    if !cluster.accepts_connections(url).await {
        return PeerPort::Harmless;
    }
    match cluster.cluster_at_peer_url(url).await {
        None => PeerPort::Unidentified(url.clone()),
        Some(id) if is_lost(id) => PeerPort::LostCluster(url.clone()),
        Some(_) => PeerPort::Harmless,
    }
}
