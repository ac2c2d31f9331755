//! The cluster's record of the last change of its topology, whoever applied it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::base::text::Text;
use crate::model::cluster::member::MemberId;
use crate::model::cluster::model::is_same_start;
use crate::model::cluster::observation::{LiveMember, Observation};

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
    /// The members that failed after they got a change, and that no apply has reverted or checked successfully since.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub failed: BTreeMap<MemberId, RecordedFailure>,
}

/// The failure of a member that got a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RecordedFailure {
    /// When the member's process started, if it reported that after the failure.
    pub(crate) process: Option<u64>,
    /// Whether the member rejected a write. Otherwise it crashed, did not stay healthy, or failed its `afterStart`
    /// hook.
    pub(crate) rejects_writes: bool,
}

impl RecordedFailure {
    /// Whether the member has rejected a write, and is not known to have restarted since.
    pub(crate) fn still_rejects_writes(self, member: &LiveMember) -> bool {
        self.rejects_writes && is_same_start(self.process, member.started_at)
    }

    /// Whether a member is known to still run the process that failed.
    pub(crate) fn is_of_process(self, member: &LiveMember) -> bool {
        self.process.is_some() && is_same_start(self.process, member.started_at)
    }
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

    /// Returns the members that are suspect because they failed a change.
    ///
    /// A change may finish without restarting the failed member. That member stays suspect until its process ends.
    pub(crate) fn suspects(&self, live: &Observation) -> BTreeMap<MemberId, RecordedFailure> {
        let mut suspects = self.failed.clone();
        suspects.retain(|id, failure| {
            live.member(*id).is_some_and(|member| !self.finished || failure.is_of_process(member))
        });
        suspects
    }

    /// Returns a short token that changes when a change begins or finishes: a prefix of the plan id plus `f` (finished)
    /// or `u` (unfinished), or `none` if no change is recorded.
    pub fn stamp(last: Option<&Self>) -> String {
        let Some(Self { plan_id, finished, .. }) = last else { return "none".to_owned() };
        plan_id.chars().take(7).chain([if *finished { 'f' } else { 'u' }]).collect()
    }
}

/// When the last apply ended, what it did, and which CI run made it. Earlier releases record less.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ApplyOutcome {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub finished_at: Option<Text>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub summary: Option<Text>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ci: Option<CiRun>,
}

/// The run of GitHub Actions or GitLab CI that made an apply.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CiRun {
    /// The web page of the run.
    #[serde(rename = "runURL")]
    pub run_url: Text,
    /// The commit that has the applied topology file, or `None` if no commit is known to have it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commit: Option<Text>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shared::notation::Notation as _;

    #[test]
    fn only_a_finished_change_and_a_new_process_clear_a_failure() {
        let mut live: Observation = "voters=(m1* m2 m3)".notation();
        let failure = RecordedFailure { process: Some(5000), rejects_writes: true };
        let mut change = LastChange {
            plan_id: String::new(),
            topology: String::new(),
            finished: false,
            down_before: BTreeSet::new(),
            started: BTreeMap::new(),
            failed: [(live.members[1].id, failure), (MemberId(99), failure)].into(),
        };

        for (finished, started_at, suspects) in
            [(false, 5000, 1), (false, 9000, 1), (true, 5000, 1), (true, 9000, 0)]
        {
            (change.finished, live.members[1].started_at) = (finished, Some(started_at));
            assert_eq!(change.suspects(&live).len(), suspects, "{finished} {started_at}");
        }
    }
}
