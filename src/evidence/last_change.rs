//! The cluster's record of the last change of its topology, whoever applied it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::base::text::Text;
use crate::cluster::member::MemberId;
use crate::cluster::observation::LiveMember;

/// The last change of the topology, as stored in the record of the last apply. Upkeep and recoveries leave it as it is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LastChange {
    /// The id of the plan that was applied.
    #[serde(rename = "planID")]
    pub plan_id: String,
    /// The digest of the plan's topology, as used in the change id.
    pub topology: String,
    /// Whether every step was done, and the members then had the same data and the right version.
    pub finished: bool,
    /// The members that were down before the first attempt to apply this topology. A change that follows an unfinished
    /// one, or needs no run, keeps the earlier list.
    pub down_before: BTreeSet<MemberId>,
    /// The member starts attempted since the previous change finished. Each is recorded in advance, so it may not have
    /// happened.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub started: BTreeMap<MemberId, RecordedStart>,
}

/// A start that an apply has begun, and that may or may not have happened.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RecordedStart {
    /// The digest of the topology with which the member's last start was attempted.
    pub(crate) topology: String,
    /// When the member's process from before the change started. If the member still reports this time, it has not
    /// restarted.
    pub(crate) old_process: Option<u64>,
}

impl LastChange {
    /// Returns a member's recorded start, unless the change has finished or the member still runs its old process.
    pub(crate) fn unfinished_start(&self, member: &LiveMember) -> Option<&RecordedStart> {
        let start = self.started.get(&member.id)?;
        let is_unchanged = member.started_at.is_some() && member.started_at == start.old_process;
        (!self.finished && !is_unchanged).then_some(start)
    }

    /// Returns a short token that changes when a change begins or finishes: a prefix of the plan id plus `f` (finished)
    /// or `u` (unfinished), or `none` if no change is recorded.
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
