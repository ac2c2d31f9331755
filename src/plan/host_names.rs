//! Listen addresses for members that advertise a host name.
//!
//! etcd cannot listen on a name, so the default is `0.0.0.0`. For drivers that do not read the hosts, this module keeps
//! the old address, or warns. For the `ssh` driver, see `host_settings/listeners.rs`.

use crate::base::finding::{Code, Finding};
use crate::base::url::Url;
use crate::cluster::member::Name;
use crate::cluster::observation::{LiveMember, Observation};
use crate::plan::Plan;
use crate::plan::diff::Change;
use crate::topology::{DriverKind, MemberSpec};

/// Returns `entry` with its default wildcard listeners narrowed to the address that the member advertised `before`, if
/// its new host name resolves to that address.
///
/// Used for drivers that do not read the host.
pub(super) fn keeping_addresses(
    mut entry: MemberSpec,
    before: &LiveMember,
    live: &Observation,
) -> MemberSpec {
    let guessed: Vec<_> = entry.guessed_listeners().collect();
    let sides = [
        (
            "ETCD_LISTEN_PEER_URLS",
            &mut entry.host.listen_peer_urls,
            &entry.peer_urls,
            &before.peer_urls,
        ),
        (
            "ETCD_LISTEN_CLIENT_URLS",
            &mut entry.host.listen_client_urls,
            &entry.client_urls,
            &before.client_urls,
        ),
    ];

    for (key, listeners, advertised, before) in sides {
        if !guessed.contains(&key) {
            continue;
        }

        let names = advertised.iter().filter_map(|url| live.addresses.get(&url.canonical_host()));
        let kept = names
            .flatten()
            .find(|address| before.iter().any(|url| url.canonical_host() == **address));
        if let Some(address) = kept {
            let narrow =
                |url: &Url| if url.is_wildcard() { url.on_host(address) } else { url.clone() };
            *listeners = listeners.iter().map(narrow).collect();
        }
    }
    entry
}

pub(super) fn listens_everywhere(member: &Name) -> Finding {
    Code::ListensOnAllAddresses
        .warning(format!("{member} will listen on all addresses of its host"))
        .help("set the addresses to listen on: `host.listenPeerURLs`, `host.listenClientURLs`")
}

/// Warns that a member with a host name will listen on `0.0.0.0`, because the driver cannot read its listen addresses
/// from the host.
pub(super) fn listens_wider(plan: &Plan, change: &Change) -> Option<Finding> {
    let entry = plan.wanted(change).filter(|entry| entry.guessed_listeners().next().is_some())?;
    plan.steps_of(&entry.name).find(|step| step.op().starts())?;
    let kept = if change.arrives() { None } else { plan.live(change) };
    match plan.topology.driver.kind {
        DriverKind::Ssh => return None,
        // The script for a unit keeps the address that it listens on, or says that it cannot.
        DriverKind::Manual if kept.is_some() => return None,
        DriverKind::Manual | DriverKind::Process | DriverKind::Exec => {}
    }

    let warning = listens_everywhere(&entry.name).detail("etcd cannot listen on a host name");
    let kept = kept.map(|live| keeping_addresses(entry.clone(), live, &plan.base));
    if kept.is_some_and(|kept| kept.guessed_listeners().next().is_none()) {
        return Some(warning.detail(
            "this plan keeps the current listen address, but a later start would not keep it",
        ));
    }
    Some(warning)
}
