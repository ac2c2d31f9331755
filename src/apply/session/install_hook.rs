//! How a run changes the etcd of an existing member: by the `install` hook, or else from `install.from`.
//! `plan/install_hook.rs` says when that is due.
//!
//! ```text
//! record it -> install -> check the host -> … the step … -> the member runs that version -> delete the record
//! ```
//!
//! The hook may restart etcd. It runs only once the safety rules allow its step, so leadership has moved by then.

use std::collections::{BTreeMap, BTreeSet};

use crate::apply::Event;
use crate::apply::operator::Operator;
use crate::apply::session::ApplySession;
use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintPremise, HintSubcommand, HintTask};
use crate::base::version::Version;
use crate::live::backend::records::installs;
use crate::live::backend::{Backend, HostOperations as _};
use crate::model::cluster::member::Name;
use crate::model::cluster::observation::LiveMember;
use crate::model::evidence::installs::{InstallRecord, InstallRecords};
use crate::model::topology::Hook;
use crate::plan::hooks::HookCall;
use crate::plan::job::Job;
use crate::plan::provisioning::{Binaries, BinarySource, Provision};
use crate::plan::{Plan, Step};
use crate::planner::host_readiness::verdict::HostCheck;

/// The calls of the `install` hook by this run and by earlier ones.
#[derive(Debug, Default)]
pub(super) struct InstallState {
    /// The cluster's records of `install` calls, by host, plus this run's calls that could not be recorded.
    pub records: InstallRecords,
    /// The members for which this run has called the `install` hook.
    pub called: BTreeSet<Name>,
    /// What `install.from` puts on each member's host.
    provisions: BTreeMap<Name, Provision>,
}

impl InstallState {
    pub(super) fn note_check(&mut self, checked: &HostCheck) {
        self.provisions.clone_from(&checked.provisions.installs);
    }

    /// Whether a member that the plan installs etcd for is still waiting. `install.from` leaves containers alone.
    pub(super) fn is_due(&self, plan: &Plan, member: &Name) -> bool {
        !self.called.contains(member)
            && (!plan.installs_releases() || self.provisions.contains_key(member))
    }
}

/// The step that the `install` hook is called for, with its member and its job.
struct InstallTarget<'a> {
    step: &'a Step,
    member: &'a LiveMember,
    job: Job,
}

impl<B: Backend, O: Operator + Send> ApplySession<'_, B, O> {
    /// Runs the `install` hook before a step, and checks the etcd that it has installed.
    pub(super) async fn install(
        &mut self,
        step: &Step,
        member: &LiveMember,
        version: Version,
    ) -> Result<(), Finding> {
        self.auxiliary.installs.called.insert(step.action.member.clone());
        let Some(job) = Job::for_step(self.plan, step, &self.progress.last_observation) else {
            return Ok(());
        };
        let at = &InstallTarget { step, member, job: self.checked.approve(job) };
        self.record_install(version, at).await?;

        let installed = match self.call_install(version, at).await {
            Ok(()) => self.backend.hosts().check_installed(&at.job).await,
            failed => failed,
        };

        let Err(failure) = installed else { return Ok(()) };
        if let Some(newer) = self.plan.version_to_put_back(step)
            && !self.limits.is_aborted()
        {
            return Err(self.put_back(newer, at, failure).await);
        }

        let Some(runs) = member.version else { return Err(failure) };
        Err(failure.detail(format!(
            "{member} was not stopped by etcdplan; if it is down and cannot start, install etcd {runs} there again"
        )))
    }

    /// Reinstalls the newer etcd for a member that failed to start with the older one in a downgrade. Only some drivers
    /// can test the older etcd's flags before the restart.
    pub(super) async fn put_back_after_failed_start(&mut self, failure: &mut Finding) {
        let plan = self.plan;
        let observation = self.progress.last_observation.clone();
        let unproven = self.auxiliary.installs.records.unproven(&observation);
        let is_untried = |step: &&Step| {
            let member = step.member_id.and_then(|id| observation.member(id));
            let Some(install) = member.and_then(|member| unproven.of(member)) else { return false };
            self.auxiliary.installs.called.contains(&step.action.member)
                && Some(install.version) == plan.version_to_install(step)
        };

        let Some(step) = plan.steps.iter().find(is_untried) else { return };
        if let Some(member) = self.progress.member(&step.action).cloned()
            && member.endpoint.is_none()
            && !member.connected
            && let Some(newer) = plan.version_to_put_back(step)
            && let Some(job) = Job::for_step(plan, step, &observation)
        {
            let at = &InstallTarget { step, member: &member, job };
            *failure = self.put_back(newer, at, failure.clone()).await;
        }
    }

    pub(super) async fn forget_install(&mut self, host: &str) {
        self.auxiliary.installs.records.0.remove(host);
        installs::delete(&*self.etcd, host).await;
    }

    /// Reports each member that may be unable to start after the `install` hook, unless the plan already warned about
    /// it.
    pub(super) fn name_untried_installs(&mut self) {
        let observation = &self.progress.last_observation;
        let warnings =
            self.auxiliary.installs.records.unproven(observation).warnings(&observation.members);
        for warning in warnings.into_iter().filter(|warning| !self.plan.findings.contains(warning))
        {
            let line = format!("{}: `etcdplan explain {}`", warning.message.as_str(), warning.code);
            self.operator.show(Event::Output(&line.into()));
        }
    }

    /// Records in the cluster that the `install` hook runs on a host.
    ///
    /// A failed write is ignored if a record exists, or if the member is down: its version counts as unknown anyway,
    /// and an alarm must not block its repair.
    async fn record_install(
        &mut self,
        version: Version,
        at: &InstallTarget<'_>,
    ) -> Result<(), Finding> {
        let InstallTarget { member, job, .. } = at;
        let host = &job.place().host;
        let install = InstallRecord::new(version, member);
        let is_marked = self
            .auxiliary
            .installs
            .records
            .unproven(&self.progress.last_observation)
            .of(member)
            .is_some();

        if let Err(why) = installs::write(&*self.etcd, host, install).await
            && member.health.may_run()
            && !is_marked
        {
            let finding = Code::CannotRecordInstall
                .error(format!("cannot record that the `install` hook runs for {member}"));
            return Err(finding
                .detail(why)
                .help(
                    HintPremise::OutOfSpace
                        .when("if the cluster is out of space")
                        .run(HintSubcommand::Apply.with([HintFlag::FreeSpace])),
                )
                .help(HintTask::Repeat.say("run the same command again")));
        }

        self.auxiliary.installs.records.0.insert(host.clone(), install);
        Ok(())
    }

    async fn call_install(
        &mut self,
        version: Version,
        at: &InstallTarget<'_>,
    ) -> Result<(), Finding> {
        let InstallTarget { step, member, job } = at;
        if let Some(provision) = self.auxiliary.installs.provisions.get(&step.action.member) {
            let mut provision = provision.clone();
            if self.plan.version_to_install(step) != Some(version) {
                provision.binaries = self.previous_binaries(job, version);
            }
            self.record_intent().await?;
            self.history.has_acted = true;
            return Box::pin(self.provide(&[&provision])).await.map(drop);
        }

        let start = if step.op().restarts() {
            Job::start_of(self.plan, Some(step), member, &self.progress.last_observation)
        } else {
            job.clone()
        };
        let call = HookCall { hook: Hook::Install, version: Some(version), start, prepare: None };
        self.run_hook_for(&call, member).await
    }

    /// Returns the binaries that an install has replaced on the host of a job.
    fn previous_binaries(&self, job: &Job, version: Version) -> Option<Binaries> {
        let program = job.facts(self.checked.sites()?)?.supervisor.plain_unit()?.program.clone()?;
        Some(Binaries {
            version,
            program,
            source: BinarySource::Previous,
            packaged: BTreeSet::new(),
        })
    }

    /// Installs the newer etcd again, after the older one has failed in a downgrade. Returns that failure with the
    /// result.
    async fn put_back(
        &mut self,
        newer: Version,
        at: &InstallTarget<'_>,
        failure: Finding,
    ) -> Finding {
        let member = at.member;
        // The host is recorded already, so this does not fail.
        let _ = self.record_install(newer, at).await;
        match self.call_install(newer, at).await {
            Ok(()) => {
                failure.detail(format!("etcd {newer} is installed on the host of {member} again"))
            }
            Err(also) => failure
                .detail(format!("etcd {newer} could not be put back: {}", also.message.as_str()))
                .help(Hint::install_there(newer)),
        }
    }
}
