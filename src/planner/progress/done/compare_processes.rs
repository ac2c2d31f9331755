//! Compares the members' processes with the file of an unfinished apply.

use std::collections::BTreeSet;

use crate::model::cluster::member::MemberId;
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::etcd_config::SettingName;
use crate::model::evidence::databases::QUOTA;
use crate::model::evidence::given_settings::settings_of;
use crate::model::evidence::hosts::{HostFacts, MemberDrift, MemberSites};
use crate::model::evidence::recording::{Evidence, Recording};
use crate::model::evidence::secret_values::WITHHELD;
use crate::model::evidence::settings_record::SettingsBase;
use crate::model::record::earlier_restarts::ProcessComparison;
use crate::model::record::intent::Intent;
use crate::model::topology::{MemberSpec, Topology};
use crate::plan::diff::pair::fits;
use crate::planner::progress::stale::health::matches_file;

/// Compares what etcd itself reports. Nothing is known unless `topology` is the one that the apply used.
pub(crate) fn as_reported(
    intent: &Intent,
    topology: &Topology,
    live: &Observation,
) -> ProcessComparison {
    with_hosts(intent, topology, live, &Evidence::default(), None)
}

/// Also compares the processes on this machine, and those on `hosts`.
pub(crate) fn with_hosts(
    intent: &Intent,
    topology: &Topology,
    live: &Observation,
    evidence: &Evidence,
    hosts: Option<&MemberSites>,
) -> ProcessComparison {
    let mut seen = ProcessComparison::default();
    if !intent.is_for(topology) {
        return seen;
    }

    let (given, originals) = (intent.settings.clone(), intent.originals.clone());
    let before = SettingsBase { given, originals, ..SettingsBase::default() };
    for member in live.members.iter().filter(|member| member.name.is_some()) {
        let Some(entry) = topology.members.iter().find(|it| fits(it, member)) else { continue };
        if !matches_file(member, entry, topology) || has_other_quota(member, entry) {
            seen.differing.insert(member.id);
            continue;
        }

        let changes = before.changes(Some(member.id), entry);
        let reports_all = member.quota.is_some()
            && wanted_quota(entry).is_some()
            && !changes.is_empty()
            && settings_of(entry).values().all(|value| value != WITHHELD)
            && changes.iter().all(|change| change.key == SettingName::named(QUOTA));

        let entry = &before.with_reverts(member.id, entry);
        let matches_locally = evidence.local_settings.get(&member.id).is_some_and(|local| {
            let has = |key| local.current.get(key).map(String::as_str);
            let wanted = &settings_of(entry);
            wanted.iter().all(|(key, value)| key.is_same(has(key), Some(value)))
        });
        let closed = before.given.closed_listeners(member.id, entry);
        let has_no_drift = |facts: &HostFacts| {
            facts.running().is_some()
                && MemberDrift::between(entry, &closed, facts).from_file.is_empty()
        };
        let has_matching_host =
            hosts.and_then(|it| it.facts_of_member(member.id)).is_some_and(has_no_drift);

        if reports_all || matches_locally || has_matching_host {
            seen.matching.insert(member.id);
        }
    }
    seen
}

/// Returns the members on this machine that someone has restarted with the settings of the unfinished apply.
pub(crate) fn restarted_by_hand(topology: &Topology, now: &Recording) -> BTreeSet<MemberId> {
    let Some(intent) = &now.evidence.intent else { return BTreeSet::new() };
    let seen = with_hosts(intent, topology, &now.live, &now.evidence, None);

    let mut members = seen.matching;
    members.retain(|id| {
        now.evidence.local_settings.contains_key(id)
            && now.live.member(*id).is_some_and(|member| intent.was_restarted_otherwise(member))
    });
    members
}

/// Whether the member reports a different quota from the one in its entry.
pub(super) fn has_other_quota(member: &LiveMember, entry: &MemberSpec) -> bool {
    wanted_quota(entry).zip(member.quota).is_some_and(|(wanted, has)| wanted != has.0)
}

/// The quota in the entry, unless it asks for etcd's default.
fn wanted_quota(entry: &MemberSpec) -> Option<u64> {
    SettingName::number(entry.host.env.get(QUOTA)?).filter(|bytes| *bytes != 0)
}
