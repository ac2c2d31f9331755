//! One run of a plan, with all that surrounds its actions: the lock, the intent, the evidence, the preparations and the
//! hooks. `run/` says which action comes next, and `auxiliary_tasks.rs` what is due before it.

mod abandoned_restore;
pub(crate) mod aftermath;
mod api_servers;
mod auxiliary_tasks;
mod canaries;
mod changed_members;
mod dead_ends;
pub(super) mod deadline;
mod departed_keys;
mod dispatch;
mod downgrade_conversions;
mod earlier_runs;
mod evidence;
mod failed_start;
mod hooks;
mod hosts;
mod install_hook;
mod last_apply_record;
mod moves;
mod observe;
mod own_intent;
mod preparations;
mod prepare_hook;
pub(super) mod provisions;
mod reboot;
mod settings;
mod skipped_restarts;
mod stalled_learner;
mod suspects;
mod upkeep;
mod when_to_lock;
mod write_check;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::apply::before_first_step::DisksAtStart;
use crate::apply::crashes::ServingProcess;
use crate::apply::operator::Operator;
use crate::apply::run::RunObservation;
use crate::apply::run_loop::{AfterAuxiliaryTasks, RunEnvironment, run_plan};
use crate::apply::{Event, Look, RunOptions};
use crate::base::finding::{Code, Finding};
use crate::base::text::Text;
use crate::live::backend::{Backend, Clock as _, Etcd as _, JournalLine};
use crate::live::journal::Fact;
use crate::model::cluster::action::Action;
use crate::model::cluster::member::{ClusterId, MemberId};
use crate::model::cluster::model;
use crate::model::cluster::observation::{Disturbance, LiveMember};
use crate::model::cluster::op::{Op, StepChannel};
use crate::model::record::intent::Intent;
use crate::model::record::last_change::CiRun;
use crate::plan::diff::Requests;
use crate::plan::preparation::CompletedPreparations;
use crate::plan::purpose::PlanPurpose;
use crate::plan::{Plan, assumed_health};
use crate::planner::host_readiness::verdict::HostCheck;
use crate::planner::progress::Progress;
use crate::planner::repairs::crashing_members;

use abandoned_restore::StoppedMembers;
use aftermath::Aftermath;
use auxiliary_tasks::{AuxiliaryTaskState, RunPhase};
use deadline::{Deadline, RunLimits};
use failed_start::WatchedStart;
use last_apply_record::{ApplyRecordStatus, RecordState};
use when_to_lock::RunLock;

/// The inputs of a run besides its plan.
#[derive(Clone, Debug, Default)]
pub struct SessionFlags {
    /// How long to wait for another apply that has the lock. `None`: `--lock none`.
    pub lock_timeout: Option<Duration>,
    /// The state of the members and their disks just before a recovery.
    pub disks: DisksAtStart,
    /// The check of the hosts before the first step.
    pub hosts: HostCheck,
    /// Whether `--no-verify` was passed.
    pub skips_hashes: bool,
    /// The members named by `--restart` and `--replace`. `None`: the plan was saved, or is no change.
    pub members: Option<Requests>,
    /// The change id given to `--expect`.
    pub expected_id: Option<String>,
    /// The CI run that this process belongs to, for the record of the last apply.
    pub ci: Option<CiRun>,
}

impl SessionFlags {
    /// Whether this apply may succeed despite the problems that the unfinished one had found. After starts in an outage,
    /// only a command with the same `--restart` may.
    pub(super) fn shares_success_of(&self, earlier: &Intent) -> bool {
        let names = earlier.restart.as_ref().zip(self.members.as_ref());
        !earlier.only_ends_outage() || names.is_none_or(|(then, now)| *then == now.restart)
    }
}

/// How a run has ended.
#[derive(Debug)]
pub struct RunEnd {
    /// `Ok` if every step is done, or else why the run stopped. Running the plan again continues it.
    pub result: Result<(), Vec<Finding>>,
    /// Whether anything may have been changed.
    pub has_acted: bool,
    /// The disturbances, such as alarms, that the cluster had when the run first saw it with a leader.
    pub found: BTreeSet<Disturbance>,
    /// The change as earlier runs have left it, if this run has continued one.
    pub(super) begun: Option<Box<Intent>>,
    /// The state in which the run left the members, with warnings about it.
    pub aftermath: Aftermath,
    /// The processes that must still be running at the final check.
    pub(super) processes: BTreeMap<MemberId, ServingProcess>,
}

/// Performs a plan, or the rest of it.
pub async fn run_session<B: Backend>(
    plan: &Plan,
    options: RunOptions,
    flags: &SessionFlags,
    backend: &mut B,
    operator: &mut (impl Operator + Send),
) -> RunEnd {
    let etcd = Arc::clone(backend.etcd());
    let observation = assumed_health::before_first_answer(plan, &flags.disks.down);
    let finished_at = backend.finished_at().map(str::to_owned);

    // The hosts of a saved plan were read again, and a crash loop may have ended since the plan was made.
    let mut crashing = flags.disks.crashing.clone();
    if let Some(sites) = flags.hosts.sites().or(plan.sites()) {
        crashing.extend(crashing_members(plan, sites));
    }

    let mut session = ApplySession {
        plan,
        flags,
        limits: RunLimits {
            step_timeout: options.step_timeout,
            deadline: Deadline::after(options.timeout, &*etcd),
            interrupts: backend.interrupts().clone(),
        },
        lock: match flags.lock_timeout {
            Some(_) => RunLock::Wanted { since: etcd.now() },
            None => RunLock::Unwanted,
        },
        etcd,
        backend,
        operator,
        progress: Progress { finished_at, crashing, ..Progress::new(plan, observation) },
        auxiliary: AuxiliaryTaskState {
            prepared: CompletedPreparations::new(flags.skips_hashes),
            ..AuxiliaryTaskState::default()
        },
        checked: flags.hosts.clone(),
        record: RecordState::new(options.until),
        history: RunHistory::default(),
    };

    session.history.stopped.since = session.backend.earlier_stops();
    session.auxiliary.api_servers.known.clone_from(&flags.hosts.control_plane);
    session.auxiliary.prepare.note_check(&flags.hosts);
    session.auxiliary.renewals = flags.hosts.provisions.renewals.clone().into();
    session.auxiliary.installs.note_check(&flags.hosts);
    session.choose_canaries();

    let result = Box::pin(session.run(options)).await;
    let has_only_prepared = session.auxiliary.prepare.has_run() && !session.history.has_acted;
    session.history.has_acted |= has_only_prepared;

    let failed_member = session.member_failure();
    let mut aftermath = Box::pin(session.aftermath(result.is_err())).await;
    // No member has the change then, but the hook may have changed any host.
    if !has_only_prepared {
        let is_observed = result.is_ok() || aftermath.standing.is_some();
        aftermath.change = session.partial_change(is_observed);
    }
    aftermath.leftovers = session.leftovers();
    aftermath.failed_member = failed_member;
    aftermath.not_restarted = session.skipped_members();
    aftermath.warnings.append(&mut session.history.warnings);
    aftermath.warnings.extend(session.auxiliary.api_servers.left_to_do());

    let cluster_id = session.progress.last_observation.cluster_id;
    let mut found = session.history.first_disturbances.remove(&cluster_id).unwrap_or_default();
    if flags.disks.has_no_alarm {
        found.remove(&Disturbance::NoSpace);
    }

    let tracked = session.auxiliary.changed.tracked.into_iter();
    let processes = tracked.map(|(id, member)| (id, member.process)).collect();
    let begun = session.record.begun.filter(|it| flags.shares_success_of(it)).map(Box::new);
    RunEnd { result, found, begun, has_acted: session.history.has_acted, aftermath, processes }
}

/// The state of one run, which connects the run loop to a backend and an operator.
struct ApplySession<'a, B: Backend, O> {
    plan: &'a Plan,
    flags: &'a SessionFlags,
    backend: &'a mut B,
    etcd: Arc<B::Etcd>,
    operator: &'a mut O,
    limits: RunLimits,
    lock: RunLock<B::Etcd>,
    progress: Progress<'a>,
    auxiliary: AuxiliaryTaskState,
    /// The last check of the hosts. It is repeated whenever hosts are prepared.
    checked: HostCheck,
    record: RecordState,
    history: RunHistory,
}

/// What has happened in this run.
#[derive(Default)]
struct RunHistory {
    /// Whether the run may have changed anything: it began an action or a hook, or stopped or started an API server.
    has_acted: bool,
    /// The value of `has_acted` before the current action was announced.
    had_acted: bool,
    steps_done: usize,
    /// The member that was last asked to defragment, as it was then.
    last_defragmented: Option<LiveMember>,
    /// The members in the first observation of this run.
    members_at_start: Option<Vec<LiveMember>>,
    /// The disturbances of each cluster when this run first saw it with a leader.
    first_disturbances: BTreeMap<ClusterId, BTreeSet<Disturbance>>,
    /// The latest start of a member, kept to diagnose its failure. Set when the driver starts a member, or when a
    /// member does not come back from a reboot.
    last_start: Option<WatchedStart>,
    /// A warning for each start whose settings could not be read, and each host whose keys could not be deleted.
    warnings: Vec<Finding>,
    /// The host and the path of each key that was deleted.
    deleted_keys: BTreeSet<(String, String)>,
    stopped: StoppedMembers,
}

impl<B: Backend, O: Operator + Send> RunEnvironment for ApplySession<'_, B, O> {
    async fn observe(&mut self) -> RunObservation {
        self.wake_started_member().await;
        // Probe the hosts first, because the observation must be fresh.
        let exit = Box::pin(self.detect_exit()).await;
        let dead_end = Box::pin(self.detect_dead_end()).await;
        let peers_have_connected = Box::pin(self.peers_have_connected()).await;
        Box::pin(self.read_stopped_hosts()).await;

        let mut since = self.now();
        let cluster = Box::pin(self.see_past_reboots()).await;
        Box::pin(self.check_changed_members(since, cluster.is_ok())).await;
        if cluster.is_ok() {
            self.refresh_evidence().await;
        }
        self.note_state_of_start(cluster.is_ok());

        let recording = self.recording();
        let failed_start = self.detect_foreign_cluster().await.or(exit).or(dead_end);
        let is_continued = self.record.status == ApplyRecordStatus::Inherited;
        let unfinished_upkeep =
            self.progress.unfinished_upkeep(&recording.evidence.databases, is_continued);

        self.note_defragmentations();

        let has_quorum = cluster.as_ref().is_ok_and(|cluster| cluster.standing().has_quorum());
        // Without a quorum, no other apply can take the lock, and we cannot renew it.
        if has_quorum && let Some(age) = self.lock.age() {
            since = since.min(self.now().saturating_sub(age));
        }

        let fails_with =
            |codes| cluster.as_ref().is_err_and(|why| why.iter().any(|it| it.is_any_of(codes)));
        let waits_for_lock = fails_with(&[Code::LockIsHeld]);
        // If no member answers, what the last observation said about them is out of date.
        let evidence = if fails_with(&[Code::NoMemberResponds, Code::NoSshTunnel]) {
            Vec::new()
        } else {
            recording.live.members.iter().filter_map(model::evidence).collect()
        };
        let look = Look { since, cluster, evidence, interrupts: *self.limits.interrupts.borrow() };

        let failed_member = self.auxiliary.changed.failed.clone();
        self.count_watch_time();
        RunObservation {
            look,
            recording,
            unfinished_upkeep,
            failed_start,
            failed_member,
            peers_have_connected,
            waits_for_lock,
        }
    }

    async fn get_ready(&mut self, action: &Action) -> Result<AfterAuxiliaryTasks, Finding> {
        self.do_auxiliary_tasks(RunPhase::BeforeAction(action)).await
    }

    async fn get_ready_to_end(&mut self) -> Result<AfterAuxiliaryTasks, Finding> {
        let changed = &self.auxiliary.changed;
        let has_none_to_watch =
            self.plan.is_recovery() || (changed.tracked.is_empty() && changed.inherited.is_empty());
        if has_none_to_watch && self.auxiliary.renewals.is_empty() {
            return Ok(AfterAuxiliaryTasks::Ready);
        }
        self.do_auxiliary_tasks(RunPhase::BeforeSuccess).await
    }

    async fn get_ready_to_wait(&mut self) -> Result<AfterAuxiliaryTasks, Finding> {
        Box::pin(self.repair_next()).await
    }

    async fn act(&mut self, action: &Action) -> Result<(), Finding> {
        self.auxiliary.evidence.forget_start();
        self.auxiliary.prepare.just_prepared.clear();
        self.stop_watching_start();
        self.cancel_skip(action);
        self.begin_start(action)?;
        self.expect_effect_on_process(action);

        if let Err(unrecorded) = self.record_intent().await {
            // Unlike a write that timed out, a rejected one is known to have changed nothing.
            if unrecorded.is(Code::LockOrRecordUnwritable) {
                self.history.has_acted = self.history.had_acted;
            }
            return Err(unrecorded);
        }

        Box::pin(self.confirm_lock()).await?;
        // Taking the lock has proved that no other apply is running. The lock cannot be kept while its cluster is
        // stopped.
        if self.sees_ending_cluster() {
            self.lock.release(self.etcd.now()).await;
        }

        // A membership call ends within seconds, and must do so while this run holds the lock.
        if action.op().channel() == StepChannel::Membership {
            return self.perform(action).await;
        }

        let limits = self.limits.clone();
        let clock = Arc::clone(&self.etcd);
        limits.unless_aborted(action.doing(), Box::pin(self.perform(action)), &*clock).await?;
        // A reboot has only been requested so far.
        if let Op::Reboot { .. } = action.op() {
            return Ok(());
        }

        if action.op().starts()
            && let Some(entry) = self.plan.topology.member(&action.member)
        {
            self.etcd.wait_for_start(&entry.client_urls).await;
        }
        self.progress.record(action);
        // The alarm has kept this run from being recorded.
        if matches!(action.op(), Op::Disarm { .. }) {
            self.flush_deferred().await;
            self.record_intent().await?;
        }
        Ok(())
    }

    fn note(&mut self, event: Event<'_>) -> Result<(), Finding> {
        self.operator.show(event);
        if let Event::Act(_) = event {
            self.history.had_acted = std::mem::replace(&mut self.history.has_acted, true);
        }

        let fact = match event {
            Event::Act(action) => Fact::Act(action.clone()),
            Event::Answer(answer) => Fact::Answer(answer.clone().err()),
            Event::End(findings) => Fact::End(findings.to_vec()),
            Event::Script(script) => Fact::Script(script.without_secrets().to_owned()),
            Event::Look(done, _) => {
                self.history.steps_done = done;
                self.note_stops();
                return Ok(());
            }
            Event::Output(_) | Event::Wait(_) => return Ok(()),
        };
        self.backend.write_journal(JournalLine::Fact(fact))
    }

    async fn rest(&mut self, span: Duration) {
        tokio::select! {
            biased;
            () = self.etcd.sleep(span) => {}
            Ok(()) = self.limits.interrupts.changed() => {}
        }
    }

    fn now(&self) -> Duration {
        self.etcd.now()
    }
}

impl<B: Backend, O: Operator + Send> ApplySession<'_, B, O> {
    /// Runs the plan, then finishes the hooks and API servers, records the result and releases the lock.
    async fn run(&mut self, options: RunOptions) -> Result<(), Vec<Finding>> {
        self.backend.write_journal(JournalLine::Begin(&self.etcd.holder(), self.plan))?;
        Box::pin(self.record_tls()).await;
        if self.plan.purpose() == PlanPurpose::Renewal {
            return Box::pin(self.repair_certificates()).await;
        }
        self.read_outage().await?;

        let mut end = run_plan(self.plan, options, self).await;
        // The run may have gone on to finish a move, and have failed there too.
        if let (Err(findings), Some(failed)) = (&mut end, &self.auxiliary.changed.failed)
            && !findings.contains(&failed.why)
        {
            findings.retain(|finding| !finding.is(Code::StoppedAsAsked));
            findings.push(failed.why.clone());
        }

        let mut failure = end.as_mut().err().and_then(|findings| findings.first_mut());
        if let Some(failure) = &mut failure {
            self.auxiliary.prepare.add_to(failure, self.plan);
            Box::pin(self.add_state_of_host(failure)).await;
            Box::pin(self.add_cause_on_host(failure)).await;
        }
        if let Err(failed) = Box::pin(self.end_hooks(failure)).await {
            add_failure(&mut end, failed);
        }
        if let Err(failed) = Box::pin(self.end_api_servers(end.is_ok())).await {
            add_failure(&mut end, failed);
        }

        if end.is_ok() && self.plan.is_recovery() && self.history.has_acted {
            end = Box::pin(self.check_writes_after_recovery()).await.map_err(Vec::from);
        }
        // An upgrade that began before the leader has ended the downgrade would leave it enabled.
        if end.is_ok()
            && let Some(to) = self.plan.downgrade()
        {
            self.wait_for_end_of_downgrade(to).await;
        }

        if end.is_ok() && self.history.has_acted {
            Box::pin(self.forget_obsolete_originals()).await;
        }
        if end.is_ok() {
            end = Box::pin(self.delete_departed_keys()).await.map_err(Vec::from);
        }
        let recorded = Box::pin(self.record_end(end.is_ok())).await;
        let is_last_apply = recorded.is_ok();
        end = end.and(recorded.map_err(Vec::from));
        self.flush_deferred().await;
        if end.is_err() && is_last_apply {
            Box::pin(self.record_member_failure()).await;
        }

        self.end_outage(end.is_ok()).await;
        self.lock.release(self.etcd.now()).await;
        end
    }

    /// Shows a line to the operator.
    fn show(&mut self, line: impl Into<Text>) {
        self.operator.show(Event::Output(&line.into()));
    }

    /// Shows a line to the operator, and writes it to the journal.
    fn show_and_journal(&mut self, line: impl Into<Text>) -> Result<(), Finding> {
        let line = line.into();
        self.operator.show(Event::Output(&line));
        self.backend.write_journal(JournalLine::Remark(line.as_str()))
    }

    /// Whether the last observation is of a cluster that this plan replaces or destroys.
    fn sees_ending_cluster(&self) -> bool {
        self.plan.ends_cluster(self.progress.last_observation.cluster_id)
    }
}

/// Makes a run fail with `failure`, after any failures that it already has.
fn add_failure(end: &mut Result<(), Vec<Finding>>, failure: Finding) {
    match end {
        Ok(()) => *end = Err(vec![failure]),
        Err(findings) => findings.push(failure),
    }
}
