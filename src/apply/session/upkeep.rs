//! How a run performs the steps of etcd's maintenance API.

use std::path::Path;

use crate::apply::operator::Operator;
use crate::apply::session::ApplySession;
use crate::base::finding::{Code, Finding};
use crate::base::local_path::local_path;
use crate::base::version::Version;
use crate::live::backend::{Backend, Clock as _, Etcd as _, EtcdCall};
use crate::model::cluster::action::Action;
use crate::planner::progress::stale::health::check_survived;

impl<B: Backend, O: Operator + Send> ApplySession<'_, B, O> {
    /// Saves the database, once for each plan. If members hold different data, it comes from a trusted one.
    pub(super) async fn back_up(&mut self, action: &Action, dir: &str) -> Result<(), Finding> {
        let plan = self.plan;
        let observation = &self.progress.last_observation;
        let folder =
            local_path(Path::new(&plan.source.file).parent().unwrap_or(Path::new("")), dir);
        let cluster_name = plan.topology.cluster.name.replace('/', "_");
        let file =
            folder.join(format!("{cluster_name}-{}-{}.db", plan.base.cluster_id, plan.plan_id));

        let by_majority = self.auxiliary.evidence.comparison().by_majority();
        let sources = match plan.requires().divergence.clone().or(by_majority) {
            Some(divergence) => divergence.backup_sources(observation),
            None => observation.clone(),
        };

        let saved = self.etcd.call(action, EtcdCall::Backup(&file), &sources).await;
        saved.map_err(|error| {
            // A plan that raises the quota or repairs a member begins with a backup too.
            if error.is(Code::SnapshotMayFillDatabase) {
                return error.help("to apply without a backup, set `policy.backup: none`");
            }
            error
        })
    }

    pub(super) async fn compact(&mut self, action: &Action, revision: u64) -> Result<(), Finding> {
        self.call(action, EtcdCall::Compact(revision, self.limits.step_timeout)).await?;
        self.tell_sizes(action).await
    }

    pub(super) async fn defragment(&mut self, action: &Action) -> Result<(), Finding> {
        let member = self.progress.member(action);
        if let Some((then, now)) = self.history.last_defragmented.as_ref().zip(member) {
            check_survived(action, then, now)?;
        }
        self.history.last_defragmented = member.cloned();

        let call = EtcdCall::Defragment(member, self.limits.step_timeout);
        let answer = self.etcd.call(action, call, &self.progress.last_observation).await;
        // A sole voter renews no lease while it defragments. The next observation takes the lock again.
        if self.lock.may_be_lost() {
            self.lock.release(self.etcd.now()).await;
        }

        answer?;
        self.tell_sizes(action).await
    }

    /// Appends a log entry if the member that was just started reaches its peers, but does not serve yet.
    ///
    /// A member that has caught up by a snapshot rejects its own announcement with "too many requests" until it has
    /// applied a later entry. On an idle cluster none comes, and the member never serves.
    pub(super) async fn wake_started_member(&self) {
        let observation = &self.progress.last_observation;
        let start = self.progress.done.last().filter(|action| action.op().starts());
        let member = start.and_then(|start| self.progress.member(start));
        let is_waiting = member.is_some_and(|live| live.name.is_some() && live.is_heard_of());
        if is_waiting && observation.leader.is_some() {
            self.etcd.append_entry().await;
        }
    }

    /// Ends a downgrade that etcd does not report: waits for the leader to end it, and cancels it if that times out.
    ///
    /// The leader ends a downgrade to its own version by itself. A cancel request to 3.5 times out although it takes
    /// effect.
    pub(super) async fn end_unseen_downgrade(&mut self, cancel: &Action, version: Version) {
        self.auxiliary.has_awaited_downgrade = true;
        if !self.etcd.wait_for_end_of_downgrade(version).await
            && self.call(cancel, EtcdCall::CancelDowngrade).await.is_err()
        {
            self.wait_for_end_of_downgrade(version).await;
        }
    }

    pub(super) async fn wait_for_end_of_downgrade(&mut self, to: Version) {
        if !self.etcd.wait_for_end_of_downgrade(to).await {
            self.show("the downgrade is still enabled: the leader ends it once every member runs the older etcd");
        }
    }

    /// Shows the size of the member's database after a step.
    async fn tell_sizes(&mut self, action: &Action) -> Result<(), Finding> {
        let Some(member) = self.progress.member(action) else { return Ok(()) };
        let Some((size, in_use)) = self.etcd.database_sizes(member).await else {
            return Ok(());
        };
        self.show_and_journal(format!(
            "the database of {member} is now {size}, with {in_use} in use"
        ))
    }
}
