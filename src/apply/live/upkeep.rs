//! How a run performs the steps of etcd's maintenance API.

use std::path::Path;

use crate::action::{Action, Maintenance};
use crate::apply::live::{Live, Operator};
use crate::etcd::Cluster;
use crate::finding::Finding;
use crate::observation::Observation;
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
        tokio::select! {
            answer = Box::pin(performed) => answer,
            Ok(_) = interrupts.wait_for(|interrupts| *interrupts > 1) => {
                Err(Finding::not_yet("E0427", format!("the wait for `{action}` was interrupted")))
            }
        }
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
