//! Warns of a start that turns off a member's TLS or certificate checks, or adds a member with weaker TLS than its
//! peers.

use std::collections::BTreeSet;

use strum::{EnumIter, IntoEnumIterator as _};

use crate::base::finding::{Code, Finding};
use crate::base::url::Url;
use crate::cluster::observation::LiveMember;
use crate::config::{SettingName, SettingValues};
use crate::evidence::given_settings::{GivenSettings, settings_of};
use crate::evidence::hosts::MemberSites;
use crate::plan::document::PlanDocument;
use crate::plan::host_settings::urls;
use crate::plan::job::Job;

const CLIENT_URLS: [&str; 3] =
    ["ETCD_ADVERTISE_CLIENT_URLS", "ETCD_LISTEN_CLIENT_URLS", "ETCD_LISTEN_CLIENT_HTTP_URLS"];
const PEER_URLS: [&str; 2] = ["ETCD_INITIAL_ADVERTISE_PEER_URLS", "ETCD_LISTEN_PEER_URLS"];

/// The settings that turn on the check of client certificates. Either setting makes etcd demand a certificate
/// (`ServerConfig` in its `transport`).
const CLIENT_CHECK: [&str; 2] = ["ETCD_TRUSTED_CA_FILE", "ETCD_CLIENT_CERT_AUTH"];
const PEER_CHECK: [&str; 2] = ["ETCD_PEER_TRUSTED_CA_FILE", "ETCD_PEER_CLIENT_CERT_AUTH"];

/// A TLS protection of a member. It is displayed as the connections that the member accepts without it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, EnumIter, strum::Display)]
enum TlsProtection {
    #[strum(to_string = "clients without TLS")]
    ClientTls,
    #[strum(to_string = "peers without TLS")]
    PeerTls,
    #[strum(to_string = "clients without a certificate")]
    ClientCheck,
    #[strum(to_string = "peers without a certificate")]
    PeerCheck,
}

/// Warns if a start with these `values` weakens TLS, compared with the settings that were read from the hosts.
pub(super) fn on_hosts(
    plan: &PlanDocument,
    hosts: &MemberSites,
    job: &Job,
    values: &SettingValues,
) -> Option<Finding> {
    let present = |member: &LiveMember| {
        let facts = hosts.of_member(member.id)?.facts().ok()?;
        Some(with_urls(facts.running().cloned().or(facts.settings())?, member))
    };

    let models = models(plan, job, job.is_new());
    let mut before: Vec<_> = models.iter().copied().filter_map(present).collect();
    if before.is_empty() {
        before.extend(models.iter().map(|member| with_urls(SettingValues::new(), member)));
    }
    warning(job, job.is_new(), &before, values)
}

/// Warns of the starts that weaken TLS on hosts that were not read, judging by the file, the member list and the
/// recorded settings.
pub(super) fn in_file(
    plan: &PlanDocument,
    record: &GivenSettings,
    hosts: Option<&MemberSites>,
) -> Vec<Finding> {
    let mut all =
        plan.base.members.iter().flat_map(|it| it.client_urls.iter().chain(&it.peer_urls));
    if all.all(|url| !url.is_https()) {
        return Vec::new();
    }

    let of_start = |job: &Job| {
        let asked = settings_of(job.entry.as_ref()?);
        // Only the `process` driver has no settings besides those of the file.
        let is_all = plan.topology.driver.capabilities().runs_locally;
        let is_recorded = job.live.iter().any(|live| record.0.contains_key(&live.id));
        let of_peers = job.is_new() || (is_all && !is_recorded && plan.base.members.len() > 1);

        let present = |member: &LiveMember| {
            let mut values = match plan.topology.member(&plan.name(member)) {
                Some(entry) if of_peers => settings_of(entry),
                _ => SettingValues::new(),
            };
            let recorded = record.0.get(&member.id).into_iter().flatten();
            values.extend(recorded.filter_map(|(key, value)| Some((key.clone(), value.clone()?))));
            // A file would not turn off a check that is already off, so without a record the check counts as on.
            for key in CLIENT_CHECK.into_iter().chain(PEER_CHECK).map(SettingName::named) {
                if asked.contains_key(&key) {
                    values.entry(key).or_insert_with(|| "true".to_owned());
                }
            }
            with_urls(values, member)
        };

        let mut before: Vec<_> = models(plan, job, of_peers).into_iter().map(present).collect();
        // The member's own URLs are known, and limit the protections that it can have had.
        if of_peers
            && !job.is_new()
            && let Some(own) = &job.live
        {
            before = before.into_iter().map(|values| with_urls(values, own)).collect();
        }

        let mut after = match before.first() {
            Some(kept) if !is_all => kept.clone(),
            _ => SettingValues::new(),
        };
        let is_known = |key: &SettingName| before.iter().any(|values| values.contains_key(key));
        let planned =
            job.settings().into_iter().map(|(name, it)| (SettingName::from_variable(&name), it));
        after.extend(planned.filter(|(key, _)| is_known(key)).chain(asked));
        warning(job, of_peers, &before, &after)
    };

    let is_unread = |job: &Job| hosts.is_none_or(|hosts| hosts.facts_of(job).is_none());
    Job::all(plan)
        .iter()
        .filter(|job| job.starts() && is_unread(job))
        .filter_map(of_start)
        .collect()
}

/// Returns the members whose TLS a start is compared with.
///
/// With `of_peers`, these are the other members that have run. Otherwise, or if there are none, it is the member itself
/// or the one that it replaces.
fn models<'p>(plan: &'p PlanDocument, job: &Job, of_peers: bool) -> Vec<&'p LiveMember> {
    let has_run = plan.base.members.iter().filter(|member| !member.client_urls.is_empty());
    let (own, others): (Vec<_>, Vec<_>) = has_run.partition(|member| {
        job.live.iter().any(|live| live.id == member.id)
            || member.name.as_ref() == Some(&job.member)
    });
    if of_peers && !others.is_empty() { others } else { own }
}

/// Warns of the TLS protections that a member lacks when it starts with `after`. `before` has the settings of each
/// member that it is compared with, and only protections that they all have count.
fn warning(
    job: &Job,
    of_peers: bool,
    before: &[SettingValues],
    after: &SettingValues,
) -> Option<Finding> {
    let had = before.iter().map(protections).reduce(|all, next| &all & &next)?;
    let mut lost = &had - &protections(after);
    for (tls, check) in [
        (TlsProtection::ClientTls, TlsProtection::ClientCheck),
        (TlsProtection::PeerTls, TlsProtection::PeerCheck),
    ] {
        if lost.contains(&tls) {
            lost.remove(&check);
        }
    }

    let accepted: Vec<_> = lost.iter().map(ToString::to_string).collect();
    let unlike = if of_peers { "which the other members refuse" } else { "which it refuses now" };
    let message = format!("{} will accept {}, {unlike}", job.member, accepted.join(" and "));
    let finding = Code::WeakensTls
        .warning(message)
        .detail("whoever reaches that port may then be able to read and change every key");
    Some(match lost.first()? {
        TlsProtection::ClientTls | TlsProtection::PeerTls => {
            finding.help("unless you want that, write `https` in all URLs of its entry")
        }
        TlsProtection::ClientCheck | TlsProtection::PeerCheck => {
            finding.help("unless you want that, give it its CA files in `host.env`")
        }
    })
}

fn protections(values: &SettingValues) -> BTreeSet<TlsProtection> {
    // A port on localhost is open to nobody else.
    let has_tls = |settings: &[&'static str]| {
        let all = settings.iter().flat_map(|name| urls(values, &SettingName::named(name)).to_vec());
        let all: Vec<_> = all.filter(|url| !url.is_socket()).collect();
        all.iter().any(Url::is_https) && all.iter().all(|url| url.is_https() || url.is_localhost())
    };
    let checks = |[authority, demand]: [&str; 2]| {
        values.get(authority).is_some_and(|file| !file.is_empty())
            || values.get(demand).is_some_and(|value| SettingName::is_true(value))
    };

    let has = |protection: &TlsProtection| match protection {
        TlsProtection::ClientTls => has_tls(&CLIENT_URLS),
        TlsProtection::PeerTls => has_tls(&PEER_URLS),
        TlsProtection::ClientCheck => has_tls(&CLIENT_URLS) && checks(CLIENT_CHECK),
        TlsProtection::PeerCheck => has_tls(&PEER_URLS) && checks(PEER_CHECK),
    };
    TlsProtection::iter().filter(has).collect()
}

/// Overrides the advertised URLs in `values` with those of the member list, which is authoritative.
fn with_urls(mut values: SettingValues, member: &LiveMember) -> SettingValues {
    values.insert(SettingName::ADVERTISE_CLIENT_URLS, member.client_urls.to_string());
    values.insert(SettingName::PEER_URLS, member.peer_urls.to_string());
    values
}
