//! A setting or a binary with which etcd starts and serves, and then fails.

use std::time::Duration;

use serde_json::{Value, json};

use crate::story::{Poison, PoisonSource, Symptom};
use crate::world::{Host, Process, SECOND, World};

/// The value of the poisoned setting.
pub const POISONED_HEARTBEAT: u64 = 166;

/// What the poison has done on one host.
#[derive(Clone, Debug, Default)]
pub struct Poisoning {
    /// Whether its latest process had the poison.
    pub is_poisoned: bool,
    /// Whether its etcd does not crash with the poison, for example because it has less load.
    pub is_immune: bool,
    pub crashes: u32,
    /// The times of the crashes since the last requested start.
    pub crashed_at: Vec<Duration>,
    pub dies_at: Option<Duration>,
    pub restarts_at: Option<Duration>,
}

impl Poison {
    const fn affects(self, process: &Process) -> bool {
        match self.source {
            PoisonSource::Setting => process.settings.heartbeat == POISONED_HEARTBEAT,
            PoisonSource::Binary => process.minor == 7,
        }
    }
}

impl Host {
    /// Whether its supervisor keeps restarting a poisoned etcd.
    pub fn is_looping(&self) -> bool {
        let Poisoning { is_poisoned, crashed_at, restarts_at, .. } = &self.poisoning;
        *is_poisoned && !crashed_at.is_empty() && (self.process.is_some() || restarts_at.is_some())
    }

    /// What its supervisor has recorded, as a probe reports it.
    pub(super) fn crash_history(&self, now: Duration) -> Value {
        let crashed_at = &self.poisoning.crashed_at;
        if !self.is_looping() {
            let has_failed = self.process.is_none() && !crashed_at.is_empty();
            return if has_failed { json!({ "hasGivenUp": true }) } else { Value::Null };
        }

        let age = |time: Duration| now.saturating_sub(time).as_secs();
        let crashes = crashed_at
            .iter()
            .map(|time| json!({ "secondsAgo": age(*time), "exit": { "signal": 9 } }));
        let uptime = self.process.as_ref().map(|process| age(process.started_at));
        json!({ "crashes": crashes.collect::<Vec<_>>(), "uptimeSeconds": uptime })
    }
}

impl World {
    pub fn rejects_writes(&self, process: &Process) -> bool {
        self.poison.is_some_and(|it| it.symptom == Symptom::RejectsWrites && it.affects(process))
    }

    /// Kills the poisoned processes whose time has come, and lets the supervisor restart those that loop.
    pub(super) fn apply_poison(&mut self) {
        let Some(poison) = self.poison else { return };
        let now = self.now;
        for number in self.hosts.keys().copied().collect::<Vec<_>>() {
            let host = self.host(number);
            let state = &mut host.poisoning;
            let Some(process) = &host.process else {
                state.dies_at = None;
                if state.restarts_at.take_if(|time| *time <= now).is_some() && host.starts_at_boot {
                    let _ = self.launch(number);
                }
                continue;
            };

            (state.is_poisoned, state.restarts_at) = (poison.affects(process), None);
            let is_triggered = match poison.symptom {
                Symptom::Crashes | Symptom::Loops => process.serves_at <= now,
                Symptom::DiesAsLeader => process.leader == Some(number),
                Symptom::RejectsWrites => false,
            };
            if !state.is_poisoned || state.is_immune || !is_triggered {
                state.dies_at = None;
            } else if now >= *state.dies_at.get_or_insert(now + poison.seconds * SECOND) {
                (host.process, state.dies_at) = (None, None);
                state.crashes += 1;
                state.crashed_at.push(now);
                // Some supervisors are so quick that no observation finds the member down.
                let pause = poison.seconds % 2 * 5 * SECOND;
                state.restarts_at = (poison.symptom == Symptom::Loops).then_some(now + pause);
            }
        }
    }
}
