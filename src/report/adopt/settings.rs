//! The `host.env` that an adopted file needs, so that `policy.syncSettings` finds nothing to change.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::finding::Finding;
use crate::cluster::member::MemberId;
use crate::cluster::observation::{LiveMember, Observation};
use crate::config::Key;
use crate::evidence::databases::QUOTA;
use crate::evidence::given_settings::GivenSettings;
use crate::evidence::hosts::{HostFacts, Sites};
use crate::evidence::secret_values::{WITHHELD, is_secret};
use crate::topology::identity;

pub(super) type Variables = BTreeSet<(String, String)>;

/// `host.env` for all members, and for each of them.
#[derive(Default)]
pub(super) struct HostEnv {
    pub shared: Variables,
    pub own: BTreeMap<MemberId, Variables>,
}

impl HostEnv {
    /// What all members have is shared.
    pub(super) fn new(mut own: BTreeMap<MemberId, Variables>) -> Self {
        let shared = own.values().cloned().reduce(|all, next| &all & &next).unwrap_or_default();
        for variables in own.values_mut() {
            *variables = &*variables - &shared;
        }
        Self { shared, own }
    }

    /// The settings that an earlier apply has recorded. A file that lacks them would remove them.
    ///
    /// The file cannot repeat a secret or an unknown value. Others can write the record, so only the variables of etcd
    /// and of Go are copied from it.
    pub(super) fn recorded(
        record: &GivenSettings,
        live: &Observation,
        hosts: &Sites,
    ) -> Result<Self, Finding> {
        let mut own = BTreeMap::new();
        for member in &live.members {
            let variables: &mut Variables = own.entry(member.id).or_default();
            for (key, value) in record.0.get(&member.id).into_iter().flatten() {
                let name = key.as_str();
                if value.as_deref() == Some("") || identity(name).is_some() {
                    continue;
                }
                let is_of_go =
                    name.starts_with("GO") && name.bytes().all(|it| it.is_ascii_uppercase());
                let is_plain = |value: &&String| {
                    *value != WITHHELD && !is_secret(name, value) && !value.contains("${")
                };
                let value = value.as_ref().filter(is_plain).filter(|_| key.is_known() || is_of_go);
                let value = value.filter(|value| !was_edited(key, value, member, hosts));
                let value = value.ok_or_else(|| not_repeated(name))?;
                variables.insert((name.to_owned(), value.clone()));
            }
        }
        Ok(Self::new(own))
    }
}

/// The recorded value must not undo what somebody has since set on the host.
fn was_edited(key: &Key, recorded: &str, member: &LiveMember, hosts: &Sites) -> bool {
    let facts = hosts.of_member(member.id).and_then(|site| site.facts().ok());
    let on_host = facts.and_then(HostFacts::settings).filter(|_| key.is_known());
    let quota = member.quota.filter(|_| key.as_str() == QUOTA && recorded != "0");
    on_host.is_some_and(|values| !key.is_same(values.get(key).map(String::as_str), Some(recorded)))
        || quota.is_some_and(|quota| Some(quota.0) != Key::number(recorded))
}

fn not_repeated(name: &str) -> Finding {
    Finding::warning(
        "W0603",
        "the file lacks `policy.syncSettings`, so plans will not show a changed setting",
    )
    .detail(format!("an earlier apply set `{name}`, and `adopt` cannot copy its value"))
    .detail("with that policy, a plan would remove each recorded setting that the file lacks")
}
