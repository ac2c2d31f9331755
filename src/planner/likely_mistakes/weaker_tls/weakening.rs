//! The callers whom a start lets in by its settings, and the edit that keeps each group out.

use std::collections::BTreeSet;

use crate::base::url::{Url, Urls};
use crate::model::access::callers::{
    CIPHER_SUITES, Callers, MIN_VERSION, Protection, gained, revocation_setting,
};
use crate::model::access::listeners::{HTTP_LISTENERS, Listeners};
use crate::model::access::port::Port;
use crate::model::cluster::observation::LiveMember;
use crate::model::etcd_config::{SettingName, SettingValues};
use crate::model::evidence::closed_listeners::lists_of;
use crate::model::evidence::hosts::{covers, listeners_of};
use crate::model::topology::{MemberSpec, TlsSide};
use crate::plan::job::Job;
use crate::plan::listening::Traffic;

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

/// Compares a `member` that has the settings `before` with an `entry` that starts with `after`.
pub(super) fn between(
    member: &LiveMember,
    before: &SettingValues,
    entry: &MemberSpec,
    after: &SettingValues,
) -> BTreeSet<Weakening> {
    let mut found = BTreeSet::new();
    for traffic in Traffic::BOTH {
        let old = (Port::of_settings(traffic.side(), before), traffic.advertised_by(member));
        let new = (Port::of_settings(traffic.side(), after), traffic.advertised_in_file(entry));
        found.extend(gained(old, new).into_iter().filter_map(|callers| match callers {
            Callers::WithoutTls { setting, url } => {
                Some(Weakening::PlainListener { traffic, setting, url })
            }
            Callers::StoppedBy(protection) => Some(Weakening::Lost(traffic, protection)),
            // An edit that names a CA or a caller asks for just that.
            Callers::FromCa(_) | Callers::Named(_) => None,
        }));
    }
    found
}

/// Whether these settings have a client or peer listener that other hosts can reach.
pub(super) fn listens_beyond_host(values: &SettingValues) -> bool {
    let none = &Urls::default();
    let listeners = |side| Listeners::new(Port::of_settings(side, values), none);
    TlsSide::BOTH.into_iter().any(|side| !listeners(side).is_empty())
}

/// Whether a value removes a setting that protects a member.
pub(super) fn is_removal(key: &SettingName, value: &str) -> bool {
    let protects = |side: TlsSide| {
        ["CERT_FILE", "TRUSTED_CA_FILE"].iter().any(|it| side.variable(it) == key.as_str())
            || revocation_setting(side) == key.as_str()
            || side.name_settings().contains(&key.as_str())
    };
    value.is_empty() && TlsSide::BOTH.into_iter().any(protects)
}

/// Whether a value turns `client-cert-auth` off. Many hosts have it off anyway.
pub(super) fn turns_check_off(key: &SettingName, value: &str) -> bool {
    TlsSide::BOTH.iter().any(|side| side.variable("CLIENT_CERT_AUTH") == key.as_str())
        && !SettingName::is_true(value)
}

impl Weakening {
    pub(super) const fn traffic(&self) -> Traffic {
        let (Self::PlainListener { traffic, .. } | Self::Lost(traffic, _)) = self;
        *traffic
    }

    /// Names the connections that the member begins to accept.
    pub(super) fn accepted(&self) -> String {
        let callers = match self.clone() {
            Self::PlainListener { setting, url, .. } => Callers::WithoutTls { setting, url },
            Self::Lost(_, protection) => Callers::StoppedBy(protection),
        };
        callers.describe(self.traffic().side())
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
                        "delete that listener from `{setting}` on `{host}`, or add it to `{field}` \
                         of {member} if clients need it"
                    )
                } else {
                    format!("to close that listener, list only the others in `{field}` of {member}")
                }
            }
            Self::Lost(traffic, protection) => {
                format!("in `host.env`, set {}", setting_for(*protection, traffic.side()))
            }
        }
    }
}

/// Names the setting that gives a protection.
fn setting_for(protection: Protection, side: TlsSide) -> String {
    match protection {
        Protection::OwnCertificate => format!("`{}` and its key", side.variable("CERT_FILE")),
        Protection::CertificateCheck | Protection::OwnAuthority => {
            format!("`{}`", side.variable("TRUSTED_CA_FILE"))
        }
        Protection::AllowedNames => format!("`{}`", side.name_settings().join("` or `")),
        Protection::Revocations => format!("`{}`", revocation_setting(side)),
        Protection::AddressCheck => "the `SKIP_CLIENT_SAN_VERIFICATION` setting to `false`".into(),
        Protection::OnlyTls13 => format!("`{MIN_VERSION}` to `TLS1.3`"),
        Protection::ChosenCiphers => format!("`{CIPHER_SUITES}`"),
    }
}
