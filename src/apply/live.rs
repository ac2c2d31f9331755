//! A run on real servers and machines.

mod certificates;
mod data;
mod hosts;
mod lock;
mod moves;
mod record;
mod strangers;
mod upgrade;
mod upkeep;

use std::collections::BTreeSet;
use std::os::unix::net::UnixListener;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::apply::data_check::DataCheck;
use crate::apply::journal::{Fact, Journal};
use crate::apply::{Event, Look, RunOptions, World, apply_document};
use crate::base::finding::Finding;
use crate::cluster::action::Action;
use crate::cluster::member::{Health, MemberId, Name};
use crate::cluster::model::{ClusterModel, evidence};
use crate::cluster::observation::Disturbance;
use crate::cluster::op::{AlarmKind, Op};
use crate::etcd::{Cluster, Lock, lock_holder};
use crate::machines::{CopyProgress, Machines};
use crate::plan::Plan;
use crate::plan::document::Document;
use crate::plan::progress::Known;
use crate::plan::progress::restarts::Restarts;
use crate::plan::progress::upkeep::Progress;
use crate::safety::Trust;

use record::Record;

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

    /// Asks whether the last script shown has been run. Also false if there is no operator to ask.
    fn confirm(&mut self) -> impl Future<Output = bool>;

    /// See [`World::pause`].
    fn pause(&mut self, _before: &Action) -> impl Future<Output = Result<bool, Finding>> {
        async { Ok(false) }
    }
}

/// Performs a plan on real servers. `Err` says why it stopped; running it again continues.
pub async fn perform(
    plan: &Plan,
    options: RunOptions,
    access: Access,
    operator: &mut (impl Operator + Send),
) -> Result<(), Vec<Finding>> {
    perform_document(&plan.clone().into(), options, access, &Given::default(), operator).await
}

/// What the command line knows besides the plan.
#[derive(Debug, Default)]
pub(crate) struct Given {
    /// The hosts have shown that these members serve nobody, so it is no surprise if nobody answers.
    pub down: BTreeSet<Name>,
    /// `--no-verify`.
    pub skips_hashes: bool,
}

/// [`perform`], for a plan with its requirements.
pub(crate) async fn perform_document(
    document: &Document,
    options: RunOptions,
    mut access: Access,
    given: &Given,
    operator: &mut (impl Operator + Send),
) -> Result<(), Vec<Finding>> {
    let plan: &Plan = document;
    let holder = lock_holder();
    access.journal.begin(&holder, document)?;
    let mut known = Known { plan, seen: plan.base.clone(), done: Vec::new() };
    for member in known.seen.members.iter_mut().filter(|member| member.health.may_run()) {
        if given.down.contains(&plan.name(member)) {
            member.health = Health::Dead;
        } else if plan.gives_up(plan.base.cluster_id) {
            // An earlier run may have ended the quorum, so the lock waits for a look.
            member.health = Health::Unknown;
        }
    }
    let (began, lock, machine_lock) = (Instant::now(), None, None);
    let mut live = Live {
        access,
        operator,
        holder,
        lock,
        machine_lock,
        began,
        known,
        document,
        data: DataCheck::new(given.skips_hashes),
        upkeep: Progress::default(),
        failed_start: None,
        step_timeout: options.step_timeout,
        restarts: Restarts::default(),
        record: Record::Unread,
        lock_wanted_at: Duration::ZERO,
        begun_moves: BTreeSet::new(),
        prepared: BTreeSet::new(),
    };
    live.read_outage().await?;
    let end = apply_document(document, options, &mut live).await;
    live.record_end(end.is_ok()).await;
    live.end_outage().await;
    if let Some(lock) = live.lock {
        lock.release().await;
    }
    end
}

/// Real servers and machines, as a run sees them.
struct Live<'a, O> {
    access: Access,
    operator: &'a mut O,
    holder: String,
    lock: Option<Lock>,
    /// A local substitute for the lock, used when etcd cannot write keys.
    machine_lock: Option<UnixListener>,
    began: Instant,
    /// When the wait for the lock began. It begins again after an outage, in which no lease expires.
    lock_wanted_at: Duration,
    known: Known<'a>,
    document: &'a Document,
    data: DataCheck,
    upkeep: Progress,
    failed_start: Option<Finding>,
    step_timeout: Duration,
    restarts: Restarts,
    record: Record,
    /// The members that move, and on which this run has begun to act.
    begun_moves: BTreeSet<Name>,
    /// The members whose logs are ready for the newer etcd.
    prepared: BTreeSet<MemberId>,
}

impl<O: Operator + Send> World for Live<'_, O> {
    async fn look(&mut self) -> Look {
        let mut since = self.now();
        let cluster = self.see().await;
        self.failed_start = self.find_stranger().await;
        let databases = self.access.cluster.databases();
        self.upkeep.update(&self.known, &databases, self.record == Record::Inherited);
        let has_quorum = cluster.as_ref().is_ok_and(|seen| seen.standing().has_quorum());
        // Without a quorum, no other apply can take the lock, and we cannot renew it.
        if let Some(lock) = self.lock.as_ref().filter(|_| has_quorum) {
            since = since.min(lock.renewed_at().saturating_duration_since(self.began));
        }
        let evidence = self.known.seen.members.iter().filter_map(evidence).collect();
        Look { since, cluster, evidence, interrupts: *self.access.interrupts.borrow() }
    }

    async fn act(&mut self, action: &Action) -> Result<(), Finding> {
        self.check_certificates(action).await?;
        self.record_intent().await?;
        // The lock has shown that no other apply is at work. It would not outlast its cluster.
        if self.is_given_up()
            && let Some(lock) = self.lock.take()
        {
            lock.release().await;
        }
        let plan = self.known.plan;
        match action.op() {
            Op::AddLearner { .. }
            | Op::Promote
            | Op::MoveLeader { .. }
            | Op::UpdatePeerUrls { .. }
            | Op::Remove => return self.change_members(action).await,
            Op::Start { .. }
            | Op::Stop { .. }
            | Op::Restart { .. }
            | Op::MoveData { .. }
            | Op::Wipe { .. }
            | Op::PutAside { .. }
            | Op::Restore { .. }
            | Op::ForceNewCluster { .. } => self.work(action).await?,
            Op::Backup { dir } => self.back_up(action, dir).await?,
            Op::Compact { revision } => self.compact(action, revision).await?,
            Op::Defragment { .. } => self.defragment(action).await?,
            Op::Disarm { alarm } => self.disarm(action, alarm).await?,
        }
        if let Some(entry) = plan.topology.member(&action.member).filter(|_| action.op().starts()) {
            self.access.cluster.wait_for_start(&entry.client_urls).await;
        }
        self.restarts.asked(action, plan, &self.known.seen);
        self.known.done.push(action.clone());
        // The alarm was the last trace of the removed member, whose host is not cleaned up yet.
        if matches!(action.op(), Op::Disarm { alarm: AlarmKind::Corrupt }) {
            self.record_intent().await?;
        }
        Ok(())
    }

    async fn pause(&mut self, before: &Action) -> Result<bool, Finding> {
        Ok(self.operator.pause(before).await?
            || self.copy_ahead(before).await?
            || Box::pin(self.prepare_upgrade(before)).await?
            || self.verify_first(before).await)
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

    fn trust(&self) -> Trust {
        self.document.trust_now(&self.data.result, &self.known.seen)
    }

    fn upkeep(&self) -> Progress {
        self.upkeep.clone()
    }

    fn failed_start(&self) -> Option<Finding> {
        self.failed_start.clone()
    }
}

impl<O: Operator + Send> Live<'_, O> {
    /// Sends a call of etcd's membership API.
    async fn change_members(&mut self, action: &Action) -> Result<(), Finding> {
        let call = action
            .membership_call()
            .ok_or_else(|| Finding::error("E0426", format!("{action} is not a membership call")))?;
        let (plan, mut seen) = (self.known.plan, self.known.seen.clone());
        // A removal also disarms the CORRUPT alarm if it sees one, unless the plan has a step for that.
        if plan.disarms_corruption() {
            seen.disturbances.remove(&Disturbance::Corrupt);
        }
        self.access.cluster.call(&seen, &action.member, call, |member| plan.name(member)).await
    }

    /// Looks at the cluster, while the lock is ours.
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
        let cluster = self.known.check_age(cluster)?;
        if !self.is_given_up() {
            self.compare_data().await;
        }
        Ok(cluster)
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
        self.known.take_with(look, &mut self.restarts)
    }

    /// Whether the last look has seen the cluster that a roll-back ends.
    fn is_given_up(&self) -> bool {
        self.known.plan.gives_up(self.known.seen.cluster_id)
    }
}
