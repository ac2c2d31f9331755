//! Which peer a new member inherits its settings from, and how they are rewritten for the new host.

use crate::base::url::{Url, Urls};
use crate::model::cluster::member::MemberId;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::etcd_config::{SettingName, SettingSyntax, SettingValues, urls};
use crate::model::evidence::hosts::{
    HostFacts, HostIdentity, MemberSite, MemberSites, Supervisor, WalOwner,
};
use crate::model::evidence::secret_values;
use crate::model::topology::{MemberSpec, Topology, identity};
use crate::plan::diff::pair::{as_member, fits};
use crate::plan::start_settings::tls_defaults::MEMBER_MARKER;
use crate::plan::start_settings::{HostRenaming, LISTENERS};

/// The member whose settings an entry of the topology file inherits.
#[derive(Clone, Debug)]
pub(crate) struct SettingsSource<'a> {
    pub member: LiveMember,
    pub host: &'a str,
    pub facts: &'a HostFacts,
    entry: &'a MemberSpec,
    /// The settings to inherit, as they are on the peer's host.
    values: SettingValues,
    /// The settings of the other members, both current and original.
    others: Vec<SettingValues>,
}

impl<'a> SettingsSource<'a> {
    /// Chooses the peer to inherit from. Prefers, in this order: the member that matches the entry, a member that may
    /// be running, a member that leaves, the leader.
    ///
    /// The choice does not depend on the plan, so that a probe can already look for the files that the entry will need.
    pub(crate) fn choose(
        entry: &'a MemberSpec,
        topology: &Topology,
        live: &Observation,
        hosts: &'a MemberSites,
    ) -> Option<Self> {
        let peer = |member: LiveMember, site: Option<&'a MemberSite>| {
            let facts = site?.facts().ok().filter(|facts| is_configured(facts))?;
            let values = facts.settings()?;
            Some(Self { member, host: &site?.host, facts, entry, values, others: Vec::new() })
        };
        let named = live.members.iter().filter(|member| member.name.is_some());
        let mut peers: Vec<_> =
            named.filter_map(|member| peer(member.clone(), hosts.of_member(member.id))).collect();

        // A new cluster has no members yet, but some of its hosts may already be configured.
        let is_new = !live.standing().has_quorum()
            || live.members.iter().all(|member| member.name.is_none());
        if peers.is_empty() && is_new {
            let entries = topology.members.iter().zip(1..);
            peers.extend(entries.filter_map(|(spec, id)| {
                peer(as_member(spec, MemberId(id)), hosts.of_entry(&spec.name))
            }));
        }

        let chosen = peers.iter().max_by_key(|peer| {
            let leaves = !topology.members.iter().any(|entry| fits(entry, &peer.member));
            let runs = peer.member.health.may_run();
            (fits(entry, &peer.member), runs, leaves, live.leads(&peer.member), peer.member.id)
        })?;

        let others = peers.iter().filter(|peer| peer.member.id != chosen.member.id);
        let with_originals = |peer: &Self| {
            [
                peer.values.clone(),
                peer.reverting(peer.facts.originals.keys(), &SettingValues::new()).values,
            ]
        };
        let others = others.flat_map(with_originals).collect();
        Some(Self { others, ..chosen.clone() })
    }

    /// Returns a copy of this peer with `keys` reset to their original values. `recorded` holds the peer's originals
    /// from the cluster's record.
    pub(super) fn reverting<'k>(
        &self,
        keys: impl IntoIterator<Item = &'k SettingName>,
        recorded: &SettingValues,
    ) -> Self {
        let mut peer = self.clone();
        let Some(host) = self.facts.host_settings() else { return peer };
        for key in keys {
            let original = host.original(key, recorded.get(key), "");
            if original.is_empty() {
                peer.values.remove(key);
            } else {
                peer.values.insert(key.clone(), original);
            }
        }
        peer
    }

    /// Whether the entry describes this very peer, which moves or is replaced.
    pub(super) fn is_same_member(&self) -> bool {
        fits(self.entry, &self.member)
    }

    /// The settings that a host inherits from this peer, rewritten for that host.
    pub(super) fn inherited(&self, facts: &HostFacts) -> SettingValues {
        let is_here = |owner: WalOwner| owner.member == self.member.id;
        if facts.machine == self.facts.machine && facts.data.owner.is_some_and(is_here) {
            return SettingValues::new();
        }

        let mut values = self.rewritten(facts);
        values.retain(|key, _| !keeps_own(key, facts));
        values
    }

    /// This peer's settings, rewritten for the entry's host. Settings that identify the peer are left out.
    pub(crate) fn rewritten(&self, facts: &HostFacts) -> SettingValues {
        let renaming = self.renaming(&facts.machine);
        // etcd cannot listen on a host name, so in a listener an address becomes that of the same interface.
        let mut of_listeners = renaming.clone().keeping_addresses();
        self.add_interfaces(&mut of_listeners, &facts.machine);

        let mut values = self.values.clone();
        values.retain(|key, value| {
            is_inheritable(key)
                && ![secret_values::WITHHELD, secret_values::OTHER].contains(&&**value)
        });

        let kind = |supervisor: &Supervisor| {
            (std::mem::discriminant(supervisor), supervisor.container().is_some())
        };
        let has_same_supervisor = kind(&facts.supervisor) == kind(&self.facts.supervisor);
        values.retain(|key, _| has_same_supervisor || key.flag().is_some());

        for (key, value) in &mut values {
            // A value that another peer shares cannot contain this peer's name, even if the peer is called
            // `etcd` or `data`. Such a value is copied unchanged.
            if self.others.iter().all(|other| other.get(key) != Some(value))
                && *key != SettingName::IMAGE
                && value != MEMBER_MARKER
            {
                *value =
                    if LISTENERS.contains(key) { &of_listeners } else { &renaming }.apply(value);
            }
        }

        for key in LISTENERS.iter().filter(|key| values.contains_key(*key)).collect::<Vec<_>>() {
            let listeners = urls(&values, key);
            // If the new host's addresses are unknown, drop any listener that still has the peer's address.
            let of_peer = urls(&self.facts.settings().unwrap_or_default(), key);
            let is_of_peer = |url: &Url| {
                let is_anywhere = url.is_localhost() || url.is_wildcard() || url.is_socket();
                facts.machine.addresses.is_empty()
                    && facts.machine != self.facts.machine
                    && !is_anywhere
                    && of_peer.contains(url)
            };
            let own = listeners
                .iter()
                .filter(|url| facts.machine.has_address(url.host()) && !is_of_peer(url));
            values.insert(
                key.clone(),
                own.map(|url| self.with_own_port(url)).collect::<Urls>().to_string(),
            );
        }

        values
    }

    /// Builds the mapping from this peer's names and addresses to those of the entry and its host.
    pub(crate) fn renaming(&self, to: &HostIdentity) -> HostRenaming {
        let from = &self.facts.machine;
        let short = |name: &'_ str| name.split('.').next().unwrap_or(name).to_owned();
        let mut renaming = HostRenaming::default();
        // The first pair for a word wins. If host and member have the same name, a file with that name is more
        // likely named after the host.
        renaming.add(&from.name, &to.name);
        renaming.add(&short(&from.name), &short(&to.name));
        renaming.add(&self.member.to_string(), &self.entry.name);
        renaming.add(self.member.peer_urls.first_host(), self.entry.peer_urls.first_host());
        renaming.add(self.member.client_urls.first_host(), self.entry.client_urls.first_host());
        renaming.add(self.host, self.entry.address());
        self.add_interfaces(&mut renaming, to);
        renaming
    }

    /// Maps each address of the peer's host to the corresponding address on the same interface of `to`.
    fn add_interfaces(&self, renaming: &mut HostRenaming, to: &HostIdentity) {
        for (interface, addresses) in &self.facts.machine.addresses {
            for (old, new) in
                addresses.iter().zip(to.addresses.get(interface).into_iter().flatten())
            {
                renaming.add(old, new);
            }
        }
    }

    /// The syntax in which this peer has its settings.
    pub(super) fn syntax(&self) -> Option<SettingSyntax> {
        let setting =
            self.facts.stored.as_ref()?.settings.get(&SettingName::ADVERTISE_CLIENT_URLS)?;
        Some(setting.place.syntax.clone())
    }

    /// If a listener uses one of the peer's advertised ports, replaces that port with the entry's.
    fn with_own_port(&self, url: &Url) -> Url {
        let sides = [
            (&self.member.client_urls, &self.entry.client_urls),
            (&self.member.peer_urls, &self.entry.peer_urls),
        ];
        let ports = sides.map(|(old, new)| Some((old.first()?.port()?, new.first()?.port()?)));
        let moved = ports.into_iter().flatten().find(|(old, _)| Some(*old) == url.port());
        let text = moved.and_then(|(old, new)| {
            Some(format!("{}:{new}", url.as_str().strip_suffix(&format!(":{old}"))?))
        });
        text.map_or_else(|| url.clone(), |text| Url::observed(&text))
    }
}

/// Whether the host was configured for a member of a cluster. The defaults of a package only use localhost.
pub(super) fn is_configured(facts: &HostFacts) -> bool {
    let values = facts.settings().unwrap_or_default();
    let mut keys = LISTENERS.into_iter().chain([SettingName::ADVERTISE_CLIENT_URLS]);
    keys.any(|key| urls(&values, &key).iter().any(|url| !url.is_localhost()))
}

/// Whether the host keeps its own value instead of inheriting one. A value that an operator has set is kept,
/// and a default from a package is overridden.
fn keeps_own(key: &SettingName, facts: &HostFacts) -> bool {
    let Some(own) = facts.stored.as_ref().and_then(|stored| stored.settings.get(key)) else {
        return false;
    };
    let lacks_image = *key == SettingName::IMAGE && own.value.is_empty();
    !lacks_image && own.file == own.place.file && (!is_location(key) || is_configured(facts))
}

fn is_inheritable(key: &SettingName) -> bool {
    let is_for_etcd = key.as_str().starts_with("ETCD_")
        || [SettingName::IMAGE, SettingName::STARTUP_FAILURES].contains(key);
    is_for_etcd && (is_location(key) || identity(key.as_str()).is_none())
}

/// Whether a setting is a directory or a listener. A package has defaults for those.
fn is_location(key: &SettingName) -> bool {
    [SettingName::DATA_DIR, SettingName::WAL_DIR].contains(key) || LISTENERS.contains(key)
}
