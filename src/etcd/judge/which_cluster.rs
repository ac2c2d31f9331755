//! Which cluster is meant, among those that answer, and what to say if none does.

use std::collections::BTreeMap;

use super::{Evidence, answered, names};
use crate::base::finding::{Finding, code};
use crate::cluster::member::ClusterId;
use crate::etcd::answers::Answers;
use crate::etcd::obstacle::{Obstacle, Presence};

/// Selects the target cluster by id, or else by endpoints. Another cluster may run at a new member's URL.
pub(super) fn cluster(answers: &Answers) -> Result<ClusterId, Vec<Finding>> {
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
    let finding = Finding::error("E0403", "the endpoints belong to different clusters")
        .help("write the id of the right one into the file: `cluster.id`")
        .help("name endpoints of one cluster");
    let detail = |it: Finding, (id, urls): (&ClusterId, &Vec<&str>)| {
        let members = Evidence::new(answers, *id).map(|it| names(&it.listed)).unwrap_or_default();
        it.detail(format!("{id} has {members}: `{}`", urls.join("`, `")))
    };
    Err(meant.iter().fold(finding, detail).into())
}

/// The error when no endpoint returned a member list. It is final if every endpoint answers but rejects us.
pub(super) fn no_members(answers: &Answers) -> Vec<Finding> {
    let is_out = |it: &Obstacle| it.presence == Presence::Answers;
    let obstacles = answers.clients.iter().filter_map(|(url, answer)| {
        // Only the configured endpoints must be reachable. Other URLs are reported only if they reject us.
        let is_other = answers.endpoints.iter().all(|given| given != url);
        Some((is_other, answer.as_ref().err().filter(|it| !is_other || is_out(it))?))
    });
    let mut obstacles: Vec<_> = obstacles.collect();
    obstacles.sort_by_key(|(is_other, _)| *is_other);
    let is_final = obstacles.iter().all(|(_, it)| is_out(it));
    // A login error is final too: the unreachable members would require the same credentials.
    let is_login =
        |it: &Obstacle| [code::WRONG_PASSWORD, code::NOT_PERMITTED].contains(&&*it.finding.code);
    if let Some((_, first)) = obstacles.iter().find(|(_, it)| is_final || is_login(it)) {
        return vec![first.finding.clone()];
    }
    let mut finding = Finding::not_yet(code::NO_ANSWER, "no member of the cluster answers");
    let mut voters_may_run = false;
    let is_silent = obstacles.iter().any(|(_, it)| it.presence == Presence::Unknown);
    for (url, answer) in answered(answers) {
        finding = finding.detail(format!("`{url}` is a learner, which does not list the members"));
        // A learner keeps reporting its last leader forever, but its peer connections are current.
        if answer.metrics.iter().any(|page| !page.active_peers().is_empty()) {
            voters_may_run = true;
            finding = finding.detail("other members are connected to it: they may have a quorum");
        }
    }
    for (_, obstacle) in obstacles {
        voters_may_run |= is_out(obstacle);
        finding.details.push(obstacle.finding.message.clone());
        finding.help.extend(obstacle.finding.help.iter().cloned());
    }
    if voters_may_run {
        finding.code = code::MAY_HAVE_QUORUM.into();
    } else if is_silent {
        finding = finding.detail(
            "quorum may be lost: an etcd that starts without one is as silent as a firewall",
        );
    }
    finding.help.sort();
    finding.help.dedup();
    let finding = finding
        .help("if the cluster has other addresses now, name one: `--endpoints`")
        .help("if a majority is lost for good: `etcdplan recover`");
    vec![finding]
}
