//! Checks that the members' settings and clocks agree.

use std::collections::{BTreeMap, BTreeSet};

use super::{SETTING_SOURCES, retention};
use crate::base::amount::{Size, age};
use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintSubcommand};
use crate::base::text::listed;
use crate::model::etcd_config::SettingName;
use crate::model::evidence::examination::{Examination, ExaminedSettingsSource};

pub(super) const DEFAULT_HEARTBEAT_MILLISECONDS: u64 = 100;

/// The minimum election timeout, in heartbeat intervals. etcd enforces it at startup, but not across members.
const HEARTBEATS: u64 = 5;

/// The smallest clock difference between members to report. A clock is read in whole seconds, and the answer may take
/// three seconds.
const CLOCK_SECONDS: u64 = 5;

/// The smallest offset of this machine's clock to report. Other commands use that clock for the age of certificates and
/// backups, where a few hours do not matter.
const OWN_CLOCK_SECONDS: u64 = 24 * 60 * 60;

fn same_values_hint() -> Hint {
    Hint::new("give all members the same values in `host.env`")
        .run(HintSubcommand::Apply.with([HintFlag::RESTART_ALL]))
}

pub(super) fn findings(examination: &Examination) -> Vec<Finding> {
    let names: BTreeSet<_> =
        examination.members.iter().flat_map(|member| member.settings.shared.keys()).collect();
    // `1`, `1h` and `60m` are the same retention.
    let names = names.into_iter().filter(|name| {
        *name != "ETCD_AUTO_COMPACTION_RETENTION" || !retention::is_same_everywhere(examination)
    });
    let differences = names.map(|name| {
        let values = examination.members.iter().filter_map(|member| {
            let value = member.settings.shared.get(name)?.as_str().to_owned();
            let doubt = if member.settings.assumed.contains(name) { " (assumed)" } else { "" };
            Some((value, format!("{member}{doubt}")))
        });
        let finding = difference(&format!("`{name}`"), values);
        Some(finding?.details(caveat(examination)))
    });

    [
        early_elections(examination),
        quotas(examination),
        clocks(examination),
        own_clock(examination),
        shared_name(examination),
    ]
    .into_iter()
    .chain(differences)
    .flatten()
    .collect()
}

/// Says where the compared values come from, unless all were read on the hosts.
fn caveat(examination: &Examination) -> Option<String> {
    let all = &examination.members;
    let inferred: Vec<_> = all
        .iter()
        .filter(|it| it.settings.source == ExaminedSettingsSource::FlagsAndFile)
        .collect();
    match inferred.len() {
        0 => None,
        count if count == all.len() => Some(SETTING_SOURCES.to_owned()),
        _ => Some(format!("for {}, {SETTING_SOURCES}", listed(inferred))),
    }
}

/// Warns if the members have different values for `what`. `values` yields pairs of a value and a member's name.
pub(super) fn difference(
    what: &str,
    values: impl Iterator<Item = (String, String)>,
) -> Option<Finding> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for (value, member) in values {
        groups.entry(value).or_default().push(member);
    }

    let groups: Vec<_> =
        groups.iter().map(|(value, members)| format!("{value} on {}", listed(members))).collect();
    let message = format!("{what} differs: {}", groups.join("; "));
    (groups.len() > 1)
        .then(|| Code::SettingsDifferAcrossMembers.warning(message).help(same_values_hint()))
}

/// Warns if several members have the same name, as after copying a settings file. etcd allows that, because it
/// identifies members by id.
fn shared_name(examination: &Examination) -> Option<Finding> {
    examination.members.iter().find_map(|member| {
        let alike = examination.members.iter().filter(|other| other.name == member.name);
        let hosts: Vec<_> = alike.map(|other| other.host.as_str()).collect();
        let message = format!("the members on {} are all named {member}", listed(&hosts));
        let help = "give each its own `ETCD_NAME`, and keep the path of its data";
        (hosts.len() > 1).then(|| Code::SettingsDifferAcrossMembers.warning(message).help(help))
    })
}

fn quotas(examination: &Examination) -> Option<Finding> {
    let quotas = examination.databases().map(|(member, database)| {
        let quota = database.quota_bytes.map_or("none".to_owned(), |bytes| Size(bytes).to_string());
        (quota, member.to_string())
    });
    let finding = difference("the quota", quotas)?;
    Some(finding.detail("the smallest quota stops the writes of the whole cluster"))
}

/// Reports an election timeout that is too short for another member's heartbeat interval.
fn early_elections(examination: &Examination) -> Option<Finding> {
    let timings = examination.members.iter().filter_map(|member| {
        let number = |name| SettingName::number(member.settings.shared.get(name)?.as_str());
        let (interval, timeout) =
            (number("ETCD_HEARTBEAT_INTERVAL")?, number("ETCD_ELECTION_TIMEOUT")?);
        // If a member's own two values conflict, one of them must be overridden by a source that is not visible here.
        (timeout / HEARTBEATS >= interval).then_some((member, interval, timeout))
    });

    let (sender, interval, _) = timings.clone().max_by_key(|(_, interval, _)| *interval)?;
    let patience = timings.clone().map(|(_, _, timeout)| timeout).min()?;
    let waiters =
        listed(timings.filter(|(_, _, timeout)| *timeout == patience).map(|(member, ..)| member));

    (patience / HEARTBEATS < interval).then(|| {
        Code::SettingsDifferAcrossMembers
            .problem(format!(
                "the election timeout of {waiters} is too short for the heartbeat interval of \
                 {sender}"
            ))
            .detail(format!(
                "as the leader, {sender} sends a heartbeat every {interval} ms, and an election \
                 starts after {patience} ms"
            ))
            .details(caveat(examination))
            .detail(format!(
                "limit: {HEARTBEATS} heartbeats in an election timeout (etcd's own rule)"
            ))
            .help(same_values_hint())
    })
}

fn clocks(examination: &Examination) -> Option<Finding> {
    let (behind, least) = examination.clocks().min_by_key(|(_, seconds)| *seconds)?;
    let (ahead, most) = examination.clocks().max_by_key(|(_, seconds)| *seconds)?;
    let gap = most.abs_diff(least);
    (gap >= CLOCK_SECONDS).then(|| {
        Code::ClockSkew
            .warning(format!("the clock of {ahead} is {} ahead of that of {behind}", age(gap)))
            .help("on both hosts, check that the clock is synchronized: `timedatectl`")
    })
}

fn own_clock(examination: &Examination) -> Option<Finding> {
    let gap = examination.clocks().map(|(_, seconds)| seconds.unsigned_abs()).min()?;
    let message = format!("the clock of this machine differs from the members' by {}", age(gap));
    (gap >= OWN_CLOCK_SECONDS).then(|| Code::ClockSkew.warning(message))
}
