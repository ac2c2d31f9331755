//! Who can connect to a member's two ports.
//!
//! etcd reads its certificate at each handshake, and its CAs only at its start. Here no connection outlasts the
//! certificates that it was made with. An application has the clock of the member that it talks to.

use std::collections::BTreeSet;
use std::time::Duration;

use etcdplan::internal::{MemberSpec, Url};

use crate::story::Ca;
use crate::world::authorities::{LONG_AGO, Usage};
use crate::world::certificates::{Certificate, Side};
use crate::world::{Host, Settings, World};

pub const LISTEN_CLIENT_URLS: &str = "ETCD_LISTEN_CLIENT_URLS";

/// Somebody who is no member, and tries a port. It is an application if it is to get in, and otherwise a stranger.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Caller {
    OverHttp,
    WithoutCertificate,
    /// It has a client certificate from this CA, by `Ca::original`.
    Of(Ca),
    /// It trusts all roots, and verifies that the member has this name.
    Dialing(String),
}

/// One port of a member, as it runs or as its next start will leave it.
#[derive(Clone, Copy)]
pub struct Port<'a> {
    host: &'a Host,
    side: Side,
    settings: &'a Settings,
    trusted: &'a BTreeSet<Ca>,
    /// By the host's clock.
    now: u64,
}

impl Host {
    pub fn running_port(&self, side: Side, now: Duration) -> Option<Port<'_>> {
        let process = self.process.as_ref()?;
        let (settings, trusted) = (&process.settings, &process.trusted[side as usize]);
        Some(Port { host: self, side, settings, trusted, now: self.clock(now) })
    }

    pub fn next_port(&self, side: Side, now: Duration) -> Option<Port<'_>> {
        let (settings, trusted) = (self.stored.as_ref()?, &self.tls_files(side).trusted);
        Some(Port { host: self, side, settings, trusted, now: self.clock(now) })
    }

    /// etcd starts with an expired certificate too.
    pub(super) fn check_tls_files(&self) -> Result<(), &'static str> {
        let mut ports = Side::BOTH.into_iter().filter_map(|it| self.next_port(it, Duration::ZERO));
        ports.try_for_each(|port| {
            let files = self.tls_files(port.side);
            let lacks_pair = files.certificate.is_none() || files.key.is_none();
            if !port.has("CERT_FILE") && port.serves("https:") {
                Err("cannot listen on TLS: KeyFile and CertFile are not presented")
            } else if (port.has("CERT_FILE") && lacks_pair)
                || (port.has("TRUSTED_CA_FILE") && files.trusted.is_empty())
            {
                Err("open /etc/etcd/pki/peer.crt: no such file or directory")
            } else if port.has("CERT_FILE") && files.pair().is_none() {
                Err("tls: private key does not match public key")
            } else {
                Ok(())
            }
        })
    }
}

impl<'a> Port<'a> {
    /// All who get in.
    pub fn callers(self) -> BTreeSet<Caller> {
        let mut all = BTreeSet::from_iter(self.serves("http:").then_some(Caller::OverHttp));
        if !self.serves("https:") {
            return all;
        }

        all.extend((!self.asks_for_certificate()).then_some(Caller::WithoutCertificate));
        let is_admitted =
            |ca: &Ca| self.required_name().is_none() && ca.is_admitted_by(self.trusted, self.now);
        all.extend(Ca::originals().filter(is_admitted).map(Caller::Of));

        let roots = Ca::originals().filter(|ca| ca.parent().is_none()).map(Ca::renewed).collect();
        let valid =
            self.certificate().filter(|it| it.is_accepted_by(&roots, Usage::Server, self.now));
        all.extend(valid.iter().flat_map(|it| it.names.iter().cloned()).map(Caller::Dialing));
        all
    }

    /// Whether the members of two peer ports can dial each other.
    pub fn connects_with(self, other: Self) -> bool {
        let dials = |from: Self, to: Self| {
            !to.serves("https:")
                || (from.accepts(to, Usage::Server)
                    && (!to.asks_for_certificate() || to.accepts(from, Usage::Client)))
        };
        dials(self, other) && dials(other, self)
    }

    pub fn required_name(self) -> Option<&'a String> {
        self.setting("CERT_ALLOWED_HOSTNAME")
    }

    pub fn listens_at(self, url: &str) -> bool {
        self.listeners().any(|own| own == url)
    }

    pub(super) fn certificate(self) -> Option<&'a Certificate> {
        self.host.tls_files(self.side).pair().filter(|_| self.has("CERT_FILE"))
    }

    fn accepts(self, other: Self, usage: Usage) -> bool {
        other.certificate().is_some_and(|shown| {
            self.has("TRUSTED_CA_FILE")
                && shown.is_accepted_by(self.trusted, usage, self.now)
                && self.required_name().is_none_or(|name| shown.names.contains(name))
        })
    }

    /// Whether a peer's certificate is from an untrusted CA. Only an expired CA may be replaced that way.
    fn distrusts(self, other: Self) -> bool {
        let Some(shown) = other.host.tls_files(other.side).certificate.as_ref() else {
            return false;
        };
        let now = self.now.max(other.now);
        self.serves("https:")
            && !shown.issuer.leads_to(self.trusted, &shown.chain, Usage::Client, LONG_AGO)
            && self.trusted.iter().chain([&shown.issuer]).all(|ca| now <= ca.expires())
    }

    /// A CA file is enough for that.
    fn asks_for_certificate(self) -> bool {
        self.has("TRUSTED_CA_FILE")
            || self.setting("CLIENT_CERT_AUTH").is_some_and(|it| it == "true")
    }

    /// Whether other hosts can connect with this scheme.
    fn serves(self, scheme: &str) -> bool {
        self.listeners().any(|url| url.starts_with(scheme) && !url.contains("//127."))
    }

    fn listeners(self) -> impl Iterator<Item = &'a str> {
        let all: Vec<_> = match self.side {
            Side::Clients => self.settings.client_listeners().collect(),
            Side::Peers => self.settings.peer_urls.iter().map(Url::as_str).collect(),
        };
        all.into_iter()
    }

    fn has(self, ending: &str) -> bool {
        self.setting(ending).is_some()
    }

    fn setting(self, ending: &str) -> Option<&'a String> {
        self.settings.access.get(&self.side.variable(ending))
    }
}

impl Settings {
    /// Empty in a life without `tls`, whose members listen only at the URLs that they advertise.
    pub fn client_listeners(&self) -> impl Iterator<Item = &str> {
        self.access.get(LISTEN_CLIENT_URLS).into_iter().flat_map(|list| list.split(','))
    }

    /// Whether the member has no listener that its entry's list leaves out. An entry without a list leaves out none.
    pub fn listens_as_listed(&self, entry: &MemberSpec) -> bool {
        let is_listed = |own| entry.host.listen_client_urls.iter().any(|url| url.as_str() == own);
        !entry.host.listed_defaults.contains(LISTEN_CLIENT_URLS)
            || self.client_listeners().all(|own| own.contains("//127.") || is_listed(own))
    }

    /// Whether a setting belongs in `access`.
    pub fn is_about_access(name: &str) -> bool {
        name == LISTEN_CLIENT_URLS
            || ["CERT", "KEY_FILE", "CA_FILE"].iter().any(|it| name.contains(it))
    }
}

impl World {
    /// Notes which members keep etcdplan out, whose client certificate is from the same CA as theirs. Only etcdplan
    /// writes CAs and certificates, so members that run must never distrust each other.
    pub(super) fn try_handshakes(&mut self) {
        if !self.has_certificates {
            return;
        }
        let now = self.now;
        for host in self.hosts.values_mut() {
            let rejects = host.running_port(Side::Clients, now).is_some_and(|port| {
                port.settings.client_urls.iter().all(|url| url.as_str().starts_with("https"))
                    && !port.accepts(port, Usage::Server)
            });
            host.process.iter_mut().for_each(|process| process.rejects_clients = rejects);
        }

        let ports: Vec<_> = crate::laws::members(self)
            .filter_map(|it| it.1.running_port(Side::Peers, now))
            .collect();
        let is_split = ports.iter().any(|own| ports.iter().any(|other| own.distrusts(*other)));
        if is_split && self.disasters.is_empty() {
            self.disasters.push("a member does not trust the CA of a peer".to_owned());
        }
    }

    /// Whether the members on two hosts accept each other as peers.
    pub(super) fn can_shake_hands(&self, one: u8, other: u8) -> bool {
        let port = |number: u8| self.hosts[&number].running_port(Side::Peers, self.now);
        !self.has_certificates
            || port(one).zip(port(other)).is_some_and(|(one, other)| one.connects_with(other))
    }
}
