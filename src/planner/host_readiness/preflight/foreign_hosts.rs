//! Keeps a member's files off a host on which a different member runs. The steps have such checks of their own.

use std::collections::BTreeSet;

use crate::base::finding::{Code, Finding};
use crate::base::help::{HintPremise, HintTask};
use crate::model::cluster::member::Name;
use crate::model::cluster::observation::LiveMember;
use crate::model::evidence::hosts::MemberSites;
use crate::plan::Plan;
use crate::plan::purpose::PlanPurpose;

/// Refuses the hosts of those `members` that get files without a step, if another member's etcd runs there. The repair
/// of a member does not wait for that.
pub(in crate::planner::host_readiness) fn refusals<'a>(
    plan: &Plan,
    hosts: &MemberSites,
    members: impl Iterator<Item = &'a Name>,
) -> Vec<Finding> {
    if !matches!(plan.purpose(), PlanPurpose::Change | PlanPurpose::Renewal)
        || plan.repairs_a_member()
    {
        return Vec::new();
    }
    let members: BTreeSet<_> =
        members.filter(|name| plan.steps_of(name).next().is_none()).collect();
    members.into_iter().filter_map(|name| refusal(plan, hosts, name)).collect()
}

fn refusal(plan: &Plan, hosts: &MemberSites, name: &Name) -> Option<Finding> {
    let (site, cluster) = (hosts.of_entry(name)?, plan.base.cluster_id.known()?);
    let owner = site.facts().ok().filter(|facts| facts.process.is_some())?.data.owner?;
    // The id alone proves nothing: an earlier run of this plan may have replaced the entry's member.
    let is_of_other_entry = |member: &LiveMember| {
        let mut others = plan.topology.members.iter().filter(|entry| entry.name != *name);
        others.any(|entry| entry.peer_urls.shares_any(&member.peer_urls))
    };
    let is_sibling = site.member_id != Some(owner.member)
        && plan.base.member(owner.member).is_some_and(is_of_other_entry);
    if !is_sibling && !owner.cluster.is_other_than(cluster) {
        return None;
    }

    let refusal = Code::WrongMemberOnHost
        .refusal(format!("`{}` runs another member, so it gets no files of {name}", site.host))
        .detail(format!("its data belongs to member {} of cluster {}", owner.member, owner.cluster))
        .help(HintTask::CorrectSetup.say("correct `host.address` and `host.dataDir` in the file"));
    if is_sibling {
        return Some(refusal);
    }
    let clear = HintPremise::Confirmed
        .say("if nobody needs that etcd any more, stop it and move its data away")
        .asks(HintTask::StopForeignEtcd)
        .asks(HintTask::MoveForeignData);
    Some(refusal.help(clear.about([&site.host])))
}
