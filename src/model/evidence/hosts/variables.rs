//! An entry's `host.env`, with `${name}` and `${address}` expanded.
//!
//! etcd listens only on IP addresses, and `host.address` is often a name. So in a listen URL, `${address}` is an IP
//! address from the entry, or else one from its host, or else `0.0.0.0`.

use crate::base::url::{Url, Urls};
use crate::model::etcd_config::{SettingName, SettingValues};
use crate::model::evidence::hosts::HostFacts;
use crate::model::topology::MemberSpec;

/// Returns the variables as far as the file decides them.
pub(crate) fn variables(entry: &MemberSpec) -> SettingValues {
    expanded(entry, entry.listen_address())
}

/// Returns the variables that the member gets on its host.
pub(crate) fn variables_on(entry: &MemberSpec, facts: &HostFacts) -> SettingValues {
    expanded(entry, entry.listen_address().or_else(|| address_on(entry, facts)))
}

fn expanded(entry: &MemberSpec, listen_address: Option<String>) -> SettingValues {
    let host = listen_address.unwrap_or_else(|| "0.0.0.0".to_owned());
    let host = if host.contains(':') { format!("//[{host}]:") } else { format!("//{host}:") };
    let variables = entry.host.env.iter().map(|(name, value)| {
        let mut value = value.replace("${name}", &entry.name);
        if name.starts_with("ETCD_LISTEN_") {
            value = value.replace("//${address}:", &host).replace("//[${address}]:", &host);
        }
        let value = value.replace("${address}", entry.address());
        // A line break would start another setting. Only a recovery accepts a value with several lines.
        (SettingName::from_variable(name), value.lines().collect::<Vec<_>>().join(" "))
    });
    variables.collect()
}

/// Returns the host's own address for the member's name, or else the one on which it listens for its peers.
fn address_on(entry: &MemberSpec, facts: &HostFacts) -> Option<String> {
    let names = entry.peer_urls.iter().chain(&entry.client_urls).map(Url::canonical_host);
    let resolved = names.filter_map(|name| facts.resolved.get(&name)).flatten();
    let ipv4_first = resolved.min_by_key(|address| address.contains(':')).cloned();
    ipv4_first.or_else(|| {
        let listeners = Urls::from_setting(facts.settings()?.get(&SettingName::LISTEN_PEER_URLS)?);
        listeners
            .iter()
            .find(|url| !url.is_wildcard() && !url.is_loopback())
            .map(Url::canonical_host)
    })
}
