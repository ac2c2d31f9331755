//! How a run performs the steps of etcd's maintenance API.

use std::path::Path;

use crate::apply::live::{Live, Operator};
use crate::apply::{Event, MAX_AGE};
use crate::base::finding::Finding;
use crate::cluster::action::Action;
use crate::plan::progress::stale::health::check_survived;

impl<O: Operator + Send> Live<'_, O> {
    /// Saves the database, once for each plan. If members hold different data, it comes from a trusted one.
    pub(super) async fn back_up(&mut self, dir: &str) -> Result<(), Finding> {
        let (plan, seen) = (self.plan, &self.progress.seen);
        let folder = Path::new(&plan.source.file).parent().unwrap_or(Path::new("")).join(dir);
        let cluster_name = plan.topology.cluster.name.replace('/', "_");
        let file = folder.join(format!("{cluster_name}-{}.db", plan.plan_id));
        if file.exists() {
            return Ok(());
        }
        let divergence =
            plan.requires().divergence.clone().or(self.evidence.comparison().by_majority());
        let sources = divergence.map_or_else(|| seen.clone(), |found| found.backup_sources(seen));
        self.access.cluster.backup(&sources, &file).await.map(drop)
    }

    pub(super) async fn compact(&mut self, action: &Action, revision: u64) -> Result<(), Finding> {
        self.access
            .cluster
            .compact(&self.progress.seen, action, revision, self.step_timeout)
            .await?;
        self.tell_sizes(action).await
    }

    pub(super) async fn defragment(&mut self, action: &Action) -> Result<(), Finding> {
        let member = self.progress.member(action);
        if let Some((then, now)) = self.last_defragmented.as_ref().zip(member) {
            check_survived(action, then, now)?;
        }
        self.last_defragmented = member.cloned();
        let answer = self.access.cluster.defragment(member, action, self.step_timeout).await;
        // A sole voter renews no lease while it defragments. The next observation takes the lock again.
        if let Some(lock) = self.lock.held.take_if(|lock| lock.check(MAX_AGE).is_err()) {
            lock.release().await;
            self.lock.wanted_at = self.began.elapsed();
        }
        answer?;
        self.tell_sizes(action).await
    }

    /// An upgrade that began before the leader has ended the downgrade would leave it enabled.
    pub(super) async fn wait_for_end_of_downgrade(&mut self) {
        if let Some(to) = self.plan.downgrade()
            && !self.access.cluster.wait_for_end_of_downgrade(to).await
        {
            let line = "the downgrade is still enabled: the leader ends it once every member runs the older etcd";
            self.operator.show(Event::Output(&line.into()));
        }
    }

    /// Shows what a step has left of its member's database.
    async fn tell_sizes(&mut self, action: &Action) -> Result<(), Finding> {
        let Some(member) = self.progress.member(action) else { return Ok(()) };
        let Some((size, in_use)) = self.access.cluster.database_sizes(member).await else {
            return Ok(());
        };
        self.tell(&format!("the database of {member} now has {size}, with {in_use} in use").into())
    }
}
