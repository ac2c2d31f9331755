//! One run of a plan, with all that surrounds its actions: the lock, the intent, the evidence, the preparations and the
//! hooks. `run/` says which action comes next, and `chores.rs` what is due before it.

mod abandoned_restore;
pub(crate) mod aftermath;
mod api_servers;
mod canaries;
mod changed_members;
mod chores;
pub(super) mod deadline;
mod downgrade_conversions;
mod evidence;
mod failed_start;
mod hooks;
mod hosts;
mod install_hook;
mod last_apply_record;
mod moves;
mod observe;
mod preparations;
mod reboot;
mod settings;
mod stalled_learner;
mod upkeep;
mod when_to_lock;
mod write_check;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::apply::before_first_step::DisksAtStart;
use crate::apply::crashes::ServingProcess;
use crate::apply::operator::Operator;
use crate::apply::run::Observed;
use crate::apply::run_loop::{AfterChores, Environment, run_plan};
use crate::apply::{Event, Look, RunOptions};
use crate::backend::journal::Fact;
use crate::backend::{Backend, Call, Clock as _, Etcd as _, HostOperations as _, JournalLine};
use crate::base::finding::{Finding, code};
use crate::base::text::Text;
use crate::cluster::action::{Action, MemberCall};
use crate::cluster::member::{ClusterId, MemberId, Name};
use crate::cluster::model::{self};
use crate::cluster::observation::{Disturbance, LiveMember};
use crate::cluster::op::{Channel, Op};
use crate::plan::assumed_health;
use crate::plan::document::Document;
use crate::plan::preparation::Prepared;
use crate::plan::progress::Progress;

use abandoned_restore::StoppedMembers;
use aftermath::Aftermath;
use chores::{Chore, ChoreState, RunPhase};
use deadline::{Deadline, RunLimits};
use failed_start::LastStarted;
use last_apply_record::{Record, RecordState};
use when_to_lock::RunLock;

/// What the command knows besides the plan.
#[derive(Clone, Debug, Default)]
pub struct SessionFlags {
    /// How long to wait for another apply that has the lock. `None`: `--lock none`.
    pub lock_timeout: Option<Duration>,
    /// What the hosts have shown just before a recovery.
    pub disks: DisksAtStart,
    /// `--no-verify`.
    pub skips_hashes: bool,
    /// `--replace`.
    pub replace: BTreeSet<Name>,
}

/// How a run has ended.
#[derive(Debug)]
pub struct RunEnd {
    /// `Err` says why it has stopped. Running it again continues.
    pub result: Result<(), Vec<Finding>>,
    /// Whether anything may have been changed.
    pub has_acted: bool,
    /// What disturbed the cluster before the run did anything to it.
    pub found: BTreeSet<Disturbance>,
    /// What it has left behind.
    pub aftermath: Aftermath,
    /// The processes that must still be running at the final check.
    pub(super) processes: BTreeMap<MemberId, ServingProcess>,
}

/// Performs a plan, or the rest of it.
pub async fn run_session<B: Backend>(
    plan: &Document,
    options: RunOptions,
    flags: &SessionFlags,
    backend: &mut B,
    operator: &mut (impl Operator + Send),
) -> RunEnd {
    let etcd = Arc::clone(backend.etcd());
    let seen = assumed_health::before_first_answer(plan, &flags.disks.down);
    let finished_at = backend.finished_at().map(str::to_owned);

    // The hosts of a saved plan were read again, and a loop may have ended since it was made.
    let checked = backend.hosts().checked();
    let mut crashing = flags.disks.crashing.clone();
    if let Some(sites) = checked.as_ref().map(|checked| &checked.sites).or(plan.sites()) {
        crashing.extend(plan.crashing_members(sites));
    }

    let mut session = Session {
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
        progress: Progress { finished_at, crashing, ..Progress::new(plan, seen) },
        chores: ChoreState { prepared: Prepared::new(flags.skips_hashes), ..ChoreState::default() },
        record: RecordState::default(),
        history: History::default(),
    };
    session.history.stopped.since = session.backend.earlier_stops();
    session.chores.api_servers.known = session.backend.hosts().control_plane();
    let shown = plan.as_checked(Vec::new(), checked);
    session.chores.changed.canaries = shown.canaries().into_iter().cloned().collect();
    let result = Box::pin(session.run(options)).await;
    let mut aftermath = Box::pin(session.aftermath(result.is_err())).await;
    aftermath.reach = session.change_reach(result.is_ok() || aftermath.standing.is_some());
    aftermath.warnings.append(&mut session.history.unverified);
    aftermath.warnings.extend(session.chores.api_servers.left_to_do());
    let mut found = session
        .history
        .first_disturbances
        .remove(&session.progress.seen.cluster_id)
        .unwrap_or_default();
    if flags.disks.has_no_alarm {
        found.remove(&Disturbance::NoSpace);
    }
    let tracked = session.chores.changed.tracked.into_iter();
    let processes = tracked.map(|(id, member)| (id, member.process)).collect();
    RunEnd { result, found, has_acted: session.history.has_acted, aftermath, processes }
}

/// The environment of a run on a backend.
struct Session<'a, B: Backend, O> {
    plan: &'a Document,
    flags: &'a SessionFlags,
    backend: &'a mut B,
    etcd: Arc<B::Etcd>,
    operator: &'a mut O,
    limits: RunLimits,
    lock: RunLock<B::Etcd>,
    progress: Progress<'a>,
    chores: ChoreState,
    record: RecordState,
    history: History,
}

/// What has happened in this run.
#[derive(Default)]
struct History {
    /// Whether an action or a hook has begun.
    has_acted: bool,
    /// The same, before the current action was announced.
    had_acted: bool,
    steps_done: usize,
    /// The member that was last asked to defragment, as it was then.
    last_defragmented: Option<LiveMember>,
    /// The members in the first observation of this run.
    members_at_start: Option<Vec<LiveMember>>,
    /// What disturbed each cluster when this run first saw it with a leader.
    first_disturbances: BTreeMap<ClusterId, BTreeSet<Disturbance>>,
    /// The last start that the driver has performed.
    last_start: Option<LastStarted>,
    /// A warning for each start whose settings could not be read.
    unverified: Vec<Finding>,
    stopped: StoppedMembers,
}

impl<B: Backend, O: Operator + Send> Environment for Session<'_, B, O> {
    async fn observe(&mut self) -> Observed {
        self.wake_started_member().await;
        // Before the observation, which must be fresh.
        let exit = Box::pin(self.detect_exit()).await;
        let peers_have_connected = Box::pin(self.peers_have_connected()).await;
        Box::pin(self.read_stopped_hosts()).await;
        let mut since = self.now();
        let cluster = Box::pin(self.see_past_reboots()).await;
        Box::pin(self.check_changed_members(since, cluster.is_ok())).await;
        if cluster.is_ok() {
            self.refresh_evidence().await;
        }
        self.note_state_of_start(cluster.is_ok());
        let seen = self.recording();
        let failed_start = self.detect_foreign_cluster().await.or(exit);
        let is_continued = self.record.status == Record::Inherited;
        let unfinished_upkeep =
            self.progress.unfinished_upkeep(&seen.evidence.databases, is_continued);
        let has_quorum = cluster.as_ref().is_ok_and(|seen| seen.standing().has_quorum());
        // Without a quorum, no other apply can take the lock, and we cannot renew it.
        if has_quorum && let Some(age) = self.lock.age() {
            since = since.min(self.now().saturating_sub(age));
        }
        let evidence = seen.live.members.iter().filter_map(model::evidence).collect();
        let look = Look { since, cluster, evidence, interrupts: *self.limits.interrupts.borrow() };
        let failed_member = self.chores.changed.failed.clone();
        self.count_watch_time();
        Observed {
            look,
            seen,
            unfinished_upkeep,
            failed_start,
            failed_member,
            peers_have_connected,
        }
    }

    async fn get_ready(&mut self, action: &Action) -> Result<AfterChores, Finding> {
        self.do_chores(RunPhase::BeforeAction(action)).await
    }

    async fn get_ready_to_end(&mut self) -> Result<AfterChores, Finding> {
        let changed = &self.chores.changed;
        if self.plan.is_recovery() || (changed.tracked.is_empty() && changed.inherited.is_empty()) {
            return Ok(AfterChores::Ready);
        }
        self.do_chores(RunPhase::BeforeSuccess).await
    }

    async fn act(&mut self, action: &Action) -> Result<(), Finding> {
        self.chores.evidence.forget_start();
        self.stop_watching_start();
        self.begin_start(action)?;
        self.expect_effect_on_process(action);
        if let Err(unrecorded) = self.record_intent().await {
            // Unlike a write that timed out, a rejected one is known to have changed nothing.
            if unrecorded.code == code::STUCK_LOCK {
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
        if action.op().channel() == Channel::Membership {
            return self.perform(action).await;
        }
        let (limits, clock) = (self.limits.clone(), Arc::clone(&self.etcd));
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

impl<'p, B: Backend, O: Operator + Send> Session<'p, B, O> {
    async fn run(&mut self, options: RunOptions) -> Result<(), Vec<Finding>> {
        self.backend.write_journal(JournalLine::Begin(&self.etcd.holder(), self.plan))?;
        self.read_outage().await?;
        let mut end = run_plan(self.plan, options, self).await;
        // The run may have gone on to finish a move, and have failed there too.
        if let (Err(findings), Some(failed)) = (&mut end, &self.chores.changed.failed)
            && !findings.contains(&failed.why)
        {
            findings.retain(|finding| finding.code != code::STOPPED_AS_ASKED);
            findings.push(failed.why.clone());
        }
        let mut failure = end.as_mut().err().and_then(|findings| findings.first_mut());
        if let Some(failure) = &mut failure {
            Box::pin(self.add_state_of_host(failure)).await;
            Box::pin(self.add_cause_on_host(failure)).await;
        }
        if let Err(failed) = Box::pin(self.end_hooks(failure)).await {
            end = Err(end.err().into_iter().flatten().chain([failed]).collect());
        }
        if let Err(failed) = Box::pin(self.end_api_servers(end.is_ok())).await {
            end = Err(end.err().into_iter().flatten().chain([failed]).collect());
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
        let recorded = Box::pin(self.record_end(end.is_ok())).await;
        end = end.and(recorded.map_err(Vec::from));
        self.flush_deferred().await;
        self.end_outage(end.is_ok()).await;
        self.lock.release(self.etcd.now()).await;
        end
    }

    fn next_chore(&self, phase: RunPhase<'_>) -> Option<Chore<'p>> {
        chores::next(&self.progress, &self.chores, self.history.steps_done, phase)
    }

    /// Does chores until one of them outdates the last observation, or none is left.
    async fn do_chores(&mut self, phase: RunPhase<'_>) -> Result<AfterChores, Finding> {
        while let Some(chore) = self.next_chore(phase) {
            let after = Box::pin(self.do_chore(chore)).await?;
            if after != AfterChores::Ready {
                return Ok(after);
            }
        }
        self.chores.watch_timer = <_>::default();
        Ok(AfterChores::Ready)
    }

    /// Does a chore, and returns whether the last observation still counts.
    async fn do_chore(&mut self, chore: Chore<'_>) -> Result<AfterChores, Finding> {
        match chore {
            Chore::ForgetInstall { host } => self.forget_install(&host).await,
            Chore::ForgetRemoved(member) => self.record_in_service(member).await,
            Chore::Track(member) => self.track(&member).await,
            Chore::CheckWrites(member, state) => self.check_writes(&member, state).await?,
            Chore::Watch(watch) => return self.watch(watch).await.map(|()| AfterChores::Watched),
            Chore::ReturnToService(member) => self.return_to_service(&member).await?,
            Chore::Pause(action) => return self.pause(action).await,
            Chore::StartApiServer(paused) => self.start_api_server(paused).await?,
            Chore::StopApiServers => self.stop_api_servers().await?,
            Chore::AwaitApiServers(action) => self.await_api_servers_before(action).await?,
            Chore::GatherEvidence(questions) => self.gather_for_start(questions).await,
            Chore::Prepare(preparation) => self.prepare(&preparation).await?,
            Chore::EndUnseenDowngrade(step, version) => {
                self.end_unseen_downgrade(&step.action, version).await;
            }
            Chore::Install(step, member, version) => self.install(step, &member, version).await?,
            Chore::Refuse(refusal) => return Err(refusal),
            Chore::RecordReboots => self.record_reboots().await?,
            Chore::RecordOutOfService(member) => self.record_out_of_service(&member).await?,
            Chore::RunHook(hook, step, member) => self.call_hook(hook, Some(step), &member).await?,
            Chore::CheckHost(step, member) => self.check_before_reboot(step, &member).await?,
        }
        Ok(AfterChores::ObserveAgain)
    }

    fn has_last_chore(&self) -> bool {
        self.next_chore(RunPhase::Ended).is_some()
    }

    async fn do_last_chores(&mut self) -> Result<(), Finding> {
        while let Some(chore) = self.next_chore(RunPhase::Ended) {
            Box::pin(self.do_chore(chore)).await?;
        }
        Ok(())
    }

    async fn pause(&mut self, action: Action) -> Result<AfterChores, Finding> {
        let has_waited = self.operator.pause(&action).await?;
        self.chores.allowed = Some(action);
        Ok(if has_waited { AfterChores::ObserveAgain } else { AfterChores::Ready })
    }

    async fn perform(&mut self, action: &Action) -> Result<(), Finding> {
        match action.op() {
            Op::AddLearner { peer_urls } => {
                self.change_members(
                    action,
                    &MemberCall::AddLearner { peer_urls: peer_urls.clone() },
                )
                .await
            }
            Op::UpdatePeerUrls { peer_urls } => {
                let call = MemberCall::UpdatePeerUrls { peer_urls: peer_urls.clone() };
                self.change_members(action, &call).await
            }
            Op::MoveLeader { to } => {
                self.change_members(action, &MemberCall::MoveLeader { to: to.clone() }).await
            }
            Op::Promote => self.change_members(action, &MemberCall::Promote).await,
            Op::Remove => self.change_members(action, &MemberCall::Remove).await,
            Op::Reboot { .. } => Box::pin(self.reboot(action)).await,
            Op::Start { .. }
            | Op::Stop { .. }
            | Op::Restart { .. }
            | Op::MoveData { .. }
            | Op::Wipe { .. }
            | Op::PutAside { .. }
            | Op::Restore { .. }
            | Op::ForceNewCluster { .. } => self.work_on_host(action).await,
            Op::Backup { dir } => self.back_up(action, dir).await,
            Op::Compact { revision } => self.compact(action, revision).await,
            Op::Defragment { .. } => self.defragment(action).await,
            Op::Disarm { alarm } => self.call(action, Call::Disarm(alarm)).await,
            Op::EnableDowngrade { to } => self.call(action, Call::EnableDowngrade(to)).await,
            Op::CancelDowngrade => self.call(action, Call::CancelDowngrade).await,
        }
    }

    /// Sends a call to the cluster as it was last seen.
    async fn call(&mut self, action: &Action, call: Call<'_>) -> Result<(), Finding> {
        self.etcd.call(action, call, &self.progress.seen).await
    }

    /// Sends a call of etcd's membership API.
    async fn change_members(&mut self, action: &Action, call: &MemberCall) -> Result<(), Finding> {
        let mut seen = self.progress.seen.clone();
        // A removal also disarms the CORRUPT alarm if it sees one, unless the plan has a step for that.
        if self.plan.disarms_corruption() {
            seen.disturbances.remove(&Disturbance::Corrupt);
        }
        self.etcd.call(action, Call::Members(call, self.plan), &seen).await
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

    /// Whether the last observation is of a cluster that this plan ends.
    fn sees_ending_cluster(&self) -> bool {
        self.plan.ends_cluster(self.progress.seen.cluster_id)
    }
}
