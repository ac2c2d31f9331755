//! How a run calls the hooks. `plan/hooks.rs` says when each is due.
//!
//! A member is recorded as out of service in the cluster before anything is done to it, and until `afterStart` has
//! succeeded. So a run that is killed leaves that hook to the next one.

use std::collections::BTreeSet;

use crate::apply::live::deadline::unless_aborted;
use crate::apply::live::{Live, Operator};
use crate::apply::{Event, MAX_AGE};
use crate::base::finding::{Finding, Severity};
use crate::base::text::Text;
use crate::cluster::action::Action;
use crate::cluster::member::MemberId;
use crate::cluster::observation::LiveMember;
use crate::plan::Step;
use crate::plan::hooks::takes_out_of_service;
use crate::plan::job::Job;
use crate::topology::Hook;

/// What a run knows about its hooks.
#[derive(Debug, Default)]
pub(super) struct HookState {
    /// The hooks that this run has called for each member. `afterStart` and `beforeStop` undo each other.
    called: BTreeSet<(Hook, MemberId)>,
    /// The members that `afterStart` is due for.
    pub out_of_service: BTreeSet<MemberId>,
}

impl<O: Operator + Send> Live<'_, O> {
    /// Does the next thing that the hooks need before an action, and returns whether there was one.
    pub(super) async fn run_hook_before(&mut self, action: &Action) -> Result<bool, Finding> {
        let plan = self.plan;
        let step = plan.steps.iter().find(|step| step.action == *action);
        let Some((step, member)) = step.zip(self.progress.member(action).cloned()) else {
            return Ok(false);
        };
        if let Some(restart) = plan.installs_before(step)
            && let Some(restarted) = self.progress.member(&restart.action).cloned()
            && self.call(Hook::Install, Some(restart), &restarted).await?
        {
            return self.check_installed(restart).await.map(|()| true);
        }
        let leaves = takes_out_of_service(step, &self.progress.cluster());
        let is_recorded =
            (leaves || plan.puts_into_service(step)) && self.record_out_of_service(&member).await;
        Ok((leaves && self.call(Hook::BeforeStop, Some(step), &member).await?) || is_recorded)
    }

    /// Runs `afterStart` for the members that serve again, and returns whether there were any. `next` is the action that
    /// follows, whose member stays out of service.
    pub(super) async fn return_to_service(
        &mut self,
        next: Option<&Action>,
    ) -> Result<bool, Finding> {
        let (plan, seen) = (self.plan, self.progress.seen.clone());
        self.forget_removed().await;
        let mut has_called = false;
        for member in &seen.members {
            let (id, name) = (member.id, plan.name(member));
            let has_failed = self.hooks.called.contains(&(Hook::AfterStart, id));
            let is_due = self.hooks.out_of_service.contains(&id) && plan.is_fit_for_service(member);
            if !is_due || has_failed || next.is_some_and(|next| next.member == name) {
                continue;
            }
            let step = plan.steps_with(Hook::AfterStart).find(|step| step.action.member == name);
            has_called |= self.call(Hook::AfterStart, step, member).await?;
            self.hooks.called.remove(&(Hook::BeforeStop, id));
            self.record_in_service(id).await;
        }
        Ok(has_called)
    }

    /// Hooks know members by name. So `beforeStop` for a removed member may have drained the new one that has its name.
    async fn forget_removed(&mut self) {
        let seen = self.progress.seen.clone();
        for id in
            self.hooks.out_of_service.clone().into_iter().filter(|id| seen.member(*id).is_none())
        {
            let name = self.plan.base.member(id).and_then(|old| old.name.as_ref());
            if let Some(new) =
                seen.members.iter().find(|new| name.is_some() && new.name.as_ref() == name)
            {
                self.record_out_of_service(new).await;
            }
            self.record_in_service(id).await;
        }
    }

    async fn record_in_service(&mut self, member: MemberId) {
        self.hooks.out_of_service.remove(&member);
        self.access.cluster.record_in_service(member).await;
    }

    /// However a run ends, it leaves no member out of service that could serve.
    pub(super) async fn end_hooks(&mut self) -> Result<(), Finding> {
        // Another apply may be working on that member by now.
        let has_lost_lock =
            self.lock.held.as_ref().is_some_and(|lock| lock.check(MAX_AGE).is_err());
        if self.plan.hooks().program(Hook::AfterStart).is_none()
            || has_lost_lock
            || *self.access.interrupts.borrow() >= 2
        {
            return Ok(());
        }
        // The last observation may be older than a hook or an action that has failed.
        if self.progress.observe(self.access.cluster.look().await).is_ok() {
            self.return_to_service(None).await?;
        }
        let left = self.hooks.out_of_service.iter().filter_map(|id| self.progress.seen.member(*id));
        for member in left {
            let line = format!(
                "{member} is out of service until an apply finds it healthy, and runs `afterStart`"
            );
            self.operator.show(Event::Output(&line.into()));
        }
        Ok(())
    }

    /// Returns whether it has asked the cluster. An alarm prevents the record, and must not prevent its own remedy.
    async fn record_out_of_service(&mut self, member: &LiveMember) -> bool {
        if self.plan.hooks().program(Hook::AfterStart).is_none()
            || !self.hooks.out_of_service.insert(member.id)
        {
            return false;
        }
        self.hooks.called.remove(&(Hook::AfterStart, member.id));
        // Without a leader, the write would fail.
        if self.progress.seen.leader.is_none() {
            return false;
        }
        if let Err(why) = self.access.cluster.record_out_of_service(member.id, &self.holder).await {
            let line = format!(
                "if this run is killed, run `afterStart` for {member} by hand: it is not recorded ({why})"
            );
            self.operator.show(Event::Output(&line.into()));
        }
        true
    }

    /// Runs a hook unless it is not set or has been called, and returns whether it ran.
    async fn call(
        &mut self,
        hook: Hook,
        step: Option<&Step>,
        member: &LiveMember,
    ) -> Result<bool, Finding> {
        let job = Job::for_hook(self.plan, step, member, &self.progress.seen);
        let Some(job) = job.filter(|_| self.plan.hooks().program(hook).is_some()) else {
            return Ok(false);
        };
        if !self.hooks.called.insert((hook, member.id)) {
            return Ok(false);
        }
        let what = format!("{hook} {member}");
        let line = Text::from(format!("running the hook `{hook}` for {member}"));
        self.access.journal.remark(line.as_str())?;
        self.operator.show_hook(&line);
        let (interrupts, deadline) = (self.access.interrupts.clone(), self.deadline.for_action());
        let say = &mut |line: Text| self.operator.show(Event::Output(&line));
        let running = self.access.machines.run_hook(self.plan, hook, &job, self.step_timeout, say);
        let ended = unless_aborted(&what, Box::pin(running), interrupts, deadline).await;
        ended.map(|()| true).map_err(|failed| Finding { severity: Severity::Error, ..failed })
    }

    async fn check_installed(&mut self, step: &Step) -> Result<(), Finding> {
        let Some(job) = Job::for_step(self.plan, step, &self.progress.seen) else { return Ok(()) };
        Box::pin(self.access.machines.check_installed(&job)).await.map_err(|obstacle| {
            let member = &job.member;
            obstacle.detail(format!("{member} was not stopped, but its next start uses the etcd that the hook `install` has installed"))
        })
    }
}
