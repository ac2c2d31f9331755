//! Reports settings that make healthy members treat the same client differently. This check needs the hosts.

use super::differing_settings::difference;
use crate::base::finding::{Code, Finding};
use crate::base::url::Url;
use crate::model::cluster::member::Health;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::etcd_config::{SettingName, SettingValues, UnsupportedSetting, urls};
use crate::model::evidence::hosts::{HostFacts, MemberSites};

/// The settings that clients notice, each with etcd's default. `differing_settings.rs` compares the limits of a
/// request.
const CLIENT_FACING: [(&str, &str); 11] = [
    ("ETCD_AUTH_TOKEN", "simple"),
    ("ETCD_CIPHER_SUITES", "the default"),
    ("ETCD_CLIENT_CERT_ALLOWED_HOSTNAME", "any"),
    ("ETCD_CLIENT_CERT_AUTH", "false"),
    ("ETCD_CORS", "*"),
    ("ETCD_ENABLE_GRPC_GATEWAY", "true"),
    ("ETCD_ENABLE_V2", "false"),
    ("ETCD_GRPC_KEEPALIVE_MIN_TIME", "5s"),
    ("ETCD_MAX_CONCURRENT_STREAMS", "4294967295"),
    ("ETCD_TLS_MAX_VERSION", "TLS1.3"),
    ("ETCD_TLS_MIN_VERSION", "TLS1.2"),
];

/// A healthy member, with the settings of its process.
struct ServingMember<'a> {
    member: &'a LiveMember,
    facts: &'a HostFacts,
    settings: &'a SettingValues,
}

/// Compares the healthy members' client-facing settings, and checks their listeners against their certificates.
pub(crate) fn client_setting_notes(live: &Observation, hosts: &MemberSites) -> Vec<Finding> {
    let mut members = Vec::new();
    for member in live.members.iter().filter(|member| member.health == Health::Healthy) {
        if let Some(facts) = hosts.facts_of_member(member.id)
            && let Some(settings) = facts.running()
        {
            members.push(ServingMember { member, facts, settings });
        }
    }
    members.sort_by_key(|it| it.member.to_string());

    let mut notes = Vec::new();
    for (name, default) in CLIENT_FACING {
        notes.extend(compare(&SettingName::named(name), default, &members));
    }
    notes.extend(members.iter().filter_map(ServingMember::check_listeners));
    notes
}

/// Warns if the effective value of a setting differs between members.
fn compare(key: &SettingName, default: &str, members: &[ServingMember<'_>]) -> Option<Finding> {
    let mut values = Vec::<(String, String)>::new();
    for serving in members {
        let own = serving.effective(key).unwrap_or(default);
        // `true`, `True` and `1` are one value.
        let mut earlier = values.iter().map(|(value, _)| value.as_str());
        let value = earlier.find(|value| key.is_same(Some(value), Some(own))).unwrap_or(own);
        values.push((value.to_owned(), serving.member.to_string()));
    }

    let note = difference(&format!("`{key}`"), values.into_iter())?;
    Some(note.detail("a client's request may succeed on one member and fail on another"))
}

impl ServingMember<'_> {
    /// Returns a setting's value, unless it is unset or this version ignores it.
    fn effective(&self, key: &SettingName) -> Option<&str> {
        let value = self.settings.get(key).filter(|value| !value.is_empty())?;
        let is_ignored = self
            .member
            .version
            .is_some_and(|it| UnsupportedSetting::find(key, value, it).is_some());
        (!is_ignored).then_some(value)
    }

    /// Warns about client listeners that the member's certificate is not valid for, or that lack TLS.
    fn check_listeners(&self) -> Option<Finding> {
        let Self { member, facts, settings } = self;
        let path = facts.supervisor.host_path(settings.get("ETCD_CERT_FILE")?)?;
        let certificate = facts.certificate_at(&path)?;

        let mut problems = Vec::new();
        for url in
            urls(settings, &SettingName::LISTEN_CLIENT_URLS).iter().filter(|url| !url.is_socket())
        {
            // The advertised URLs have their own check, and clients may reach any other listener by an advertised name.
            let may_be_advertised = member.client_urls.contains(url)
                || url.is_wildcard()
                || (!url.is_localhost() && member.client_urls.iter().any(Url::has_host_name));
            let is_covered = certificate.is_for(url.host())
                || (url.is_localhost() && certificate.is_for("localhost"));
            if url.is_https() && !may_be_advertised && !is_covered {
                problems.push(format!(
                    "clients of `{url}` reject it, because it is not valid for that address"
                ));
            } else if !url.is_https() && !url.is_localhost() {
                problems.push(format!("`{url}` serves clients without TLS"));
            }
        }

        let message = format!("{member} has a listener that its certificate does not cover");
        (!problems.is_empty())
            .then(|| Code::CertificateOmitsListener.warning(message).details(problems))
    }
}
