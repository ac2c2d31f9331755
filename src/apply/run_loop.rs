//! The main loop of a run, and its interface to the outside world.

use std::time::Duration;

use crate::apply::run::{Run, RunObservation};
use crate::apply::{Event, Next, RunOptions};
use crate::base::finding::{Code, Finding};
use crate::model::cluster::action::Action;
use crate::model::cluster::model::ClusterModel;
use crate::model::cluster::quorum::Standing;
use crate::plan::Plan;

/// How many observations in a row may be outdated when their action is due, before the run gives up.
const MOST_OUTDATED: usize = 20;

/// The outcome of the auxiliary tasks: whether the run may proceed, or must observe the cluster again first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AfterAuxiliaryTasks {
    /// No other work is due before the action.
    Ready,
    /// Something was done or time has passed, so the action must be judged again.
    ObserveAgain,
    /// The run has watched a changed member, and must observe again. That time counts towards neither the step's nor
    /// the run's timeout.
    Watched,
}

/// The interface through which the run loop reaches the cluster, its hosts, the operator and the clock.
pub trait RunEnvironment {
    /// Observes the cluster, and checks that this run still holds the lock.
    fn observe(&mut self) -> impl Future<Output = RunObservation>;

    /// Does any work that is due before an action, such as a hook, and returns whether the action may be sent.
    fn get_ready(
        &mut self,
        action: &Action,
    ) -> impl Future<Output = Result<AfterAuxiliaryTasks, Finding>>;

    /// Does any work that is due before the run may report success, such as watching a canary.
    fn get_ready_to_end(&mut self) -> impl Future<Output = Result<AfterAuxiliaryTasks, Finding>> {
        async { Ok(AfterAuxiliaryTasks::Ready) }
    }

    /// Does any planned work that may end the wait for a blocked step, such as renewing an expired certificate.
    fn get_ready_to_wait(&mut self) -> impl Future<Output = Result<AfterAuxiliaryTasks, Finding>> {
        async { Ok(AfterAuxiliaryTasks::Ready) }
    }

    /// Performs an action, which is safe to repeat. Only the next observation shows the outcome: after *not yet*
    /// the action may still take effect; after any other error it will not, even if retried.
    fn act(&mut self, action: &Action) -> impl Future<Output = Result<(), Finding>>;

    /// Shows an event to the operator. Actions, answers, scripts and the end of the run are also written to the
    /// journal, and are on disk when this returns.
    fn note(&mut self, event: Event<'_>) -> Result<(), Finding>;

    /// Sleeps, and returns early on an interrupt.
    fn rest(&mut self, span: Duration) -> impl Future<Output = ()>;

    /// Returns the monotonic time, measured from an arbitrary starting point.
    fn now(&self) -> Duration;
}

/// Performs a plan, or the rest of it. `Err` says why it stopped; running it again continues.
pub async fn run_plan(
    plan: &Plan,
    options: RunOptions,
    world: &mut impl RunEnvironment,
) -> Result<(), Vec<Finding>> {
    let mut run = Run::new(plan, options);
    let (mut before, mut outdated) = (world.now(), 0);
    let mut has_watched = false;

    loop {
        let observed = world.observe().await;
        let now = world.now();
        let elapsed = if has_watched { Duration::ZERO } else { now.saturating_sub(before) };
        let mut next = run.next(&observed, elapsed);
        before = now;

        let standing = observed.look.cluster.as_ref().ok().map(ClusterModel::standing);
        world.note(Event::Look(run.done(), standing))?;

        let has_quorum = standing.is_some_and(Standing::has_quorum);
        let auxiliary = match &next {
            Next::Act(action) => world.get_ready(action).await,
            Next::End(Ok(_)) => world.get_ready_to_end().await,
            Next::End(Err(why)) if has_quorum && is_stop_by_until(why) => {
                world.get_ready_to_end().await
            }
            Next::Wait(_, why) if has_quorum && !why.is_empty() => world.get_ready_to_wait().await,
            Next::End(Err(_)) | Next::Wait(..) => Ok(AfterAuxiliaryTasks::Ready),
        };
        has_watched = auxiliary == Ok(AfterAuxiliaryTasks::Watched);
        match auxiliary {
            Ok(AfterAuxiliaryTasks::Ready) => {}
            Ok(AfterAuxiliaryTasks::Watched) => continue,
            Ok(AfterAuxiliaryTasks::ObserveAgain) => {
                run.pass_between_steps(world.now().saturating_sub(before));
                before = world.now();
                continue;
            }
            Err(stop) => next = Next::End(Err([vec![stop], run.failures()].concat())),
        }

        if outdated >= MOST_OUTDATED && matches!(next, Next::Act(_)) {
            let message = "observing the cluster takes so long that the result is out of date";
            next = Next::End(Err(Code::LockLost.error(message).into()));
        }

        match next {
            Next::Act(action) => {
                world.note(Event::Act(&action))?;
                // If this process was suspended since the observation, anything may have changed.
                if !observed.look.is_fresh(world.now()) {
                    outdated += 1;
                    continue;
                }
                outdated = 0;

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

/// Whether `--until` ends the run, which counts as a success.
fn is_stop_by_until(why: &[Finding]) -> bool {
    why.iter().any(|finding| finding.is(Code::StoppedAsAsked))
}
