//! Performs a step on a host, through the driver or by showing a script to the operator.

use std::time::Duration;

use crate::apply::Event;
use crate::apply::operator::Operator;
use crate::apply::run_loop::RunEnvironment as _;
use crate::apply::session::ApplySession;
use crate::apply::session::failed_start::WatchedStart;
use crate::base::amount::TimeSpan;
use crate::base::finding::{Code, Finding, Severity};
use crate::base::help::Hint;
use crate::base::text::Text;
use crate::live::backend::{Backend, HostOperations as _};
use crate::live::drivers::Script;
use crate::model::cluster::action::Action;
use crate::plan::Step;
use crate::plan::job::Job;
use crate::planner::host_readiness::delete_or_rename_data::{
    ObstacleToKeeping, WhyUnverified, lacks_put_aside, put_aside_instead_of, reason_to_keep_data,
};

/// The pause between two probes for a process that is starting.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

impl<B: Backend, O: Operator + Send> ApplySession<'_, B, O> {
    /// Performs a host step through the driver, or shows its script for the operator to run.
    pub(super) async fn work_on_host(&mut self, action: &Action) -> Result<(), Finding> {
        let mut job = Job::for_action(self.plan, action, &self.progress.last_observation)
            .ok_or_else(|| {
                Code::ManualStepRequired
                    .error(format!("{} is not a host task of this plan", action.doing()))
            })?;
        if let Some(why) = self.reason_to_rename(&job).await {
            let member = job.live.as_ref().map_or_else(|| job.subject(), ToString::to_string);
            self.show_and_journal(format!(
                "{member} {why}, so its data is renamed instead of deleted"
            ))?;
            job.op = put_aside_instead_of(self.plan, &job);
        }
        let job = self.checked.approve(job);

        self.record_outage(action).await?;
        if action.op().moves_data() && self.plan.streamed_move(&action.member).is_some() {
            return self.move_data(&job).await;
        }

        if let Some(script) = self.backend.hosts().by_hand(&job) {
            return self.work_by_hand(action, &script).await;
        }

        let began = self.now();
        let mut on_line = |line: Text| self.operator.show(Event::Output(&line));
        let live = &self.progress.last_observation;
        if let Err(failure) = self.backend.hosts().perform(&job, live, &mut on_line).await {
            // The member that joins on this host waits for the clean-up after the removed one.
            let mut entries = self.plan.topology.members.iter();
            let successor = entries.find(|entry| entry.place() == *job.place());
            let successor = successor.filter(|_| self.progress.member(action).is_none());
            return Err(match successor.filter(|_| job.keeps_down() && !self.plan.is_recovery()) {
                Some(entry) => failure.help(Hint::new_host().about([&entry.name])),
                None => failure,
            });
        }
        if !job.starts() {
            return Ok(());
        }

        self.history.last_start = Some(WatchedStart::new(job.clone(), self.now()));
        Box::pin(self.restart_if_stalled(&job, began)).await?;
        self.await_settings(&job).await
    }

    /// Shows a step's script to the operator. Fails if neither the cluster nor the operator can confirm the step.
    async fn work_by_hand(&mut self, action: &Action, script: &Script) -> Result<(), Finding> {
        self.note(Event::Script(script))?;

        // The cluster shows a new process, but not whether the script started it or it was restarted after a crash.
        let is_shown = self.progress.shows(action);
        if (is_shown && !action.op().restarts()) || self.operator.confirm().await {
            return Ok(());
        }
        if is_shown {
            self.show(format!(
                "there is no terminal to confirm this, so the next new process of {} counts as the restart",
                action.member
            ));
            return Ok(());
        }

        Err(Code::ManualStepRequired
            .error(format!("{} has to be done manually", action.doing()))
            .detail("the cluster cannot show whether this step is done")
            .help(format!("run the script above on `{}`", script.host))
            .help("to confirm it and continue: run the same command again, on a terminal"))
    }

    /// Refuses to go on if the unverified data of a member that the plan wipes cannot be renamed.
    pub(super) async fn check_data_can_be_renamed(
        &mut self,
        wipe: &Step,
        why: WhyUnverified,
    ) -> Result<(), Finding> {
        self.auxiliary.checked_wipes.insert(wipe.position);
        let Some(job) = Job::for_step(self.plan, wipe, &self.progress.last_observation) else {
            return Ok(());
        };
        let obstacle = self.obstacle_to_keeping(&job).await;
        obstacle.map_or(Ok(()), |obstacle| Err(obstacle.refusal(self.plan, &job, why)))
    }

    async fn obstacle_to_keeping(&self, wipe: &Job) -> Option<ObstacleToKeeping> {
        let data = self.backend.hosts().old_data(wipe).await;
        self.checked.obstacle_to_keeping(self.plan, wipe, &data)
    }

    /// Returns why a `wipe` job renames its data instead, or `None` if the job runs as planned.
    async fn reason_to_rename(&self, job: &Job) -> Option<WhyUnverified> {
        let member = job.live.as_ref().filter(|_| job.op().deletes_data())?;
        let why = reason_to_keep_data(&self.auxiliary.prepared, self.plan, member.id)?;
        // Without a `putAside` program, the operator would be asked to rename data that is gone.
        let is_gone =
            lacks_put_aside(self.plan, job) && self.obstacle_to_keeping(job).await.is_none();
        (!is_gone).then_some(why)
    }

    /// Waits for a started member's process, and fails if its settings differ from the file's. Settings that cannot be
    /// read only cause a warning.
    async fn await_settings(&mut self, start: &Job) -> Result<(), Finding> {
        let began = self.now();
        loop {
            let missing = match self.backend.hosts().check_started(start).await {
                Err(why) if why.is(Code::EtcdDidNotStart) => why,
                Err(why) if why.severity == Severity::Warning => {
                    self.history.warnings.push(why);
                    return Ok(());
                }
                checked => return checked,
            };

            if let Some(exit) = self.detect_exit().await {
                return Err(exit);
            }
            if self.now().saturating_sub(began) >= self.limits.step_timeout {
                let waited = format!("waited for {}", TimeSpan(self.limits.step_timeout));
                // This must be an error: a *not yet* finding would make the run restart the member again.
                return Err(missing.into_error().detail(waited));
            }

            self.operator.show(Event::Wait(&[missing]));
            self.rest(PROBE_INTERVAL).await;
        }
    }
}
