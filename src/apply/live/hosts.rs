//! A step on a machine: by the driver, or by a person with a script.

use crate::apply::Event;
use crate::apply::environment::Environment as _;
use crate::apply::live::{Live, Operator};
use crate::base::finding::Finding;
use crate::base::text::Text;
use crate::cluster::action::{Action, HostTask};
use crate::cluster::op::Op;
use crate::plan::job::Job;

impl<O: Operator + Send> Live<'_, O> {
    /// Does the work of a step on a machine, or has a person do it.
    pub(super) async fn work_on_host(&mut self, action: &Action) -> Result<(), Finding> {
        let mut job = Job::for_action(self.plan, action, &self.progress.seen).ok_or_else(|| {
            Finding::error("E0426", format!("{action} is not a host task of this plan"))
        })?;
        if let (Op::Wipe { at }, Some(live)) = (action.op(), &job.live)
            && self.prepared.keeps_data_of(self.plan, live.id)
        {
            let why = "gave no hash, so its data is renamed; `--no-verify` would wipe it";
            self.tell(&format!("{live} {why}").into())?;
            job.task = HostTask::PutAside { at: at.clone(), cluster: self.plan.base.cluster_id };
        }
        self.record_outage(action).await?;
        if matches!(action.op(), Op::MoveData { .. })
            && self.plan.streamed_move(&action.member).is_some()
        {
            return self.move_data(&job).await;
        }
        let Some(script) = self.access.machines.by_hand(&job) else {
            let mut on_line = |line: Text| self.operator.show(Event::Output(&line));
            let (machines, seen) = (&self.access.machines, &self.progress.seen);
            Box::pin(machines.put_aside_removed(&job, seen, &mut on_line)).await?;
            return machines.perform(&job, &mut on_line).await;
        };
        self.note(Event::Script(&script))?;
        // The cluster shows a new process, but not whether the script started it or it was restarted after a crash.
        let is_shown = self.progress.shows(action);
        if (is_shown && !action.op().restarts()) || self.operator.confirm().await {
            return Ok(());
        }
        if is_shown {
            let line = format!(
                "there is no terminal to confirm this, so the next new process of {} counts as the restart",
                action.member
            );
            self.operator.show(Event::Output(&line.into()));
            return Ok(());
        }
        Err(Finding::error("E0426", format!("{action} has to be done by hand"))
            .detail("the cluster cannot show whether this step is done")
            .help(format!("run the script above on `{}`", script.host))
            .help("to confirm it and continue: run the same command again, on a terminal"))
    }
}
