//! The ways in which one set of settings protects a member less than another.

use std::collections::BTreeSet;

use strum::{EnumIter, IntoEnumIterator as _};

use crate::base::url::{Url, UrlSet, Urls};
use crate::cluster::observation::LiveMember;
use crate::etcd_config::{SettingName, SettingValues};
use crate::evidence::closed_listeners::lists_of;
use crate::evidence::hosts::{covers, listeners_of};
use crate::plan::job::Job;
use crate::plan::listening::Traffic;
use crate::plan::start_settings::urls;
use crate::topology::MemberSpec;

const HTTP_LISTENERS: SettingName = SettingName::named("ETCD_LISTEN_CLIENT_HTTP_URLS");
const MIN_VERSION: &str = "ETCD_TLS_MIN_VERSION";
const CIPHER_SUITES: &str = "ETCD_CIPHER_SUITES";
const SKIP_ADDRESS_CHECK: [&str; 2] = [
    "ETCD_PEER_SKIP_CLIENT_SAN_VERIFICATION",
    "ETCD_EXPERIMENTAL_PEER_SKIP_CLIENT_SAN_VERIFICATION",
];

const CLIENT: TlsSettings = TlsSettings {
    certificate: "ETCD_CERT_FILE",
    auto_tls: "ETCD_AUTO_TLS",
    authority: "ETCD_TRUSTED_CA_FILE",
    demand: "ETCD_CLIENT_CERT_AUTH",
    names: &["ETCD_CLIENT_CERT_ALLOWED_HOSTNAME"],
    revocations: "ETCD_CLIENT_CRL_FILE",
};
const PEER: TlsSettings = TlsSettings {
    certificate: "ETCD_PEER_CERT_FILE",
    auto_tls: "ETCD_PEER_AUTO_TLS",
    authority: "ETCD_PEER_TRUSTED_CA_FILE",
    demand: "ETCD_PEER_CLIENT_CERT_AUTH",
    names: &["ETCD_PEER_CERT_ALLOWED_CN", "ETCD_PEER_CERT_ALLOWED_HOSTNAME"],
    revocations: "ETCD_PEER_CRL_FILE",
};

/// One way in which a start accepts more than before.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Weakening {
    /// A listener without TLS is new, or is open on more addresses.
    PlainListener {
        traffic: Traffic,
        setting: SettingName,
        url: Url,
    },
    Lost(Traffic, Protection),
}

/// A protection of the TLS listeners for one kind of traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, EnumIter)]
pub(super) enum Protection {
    /// The member has a certificate of its own, and does not generate a self-signed one.
    OwnCertificate,
    /// Callers need a certificate. The next four protections depend on this one.
    CertificateCheck,
    /// Without a CA file, etcd trusts the CAs of the operating system.
    OwnAuthority,
    AllowedNames,
    Revocations,
    /// A peer's certificate must name the address that it calls from.
    AddressCheck,
    OnlyTls13,
    ChosenCiphers,
}

/// The names of the TLS settings for one kind of traffic.
struct TlsSettings {
    certificate: &'static str,
    auto_tls: &'static str,
    authority: &'static str,
    demand: &'static str,
    names: &'static [&'static str],
    revocations: &'static str,
}

/// Compares a `member` that has the settings `before` with an `entry` that starts with `after`. Traffic for which the
/// member has no TLS cannot get weaker.
pub(super) fn between(
    member: &LiveMember,
    before: &SettingValues,
    entry: &MemberSpec,
    after: &SettingValues,
) -> BTreeSet<Weakening> {
    let mut found = BTreeSet::new();
    for traffic in Traffic::BOTH {
        let old = Exposure::new(traffic, before, traffic.advertised_by(member));
        let new = Exposure::new(traffic, after, traffic.advertised_in_file(entry));
        if !old.has_tls_listener() && !old.advertised.iter().any(Url::is_https) {
            continue;
        }

        for (setting, url) in new.plain_listeners_beyond(&old) {
            found.insert(Weakening::PlainListener { traffic, setting, url });
        }
        if new.has_tls_listener() {
            let lost = lost_protections(traffic, before, after);
            found.extend(lost.map(|protection| Weakening::Lost(traffic, protection)));
        }
    }
    found
}

/// Whether these settings have a client or peer listener that other hosts can reach.
pub(super) fn listens_beyond_host(values: &SettingValues) -> bool {
    let none = &Urls::default();
    Traffic::BOTH.iter().any(|traffic| !Exposure::new(*traffic, values, none).listeners.is_empty())
}

/// Whether a value removes a setting that protects a member.
pub(super) fn is_removal(key: &SettingName, value: &str) -> bool {
    let protects = |tls: &TlsSettings| {
        [tls.certificate, tls.authority, tls.revocations].contains(&key.as_str())
            || tls.names.contains(&key.as_str())
    };
    value.is_empty() && [CLIENT, PEER].iter().any(protects)
}

/// Whether a value turns `client-cert-auth` off. Many hosts have it off anyway.
pub(super) fn turns_check_off(key: &SettingName, value: &str) -> bool {
    [CLIENT.demand, PEER.demand].contains(&key.as_str()) && !SettingName::is_true(value)
}

impl Weakening {
    pub(super) const fn traffic(&self) -> Traffic {
        let (Self::PlainListener { traffic, .. } | Self::Lost(traffic, _)) = self;
        *traffic
    }

    /// Names the connections that the member begins to accept.
    pub(super) fn accepted(&self) -> String {
        let callers = match self.traffic() {
            Traffic::Client => "clients",
            Traffic::Peer => "peers",
        };
        let which = match self {
            Self::PlainListener { .. } => "without TLS",
            Self::Lost(_, Protection::OwnCertificate) => "that cannot verify it",
            Self::Lost(_, Protection::CertificateCheck) => "without a certificate",
            Self::Lost(_, Protection::OwnAuthority) => "with a certificate from any public CA",
            Self::Lost(_, Protection::AllowedNames) => "with any name in their certificate",
            Self::Lost(_, Protection::Revocations) => "with a revoked certificate",
            Self::Lost(_, Protection::AddressCheck) => "with the certificate of another host",
            Self::Lost(_, Protection::OnlyTls13) => "that use TLS 1.2",
            Self::Lost(_, Protection::ChosenCiphers) => "that use other cipher suites",
        };
        format!("{callers} {which}")
    }

    pub(super) fn evidence(&self) -> Option<String> {
        match self {
            Self::PlainListener { setting, url, .. } => {
                Some(format!("`{setting}` will have `{url}`"))
            }
            Self::Lost(_, Protection::OwnCertificate) => {
                Some("auto-TLS generates a self-signed certificate, and ignores the CA file".into())
            }
            Self::Lost(..) => None,
        }
    }

    /// Says which edit of the file keeps the protection.
    pub(super) fn remedy(&self, job: &Job) -> String {
        match self {
            Self::PlainListener { setting, .. } if *setting == HTTP_LISTENERS => {
                format!("in `host.env`, set `{setting}` to https URLs, or to `\"\"` to remove it")
            }
            Self::PlainListener { traffic, url, setting } => {
                let mut in_file = job.entry.iter().flat_map(listeners_of).flat_map(|(_, it)| it);
                let (member, field) = (&job.member, traffic.field());
                if in_file.any(|listed| covers(listed, url)) {
                    format!("write `https` in the URLs and listeners of {member}")
                } else if job.entry.iter().any(|entry| lists_of(entry).contains_key(setting)) {
                    // A list that is as last applied closes nothing.
                    let host = &job.place().host;
                    format!(
                        "delete that listener from `{setting}` on `{host}`, or add it to `{field}` of {member} if clients need it"
                    )
                } else {
                    format!("to close that listener, list only the others in `{field}` of {member}")
                }
            }
            Self::Lost(traffic, protection) => {
                format!("in `host.env`, set {}", protection.setting(tls_settings(*traffic)))
            }
        }
    }
}

impl Protection {
    fn is_in(self, traffic: Traffic, values: &SettingValues) -> bool {
        let tls = tls_settings(traffic);
        let is_set = |name: &str| values.get(name).is_some_and(|value| !value.is_empty());
        let is_on = |name: &str| values.get(name).is_some_and(|value| SettingName::is_true(value));

        // Auto-TLS replaces all of these settings, unless there is a certificate (`ClientSelfCert` in etcd's `embed`).
        let has_certificate = is_set(tls.certificate) || !is_on(tls.auto_tls);
        // Either setting makes etcd demand a certificate (`ServerConfig` in its `transport`).
        let checks = has_certificate && (is_set(tls.authority) || is_on(tls.demand));
        let is_only_tls13 = values.get(MIN_VERSION).is_some_and(|version| version == "TLS1.3");

        match self {
            Self::OwnCertificate => has_certificate,
            Self::CertificateCheck => checks,
            Self::OwnAuthority => checks && is_set(tls.authority),
            Self::AllowedNames => checks && tls.names.iter().copied().any(is_set),
            Self::Revocations => checks && is_set(tls.revocations),
            Self::AddressCheck => {
                checks && traffic == Traffic::Peer && !SKIP_ADDRESS_CHECK.into_iter().any(is_on)
            }
            Self::OnlyTls13 => is_only_tls13,
            // TLS 1.3 has fixed cipher suites.
            Self::ChosenCiphers => is_only_tls13 || is_set(CIPHER_SUITES),
        }
    }

    /// Names the setting that gives this protection.
    fn setting(self, tls: &TlsSettings) -> String {
        match self {
            Self::OwnCertificate => format!("`{}` and its key", tls.certificate),
            Self::CertificateCheck | Self::OwnAuthority => format!("`{}`", tls.authority),
            Self::AllowedNames => format!("`{}`", tls.names.join("` or `")),
            Self::Revocations => format!("`{}`", tls.revocations),
            Self::AddressCheck => "the `SKIP_CLIENT_SAN_VERIFICATION` setting to `false`".into(),
            Self::OnlyTls13 => format!("`{MIN_VERSION}` to `TLS1.3`"),
            Self::ChosenCiphers => format!("`{CIPHER_SUITES}`"),
        }
    }

    /// Whether the loss of this protection goes without saying once `other` is lost.
    fn is_implied_by(self, other: Self) -> bool {
        match self {
            Self::OwnAuthority | Self::AllowedNames | Self::Revocations | Self::AddressCheck => {
                other == Self::CertificateCheck
            }
            Self::ChosenCiphers => other == Self::OnlyTls13,
            Self::OwnCertificate | Self::CertificateCheck | Self::OnlyTls13 => false,
        }
    }
}

fn lost_protections(
    traffic: Traffic,
    before: &SettingValues,
    after: &SettingValues,
) -> impl Iterator<Item = Protection> {
    let lost =
        Protection::iter().filter(move |it| it.is_in(traffic, before) && !it.is_in(traffic, after));
    lost.clone().filter(move |it| !lost.clone().any(|other| it.is_implied_by(other)))
}

const fn tls_settings(traffic: Traffic) -> &'static TlsSettings {
    match traffic {
        Traffic::Client => &CLIENT,
        Traffic::Peer => &PEER,
    }
}

/// Where other hosts can reach a member with one kind of traffic.
struct Exposure<'a> {
    /// Each listener, with the setting that has it.
    listeners: Vec<(SettingName, Url)>,
    advertised: &'a Urls,
}

impl<'a> Exposure<'a> {
    fn new(traffic: Traffic, values: &SettingValues, advertised: &'a Urls) -> Self {
        let mut settings = vec![traffic.setting()];
        settings.extend((traffic == Traffic::Client).then_some(HTTP_LISTENERS));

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
        Self { listeners, advertised }
    }

    fn has_tls_listener(&self) -> bool {
        self.listeners.iter().any(|(_, url)| url.is_https())
    }

    fn plain_listeners(&self) -> impl Iterator<Item = &(SettingName, Url)> {
        self.listeners.iter().filter(|(_, url)| !url.is_https())
    }

    fn advertised_ports(&self) -> BTreeSet<Option<u16>> {
        self.advertised.iter().map(Url::port).collect()
    }

    /// Returns the listeners without TLS that `old` neither has, nor gives up an equal one for.
    fn plain_listeners_beyond(&self, old: &Exposure<'_>) -> Vec<(SettingName, Url)> {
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
