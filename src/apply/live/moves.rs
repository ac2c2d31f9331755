//! What a move over ssh needs besides its steps: a copy while the member runs and, for the only voter, a record
//! that can be read while it is down.

use crate::apply::Event;
use crate::apply::live::{Live, Operator};
use crate::base::finding::{Finding, code};
use crate::base::text::Text;
use crate::cluster::action::Action;
use crate::cluster::observation::Observation;
use crate::cluster::op::Op;
use crate::evidence::intent::Restarted;
use crate::evidence::recording::{Evidence, Recording};
use crate::machines::CopyProgress;
use crate::plan::job::Job;
use crate::plan::moves::is_of_move;

impl<O: Operator + Send> Live<'_, O> {
    /// Copies a member's data before the first action of its move, when it no longer leads. `Ok(true)`: that took time.
    pub(super) async fn copy_ahead(&mut self, before: &Action) -> Result<bool, Finding> {
        let (plan, seen) = (self.known.plan, &self.known.seen);
        let Some(step) = plan.streamed_move(&before.member).filter(|_| is_of_move(before)) else {
            return Ok(false);
        };
        let is_first = self.begun_moves.insert(before.member.clone());
        let live = step.member_id.and_then(|id| seen.member(id));
        let runs_there = live.is_some_and(|it| it.endpoint.is_some() && !self.known.has_moved(it));
        let job = Job::new(plan, step, seen).filter(|_| is_first && runs_there);
        let Some(job) = job else { return Ok(false) };

        let (member, host) = (&job.member, &job.place().host);
        self.access.journal.remark(&format!("copying the data of {member} to {host}"))?;
        self.operator.show(Event::Wait(&[]));
        let mut on_progress = |progress: &CopyProgress| self.operator.show_copy(progress);
        let copied = tokio::select! {
            copied = Box::pin(self.access.machines.copy_ahead(&job, &mut on_progress)) => copied,
            Ok(_) = self.access.interrupts.wait_for(|interrupts| *interrupts > 0) => {
                return Err(Finding::error(code::INTERRUPTED, "interrupted"));
            }
        };
        let aftermath = format!("{member} runs where it was; the next run continues the copy");
        self.tell(&copied.map_err(|failed| failed.detail(aftermath))?).map(|()| true)
    }

    /// Performs the step `moveData` over ssh.
    pub(super) async fn move_data(&mut self, job: &Job) -> Result<(), Finding> {
        let mut on_progress = |progress: &CopyProgress| self.operator.show_copy(progress);
        let moved = Box::pin(self.access.machines.move_data(job, &mut on_progress)).await?;
        // The data has moved, whatever the journal says. The next entry reports a failure.
        let _ = self.tell(&moved);
        Ok(())
    }

    /// Before the only voter is stopped, records on its new host what the next run could not ask anybody.
    pub(super) async fn record_outage(&mut self, before: &Action) -> Result<(), Finding> {
        let is_stop = matches!(before.op(), Op::Stop { .. });
        if !is_stop || !self.moves_only_voter() || self.known.seen.leader.is_none() {
            return Ok(());
        }
        let intent = Some(self.document.intent(Restarted::default()));
        let live = Observation { last_apply: None, ..self.known.seen.clone() };
        let last = Recording { live, evidence: Evidence { intent, ..Evidence::default() } };
        self.access.machines.record_outage(&last).await
    }

    /// If an earlier run has stopped the only voter, this one begins with what that has seen last.
    pub(super) async fn read_outage(&mut self) -> Result<(), Finding> {
        let is_silent = |why: Vec<Finding>| why.iter().all(|it| it.code == code::NO_ANSWER);
        if !self.moves_only_voter() || !self.access.cluster.look().await.is_err_and(is_silent) {
            return Ok(());
        }
        let own = self.document.intent(Restarted::default());
        if let Some(last) = Box::pin(self.access.machines.recorded_outage()).await?
            && last.evidence.intent.is_some_and(|it| it.steps == own.steps)
            && last.live.cluster_id == own.base.cluster_id
        {
            self.known.seen = last.live;
        }
        Ok(())
    }

    pub(super) async fn end_outage(&mut self) {
        let is_over = self.known.seen.leader.is_some() && !self.begun_moves.is_empty();
        if is_over && self.moves_only_voter() {
            // A record that stays counts only while nobody answers, and only for these steps.
            let _ = self.access.machines.end_outage().await;
        }
    }

    fn moves_only_voter(&self) -> bool {
        let plan = self.known.plan;
        let mut stages = plan.steps.iter().zip(&plan.stages);
        stages.any(|(step, before)| {
            matches!(step.op(), Op::MoveData { .. })
                && before.voters().map(|(name, _)| name).eq([&step.action.member])
                && plan.streamed_move(&step.action.member).is_some()
        })
    }

    fn tell(&mut self, line: &Text) -> Result<(), Finding> {
        self.operator.show(Event::Output(line));
        self.access.journal.remark(line.as_str())
    }
}
