//! Whether a member listens at the URLs that it advertises.
//!
//! A missing listener is only a warning, because a proxy or a published port may serve the URL. After the start,
//! `diagnosis/outage/dead_end.rs` finds out.

use crate::base::finding::{Code, Finding};
use crate::base::url::{Url, UrlSet, Urls};
use crate::model::cluster::observation::LiveMember;
use crate::model::etcd_config::SettingName;
use crate::model::topology::{MemberSpec, TlsSide, Topology};
use crate::plan::Plan;

/// One of the two kinds of traffic that a member serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Traffic {
    Client,
    Peer,
}

/// What a member's listeners offer at the address and port of a URL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Listening {
    Serves,
    /// Only one side uses TLS.
    OtherScheme,
    Nothing,
}

impl Traffic {
    pub(crate) const BOTH: [Self; 2] = [Self::Client, Self::Peer];

    pub(crate) const fn side(self) -> TlsSide {
        match self {
            Self::Client => TlsSide::Clients,
            Self::Peer => TlsSide::Peers,
        }
    }

    pub(crate) fn setting(self) -> SettingName {
        match self {
            Self::Client => SettingName::LISTEN_CLIENT_URLS,
            Self::Peer => SettingName::LISTEN_PEER_URLS,
        }
    }

    /// Returns the URLs of an entry that its own etcd serves over the network. Sockets and shared services are left
    /// out.
    pub(crate) fn own_urls(self, entry: &MemberSpec, topology: &Topology) -> Urls {
        let all = match self {
            Self::Client => entry.client_urls.without(&topology.services()),
            Self::Peer => entry.peer_urls.clone(),
        };
        all.iter().filter(|url| !url.is_socket()).cloned().collect()
    }

    pub(crate) const fn advertised_by(self, member: &LiveMember) -> &Urls {
        match self {
            Self::Client => &member.client_urls,
            Self::Peer => &member.peer_urls,
        }
    }

    pub(crate) const fn listeners_in_file(self, entry: &MemberSpec) -> &Urls {
        match self {
            Self::Client => &entry.host.listen_client_urls,
            Self::Peer => &entry.host.listen_peer_urls,
        }
    }

    pub(crate) const fn advertised_in_file(self, entry: &MemberSpec) -> &Urls {
        match self {
            Self::Client => &entry.client_urls,
            Self::Peer => &entry.peer_urls,
        }
    }

    /// The field of an entry that lists the listeners.
    pub(crate) const fn field(self) -> &'static str {
        match self {
            Self::Client => "host.listenClientURLs",
            Self::Peer => "host.listenPeerURLs",
        }
    }

    /// The hint for a URL without a listener.
    pub(crate) fn add_listener(self, url: &Url) -> String {
        format!("correct `{url}`, or add a listener for it to `{}`", self.field())
    }

    /// Builds the warning for a URL of `entry` that `listeners` do not serve.
    pub(crate) fn warning(self, entry: &MemberSpec, url: &Url, listeners: &Urls) -> Finding {
        let kind = match self {
            Self::Client => "client",
            Self::Peer => "peer",
        };
        Code::NoListenerAtUrl
            .warning(format!("{} will not listen at its {kind} URL `{url}`", entry.name))
            .detail(format!("`{}` will be `{listeners}`", self.setting()))
            .help(format!(
                "unless a proxy or a published port serves it, {}",
                self.add_listener(url)
            ))
    }
}

impl Listening {
    /// Compares a URL with the listeners. If its host may be another address than the listener's, as with a host name
    /// or behind NAT, any listener on its port counts, except one on localhost.
    pub(crate) fn at(url: &Url, listeners: &Urls, is_own_address: bool) -> Self {
        let is_indirect = url.has_host_name() || !is_own_address;
        let is_there = |listener: &&Url| {
            listener.port() == url.port()
                && (listener.is_wildcard()
                    || listener.is_at(url)
                    || (listener.is_localhost() && url.is_localhost())
                    || (!listener.is_localhost() && is_indirect))
        };

        let mut there = listeners.iter().filter(is_there).peekable();
        if there.peek().is_none() {
            Self::Nothing
        } else if there.any(|listener| listener.scheme() == url.scheme()) {
            Self::Serves
        } else {
            Self::OtherScheme
        }
    }
}

/// Warns of the URLs that the file's listeners do not serve, unless the member is known to run that way already.
///
/// The `ssh` driver keeps the host's own listeners too, so `start_obstacles/network.rs` checks its starts instead.
pub(crate) fn warnings(plan: &Plan) -> Vec<Finding> {
    let driver = plan.topology.driver.capabilities();
    let mut warnings = Vec::new();
    for step in plan.steps.iter().filter(|it| it.op().applies_settings() && !driver.probes_hosts) {
        let Some(entry) = plan.topology.member(&step.action.member) else { continue };
        let live = step.member_id.and_then(|id| plan.member(id));
        let changes = plan.changed_settings(step);

        for traffic in Traffic::BOTH {
            let listeners = traffic.listeners_in_file(entry);
            let keeps_listeners = plan.settings_base().is_some()
                && changes.iter().all(|change| change.key != traffic.setting());
            let unchanged =
                live.filter(|_| keeps_listeners).map(|live| traffic.advertised_by(live));
            let unchanged = unchanged.map_or_default(Urls::to_set);
            let open = UrlSet::new(listeners);
            let is_served = |url: &Url| {
                open.covers(url)
                    || Listening::at(url, listeners, driver.runs_locally) == Listening::Serves
            };
            for url in &traffic.own_urls(entry, &plan.topology) {
                if !unchanged.contains(url) && !listeners.is_empty() && !is_served(url) {
                    warnings.push(traffic.warning(entry, url, listeners));
                }
            }
        }
    }
    warnings
}

#[cfg(test)]
mod tests {
    use super::Listening::{Nothing, OtherScheme, Serves};
    use super::*;

    #[test]
    fn a_listener_serves_a_url_that_may_lead_to_it() {
        for (url, listener, is_own_address, expected) in [
            ("https://10.0.0.1:2379", "https://10.0.0.1:2379", true, Serves),
            ("https://10.0.0.1:2379", "https://[::]:2379", true, Serves),
            ("https://10.0.0.1:2379", "https://10.0.0.1:2479", true, Nothing),
            ("https://10.0.0.1:2379", "http://0.0.0.0:2379", true, OtherScheme),
            ("https://10.0.0.1:2379", "https://192.168.0.1:2379", true, Nothing),
            ("https://10.0.0.1:2379", "https://192.168.0.1:2379", false, Serves),
            ("https://10.0.0.1:2379", "https://127.0.0.1:2379", false, Nothing),
            ("https://m1.example:2379", "https://10.0.0.1:2379", true, Serves),
            ("https://m1.example:2379", "https://localhost:2379", true, Nothing),
            ("http://localhost:2379", "http://127.0.0.1:2379", true, Serves),
        ] {
            let listeners = Urls::observed(&[listener]);
            let found = Listening::at(&Url::observed(url), &listeners, is_own_address);
            assert_eq!(found, expected, "{url} {listener}");
        }
    }
}
