//! Listen addresses for members that advertise a host name, with the drivers that do not read the hosts.
//!
//! etcd cannot listen on a name, and the default `0.0.0.0` may open addresses that the member has never served. For the
//! `ssh` driver, see `start_settings/listeners.rs`.
//!
//! | the member | listens on |
//! |---|---|
//! | stays on its host, with the `manual` driver | the address in the host's settings, which the script reads |
//! | has advertised the address of its new name | that address |
//! | is healthy, with the `exec` driver | nothing is known, and nothing is urgent, so the plan is refused |
//! | has a name that resolves | the addresses of that name |
//! | is new | all addresses, with a warning |
//! | has run before | the plan is refused |

use std::collections::BTreeSet;

use crate::base::finding::{Code, Finding};
use crate::base::url::{Url, Urls, is_localhost};
use crate::model::cluster::member::{Health, Name};
use crate::model::cluster::observation::LiveMember;
use crate::model::topology::{DriverKind, MemberSpec};
use crate::plan::Plan;
use crate::plan::Step;
use crate::plan::listening::Traffic;
use crate::plan::purpose::PlanPurpose;

const NAME_LISTENERS: &str =
    "set the addresses to listen on: `host.listenPeerURLs`, `host.listenClientURLs`";

/// Returns `entry` with specific addresses in place of its default wildcard listeners, where the plan knows any.
pub(super) fn with_addresses(mut entry: MemberSpec, plan: &Plan) -> MemberSpec {
    if is_left_to_host(&entry, plan) {
        return entry;
    }

    for traffic in guessed(&entry) {
        let narrow = |url: &Url| {
            let addresses = addresses_for(url, traffic, &entry, plan);
            if !url.is_wildcard() || addresses.is_empty() {
                return vec![url.clone()];
            }
            addresses.iter().map(|address| url.on_host(address)).collect()
        };
        let mut seen = BTreeSet::new();
        let narrowed = traffic.listeners_in_file(&entry).iter().flat_map(narrow);
        let narrowed: Urls = narrowed.filter(|url| seen.insert(url.clone())).collect();

        match traffic {
            Traffic::Client => entry.host.listen_client_urls = narrowed,
            Traffic::Peer => entry.host.listen_peer_urls = narrowed,
        }
    }
    entry
}

/// Refuses the starts that may widen a listener, and warns of those whose address is a guess.
pub(crate) fn findings(plan: &Plan) -> Vec<Finding> {
    let starts = plan.steps.iter().filter(|step| step.op().applies_settings());
    let mut findings: Vec<_> = starts.filter_map(|step| of_start(plan, step)).collect();
    findings.dedup();
    findings
}

pub(crate) fn listens_everywhere(member: &Name) -> Finding {
    Code::ListensOnAllAddresses
        .warning(format!("{member} will listen on all addresses of its host"))
        .help(NAME_LISTENERS)
}

pub(crate) fn would_widen(member: &Name) -> Finding {
    Code::WouldWidenListener
        .refusal(format!("{member} may begin to listen on all addresses of its host"))
        .detail("etcd cannot listen on a host name, and the file names no address")
        .help(NAME_LISTENERS)
}

fn of_start(plan: &Plan, step: &Step) -> Option<Finding> {
    let entry = plan.entry_for(step)?;
    let guessed = guessed(&entry);
    // A script for the operator narrows only the peer and client listeners.
    if plan.topology.driver.kind == DriverKind::Manual
        && is_left_to_host(&entry, plan)
        && let Some(setting) = entry.listeners_without_address().next()
    {
        let why = format!(
            "in `{setting}`, `${{address}}` becomes `0.0.0.0`, because the file names no IP address"
        );
        return Some(listens_everywhere(&entry.name).detail(why));
    }
    if guessed.is_empty() || is_left_to_host(&entry, plan) {
        return None;
    }

    let name = &entry.name;
    let narrowed = with_addresses(entry.clone(), plan);
    let listeners = || guessed.iter().flat_map(|traffic| traffic.listeners_in_file(&narrowed));
    let own = step.member_id.and_then(|id| plan.member(id)).filter(|it| it.name.is_some());
    if listeners().any(Url::is_wildcard) {
        if own.or(former_self(&entry, plan)).is_some() {
            return Some(would_widen(name));
        }
        return Some(listens_everywhere(name).detail("etcd cannot listen on a host name"));
    }

    // On this machine, a name leads to the very address that it resolves to.
    if plan.topology.driver.capabilities().runs_locally {
        return None;
    }

    // Behind NAT, etcd could not bind to the name's address. That risk is taken only for a member that is down anyway.
    let is_serving = plan.purpose() == PlanPurpose::Change
        && !plan.arrives(step)
        && own.is_some_and(|member| member.health == Health::Healthy);
    if is_serving && guessed.iter().any(|it| kept_address(*it, &entry, plan).is_none()) {
        return Some(would_widen(name));
    }

    let warning = Code::GuessesListenAddress
        .warning(format!("{name} will listen on the addresses of its host name"))
        .detail(format!("these are `{}`", listeners().cloned().collect::<Urls>()));
    Some(warning.help(NAME_LISTENERS))
}

fn guessed(entry: &MemberSpec) -> Vec<Traffic> {
    let is_guessed =
        |it: &Traffic| entry.guessed_listeners().any(|key| key == it.setting().as_str());
    Traffic::BOTH.into_iter().filter(is_guessed).collect()
}

/// Whether the driver chooses the addresses from the settings on the host.
fn is_left_to_host(entry: &MemberSpec, plan: &Plan) -> bool {
    match plan.topology.driver.kind {
        DriverKind::Ssh => true,
        DriverKind::Manual => former_self(entry, plan).is_some(),
        DriverKind::Exec | DriverKind::Process => false,
    }
}

/// Returns the member that has run on the entry's host, and that the entry continues or replaces.
fn former_self<'p>(entry: &MemberSpec, plan: &'p Plan) -> Option<&'p LiveMember> {
    let change = plan.changes.iter().find(|it| it.entry.as_ref() == Some(&entry.name));
    let kept = change.filter(|change| !change.arrives()).and_then(|change| plan.live(change));
    let mut members = plan.base.members.iter();
    let member = kept.or_else(|| members.find(|it| it.peer_urls.shares_any(&entry.peer_urls)));
    member.filter(|member| member.name.is_some())
}

/// Returns the address that the member has advertised so far, if its new host name resolves to it.
fn kept_address(traffic: Traffic, entry: &MemberSpec, plan: &Plan) -> Option<String> {
    let before = traffic.advertised_by(former_self(entry, plan)?);
    let names = traffic.advertised_in_file(entry).iter();
    let mut resolved =
        names.filter_map(|url| plan.base.addresses.get(&url.canonical_host())).flatten();
    resolved.find(|address| before.iter().any(|url| url.canonical_host() == **address)).cloned()
}

/// Returns the addresses for a wildcard listener. Empty if the names on its port do not resolve.
fn addresses_for(
    wildcard: &Url,
    traffic: Traffic,
    entry: &MemberSpec,
    plan: &Plan,
) -> BTreeSet<String> {
    if let Some(kept) = kept_address(traffic, entry, plan) {
        return [kept].into();
    }

    let own = traffic.own_urls(entry, &plan.topology);
    let names = own.iter().filter(|url| url.port() == wildcard.port());
    let resolved = names.filter_map(|url| plan.base.addresses.get(&url.canonical_host())).flatten();
    // Many machines resolve their own name to localhost, where no other host could connect.
    let is_here = plan.topology.driver.capabilities().runs_locally;
    let mut addresses: BTreeSet<_> =
        resolved.filter(|address| is_here || !is_localhost(address)).cloned().collect();

    // etcd exits if it cannot bind to one of them, and a host may have IPv6 turned off.
    if addresses.iter().any(|address| !address.contains(':')) {
        addresses.retain(|address| !address.contains(':'));
    }
    addresses
}
