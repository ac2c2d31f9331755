//! What the hosts have just answered, so that several checks in a row probe a host only once.
//!
//! A script's guards check the data and the files that it edits when it acts. The certificates and the etcd binary have no
//! such guard, so answers about them are never reused.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// For how long an answer is used again. An operator takes longer to read and confirm a plan.
const LASTS: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct RecentAnswers(Mutex<BTreeMap<String, OfHost>>);

#[derive(Default)]
struct OfHost {
    /// By question, each with when it arrived.
    answers: BTreeMap<String, (Instant, String)>,
    /// Each question of an inventory follows from an earlier answer. The next inventory asks them all in one round trip.
    inventory_questions: BTreeSet<String>,
}

impl RecentAnswers {
    pub(super) fn get(&self, host: &str, question: &str) -> Option<String> {
        let hosts = self.hosts();
        let (arrived_at, answer) = hosts.get(host)?.answers.get(question)?;
        (arrived_at.elapsed() < LASTS).then(|| answer.clone())
    }

    pub(super) fn insert(&self, host: &str, question: String, answer: &str) {
        let dated = (Instant::now(), answer.to_owned());
        self.hosts().entry(host.to_owned()).or_default().answers.insert(question, dated);
    }

    pub(super) fn remove(&self, host: &str, question: &str) {
        self.hosts().get_mut(host).and_then(|host| host.answers.remove(question));
    }

    /// Adds to the questions of a host's inventory, and returns the others.
    pub(super) fn extend_inventory(&self, host: &str, questions: &[String]) -> Vec<String> {
        let mut hosts = self.hosts();
        let all = &mut hosts.entry(host.to_owned()).or_default().inventory_questions;
        all.extend(questions.iter().cloned());
        all.iter().filter(|other| !questions.contains(other)).cloned().collect()
    }

    /// For a script that changes a host, or a wait for a change. Two names may lead to one machine, so all are forgotten.
    pub(super) fn forget(&self) {
        self.hosts().values_mut().for_each(|host| host.answers.clear());
    }

    fn hosts(&self) -> MutexGuard<'_, BTreeMap<String, OfHost>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The answers may hold secrets.
impl fmt::Debug for RecentAnswers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RecentAnswers")
    }
}
