//! The loop of a run, and what it needs of the outside world.

use std::borrow::Cow;
use std::time::Duration;

use crate::apply::run::{Observed, Run};
use crate::apply::{Event, Next, RunOptions};
use crate::base::finding::{Finding, code};
use crate::cluster::action::Action;
use crate::cluster::model::ClusterModel;
use crate::plan::document::Document;

/// How many observations in a row may be outdated when their action is due, before the run gives up.
const MOST_OUTDATED: usize = 20;

/// Whether an action may be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AfterChores {
    /// Nothing else is due before it.
    Ready,
    /// Something was done or time has passed, so the action must be judged again.
    ObserveAgain,
}

/// The cluster, its hosts, the operator and the clock.
pub trait Environment {
    /// Observes the cluster, and checks that this run still holds the lock.
    fn observe(&mut self) -> impl Future<Output = Observed>;

    /// Does the next thing that is due before an action, if there is one.
    fn get_ready(&mut self, action: &Action) -> impl Future<Output = Result<AfterChores, Finding>>;

    /// Performs an action, which is safe to repeat. Only the next observation shows the outcome: after *not yet*
    /// the action may still take effect; after any other error it will not, even if retried.
    fn act(&mut self, action: &Action) -> impl Future<Output = Result<(), Finding>>;

    /// Reports an event to the operator and the journal. The entry is on disk when this returns.
    fn note(&mut self, event: Event<'_>) -> Result<(), Finding>;

    /// Sleeps, and returns early on an interrupt.
    fn rest(&mut self, span: Duration) -> impl Future<Output = ()>;

    /// The time since some fixed moment.
    fn now(&self) -> Duration;
}

/// Performs a plan, or the rest of it. `Err` says why it stopped; running it again continues.
pub async fn run_plan(
    plan: &Document,
    options: RunOptions,
    world: &mut impl Environment,
) -> Result<(), Vec<Finding>> {
    let mut run = Run::new(Cow::Borrowed(plan), options);
    let (mut before, mut outdated) = (world.now(), 0);
    loop {
        let observed = world.observe().await;
        let now = world.now();
        let mut next = run.next(&observed, now.saturating_sub(before));
        before = now;
        let standing = observed.look.cluster.as_ref().ok().map(ClusterModel::standing);
        world.note(Event::Look(run.done(), standing))?;
        if let Next::Act(action) = &next {
            match world.get_ready(action).await {
                Ok(AfterChores::Ready) => {}
                Ok(AfterChores::ObserveAgain) => {
                    run.pass_between_steps(world.now().saturating_sub(before));
                    before = world.now();
                    continue;
                }
                Err(stop) => next = Next::End(Err(stop.into())),
            }
        }
        if outdated >= MOST_OUTDATED && matches!(next, Next::Act(_)) {
            let message = "observing the cluster takes so long that the result is out of date";
            next = Next::End(Err(Finding::error(code::LOST_LOCK, message).into()));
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
