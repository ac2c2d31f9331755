//! Performing a plan: look, decide, write down, act, and look again.
//!
//! The loop below is all there is. A change of members, work on a machine, a backup and the way back
//! from a lost quorum are steps like any other. [`Run`] decides, without input or output of its own;
//! [`World`] does the rest, on real servers ([`live`]) or simulated ones.

pub mod known;
pub mod live;
mod run;

use std::time::Duration;

use crate::action::Action;
use crate::finding::Finding;
use crate::machines::Script;
use crate::model::ClusterModel;
use crate::plan::Plan;
use crate::quorum::Standing;
use crate::text::Text;

pub use run::{Next, Run};

/// How old the look and the lock may be on which an act is sent. The lock runs out 15 s after its
/// last renewal, and a membership call is given up after 5 s: it ends before anybody else may begin.
const MAX_AGE: Duration = Duration::from_secs(5);

/// Everything outside that a run touches.
pub trait World {
    /// Looks at the cluster and its machines, and sees to it that the lock is still ours.
    fn look(&mut self) -> impl Future<Output = Look>;

    /// Performs an action; to repeat it is safe. Only the next look tells what happened: after *not yet*
    /// it may still take effect, after any other error it will not, however often it is tried.
    fn act(&mut self, action: &Action) -> impl Future<Output = Result<(), Finding>>;

    /// Tells people and the journal. It is on the disk when this returns.
    fn note(&mut self, event: Event<'_>) -> Result<(), Finding>;

    /// Ends early when somebody interrupts.
    fn rest(&mut self, span: Duration) -> impl Future<Output = ()>;

    /// Time since some fixed moment.
    fn now(&self) -> Duration;
}

/// What is known at one moment.
#[derive(Clone, Debug)]
pub struct Look {
    /// When the look began, or when the last renewal of the lock that was confirmed had been sent:
    /// whichever is earlier.
    pub since: Duration,
    /// The cluster and its machines, or why they cannot be seen.
    pub cluster: Result<ClusterModel, Vec<Finding>>,
    /// What is wrong with members, with numbers: `m4 is 2500 entries behind the leader`.
    pub evidence: Vec<Text>,
    /// How often Ctrl-C was pressed: once ends the run after the step, twice ends the waiting.
    pub interrupts: u32,
}

impl Look {
    /// Whether an act that was decided on this look may still be sent. Else another apply may have
    /// taken the lock and changed the cluster meanwhile.
    pub fn is_fresh(&self, now: Duration) -> bool {
        now.saturating_sub(self.since) <= MAX_AGE
    }
}

/// How long a run may take, and how far it goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RunOptions {
    /// How long a step may wait, not counting the time that its act takes.
    pub step_timeout: Duration,
    /// How long the whole run may take before it stops waiting.
    pub timeout: Option<Duration>,
    /// The number of the last step to perform.
    pub until: Option<usize>,
}

/// The terms that the plan's file sets.
impl From<&Plan> for RunOptions {
    fn from(plan: &Plan) -> Self {
        let step_timeout = plan.topology.policy.step_timeout.0;
        Self { step_timeout, timeout: None, until: None }
    }
}

/// What happens in a run: people and the journal are told.
#[derive(Clone, Copy, Debug)]
pub enum Event<'a> {
    /// A look shows how many steps are done, and how the cluster stands, if it can be seen.
    Look(usize, Option<Standing>),
    /// This is about to be done. It is not always the step's own action: leadership may have to move
    /// first, or a failed move be undone.
    Act(&'a Action),
    /// A person has to run this script.
    Script(&'a Script),
    /// A script or program says this.
    Output(&'a Text),
    /// What was said about the act.
    Answer(&'a Result<(), Finding>),
    /// The step waits for this to pass.
    Wait(&'a [Finding]),
    /// The run is over. If every step is done, this is what is left for a person to do; else it is
    /// why the run stopped.
    End(&'a [Finding]),
}

/// Performs a plan, or the rest of it. `Err` says why it stopped; running it again continues.
pub async fn apply(
    plan: &Plan,
    options: RunOptions,
    world: &mut impl World,
) -> Result<(), Vec<Finding>> {
    let mut run = Run::new(plan, options);
    let mut before = world.now();
    loop {
        let look = world.look().await;
        let now = world.now();
        let next = run.next(&look, now.saturating_sub(before));
        before = now;
        let standing = look.cluster.as_ref().ok().map(ClusterModel::standing);
        world.note(Event::Look(run.done(), standing))?;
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
                // Why a run ended counts more than that it could not be written down.
                let _ = world.note(Event::End(findings));
                return end.map(drop);
            }
        }
    }
}
