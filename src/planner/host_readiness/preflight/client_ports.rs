//! Refuses a change after which clients could not reach a member, because a firewall blocks its client port.

use crate::base::finding::Finding;
use crate::model::cluster::member::Health;
use crate::model::cluster::op::Op;
use crate::model::evidence::hosts::client_ports::{blocked_client_port, new_client_urls};
use crate::model::evidence::hosts::{MemberSites, PeerReachability};
use crate::model::topology::MemberSpec;
use crate::plan::Plan;
use crate::plan::purpose::PlanPurpose;

/// Checks each member that the plan starts at new client URLs, or promotes.
pub(super) fn check_hosts(plan: &Plan, hosts: &MemberSites) -> Vec<Finding> {
    if plan.purpose() != PlanPurpose::Change || !hosts.have_open_client_port() {
        return Vec::new();
    }
    let begins_to_serve = |entry: &&MemberSpec| {
        plan.steps_of(&entry.name).any(|step| step.op().starts() || *step.op() == Op::Promote)
    };
    let entries = plan.topology.members.iter().filter(begins_to_serve);
    entries.filter_map(|entry| refusal(plan, hosts, entry)).collect()
}

fn refusal(plan: &Plan, hosts: &MemberSites, entry: &MemberSpec) -> Option<Finding> {
    let mut first = None;
    for url in new_client_urls(entry, &plan.topology, &plan.base) {
        let listens = plan.base.members.iter().any(|member| {
            member.health == Health::Healthy && member.client_urls.iter().any(|it| it.is_at(url))
        });
        for (_, how) in hosts.attempts(url, entry.address()) {
            let is_blocked = match how {
                PeerReachability::Connected => false,
                PeerReachability::Refused => listens,
                // Clients may have another DNS than the hosts.
                PeerReachability::Failed(_) => !how.is_unresolved(),
            };
            if !is_blocked {
                return None;
            }
            first.get_or_insert((url, how));
        }
    }
    first.map(|(url, how)| blocked_client_port(&entry.name, url, how))
}
