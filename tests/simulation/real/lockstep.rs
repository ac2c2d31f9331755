//! Lives one story in both worlds, line by line. The real one is judged by its own state, and compared with the other.

use std::collections::BTreeSet;
use std::thread::sleep;
use std::time::{Duration, Instant};

use etcdplan::internal::Exit;

use crate::operator::Life;
use crate::real::desk::{Outcome, RealLife};
use crate::real::mishap::is_racy;
use crate::real::state::State;
use crate::story::{Command, Line, Mishap, Story, Switch};
use crate::world::SECOND;

/// How long the real cluster may take to get where it must. Only a life that fails waits that long.
const PATIENCE: Duration = Duration::from_secs(120);

/// How long it may take if it need not get there at all. The simulated world lets as much time pass after each line.
const REST: Duration = Duration::from_secs(6);

pub struct Lockstep {
    pub desk: RealLife,
    life: Life,
    /// The line after which the worlds have rightly parted, and how.
    pub parted: Option<String>,
    pub compared: usize,
    pub struck: usize,
    /// How many commands have had a short time limit, which a slow machine may exceed.
    pub hurried: usize,
    /// What both worlds have printed.
    pub transcript: Vec<String>,
    acknowledged: BTreeSet<String>,
    /// The writes that a recovery has warned of.
    at_risk: BTreeSet<String>,
    has_stale_lock: bool,
}

impl Lockstep {
    pub fn new(story: &Story) -> Self {
        let mut life = Life::new(story);
        // A real `apply` recovers only with a flag that says so, and a story leaves `--lost` to the operator.
        life.saves_recoveries = true;
        Self {
            desk: RealLife::new(story),
            life,
            parted: None,
            compared: 0,
            struck: 0,
            hurried: 0,
            transcript: Vec::new(),
            acknowledged: BTreeSet::new(),
            at_risk: BTreeSet::new(),
            has_stale_lock: false,
        }
    }

    pub fn live(&mut self, story: &Story) -> Result<(), String> {
        self.compare_states(PATIENCE)?;
        self.check_writes()?;
        for line in &story.lines {
            self.transcript.push(format!("\n>>> {line}"));
            self.live_line(line).map_err(|why| format!("after `{line}`: {why}"))?;
        }
        Ok(())
    }

    fn live_line(&mut self, line: &Line) -> Result<(), String> {
        if matches!(line, Line::Run(..) | Line::Fault(_)) {
            self.align_leaders()?;
        }
        let began = self.life.world.now;
        self.life.transcript = Some(Vec::new());
        self.life.live(line);
        let simulated_time = self.life.world.now.saturating_sub(began);
        // The real cluster is compared at rest, and a slow start outlasts the pause after a line.
        if !self.life.world.is_steady() {
            self.life.world.pass(REST);
        }
        if self.parted.is_none() {
            let told = self.life.transcript.take().into_iter().flatten().skip(1);
            self.transcript.extend(told.map(|told| format!("simulated:\n{told}")));
        }
        let (mut is_racy, mut exits) = (false, Ok(()));
        match line {
            Line::File(file) => {
                self.desk.edit(file);
                return Ok(());
            }
            Line::Fault(fault) => self.desk.cluster.suffer(*fault),
            Line::Repair(_) | Line::Revert | Line::Handover => unreachable!("it is left out"),
            Line::NextPrepare(_) | Line::Incident(_) => unreachable!("no real life has bare hosts"),
            Line::Erase => {
                self.desk.cluster.hosts.erase(self.desk.file.minor);
                self.acknowledged.clear();
            }
            Line::Run(command, mishap) => {
                (is_racy, exits) = self.run(command, *mishap, simulated_time)?;
            }
        }
        if self.parted.is_none() {
            match exits
                .and_then(|()| self.compare_states(if is_racy { 2 * REST } else { PATIENCE }))
            {
                Ok(()) => self.compared += 1,
                Err(how) if is_racy => self.parted = Some(format!("`{line}`: {how}")),
                Err(how) => return Err(how),
            }
        }
        if self.parted.is_some() {
            self.wait_for(REST, |state| state.serving.len() == state.running.len());
        }
        self.check_writes()
    }

    /// Returns whether the command has had a racy mishap, and whether the exit codes agree.
    fn run(
        &mut self,
        command: &Command,
        mishap: Option<Mishap>,
        simulated_time: Duration,
    ) -> Result<(bool, Result<(), String>), String> {
        let expected = self.life.last.as_ref().and_then(|(_, output)| output.exit);
        // Only a step that is expected to time out gets a short limit, so that a slow machine fails no other.
        let may_time_out = expected != Some(Exit::Done) && simulated_time >= 12 * SECOND + REST;
        let is_short = may_time_out || self.parted.is_some() || mishap.is_some_and(is_racy);
        self.hurried += usize::from(is_short);
        let outcome = self.desk.run(command, mishap, if is_short { "12s" } else { "2m" });
        self.transcript.push(format!("real:\n{}exit code {:?}", outcome.printed, outcome.exit));
        self.struck += usize::from(outcome.has_struck);
        self.has_stale_lock |= outcome.exit != Some(0);
        if outcome.may_lose_writes {
            self.at_risk.clone_from(&self.acknowledged);
        }
        let is_racy = outcome.has_struck && mishap.is_some_and(is_racy);
        if !is_racy {
            self.check_goal(command, &outcome)?;
        }
        let expected = expected.map(|exit| i32::from(exit.code()));
        // The simulated `status` has no exit code of its own.
        if outcome.exit == expected || *command == Command::Status {
            return Ok((is_racy, Ok(())));
        }
        let real = outcome.exit;
        Ok((is_racy, Err(format!("the exit code is {real:?}, and {expected:?} in the simulation"))))
    }

    fn wait_for(&mut self, limit: Duration, holds: impl Fn(&State) -> bool) -> State {
        let began = Instant::now();
        loop {
            let state = self.desk.cluster.look();
            if holds(&state) || began.elapsed() > limit {
                return state;
            }
            sleep(Duration::from_millis(200));
        }
    }

    fn compare_states(&mut self, limit: Duration) -> Result<(), String> {
        let simulated = State::simulated(&self.life.world);
        let real = self.wait_for(limit, |state| *state == simulated);
        if real == simulated {
            return Ok(());
        }
        Err(format!("the states differ\n  real:      {real:?}\n  simulated: {simulated:?}"))
    }

    /// A plan takes the leader last, so both worlds need the same one.
    fn align_leaders(&mut self) -> Result<(), String> {
        let Some(wanted) = self.life.world.leader().filter(|_| self.parted.is_none()) else {
            return Ok(());
        };
        let began = Instant::now();
        while self.desk.cluster.leader != Some(wanted) {
            if began.elapsed() > PATIENCE {
                return Err(format!("host {wanted} does not become the leader"));
            }
            self.desk.cluster.move_leader(wanted);
            self.compare_states(PATIENCE)?;
        }
        Ok(())
    }

    fn check_goal(&mut self, command: &Command, outcome: &Outcome) -> Result<(), String> {
        let Command::Apply(flags) = command else { return Ok(()) };
        let is_upkeep = flags.has(Switch::FreeSpace) || !flags.defragment.is_empty();
        if outcome.exit != Some(0) || outcome.stops_early {
            return Ok(());
        }
        let file = self.desk.file.clone();
        let members: Vec<_> = self.desk.cluster.members.values().cloned().collect();
        let misses = |state: &State| {
            if flags.has(Switch::Destroy) {
                let runs = members.iter().any(|member| state.running.contains_key(&member.host()));
                runs.then_some("a destroyed member runs")
            } else if is_upkeep {
                let is_full = flags.has(Switch::FreeSpace) && state.has_alarm == Some(true);
                is_full.then_some("the alarm is still raised")
            } else {
                state.misses(&file)
            }
        };
        // Only a look that gets no answer is repeated: the goal must hold as soon as the command has ended.
        let state =
            self.wait_for(PATIENCE, |state| state.has_alarm.is_some() || misses(state).is_none());
        misses(&state).map_or(Ok(()), |how| Err(format!("exit code 0, but {how}: {state:?}")))
    }

    /// Reads all acknowledged writes back, and adds one.
    fn check_writes(&mut self) -> Result<(), String> {
        let cluster = &self.desk.cluster;
        let Some(found) = cluster.keys("life/") else { return Ok(()) };
        if std::mem::take(&mut self.has_stale_lock) {
            cluster.revoke_lock();
        }
        self.acknowledged.retain(|key| found.contains(key) || !self.at_risk.contains(key));
        if let Some(lost) = self.acknowledged.difference(&found).next() {
            return Err(format!("the write of `{lost}` is lost, and no plan has said so"));
        }
        let key = format!("life/{}", self.transcript.len());
        if cluster.write(&key) {
            self.acknowledged.insert(key);
        }
        Ok(())
    }
}
