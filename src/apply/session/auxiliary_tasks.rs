//! The auxiliary tasks around a step, as one ordered list. Choosing one is pure; `do_auxiliary_task` performs
//! it.
//!
//! ```text
//! observe -> Run::next: the action is safe -> auxiliary_tasks::next -> none is due -> act
//!    ^                                             |
//!    └──────────────── do the task <───────────────┘
//! ```

use std::collections::{BTreeSet, VecDeque};

use crate::apply::session::api_servers::ApiServerState;
use crate::apply::session::canaries::{CanaryGate, CanaryWatch, WatchTimer};
use crate::apply::session::changed_members::ChangedMembers;
use crate::apply::session::downgrade_conversions::ConvertedMembers;
use crate::apply::session::evidence::{GatheredEvidence, StartEvidenceRequest};
use crate::apply::session::hooks::HookState;
use crate::apply::session::install_hook::InstallState;
use crate::apply::session::prepare_hook::PrepareState;
use crate::apply::session::reboot::RebootState;
use crate::apply::session::skipped_restarts::SkipState;
use crate::apply::session::write_check::WriteCheck;
use crate::base::finding::{Code, Finding};
use crate::base::help::HintTask;
use crate::base::version::Version;
use crate::model::cluster::action::Action;
use crate::model::cluster::member::{Health, MemberId, Role};
use crate::model::cluster::observation::LiveMember;
use crate::model::cluster::op::Op;
use crate::model::topology::Hook;
use crate::plan::api_servers::PausedApiServer;
use crate::plan::hooks::takes_out_of_service;
use crate::plan::preparation::{CompletedPreparations, Preparation};
use crate::plan::provisioning::Provision;
use crate::plan::purpose::PlanPurpose;
use crate::plan::{Plan, Step};
use crate::planner::host_readiness::delete_or_rename_data::{WhyUnverified, reason_to_keep_data};
use crate::planner::likely_mistakes::unasked_upgrade::{check_promotion, check_version_of_started};
use crate::planner::progress::Progress;

/// An auxiliary task of a run that is not a step of the plan, such as a hook or a check.
#[derive(Debug)]
pub(super) enum AuxiliaryTask<'p> {
    /// Deletes the record of the `install` hook for a host whose member has started since.
    ForgetInstall {
        host: String,
    },
    /// Deletes the record that a removed member is out of service.
    ForgetRemoved(MemberId),
    /// Finds the restarts whose members already run with the file's settings.
    SkipNeedlessRestarts,
    /// Begins to track a member that an earlier run has changed.
    Track(LiveMember),
    CheckWrites(LiveMember, WriteCheck),
    Watch(CanaryWatch),
    /// Runs `afterStart`, and deletes the record that the member is out of service.
    ReturnToService(LiveMember),
    /// Lets the operator hold the run before this action.
    Pause(Action),
    /// Writes the TLS files of the next member that needs new ones, and confirms them.
    Renew,
    /// Prepares the hosts of these starts, and checks the hosts and the cluster again.
    PrepareHosts(Vec<&'p Step>),
    StartApiServer(PausedApiServer<'p>),
    StopApiServers,
    /// Waits until the API servers that were ready are ready again.
    AwaitApiServers(Action),
    /// Gathers the evidence that a start is judged by.
    GatherEvidence(StartEvidenceRequest),
    Prepare(Preparation),
    /// Checks that this `wipe` step can rename its unverified data instead.
    CheckDataCanBeRenamed(&'p Step, WhyUnverified),
    /// Ends a downgrade in a recovered cluster that runs an etcd before 3.6, which does not report downgrades.
    EndUnseenDowngrade(&'p Step, Version),
    /// Installs etcd, and checks the result.
    Install(&'p Step, LiveMember, Version),
    /// Ends the run.
    Refuse(Finding),
    /// Records which reboots are due and done, which also proves that the cluster can record the next one.
    RecordReboots,
    RecordOutOfService(LiveMember),
    RunHook(Hook, &'p Step, LiveMember),
    /// Checks that the member would come back from a reboot.
    CheckHost(&'p Step, LiveMember),
}

/// The progress of a run's auxiliary tasks.
#[derive(Debug, Default)]
pub(super) struct AuxiliaryTaskState {
    /// The last action that the operator has allowed.
    pub allowed: Option<Action>,
    pub evidence: GatheredEvidence,
    pub prepared: CompletedPreparations,
    /// The numbers of the `wipe` steps that were checked for renaming their data.
    pub checked_wipes: BTreeSet<usize>,
    pub conversions: ConvertedMembers,
    pub has_awaited_downgrade: bool,
    pub hooks: HookState,
    pub installs: InstallState,
    pub prepare: PrepareState,
    /// The TLS files of existing members that are yet to be written.
    pub renewals: VecDeque<Provision>,
    pub reboots: RebootState,
    pub api_servers: ApiServerState,
    pub changed: ChangedMembers,
    pub watch_timer: WatchTimer,
    pub skips: SkipState,
}

/// The point in a run at which an auxiliary task is chosen.
#[derive(Clone, Copy)]
pub(super) enum RunPhase<'a> {
    BeforeAction(&'a Action),
    BeforeSuccess,
    /// The run has ended, perhaps with an error, and only cleans up.
    Ended,
}

/// Returns the next auxiliary task that is due. The hooks come late in the list, so that a member is out of service for
/// as short a time as possible.
pub(super) fn next<'p>(
    progress: &Progress<'p>,
    state: &AuxiliaryTaskState,
    steps_done: usize,
    phase: RunPhase<'_>,
) -> Option<AuxiliaryTask<'p>> {
    let list = [
        // Which steps are needed at all.
        AuxiliaryTaskContext::skip_needless_restarts,
        // What earlier steps have left.
        AuxiliaryTaskContext::forget_install,
        AuxiliaryTaskContext::forget_removed,
        AuxiliaryTaskContext::track,
        AuxiliaryTaskContext::check_writes,
        AuxiliaryTaskContext::return_to_service,
        AuxiliaryTaskContext::start_api_server,
        AuxiliaryTaskContext::watch,
        // What the next action needs.
        AuxiliaryTaskContext::leave_to_kubeadm,
        AuxiliaryTaskContext::refuse_unconverted,
        AuxiliaryTaskContext::refuse_unasked_upgrade,
        AuxiliaryTaskContext::check_data_can_be_renamed,
        AuxiliaryTaskContext::pause,
        AuxiliaryTaskContext::renew,
        AuxiliaryTaskContext::prepare_hosts,
        AuxiliaryTaskContext::await_api_servers,
        AuxiliaryTaskContext::end_unseen_downgrade,
        AuxiliaryTaskContext::gather_evidence,
        AuxiliaryTaskContext::prepare,
        AuxiliaryTaskContext::stop_api_servers,
        AuxiliaryTaskContext::install,
        AuxiliaryTaskContext::refuse_second_reboot,
        AuxiliaryTaskContext::record_reboots,
        AuxiliaryTaskContext::record_out_of_service,
        AuxiliaryTaskContext::before_stop,
        AuxiliaryTaskContext::before_reboot,
        AuxiliaryTaskContext::check_host,
    ];

    let action = if let RunPhase::BeforeAction(action) = phase { Some(action) } else { None };
    let gate = CanaryGate { progress, changed: &state.changed, steps_done, action };
    let has_ended = matches!(phase, RunPhase::Ended) || state.changed.failed.is_some();
    let gate = if has_ended { None } else { Some(gate) };
    let context = AuxiliaryTaskContext { plan: progress.plan, progress, state, action, gate };
    list.into_iter().find_map(|if_due| if_due(&context))
}

/// The inputs that decide which auxiliary task is due. Each method listed in `next` returns its task only if it is due.
struct AuxiliaryTaskContext<'a, 'p> {
    plan: &'p Plan,
    progress: &'a Progress<'p>,
    state: &'a AuxiliaryTaskState,
    action: Option<&'a Action>,
    /// The canary checks, or `None` once the run has ended or a member has failed.
    gate: Option<CanaryGate<'a, 'p>>,
}

impl<'p> AuxiliaryTaskContext<'_, 'p> {
    fn skip_needless_restarts(&self) -> Option<AuxiliaryTask<'p>> {
        let is_due = self.action.is_some()
            && !self.state.skips.is_decided
            && self.plan.skippable_steps().next().is_some();
        is_due.then_some(AuxiliaryTask::SkipNeedlessRestarts)
    }

    /// Picks an `install` record to delete because its member has started since. A start by this run counts with any
    /// version, because no hook is running while this run holds the lock.
    fn forget_install(&self) -> Option<AuxiliaryTask<'p>> {
        let (host, _) = self.state.installs.records.0.iter().find(|(host, install)| {
            install.is_proven(&self.progress.last_observation) || self.has_started_on(host)
        })?;
        Some(AuxiliaryTask::ForgetInstall { host: host.clone() })
    }

    /// Picks a removed member whose out-of-service record can be deleted.
    ///
    /// A new member with the same name is first recorded as out of service: hooks know members by name, so `beforeStop`
    /// may have drained it.
    fn forget_removed(&self) -> Option<AuxiliaryTask<'p>> {
        let observation = &self.progress.last_observation;
        let out_of_service = &self.state.hooks.out_of_service;
        let removed = *out_of_service.iter().find(|id| observation.member(**id).is_none())?;
        if let Some(name) = self.plan.member(removed).and_then(|old| old.name.as_ref())
            && let Some(new) =
                observation.members.iter().find(|new| new.name.as_ref() == Some(name))
            && !out_of_service.contains(&new.id)
        {
            return Some(AuxiliaryTask::RecordOutOfService(new.clone()));
        }
        Some(AuxiliaryTask::ForgetRemoved(removed))
    }

    fn track(&self) -> Option<AuxiliaryTask<'p>> {
        self.gate.as_ref()?.untracked_member().cloned().map(AuxiliaryTask::Track)
    }

    /// Picks a tracked voter that still needs its write check. A learner accepts no writes, so it is checked once it
    /// votes.
    fn check_writes(&self) -> Option<AuxiliaryTask<'p>> {
        let tracked = &self.gate.as_ref()?.changed.tracked;
        self.progress.last_observation.members.iter().find_map(|member| {
            let state = tracked.get(&member.id)?.write_check;
            let is_due = state != WriteCheck::Done
                && member.role == Role::Voter
                && member.endpoint.is_some()
                && self.progress.last_observation.leader.is_some();
            is_due.then(|| AuxiliaryTask::CheckWrites(member.clone(), state))
        })
    }

    fn watch(&self) -> Option<AuxiliaryTask<'p>> {
        self.gate.as_ref()?.next_watch().map(AuxiliaryTask::Watch)
    }

    /// Picks a member for which `afterStart` is due. Skips the member of the next action, a failed member, and one
    /// whose host may still reboot.
    fn return_to_service(&self) -> Option<AuxiliaryTask<'p>> {
        let is_due = |member: &&LiveMember| {
            self.state.hooks.out_of_service.contains(&member.id)
                && self.has_yet_to_call(Hook::AfterStart, member)
                && self.plan.is_fit_for_service(member)
                && !self.state.changed.has_failed(&self.plan.name(member))
                && !self.state.reboots.record.is_requested(member.id)
                && self.action.is_none_or(|next| next.member != self.plan.name(member))
        };
        self.progress
            .last_observation
            .members
            .iter()
            .find(is_due)
            .cloned()
            .map(AuxiliaryTask::ReturnToService)
    }

    fn start_api_server(&self) -> Option<AuxiliaryTask<'p>> {
        let done = self.planned()?.position - 1;
        self.state.api_servers.next_start(self.progress, done).map(AuxiliaryTask::StartApiServer)
    }

    /// Refuses to add a member that `kubeadm join` must add.
    fn leave_to_kubeadm(&self) -> Option<AuxiliaryTask<'p>> {
        let add = self.action.filter(|action| matches!(action.op(), Op::AddLearner { .. }))?;
        let refusal = self.state.api_servers.known.left_to_kubeadm.get(&add.member)?;
        Some(AuxiliaryTask::Refuse(refusal.clone()))
    }

    /// Requests a wait for the API servers before a member goes down or leadership moves. The repair of a member that
    /// is not serving does not wait.
    fn await_api_servers(&self) -> Option<AuxiliaryTask<'p>> {
        let action = self.action?;
        let state = &self.state.api_servers;
        let is_due = !state.known.api_servers.is_empty()
            && matches!(self.plan.purpose(), PlanPurpose::Change | PlanPurpose::Upkeep)
            && (action.op().takes_down() || matches!(action.op(), Op::MoveLeader { .. }))
            && matches!(self.progress.member(action)?.health, Health::Healthy | Health::Isolated)
            && state.ready_for.as_ref() != Some(action);
        is_due.then(|| AuxiliaryTask::AwaitApiServers(action.clone()))
    }

    fn stop_api_servers(&self) -> Option<AuxiliaryTask<'p>> {
        let is_due = self.plan.paused_api_servers().next().is_some()
            && self.planned()?.position <= self.plan.first_start_of_restored()?.position
            && !self.state.api_servers.has_stopped;
        is_due.then_some(AuxiliaryTask::StopApiServers)
    }

    /// Refuses to downgrade a member that may not have converted its data. A record of the `install` hook also proves
    /// the conversion, because a run calls that hook only afterwards.
    fn refuse_unconverted(&self) -> Option<AuxiliaryTask<'p>> {
        let (step, member) = self.step()?;
        if self.state.installs.records.of(member).is_some() {
            return None;
        }
        let version = step.op().started_version(self.plan.topology.cluster.version)?;
        let refusal =
            self.state.conversions.refusal(version, member, &self.progress.last_observation)?;
        Some(AuxiliaryTask::Refuse(refusal))
    }

    /// Refuses to continue the plan once a member turns out to run a later minor version than the file asks for. A
    /// failed step is still undone.
    fn refuse_unasked_upgrade(&self) -> Option<AuxiliaryTask<'p>> {
        let done = self.gate.as_ref()?.steps_done;
        if self.action.is_some() && self.planned().is_none() {
            return None;
        }

        let (plan, cluster) = (self.plan, self.progress.cluster());
        let promotion = self.action.filter(|action| action.op() == &Op::Promote);
        let refusal = match promotion {
            Some(promotion) => check_promotion(plan, &cluster, &promotion.member),
            None => plan
                .steps
                .iter()
                .take(done)
                .find_map(|step| check_version_of_started(plan, &cluster, step)),
        };
        refusal.map(AuxiliaryTask::Refuse)
    }

    fn pause(&self) -> Option<AuxiliaryTask<'p>> {
        let action = self.action?;
        (self.state.allowed.as_ref() != Some(action)).then(|| AuxiliaryTask::Pause(action.clone()))
    }

    /// Requests a renewal before any step. None delays the undoing of a failed step.
    fn renew(&self) -> Option<AuxiliaryTask<'p>> {
        let is_due = self.gate.is_some() && !self.is_undoing() && !self.state.renewals.is_empty();
        is_due.then_some(AuxiliaryTask::Renew)
    }

    /// Picks the hosts that must be prepared before the next action, of which a hook takes one at a time. Nothing
    /// delays the undoing of a failed step, and no join delays a restore that was interrupted with the cluster down.
    fn prepare_hosts(&self) -> Option<AuxiliaryTask<'p>> {
        let (plan, done) = (self.plan, self.gate.as_ref()?.steps_done);
        if self.action.is_none() || self.is_undoing() {
            return None;
        }

        let is_down = plan.is_recovery() && self.progress.last_observation.leader.is_none();
        let is_due = |start: &&Step| {
            start.position > done
                && plan.step_after_prepare(start) <= done + 1
                && !(is_down && plan.is_join(start))
                && self.state.prepare.is_due(&start.action.member)
        };
        let at_once = if plan.provisions_new_hosts() { usize::MAX } else { 1 };
        let starts: Vec<_> = plan.starts_to_prepare().filter(is_due).take(at_once).collect();
        (!starts.is_empty()).then_some(AuxiliaryTask::PrepareHosts(starts))
    }

    /// Requests the end of a downgrade in a recovered cluster, where it would keep members from joining. etcd 3.5 does
    /// not report a downgrade, so the step that cancels it seems done.
    fn end_unseen_downgrade(&self) -> Option<AuxiliaryTask<'p>> {
        let step = self.plan.steps.iter().find(|step| step.op() == &Op::CancelDowngrade)?;
        let newest = self
            .progress
            .last_observation
            .members
            .iter()
            .filter_map(|member| member.version)
            .max()?;
        let is_due = self.action.is_none_or(|next| matches!(next.op(), Op::AddLearner { .. }))
            && self.plan.is_recovery()
            && self
                .plan
                .new_cluster()
                .is_none_or(|new| new == self.progress.last_observation.cluster_id)
            && self.progress.last_observation.leader.is_some()
            && newest < Version::new(3, 6, 0)
            && !self.state.has_awaited_downgrade;
        is_due.then_some(AuxiliaryTask::EndUnseenDowngrade(step, newest))
    }

    fn gather_evidence(&self) -> Option<AuxiliaryTask<'p>> {
        let request = self.state.evidence.open_questions(self.progress, self.action?)?;
        Some(AuxiliaryTask::GatherEvidence(request))
    }

    fn prepare(&self) -> Option<AuxiliaryTask<'p>> {
        let preparation =
            self.state.prepared.next(self.plan, self.action?, &self.progress.last_observation)?;
        Some(AuxiliaryTask::Prepare(preparation))
    }

    /// Picks a wipe whose data turns out to stay unverified, while its member is still in the cluster. The wipes of
    /// members that are down were checked with the hosts.
    fn check_data_can_be_renamed(&self) -> Option<AuxiliaryTask<'p>> {
        let prepared = &self.state.prepared;
        if self.action.is_none() || prepared.awaits_hashes() {
            return None;
        }

        let wipes = self.plan.steps.iter().filter(|step| step.op().deletes_data());
        wipes.filter(|wipe| !self.state.checked_wipes.contains(&wipe.position)).find_map(|wipe| {
            let member = self.progress.last_observation.member(wipe.member_id?)?;
            let why = reason_to_keep_data(prepared, self.plan, member.id)?;
            (why != WhyUnverified::IsDown)
                .then_some(AuxiliaryTask::CheckDataCanBeRenamed(wipe, why))
        })
    }

    fn install(&self) -> Option<AuxiliaryTask<'p>> {
        let (step, member) = self.step()?;
        let version = self.plan.version_to_install(step)?;
        let is_due = self.state.installs.is_due(self.plan, &step.action.member);
        is_due.then(|| AuxiliaryTask::Install(step, member.clone(), version))
    }

    fn refuse_second_reboot(&self) -> Option<AuxiliaryTask<'p>> {
        let (_, member) = self.reboot()?;
        let mut others =
            self.progress.last_observation.members.iter().filter(|other| other.id != member.id);
        let other = others.find(|other| self.state.reboots.record.is_requested(other.id))?;
        let message = format!("the reboot for {other} was requested, and may still happen");
        let help = HintTask::Repeat.say(format!("plan again, and name {other} in `--reboot` too"));
        Some(AuxiliaryTask::Refuse(Code::MemberBlocksReboots.refusal(message).help(help)))
    }

    fn record_reboots(&self) -> Option<AuxiliaryTask<'p>> {
        (self.reboot().is_some() && !self.state.reboots.is_stored())
            .then_some(AuxiliaryTask::RecordReboots)
    }

    fn record_out_of_service(&self) -> Option<AuxiliaryTask<'p>> {
        let (step, member) = self.step()?;
        let is_due = self.plan.hooks().program(Hook::AfterStart).is_some()
            && !self.state.hooks.out_of_service.contains(&member.id)
            && (takes_out_of_service(step, &self.progress.cluster())
                || self.plan.puts_into_service(step));
        is_due.then(|| AuxiliaryTask::RecordOutOfService(member.clone()))
    }

    fn before_stop(&self) -> Option<AuxiliaryTask<'p>> {
        let (step, member) = self.step()?;
        let is_due = self.has_yet_to_call(Hook::BeforeStop, member)
            && takes_out_of_service(step, &self.progress.cluster());
        is_due.then(|| AuxiliaryTask::RunHook(Hook::BeforeStop, step, member.clone()))
    }

    /// Requests the `beforeReboot` hook, unless the reboot was already requested: the host could then go down in the
    /// middle of an update.
    fn before_reboot(&self) -> Option<AuxiliaryTask<'p>> {
        let (step, member) = self.reboot()?;
        let is_due = self.has_yet_to_call(Hook::BeforeReboot, member)
            && !self.state.reboots.record.has_begun(member.id);
        is_due.then(|| AuxiliaryTask::RunHook(Hook::BeforeReboot, step, member.clone()))
    }

    fn check_host(&self) -> Option<AuxiliaryTask<'p>> {
        let (step, member) = self.reboot()?;
        let reboots = &self.state.reboots;
        let is_due =
            !reboots.record.is_done(member.id) && !reboots.checked.contains_key(&member.id);
        is_due.then(|| AuxiliaryTask::CheckHost(step, member.clone()))
    }

    /// Whether the next action undoes a failed step. A leadership transfer may also come before a planned one.
    fn is_undoing(&self) -> bool {
        self.planned().is_none()
            && self.action.is_some_and(|it| !matches!(it.op(), Op::MoveLeader { .. }))
    }

    /// Returns the step of the next action, or `None` if that action is not in the plan.
    fn planned(&self) -> Option<&'p Step> {
        self.plan.steps.iter().find(|step| Some(&step.action) == self.action)
    }

    /// Returns the step of the next action together with its member, if the cluster lists that member.
    fn step(&self) -> Option<(&'p Step, &LiveMember)> {
        self.planned().zip(self.progress.member(self.action?))
    }

    fn reboot(&self) -> Option<(&'p Step, &LiveMember)> {
        self.step().filter(|(step, _)| matches!(step.op(), Op::Reboot { .. }))
    }

    fn has_yet_to_call(&self, hook: Hook, member: &LiveMember) -> bool {
        self.plan.hooks().program(hook).is_some()
            && !self.state.hooks.called.contains(&(hook, member.id))
    }

    /// Whether this run has started a member on `host` that is now healthy.
    fn has_started_on(&self, host: &str) -> bool {
        let mut actions = self.progress.done.iter();
        actions.any(|action| {
            matches!(action.op(), Op::Start { at } | Op::Restart { at, .. } if at.host == host)
                && self
                    .progress
                    .member(action)
                    .is_some_and(|member| member.health == Health::Healthy)
                && self.progress.cluster().satisfies(action)
        })
    }
}
