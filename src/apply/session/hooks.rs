//! How a run calls the hooks. `plan/hooks.rs` says when each is due.
//!
//! A member is recorded as out of service in the cluster before anything is done to it, and until `afterStart` has
//! succeeded. So a run that is killed leaves that hook to the next one.

use std::collections::BTreeSet;

use crate::apply::Event;
use crate::apply::operator::Operator;
use crate::apply::session::Session;
use crate::backend::keys::out_of_service;
use crate::backend::{Backend, Etcd as _, Hosts as _, JournalLine};
use crate::base::finding::{Finding, Severity, code};
use crate::base::text::Text;
use crate::cluster::action::Action;
use crate::cluster::member::MemberId;
use crate::cluster::observation::LiveMember;
use crate::cluster::op::Op;
use crate::plan::Step;
use crate::plan::hooks::{HookCall, takes_out_of_service};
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

impl<B: Backend, O: Operator + Send> Session<'_, B, O> {
    /// Does the next thing that the hooks need before an action, and returns whether there was one.
    pub(super) async fn run_hook_before(&mut self, action: &Action) -> Result<bool, Finding> {
        let plan = self.plan;
        let step = plan.steps.iter().find(|step| step.action == *action);
        let Some((step, member)) = step.zip(self.progress.member(action).cloned()) else {
            return Ok(false);
        };
        if self.install_before(step, &member).await? {
            return Ok(true);
        }
        if matches!(step.op(), Op::Reboot { .. }) {
            self.check_may_reboot(&member).await?;
        }
        let leaves = takes_out_of_service(step, &self.progress.cluster());
        let is_recorded =
            (leaves || plan.puts_into_service(step)) && self.record_out_of_service(&member).await;
        Ok((leaves && self.call_hook(Hook::BeforeStop, Some(step), &member).await?)
            || is_recorded
            || (matches!(step.op(), Op::Reboot { .. })
                && Box::pin(self.prepare_reboot(step, &member)).await?))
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
            let may_go_down = self.reboots.record.is_requested(id);
            if !is_due || has_failed || may_go_down || next.is_some_and(|next| next.member == name)
            {
                continue;
            }
            let step = plan.steps_with(Hook::AfterStart).find(|step| step.action.member == name);
            has_called |= self.call_hook(Hook::AfterStart, step, member).await?;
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
        out_of_service::delete(&*self.etcd, member).await;
    }

    /// However a run ends, it leaves no member out of service that could serve, and names what is left to do.
    pub(super) async fn end_hooks(&mut self, failure: Option<&mut Finding>) -> Result<(), Finding> {
        let has_after_start = self.plan.hooks().program(Hook::AfterStart).is_some();
        if !has_after_start && self.installs.records.0.is_empty() {
            return Ok(());
        }
        self.wait_for_renewal().await;
        // Without the lock, another apply may be working on that member by now.
        let may_act = !self.lock.may_be_lost() && *self.interrupts.borrow() < 2;
        // The last observation may be older than a hook or an action that has failed.
        let is_seen = may_act && self.progress.observe(self.etcd.look().await).is_ok();
        if is_seen && failure.is_some() {
            self.operator.show(Event::Look(self.steps_done, Some(self.progress.seen.standing())));
        }
        // No lock is renewed without a leader, but no other apply can take it either.
        let may_put_back =
            *self.interrupts.borrow() < 2 && (may_act || self.progress.seen.leader.is_none());
        let is_complete = failure.is_none();
        if may_put_back && let Some(failure) = failure {
            self.put_back_after_failed_start(failure).await;
        }
        let mut returned = Ok(false);
        if is_seen {
            self.forget_proven_installs().await;
            returned = self.return_to_service(None).await;
        }
        self.name_untried_installs();
        let could_serve = self.name_out_of_service();
        returned?;
        // Every step may be done, but then the run is not.
        match could_serve.filter(|_| is_complete) {
            Some(member) => Err(Finding::error(
                code::HOOK_FAILED,
                format!("the hook `afterStart` has not run for {member}"),
            )
            .help("run the same command again")),
            None => Ok(()),
        }
    }

    /// Names the members that stay out of service. Returns one of them that could serve.
    fn name_out_of_service(&mut self) -> Option<LiveMember> {
        let seen = &self.progress.seen;
        let left = || self.hooks.out_of_service.iter().filter_map(|id| seen.member(*id));
        for member in left() {
            let line = format!(
                "{member} is out of service until an apply finds it healthy, and runs `afterStart`"
            );
            self.operator.show(Event::Output(&line.into()));
        }
        left().find(|member| self.plan.is_fit_for_service(member)).cloned()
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
        if let Err(why) = out_of_service::write(&*self.etcd, member.id).await {
            let line = format!(
                "if this run is killed, run `afterStart` for {member} by hand: it is not recorded ({why})"
            );
            self.operator.show(Event::Output(&line.into()));
        }
        true
    }

    /// Runs a hook unless it is not set or has been called, and returns whether it ran.
    pub(super) async fn call_hook(
        &mut self,
        hook: Hook,
        step: Option<&Step>,
        member: &LiveMember,
    ) -> Result<bool, Finding> {
        if self.plan.hooks().program(hook).is_none() || !self.hooks.called.insert((hook, member.id))
        {
            return Ok(false);
        }
        let start = Job::start_of(self.plan, step, member, &self.progress.seen);
        self.run_hook(&HookCall { hook, version: None, start }, member).await.map(|()| true)
    }

    /// `install` changes a host, so the run is recorded first: older plans are stale from then on.
    pub(super) async fn run_hook(
        &mut self,
        call: &HookCall,
        member: &LiveMember,
    ) -> Result<(), Finding> {
        let hook = call.hook;
        if hook == Hook::Install {
            self.record_intent().await?;
        }
        let what = format!("{hook} {member}");
        let line = Text::from(format!("running the hook `{hook}` for {member}"));
        self.backend.write_journal(JournalLine::Remark(line.as_str()))?;
        self.operator.show(Event::Output(&line));
        self.has_acted = true;
        let say = &mut |line: Text| self.operator.show(Event::Output(&line));
        let running = self.backend.hosts().run_hook(self.plan, call, self.step_timeout, say);
        let ended = self
            .deadline
            .unless_aborted(&what, running, self.interrupts.clone(), &*self.etcd)
            .await;
        ended.map_err(|failed| Finding { severity: Severity::Error, ..failed })
    }
}
