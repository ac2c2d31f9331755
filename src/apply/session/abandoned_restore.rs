//! Refuses to continue a restore that someone has backed out of by starting the old members again.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;

use crate::apply::operator::Operator;
use crate::apply::session::ApplySession;
use crate::base::amount::seconds;
use crate::base::finding::Finding;
use crate::live::backend::{Backend, Clock as _, HostOperations as _};
use crate::model::cluster::member::{Health, Name};
use crate::model::cluster::op::Op;
use crate::plan::job::Job;
use crate::plan::outline::restores_backup;
use crate::planner::progress::stale::disks::plan_again;

/// How often a restore checks the hosts for old members that have run again. In this time, they may have been started
/// and stopped unobserved.
const RECHECK_AFTER: Duration = Duration::from_secs(3);

/// The tolerance, in seconds, for comparing the time of a stop with the age of a database. Both are rounded to seconds.
const ROUNDING: i64 = 1;

/// The members that a restore has stopped.
#[derive(Default)]
pub(super) struct StoppedMembers {
    /// When each member was first seen stopped, in seconds since 1970.
    pub since: BTreeMap<Name, i64>,
    hosts_checked_at: Option<Duration>,
    /// A stopped member that has run again.
    restarted: Option<Name>,
}

impl<B: Backend, O: Operator + Send> ApplySession<'_, B, O> {
    /// Records the current time for each finished `stop` step that has no time yet.
    pub(super) fn note_stops(&mut self) {
        let Some(now) = seconds(&self.etcd.date()) else { return };
        for step in self.plan.steps.iter().take(self.history.steps_done) {
            if matches!(step.op(), Op::Stop { .. }) {
                self.history.stopped.since.entry(step.action.member.clone()).or_insert(now);
            }
        }
    }

    /// Asks the hosts whether a member has written to its old data since it was stopped.
    pub(super) async fn read_stopped_hosts(&mut self) {
        let stopped = &self.history.stopped;
        let is_recent =
            stopped.hosts_checked_at.is_some_and(|then| self.etcd.now() < then + RECHECK_AFTER);
        if is_recent || stopped.restarted.is_some() || !self.may_be_backed_out() {
            return;
        }

        let plan = self.plan;
        let hosts = self.backend.hosts();
        let now = seconds(&self.etcd.date());
        let answers = stopped.since.iter().map(async |(name, stopped_at)| {
            let job = Job::for_step(plan, plan.steps_of(name).next()?, &plan.base)?;
            let host = hosts.report(&job.start_there(), &plan.base).await?;
            let has_old_data = host.site.owner()?.cluster == plan.base.cluster_id;
            let written_at = now? - host.last_start?.idle_seconds?.cast_signed();
            (has_old_data && written_at > stopped_at + ROUNDING).then(|| name.clone())
        });
        let restarted = join_all(answers).await.into_iter().flatten().next();

        self.history.stopped.restarted = restarted;
        self.history.stopped.hosts_checked_at = Some(self.etcd.now());
    }

    /// Fails if the last observation or a host shows that a stopped member has run again.
    pub(super) fn check_is_not_backed_out(&mut self) -> Result<(), Finding> {
        if !self.may_be_backed_out() {
            return Ok(());
        }

        let stopped = &mut self.history.stopped;
        for member in
            self.progress.last_observation.members.iter().filter(|it| it.health == Health::Healthy)
        {
            let name = self.plan.name(member);
            if stopped.since.contains_key(&name) {
                stopped.restarted.get_or_insert(name);
            }
        }

        let Some(name) = &stopped.restarted else { return Ok(()) };
        Err(plan_again("the old cluster has run again since this restore began")
            .detail(format!("this plan stopped {name}, and someone has started it since"))
            .detail("the restore would also discard the writes made since then"))
    }

    /// Whether someone could still back out of a restore by starting the old members. That ends once the run starts a
    /// member or sees the new cluster.
    fn may_be_backed_out(&self) -> bool {
        restores_backup(self.plan)
            && self.progress.last_observation.cluster_id == self.plan.base.cluster_id
            && !self.progress.done.iter().any(|action| action.op().starts())
    }
}
