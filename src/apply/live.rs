//! A run on real servers and machines.

mod deadline;
mod evidence;
mod foreign_cluster;
mod hooks;
mod hosts;
mod lock;
mod moves;
pub(crate) mod preflight;
mod preparations;
mod record;
mod upkeep;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::apply::environment::{Environment, run_plan};
use crate::apply::journal::{Fact, Journal};
use crate::apply::run::Observed;
use crate::apply::{Event, Look, RunOptions};
use crate::base::finding::Finding;
use crate::base::text::Text;
use crate::cluster::action::Action;
use crate::cluster::member::Name;
use crate::cluster::model::{self, ClusterModel};
use crate::cluster::observation::{Disturbance, LiveMember};
use crate::cluster::op::{Channel, Op};
use crate::etcd::{Cluster, lock_holder};
use crate::machines::{CopyProgress, Machines};
use crate::plan::assumed_health;
use crate::plan::document::Document;
use crate::plan::preparation::Prepared;
use crate::plan::progress::Progress;

pub(crate) use deadline::Deadline;
use deadline::unless_aborted;
use evidence::GatheredEvidence;
use hooks::HookState;
use lock::RunLock;
use record::Record;

// The path of earlier releases.
pub use crate::compat::running::perform;

/// The resources that a run uses, and its interrupt signal.
#[derive(Debug)]
pub struct Access {
    /// The cluster. Its endpoints include the client URLs of members that move.
    pub cluster: Arc<Cluster>,
    /// The machines of its members.
    pub machines: Machines,
    /// How long to wait for another apply that has the lock. None: no lock is taken.
    pub lock: Option<Duration>,
    /// Where each action is recorded.
    pub journal: Journal,
    /// How often Ctrl-C was pressed.
    pub interrupts: watch::Receiver<u32>,
}

/// The user interface of a run.
pub trait Operator {
    /// Shows what happens.
    fn show(&mut self, event: Event<'_>);

    /// Shows how far a copy of a member's data is, up to ten times a second.
    fn show_copy(&mut self, _progress: &CopyProgress) {}

    /// Shows that a hook begins. It may change something, although no step has been performed.
    #[doc(hidden)]
    fn show_hook(&mut self, line: &Text) {
        self.show(Event::Output(line));
    }

    /// Asks whether the last script shown has been run. Also false if there is no operator to ask.
    fn confirm(&mut self) -> impl Future<Output = bool>;

    /// Lets the operator pause the run before an action. `Ok(true)`: the run was paused, so it observes again.
    fn pause(&mut self, _before: &Action) -> impl Future<Output = Result<bool, Finding>> {
        async { Ok(false) }
    }
}

/// What the command line knows besides the plan.
#[derive(Debug, Default)]
pub(crate) struct ApplyOverrides {
    /// The hosts have shown that these members are not serving, so the run expects no answer from them.
    pub down: BTreeSet<Name>,
    /// `--no-verify`.
    pub skips_hashes: bool,
}

/// Performs a plan on real servers. `Err` says why it stopped; running it again continues.
pub(crate) async fn run_live(
    plan: &Document,
    options: RunOptions,
    access: &mut Access,
    overrides: &ApplyOverrides,
    operator: &mut (impl Operator + Send),
) -> Result<(), Vec<Finding>> {
    let holder = lock_holder();
    access.journal.begin(&holder, plan)?;
    let finished_at = access.journal.finished_at().map(str::to_owned);
    let seen = assumed_health::before_first_answer(plan, &overrides.down);
    let mut live = Live {
        plan,
        access,
        operator,
        holder,
        began: Instant::now(),
        step_timeout: options.step_timeout,
        deadline: Deadline::after(None),
        lock: RunLock::default(),
        record: Record::Unread,
        progress: Progress { finished_at, ..Progress::new(plan, seen) },
        evidence: GatheredEvidence::default(),
        prepared: Prepared::new(overrides.skips_hashes),
        hooks: HookState::default(),
        last_defragmented: None,
    };
    live.read_outage().await?;
    live.deadline = Deadline::after(options.timeout);
    let mut end = run_plan(plan, options, &mut live).await;
    if let Err(failed) = Box::pin(live.end_hooks()).await {
        end = Err(end.err().into_iter().flatten().chain([failed]).collect());
    }
    if end.is_ok() {
        live.wait_for_end_of_downgrade().await;
    }
    live.record_end(end.is_ok()).await;
    live.end_outage().await;
    live.lock.release().await;
    end
}

/// Real servers and hosts, as the environment of a run.
struct Live<'a, O> {
    plan: &'a Document,
    access: &'a mut Access,
    operator: &'a mut O,
    /// Who runs this apply, and where.
    holder: String,
    began: Instant,
    step_timeout: Duration,
    deadline: Deadline,
    lock: RunLock,
    record: Record,
    progress: Progress<'a>,
    evidence: GatheredEvidence,
    prepared: Prepared,
    hooks: HookState,
    /// The member that was last asked to defragment, as it was then.
    last_defragmented: Option<LiveMember>,
}

impl<O: Operator + Send> Environment for Live<'_, O> {
    async fn observe(&mut self) -> Observed {
        let mut since = self.now();
        let cluster = self.see().await;
        if cluster.is_ok() {
            self.refresh_evidence().await;
        }
        let (seen, failed_start) = (self.recording(), self.detect_foreign_cluster().await);
        let is_continued = self.record == Record::Inherited;
        let unfinished_upkeep =
            self.progress.unfinished_upkeep(&seen.evidence.databases, is_continued);
        let has_quorum = cluster.as_ref().is_ok_and(|seen| seen.standing().has_quorum());
        // Without a quorum, no other apply can take the lock, and we cannot renew it.
        if let Some(lock) = self.lock.held.as_ref().filter(|_| has_quorum) {
            since = since.min(lock.renewed_at().saturating_duration_since(self.began));
        }
        let evidence = seen.live.members.iter().filter_map(model::evidence).collect();
        let look = Look { since, cluster, evidence, interrupts: *self.access.interrupts.borrow() };
        Observed { look, seen, unfinished_upkeep, failed_start }
    }

    async fn follow_up(&mut self, next: &Action) -> Result<bool, Finding> {
        Box::pin(self.return_to_service(Some(next))).await
    }

    async fn pause(&mut self, before: &Action) -> Result<bool, Finding> {
        self.operator.pause(before).await
    }

    async fn gather(&mut self, before: &Action) -> bool {
        Box::pin(self.gather_for_start(before)).await
    }

    async fn prepare(&mut self, before: &Action) -> Result<bool, Finding> {
        let (seen, features) = (&self.progress.seen, self.evidence.features());
        let Some(preparation) = self.prepared.take_next(self.plan, before, seen, features) else {
            // The hooks come last, so that a member is out of service for as short a time as possible.
            return Box::pin(self.run_hook_before(before)).await;
        };
        self.do_preparation(&preparation).await.map(|()| true)
    }

    async fn act(&mut self, action: &Action) -> Result<(), Finding> {
        self.evidence.forget_start();
        self.record_intent().await?;
        // Taking the lock has proved that no other apply is running. The lock cannot be kept while its cluster is
        // stopped.
        if self.sees_ending_cluster() {
            self.lock.release().await;
        }
        // A membership call ends within seconds, and must do so while this run holds the lock.
        if action.op().channel() == Channel::Membership {
            return self.perform(action).await;
        }
        let (interrupts, deadline) = (self.access.interrupts.clone(), self.deadline.for_action());
        unless_aborted(action, Box::pin(self.perform(action)), interrupts, deadline).await?;
        if let Some(entry) =
            self.plan.topology.member(&action.member).filter(|_| action.op().starts())
        {
            self.access.cluster.wait_for_start(&entry.client_urls).await;
        }
        self.progress.record(action);
        // The alarm has kept this run from being recorded.
        if matches!(action.op(), Op::Disarm { .. }) {
            self.record_intent().await?;
        }
        Ok(())
    }

    fn note(&mut self, event: Event<'_>) -> Result<(), Finding> {
        self.operator.show(event);
        self.access.journal.write(match event {
            Event::Act(action) => Fact::Act(action.clone()),
            Event::Answer(answer) => Fact::Answer(answer.clone().err()),
            Event::End(findings) => Fact::End(findings.to_vec()),
            Event::Script(script) => Fact::Script(script.without_secrets().to_owned()),
            Event::Look(..) | Event::Output(_) | Event::Wait(_) => return Ok(()),
        })
    }

    async fn rest(&mut self, span: Duration) {
        tokio::select! {
            () = sleep(span) => {}
            Ok(()) = self.access.interrupts.changed() => {}
        }
    }

    fn now(&self) -> Duration {
        self.began.elapsed()
    }
}

impl<O: Operator + Send> Live<'_, O> {
    async fn perform(&mut self, action: &Action) -> Result<(), Finding> {
        match action.op() {
            Op::AddLearner { .. }
            | Op::Promote
            | Op::MoveLeader { .. }
            | Op::UpdatePeerUrls { .. }
            | Op::Remove => self.change_members(action).await,
            Op::Start { .. }
            | Op::Stop { .. }
            | Op::Restart { .. }
            | Op::MoveData { .. }
            | Op::Wipe { .. }
            | Op::PutAside { .. }
            | Op::Restore { .. }
            | Op::ForceNewCluster { .. } => self.work_on_host(action).await,
            Op::Backup { dir } => self.back_up(dir).await,
            Op::Compact { revision } => self.compact(action, revision).await,
            Op::Defragment { .. } => self.defragment(action).await,
            Op::Disarm { alarm } => {
                self.access.cluster.disarm(&self.progress.seen, action, alarm).await
            }
            Op::EnableDowngrade { to } => self.access.cluster.enable_downgrade(action, to).await,
            Op::CancelDowngrade => self.access.cluster.cancel_downgrade(action).await,
        }
    }

    /// Sends a call of etcd's membership API.
    async fn change_members(&mut self, action: &Action) -> Result<(), Finding> {
        let call = action
            .membership_call()
            .ok_or_else(|| Finding::error("E0426", format!("{action} is not a membership call")))?;
        let (plan, mut seen) = (self.plan, self.progress.seen.clone());
        // A removal also disarms the CORRUPT alarm if it sees one, unless the plan has a step for that.
        if plan.disarms_corruption() {
            seen.disturbances.remove(&Disturbance::Corrupt);
        }
        self.access.cluster.call(&seen, &action.member, call, |member| plan.name(member)).await
    }

    /// Observes the cluster while this run holds the lock.
    async fn see(&mut self) -> Result<ClusterModel, Vec<Finding>> {
        let mut cluster = self.lock_and_look().await?;
        if self.lacks_lock(&cluster) {
            cluster = self.lock_and_look().await?;
        }
        if self.lacks_lock(&cluster) {
            return Err(Finding::not_yet(
                "E0441",
                "the quorum is back, and the lock is not taken yet",
            )
            .into());
        }
        Ok(self.progress.check_age(cluster)?)
    }

    async fn lock_and_look(&mut self) -> Result<ClusterModel, Vec<Finding>> {
        if let Err(no_lock) = self.hold_lock().await
            && !self.continues_outage().await
        {
            return Err(no_lock.into());
        }
        let look = self.access.cluster.look().await;
        if let (Ok(seen), Record::Unread) = (&look, &self.record) {
            self.read_intent(seen).await?;
        }
        self.progress.observe(look)
    }

    /// Shows a line to the operator, and writes it to the journal.
    fn tell(&mut self, line: &Text) -> Result<(), Finding> {
        self.operator.show(Event::Output(line));
        self.access.journal.remark(line.as_str())
    }

    /// Whether the last observation is of a cluster that this plan ends.
    fn sees_ending_cluster(&self) -> bool {
        self.plan.ends_cluster(self.progress.seen.cluster_id)
    }
}
