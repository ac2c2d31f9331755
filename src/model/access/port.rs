//! One port of one member: where it listens, what it shows, and whom it accepts.

use crate::model::access::chain::{ChainFault, KeyPurpose, Trust};
use crate::model::etcd_config::{SettingName, SettingValues};
use crate::model::evidence::hosts::{Certificate, HostFacts};
use crate::model::topology::TlsSide;

/// Why a certificate is no login without [`Port::takes_users`].
pub(crate) const TAKES_NO_USERS: &str =
    "etcd takes a user from a certificate only with `--client-cert-auth`";

/// The client port or the peer port of a member with certain settings.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Port<'a> {
    pub side: TlsSide,
    pub(super) values: &'a SettingValues,
    /// `None` if the member's files were not read.
    host: Option<(&'a HostFacts, CaSource)>,
}

/// Which content of its CA file a member goes by.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CaSource {
    /// The file on the disk, as after a start.
    Disk,
    /// What the file had before etcdplan replaced it, unless the member has started since.
    Loaded,
}

/// A certificate file of a member, with its path on the host.
#[derive(Clone, Debug)]
pub(crate) struct PortFile<'a> {
    pub path: String,
    pub content: &'a Certificate,
}

/// The names of which a caller's certificate must have one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AllowedNames<'a> {
    pub setting: &'static str,
    pub list: &'a str,
}

/// Why a port rejects a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Rejection<'a> {
    Chain(ChainFault<'a>),
    Name(AllowedNames<'a>),
}

impl<'a> Port<'a> {
    /// A port of which only the settings are known.
    pub(crate) const fn of_settings(side: TlsSide, values: &'a SettingValues) -> Self {
        Self { side, values, host: None }
    }

    pub(crate) const fn on_host(
        side: TlsSide,
        values: &'a SettingValues,
        facts: &'a HostFacts,
        source: CaSource,
    ) -> Self {
        Self { side, values, host: Some((facts, source)) }
    }

    /// Checks the certificate at the other end of a connection. The peer side also checks the members that it dials.
    /// What is unknown, such as the system's CAs or a revocation list, rejects nobody.
    pub(crate) fn check(
        self,
        shown: &'a Certificate,
        purpose: KeyPurpose,
    ) -> Result<(), Rejection<'a>> {
        if let Some(trust) = self.trust() {
            trust.verify(shown, purpose).map_err(Rejection::Chain)?;
        }
        match self.allowed_names() {
            Some(allowed) if !allowed.fit(shown) => Err(Rejection::Name(allowed)),
            _ => Ok(()),
        }
    }

    /// Whether the member shows a certificate of its own. Otherwise auto-TLS replaces all settings of this side
    /// (`ClientSelfCert` in etcd's `embed`).
    pub(crate) fn has_own_certificate(self) -> bool {
        self.get("CERT_FILE").is_some() || !self.is_on("AUTO_TLS")
    }

    /// Whether callers need a certificate. Either setting demands one (`ServerConfig` in etcd's `transport`).
    pub(crate) fn demands_certificate(self) -> bool {
        self.has_own_certificate()
            && (self.get("TRUSTED_CA_FILE").is_some() || self.is_on("CLIENT_CERT_AUTH"))
    }

    /// Whether etcd takes the common name of a caller's certificate for its user. A CA file alone does not do that.
    pub(crate) fn takes_users(self) -> bool {
        self.is_on("CLIENT_CERT_AUTH")
    }

    /// Returns the CAs that the port trusts, by its host's clock. `None`: it has no CA file, or that was not read.
    pub(crate) fn trust(self) -> Option<Trust<'a>> {
        let (facts, _) = self.host?;
        Some(Trust::in_file(self.ca_file()?.content, facts.readiness.time))
    }

    pub(crate) fn ca_file(self) -> Option<PortFile<'a>> {
        let (facts, source) = self.host.filter(|_| self.has_own_certificate())?;
        let path = self.path("TRUSTED_CA_FILE")?;
        let loaded = facts.readiness.loaded_cas.get(&path).filter(|_| source == CaSource::Loaded);
        let content = loaded.or_else(|| facts.certificate_at(&path))?;
        Some(PortFile { path, content })
    }

    /// Returns the certificate that the member serves, or the one that it dials with.
    pub(crate) fn certificate(self, purpose: KeyPurpose) -> Option<PortFile<'a>> {
        let (facts, _) = self.host?;
        let for_dialing = self.path("CLIENT_CERT_FILE").filter(|_| purpose == KeyPurpose::Client);
        let path = for_dialing.or_else(|| self.path("CERT_FILE"))?;
        Some(PortFile { content: facts.certificate_at(&path)?, path })
    }

    pub(crate) fn allowed_names(self) -> Option<AllowedNames<'a>> {
        AllowedNames::in_settings(self.side, self.values).filter(|_| self.demands_certificate())
    }

    /// Returns the value of one of this side's settings, by the ending of its name.
    pub(crate) fn get(self, ending: &str) -> Option<&'a str> {
        self.value(&self.side.variable(ending))
    }

    pub(super) fn value(self, variable: &str) -> Option<&'a str> {
        self.values.get(variable).map(String::as_str).filter(|value| !value.is_empty())
    }

    fn is_on(self, ending: &str) -> bool {
        self.get(ending).is_some_and(SettingName::is_true)
    }

    fn path(self, ending: &str) -> Option<String> {
        self.host?.0.supervisor.host_path(self.get(ending)?)
    }
}

impl Rejection<'_> {
    /// Says why the certificate that was `shown` is rejected.
    pub(super) fn of(&self, shown: &Certificate) -> String {
        match self {
            Self::Chain(ChainFault::Untrusted) => {
                format!("its CA `{}` is not trusted", shown.issuer.name)
            }
            Self::Chain(fault) => fault.to_string(),
            Self::Name(AllowedNames { setting, list }) => {
                format!("`{setting}` demands the name `{list}`")
            }
        }
    }
}

impl<'a> AllowedNames<'a> {
    pub(crate) fn in_settings(side: TlsSide, values: &'a SettingValues) -> Option<Self> {
        let port = Port::of_settings(side, values);
        side.name_settings()
            .iter()
            .find_map(|&setting| Some(Self { setting, list: port.value(setting)? }))
    }

    pub(crate) fn each(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        self.list.split(',').map(str::trim)
    }

    pub(crate) fn are_host_names(&self) -> bool {
        self.setting.ends_with("HOSTNAME")
    }

    pub(crate) fn fit(&self, shown: &Certificate) -> bool {
        self.each().any(|name| {
            if self.are_host_names() {
                shown.is_for(name)
            } else {
                shown.subject.common_name() == Some(name)
            }
        })
    }
}
