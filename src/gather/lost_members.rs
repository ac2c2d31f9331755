//! Looks for an etcd that still runs on a host which a recovery gives up without having read it.
//!
//! An etcd that has started without a quorum answers no client, so no observation shows it. It does answer its peers,
//! and forms a second cluster as soon as another lost member returns.

use futures_util::future::{join, join_all};

use crate::backend::Etcd;
use crate::base::finding::{Code, Finding};
use crate::base::help::Hint;
use crate::base::url::Url;
use crate::cluster::observation::LiveMember;
use crate::cluster::op::Op;
use crate::evidence::examination::EndpointRejection;
use crate::plan::document::PlanDocument;

/// Returns a refusal for each such member that answers at its peer URL.
pub(crate) async fn still_running(plan: &PlanDocument, cluster: &impl Etcd) -> Vec<Finding> {
    if !plan.has_step(Op::replaces_cluster) {
        return Vec::new();
    }

    let lost = plan.base.members.iter().filter(|it| plan.confirm_lost.contains(&plan.name(it)));
    let answers = lost.map(async |it| Some((it, answering_url(it, plan, cluster).await?)));
    let mut running: Vec<_> = join_all(answers).await.into_iter().flatten().collect();
    // The other checks judge what an observation shows: a member that answers clients, or a cluster with a leader.
    if !running.is_empty()
        && let Ok(live) = cluster.look().await
    {
        let answers =
            |lost: &LiveMember| live.member(lost.id).is_some_and(|it| it.endpoint.is_some());
        running.retain(|(member, _)| live.leader.is_none() && !answers(member));
    }

    let refusal = |(member, url): (&LiveMember, &Url)| {
        let name = plan.name(member);
        let keep = format!(
            "to keep its data, list it in the file, make its host readable, and leave out `--lost {name}`"
        );
        Code::MemberNotLost
            .refusal(format!("`{name}` is not lost: its peer port answers"))
            .detail(format!(
                "an etcd at `{url}` may be waiting for a quorum, and could form a second cluster"
            ))
            .help(Hint::new(keep).changes_flags())
            .help(
                Hint::alternative("to give it up")
                    .say("stop and disable its etcd, or power its host off, and run this again"),
            )
    };
    running.into_iter().map(refusal).collect()
}

/// Returns a peer URL at which a member's etcd answers.
async fn answering_url<'m>(
    member: &'m LiveMember,
    plan: &PlanDocument,
    cluster: &impl Etcd,
) -> Option<&'m Url> {
    let ask = async |url| old_etcd_answers(url, plan, cluster).await.then_some(url);
    join_all(member.peer_urls.iter().map(ask)).await.into_iter().flatten().next()
}

/// Whether an etcd of the lost cluster answers at a peer URL. An open port is not enough, because a proxy may hold it.
async fn old_etcd_answers(url: &Url, plan: &PlanDocument, cluster: &impl Etcd) -> bool {
    if !cluster.accepts_connections(url).await {
        return false;
    }

    match join(cluster.cluster_at_peer_url(url), cluster.rejection_at(url)).await {
        (Some(id), _) => !id.is_other_than(plan.base.cluster_id) && plan.new_cluster() != Some(id),
        // Peers may have their own CA.
        (None, rejection) => matches!(rejection, Some(EndpointRejection::Handshake(_))),
    }
}
