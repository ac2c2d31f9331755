//! Ends the stall of a new learner with one restart.
//!
//! A member serves only once it has applied the entry that publishes its name. If that entry arrives inside the
//! leader's snapshot, nothing wakes the member, and it proposes the entry again after 7 s. A new process proposes it at
//! once.

use std::time::Duration;

use crate::apply::Event;
use crate::apply::operator::Operator;
use crate::apply::run_loop::RunEnvironment as _;
use crate::apply::session::ApplySession;
use crate::base::finding::Finding;
use crate::base::text::Text;
use crate::base::url::Url;
use crate::live::backend::{Backend, Clock as _, Etcd as _, HostOperations as _};
use crate::model::evidence::examination::Contact;
use crate::plan::job::Job;

/// How long after its start a stalled learner is still worth restarting.
///
/// A later restart could collide with etcd's own retry. The time counts from the beginning of the start's job, because
/// the restart's job takes as long to reach etcd.
const WORTHWHILE: Duration = Duration::from_secs(5);

/// The pause between two checks of whether a new learner has installed the leader's snapshot.
const INTERVAL: Duration = Duration::from_millis(50);

/// How soon a learner must serve after installing its snapshot, or else it counts as stalled.
const GRACE: Duration = Duration::from_millis(150);

impl<B: Backend, O: Operator + Send> ApplySession<'_, B, O> {
    /// Restarts a new learner if it stalls right after its start. A learner has no vote and no clients, so no hook is
    /// due.
    pub(super) async fn restart_if_stalled(
        &mut self,
        start: &Job,
        began: Duration,
    ) -> Result<(), Finding> {
        let step = self.plan.steps.iter().find(|step| Some(step.number) == start.step);
        let url = start.entry.iter().flat_map(|it| &it.client_urls).find(|url| !url.is_socket());
        let (Some(step), Some(url), Some(learner)) = (step, url, &start.live) else {
            return Ok(());
        };

        if !self.plan.may_restart_learner(step) || !start.is_new() {
            return Ok(());
        }

        let end = began + WORTHWHILE;
        if !self.stalls(start, url, end).await {
            return Ok(());
        }
        // Somebody else may have promoted it, or this process may have been suspended.
        if !self.etcd.is_learner(learner.id).await || self.now() >= end {
            return Ok(());
        }

        self.confirm_lock().await?;
        self.show_and_journal(format!(
            "restarting {}: etcd has stalled after its snapshot",
            start.member
        ))?;
        let mut on_line = |line: Text| self.operator.show(Event::Output(&line));
        self.backend
            .hosts()
            .perform(&start.restart(), &self.progress.last_observation, &mut on_line)
            .await
    }

    /// Whether the learner is stalled: it installs a snapshot before `end`, and its client URL still hangs `GRACE`
    /// later.
    async fn stalls(&self, start: &Job, url: &Url, end: Duration) -> bool {
        while self.now() < end
            && let Some(is_installed) = self.backend.hosts().has_installed_snapshot(start).await
        {
            if is_installed {
                // As in `wake_started_member`.
                self.etcd.append_entry().await;
                return self.etcd.contact(url, GRACE).await == Contact::Hangs;
            }
            match self.etcd.contact(url, INTERVAL).await {
                Contact::Answers | Contact::Blocked => break,
                Contact::Fails => self.etcd.sleep(INTERVAL).await,
                Contact::Hangs => {}
            }
        }
        false
    }
}
