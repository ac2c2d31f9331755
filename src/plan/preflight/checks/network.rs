//! Whether a member can listen, and whether it and its peers can connect to each other.

use std::collections::BTreeSet;

use crate::base::finding::Finding;
use crate::base::url::{Url, Urls, canonical_host};
use crate::cluster::member::Health;
use crate::cluster::observation::LiveMember;
use crate::evidence::hosts::{Listener, Reach, Supervisor, covers};
use crate::plan::host_settings::{LISTENERS, urls};
use crate::plan::preflight::checks::Start;

pub(super) fn can_listen(start: &Start<'_>) -> Vec<Finding> {
    let (facts, mut told, mut findings) = (start.facts, BTreeSet::new(), Vec::new());
    let own = facts.process.as_ref().map(|process| process.pid);
    // A container that etcdplan does not understand may have a network of its own.
    for key in LISTENERS.iter().filter(|_| facts.stored.is_some()) {
        for url in &urls(start.values, key) {
            if !facts.machine.has_address(url.host()) {
                let problem = format!("`{key}` has `{url}`, which is not an address of this host");
                let help = "write where it listens: `host.listenPeerURLs`, `host.listenClientURLs`";
                findings.push(start.refusal(problem).help(help));
            }
            let others =
                facts.readiness.listeners.iter().filter(|it| own.is_none() || it.pid != own);
            for Listener { program, port, .. } in others.filter(|it| is_in_the_way(it, url)) {
                if told.insert(port) {
                    let problem = format!("`{program}` listens on port {port}");
                    findings.push(start.refusal(problem).help("stop it, or choose another port"));
                }
            }
        }
    }
    findings
}

/// The kubelet kills an etcd that does not answer its probes, minutes after a start that looked fine.
pub(super) fn answers_its_probes(start: &Start<'_>) -> Vec<Finding> {
    let Supervisor::Kubelet(kubelet) = &start.facts.supervisor else { return Vec::new() };
    let listeners: Vec<_> =
        LISTENERS.iter().flat_map(|key| urls(start.values, key).to_vec()).collect();
    let serves = |listener: &Url, probe: &Url| {
        let is_same_port = (listener.scheme(), listener.port()) == (probe.scheme(), probe.port());
        let is_there = if probe.is_wildcard() {
            !listener.is_localhost()
        } else {
            probe.is_localhost() && listener.is_localhost()
        };
        covers(listener, probe) || (is_same_port && is_there)
    };
    let is_changed = start.changes.iter().any(|change| LISTENERS.contains(&change.key));
    let lost = kubelet
        .probes
        .iter()
        .filter(|probe| is_changed && !listeners.iter().any(|it| serves(it, probe)));
    let findings = lost.map(|probe| {
        start
            .refusal(format!(
                "the kubelet would kill {}: nothing would listen on `{probe}`",
                start.job.member
            ))
            .detail(format!("the probes in `{}` ask there", kubelet.manifest))
            .help(format!("keep `{probe}` among the URLs, or change the probes first"))
    });
    findings.collect()
}

fn is_in_the_way(listener: &Listener, url: &Url) -> bool {
    let address = canonical_host(&listener.address);
    url.port() == Some(listener.port)
        && (["*", "0.0.0.0", "::"].contains(&address.as_str())
            || url.is_wildcard()
            || address == url.canonical_host()
            || (url.host() == "localhost" && address == "127.0.0.1"))
}

/// A refused connection is fine where nobody runs yet. Dead members need not be reachable, and a restart may be
/// what brings back a member that is cut off.
pub(super) fn members_reach_each_other(start: &Start<'_>) -> Vec<Finding> {
    let is_at = |urls: &Urls, to: &str| urls.iter().any(|url| url.authority() == to);
    let must_answer = |member: &LiveMember| {
        if start.job.is_new() { member.health.may_run() } else { member.health == Health::Healthy }
    };
    // A recovery stops the members that it began with, and other plans may have removed one by now.
    let is_listed = |to: &str| {
        start.job.recovery.is_none() && start.job.members.iter().any(|(_, urls)| is_at(urls, to))
    };
    let runs = |to: &str| {
        is_listed(to) && start.members.iter().any(|it| must_answer(it) && is_at(&it.peer_urls, to))
    };
    let is_own = |to: &str| start.job.entry.iter().any(|it| is_at(&it.peer_urls, to));
    let outward = start
        .facts
        .readiness
        .reach
        .iter()
        .filter(|(to, how)| **how != Reach::Connected && runs(to));
    let inward = start.peers.iter().flat_map(|peer| &peer.reach);
    let inward = inward.filter(|(to, how)| matches!(how, Reach::Failed(_)) && is_own(to));
    let Some((to, how)) = outward.chain(inward).next() else { return Vec::new() };
    let way = if is_own(to) {
        "a peer cannot connect to this host"
    } else {
        "this host cannot connect to a peer"
    };
    start
        .refusal(format!("members cannot reach each other at `{to}`: {how}"))
        .detail(way)
        .help(format!("check the firewalls between: `nc -vz {}`", to.replace(':', " ")))
        .into()
}
