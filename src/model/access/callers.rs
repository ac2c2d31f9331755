//! Who is accepted after a change of a port, and was rejected before. Swapping the two gives who loses access.

use std::collections::BTreeSet;

use strum::{EnumIter, IntoEnumIterator as _};

use crate::base::url::{Url, Urls};
use crate::model::access::listeners::Listeners;
use crate::model::access::port::Port;
use crate::model::etcd_config::SettingName;
use crate::model::topology::TlsSide;

pub(crate) const MIN_VERSION: &str = "ETCD_TLS_MIN_VERSION";
pub(crate) const CIPHER_SUITES: &str = "ETCD_CIPHER_SUITES";
const SKIP_ADDRESS_CHECK: [&str; 2] = [
    "ETCD_PEER_SKIP_CLIENT_SAN_VERIFICATION",
    "ETCD_EXPERIMENTAL_PEER_SKIP_CLIENT_SAN_VERIFICATION",
];

/// A group of callers that a port accepts or rejects as a whole.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Callers {
    /// Those of a listener without TLS.
    WithoutTls { setting: SettingName, url: Url },
    /// Those whom this protection keeps out.
    StoppedBy(Protection),
    /// Those with a certificate from the CA with this subject.
    FromCa(String),
    /// Those with this name in their certificate, on a port that demands certain names.
    Named(String),
}

/// A protection of the TLS listeners of one port.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, EnumIter)]
pub(crate) enum Protection {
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

/// Returns whom a port accepts `after` a change, and has rejected `before`. Each comes with the URLs that the member
/// advertises then. A port without TLS has rejected nobody.
pub(crate) fn gained(
    (before, old_urls): (Port<'_>, &Urls),
    (after, new_urls): (Port<'_>, &Urls),
) -> BTreeSet<Callers> {
    let (old, new) = (Listeners::new(before, old_urls), Listeners::new(after, new_urls));
    if !old.use_tls() {
        return BTreeSet::new();
    }

    let plain = new.plain_listeners_beyond(&old).into_iter();
    let mut all: BTreeSet<_> =
        plain.map(|(setting, url)| Callers::WithoutTls { setting, url }).collect();
    if new.has_tls_listener() {
        all.extend(lost_protections(before, after).map(Callers::StoppedBy));
        all.extend(gained_cas(before, after).into_iter().map(Callers::FromCa));
        if let Some((old, new)) = before.allowed_names().zip(after.allowed_names()) {
            let added = new.each().filter(|name| old.each().all(|other| other != *name));
            all.extend(added.map(|name| Callers::Named(name.to_owned())));
        }
    }
    all
}

/// Returns the subjects of the CAs whose certificates only `after` accepts. Empty unless both CA files are known.
pub(crate) fn gained_cas(before: Port<'_>, after: Port<'_>) -> BTreeSet<String> {
    let Some((old, new)) = before.trust().zip(after.trust()) else { return BTreeSet::new() };
    let pool = || old.cas.iter().chain(&new.cas).copied();
    let valid = new.cas.iter().filter(|ca| !new.is_out_of_date(ca));
    let gained = valid.filter(|ca| {
        let is_listed = old.cas.iter().any(|own| own.is_same_ca(ca) && !old.is_out_of_date(own));
        !is_listed && !old.admits(&ca.with_chain_from(pool()))
    });
    gained.map(|ca| ca.subject.name.clone()).collect()
}

/// Returns everybody whom a port accepts from other hosts, as far as its listeners and its CA file show.
pub(crate) fn accepted(port: Port<'_>, advertised: &Urls) -> BTreeSet<Callers> {
    let listeners = Listeners::new(port, advertised);
    let plain = listeners.plain_listeners().cloned();
    let mut all: BTreeSet<_> =
        plain.map(|(setting, url)| Callers::WithoutTls { setting, url }).collect();
    if listeners.has_tls_listener() {
        let lacking = [Protection::CertificateCheck, Protection::OwnAuthority];
        all.extend(lacking.into_iter().find(|it| !it.is_in(port)).map(Callers::StoppedBy));
        let cas = port.trust().map_or_default(|trust| trust.cas);
        all.extend(cas.into_iter().map(|ca| Callers::FromCa(ca.subject.name.clone())));
    }
    all
}

impl Callers {
    /// Names these callers of a port, such as `clients without TLS`.
    pub(crate) fn describe(&self, side: TlsSide) -> String {
        let callers = match side {
            TlsSide::Clients => "clients",
            TlsSide::Peers => "peers",
        };
        let which = match self {
            Self::FromCa(name) => &format!("with a certificate from `{name}`"),
            Self::Named(name) => &format!("with `{name}` in their certificate"),
            Self::WithoutTls { .. } => "without TLS",
            Self::StoppedBy(Protection::OwnCertificate) => "that cannot verify it",
            Self::StoppedBy(Protection::CertificateCheck) => "without a certificate",
            Self::StoppedBy(Protection::OwnAuthority) => "with a certificate from any public CA",
            Self::StoppedBy(Protection::AllowedNames) => "with any name in their certificate",
            Self::StoppedBy(Protection::Revocations) => "with a revoked certificate",
            Self::StoppedBy(Protection::AddressCheck) => "with the certificate of another host",
            Self::StoppedBy(Protection::OnlyTls13) => "that use TLS 1.2",
            Self::StoppedBy(Protection::ChosenCiphers) => "that use other cipher suites",
        };
        format!("{callers} {which}")
    }
}

impl Protection {
    fn is_in(self, port: Port<'_>) -> bool {
        let checks = port.demands_certificate();
        let is_on = |name| port.value(name).is_some_and(SettingName::is_true);
        let is_only_tls13 = port.value(MIN_VERSION) == Some("TLS1.3");
        match self {
            Self::OwnCertificate => port.has_own_certificate(),
            Self::CertificateCheck => checks,
            Self::OwnAuthority => checks && port.get("TRUSTED_CA_FILE").is_some(),
            Self::AllowedNames => port.allowed_names().is_some(),
            Self::Revocations => checks && port.value(revocation_setting(port.side)).is_some(),
            Self::AddressCheck => {
                checks && port.side == TlsSide::Peers && !SKIP_ADDRESS_CHECK.into_iter().any(is_on)
            }
            Self::OnlyTls13 => is_only_tls13,
            // TLS 1.3 has fixed cipher suites.
            Self::ChosenCiphers => is_only_tls13 || port.value(CIPHER_SUITES).is_some(),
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

pub(crate) const fn revocation_setting(side: TlsSide) -> &'static str {
    match side {
        TlsSide::Clients => "ETCD_CLIENT_CRL_FILE",
        TlsSide::Peers => "ETCD_PEER_CRL_FILE",
    }
}

fn lost_protections(before: Port<'_>, after: Port<'_>) -> impl Iterator<Item = Protection> {
    let lost = Protection::iter().filter(move |it| it.is_in(before) && !it.is_in(after));
    lost.clone().filter(move |it| !lost.clone().any(|other| it.is_implied_by(other)))
}
