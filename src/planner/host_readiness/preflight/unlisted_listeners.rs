//! Refuses a change while a member has a listener that its list leaves out, although the list is as last applied.
//!
//! The file has not asked for a change, and clients may depend on that listener. So the operator must decide.

use crate::base::finding::{Code, Finding};
use crate::base::url::Urls;
use crate::model::cluster::member::Health;
use crate::model::etcd_config::{SettingName, urls};
use crate::model::evidence::closed_listeners::lists_of;
use crate::model::evidence::hosts::{HostFacts, MemberSites, covers};
use crate::model::topology::{MemberSpec, Topology};
use crate::plan::Plan;
use crate::plan::listening::Traffic;
use crate::plan::purpose::PlanPurpose;
use crate::plan::start_settings::whole_lists::unlisted;

/// Refuses a change if a member has a listener that its unchanged list leaves out. A repair only gets a warning.
pub(crate) fn check_hosts(plan: &Plan, hosts: &MemberSites) -> Vec<Finding> {
    let base = plan.settings_base().filter(|_| plan.purpose() == PlanPurpose::Change);
    let Some(base) = base else { return Vec::new() };

    let mut findings = Vec::new();
    for site in &hosts.0 {
        let entry = site.entry.as_ref().and_then(|name| plan.topology.member(name));
        let (Some(entry), Some(id), Ok(facts)) = (entry, site.member_id, site.facts()) else {
            continue;
        };

        let closed = base.given.closed_listeners(id, entry);
        for traffic in Traffic::BOTH {
            let key = traffic.setting();
            if lists_of(entry).contains_key(&key) && !closed.new_lists.contains_key(&key) {
                let starts = plan.steps_of(&entry.name).any(|step| step.op().starts());
                let open = open_on(facts, &key, starts);
                findings.extend(finding(plan, entry, traffic, &open));
            }
        }
    }
    findings
}

/// Describes each listener that a host has, and that its member's list leaves out.
pub(crate) fn describe_unlisted(topology: &Topology, hosts: &MemberSites) -> Vec<String> {
    let mut lines = Vec::new();
    for site in &hosts.0 {
        let entry = site.entry.as_ref().and_then(|name| topology.member(name));
        let (Some(entry), Ok(facts)) = (entry, site.facts()) else { continue };
        for traffic in Traffic::BOTH {
            let key = traffic.setting();
            let Some(list) = lists_of(entry).remove(&key) else { continue };
            let unlisted = unlisted(&list, &open_on(facts, &key, false));
            if !unlisted.is_empty() {
                lines.push(describe(entry, traffic, &unlisted));
            }
        }
    }
    lines
}

/// Returns the listeners that a host has stored, and those of its process unless a plan `starts` another one.
fn open_on(facts: &HostFacts, key: &SettingName, starts: bool) -> Urls {
    let stored = urls(&facts.settings().unwrap_or_default(), key);
    let running = facts.running().filter(|_| !starts).map_or_default(|it| urls(it, key));
    stored.iter().chain(running.iter().filter(|url| !stored.contains(url))).cloned().collect()
}

fn finding(plan: &Plan, entry: &MemberSpec, traffic: Traffic, open: &Urls) -> Option<Finding> {
    let list = traffic.listeners_in_file(entry);
    let unlisted = unlisted(list, open);
    if unlisted.is_empty() {
        return None;
    }

    let (name, field) = (&entry.name, traffic.field());
    let message = describe(entry, traffic, &unlisted);
    let finding = if is_repair(plan) {
        Code::SettingsDifferFromFile.warning(message)
    } else {
        Code::UnlistedListener.refusal(message)
    };

    // A wildcard takes the place of the addresses on its port.
    let kept = list.iter().filter(|url| !unlisted.iter().any(|it| covers(it, url)));
    let all: Vec<_> = kept.chain(&unlisted).map(|url| format!("\"{url}\"")).collect();
    Some(
        finding
            .detail("the list is as last applied, so clients may depend on that listener")
            .help(format!("to keep it, set `{field}` of {name} to `[{}]`", all.join(", ")))
            .help("or, to close it, apply that list first, and then apply the current list again"),
    )
}

fn describe(entry: &MemberSpec, traffic: Traffic, unlisted: &Urls) -> String {
    format!("{} listens on `{unlisted}`, which its `{}` leaves out", entry.name, traffic.field())
}

/// Whether the plan has work that must not wait: the cluster is in trouble, an apply is unfinished, or a member is
/// rebuilt on its own host.
fn is_repair(plan: &Plan) -> bool {
    let cluster = &plan.base;
    let rebuilds = plan.changes.iter().any(|change| {
        let both = plan.wanted(change).zip(plan.live(change));
        change.kind.removes() && both.is_some_and(|(new, old)| new.peer_urls == old.peer_urls)
    });
    let is_in_trouble = cluster.members.iter().any(|member| member.health != Health::Healthy)
        || !cluster.disturbances.is_empty()
        || cluster.last_apply.as_ref().is_some_and(|last| !last.finished);
    plan.needs_run() && (is_in_trouble || rebuilds)
}
