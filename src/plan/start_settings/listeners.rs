//! The URLs that a member listens on: those of the topology file, merged with the additional URLs that the
//! member already has or inherits from its peer. A new or edited list closes those, except on loopback.

use std::collections::BTreeSet;

use crate::base::url::{Scheme, Url, Urls};
use crate::model::cluster::member::Health;
use crate::model::etcd_config::{SettingName, SettingValues, urls};
use crate::model::evidence::hosts::{HostFacts, covers, has_other_scheme};
use crate::plan::job::Job;
use crate::plan::listening::Traffic;

/// Every setting that makes etcd listen.
pub(crate) const LISTENERS: [SettingName; 4] = [
    SettingName::LISTEN_PEER_URLS,
    SettingName::LISTEN_CLIENT_URLS,
    SettingName::named("ETCD_LISTEN_CLIENT_HTTP_URLS"),
    SettingName::named("ETCD_LISTEN_METRICS_URLS"),
];

/// What a start does with a member's plain listeners.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Plain {
    Kept,
    /// It gets its first certificates, and its clients still use http. So it serves both, even if a recovery goes
    /// straight to https URLs.
    Doubled,
    /// It belongs to a new cluster with `tls`.
    Closed,
}

/// Adds an https listener beside each plain one. etcd serves both on one port.
pub(super) fn with_https_twins(present: &Urls) -> Urls {
    let ports = present.iter().filter(|url| !url.is_socket());
    let twins = ports.map(|url| url.with_scheme(Scheme::Https)).filter(|it| !present.contains(it));
    present.iter().cloned().chain(twins).collect()
}

pub(super) fn is_plain(url: &Url) -> bool {
    !url.is_https() && !url.as_str().starts_with("unixs:")
}

/// Returns a host's peer or client listeners without the plain ones that the file does not list. One on loopback stays,
/// with https.
fn without_plain(present: &Urls, listed: &Urls) -> Urls {
    let mut kept = Vec::new();
    for url in present {
        let next = if !is_plain(url) || listed.iter().any(|it| covers(it, url)) {
            url.clone()
        } else if !url.is_socket() && url.is_loopback() {
            url.with_scheme(Scheme::Https)
        } else {
            continue;
        };
        if !kept.contains(&next) {
            kept.push(next);
        }
    }
    kept.into_iter().collect()
}

/// The peer and client listen URLs that the member of a job will start with.
pub(super) fn merged(
    job: &Job,
    facts: &HostFacts,
    inherited: &SettingValues,
    plain: Plain,
) -> SettingValues {
    let Some(entry) = &job.entry else { return SettingValues::new() };
    let own = facts.settings().unwrap_or_default();
    let live = if job.is_new() { None } else { job.live.as_ref() };
    let sides = [Traffic::Peer, Traffic::Client].map(|traffic| ListenerSetting {
        key: traffic.setting(),
        wanted: traffic.listeners_in_file(entry),
        advertised: traffic.advertised_in_file(entry),
        before: live.map(|live| traffic.advertised_by(live)),
    });

    let mut merged = SettingValues::new();
    for side in sides {
        let is_default = entry.own_listeners().all(|(key, _)| key != side.key.as_str());
        let values = if inherited.contains_key(&side.key) { inherited } else { &own };
        let listed = urls(values, &side.key);
        let displaced = displaced_by_closed_wildcard(&side.key, &listed, job, facts);
        let mut present: Urls = listed
            .iter()
            .chain(&displaced)
            .filter(|url| !job.closes.contains(&side.key, url))
            .cloned()
            .collect();
        let jumps_to_https = side.key == SettingName::LISTEN_CLIENT_URLS
            && is_default
            && !side.advertised.iter().any(is_plain);
        match plain {
            Plain::Closed => present = without_plain(&present, side.wanted),
            Plain::Doubled if jumps_to_https => present = with_https_twins(&present),
            Plain::Doubled | Plain::Kept => {}
        }

        let is_in_use = facts.running().is_none_or(|running| urls(running, &side.key) == present);
        // If a healthy member keeps its advertised URLs, its current listeners are proven to serve them, even
        // behind NAT.
        let works = is_default
            && is_in_use
            && present == listed
            && side.before == Some(side.advertised)
            && live.is_some_and(|live| live.health == Health::Healthy);
        let value = if works { present } else { side.merge(&present, is_default, facts) };
        let mut value = value.to_string();

        // A revert also restores the order of the URLs.
        if let Some(original) = facts.originals.get(&side.key)
            && side.key.is_same(Some(&value), Some(&original.value))
        {
            value.clone_from(&original.value);
        }
        merged.insert(side.key, value);
    }
    merged
}

/// Returns the host's original listeners that a wildcard replaced, if this job closes that wildcard.
fn displaced_by_closed_wildcard(
    key: &SettingName,
    listed: &Urls,
    job: &Job,
    facts: &HostFacts,
) -> Urls {
    let Some(original) = facts.originals.get(key) else { return Urls::default() };
    let was_displaced = |url: &Url| {
        !listed.contains(url)
            && listed.iter().any(|it| job.closes.contains(key, it) && collides(it, url))
    };
    Urls::from_setting(&original.value).iter().filter(|url| was_displaced(url)).cloned().collect()
}

/// The inputs for computing one listen setting of a member: either its peer or its client listen URLs.
struct ListenerSetting<'a> {
    key: SettingName,
    wanted: &'a Urls,
    advertised: &'a Urls,
    /// The URLs that the member advertises now, or `None` for a new member.
    before: Option<&'a Urls>,
}

impl ListenerSetting<'_> {
    /// Returns the default listen URLs, narrowed from `0.0.0.0` to specific addresses of the host where possible.
    fn narrowed(&self, present: &Urls, facts: &HostFacts) -> Urls {
        let narrow = |url: &Url| {
            let addresses = self.addresses_for(url, present, facts);
            if !url.is_wildcard() || addresses.is_empty() {
                return vec![url.clone()];
            }
            addresses.iter().map(|address| url.on_host(address)).collect()
        };

        let mut seen = BTreeSet::new();
        self.wanted.iter().flat_map(narrow).filter(|url| seen.insert(url.clone())).collect()
    }

    /// Returns the addresses to listen on for the advertised host names that use the port of `wanted`. An empty set
    /// means that the wildcard stays.
    fn addresses_for(&self, wanted: &Url, present: &Urls, facts: &HostFacts) -> BTreeSet<String> {
        let is_outer = |url: &&Url| {
            url.port().is_some() && !url.is_localhost() && facts.machine.has_address(url.host())
        };
        let mut outer: Vec<_> = present.iter().filter(is_outer).collect();
        // The listeners on other ports count only if the port changes.
        if outer.iter().any(|url| url.port() == wanted.port()) {
            outer.retain(|url| url.port() == wanted.port());
        }

        if outer.iter().all(|url| url.is_wildcard()) && !outer.is_empty() {
            return BTreeSet::new();
        }

        outer.retain(|url| !url.is_wildcard());
        let listened: BTreeSet<_> = outer.iter().map(|url| url.canonical_host()).collect();
        let names = self.advertised.iter().filter(|url| url.port() == wanted.port());
        let resolved = names.filter_map(|url| facts.resolved.get(&url.canonical_host()));
        let chosen: BTreeSet<_> = resolved
            .flat_map(|all| if all.is_disjoint(&listened) { all.clone() } else { all & &listened })
            .collect();

        // A name that stands for no address of this host may lead to it by NAT, so the listeners are the best guess.
        if chosen.is_empty() { listened } else { chosen }
    }

    /// Whether the client URLs switch to a scheme that the member already serves beside the old one. Clients move
    /// later, so the old listeners stay until the file lists the listeners without them.
    fn switches_scheme(&self, present: &Urls) -> bool {
        let schemes = |urls: &Urls| -> BTreeSet<bool> {
            urls.iter().filter(|url| !url.is_socket()).map(Url::is_https).collect()
        };
        let next = schemes(self.advertised);
        self.key == SettingName::LISTEN_CLIENT_URLS
            && self.before.is_some_and(|before| schemes(before).is_disjoint(&next))
            && next.is_subset(&schemes(present))
    }

    /// Keeps the `present` listeners that are still usable, and adds each needed listener that they do not cover.
    fn merge(&self, present: &Urls, is_default: bool, facts: &HostFacts) -> Urls {
        let needed = &if is_default { self.narrowed(present, facts) } else { self.wanted.clone() };
        let machine = &facts.machine;

        let keeps_old_scheme = is_default && self.switches_scheme(present);
        let is_dropped = |url: &Url| {
            !keeps_old_scheme
                && self.before.is_some_and(|before| before.contains(url))
                && !needed.contains(url)
        };
        let usable = present.iter().filter(|url| machine.has_address(url.host()));
        let mut kept: Vec<Url> = usable.filter(|url| !is_dropped(url)).cloned().collect();
        kept.retain(|url| is_default || !has_other_scheme(url, needed));

        let mut added = Vec::new();
        for wanted in needed {
            // If the advertised URL has a host name or is behind NAT, the default listen URL is only a guess.
            let is_guess =
                is_default && (wanted.is_wildcard() || !machine.has_address(wanted.host()));
            let serves = |url: &Url| {
                covers(url, wanted)
                    || (is_guess
                        && !url.is_localhost()
                        && (url.scheme(), url.port()) == (wanted.scheme(), wanted.port()))
            };
            if !kept.iter().any(serves) {
                kept.retain(|url| !collides(url, wanted) || needed.contains(url));
                added.push(wanted.clone());
            }
        }

        added.into_iter().chain(kept).collect()
    }
}

/// Whether two listeners would compete for the same address and port.
fn collides(one: &Url, other: &Url) -> bool {
    one.port() == other.port() && (one.is_at(other) || one.is_wildcard() || other.is_wildcard())
}
