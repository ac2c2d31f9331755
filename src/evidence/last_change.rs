//! What a cluster remembers of the last change of its topology, whoever has applied it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::base::text::Text;
use crate::cluster::member::MemberId;

/// A part of the record of the last apply. Upkeep and recoveries leave it as it is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LastChange {
    /// The plan that was applied.
    #[serde(rename = "planID")]
    pub plan_id: String,
    /// The digest of its topology, as the change id covers it.
    pub topology: String,
    /// Whether every step was done, and the members then had the same data and the right version.
    pub finished: bool,
    /// The members that were down before the first attempt at that topology.
    pub down_before: BTreeSet<MemberId>,
    /// The members that were started since the previous change finished, each with the digest of the topology that it got.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub started: BTreeMap<MemberId, String>,
}

impl LastChange {
    /// A short word that differs whenever an apply has begun or finished.
    pub fn stamp(last: Option<&Self>) -> String {
        let Some(Self { plan_id, finished, .. }) = last else { return "none".to_owned() };
        plan_id.chars().take(7).chain([if *finished { 'f' } else { 'u' }]).collect()
    }
}

/// When the last apply ended, and what it did. Earlier releases record neither.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ApplyOutcome {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub finished_at: Option<Text>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub summary: Option<Text>,
}
