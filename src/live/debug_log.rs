//! The events of the log for bug reports: what was asked of members, hosts and programs, and how each request has
//! ended. `cli/bug_report.rs` writes them.
//!
//! No caller passes a script, an input, an output or the body of a request, because those hold secrets by design.
//! Standard error may hold them by accident, so the known secrets are redacted from every line.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::{Mutex, PoisonError};

use tokio::time::Instant;

use crate::base::finding::Finding;
use crate::base::text::Text;
use crate::model::evidence::secret_values::hidden_in;

/// The `tracing` target of this module's events.
pub(crate) const TARGET: &str = module_path!();

/// The secrets that this process has read while the log was on.
static SECRETS: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// A call or a command that is under way. Its beginning is logged too, because it may never end.
#[derive(Debug)]
pub(crate) struct LoggedOperation {
    subject: String,
    /// The start time, or `None` once the end has been logged.
    began: Option<Instant>,
    is_in_private_key: bool,
}

pub(crate) fn is_on() -> bool {
    tracing::enabled!(tracing::Level::DEBUG)
}

/// Registers a secret, which is redacted from all later log lines.
pub(crate) fn hide(secret: &str) {
    if is_on() {
        let mut known = SECRETS.lock().unwrap_or_else(PoisonError::into_inner);
        known.extend(secret.lines().map(|line| line.trim().to_owned()));
    }
}

/// Logs one line.
pub(crate) fn note(line: impl Display) {
    if is_on() {
        let secrets =
            Vec::from_iter(SECRETS.lock().unwrap_or_else(PoisonError::into_inner).clone());
        tracing::debug!("{}", Text::from(hidden_in(&line.to_string(), &secrets)).as_str());
    }
}

/// Formats a failure as one line, including its details, which have the last lines of standard error.
pub(crate) fn reason(why: &Finding) -> String {
    [&why.message].into_iter().chain(&why.details).map(Text::as_str).collect::<Vec<_>>().join("; ")
}

impl LoggedOperation {
    pub(crate) fn begin(subject: String) -> Self {
        note(format_args!("{subject}: begins"));
        Self { subject, began: Some(Instant::now()), is_in_private_key: false }
    }

    /// Logs lines of standard error, except those of a private key.
    pub(crate) fn stderr(&mut self, text: &str) {
        for line in text.lines().filter(|line| !line.trim().is_empty()) {
            if line.contains("PRIVATE KEY-----") {
                self.is_in_private_key = line.rfind("-----BEGIN") > line.rfind("-----END");
                note(format_args!("{}: stderr: (private key)", self.subject));
            } else if !self.is_in_private_key {
                note(format_args!("{}: stderr: {line}", self.subject));
            }
        }
    }

    pub(crate) fn end_with(&mut self, stderr: &[u8], outcome: impl Display) {
        self.stderr(&String::from_utf8_lossy(stderr));
        self.end(outcome);
    }

    /// Logs the outcome and the elapsed time. Later calls do nothing.
    pub(crate) fn end(&mut self, outcome: impl Display) {
        if let Some(began) = self.began.take() {
            note(format_args!("{}: after {:.1?}: {outcome}", self.subject, began.elapsed()));
        }
    }
}

impl Drop for LoggedOperation {
    fn drop(&mut self) {
        self.end("no longer waited for");
    }
}
