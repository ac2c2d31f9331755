//! A second operator, on another machine, who changes a setting while the first one's command is suspended.

use std::mem;

use crate::laws::Judge;
use crate::operator::Life;
use crate::story::{Accident, Blow, Command, File, Flags, Mishap, Switch};
use crate::world::{SECOND, World};

/// No file of the first operator has this value.
const HEARTBEAT: u64 = 125;

impl Life {
    pub(super) fn second_operator(&self, mishap: Option<Mishap>) -> Option<Box<Self>> {
        (mishap?.blow == Blow::Accident(Accident::Suspend)).then(|| {
            let transcript = self.transcript.as_ref().map(|_| Vec::new());
            Box::new(Self { transcript, review: None, journals: <_>::default(), ..self.clone() })
        })
    }

    /// Waits until the lock has expired. A cluster that takes no writes has no lock between machines, as the manual says, so
    /// this operator then stays away.
    pub fn overtake(&mut self, world: &mut World, judge: &mut Judge) {
        world.pass(30 * SECOND);
        if !world.takes_writes() {
            return;
        }
        let (suspended, deferred) = (judge.clone(), mem::take(&mut world.deferred));
        self.edit(&File { heartbeat: Some(HEARTBEAT), ..self.file.clone() });
        (self.world, self.judge) = (mem::take(world), mem::take(judge));
        let record = self.world.last_apply();
        self.run(&Command::Apply(Flags::default().with(Switch::AllowOutage)), None);
        (*world, *judge) = (mem::take(&mut self.world), mem::take(&mut self.judge));
        judge.resume_command(suspended, world.last_apply().is_some_and(|now| Some(now) != record));
        world.deferred = deferred;
    }
}
