//! Whether a firewall keeps clients from a member's new client URLs, judged by the connections between the hosts.
//!
//! etcdplan's own tunnel ends on the member's host, so it bypasses firewalls. A firewall that blocks the client ports
//! of all members counts as intentional.

use crate::base::finding::{Code, Finding};
use crate::base::url::Url;
use crate::model::cluster::member::Role;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::evidence::hosts::{
    HostFacts, MemberSites, PeerReachability, advertised_client_urls,
};
use crate::model::topology::{MemberSpec, Topology};

/// Returns the URLs at which other hosts should reach an entry's client port.
pub(crate) fn outer_client_urls<'a>(entry: &'a MemberSpec, topology: &Topology) -> Vec<&'a Url> {
    let services = topology.services();
    let is_outer = |url: &&Url| !url.is_socket() && !url.is_loopback() && !services.contains(url);
    entry.client_urls.iter().filter(is_outer).collect()
}

/// Like [`outer_client_urls`], but empty if a member already serves clients at one of them. A learner that is to be
/// promoted does not.
pub(crate) fn new_client_urls<'a>(
    entry: &'a MemberSpec,
    topology: &Topology,
    live: &Observation,
) -> Vec<&'a Url> {
    let urls = outer_client_urls(entry, topology);
    let serves_there = |member: &LiveMember| {
        (member.role == Role::Voter || entry.role != Role::Voter)
            && member.client_urls.iter().any(|own| urls.iter().any(|url| url.is_at(own)))
    };
    if live.members.iter().any(serves_there) { Vec::new() } else { urls }
}

/// Returns the refusal for a client URL that no other host can connect to.
pub(crate) fn blocked_client_port(member: &str, url: &Url, how: &PeerReachability) -> Finding {
    let to = url.authority();
    Code::ClientPortBlocked
        .refusal(format!("clients cannot reach {member} at `{to}`: {how}"))
        .detail("no other member's host can connect to it, although they reach other client ports")
        .help(format!(
            "open that port in the firewall as on the other hosts, and test it from one of them: `nc -vz {}`",
            to.replace(':', " ")
        ))
}

impl MemberSites {
    /// Whether some host has connected to the client port of a member on another host.
    pub(crate) fn have_open_client_port(&self) -> bool {
        self.0.iter().any(|site| {
            let settings = site.facts().ok().filter(|facts| facts.process.is_some());
            let settings = settings.and_then(HostFacts::settings_in_use).unwrap_or_default();
            advertised_client_urls(&settings).iter().any(|url| {
                self.attempts(url, &site.host).any(|(_, how)| *how == PeerReachability::Connected)
            })
        })
    }

    /// Returns each host besides `own` that has tried to connect to a URL, with the result.
    pub(crate) fn attempts<'a>(
        &'a self,
        url: &'a Url,
        own: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a PeerReachability)> {
        self.0.iter().filter(move |site| site.host != own).filter_map(move |site| {
            Some((site.host.as_str(), site.facts().ok()?.readiness.reach.get(url.authority())?))
        })
    }
}
