//! How a member's settings differ from what the topology file asks for.

use std::net::IpAddr;

use crate::base::url::{Url, Urls};
use crate::config::{Key, Stored, Values};
use crate::evidence::hosts::HostFacts;
use crate::evidence::secret_values;
use crate::topology::MemberSpec;

/// The differences of one member, each as a line of text.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Drift {
    /// Differences between the topology file and the host. A restart with the file's settings resolves them.
    pub from_file: Vec<String>,
    /// Differences between the stored settings and the running process, in settings that the topology file does
    /// not set.
    pub pending: Vec<String>,
}

impl Drift {
    pub(crate) fn between(entry: &MemberSpec, facts: &HostFacts) -> Self {
        let (mut wanted, mut drift) = (variables(entry), Self::default());
        secret_values::withhold(&mut wanted);
        let stored = facts.stored.as_ref().map(Stored::values);
        let is_stale = stored.is_some() && facts.process.is_some() && facts.running().is_none();
        for (key, value) in &wanted {
            let other = |values: Option<&Values>| {
                let has = values?.get(key).map(String::as_str);
                (!key.is_same(has, Some(value))).then(|| shown(has))
            };
            let how = match (other(facts.running()), other(stored.as_ref())) {
                (Some(running), _) => format!("it runs with {running}"),
                (None, Some(stored)) => format!("its next start will use {stored}"),
                (None, None) if is_stale => {
                    "etcd was started before its configuration file last changed".to_owned()
                }
                (None, None) => continue,
            };
            drift.from_file.push(format!("{key}: {how}, and the file says {}", shown(Some(value))));
        }
        for (key, listeners) in entry.own_listeners() {
            let key = Key::from_variable(key);
            let has = facts.running().or(stored.as_ref()).map(|values| values.get(&key));
            let Some(has) = has.map(|has| has.map_or("", String::as_str)) else { continue };
            let present = Urls::observed(&has.split(',').collect::<Vec<_>>());
            if !listeners.iter().all(|url| present.iter().any(|listener| covers(listener, url)))
                || present.iter().any(|url| has_other_scheme(url, listeners))
            {
                let has = shown(Some(has));
                drift
                    .from_file
                    .push(format!("{key}: it has {has}, and the file says `{listeners}`"));
            }
        }
        if let (Some(stored), Some(running)) = (&stored, facts.running()) {
            drift.pending = pending(stored, running, &wanted);
        }
        drift
    }
}

/// `host.env` of an entry, with its name and address filled in.
pub(crate) fn variables(entry: &MemberSpec) -> Values {
    let variables = entry.host.env.iter().map(|(name, value)| {
        let mut value = value.replace("${name}", &entry.name);
        if name.starts_with("ETCD_LISTEN_") {
            value = with_listen_address(&value, entry);
        }
        let value = value.replace("${address}", entry.address());
        // A line break would start another setting.
        (Key::from_variable(name), value.lines().collect::<Vec<_>>().join(" "))
    });
    variables.collect()
}

/// etcd listens only on IP addresses, and `host.address` is often a name that only ssh knows.
fn with_listen_address(urls: &str, entry: &MemberSpec) -> String {
    let advertised = entry.peer_urls.iter().chain(&entry.client_urls).map(Url::host);
    let mut hosts = [entry.address()].into_iter().chain(advertised);
    let usable = hosts.find(|host| *host == "localhost" || host.parse::<IpAddr>().is_ok());
    let Some(host) = usable else { return urls.to_owned() };
    let host = if host.contains(':') { format!("//[{host}]:") } else { format!("//{host}:") };
    urls.replace("//${address}:", &host).replace("//[${address}]:", &host)
}

/// Whether a process that listens on `present` serves `wanted`.
pub(crate) fn covers(present: &Url, wanted: &Url) -> bool {
    present == wanted
        || (present.is_wildcard()
            && (present.scheme(), present.port()) == (wanted.scheme(), wanted.port()))
}

/// Whether the topology file names the address of a listener, but with another scheme. One client port can
/// serve both http and https.
pub(crate) fn has_other_scheme(present: &Url, wanted: &Urls) -> bool {
    !wanted.contains(present) && wanted.iter().any(|url| url.is_at(present))
}

fn pending(stored: &Values, running: &Values, wanted: &Values) -> Vec<String> {
    let only_running = running.keys().filter(|key| !stored.contains_key(*key));
    let keys = stored.keys().chain(only_running);
    let mut lines = Vec::new();
    for key in keys.filter(|key| key.flag().is_some() && !wanted.contains_key(*key)) {
        let [next, now] = [stored, running].map(|values| values.get(key).map(String::as_str));
        if !key.is_same(now, next) {
            let (now, next) = (shown(now), shown(next));
            lines.push(format!("{key}: it runs with {now}, and its next start will use {next}"));
        }
    }
    lines
}

fn shown(value: Option<&str>) -> String {
    value
        .filter(|value| !value.is_empty())
        .map_or_else(|| "the default".to_owned(), |value| format!("`{value}`"))
}
