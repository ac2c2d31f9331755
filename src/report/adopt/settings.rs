//! The `host.env` that an adopted file needs, so that `policy.syncSettings` finds nothing to change.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::member::MemberId;
use crate::cluster::observation::Observation;
use crate::evidence::given_settings::GivenSettings;
use crate::evidence::secret::{WITHHELD, is_secret};
use crate::topology::identity;

type Variables = BTreeSet<(String, String)>;

/// The settings that an earlier apply has recorded. A file that lacks them would remove them.
#[derive(Default)]
pub(super) struct RecordedSettings {
    pub shared: Variables,
    pub own: BTreeMap<MemberId, Variables>,
}

impl RecordedSettings {
    /// `None`: the file cannot repeat the record, which has a secret or an unknown value. Others can write the record, so
    /// a variable that is not etcd's own is not copied either.
    pub(super) fn new(record: &GivenSettings, live: &Observation) -> Option<Self> {
        let mut own = BTreeMap::new();
        for member in &live.members {
            let variables: &mut Variables = own.entry(member.id).or_default();
            for (key, value) in record.0.get(&member.id).into_iter().flatten() {
                let (name, value) = (key.as_str(), value.as_ref()?);
                if value.is_empty() || identity(name).is_some() {
                    continue;
                }
                if !key.is_known()
                    || value == WITHHELD
                    || is_secret(name, value)
                    || value.contains("${")
                {
                    return None;
                }
                variables.insert((name.to_owned(), value.clone()));
            }
        }
        let shared = own.values().cloned().reduce(|all, next| &all & &next).unwrap_or_default();
        for variables in own.values_mut() {
            *variables = &*variables - &shared;
        }
        Some(Self { shared, own })
    }
}
