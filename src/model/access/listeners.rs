//! Where other hosts can reach a port, with TLS and without.

use std::collections::BTreeSet;

use crate::base::url::{Url, UrlSet, Urls};
use crate::model::access::port::Port;
use crate::model::etcd_config::{SettingName, urls};
use crate::model::topology::TlsSide;

pub(crate) const HTTP_LISTENERS: SettingName = SettingName::named("ETCD_LISTEN_CLIENT_HTTP_URLS");

/// The listeners of one port that other hosts can reach.
#[derive(Debug)]
pub(crate) struct Listeners<'a> {
    /// Each listener, with the setting that has it.
    all: Vec<(SettingName, Url)>,
    advertised: &'a Urls,
}

impl<'a> Listeners<'a> {
    pub(crate) fn new(Port { side, values, .. }: Port<'_>, advertised: &'a Urls) -> Self {
        let settings = match side {
            TlsSide::Clients => vec![SettingName::LISTEN_CLIENT_URLS, HTTP_LISTENERS],
            TlsSide::Peers => vec![SettingName::LISTEN_PEER_URLS],
        };

        // Members that share a machine may have loopback addresses as their only ones.
        let has_remote_address = advertised.has_remote_address();
        let is_private = |url: &Url| {
            url.is_socket() || url.is_localhost() || (has_remote_address && url.is_loopback())
        };
        let mut listeners = Vec::new();
        for setting in settings {
            for url in urls(values, &setting).iter().filter(|url| !is_private(url)) {
                listeners.push((setting.clone(), url.clone()));
            }
        }
        Self { all: listeners, advertised }
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Whether the member listens with TLS, or the member list says that it does.
    pub(super) fn use_tls(&self) -> bool {
        self.has_tls_listener() || self.advertised.iter().any(Url::is_https)
    }

    pub(super) fn has_tls_listener(&self) -> bool {
        self.all.iter().any(|(_, url)| url.is_https())
    }

    pub(super) fn plain_listeners(&self) -> impl Iterator<Item = &(SettingName, Url)> {
        self.all.iter().filter(|(_, url)| !url.is_https())
    }

    fn advertised_ports(&self) -> BTreeSet<Option<u16>> {
        self.advertised.iter().map(Url::port).collect()
    }

    /// Returns the listeners without TLS that `old` neither has, nor gives up an equal one for.
    pub(super) fn plain_listeners_beyond(&self, old: &Listeners<'_>) -> Vec<(SettingName, Url)> {
        let mut open: Vec<_> = old.plain_listeners().map(|(_, url)| url.clone()).collect();
        let mut ports: BTreeSet<_> = open.iter().map(Url::port).collect();
        // The member list outranks the settings, which may be why the member is down. It does not show the address.
        for url in old.advertised.iter().filter(|url| !url.is_https() && !url.is_localhost()) {
            if ports.insert(url.port()) {
                open.push(url.on_host("0.0.0.0"));
            }
        }

        let new = UrlSet::new(self.plain_listeners().map(|(_, url)| url));
        let mut closed: Vec<_> = open.iter().filter(|url| !new.has_one_covered_by(url)).collect();
        let (open, old_ports, new_ports) =
            (UrlSet::new(&open), old.advertised_ports(), self.advertised_ports());
        let mut beyond = Vec::new();
        for (setting, url) in self.plain_listeners() {
            if open.covers(url) {
                continue;
            }

            // A member on another host has other addresses, and may advertise another port.
            let gives_way = |earlier: &&Url| {
                (earlier.is_wildcard() || !url.is_wildcard())
                    && (earlier.port() == url.port()
                        || (new_ports.contains(&url.port()) && old_ports.contains(&earlier.port())))
            };
            match closed.iter().position(gives_way) {
                Some(index) => _ = closed.remove(index),
                None => beyond.push((setting.clone(), url.clone())),
            }
        }
        beyond
    }
}
