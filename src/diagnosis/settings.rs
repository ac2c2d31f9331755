//! Whether the members agree with each other: in their settings, and in their clocks.

use std::collections::{BTreeMap, BTreeSet};

use super::listed;
use crate::base::amount::{Size, age};
use crate::base::finding::Finding;
use crate::evidence::examination::{Examination, ExaminedMember};

pub(super) const DEFAULT_HEARTBEAT_MILLISECONDS: u64 = 100;
const DEFAULT_ELECTION_MILLISECONDS: u64 = 1000;

/// etcd does not start with an election timeout of fewer heartbeats. But it compares only its own two settings.
const HEARTBEATS: u64 = 5;

/// A clock is read in whole seconds, and its answer may take three.
const CLOCK_SECONDS: u64 = 5;

const SAME_HELP: &str =
    "give all members the same values in `host.env`: `etcdplan apply -f FILE --restart all`";

pub(super) fn findings(seen: &Examination) -> Vec<Finding> {
    let names: BTreeSet<_> =
        seen.members.iter().flat_map(|member| member.settings.shared.keys()).collect();
    let differences = names.into_iter().map(|name| {
        difference(seen, &format!("`{name}`"), |member| {
            Some(member.settings.shared.get(name)?.as_str().to_owned())
        })
    });
    [early_elections(seen), quotas(seen), clocks(seen)]
        .into_iter()
        .chain(differences)
        .flatten()
        .collect()
}

fn difference(
    seen: &Examination,
    what: &str,
    value: impl Fn(&ExaminedMember) -> Option<String>,
) -> Option<Finding> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for member in &seen.members {
        if let Some(value) = value(member) {
            groups.entry(value).or_default().push(member);
        }
    }
    let groups: Vec<_> =
        groups.iter().map(|(value, members)| format!("{value} on {}", listed(members))).collect();
    let message = format!("{what} differs: {}", groups.join("; "));
    (groups.len() > 1).then(|| Finding::warning("W0725", message).help(SAME_HELP))
}

fn quotas(seen: &Examination) -> Option<Finding> {
    let finding = difference(seen, "the quota", |member| {
        Some(
            member.database?.quota_bytes.map_or("none".to_owned(), |bytes| Size(bytes).to_string()),
        )
    })?;
    Some(finding.detail("the smallest quota stops the writes of the whole cluster"))
}

fn early_elections(seen: &Examination) -> Option<Finding> {
    let known = || seen.members.iter().filter(|member| !member.settings.shared.is_empty());
    let heartbeat = |member: &&ExaminedMember| {
        member.settings.heartbeat_milliseconds.unwrap_or(DEFAULT_HEARTBEAT_MILLISECONDS)
    };
    let timeout = |member: &&ExaminedMember| {
        member.settings.election_timeout_milliseconds.unwrap_or(DEFAULT_ELECTION_MILLISECONDS)
    };
    // A member whose own two values do not fit has one of them from a source that is not known here.
    let plausible = || known().filter(|member| timeout(member) / HEARTBEATS >= heartbeat(member));
    let (sender, waiter) = (plausible().max_by_key(heartbeat)?, plausible().min_by_key(timeout)?);
    let (interval, patience) = (heartbeat(&sender), timeout(&waiter));
    (patience / HEARTBEATS < interval).then(|| {
        Finding::error("W0725", format!("the election timeout of {waiter} is too short for the heartbeat interval of {sender}"))
            .detail(format!("as the leader, {sender} sends a heartbeat every {interval} ms, and {waiter} starts an election after {patience} ms"))
            .detail(format!("limit: {HEARTBEATS} heartbeats in an election timeout (etcd's own rule)"))
            .help(SAME_HELP)
    })
}

fn clocks(seen: &Examination) -> Option<Finding> {
    let clocks = || {
        seen.processes()
            .filter_map(|(member, process)| Some((member, process.clock_ahead_seconds?)))
    };
    let (behind, least) = clocks().min_by_key(|(_, seconds)| *seconds)?;
    let (ahead, most) = clocks().max_by_key(|(_, seconds)| *seconds)?;
    let gap = most.abs_diff(least);
    (gap >= CLOCK_SECONDS).then(|| {
        Finding::warning(
            "W0726",
            format!("the clock of {ahead} is {} ahead of that of {behind}", age(gap)),
        )
        .help("on both hosts, check that the clock is synchronized: `timedatectl`")
    })
}
