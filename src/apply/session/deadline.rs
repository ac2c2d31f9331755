//! Aborts work that has no time limit of its own, on `--timeout` or a second Ctrl-C.

use std::fmt::Display;
use std::future::pending;
use std::time::Duration;

use tokio::sync::watch;

use crate::base::finding::{Code, Finding};
use crate::live::backend::Clock;

/// The time limit for an action that begins after the deadline, to undo a failed step.
const TO_UNDO: Duration = Duration::from_secs(60);

/// When `--timeout` runs out, if it is set.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Deadline(Option<Duration>);

impl Deadline {
    pub(crate) fn after(timeout: Option<Duration>, clock: &impl Clock) -> Self {
        Self(timeout.and_then(|timeout| clock.now().checked_add(timeout)))
    }

    pub(super) fn extend(&mut self, by: Duration) {
        self.0 = self.0.map(|end| end.saturating_add(by));
    }

    pub(crate) fn time_left(self, clock: &impl Clock) -> Option<Duration> {
        Some(self.0?.saturating_sub(clock.now()))
    }

    /// Waits until the deadline, or forever if there is none.
    pub(crate) async fn passed(self, clock: &impl Clock) {
        match self.time_left(clock) {
            Some(left) => clock.sleep(left).await,
            None => pending().await,
        }
    }
}

/// The timeouts and the interrupt signal of a run.
#[derive(Clone)]
pub(super) struct RunLimits {
    pub step_timeout: Duration,
    pub deadline: Deadline,
    /// How often Ctrl-C was pressed.
    pub interrupts: watch::Receiver<u32>,
}

impl RunLimits {
    /// Whether Ctrl-C was pressed at least twice. The run then stops waiting and skips its final hooks, but still
    /// records its progress and releases the lock.
    pub(super) fn is_aborted(&self) -> bool {
        *self.interrupts.borrow() > 1
    }

    /// Waits for `work`, unless `--timeout` or a second Ctrl-C aborts the wait.
    ///
    /// On an abort, programs on this machine are terminated, and a backup leaves no partial file. etcd, and a script on
    /// another host, may finish their work.
    pub(super) async fn unless_aborted<T>(
        mut self,
        awaited: impl Display,
        work: impl Future<Output = Result<T, Finding>>,
        clock: &impl Clock,
    ) -> Result<T, Finding> {
        // After `--timeout`, a run begins only the actions that undo a failed step.
        let has_passed = self.deadline.time_left(clock) == Some(Duration::ZERO);
        let deadline =
            if has_passed { Deadline::after(Some(TO_UNDO), clock) } else { self.deadline };

        let how = tokio::select! {
            biased;
            () = deadline.passed(clock) => "has reached `--timeout`",
            Ok(_) = self.interrupts.wait_for(|interrupts| *interrupts > 1) => "was interrupted",
            answer = work => return answer,
        };
        Err(Code::OutcomeUnknown
            .not_yet(format!("{awaited}: the wait {how}"))
            .detail("it may still be running"))
    }
}
