//! How often each thing has occurred. A simulation proves nothing about what never happens in it.

use std::collections::BTreeMap;
use std::fmt;

use etcdplan::internal::{PlanPurpose, StepKind};
use strum::IntoEnumIterator as _;

use crate::generator::{Errand, errand_for_plan, errand_for_step};
use crate::laws::{AccessChange, Alternative, Exemption, ProvisionKind};
use crate::story::{
    Accident, Blow, FaultKind, Misdeed, Poison, PoisonSource, RepairKind, Supply, Symptom,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Thing {
    Step(StepKind),
    /// An action of a plan with this purpose.
    Plan(PlanPurpose),
    FaultBetweenCommands(FaultKind),
    FaultInACommand(FaultKind),
    Accident(Accident),
    /// Only a repair that has had its effect counts.
    Repair(RepairKind),
    /// A run has given the poison to a member.
    Poison(PoisonSource, Symptom),
    /// A call of the `prepare` hook in a plan with this purpose.
    Prepare(PlanPurpose),
    AccidentInPrepare(Accident),
    Misdeed(Misdeed),
    Provision(ProvisionKind),
    /// `install` or `tls` has written a file in a plan with this purpose.
    ProvisionIn(PlanPurpose),
    AccidentInProvide(Accident),
    Access(AccessChange),
    /// A plan has needed this, and the operator's machine has lacked it.
    Missing(Supply),
    /// A saved plan or an advised command was tried on a copy of the life.
    TriedAdvice,
    /// The remedies that `status --hosts` prints were compared.
    ComparedRemedies,
    Alternative(Alternative),
    Pair(Errand, Errand),
    Exemption(Exemption),
    /// The way out has taken up to this many commands.
    WayOut(usize),
}

#[derive(Clone, Debug, Default)]
pub struct Coverage(BTreeMap<Thing, u64>);

impl Coverage {
    pub fn count_step(&mut self, kind: StepKind, purpose: PlanPurpose) {
        self.count(Thing::Step(kind), 1);
        self.count(Thing::Plan(purpose), 1);
    }

    pub fn count_fault(&mut self, kind: FaultKind) {
        self.count(Thing::FaultBetweenCommands(kind), 1);
    }

    pub fn count_repair(&mut self, kind: RepairKind) {
        self.count(Thing::Repair(kind), 1);
    }

    pub fn count_poison(&mut self, poison: Poison) {
        self.count(Thing::Poison(poison.source, poison.symptom), 1);
    }

    pub fn count_prepare(&mut self, purpose: PlanPurpose, misdeed: Option<Misdeed>) {
        self.count(Thing::Prepare(purpose), 1);
        if let Some(misdeed) = misdeed {
            self.count(Thing::Misdeed(misdeed), 1);
        }
    }

    pub fn count_blow_in_prepare(&mut self, blow: Blow) {
        if let Blow::Accident(accident) = blow {
            self.count(Thing::AccidentInPrepare(accident), 1);
        }
    }

    pub fn count_provision(&mut self, kind: ProvisionKind, purpose: PlanPurpose) {
        self.count(Thing::Provision(kind), 1);
        self.count(Thing::ProvisionIn(purpose), 1);
        // A renewal has no steps.
        if purpose == PlanPurpose::Renewal {
            self.count(Thing::Plan(purpose), 1);
        }
    }

    pub fn count_access(&mut self, change: AccessChange) {
        self.count(Thing::Access(change), 1);
    }

    pub fn count_blow_in_provide(&mut self, blow: Blow) {
        if let Blow::Accident(accident) = blow {
            self.count(Thing::AccidentInProvide(accident), 1);
        }
    }

    pub fn count_missing(&mut self, supply: Supply) {
        self.count(Thing::Missing(supply), 1);
    }

    pub fn count_blow(&mut self, blow: Blow) {
        match blow {
            Blow::Accident(accident) => self.count(Thing::Accident(accident), 1),
            Blow::Fault(fault) => self.count(Thing::FaultInACommand(fault.kind), 1),
        }
    }

    pub fn count_tried_advice(&mut self) {
        self.count(Thing::TriedAdvice, 1);
    }

    pub fn count_screen(&mut self) {
        self.count(Thing::ComparedRemedies, 1);
    }

    pub fn count_alternative(&mut self, alternative: Alternative) {
        self.count(Thing::Alternative(alternative), 1);
    }

    pub fn count_exemption(&mut self, exemption: Exemption) {
        self.count(Thing::Exemption(exemption), 1);
    }

    pub fn count_way_out(&mut self, commands: usize) {
        self.count(Thing::WayOut(commands.next_power_of_two()), 1);
    }

    pub fn count_errands(&mut self, errands: &[Errand]) {
        errands.windows(2).for_each(|pair| self.count(Thing::Pair(pair[0], pair[1]), 1));
    }

    pub fn add(&mut self, other: &Self) {
        other.0.iter().for_each(|(thing, times)| self.count(*thing, *times));
    }

    /// What has never occurred. Pairs of commands count only if `with_pairs`, because they need many more lives.
    pub fn gaps(&self, with_pairs: bool) -> Vec<String> {
        let pairs = Errand::iter()
            .flat_map(|first| Errand::iter().map(move |next| Thing::Pair(first, next)));
        let all = singles().chain(pairs.filter(|_| with_pairs));
        let describe = |thing| match thing {
            Thing::Step(kind) => format!("{thing:?}, by the errand {}", errand_for_step(kind)),
            Thing::Plan(purpose) => {
                format!("{thing:?}, by the errand {}", errand_for_plan(purpose))
            }
            _ => format!("{thing:?}"),
        };
        all.filter(|thing| self.times(*thing) == 0).map(describe).collect()
    }

    fn count(&mut self, thing: Thing, times: u64) {
        *self.0.entry(thing).or_default() += times;
    }

    fn times(&self, thing: Thing) -> u64 {
        self.0.get(&thing).copied().unwrap_or_default()
    }
}

fn singles() -> impl Iterator<Item = Thing> {
    use Accident::{CtrlC, CtrlCTwice, Fail, Hang, Kill};
    use PlanPurpose::{Bootstrap, Change, Recovery, RollBack};
    (StepKind::iter().map(Thing::Step))
        .chain(PlanPurpose::iter().map(Thing::Plan))
        .chain(FaultKind::iter().map(Thing::FaultBetweenCommands))
        .chain(FaultKind::iter().map(Thing::FaultInACommand))
        .chain(Accident::iter().map(Thing::Accident))
        .chain(RepairKind::iter().map(Thing::Repair))
        .chain([Change, Recovery, RollBack, Bootstrap].map(Thing::Prepare))
        .chain([CtrlC, CtrlCTwice, Kill, Fail, Hang].map(Thing::AccidentInPrepare))
        .chain(Misdeed::iter().map(Thing::Misdeed))
        .chain(ProvisionKind::iter().map(Thing::Provision))
        .chain([Change, Recovery, Bootstrap].map(Thing::ProvisionIn))
        .chain([CtrlC, CtrlCTwice, Kill, Fail, Hang].map(Thing::AccidentInProvide))
        .chain(AccessChange::iter().map(Thing::Access))
        .chain(Supply::iter().map(Thing::Missing))
        .chain(
            PoisonSource::iter()
                .flat_map(|source| Symptom::iter().map(move |it| Thing::Poison(source, it))),
        )
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let others = self.0.keys().copied().filter(|thing| {
            matches!(
                thing,
                Thing::TriedAdvice
                    | Thing::ComparedRemedies
                    | Thing::Alternative(_)
                    | Thing::WayOut(_)
            )
        });
        for thing in singles().chain(others).chain(Exemption::iter().map(Thing::Exemption)) {
            writeln!(f, "{:>9}  {thing:?}", self.times(thing))?;
        }
        writeln!(f, "\nEach row is a command, and each column the next one, in the same order:")?;
        for first in Errand::iter() {
            let row =
                Errand::iter().map(|next| format!("{:>6}", self.times(Thing::Pair(first, next))));
            writeln!(f, "{:<17}{}", first.to_string(), row.collect::<String>())?;
        }
        Ok(())
    }
}
