//! One command in the simulated world: its clock, its mishap, and the record of its effects.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::future::{pending, poll_fn};
use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use etcdplan::internal::{Plan, Topology, Url};
use tokio::sync::watch;

use crate::laws::{Effect, Judge};
use crate::operator::Life;
use crate::story::{Accident, Blow, Mishap, Moment, Site, Target};
use crate::world::{SECOND, World};

/// How often a run renews its lock.
const RENEWAL: Duration = Duration::from_secs(3);

/// A command that takes longer would never end.
const LONGEST: Duration = Duration::from_secs(3600);

/// What the simulated cluster and hosts of one command share.
#[derive(Clone)]
pub struct Scene(Rc<RefCell<State>>);

pub struct State {
    pub world: World,
    pub judge: Judge,
    pub site: Site,
    /// The plan that was shown.
    pub shown: Option<Rc<Plan>>,
    /// The file that is planned, if its driver probes the hosts.
    pub probed_file: Option<Rc<Topology>>,
    /// Where the members answered in the last observation.
    pub endpoints: BTreeSet<Url>,
    /// When this command took the lock, and when it last renewed it.
    pub lease: Option<(Duration, Duration)>,
    pub interrupts: watch::Sender<u32>,
    /// The mishap that has not happened yet. Its number counts down.
    pub mishap: Option<Mishap>,
    /// Who works on the cluster while this command is suspended.
    pub second_operator: Option<Box<Life>>,
    is_killed: bool,
    wakes_at: Option<Duration>,
}

/// The effect has failed, or its answer is lost.
pub struct Failed;

impl Scene {
    pub fn new(world: World, judge: Judge, site: &Site, mishap: Option<Mishap>) -> Self {
        Self(Rc::new(RefCell::new(State {
            world,
            judge,
            site: site.clone(),
            shown: None,
            probed_file: None,
            endpoints: BTreeSet::new(),
            lease: None,
            interrupts: watch::Sender::new(0),
            mishap,
            second_operator: None,
            is_killed: false,
            wakes_at: None,
        })))
    }

    pub fn with<T>(&self, work: impl FnOnce(&mut State) -> T) -> T {
        work(&mut self.0.borrow_mut())
    }

    /// Runs a command, and lets time pass whenever it waits. `None`: it was killed.
    pub fn play<T>(&self, command: impl Future<Output = T>) -> Option<T> {
        let (mut command, began) = (pin!(command), self.with(|state| state.world.now));
        loop {
            if let Poll::Ready(answer) =
                command.as_mut().poll(&mut Context::from_waker(Waker::noop()))
            {
                return Some(answer);
            }
            let mut state = self.0.borrow_mut();
            let wakes_at = state.wakes_at.take().filter(|_| !state.is_killed)?;
            if wakes_at > began + LONGEST {
                state.judge.never_ends();
                return None;
            }
            state.pass_until(wakes_at);
        }
    }

    /// A sleep may last longer than asked, which spares the run many observations of a world at rest.
    pub async fn sleep(&self, span: Duration) {
        let end = self.with(|state| state.world.now + span.max(state.shortest_sleep(span)));
        poll_fn(|_| {
            self.with(|state| {
                if state.world.now >= end {
                    return Poll::Ready(());
                }
                state.wakes_at = Some(state.wakes_at.map_or(end, |other| other.min(end)));
                Poll::Pending
            })
        })
        .await;
    }

    /// Has an effect, unless the mishap prevents it. `limit` is how long the caller waits for one that hangs.
    pub async fn effect<T>(
        &self,
        effect: Effect<'_>,
        limit: Duration,
        work: impl FnOnce(&mut State) -> T,
    ) -> Result<T, Failed> {
        let mishap = self.with(|state| state.mishap_at(effect.target()));
        let blow_at =
            |moment| mishap.filter(|mishap| mishap.moment == moment).map(|mishap| mishap.blow);
        self.strike(blow_at(Moment::Before), limit).await?;
        let answer = self.with(|state| {
            state.judge.before_effect(effect, state.shown.as_deref(), &state.world, &state.site);
            let before = state.world.has_certificates.then(|| state.world.clone());
            let answer = work(state);
            if let Some((plan, before)) = state.shown.as_ref().zip(before) {
                state.judge.check_access(plan, &before, &state.world);
            }
            state.world.settle();
            answer
        });
        self.strike(blow_at(Moment::After), limit).await?;
        Ok(answer)
    }

    /// Lets the fault happen that the story has for the prompt.
    pub fn prompt(&self) {
        self.with(|state| {
            if let Some(Mishap { blow: Blow::Fault(fault), .. }) = state.mishap_at(Target::Prompt) {
                state.judge.struck_by(Blow::Fault(fault), &state.world);
                state.world.suffer(fault);
            }
        });
    }

    async fn strike(&self, blow: Option<Blow>, limit: Duration) -> Result<(), Failed> {
        let Some(blow) = blow else { return Ok(()) };
        self.with(|state| state.judge.struck_by(blow, &state.world));
        match blow {
            Blow::Fault(fault) => self.with(|state| state.world.suffer(fault)),
            Blow::Accident(Accident::CtrlC) => {
                self.with(|state| _ = state.interrupts.send_replace(1));
            }
            Blow::Accident(Accident::CtrlCTwice) => {
                self.with(|state| _ = state.interrupts.send_replace(2));
                // The run drops what it can abort while this waits.
                self.sleep(SECOND / 10).await;
            }
            Blow::Accident(Accident::Kill) => {
                self.with(|state| state.is_killed = true);
                pending::<()>().await;
            }
            Blow::Accident(Accident::Fail) => return Err(Failed),
            Blow::Accident(Accident::Hang) => {
                self.sleep(limit).await;
                return Err(Failed);
            }
            Blow::Accident(Accident::Slow) => self.with(|state| state.world.starts_slowly = true),
            Blow::Accident(Accident::Suspend) => self.with(|state| {
                if let Some(second) = &mut state.second_operator {
                    second.overtake(&mut state.world, &mut state.judge);
                }
            }),
        }
        Ok(())
    }
}

impl State {
    fn mishap_at(&mut self, target: Target) -> Option<Mishap> {
        let mishap = self.mishap.as_mut().filter(|mishap| mishap.target == target)?;
        mishap.nth -= 1;
        // No check of a client covers the moment before its request. Only etcd can, for a key, by checking the lock.
        if mishap.blow == Blow::Accident(Accident::Suspend)
            && (target != Target::Write || self.lease.is_none())
        {
            mishap.moment = Moment::After;
        }
        let mishap = self.mishap.take_if(|mishap| mishap.nth == 0)?;
        if target == Target::Prepare {
            self.judge.coverage.count_blow_in_prepare(mishap.blow);
        } else if target == Target::Provide {
            self.judge.coverage.count_blow_in_provide(mishap.blow);
        }
        Some(mishap)
    }

    fn shortest_sleep(&self, asked: Duration) -> Duration {
        match asked {
            Duration::ZERO => asked,
            _ if self.world.is_steady() => SECOND + SECOND / 2,
            _ => SECOND / 2,
        }
    }

    fn pass_until(&mut self, end: Duration) {
        while self.world.now < end {
            self.world.pass(end.saturating_sub(self.world.now).min(SECOND));
            self.renew_lock();
        }
    }

    pub fn has_lock(&self) -> bool {
        let lock = self.world.leading().and_then(|replica| replica.lock);
        lock.zip(self.lease).is_some_and(|(lock, (taken_at, _))| lock.taken_at == taken_at)
    }

    fn renew_lock(&mut self) {
        let Some((taken_at, renewed_at)) = self.lease else { return };
        if self.world.now >= renewed_at + RENEWAL && self.has_lock() && self.reaches_leader() {
            self.world.renew_lease();
            self.lease = Some((taken_at, self.world.now));
        }
    }
}
