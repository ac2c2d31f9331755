//! The released functions and types that perform a plan. They take a `Plan`, which has no requirements.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::mem;
use std::time::Duration;

use crate::apply::live::Access;
use crate::apply::operator::Operator;
use crate::apply::run::{self, RunObservation};
use crate::apply::run_loop::{AfterAuxiliaryTasks, RunEnvironment, run_plan};
use crate::apply::session::{SessionFlags, run_session};
use crate::apply::{Event, Look, Next, RunOptions};
use crate::backend::keys::last_apply::{self, ApplyStateToRecord};
use crate::base::finding::Finding;
use crate::cluster::action::Action;
use crate::cluster::member::Name;
use crate::cluster::model::ClusterModel;
use crate::cluster::observation::Observation;
use crate::cluster::survey::Disk;
use crate::etcd::Cluster;
use crate::evidence::settings_record::SettingsRecord;
use crate::plan::Plan;
use crate::plan::progress::{Progress, stale};

/// A run's interface to the outside world.
pub trait World {
    /// Observes the cluster and its machines, and checks that this run still holds the lock.
    fn look(&mut self) -> impl Future<Output = Look>;

    /// Lets the operator pause the run before an action. `Ok(true)`: the run was paused, so the observation is
    /// outdated.
    fn pause(&mut self, _before: &Action) -> impl Future<Output = Result<bool, Finding>> {
        async { Ok(false) }
    }

    /// Performs an action, which is safe to repeat. Only the next observation shows the outcome.
    ///
    /// After an error with `Severity::NotYet`, the action may still take effect. After any other error it will not,
    /// even if retried.
    fn act(&mut self, action: &Action) -> impl Future<Output = Result<(), Finding>>;

    /// Reports an event to the operator and the journal. The entry is on disk when this returns.
    fn note(&mut self, event: Event<'_>) -> Result<(), Finding>;

    /// Sleeps, returning early on an interrupt.
    fn rest(&mut self, span: Duration) -> impl Future<Output = ()>;

    /// Returns the time that has elapsed since an arbitrary fixed moment.
    fn now(&self) -> Duration;
}

/// Adapts a `World` to the engine's run loop. It supplies no extra evidence, and its only preparation for a step is
/// `pause`.
impl<W: World> RunEnvironment for W {
    async fn observe(&mut self) -> RunObservation {
        self.look().await.into()
    }

    async fn get_ready(&mut self, action: &Action) -> Result<AfterAuxiliaryTasks, Finding> {
        Ok(if self.pause(action).await? {
            AfterAuxiliaryTasks::ObserveAgain
        } else {
            AfterAuxiliaryTasks::Ready
        })
    }

    fn act(&mut self, action: &Action) -> impl Future<Output = Result<(), Finding>> {
        World::act(self, action)
    }

    fn note(&mut self, event: Event<'_>) -> Result<(), Finding> {
        World::note(self, event)
    }

    fn rest(&mut self, span: Duration) -> impl Future<Output = ()> {
        World::rest(self, span)
    }

    fn now(&self) -> Duration {
        World::now(self)
    }
}

/// Performs a plan, or the rest of it. `Err` says why it stopped; running it again continues.
pub async fn apply(
    plan: &Plan,
    options: RunOptions,
    world: &mut impl World,
) -> Result<(), Vec<Finding>> {
    run_plan(&plan.clone().into(), options, world).await
}

/// Performs a plan on real servers. `Err` says why it stopped; running it again continues.
pub async fn perform(
    plan: &Plan,
    options: RunOptions,
    mut access: Access,
    operator: &mut (impl Operator + Send),
) -> Result<(), Vec<Finding>> {
    let flags = SessionFlags { lock_timeout: access.lock, ..SessionFlags::default() };
    run_session(&plan.clone().into(), options, &flags, &mut access, operator).await.result
}

impl Cluster {
    /// Records in the cluster that an apply of this plan has started, or has finished. Does nothing without a
    /// leader, because the write would fail.
    pub async fn note(
        &self,
        holder: &str,
        plan_id: &str,
        observation: &Observation,
        finished: bool,
    ) -> Result<(), Finding> {
        let last = observation.last_apply.as_ref();
        let is_begun = last.is_some_and(|last| !last.finished && last.plan_id.as_str() == plan_id);
        if is_begun != finished || observation.leader.is_none() {
            return Ok(());
        }

        let state = if finished {
            ApplyStateToRecord::Finished(None)
        } else {
            ApplyStateToRecord::Begun(None)
        };
        // The caller may start members with any settings, so the record of their settings is cleared.
        let recorded = last_apply::settings(self, observation).await.unwrap_or_default();
        let cleared =
            SettingsRecord { cluster_name: recorded.cluster_name, ..SettingsRecord::default() };
        last_apply::write(self, holder, plan_id, observation, state, &cleared, None).await.map(drop)
    }
}

/// The state machine of a run. It derives its progress from each observation, and stores only what an observation
/// cannot show.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Run<'p>(run::Run<'p>);

impl<'p> Run<'p> {
    /// A run that has not observed the cluster yet.
    pub fn new(plan: &'p Plan, options: RunOptions) -> Self {
        Self(run::Run::new(Cow::Owned(plan.clone().into()), options))
    }

    /// How many steps are done.
    pub fn done(&self) -> usize {
        self.0.done()
    }

    /// Decides what to do after an observation. `elapsed` is the time since the last observation or answer.
    pub fn next(&mut self, look: &Look, elapsed: Duration) -> Next {
        self.0.next(&look.clone().into(), elapsed)
    }

    /// Records the answer to an action, and how long the action took.
    pub fn record_answer(&mut self, action: Action, answer: Result<(), Finding>, took: Duration) {
        self.0.record_answer(action, answer, took);
    }
}

/// A run's knowledge of its cluster: the last observation, and the completed actions that etcd cannot show.
#[derive(Clone, Debug)]
pub struct Known<'p> {
    /// The plan that is performed.
    pub plan: &'p Plan,
    /// The last successful observation of the cluster. Its members' health is updated when a later one gets no answer.
    pub seen: Observation,
    /// The host and maintenance actions that count as done, including those that an earlier run is assumed to have
    /// finished.
    pub done: Vec<Action>,
}

impl Known<'_> {
    /// Records an observation, and returns the model of the cluster. Getting no answer is not an error if the plan has
    /// left too few voters running.
    pub fn take(
        &mut self,
        look: Result<Observation, Vec<Finding>>,
    ) -> Result<ClusterModel, Vec<Finding>> {
        self.with_progress(|progress| progress.observe(look))
    }

    /// Refuses a plan that has finished, or predates the last apply, unless all its steps are done.
    pub fn check_age(&mut self, cluster: ClusterModel) -> Result<ClusterModel, Finding> {
        self.with_progress(|progress| progress.check_age(cluster))
    }

    /// Whether etcd would show that this action is done. If not, the driver or operator must confirm it.
    pub fn shows(&self, act: &Action) -> bool {
        self.clone().with_progress(|progress| progress.shows(act))
    }

    /// Calls `ask` with the engine's form of this state, and stores any changes back.
    fn with_progress<T>(&mut self, ask: impl FnOnce(&mut Progress<'_>) -> T) -> T {
        let plan = self.plan.clone().into();
        let mut progress = Progress::new(&plan, mem::take(&mut self.seen));
        progress.done = mem::take(&mut self.done);
        let answer = ask(&mut progress);
        (self.seen, self.done) = (progress.last_observation, progress.done);
        answer
    }
}

/// Refuses a recovery if the disks have changed since it was planned: for example, a disk has reappeared, or is ahead
/// of the disk that the plan recovers from.
pub fn check_disks(plan: &Plan, disks: BTreeMap<Name, Option<Disk>>) -> Result<(), Finding> {
    stale::disks::check_disks(&plan.clone().into(), disks)
}
