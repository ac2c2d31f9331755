//! The last effect of a change: deleting the keys of the members that have left their hosts.
//! `planner/host_readiness/departed_keys.rs` decides which.

use crate::apply::operator::Operator;
use crate::apply::session::ApplySession;
use crate::base::finding::Finding;
use crate::live::backend::{Backend, HostOperations as _};

impl<B: Backend, O: Operator + Send> ApplySession<'_, B, O> {
    /// Deletes the plan's keys. A host that fails only gets a warning: it is retired, and may never answer again.
    pub(super) async fn delete_departed_keys(&mut self) -> Result<(), Finding> {
        let deletions = self.plan.key_deletions();
        if self.plan.steps.is_empty() && !deletions.is_empty() {
            self.record_intent().await?;
        }

        for deletion in deletions {
            Box::pin(self.confirm_lock()).await?;
            let (hosts, live) = (self.backend.hosts(), &self.progress.last_observation);
            let work = Box::pin(async { Ok(hosts.delete_keys(deletion, live).await) });
            let doing = format!("deleting the keys of {}", deletion.member);
            let kept = match self.limits.clone().unless_aborted(doing, work, &*self.etcd).await? {
                Ok(kept) => kept,
                Err(why) => {
                    self.history.warnings.push(deletion.not_done(why.message.as_str()));
                    continue;
                }
            };

            let host = &deletion.host;
            for path in &deletion.paths {
                if let Some(why) = kept.get(path) {
                    self.show_and_journal(format!("kept `{path}` on `{host}`: {why}"))?;
                } else {
                    self.history.has_acted = true;
                    self.history.deleted_keys.insert((host.clone(), path.clone()));
                    self.show_and_journal(format!("deleted `{path}` on `{host}`"))?;
                }
            }
        }
        Ok(())
    }
}
