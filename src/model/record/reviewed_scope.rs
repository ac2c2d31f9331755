//! What a reviewer approves with a plan. Its digest is the plan's `changeID`.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, de};

use crate::base::json;
use crate::base::text::sha256;
use crate::model::cluster::member::ClusterId;
use crate::model::evidence::given_settings::GivenSettings;
use crate::model::evidence::recorded_secrets::read_redacted;

/// The number of hex digits in a change id. With half as many, the author of a file could find two changes with one id.
pub(crate) const CHANGE_ID_LENGTH: usize = 32;

/// The part of a plan that a reviewer approves. It omits the time, the leader, and the order of the steps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Scope")]
pub(crate) struct ReviewedScope {
    /// The cluster that is changed. Absent for a new cluster, whose id depends on the time.
    #[serde(rename = "clusterID", default, deserialize_with = "read_lost_id")]
    pub(crate) cluster: Option<ClusterId>,
    /// A digest of all that the topology file says. Its secrets count through their slow digests.
    pub(crate) file: String,
    /// The effects of the change, and the safety checks that it overrides.
    pub(crate) effects: BTreeSet<String>,
    /// How many voter failures the cluster tolerates at the worst moment of the change.
    pub(crate) min_can_lose: i64,
    /// The recorded values of the settings that the change overwrites, except those of secrets.
    #[serde(default, skip_serializing_if = "json::is_default")]
    #[serde(deserialize_with = "read_redacted")]
    pub(crate) old_values: GivenSettings,
}

impl ReviewedScope {
    pub(crate) fn id(&self) -> String {
        sha256(json::write(self).as_bytes()).chars().take(CHANGE_ID_LENGTH).collect()
    }

    /// Whether approving this change also approves `rest`, because `rest` does nothing more and is at least as safe.
    pub(crate) fn covers(&self, rest: &Self) -> bool {
        let is_as_safe = (self.cluster.is_none() || self.cluster == rest.cluster)
            && self.min_can_lose <= rest.min_can_lose;
        // If no member has answered, the review knows neither the cluster's id nor its voters.
        (is_as_safe || self.cluster == Some(ClusterId::Unknown))
            && self.file == rest.file
            && self.effects.is_superset(&rest.effects)
            && self.old_values.includes(&rest.old_values)
    }
}

/// Reads the id of a cluster that was lost without a trace, which is all zeros. A topology file may not have that one.
pub(super) fn read_lost_id<'de, D: Deserializer<'de>, T: From<ClusterId> + Default>(
    from: D,
) -> Result<T, D::Error> {
    Ok(match Option::<String>::deserialize(from)? {
        Some(text) if text == ClusterId::Unknown.to_string() => ClusterId::Unknown.into(),
        Some(text) => text.parse::<ClusterId>().map_err(de::Error::custom)?.into(),
        None => T::default(),
    })
}
