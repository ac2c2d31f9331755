//! Performing a plan: observe, decide, write to the journal, act, and observe again.
//!
//! `phases.rs` has the list of all phases.
//!
//! | phase | file | decides |
//! |---|---|---|
//! | before the first step | `before_first_step.rs` | whether the plan may begin |
//! | the run | `run_loop.rs`, `run/` | which action comes next, and how long to wait |
//! | around each action | `session/` | the lock, the record, the evidence, preparations, hooks and canaries |
//! | after the last step | `ending.rs` | what is checked, and the exit code |
//!
//! None of them does I/O of its own: they reach the world through `live/backend.rs`.

pub(crate) mod before_first_step;
pub(crate) mod cluster_name;
mod crashes;
pub(crate) mod ending;
pub(crate) mod expected_change_id;
pub(crate) mod live;
mod missing_members;
pub(crate) mod operator;
pub(crate) mod phases;
pub(crate) mod run;
pub(crate) mod run_loop;
pub(crate) mod sandbox;
pub(crate) mod session;
pub(crate) mod without_run;

use std::time::Duration;

use crate::base::finding::Finding;
use crate::base::text::Text;
use crate::live::drivers::Script;
use crate::model::cluster::action::Action;
use crate::model::cluster::model::ClusterModel;
use crate::model::cluster::quorum::Standing;
use crate::plan::Plan;

/// The maximum age of the observation and the lock when an action is sent. The lock expires 15 s after its last renewal
/// and a membership call times out after 5 s, so the call ends before another apply can start.
const MAX_AGE: Duration = Duration::from_secs(5);

/// One observation of the cluster, with its time and the number of interrupts so far.
#[derive(Clone, Debug)]
pub struct Look {
    /// The time from which the observation's age is measured: when it began. With a quorum, the time at which the last
    /// confirmed lock renewal was sent is used if that is earlier.
    pub since: Duration,
    /// The cluster and its machines, or why the run cannot use them, such as no answer, no lock or a stale plan.
    pub cluster: Result<ClusterModel, Vec<Finding>>,
    /// Descriptions of the members' health problems, such as `m4 is 2500 entries behind the leader`.
    pub evidence: Vec<Text>,
    /// How often Ctrl-C was pressed: once ends the run after the step, twice ends the waiting.
    pub interrupts: u32,
}

impl Look {
    /// Whether this observation is recent enough to act on. If not, another apply may have taken the lock and changed
    /// the cluster.
    pub fn is_fresh(&self, now: Duration) -> bool {
        now.saturating_sub(self.since) <= MAX_AGE
    }
}

/// The timeouts of a run, and the step to stop after.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RunOptions {
    /// How long a step may wait, not counting the time that its action takes.
    pub step_timeout: Duration,
    /// How long the whole run may take, not counting the watches of canaries. After that it stops waiting, and begins
    /// no other step.
    pub timeout: Option<Duration>,
    /// The number of the last step to perform, counted from 1, or `None` to perform all steps.
    pub until: Option<usize>,
}

/// The options set by the plan's topology file.
impl From<&Plan> for RunOptions {
    fn from(plan: &Plan) -> Self {
        let step_timeout = plan.topology.policy.step_timeout.0;
        Self { step_timeout, timeout: None, until: None }
    }
}

/// An event in a run, reported to the operator. Actions, answers, scripts and the run's end also go to the journal.
#[derive(Clone, Copy, Debug)]
pub enum Event<'a> {
    /// The result of an observation: the number of steps done, and the standing if the observation is usable.
    Look(usize, Option<Standing>),
    /// This action comes next: the step's own, a leadership transfer, a retried clean-up, or the rollback of a failed
    /// move or join.
    Act(&'a Action),
    /// A person has to run this script.
    Script(&'a Script),
    /// A line for the operator: the output of a script or program, or a notice from the run.
    Output(&'a Text),
    /// The result of the action.
    Answer(&'a Result<(), Finding>),
    /// The step is waiting for these findings to clear.
    Wait(&'a [Finding]),
    /// The run is over: why it stopped or, if every step is done, what is left for the operator.
    End(&'a [Finding]),
}

/// What a run does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    /// Perform this action.
    Act(Action),
    /// Observe again after a pause: these findings may clear.
    Wait(Duration, Vec<Finding>),
    /// Stop. `Ok` says what is left for a person to do, `Err` why not every step is done.
    End(Result<Vec<Finding>, Vec<Finding>>),
}
