//! A simulated environment for testing runs.

use std::mem;
use std::time::Duration;

use etcdplan::internal::{
    Action, AfterAuxiliaryTasks, ClusterModel, Event, Finding, Look, RunEnvironment, RunObservation,
};

use crate::simulated_servers::Fault;
use crate::simulated_servers::Servers;

pub struct SimulatedWorld {
    /// The servers.
    pub servers: Servers,
    /// The fault to inject into the next action.
    pub fault: Option<Fault>,
    /// How many times Ctrl-C was pressed.
    pub interrupts: u32,
    /// The reported events, in order.
    pub journal: Vec<String>,
    /// What happens while the run stalls between a look and its next action, long enough to lose the lock.
    pub held_up: Option<fn(&mut Servers)>,
    /// The simulated time.
    pub clock: Duration,
    acts: usize,
    event: (usize, Happening),
}

type Happening = Box<dyn FnOnce(&mut SimulatedWorld)>;

impl SimulatedWorld {
    /// A world in which `event` happens just before action number `act` arrives.
    pub fn new(
        cluster: ClusterModel,
        (act, event): (usize, impl FnOnce(&mut Self) + 'static),
    ) -> Self {
        Self {
            servers: cluster.into(),
            fault: None,
            interrupts: 0,
            journal: Vec::new(),
            held_up: None,
            clock: Duration::ZERO,
            acts: 0,
            event: (act, Box::new(event)),
        }
    }
}

impl RunEnvironment for SimulatedWorld {
    async fn observe(&mut self) -> RunObservation {
        let (since, interrupts) = (self.clock, self.interrupts);
        let cluster = Ok(self.servers.cluster.clone());
        Look { since, cluster, evidence: Vec::new(), interrupts }.into()
    }

    async fn get_ready(&mut self, _: &Action) -> Result<AfterAuxiliaryTasks, Finding> {
        Ok(AfterAuxiliaryTasks::Ready)
    }

    async fn act(&mut self, action: &Action) -> Result<(), Finding> {
        self.acts += 1;
        if self.acts == self.event.0 {
            mem::replace(&mut self.event.1, Box::new(|_| ()))(self);
        }
        self.servers.act(action, self.fault.take())
    }

    fn note(&mut self, event: Event<'_>) -> Result<(), Finding> {
        if let Event::Act(_) = event
            && let Some(happen) = self.held_up.take()
        {
            self.clock += Duration::from_secs(20);
            happen(&mut self.servers);
        }
        let message = |finding: &Finding| finding.message.as_str().to_owned();
        let line = match event {
            Event::Act(action) => action.to_string(),
            Event::Answer(Err(finding)) => format!("  {}", message(finding)),
            Event::Wait([finding, ..]) => format!("  waits: {}", message(finding)),
            Event::End([finding, ..]) => finding.to_string(),
            _ => return Ok(()),
        };
        if self.journal.last() != Some(&line) {
            self.journal.push(line);
        }
        Ok(())
    }

    async fn rest(&mut self, span: Duration) {
        self.clock += span;
        self.servers.settle();
        if let Some(late) = self.servers.late.take() {
            let _ = self.servers.perform(&late);
        }
    }

    fn now(&self) -> Duration {
        self.clock
    }
}
