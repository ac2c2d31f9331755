//! An operator who follows the remedies of `doctor` from top to bottom, and asks again until it finds nothing.
//!
//! The operator takes the first of several alternatives. No advised command may be refused.

use std::collections::BTreeSet;

use etcdplan::internal::{Exit, Finding, HintOrder};

use crate::help::chores::Chore;
use crate::help::conditions::is_conditional;
use crate::help::reading::Reader;
use crate::help::{Advice, MOST_COMMANDS};
use crate::laws::Law;
use crate::operator::Life;
use crate::story::{Command, FaultKind};
use crate::world::Data;

/// What the operator does after a step of a remedy.
#[derive(PartialEq)]
enum Next {
    GoesOn,
    AsksAgain,
}

impl Life {
    pub fn follow_doctor(&mut self) {
        // Once the repairs have destroyed the data of every member, only a person can say which copy counts.
        let has_data = |data: &Data| {
            data.replica.writes > 0
                && !data.is_copy
                && Some(data.replica.cluster) == self.world.first_cluster()
        };
        let hosts = self.file.members.iter().filter_map(|entry| self.world.hosts.get(&entry.host));
        if !hosts.filter_map(|host| host.data.as_ref()).any(has_data) {
            return self.world.erase();
        }
        // `adopt` has written the id into the file.
        self.cluster_id = self.cluster_id.or(self.world.first_cluster());
        self.judge.begin_rescue(&self.world, &self.file);
        if let Err(how) = self.ask_until_healthy() {
            self.judge.require(false, Law::ThereIsAWayOut, how);
        }
    }

    fn ask_until_healthy(&mut self) -> Result<(), String> {
        let mut met = BTreeSet::new();
        for _ in 0..MOST_COMMANDS {
            self.run(&Command::Doctor, None);
            let problems =
                self.last.iter().flat_map(|(_, it)| it.findings.clone()).collect::<Vec<_>>();
            let Some(first) = problems.first() else {
                let is_healthy = self.world.is_healthy();
                self.judge.require(is_healthy, Law::DoneMeansSeen, "`doctor` misses a problem");
                return Ok(());
            };
            if !met.insert((self.file.to_string(), self.situation())) {
                return Err(format!("`doctor` repeats itself: {}", without_names(first)));
            }
            self.follow_remedies(&problems)?;
            if self.judge.breach.is_some() {
                return Ok(());
            }
        }
        Err("the advice of `doctor` has no end".to_owned())
    }

    /// Of several ways, the operator takes the first. A command that two remedies have is run once.
    fn follow_remedies(&mut self, problems: &[Finding]) -> Result<(), String> {
        let mut done = Vec::new();
        for finding in problems {
            let mut applies = true;
            for hint in finding.help.iter().take_while(|hint| !hint.order.is_alternative()) {
                if hint.order == HintOrder::Next && !applies {
                    continue;
                }
                // A step without a command of its own has the command `doctor`.
                let (command, goal) = (&Command::Doctor, &self.file);
                let read = Reader { life: self, finding, hint, command, goal }.read();
                let step = read.map_err(|unreadable| unreadable.to_string())?;
                applies = step.is_some() || !is_conditional(hint);
                let Some(mut step) = step else { continue };
                if done.contains(&step.command) {
                    step.command = Command::Doctor;
                }
                done.push(step.command.clone());
                if self.take_step(&step)? == Next::AsksAgain || self.judge.breach.is_some() {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    fn take_step(&mut self, step: &Advice) -> Result<Next, String> {
        if step.command == Command::Doctor {
            self.prepare(step);
            // `doctor` has not seen a host that was off, nor a disk that was not mounted.
            let shows_more = step.chores.iter().any(|chore| {
                matches!(chore, Chore::PowerOn(_) | Chore::Mend(_, FaultKind::Unmounted))
            });
            return Ok(if shows_more { Next::AsksAgain } else { Next::GoesOn });
        }
        self.follow(step, None);
        if self.last.iter().any(|(_, output)| {
            output.exit != Some(Exit::Done) && !(output.has_acted && output.is_complete)
        }) {
            return Err(format!("a command that `doctor` advises fails with {}", self.last_code()));
        }
        if let Command::Recover(_) = step.command {
            // Its last line gives the id for the file. Its plan has made the rest of the remedies needless.
            self.cluster_id = self.world.newest().map(|replica| replica.cluster);
            return Ok(Next::AsksAgain);
        }
        Ok(Next::GoesOn)
    }
}

fn without_names(finding: &Finding) -> String {
    let words = finding.message.as_str().split(' ');
    words
        .filter(|word| !word.contains(char::is_numeric) && *word != "and")
        .collect::<Vec<_>>()
        .join(" ")
}
