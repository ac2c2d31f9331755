//! The recent exits of a member's etcd that nobody requested, and whether they are a crash loop.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::base::amount::age;
use crate::base::json::is_default;

/// How long a crash counts towards a crash loop, in seconds. The kubelet waits up to 5 minutes between two starts.
pub(crate) const CRASH_WINDOW: u64 = 15 * 60;

/// The shortest uptime that ends a crash loop, in seconds.
const STABLE_UPTIME: u64 = 60;

/// The length of etcd's startup, in seconds. By then, etcd has accepted its settings, files and ports.
const STARTUP: u64 = 2;

/// The crashes that the supervisor recorded since somebody last started etcd or booted its host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct CrashHistory {
    /// The crashes, oldest first.
    pub crashes: Vec<Crash>,
    /// How long the current process has run. Absent between a crash and the next start.
    pub uptime_seconds: Option<u64>,
    /// Whether etcd has failed, and the supervisor will not start it again.
    #[serde(skip_serializing_if = "is_default")]
    pub has_given_up: bool,
}

/// An exit that nobody requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Crash {
    pub seconds_ago: u64,
    /// How long the crashed process ran, if its start is on record.
    pub uptime_seconds: Option<u64>,
    pub exit: ExitReason,
}

/// How a process ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum ExitReason {
    Status(u8),
    Signal(u8),
    /// The process's log ends with a fatal error, and its exit status is unknown.
    FatalError,
    Unknown,
}

/// A series of recent crashes, after which etcd has not yet stayed up long enough to count as stable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CrashLoop {
    pub count: usize,
    pub first: Crash,
    pub last: Crash,
}

impl CrashHistory {
    /// Whether etcd has crashed, and has not yet stayed up long enough to count as stable.
    pub(super) fn may_crash_again(&self) -> bool {
        let Some(last) = self.crashes.last() else { return false };
        let enough_uptime = if last.is_failed_start() { STARTUP } else { STABLE_UPTIME };
        self.uptime_seconds <= Some(enough_uptime) || self.crash_loop().is_some()
    }

    /// Detects a crash loop: two or more recent crashes, after which etcd has not yet stayed up long enough to count as
    /// stable.
    pub(super) fn crash_loop(&self) -> Option<CrashLoop> {
        let mut recent = self.crashes.clone();
        recent.retain(|crash| crash.seconds_ago <= CRASH_WINDOW);

        // Failed starts are over once a process gets past its startup, for example after a file was corrected.
        if self.uptime_seconds > Some(STARTUP) || !recent.last()?.is_failed_start() {
            recent.retain(|crash| !crash.is_failed_start());
        }

        let &[.., previous, last] = recent.as_slice() else { return None };
        let interval = previous.seconds_ago.saturating_sub(last.seconds_ago);
        if self.uptime_seconds > Some(STABLE_UPTIME.max(2 * interval)) {
            return None;
        }

        Some(CrashLoop { count: recent.len(), first: *recent.first()?, last })
    }

    /// Records a crash, which ends the uptime of the current process.
    pub(crate) fn add_crash(&mut self, seconds_ago: u64, exit: ExitReason) {
        let started_ago = self.uptime_seconds.take();
        let uptime_seconds = started_ago.map(|started| started.saturating_sub(seconds_ago));
        self.crashes.push(Crash { seconds_ago, uptime_seconds, exit });
    }

    pub(crate) fn keep_last(&mut self, count: usize) {
        self.crashes.drain(..self.crashes.len().saturating_sub(count));
    }
}

impl Crash {
    /// Says how and when the process ended, if that is known.
    pub(crate) fn describe(self) -> Option<String> {
        let how = match self.exit {
            ExitReason::Status(status) => format!("exited with status {status}"),
            ExitReason::Signal(9) => "was killed by SIGKILL".to_owned(),
            ExitReason::Signal(signal) => format!("was killed by signal {signal}"),
            ExitReason::FatalError => "logged a fatal error".to_owned(),
            ExitReason::Unknown => return None,
        };
        Some(format!("{} ago, etcd {how}", age(self.seconds_ago)))
    }

    /// Whether etcd exited by itself during its startup.
    pub(crate) fn is_failed_start(self) -> bool {
        matches!(self.exit, ExitReason::Status(_) | ExitReason::FatalError)
            && self.uptime_seconds.is_some_and(|uptime| uptime < STARTUP)
    }
}

impl ExitReason {
    /// Interprets an exit status. Shells and container engines report a signal as 128 plus its number.
    pub(crate) const fn from_status(status: u8) -> Self {
        match status {
            129..=159 => Self::Signal(status - 128),
            _ => Self::Status(status),
        }
    }
}

impl fmt::Display for CrashLoop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} unexpected exits in the last {}", self.count, age(self.first.seconds_ago))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn killed(seconds_ago: u64) -> Crash {
        Crash { seconds_ago, uptime_seconds: Some(1), exit: ExitReason::Signal(9) }
    }

    fn failed_start(seconds_ago: u64) -> Crash {
        Crash { exit: ExitReason::Status(1), ..killed(seconds_ago) }
    }

    fn loops(crashes: &[Crash], uptime_seconds: Option<u64>) -> bool {
        CrashHistory { crashes: crashes.to_vec(), uptime_seconds, has_given_up: false }
            .crash_loop()
            .is_some()
    }

    #[test]
    fn a_loop_needs_repeated_and_recent_crashes() {
        for uptime in [None, Some(4)] {
            assert!(loops(&[killed(12), killed(5)], uptime));
            assert!(!loops(&[killed(5)], uptime));
            assert!(!loops(&[killed(4000), killed(3990), killed(5)], uptime));
        }
    }

    #[test]
    fn a_slow_loop_takes_longer_to_outlast() {
        assert!(!loops(&[killed(107), killed(100)], Some(95)));
        assert!(loops(&[killed(300), killed(100)], Some(95)));
    }

    #[test]
    fn a_successful_start_ends_a_loop_of_failed_starts() {
        assert!(loops(&[failed_start(12), failed_start(7)], None));
        assert!(!loops(&[failed_start(12), failed_start(7)], Some(3)));
        assert!(!loops(&[failed_start(312), failed_start(307), killed(1)], None));
    }
}
