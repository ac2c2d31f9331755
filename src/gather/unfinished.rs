//! Reads what the cluster's keys say about an unfinished apply.

use crate::live::backend::Etcd;
use crate::live::backend::records::last_apply;
use crate::model::evidence::recording::Evidence;
use crate::planner::unfinished::UnfinishedWork;

/// Adds the intent, the recorded settings and the lock's holder. A cluster without unfinished work is not asked.
pub async fn with_keys(mut work: UnfinishedWork, cluster: &impl Etcd) -> UnfinishedWork {
    let (Some(live), true) = (&work.live, work.exists()) else { return work };

    let record = last_apply::read(cluster, live).await;
    let intent = record.intent.clone();
    work.last_change.clone_from(&record.change);
    let Evidence { unfinished_starts, settings, originals, cluster_name, .. } =
        record.into_evidence(live);
    let rest = work.evidence;
    work.evidence =
        Evidence { intent, settings, originals, cluster_name, unfinished_starts, ..rest };

    if live.leader.is_some() {
        work.lock_holder = cluster.lock_holder().await;
    }
    work
}
