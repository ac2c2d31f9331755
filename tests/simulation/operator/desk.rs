//! The simulated operator's side of an apply: it confirms every plan, and keeps its journals in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use etcdplan::internal::{
    Action, Backend, ClusterCheck, Consent, Desk, Fact, Finding, HostSection, JournalLine, Name,
    Notices, Plan, RecoveryEvidence, RunOptions, StepKind, Text,
};
use tokio::sync::watch;

use super::Output;
use crate::laws::PrintedPlan;
use crate::world::client::Client;
use crate::world::driver::Machines;

/// What the journals on one operator's machine say.
#[derive(Clone, Default)]
pub(super) struct Journals {
    /// The plans whose journal ends with success.
    finished: BTreeSet<String>,
    /// The members that each plan has stopped.
    stops: BTreeMap<String, BTreeSet<Name>>,
    pub last_action: Option<Action>,
}

pub(super) struct SimulatedDesk<'a> {
    pub printed: PrintedPlan,
    pub interrupts: watch::Sender<u32>,
    pub database_opens_in: Duration,
    pub until: Option<usize>,
    pub output: &'a mut Output,
    /// `None`: the apply ends once its plan has passed all checks.
    pub journals: Option<&'a mut Journals>,
}

impl Notices for SimulatedDesk<'_> {
    fn say(&mut self, line: Text) {
        self.output.say(line);
    }

    fn warn(&mut self, warnings: &[Finding]) {
        self.output.warn(warnings);
    }
}

impl<'a> Desk for SimulatedDesk<'a> {
    type Backend = Workstation<'a>;
    type Operator = Output;

    fn options(&self, plan: &Plan) -> Result<RunOptions, Finding> {
        let until = self.until.filter(|until| plan.steps_until(*until).is_some());
        let mut options = RunOptions { until, ..RunOptions::from(plan) };
        options.step_timeout += 2 * self.database_opens_in;
        Ok(options)
    }

    fn read_backup(&self, _: &str) -> Option<RecoveryEvidence> {
        None
    }

    fn show_plan(
        &mut self,
        plan: &Plan,
        warnings: Vec<Finding>,
        hosts: Option<HostSection>,
    ) -> Result<(), Vec<Finding>> {
        self.printed.note(plan, hosts);
        self.output.warn(&warnings);
        Ok(())
    }

    fn agrees(&self, _: Consent<'_>) -> bool {
        false
    }

    fn confirm(&mut self, _: &Plan, _: ClusterCheck) -> Result<(), Finding> {
        Ok(())
    }

    fn begin_run(
        &mut self,
        plan: &Plan,
        cluster: Arc<Client>,
        hosts: Machines,
    ) -> Result<Option<(Workstation<'a>, &mut Output)>, Finding> {
        let Some(journals) = self.journals.take() else { return Ok(None) };
        let interrupts = self.interrupts.subscribe();
        let plan_id = plan.plan_id.clone();
        Ok(Some((Workstation { cluster, hosts, interrupts, plan_id, journals }, self.output)))
    }
}

/// The operator's machine during a run.
pub(super) struct Workstation<'a> {
    cluster: Arc<Client>,
    hosts: Machines,
    interrupts: watch::Receiver<u32>,
    plan_id: String,
    journals: &'a mut Journals,
}

impl Backend for Workstation<'_> {
    type Etcd = Client;
    type Hosts = Machines;

    fn etcd(&self) -> &Arc<Client> {
        &self.cluster
    }

    fn hosts(&self) -> &Machines {
        &self.hosts
    }

    fn hosts_mut(&mut self) -> &mut Machines {
        &mut self.hosts
    }

    fn interrupts(&self) -> &watch::Receiver<u32> {
        &self.interrupts
    }

    fn write_journal(&mut self, line: JournalLine<'_>) -> Result<(), Finding> {
        let (JournalLine::Fact(fact), plan) = (line, self.plan_id.clone()) else {
            return Ok(());
        };
        match (fact, &self.journals.last_action) {
            (Fact::Act(action), _) => self.journals.last_action = Some(action),
            (Fact::Answer(None), Some(action)) if action.op.kind() == StepKind::Stop => {
                self.journals.stops.entry(plan).or_default().insert(action.member.clone());
            }
            (Fact::End(left), _) if left.is_empty() => _ = self.journals.finished.insert(plan),
            _ => {}
        }
        Ok(())
    }

    /// The simulated hosts do not show when their data was written, so the times do not matter.
    fn earlier_stops(&self) -> BTreeMap<Name, i64> {
        self.journals
            .stops
            .get(&self.plan_id)
            .into_iter()
            .flatten()
            .map(|name| (name.clone(), 0))
            .collect()
    }

    fn finished_at(&self) -> Option<&str> {
        self.journals.finished.contains(&self.plan_id).then_some("an earlier time")
    }
}
