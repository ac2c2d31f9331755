//! Collects the settings that `adopt` finds on the hosts. It writes them as comments, which the operator can uncomment.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::evidence::discovered_route::DiscoveredRoute;
use crate::model::evidence::hosts::{HostFacts, MemberSites};
use crate::model::evidence::secret_values::{OTHER, WITHHELD};
use crate::model::topology::identity;
use crate::report::adopt::settings::{HostEnv, HostEnvVariables};

impl HostEnv {
    /// Returns the settings in effect on the hosts, other than the `recorded` ones. Adding them to the file changes no
    /// host.
    pub(super) fn on_hosts(
        live: &Observation,
        hosts: &MemberSites,
        route: &DiscoveredRoute,
        recorded: &Self,
    ) -> Self {
        let of_member = |member: &LiveMember| {
            let facts = hosts.facts_of_member(member.id);
            let mut variables = facts.map_or_default(in_effect);
            let known =
                recorded.shared.iter().chain(recorded.own.get(&member.id).into_iter().flatten());
            variables.retain(|(name, _)| known.clone().all(|(other, _)| other != name));
            variables
        };
        let mut found = Self::new(live.members.iter().map(|it| (it.id, of_member(it))).collect());

        // Paths and URLs often differ only by the member's name or address.
        let general = live.members.iter().map(|member| {
            let own = found.own.get(&member.id).into_iter().flatten();
            (
                member.id,
                own.map(|(name, value)| (name.clone(), generalized(value, member, route)))
                    .collect(),
            )
        });
        let shared = Self::new(general.collect::<BTreeMap<_, _>>()).shared;

        for own in found.own.values_mut() {
            own.retain(|(name, _)| shared.iter().all(|(other, _)| other != name));
        }
        found.shared.extend(shared);
        found
    }
}

/// Returns the etcd settings that a member runs with and keeps at its next start, if the file can express them.
fn in_effect(facts: &HostFacts) -> HostEnvVariables {
    let next = facts.settings().unwrap_or_default();
    let kept = facts.running().into_iter().flatten().filter(|(key, value)| {
        key.is_known()
            && identity(key.as_str()).is_none()
            && !["", WITHHELD, OTHER].contains(&value.as_str())
            && !value.contains("${")
            && key.is_same(next.get(*key).map(String::as_str), Some(value))
    });
    kept.map(|(key, value)| (key.to_string(), value.clone())).collect()
}

/// Replaces the member's name and address in a value with `${name}` and `${address}`.
fn generalized(value: &str, member: &LiveMember, route: &DiscoveredRoute) -> String {
    let with_name = |text: &str| {
        member
            .name
            .as_ref()
            .map_or_else(|| text.to_owned(), |name| text.replace(&**name, "${name}"))
    };

    let address = member.peer_urls.first_host();
    if route.aliases.contains_key(&member.id) || address.parse::<Ipv4Addr>().is_err() {
        return with_name(value);
    }
    value.split(address).map(with_name).collect::<Vec<_>>().join("${address}")
}
