//! What ends the wait for work that has no time limit of its own: `--timeout`, and a second Ctrl-C.

use std::fmt::Display;
use std::future::pending;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use crate::base::finding::Finding;

/// How long an action may take that begins after the deadline.
const TO_UNDO: Duration = Duration::from_secs(60);

/// When `--timeout` runs out, if it is set.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Deadline(Option<Instant>);

impl Deadline {
    pub(crate) fn after(timeout: Option<Duration>) -> Self {
        Self(timeout.and_then(|timeout| Instant::now().checked_add(timeout)))
    }

    /// The deadline for an action. After `--timeout`, a run begins only those that undo a failed step.
    pub(super) fn for_action(self) -> Self {
        if self.time_left() == Some(Duration::ZERO) { Self::after(Some(TO_UNDO)) } else { self }
    }

    pub(crate) fn time_left(self) -> Option<Duration> {
        Some(self.0?.saturating_duration_since(Instant::now()))
    }

    pub(crate) async fn passed(self) {
        match self.0 {
            Some(time) => sleep_until(time).await,
            None => pending().await,
        }
    }
}

/// Waits for an action. If the wait is aborted, programs on this machine are terminated, and a backup leaves no partial
/// file. etcd, and a script on another host, may finish their work.
pub(super) async fn unless_aborted(
    action: impl Display,
    work: impl Future<Output = Result<(), Finding>>,
    mut interrupts: watch::Receiver<u32>,
    deadline: Deadline,
) -> Result<(), Finding> {
    let how = tokio::select! {
        () = deadline.passed() => "has reached `--timeout`",
        Ok(_) = interrupts.wait_for(|interrupts| *interrupts > 1) => "was interrupted",
        answer = work => return answer,
    };
    Err(Finding::not_yet("E0427", format!("the wait for `{action}` {how}"))
        .detail("it may still be running"))
}
