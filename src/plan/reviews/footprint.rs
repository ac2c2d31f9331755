//! A compact form of everything that a change id covers, for storing in a pull request's comment.

use std::collections::BTreeSet;
use std::fmt;

use serde_json::{Value, json};

use crate::base::text::sha256;
use crate::model::cluster::observation::Observation;
use crate::model::record::reviewed_scope::{CHANGE_ID_LENGTH, ReviewedScope};

/// The number of hex digits in the digest of an effect. With much fewer, a forged recording could show a harmless
/// effect that has the digest of another.
const EFFECT_LENGTH: usize = 16;

/// The number of hex digits in the digest of a member list, and of an effect in a comment of etcdplan 0.8 or earlier.
const SHORT_LENGTH: usize = 6;

/// The [`ReviewedScope`] of a plan, shortened to digests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Footprint {
    /// The digest of the topology.
    pub topology: String,
    /// The number of voter failures that the cluster tolerates at the plan's worst moment.
    pub can_lose: i64,
    /// A digest of each effect of the plan and each old value that it replaces, combined with the cluster id.
    pub effects: BTreeSet<String>,
}

impl Footprint {
    /// Whether a review of this plan also approves `rest`, which must have the same topology, no additional effects and
    /// no lower fault tolerance, as in [`ReviewedScope::covers`].
    pub fn covers(&self, rest: &Self) -> bool {
        self.topology == rest.topology && self.covers_effects_of(rest)
    }

    /// Whether `other` has no effects beyond this plan's, and no lower fault tolerance. The topologies may differ.
    pub(crate) fn covers_effects_of(&self, other: &Self) -> bool {
        let has = |effect: &String| {
            self.effects.contains(effect)
                || effect.get(..SHORT_LENGTH).is_some_and(|short| self.effects.contains(short))
        };
        other.effects.iter().all(has) && self.can_lose <= other.can_lose
    }

    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split(':');
        let (topology, can_lose) = (parts.next()?.to_owned(), parts.next()?.parse().ok()?);
        Some(Self { topology, can_lose, effects: parts.map(str::to_owned).collect() })
    }
}

impl From<&ReviewedScope> for Footprint {
    fn from(scope: &ReviewedScope) -> Self {
        let old_values =
            scope.old_values.0.iter().flat_map(|(id, values)| {
                values.iter().map(move |old| json!((id, old)).to_string())
            });
        let effects = scope.effects.iter().cloned().chain(old_values);
        Self {
            topology: scope.file.chars().take(CHANGE_ID_LENGTH).collect(),
            can_lose: scope.min_can_lose,
            effects: effects.map(|it| digest(&json!((scope.cluster, it)), EFFECT_LENGTH)).collect(),
        }
    }
}

impl fmt::Display for Footprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.topology, self.can_lose)?;
        self.effects.iter().try_for_each(|effect| write!(f, ":{effect}"))
    }
}

/// Returns a short digest of each member's id, name, role, URLs, version and quota. Health is not included.
pub(crate) fn members_digest(live: &Observation) -> String {
    let members = live.members.iter().map(|it| {
        json!((it.id, &it.name, it.role, &it.peer_urls, &it.client_urls, it.version, it.quota))
    });
    digest(&members.collect(), SHORT_LENGTH)
}

fn digest(value: &Value, length: usize) -> String {
    sha256(value.to_string().as_bytes()).chars().take(length).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_earlier_comment_covers_an_effect_by_its_first_digits() {
        let [old, new, forged] = ["t:1:012345", "t:1:0123456789abcdef", "t:1:0123450000000000"]
            .map(|text| Footprint::parse(text).unwrap());
        assert_eq!([&old, &new, &forged].map(|it| it.covers(&new)), [true, true, false]);
    }
}
