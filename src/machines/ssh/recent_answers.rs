//! What the hosts have just answered, so that several checks in a row probe a host only once.
//!
//! No script relies on these answers: its guards check the host when it acts.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// For how long an answer is used again. An operator takes longer to read and confirm a plan.
const LASTS: Duration = Duration::from_secs(2);

/// The answers by host and question, each with when it was asked for.
type Answers = BTreeMap<(String, String), (Instant, String)>;

#[derive(Default)]
pub(super) struct RecentAnswers(Mutex<Answers>);

impl RecentAnswers {
    pub(super) fn get(&self, host: &str, question: &str) -> Option<String> {
        let mut answers = self.answers();
        answers.retain(|_, (asked_at, _)| asked_at.elapsed() < LASTS);
        answers.get(&(host.to_owned(), question.to_owned())).map(|(_, answer)| answer.clone())
    }

    pub(super) fn insert(&self, host: &str, question: &str, answer: &str, asked_at: Instant) {
        self.answers()
            .insert((host.to_owned(), question.to_owned()), (asked_at, answer.to_owned()));
    }

    /// For a script that changes a host, or a wait for a change. Two names may lead to one machine, so all are forgotten.
    pub(super) fn forget(&self) {
        self.answers().clear();
    }

    fn answers(&self) -> MutexGuard<'_, Answers> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The answers may hold secrets.
impl fmt::Debug for RecentAnswers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RecentAnswers")
    }
}
