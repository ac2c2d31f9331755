//! Whether a member can listen, and whether it and its peers can connect to each other.

use std::collections::BTreeSet;

use crate::base::finding::{Code, Finding};
use crate::base::help::HintTask;
use crate::base::url::{Url, Urls, canonical_host};
use crate::base::version::Version;
use crate::model::cluster::member::Health;
use crate::model::cluster::observation::LiveMember;
use crate::model::etcd_config::urls;
use crate::model::evidence::hosts::{
    DataState, ListeningSocket, PeerReachability, Supervisor, covers, listeners_of,
};
use crate::model::topology::MemberSpec;
use crate::plan::host_names::{listens_everywhere, would_widen};
use crate::plan::listening::{Listening, Traffic};
use crate::plan::start_settings::LISTENERS;
use crate::planner::host_readiness::start_obstacles::{StartContext, StartTrigger, program};

pub(super) fn can_listen(start: &StartContext<'_>) -> Vec<Finding> {
    let facts = start.facts;
    // If the stored settings were not understood, etcd may run in a container with its own network. The
    // addresses and ports of the host then prove nothing.
    let is_bare = facts.has_no_trace_of_etcd()
        && start.occasion == StartTrigger::AsPlanned
        && start.job.arrives();
    if facts.stored.is_none() && !is_bare {
        return Vec::new();
    }

    let apart = facts.supervisor.container().filter(|container| !container.has_host_network);
    // A process is found by its database, which somebody may have deleted. Its ports are still its own.
    let runs_unseen = facts.process.is_none()
        && facts.data.state == DataState::Empty
        && !start.job.is_new()
        && start.job.live.iter().any(|live| live.health == Health::Healthy);

    let mut reported = BTreeSet::new();
    let mut findings = Vec::new();
    for key in &LISTENERS {
        for url in &urls(start.values, key) {
            if apart.is_none() && !facts.machine.has_address(url.host()) {
                let problem = format!("`{key}` has `{url}`, which is not an address of this host");
                let mut advertised = start.job.live.iter().flat_map(|live| &live.peer_urls);
                let help = if start.occasion == StartTrigger::AsPlanned {
                    name_listeners(start, url).into()
                } else if advertised.any(|it| it.host() == url.host()) {
                    "give the host its old address back, or write the member's new URLs into the topology file".into()
                } else {
                    HintTask::WriteOwnAddress.say("write the host's own address into that setting")
                };
                findings.push(start.refusal(problem).help(help));
            }

            let others = facts.readiness.listeners.iter().filter(|listener| {
                !facts.is_own(listener)
                    && !runs_unseen
                    && apart
                        .is_none_or(|container| container.published_ports.contains(&listener.port))
            });
            for ListeningSocket { program, port, .. } in
                others.filter(|listener| occupies_port(listener, url))
            {
                if reported.insert(port) {
                    let problem = format!("`{program}` listens on port {port}");
                    findings.push(start.refusal(problem).help("stop it, or choose another port"));
                }
            }
        }
    }

    findings
}

/// Warns of each advertised URL that a planned start leaves without a listener. If a reachable member keeps both the
/// URL and its listeners, something else evidently serves that URL.
pub(super) fn listens_at_its_urls(start: &StartContext<'_>) -> Vec<Finding> {
    let entry = start.job.entry.as_ref().filter(|_| start.occasion == StartTrigger::AsPlanned);
    let (Some(entry), Some(stored)) = (entry, &start.facts.stored) else { return Vec::new() };
    let current = start.facts.running().cloned().unwrap_or_else(|| stored.values());
    let reachable = start.job.live.as_ref().filter(|live| {
        !start.job.is_new() && !matches!(live.health, Health::Unknown | Health::Isolated)
    });

    let mut warnings = Vec::new();
    for traffic in Traffic::BOTH {
        let [now, next] = [&current, start.values].map(|values| urls(values, &traffic.setting()));
        for url in &traffic.own_urls(entry, start.topology) {
            let is_own_address = start.facts.machine.has_address(url.host());
            let is_served = Listening::at(url, &next, is_own_address) == Listening::Serves;
            let is_unchanged = now == next
                && reachable.is_some_and(|live| traffic.advertised_by(live).contains(url));
            if !next.is_empty() && !is_served && !is_unchanged {
                warnings.push(traffic.warning(entry, url, &next));
            }
        }
    }
    warnings
}

/// Refuses to begin serving http and https on one client port with an older etcd. Its TLS server may also take the
/// plain gRPC connections (a race in `embed/serve.go`).
pub(super) fn can_share_client_port(start: &StartContext<'_>) -> Vec<Finding> {
    let Some(version) = program::next_version(start) else { return Vec::new() };
    let fixed = if version.minor < 5 { Version::new(3, 4, 25) } else { Version::new(3, 5, 8) };
    let is_shared = |listed: &Option<String>| {
        let all = Urls::from_setting(listed.as_deref().unwrap_or_default());
        all.iter().any(|url| all.iter().any(|it| it.is_at(url) && it.scheme() != url.scheme()))
    };
    let begins_to_share = start.changes.iter().any(|change| {
        change.key.as_str() == "ETCD_LISTEN_CLIENT_URLS"
            && is_shared(&change.to)
            && !is_shared(&change.from)
    });

    // A new member inherits what its peers already run with, and may be a repair.
    Vec::from_iter((begins_to_share && version < fixed && !start.job.is_new()).then(|| {
        start
            .refusal(format!("etcd {version} cannot reliably serve http and https on one port"))
            .help(format!("upgrade to etcd {fixed} or later first, or use another port for https"))
    }))
}

fn all_listeners(start: &StartContext<'_>) -> Vec<Url> {
    LISTENERS.iter().flat_map(|key| urls(start.values, key).to_vec()).collect()
}

/// Asks for addresses to listen on, in place of `wrong`.
fn name_listeners(start: &StartContext<'_>, wrong: &Url) -> &'static str {
    let mut in_file = start.job.entry.iter().flat_map(MemberSpec::own_listeners);
    if in_file.any(|(_, urls)| urls.contains(wrong)) {
        return "correct that URL in `host.listenPeerURLs` or `host.listenClientURLs`";
    }
    "set the addresses to listen on: `host.listenPeerURLs`, `host.listenClientURLs`"
}

/// Checks the URLs of a container that has its own network. It cannot listen on the host's addresses, and is reachable
/// only at its published ports.
pub(super) fn is_reachable_in_container(start: &StartContext<'_>) -> Vec<Finding> {
    let Some(container) = start.facts.supervisor.container() else { return Vec::new() };
    if container.has_host_network || start.facts.stored.is_none() {
        return Vec::new();
    }

    let is_of_host = |url: &Url| {
        start.facts.machine.addresses.values().flatten().any(|own| *own == url.canonical_host())
    };
    let unbound = all_listeners(start).into_iter().filter(is_of_host).map(|url| {
        start
            .refusal(format!("the container has its own network, so etcd cannot listen on `{url}`"))
            .help(name_listeners(start, &url))
    });

    let advertised =
        start.job.entry.iter().flat_map(|entry| entry.peer_urls.iter().chain(&entry.client_urls));
    let is_closed = |url: &&Url| {
        is_of_host(url) && url.port().is_some_and(|port| !container.published_ports.contains(&port))
    };
    let closed = advertised
        .filter(is_closed)
        .map(|url| start.refusal(format!("the container does not publish the port of `{url}`")));

    unbound.chain(closed).collect()
}

/// Warns if a listener that the file has dropped stays open through a wildcard in the host's settings.
pub(super) fn closes_listeners(start: &StartContext<'_>) -> Vec<Finding> {
    let all = all_listeners(start);
    let is_listed =
        |url: &Url| start.job.entry.iter().flat_map(listeners_of).any(|(_, it)| it.contains(url));
    let still_open = start.job.closes.dropped.iter().filter_map(|closed| {
        let wildcard = all.iter().find(|url| covers(url, closed) && !is_listed(url))?;
        let problem =
            format!("`{closed}` stays open, because the host's settings have `{wildcard}`");
        Some(
            start
                .warning(Code::ListensOnAllAddresses, problem)
                .detail("the file has never listed that URL, so it is kept"),
        )
    });
    still_open.collect()
}

/// Refuses a start that would begin to listen on all addresses only because no address was found for its host name. A
/// member that is new on its host has no listener to widen, and gets a warning.
pub(super) fn listens_no_wider(start: &StartContext<'_>) -> Vec<Finding> {
    let Some(entry) = &start.job.entry else { return Vec::new() };
    let mut guessed: Vec<_> = entry.listeners_without_address().collect();
    entry.guessed_listeners().for_each(|setting| guessed.push(setting));
    let open_ports = |urls: &Option<String>| -> BTreeSet<_> {
        let urls = Urls::from_setting(urls.as_deref().unwrap_or_default());
        urls.iter().filter(|url| url.is_wildcard()).map(Url::port).collect()
    };
    // A new member is no wider than a peer that listens on all addresses at the same port.
    let of_peers = start.peers.iter().flat_map(|peer| &peer.listeners);
    let of_peers = of_peers.filter(|listener| start.job.is_new() && is_on_all_addresses(listener));
    let of_peers: BTreeSet<_> = of_peers.map(|listener| Some(listener.port)).collect();

    let widened = start.changes.iter().filter(|change| {
        let running = start.facts.running().and_then(|values| values.get(&change.key).cloned());
        let before = &(&open_ports(&change.from) | &open_ports(&running)) | &of_peers;
        guessed.contains(&change.key.as_str()) && !open_ports(&change.to).is_subset(&before)
    });
    let lines: Vec<_> = widened
        .filter_map(|change| Some(format!("`{}={}`", change.key, change.to.as_ref()?)))
        .collect();
    let finding = if start.job.arrives() { listens_everywhere } else { would_widen };
    Vec::from_iter((!lines.is_empty()).then(|| finding(&start.job.member).details(lines)))
}

/// Lists the network checks that could not be made because the host lacks a tool.
pub(super) fn gaps(start: &StartContext<'_>) -> Vec<String> {
    let gaps = start.facts.lacking.checks.iter().map(|tool| {
        let what = match tool.as_str() {
            "ip" => "the addresses to listen on",
            "ss" => "whether its ports are free",
            _ => "the connections to its peers",
        };
        format!("{what}: there is no `{tool}`")
    });
    gaps.collect()
}

/// Checks that changed listeners still serve the kubelet's probes. Otherwise the kubelet kills etcd, minutes after a
/// start that looked successful.
pub(super) fn serves_kubelet_probes(start: &StartContext<'_>) -> Vec<Finding> {
    let Supervisor::Kubelet(kubelet) = &start.facts.supervisor else { return Vec::new() };
    let listeners = all_listeners(start);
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
        .filter(|probe| is_changed && !listeners.iter().any(|listener| serves(listener, probe)));

    let findings = lost.map(|probe| {
        start
            .refusal(format!(
                "the kubelet would kill {}: nothing would listen on `{probe}`",
                start.job.member
            ))
            .detail(format!("the probes in `{}` use that address", kubelet.manifest))
            .help(format!("keep `{probe}` among the URLs, or change the probes first"))
    });
    findings.collect()
}

pub(crate) fn occupies_port(listener: &ListeningSocket, url: &Url) -> bool {
    let address = canonical_host(&listener.address);
    url.port() == Some(listener.port)
        && (is_on_all_addresses(listener)
            || url.is_wildcard()
            || address == url.canonical_host()
            || (url.host() == "localhost" && address == "127.0.0.1"))
}

fn is_on_all_addresses(listener: &ListeningSocket) -> bool {
    ["*", "0.0.0.0", "::"].contains(&canonical_host(&listener.address).as_str())
}

/// The first peer connection that fails, and whether it leads to this host. A refused connection is expected where no
/// member runs yet. Dead members need not be reachable. For a restart only healthy members must be, because the restart
/// may be what reconnects an isolated member.
fn failed_connection<'a>(
    start: &StartContext<'a>,
) -> Option<(&'a String, &'a PeerReachability, bool)> {
    let is_at = |urls: &Urls, to: &str| urls.iter().any(|url| url.authority() == to);
    let must_answer = |member: &LiveMember| {
        if start.job.is_new() { member.health.may_run() } else { member.health == Health::Healthy }
    };
    // Only members that still run at this step count. A recovery has stopped its original members by then, and
    // any other plan may have removed one.
    let is_listed = |to: &str| {
        !start.job.replaces_cluster() && start.job.members.iter().any(|(_, urls)| is_at(urls, to))
    };
    let needed = || start.members.iter().filter(|member| must_answer(member));
    let runs = |to: &str| is_listed(to) && needed().any(|member| is_at(&member.peer_urls, to));
    let is_own = |to: &str| start.job.entry.iter().any(|entry| is_at(&entry.peer_urls, to));

    // An unhealthy member may start although a peer refuses it, as long as another accepts it. That peer probably
    // listens on the wrong port, and can be restarted only once this member is back. If all peers refuse, suspect a
    // firewall.
    let reach = &start.facts.readiness.reach;
    let is_repair = start.occasion == StartTrigger::AsPlanned
        && !start.job.is_new()
        && start.job.live.iter().any(|live| live.health != Health::Healthy)
        && reach.iter().any(|(to, how)| *how == PeerReachability::Connected && runs(to));
    let fails = |how: &PeerReachability| match how {
        PeerReachability::Connected => false,
        PeerReachability::Refused => !is_repair,
        PeerReachability::Failed(_) => true,
    };

    let outward = reach.iter().filter(|(to, how)| fails(how) && runs(to));
    let inward = start.peers.iter().flat_map(|peer| &peer.reach);
    let inward =
        inward.filter(|(to, how)| matches!(how, PeerReachability::Failed(_)) && is_own(to));
    outward.chain(inward).next().map(|(to, how)| (to, how, is_own(to)))
}

pub(super) fn names_resolve(start: &StartContext<'_>) -> Vec<Finding> {
    let failed = failed_connection(start).filter(|(_, how, _)| how.is_unresolved());
    let Some((to, how, is_own)) = failed else { return Vec::new() };
    let name = to.rsplit_once(':').map_or(to.as_str(), |(name, _)| name);
    let place = if is_own { "the host of a peer" } else { "this host" };
    start
        .refusal(format!("`{name}` does not resolve on {place}: {how}"))
        .help(format!(
            "make `{name}` resolve on the host of every member, in DNS or in `/etc/hosts`"
        ))
        .into()
}

pub(super) fn members_reach_each_other(start: &StartContext<'_>) -> Vec<Finding> {
    let failed = failed_connection(start).filter(|(_, how, _)| !how.is_unresolved());
    let Some((to, how, is_own)) = failed else { return Vec::new() };
    let way = if is_own {
        "a peer cannot connect to this host"
    } else {
        "this host cannot connect to a peer"
    };
    start
        .refusal(format!("members cannot reach each other at `{to}`: {how}"))
        .detail(way)
        .help(format!("check the firewalls between the hosts: `nc -vz {}`", to.replace(':', " ")))
        .into()
}
