//! Reads what the cluster's keys say about an unfinished apply.

use crate::gather::unfinished_starts;
use crate::live::backend::Etcd;
use crate::live::backend::records::last_apply;
use crate::model::evidence::settings_record::SettingsRecord;
use crate::planner::unfinished::UnfinishedWork;

impl UnfinishedWork {
    /// Adds the intent, the recorded settings and the lock's holder. A cluster without unfinished work is not asked.
    pub async fn with_keys(mut self, cluster: &impl Etcd) -> Self {
        let (Some(live), true) = (&self.live, self.exists()) else { return self };

        self.evidence.intent = last_apply::intent_or_restore(cluster, live).await;
        self.evidence.unfinished_starts = unfinished_starts(cluster, live).await;
        self.last_change = last_apply::change(cluster, live).await.unwrap_or_default();

        let SettingsRecord { given, originals, cluster_name, .. } =
            last_apply::settings(cluster, live).await.unwrap_or_default();
        (self.evidence.settings, self.evidence.originals) = (given, originals);
        self.evidence.cluster_name = cluster_name;

        if live.leader.is_some() {
            self.lock_holder = cluster.lock_holder().await;
        }
        self
    }
}
