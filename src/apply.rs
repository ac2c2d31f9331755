//! Performing a plan: look, decide, write to the journal, act, and look again.
//!
//! One loop performs every step: membership changes, host tasks, upkeep and quorum recovery. [`Run`] decides
//! without doing any I/O; [`World`] does the rest, on real servers ([`live`]) or simulated ones.

mod data_check;
pub(crate) mod journal;
pub mod live;
mod run;
pub(crate) mod sandbox;

use std::time::Duration;

use crate::base::finding::Finding;
use crate::base::text::Text;
use crate::cluster::action::Action;
use crate::cluster::model::ClusterModel;
use crate::cluster::quorum::Standing;
use crate::machines::Script;
use crate::plan::Plan;
use crate::plan::document::Document;
use crate::safety::Trust;

pub use run::{Next, Run};

// The path of earlier releases.
pub use crate::compat::paths::known;

/// The maximum age of the look and the lock when an action is sent. The lock expires 15 s after its last
/// renewal and a membership call times out after 5 s, so the call ends before another apply can start.
const MAX_AGE: Duration = Duration::from_secs(5);

/// A run's interface to the outside world.
pub trait World {
    /// Looks at the cluster and its machines, and checks that this run still holds the lock.
    fn look(&mut self) -> impl Future<Output = Look>;

    /// Lets the operator hold the run before an action. `Ok(true)`: it was held, so the look is out of date.
    fn pause(&mut self, _before: &Action) -> impl Future<Output = Result<bool, Finding>> {
        async { Ok(false) }
    }

    /// Performs an action, which is safe to repeat. Only the next look shows the outcome: after *not yet* the
    /// action may still take effect; after any other error it will not, even if retried.
    fn act(&mut self, action: &Action) -> impl Future<Output = Result<(), Finding>>;

    /// Reports an event to the operator and the journal. The entry is on disk when this returns.
    fn note(&mut self, event: Event<'_>) -> Result<(), Finding>;

    /// Sleeps, returning early on an interrupt.
    fn rest(&mut self, span: Duration) -> impl Future<Output = ()>;

    /// Time since some fixed moment.
    fn now(&self) -> Duration;

    /// Whose data counts, as of the last look.
    #[doc(hidden)]
    fn trust(&self) -> Trust {
        Trust::default()
    }

    /// How far compacting and defragmenting have come, as of the last look.
    #[doc(hidden)]
    fn upkeep(&self) -> crate::plan::progress::upkeep::Progress {
        crate::plan::progress::upkeep::Progress::default()
    }

    /// Why the member that was last started will never join, if the last look has shown that.
    #[doc(hidden)]
    fn failed_start(&self) -> Option<Finding> {
        None
    }
}

/// What is known at one moment.
#[derive(Clone, Debug)]
pub struct Look {
    /// When the look began or the last confirmed lock renewal was sent, whichever is earlier.
    pub since: Duration,
    /// The cluster and its machines, or why they cannot be seen.
    pub cluster: Result<ClusterModel, Vec<Finding>>,
    /// What is wrong with members, with numbers: `m4 is 2500 entries behind the leader`.
    pub evidence: Vec<Text>,
    /// How often Ctrl-C was pressed: once ends the run after the step, twice ends the waiting.
    pub interrupts: u32,
}

impl Look {
    /// Whether this look is recent enough to act on. If not, another apply may have taken the lock and
    /// changed the cluster.
    pub fn is_fresh(&self, now: Duration) -> bool {
        now.saturating_sub(self.since) <= MAX_AGE
    }
}

/// How long a run may take, and how far it goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RunOptions {
    /// How long a step may wait, not counting the time that its action takes.
    pub step_timeout: Duration,
    /// How long the whole run may take before it stops waiting.
    pub timeout: Option<Duration>,
    /// The number of the last step to perform.
    pub until: Option<usize>,
}

/// The options set by the plan's topology file.
impl From<&Plan> for RunOptions {
    fn from(plan: &Plan) -> Self {
        let step_timeout = plan.topology.policy.step_timeout.0;
        Self { step_timeout, timeout: None, until: None }
    }
}

/// An event in a run, reported to the operator and the journal.
#[derive(Clone, Copy, Debug)]
pub enum Event<'a> {
    /// The result of a look: the number of steps done, and the standing if the cluster can be seen.
    Look(usize, Option<Standing>),
    /// This action comes next: the step's own, a leadership transfer, or the rollback of a failed move.
    Act(&'a Action),
    /// A person has to run this script.
    Script(&'a Script),
    /// A line of output from a script or program.
    Output(&'a Text),
    /// The result of the action.
    Answer(&'a Result<(), Finding>),
    /// The step is waiting for these findings to clear.
    Wait(&'a [Finding]),
    /// The run is over: why it stopped or, if every step is done, what is left for the operator.
    End(&'a [Finding]),
}

/// Performs a plan, or the rest of it. `Err` says why it stopped; running it again continues.
pub async fn apply(
    plan: &Plan,
    options: RunOptions,
    world: &mut impl World,
) -> Result<(), Vec<Finding>> {
    apply_document(&plan.clone().into(), options, world).await
}

/// [`apply`], for a plan with its requirements.
#[doc(hidden)]
pub async fn apply_document(
    plan: &Document,
    options: RunOptions,
    world: &mut impl World,
) -> Result<(), Vec<Finding>> {
    let mut run = Run::with_requirements(plan, options);
    let mut before = world.now();
    loop {
        let look = world.look().await;
        let now = world.now();
        run.set_trust(world.trust());
        run.set_upkeep(world.upkeep());
        if let Some(why) = world.failed_start() {
            run.record_failed_start(why);
        }
        let mut next = run.next(&look, now.saturating_sub(before));
        before = now;
        let standing = look.cluster.as_ref().ok().map(ClusterModel::standing);
        world.note(Event::Look(run.done(), standing))?;
        if let Next::Act(action) = &next {
            match world.pause(action).await {
                Ok(false) => {}
                Ok(true) => {
                    before = world.now();
                    continue;
                }
                Err(stop) => next = Next::End(Err(stop.into())),
            }
        }
        match next {
            Next::Act(action) => {
                world.note(Event::Act(&action))?;
                // If we were held up since the look, everything may be different.
                if !look.is_fresh(world.now()) {
                    continue;
                }
                let answer = world.act(&action).await;
                world.note(Event::Answer(&answer))?;
                run.record_answer(action, answer, world.now().saturating_sub(before));
                before = world.now();
            }
            Next::Wait(pause, findings) => {
                world.note(Event::Wait(&findings))?;
                world.rest(pause).await;
            }
            Next::End(end) => {
                let (Ok(findings) | Err(findings)) = &end;
                // The run's outcome matters more than a failure to record it.
                let _ = world.note(Event::End(findings));
                return end.map(drop);
            }
        }
    }
}
