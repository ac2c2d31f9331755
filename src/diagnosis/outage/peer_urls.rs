//! Compares a member's peer URL in the member list with its settings and with the addresses of its host.
//!
//! Its peers dial only the listed URL. With a quorum the list can follow the host. Without one, the host must follow
//! the list, or the cluster must be recovered.

use super::projected_cluster::ProjectedCluster;
use super::{DiagnosedHost, MemberFault, OutageContext};
use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintSubcommand, HintTask};
use crate::base::url::{Scheme, Url, Urls, is_localhost};
use crate::model::cluster::observation::LiveMember;
use crate::model::etcd_config::{SettingName, urls};
use crate::model::evidence::hosts::{HostIdentity, PeerReachability, advertised_client_urls};
use crate::planner::host_readiness::start_obstacles::{FailureCause, occupies_port};

impl OutageContext<'_> {
    /// Returns a fault if the peers of a member that does not serve cannot reach it at its listed URL.
    pub(super) fn wrong_peer_url(&self, place: &DiagnosedHost<'_>) -> Option<MemberFault> {
        let moved_listener = if self.has_quorum() { None } else { place.moved_listener() };
        moved_listener.or_else(|| place.other_address()).or_else(|| self.new_subnet(place))
    }

    /// Whether a member listens elsewhere than at its listed URL, and its peers are refused there.
    ///
    /// It may still serve, over the connections that it opens itself. It then counts as healthy unless two peers
    /// report that they miss it.
    pub(super) fn has_left_listed_url(&self, place: &DiagnosedHost<'_>) -> bool {
        let is_refused = |url: &Url| {
            let peers = self.places.iter().filter(|peer| peer.site != place.site);
            let mut attempts =
                peers.filter_map(|it| it.facts()?.readiness.reach.get(url.authority()));
            attempts.any(|how| *how == PeerReachability::Refused)
        };
        // The stored settings may not be loaded yet.
        let is_closed = |url: &Url| {
            let mut sockets = place.probed.iter().flat_map(|(it, _)| &it.readiness.listeners);
            !sockets.any(|socket| occupies_port(socket, url))
        };
        let mut listed = place.member.iter().flat_map(|member| &member.peer_urls);
        place.moved_listener().is_some() && listed.all(|url| is_closed(url) && is_refused(url))
    }

    /// Warns of an only member whose listed URL does not lead to it. That shows only once a second member is added.
    pub(super) fn unreachable_only_member(&self) -> Option<Finding> {
        let [member] = &self.members[..] else { return None };
        let place = self.places.iter().find(|place| place.serves())?;
        let mut fault = place.other_address()?;
        if place.is_readdressed_in(self.file) {
            fault.repairs.clear();
        }

        let message = format!("no other member could reach {member} at `{}`", member.peer_urls);
        let mut finding = Code::ListedPeerUrlIsWrong
            .warning(message)
            .detail(place.at_host(&format!("its settings have `{}`", place.own_urls()?.0)))
            .detail("if `etcdctl member add` adds a voter now, the cluster loses its quorum");
        finding.help.clone_from(&fault.repairs);
        let correct = Hint::new("correct the member list; writes pause while it restarts")
            .run(HintSubcommand::Apply.with([HintFlag::AllowOutage]));
        ProjectedCluster::new(self, &[(place, fault)]).offer_next(&mut finding, correct);
        Some(finding)
    }

    /// Returns a fault for a host whose address changed, if the quorum is lost and most members' addresses changed too.
    fn new_subnet(&self, place: &DiagnosedHost<'_>) -> Option<MemberFault> {
        let moved = self.places.iter().filter_map(DiagnosedHost::urls_at_new_address).count();
        if self.has_quorum() || 2 * moved <= self.members.len() {
            return None;
        }

        let (peers, clients) = place.urls_at_new_address()?;
        let member = place.member.as_ref()?;
        let (old, new) = (member.peer_urls.first_host(), peers.first_host());
        let evidence = vec![
            place.at_host(&format!(
                "the host no longer has `{old}`; its new address seems to be `{new}`"
            )),
            "if the old addresses can come back, restore them instead, and run this again".into(),
        ];
        Some(
            MemberFault::new(FailureCause::OtherAddress, evidence)
                .repaired_by(place.readdress_hint(member, &peers, &clients)),
        )
    }
}

/// The prefixes of the interfaces that container networks create. Their addresses do not identify a host.
const VIRTUAL_INTERFACES: &[&str] = &[
    "br-",
    "cali",
    "cilium",
    "cni",
    "docker",
    "flannel",
    "kube-",
    "nodelocal",
    "tunl",
    "virbr",
    "vxlan",
];

/// Guesses the address that has replaced `old` on a host: the one at which ssh reached it, or else the one that is most
/// like `old`.
fn likely_new_address<'a>(
    host: &'a HostIdentity,
    old: &str,
    reached_at: &str,
) -> Option<&'a String> {
    let is_usable = |it: &&String| {
        !is_localhost(it) && !it.starts_with("fe80") && it.contains(':') == old.contains(':')
    };
    if let Some(reached) =
        host.addresses.values().flatten().filter(is_usable).find(|it| *it == reached_at)
    {
        return Some(reached);
    }

    // The later addresses of an interface may be virtual IPs.
    host.addresses
        .iter()
        .filter(|(name, _)| !VIRTUAL_INTERFACES.iter().any(|prefix| name.starts_with(prefix)))
        .filter_map(|(_, addresses)| addresses.iter().find(is_usable))
        .max_by_key(|address| address.chars().zip(old.chars()).take_while(|(a, b)| a == b).count())
}

impl DiagnosedHost<'_> {
    /// Returns the advertised peer and client URLs in the host's settings.
    pub(super) fn own_urls(&self) -> Option<(Urls, Urls)> {
        let settings = self.facts()?.settings()?;
        Some((urls(&settings, &SettingName::PEER_URLS), advertised_client_urls(&settings)))
    }

    /// If the host has lost the address on which its member listens, returns the peer and client URLs at its likely new
    /// address.
    pub(super) fn urls_at_new_address(&self) -> Option<(Urls, Urls)> {
        let facts = self.facts()?;
        let (peers, clients) = self.own_urls()?;
        let old = peers.first_host();
        let listeners = urls(&facts.settings()?, &SettingName::LISTEN_PEER_URLS);
        if facts.data.owner.is_none()
            || facts.machine.has_address(old)
            || !listeners.shares_host(&peers)
        {
            return None;
        }

        // If the host still has its member's address, the settings are wrong, for example copied from a peer.
        if let Some(member) = &self.member
            && facts.machine.has_address(member.peer_urls.first_host())
        {
            return None;
        }

        let new = likely_new_address(&facts.machine, old, &self.site.host)?;
        let moved = |urls: &Urls| {
            urls.iter()
                .map(|url| if url.host() == old { url.on_host(new) } else { url.clone() })
                .collect()
        };
        Some((moved(&peers), moved(&clients)))
    }

    /// Detects a member whose peer listener has left the listed URL, for another scheme, port or address, although its
    /// host could still serve that URL.
    fn moved_listener(&self) -> Option<MemberFault> {
        let facts = self.facts()?;
        let member = self.member.as_ref()?;
        facts.data.owner.filter(|owner| owner.member == member.id)?;
        let listeners = urls(&facts.settings()?, &SettingName::LISTEN_PEER_URLS);
        let (listed, listener) = (member.peer_urls.first()?, listeners.first()?);

        let is_served = |url: &Url| {
            listeners.iter().any(|own| {
                // A plain listener for an https URL gets TLS instead.
                (own.scheme() == url.scheme() || url.is_https())
                    && own.port() == url.port()
                    && (own.is_wildcard() || url.has_host_name() || own.is_at(url))
            })
        };
        // A listener on an address that the host lacks has a fault of its own.
        let is_here = |url: &Url| facts.machine.has_address(url.host()) && !url.is_localhost();
        if member.peer_urls.iter().any(is_served) || !is_here(listed) || !is_here(listener) {
            return None;
        }

        let keeps_host = listener.is_wildcard() || listed.has_host_name();
        let back = if keeps_host { listed.on_host(listener.host()) } else { listed.clone() };
        let (bind, advertise) = (SettingName::LISTEN_PEER_URLS, SettingName::PEER_URLS);
        let repair = if self.own_urls()?.0.contains(listed) {
            format!("set `{bind}` back to `{back}`")
        } else if keeps_host {
            format!("set `{bind}` back to `{back}`, and `{advertise}` to `{listed}`")
        } else {
            format!("set `{bind}` and `{advertise}` back to `{listed}`")
        };

        let evidence = vec![
            self.at_host(&format!("it listens at `{listeners}`, but its peers dial `{listed}`")),
            "the member list can change only with a quorum; `apply` then changes URLs one by one"
                .into(),
        ];
        let runs = self.runs();
        let mut fault = MemberFault { runs, ..MemberFault::new(FailureCause::Address, evidence) };
        fault.repairs.push(HintTask::WriteOwnAddress.say(repair).on_host());
        Some(fault)
    }

    /// Detects a member whose peer URL in the member list does not lead to its host.
    ///
    /// This happens if `member update` had a typo or was skipped after an address change, and after a restore without
    /// flags, which lists the member at localhost.
    fn other_address(&self) -> Option<MemberFault> {
        let facts = self.facts()?;
        let member = self.member.as_ref()?;
        facts.data.owner.filter(|owner| owner.member == member.id)?;
        let ((own, clients), listed) = (self.own_urls()?, &member.peer_urls);

        let leads_here = |url: &Url| {
            let serves = |own: &Url| {
                own.port() == url.port()
                    && (own.scheme() == url.scheme() || own.scheme() == Some(Scheme::Http))
            };
            facts.machine.has_address(url.host()) && !url.is_localhost() && own.iter().any(serves)
        };
        if own.shares_any(listed) || listed.iter().any(leads_here) || !own.iter().any(leads_here) {
            return None;
        }

        let evidence =
            format!("its settings have `{own}`, but its peers look for it at `{listed}`");
        let fault = MemberFault::new(FailureCause::OtherAddress, vec![self.at_host(&evidence)]);
        Some(fault.repaired_by(self.readdress_hint(member, &own, &clients)))
    }

    /// Returns the hint to give the member these URLs in the topology file.
    fn readdress_hint(&self, member: &LiveMember, peers: &Urls, clients: &Urls) -> Hint {
        let is_new = !clients.is_empty() && *clients != member.client_urls;
        let clients = if is_new { format!(" the client URL `{clients}`,") } else { String::new() };
        let name = &self.name;
        HintTask::StayInPlace
            .say(format!(
                "give {name} in `members` the peer URL `{peers}`,{clients} and `data: inPlace`"
            ))
            .about([name])
            .edits_file()
    }
}
