//! Which restart is watched for a while, even if its peers connect at once.
//!
//! A new binary, unit or setting may crash etcd only when the first clients arrive. Within those seconds, a rolling restart
//! would pass it on to a majority.

use crate::plan::Step;
use crate::plan::document::Document;

/// Limits and intervals, which etcd validates before it serves.
const TUNING: [&str; 10] = [
    "ETCD_AUTO_COMPACTION_MODE",
    "ETCD_AUTO_COMPACTION_RETENTION",
    "ETCD_ELECTION_TIMEOUT",
    "ETCD_HEARTBEAT_INTERVAL",
    "ETCD_MAX_REQUEST_BYTES",
    "ETCD_MAX_SNAPSHOTS",
    "ETCD_MAX_TXN_OPS",
    "ETCD_MAX_WALS",
    "ETCD_QUOTA_BACKEND_BYTES",
    "ETCD_SNAPSHOT_COUNT",
];

impl Document {
    /// The first step that starts an existing member, unless all such steps only tune etcd.
    pub(crate) fn canary(&self) -> Option<&Step> {
        let mut starts =
            self.steps.iter().filter(|step| step.op().starts() && step.member_id.is_some());
        starts.clone().next().filter(|_| !starts.all(|start| self.only_tunes(start)))
    }

    /// A restart that writes no setting applies some change that the plan does not know.
    fn only_tunes(&self, start: &Step) -> bool {
        let running = start.member_id.and_then(|id| self.base.member(id)?.version);
        let written =
            self.settings().into_iter().flatten().find(|it| it.member == start.action.member);
        start.op().started_version(None).is_none_or(|next| Some(next) == running)
            && written
                .is_some_and(|it| it.changes.iter().all(|it| TUNING.contains(&it.key.as_str())))
    }
}
