//! How a run calls the hooks. `auxiliary_tasks.rs` says when each is due.
//!
//! A member is recorded as out of service in the cluster before anything is done to it, and until `afterStart` has
//! succeeded. So a run that is killed leaves that hook to the next one.

use std::collections::BTreeSet;

use crate::apply::Event;
use crate::apply::operator::Operator;
use crate::apply::session::ApplySession;
use crate::base::finding::{Code, Finding};
use crate::base::help::HintTask;
use crate::base::text::Text;
use crate::live::backend::records::out_of_service;
use crate::live::backend::{Backend, Etcd as _, HostOperations as _, JournalLine};
use crate::model::cluster::member::MemberId;
use crate::model::cluster::observation::LiveMember;
use crate::model::topology::Hook;
use crate::plan::Step;
use crate::plan::hooks::HookCall;
use crate::plan::job::Job;

/// The hooks that a run has called, and those still due.
#[derive(Debug, Default)]
pub(super) struct HookState {
    /// The hooks that this run has called for each member. Taking a member out of service clears its `afterStart`
    /// entry, and returning it to service clears its `beforeStop` entry.
    pub called: BTreeSet<(Hook, MemberId)>,
    /// The members that `afterStart` is due for.
    pub out_of_service: BTreeSet<MemberId>,
}

impl<B: Backend, O: Operator + Send> ApplySession<'_, B, O> {
    pub(super) async fn return_to_service(&mut self, member: &LiveMember) -> Result<(), Finding> {
        let plan = self.plan;
        let name = plan.name(member);
        let step = plan.steps_with(Hook::AfterStart).find(|step| step.action.member == name);
        if let Err(failure) = self.call_hook(Hook::AfterStart, step, member).await {
            let changed = &mut self.auxiliary.changed;
            if failure.is(Code::HookFailed) && changed.tracked.contains_key(&member.id) {
                changed.failed_hook = Some(member.id);
            }
            return Err(failure);
        }
        self.auxiliary.changed.restart_clocks(member.id);

        Box::pin(self.confirm_lock()).await?;
        self.check_is_not_overtaken().await?;
        self.auxiliary.hooks.called.remove(&(Hook::BeforeStop, member.id));
        self.record_in_service(member.id).await;
        Ok(())
    }

    pub(super) async fn record_in_service(&mut self, member: MemberId) {
        self.auxiliary.hooks.out_of_service.remove(&member);
        out_of_service::delete(&*self.etcd, &self.progress.last_observation, member).await;
    }

    /// Finishes the hooks after any run, even a failed one: returns members to service where possible, and reports what
    /// is left to do.
    pub(super) async fn end_hooks(&mut self, failure: Option<&mut Finding>) -> Result<(), Finding> {
        let has_after_start = self.plan.hooks().program(Hook::AfterStart).is_some();
        let has_final_task = failure.is_none() && self.has_final_task();
        if !has_after_start && self.auxiliary.installs.records.0.is_empty() && !has_final_task {
            return Ok(());
        }

        self.wait_for_renewal().await;
        // Without the lock, another apply may be working on that member by now.
        let may_act = !self.lock.may_be_lost() && !self.limits.is_aborted();
        // The last observation may be older than a hook or an action that has failed.
        let is_observed = may_act && self.progress.observe(self.etcd.look().await).is_ok();
        if is_observed && failure.is_some() {
            self.operator.show(Event::Look(
                self.history.steps_done,
                Some(self.progress.last_observation.standing()),
            ));
        }

        // No lock is renewed without a leader, but no other apply can take it either.
        let may_put_back = !self.limits.is_aborted()
            && (may_act || self.progress.last_observation.leader.is_none());
        let is_complete = failure.is_none();
        if may_put_back && let Some(failure) = failure {
            self.put_back_after_failed_start(failure).await;
        }

        let returned = if is_observed { self.do_final_tasks().await } else { Ok(()) };
        self.name_untried_installs();
        let overdue = self.name_out_of_service();
        returned?;

        // The run is incomplete while `afterStart` is overdue, even if every step is done.
        if is_complete && let Some(member) = overdue {
            let message = format!("the `afterStart` hook has not run for {member}");
            return Err(Code::HookFailed
                .error(message)
                .help(HintTask::Repeat.say("run the same command again")));
        }
        Ok(())
    }

    /// Reports the members that stay out of service. Returns one whose `afterStart` hook is overdue, because the member
    /// is fit to serve or the plan includes that call.
    fn name_out_of_service(&mut self) -> Option<LiveMember> {
        let observation = &self.progress.last_observation;
        let left =
            || self.auxiliary.hooks.out_of_service.iter().filter_map(|id| observation.member(*id));
        for member in left() {
            let line = format!(
                "{member} is out of service until an apply finds it healthy, and runs `afterStart`"
            );
            self.operator.show(Event::Output(&line.into()));
        }

        let is_planned = |member: &LiveMember| {
            self.plan
                .steps_with(Hook::AfterStart)
                .any(|it| it.action.member == self.plan.name(member))
        };
        left().find(|member| self.plan.is_fit_for_service(member) || is_planned(member)).cloned()
    }

    /// Records that `afterStart` is due for a member. If the cluster cannot store the record, this machine does, so
    /// that an alarm does not block its own remedy.
    pub(super) async fn record_out_of_service(
        &mut self,
        member: &LiveMember,
    ) -> Result<(), Finding> {
        self.auxiliary.hooks.out_of_service.insert(member.id);
        self.auxiliary.hooks.called.remove(&(Hook::AfterStart, member.id));

        // Without a leader, the write would fail.
        if self.progress.last_observation.leader.is_none() {
            return out_of_service::defer(&*self.etcd, &self.progress.last_observation, member.id);
        }

        let Err(why) = out_of_service::write(&*self.etcd, member.id).await else { return Ok(()) };
        Box::pin(self.confirm_lock()).await?;
        out_of_service::defer(&*self.etcd, &self.progress.last_observation, member.id)?;
        self.show_and_journal(format!(
            "only this machine has recorded that `afterStart` is due for {member}: {why}"
        ))
    }

    /// Runs a hook. It counts as called even if it fails.
    pub(super) async fn call_hook(
        &mut self,
        hook: Hook,
        step: Option<&Step>,
        member: &LiveMember,
    ) -> Result<(), Finding> {
        self.auxiliary.hooks.called.insert((hook, member.id));
        let start = Job::start_of(self.plan, step, member, &self.progress.last_observation);
        self.run_hook_for(&HookCall { hook, version: None, start, prepare: None }, member).await
    }

    /// Runs a hook for a member of the cluster. `install` changes its host, so the run is recorded first: older plans
    /// are stale from then on.
    pub(super) async fn run_hook_for(
        &mut self,
        call: &HookCall,
        member: &LiveMember,
    ) -> Result<(), Finding> {
        let hook = call.hook;
        if matches!(hook, Hook::Install | Hook::BeforeReboot) {
            self.expect_restart_by_hook(member.id, &call.start.place().host);
        }
        if hook == Hook::Install {
            self.record_intent().await?;
        }
        self.run_hook(call, &member.to_string()).await
    }

    /// Runs a hook, and shows its output.
    pub(super) async fn run_hook(&mut self, call: &HookCall, member: &str) -> Result<(), Finding> {
        Box::pin(self.confirm_lock()).await?;
        let line = Text::from(format!("running the `{}` hook for {member}", call.hook));
        self.backend.write_journal(JournalLine::Remark(line.as_str()))?;
        self.operator.show(Event::Output(&line));
        // `prepare` begins no change of the cluster, so a run that ends after it has nothing to record.
        self.history.has_acted |= call.hook != Hook::Prepare;

        let say = &mut |line: Text| self.operator.show(Event::Output(&line));
        let running = self.backend.hosts().run_hook(self.plan, call, self.limits.step_timeout, say);
        let ended = self.limits.clone().unless_aborted(line.as_str(), running, &*self.etcd).await;
        ended.map_err(Finding::into_error)
    }
}
