//! A short-lived cache of probe answers, so that several checks in a row probe a host only once.
//!
//! A script checks the data and the files that it edits again when it acts. The certificates and the etcd binary have
//! no such check, so the certificates and etcd's version are always read again.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// How long an answer stays valid. An operator takes longer than this to read and confirm a plan.
const LASTS: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct RecentAnswers(Mutex<BTreeMap<String, HostAnswerCache>>);

#[derive(Default)]
struct HostAnswerCache {
    /// The answer to each question, with the time at which it arrived.
    answers: BTreeMap<String, (Instant, String)>,
    /// The questions asked in earlier inventories of the host. The first inventory discovers them over several round
    /// trips, so remembering them lets the next ask them all at once.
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

    /// Remembers these inventory questions for a host, and returns the other remembered ones, for prefetching.
    pub(super) fn extend_inventory(&self, host: &str, questions: &[String]) -> Vec<String> {
        let mut hosts = self.hosts();
        let all = &mut hosts.entry(host.to_owned()).or_default().inventory_questions;
        all.extend(questions.iter().cloned());
        all.iter().filter(|other| !questions.contains(other)).cloned().collect()
    }

    /// Clears the cached answers when a host may change. Clears those of all hosts, because two names may lead to one
    /// machine.
    pub(super) fn forget(&self) {
        self.hosts().values_mut().for_each(|host| host.answers.clear());
    }

    fn hosts(&self) -> MutexGuard<'_, BTreeMap<String, HostAnswerCache>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Shows no content, because the answers may hold secrets.
impl fmt::Debug for RecentAnswers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RecentAnswers")
    }
}
