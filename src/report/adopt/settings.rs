//! The `host.env` and the listeners that an adopted file needs, so that a plan finds nothing to change.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::{Code, Finding};
use crate::base::url::{Url, Urls};
use crate::model::cluster::member::{Health, MemberId};
use crate::model::cluster::observation::{LiveMember, Observation};
use crate::model::etcd_config::SettingName;
use crate::model::evidence::databases::QUOTA;
use crate::model::evidence::given_settings::GivenSettings;
use crate::model::evidence::hosts::{HostFacts, MemberSites};
use crate::model::evidence::originals::is_placeholder;
use crate::model::evidence::secret_values::is_secret;
use crate::model::topology::identity;

pub(super) type HostEnvVariables = BTreeSet<(String, String)>;

/// The `host.env` variables: those that all members share, and each member's own.
#[derive(Default)]
pub(super) struct HostEnv {
    pub shared: HostEnvVariables,
    pub own: BTreeMap<MemberId, HostEnvVariables>,
    /// Each member's lists of listeners, by their fields. `host.env` cannot set them.
    pub listeners: BTreeMap<MemberId, Vec<(&'static str, Urls)>>,
}

const LISTENERS: [(&str, SettingName); 2] = [
    ("listenPeerURLs", SettingName::LISTEN_PEER_URLS),
    ("listenClientURLs", SettingName::LISTEN_CLIENT_URLS),
];

impl HostEnv {
    /// Splits each member's variables into those that all members share, and the rest.
    pub(super) fn new(mut own: BTreeMap<MemberId, HostEnvVariables>) -> Self {
        let shared = own.values().cloned().reduce(|all, next| &all & &next).unwrap_or_default();
        for variables in own.values_mut() {
            *variables = &*variables - &shared;
        }
        Self { shared, own, listeners: BTreeMap::new() }
    }

    /// Returns the settings that an earlier apply recorded. A file without them would revert them.
    ///
    /// Also returns the names of those that cannot be copied, such as a secret or an unknown value. Others can write
    /// the record, so only etcd's and Go's variables are accepted.
    pub(super) fn recorded(
        record: &GivenSettings,
        live: &Observation,
        hosts: &MemberSites,
    ) -> (Self, BTreeSet<SettingName>) {
        let (mut own, mut uncopied) = (BTreeMap::new(), BTreeSet::new());
        for member in &live.members {
            let variables: &mut HostEnvVariables = own.entry(member.id).or_default();
            let written = written_on_host(member, hosts);
            let mut given = written.clone();
            let mut recorded = record.0.get(&member.id).cloned().unwrap_or_default();
            // An interrupted start leaves its values unknown in the record, even if it has succeeded.
            recorded.retain(|key, value| {
                value.is_some() || !written.contains_key(key) || !has_loaded(key, member, hosts)
            });
            given.extend(recorded);

            for (key, value) in &given {
                let name = key.as_str();
                let is_long_removed = value.as_deref() == Some("") && !written.contains_key(key);
                if is_long_removed || identity(name).is_some() {
                    continue;
                }

                let is_of_go =
                    name.starts_with("GO") && name.bytes().all(|it| it.is_ascii_uppercase());
                let is_accepted = key.is_known() || is_of_go;
                let can_be_copied = |value: &&String| {
                    let is_plain =
                        !is_placeholder(value) && !is_secret(name, value) && !value.contains("${");
                    is_accepted && is_plain && !was_edited(key, value, member, hosts)
                };
                match value.as_ref().filter(can_be_copied) {
                    Some(value) => variables.insert((name.to_owned(), value.clone())),
                    None => uncopied.insert(key.clone()),
                };
            }
        }

        let listeners =
            live.members.iter().map(|it| (it.id, recorded_listeners(record, it, hosts)));
        (Self { listeners: listeners.collect(), ..Self::new(own) }, uncopied)
    }
}

/// Returns the lists that an earlier apply gave a member. A file without them would close those listeners.
fn recorded_listeners(
    record: &GivenSettings,
    member: &LiveMember,
    hosts: &MemberSites,
) -> Vec<(&'static str, Urls)> {
    let list = |(field, key)| {
        let value =
            record.get(member.id, &key).filter(|it| !was_edited(&key, it, member, hosts))?;
        Some((field, value.split(',').map(|url| Url::parse(url).ok()).collect::<Option<_>>()?))
    };
    LISTENERS.into_iter().filter_map(list).collect()
}

/// Returns the settings that the host marks as written by etcdplan. The cluster's record lacks them after a restore, or
/// if a v1 file wrote them before 0.8.
fn written_on_host(
    member: &LiveMember,
    hosts: &MemberSites,
) -> BTreeMap<SettingName, Option<String>> {
    let facts = hosts.facts_of_member(member.id);
    let host = facts.and_then(HostFacts::host_settings).unwrap_or_default();
    let written = host.originals.iter().filter(|(_, original)| !original.is_overwritten);
    written
        .map(|(key, _)| (key.clone(), Some(host.current.get(key).cloned().unwrap_or_default())))
        .collect()
}

/// Whether a member is healthy, and runs with the value that its host stores.
fn has_loaded(key: &SettingName, member: &LiveMember, hosts: &MemberSites) -> bool {
    let facts = hosts.facts_of_member(member.id);
    let both = facts.and_then(|facts| facts.running().zip(facts.settings()));
    member.health == Health::Healthy
        && both.is_some_and(|(running, stored)| running.get(key) == stored.get(key))
}

/// Whether a setting's current value differs from the recorded one. Copying the record would undo that edit.
fn was_edited(key: &SettingName, recorded: &str, member: &LiveMember, hosts: &MemberSites) -> bool {
    let facts = hosts.facts_of_member(member.id);
    if key.is_known()
        && let Some(on_host) = facts.and_then(HostFacts::settings)
        && !key.is_same(on_host.get(key).map(String::as_str), Some(recorded))
    {
        return true;
    }

    let sets_quota = key.as_str() == QUOTA && recorded != "0";
    sets_quota && member.quota.is_some_and(|quota| Some(quota.0) != SettingName::number(recorded))
}

/// Warns of the recorded settings that the file lacks, if there are any.
pub(super) fn not_copied(keys: &BTreeSet<SettingName>) -> Option<Finding> {
    let warning = Code::AdoptedWithoutSettings
        .warning("`adopt` cannot copy the values of some settings that an earlier apply wrote")
        .details(keys.iter().map(|key| format!("`{key}`")))
        .help("add them to `host.env`, then delete `policy.allowReverts`");
    (!keys.is_empty()).then_some(warning)
}

pub(super) fn record_not_read() -> Finding {
    Code::AdoptedWithoutSettings
        .warning("the file may lack settings that an earlier apply wrote, because their record was not read")
        .help("once a plan shows no changes, delete `policy.allowReverts`")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::evidence::originals::HostOriginal;
    use crate::planner::host_readiness::tests::fixture::Bed;

    #[test]
    fn an_unknown_value_is_copied_from_a_member_that_runs_with_it() {
        let key = SettingName::named("ETCD_SNAPSHOT_COUNT");
        let mut bed = Bed::new("m1 m2 m3");
        bed.store(2, key.as_str(), "7777");
        let original = HostOriginal { value: String::new(), is_overwritten: false };
        bed.host(2).originals.insert(key.clone(), original);
        let id = bed.live.members[1].id;
        let record = GivenSettings([(id, [(key.clone(), None)].into())].into());

        let (env, uncopied) = HostEnv::recorded(&record, &bed.live, &bed.hosts);
        assert_eq!(env.own[&id], [(key.to_string(), "7777".to_owned())].into());
        assert!(uncopied.is_empty());

        bed.host(2).process.as_mut().unwrap().settings.as_mut().unwrap().remove(&key);
        assert_eq!(HostEnv::recorded(&record, &bed.live, &bed.hosts).1, [key].into());
    }
}
