//! How a run streams the data of a move, and keeps a record that can be read while the only voter is down.

use crate::apply::operator::Operator;
use crate::apply::session::ApplySession;
use crate::base::finding::Finding;
use crate::gather::look::is_no_answer;
use crate::live::backend::{Backend, Etcd as _, HostOperations as _};
use crate::live::drivers::CopyProgress;
use crate::model::cluster::action::Action;
use crate::model::cluster::op::Op;
use crate::plan::job::Job;
use crate::planner::progress::interrupted_move::{is_outage_of, moves_only_voter, outage_record};

impl<B: Backend, O: Operator + Send> ApplySession<'_, B, O> {
    /// Performs the `moveData` step by streaming.
    pub(super) async fn move_data(&mut self, job: &Job) -> Result<(), Finding> {
        let mut on_progress = |progress: &CopyProgress| self.operator.show_copy(progress);
        let moved = self.backend.hosts().move_data(job, &mut on_progress).await?;
        // The data has moved even if the journal cannot be written. The next entry then reports that failure.
        let _ = self.show_and_journal(moved);
        Ok(())
    }

    /// Saves the last observation on the only voter's new host before that voter is stopped. The next run could not
    /// read it from the cluster.
    pub(super) async fn record_outage(&mut self, before: &Action) -> Result<(), Finding> {
        let is_stop = matches!(before.op(), Op::Stop { .. });
        let observation = &self.progress.last_observation;
        if !is_stop || !moves_only_voter(self.plan) || observation.leader.is_none() {
            return Ok(());
        }
        let record = outage_record(self.plan, self.intent(), observation);
        self.backend.hosts().record_outage(Some(&record)).await
    }

    /// Loads the last observation of an earlier run, if that run stopped the only voter to move it.
    pub(super) async fn read_outage(&mut self) -> Result<(), Finding> {
        if !moves_only_voter(self.plan) {
            return Ok(());
        }
        let is_silent = self.etcd.look().await.is_err_and(|why| is_no_answer(&why));
        if !is_silent {
            return Ok(());
        }

        let record = self.backend.hosts().recorded_outage().await?;
        if let Some(last) = record.filter(|record| is_outage_of(self.plan, record)) {
            self.progress.last_observation = last.live;
        }
        Ok(())
    }

    /// Deletes the outage record from the only voter's new host, once that voter has been started again and is the
    /// leader.
    ///
    /// A leader alone proves nothing: it may have been seen before its stop, or that stop may still be under way.
    pub(super) async fn end_outage(&mut self, is_complete: bool) {
        let starts_it = |action: &Action| {
            action.op().starts() && self.plan.streamed_move(&action.member).is_some()
        };
        let was_started = is_complete || self.progress.done.iter().any(starts_it);
        if was_started
            && self.progress.last_observation.leader.is_some()
            && moves_only_voter(self.plan)
        {
            // A leftover record is harmless: it is used only while no member answers, and only for these steps.
            let _ = self.backend.hosts().record_outage(None).await;
        }
    }
}
