//! Selects the target cluster among those that answer, and builds the error if none does.

use std::collections::BTreeMap;

use super::{ClusterView, answered, names};
use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, StockHint};
use crate::base::url::Url;
use crate::live::etcd::answers::ClusterAnswers;
use crate::live::etcd::endpoint_error::{EndpointError, EndpointPresence};
use crate::live::etcd::network::no_tunnel;
use crate::model::cluster::member::ClusterId;

/// Selects the target cluster by id, or else by endpoints. Another cluster may run at a new member's URL.
///
/// If none matches, every cluster that answers is a candidate. Fails unless there is exactly one candidate.
pub(super) fn cluster(answers: &ClusterAnswers) -> Result<ClusterId, Vec<Finding>> {
    let mut all: BTreeMap<ClusterId, Vec<&str>> = BTreeMap::new();
    for (url, answer) in answered(answers).filter(|(_, answer)| answer.cluster().known().is_some())
    {
        all.entry(answer.cluster()).or_default().push(url.as_str());
    }

    let mut meant = all.clone();
    meant.retain(|id, urls| match answers.cluster {
        Some(wanted) => *id == wanted,
        None => answers.endpoints.iter().any(|given| urls.contains(&given.as_str())),
    });
    let meant = if meant.is_empty() { all } else { meant };

    let (id, _) = meant.first_key_value().ok_or_else(|| no_members(answers))?;
    if meant.len() == 1 {
        return Ok(*id);
    }

    let mut finding = Code::EndpointsSpanClusters
        .error("the endpoints belong to different clusters")
        .help("set `cluster.id` in the topology file to the id of the correct cluster")
        .help("name endpoints of one cluster");
    for (id, urls) in meant {
        let view = ClusterView::new(answers, id);
        let members = view.map_or_default(|view| names(&view.listed));
        finding = finding.detail(format!("{id} has {members}: `{}`", urls.join("`, `")));
    }
    Err(finding.into())
}

/// The error when no endpoint returned a member list. It is final if every endpoint answers but rejects us, or if any
/// reports a wrong password or a missing permission.
pub(super) fn no_members(answers: &ClusterAnswers) -> Vec<Finding> {
    let rejects_us = |error: &EndpointError| error.presence == EndpointPresence::Answers;
    let endpoint_errors = answers.clients.iter().filter_map(|(url, answer)| {
        // Only the configured endpoints must be reachable. Other URLs are reported only if they reject us.
        let is_other = answers.endpoints.iter().all(|given| given != url);
        Some((is_other, answer.as_ref().err().filter(|error| !is_other || rejects_us(error))?))
    });
    let mut endpoint_errors: Vec<_> = endpoint_errors.collect();
    endpoint_errors.sort_by_key(|(is_other, _)| *is_other);

    let is_hidden = |error: &EndpointError| error.presence == EndpointPresence::Hidden;
    if answers.is_tunnelled
        && answers.clients.values().all(|answer| answer.as_ref().is_err_and(is_hidden))
    {
        let causes = endpoint_errors.iter().map(|(_, error)| error.finding.clone());
        return vec![no_tunnel(causes)];
    }

    let is_final = endpoint_errors.iter().all(|(_, error)| rejects_us(error));
    // A login error is final too: the unreachable members would require the same credentials.
    let is_login = |error: &EndpointError| {
        error.finding.is_any_of(&[Code::WrongUserOrPassword, Code::PermissionDenied])
    };
    if let Some((_, first)) = endpoint_errors.iter().find(|(_, error)| is_final || is_login(error))
    {
        return vec![first.finding.clone()];
    }

    let mut finding = Code::NoMemberResponds.not_yet("no member of the cluster answers");
    let mut voters_may_run = false;
    let is_silent = endpoint_errors.iter().any(|(_, error)| error.is_unanswered());
    let is_stalled =
        endpoint_errors.iter().any(|(_, error)| error.presence == EndpointPresence::Stalled);

    for (url, answer) in answered(answers) {
        finding = finding.detail(format!("`{url}` is a learner, which does not list the members"));
        // A learner keeps reporting its last leader forever, but its peer connections are current.
        if answer.metrics.iter().any(|page| !page.active_peers().is_empty()) {
            voters_may_run = true;
            finding = finding.detail("other members are connected to it: they may have a quorum");
        }
    }

    for (_, error) in endpoint_errors {
        voters_may_run |= rejects_us(error);
        finding.details.push(error.finding.message.clone());
        finding.help.extend(error.finding.help.iter().cloned());
    }

    if voters_may_run {
        finding.code = Code::MayHaveQuorum.as_str().into();
    } else if is_silent && !is_stalled {
        finding = finding.detail(
            "quorum may be lost: an etcd that starts without quorum does not answer, which looks \
             the same as a firewall",
        );
    }

    finding.help.sort_by_key(Hint::text);
    finding.help.dedup();
    // A member that answers rules out a recovery, unless it has itself reported that it has no leader.
    let lacks_leader = finding.withdraw(StockHint::Recover);
    if is_stalled {
        // A member has served its metrics, so neither the address nor the network is at fault.
        finding.help.clear();
        finding = finding
            .help("check the disks and CPUs of the hosts, and reduce the load: `iostat -x 1 5`");
    } else {
        finding = finding.help("if the cluster has other addresses now, name one: `--endpoints`");
    }

    let is_elsewhere = |url: &Url| !url.is_localhost() && !url.host().starts_with("127.");
    if !(answers.is_tunnelled || voters_may_run || is_stalled)
        && (is_silent || answers.endpoints.iter().any(is_elsewhere))
    {
        finding = finding.help(
            "if only ssh reaches the hosts: `etcdplan adopt --from-host HOST`, or `connect.via: ssh` in the file",
        );
    }
    if lacks_leader || !(voters_may_run || is_stalled) {
        finding =
            finding.help(Hint::ask_doctor("to see why they are down")).help(StockHint::Recover);
    }
    vec![finding]
}
