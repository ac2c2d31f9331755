//! How a run performs the steps of etcd's maintenance API.

use std::path::Path;

use crate::apply::MAX_AGE;
use crate::apply::live::{Live, Operator};
use crate::base::finding::Finding;
use crate::cluster::action::{Action, Maintenance};
use crate::cluster::observation::Observation;
use crate::etcd::{Cluster, Lock};
use crate::plan::Plan;

impl<O: Operator + Send> Live<'_, O> {
    /// Performs such a step. A second Ctrl-C ends the waiting: a backup then leaves no partial file, and etcd
    /// finishes all other work by itself.
    pub(super) async fn maintain(
        &mut self,
        action: &Action,
        work: Maintenance,
    ) -> Result<(), Finding> {
        let (cluster, seen, limit) = (&self.access.cluster, &self.known.seen, self.step_timeout);
        let (plan, member) = (self.known.plan, self.known.member(action));
        let divergence =
            self.document.requires().divergence.clone().or(self.data.result.by_majority());
        let performed = async {
            match work {
                Maintenance::Backup { dir } => {
                    let sources =
                        divergence.map_or_else(|| seen.clone(), |it| it.backup_sources(seen));
                    back_up(cluster, &sources, plan, &dir).await
                }
                Maintenance::Compact { revision } => {
                    cluster.compact(seen, action, revision, limit).await
                }
                Maintenance::Defragment { .. } => cluster.defragment(member, action, limit).await,
                Maintenance::Disarm { alarm } => cluster.disarm(seen, action, alarm).await,
            }
        };
        let mut interrupts = self.access.interrupts.clone();
        let answer = tokio::select! {
            answer = Box::pin(performed) => answer,
            Ok(_) = interrupts.wait_for(|interrupts| *interrupts > 1) => {
                Err(Finding::not_yet("E0427", format!("the wait for `{action}` was interrupted")))
            }
        };
        // An only voter renews no lease while it defragments. The next look takes the lock again.
        let has_lapsed =
            |lock: &mut Lock| action.kind.defragments() && lock.check(MAX_AGE).is_err();
        if let Some(lock) = self.lock.take_if(has_lapsed) {
            lock.release().await;
            self.lock_wanted_at = self.began.elapsed();
        }
        answer
    }
}

/// Saves the database, once for each plan.
async fn back_up(
    cluster: &Cluster,
    sources: &Observation,
    plan: &Plan,
    dir: &str,
) -> Result<(), Finding> {
    let Plan { source, topology, plan_id, .. } = plan;
    let folder = Path::new(&source.file).parent().unwrap_or(Path::new("")).join(dir);
    let file = folder.join(format!("{}-{plan_id}.db", topology.cluster.name.replace('/', "_")));
    if file.exists() {
        return Ok(());
    }
    cluster.backup(sources, &file).await.map(drop)
}
