//! Exit codes, and which findings lead to each.

use crate::base::finding::{Code, Finding, Severity};

/// How a command ended. The codes never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// Success.
    Done,
    /// An error, before the cluster was changed. A rollout may have changed earlier clusters.
    Error,
    /// There are changes; only with `--detailed-exitcode`.
    Changes,
    /// A rule refused the command, the cluster is unhealthy, or a complete run did not reach its goal.
    Refused,
    /// The saved plan is stale, or the change is not the expected one. That cluster was not changed.
    Stale,
    /// Stopped part-way: run again to continue.
    Partial,
    /// Wrong usage. clap's own 2 would mean "there are changes".
    Usage,
    /// Interrupted before anything was changed.
    Interrupted,
    /// The exit code of `etcdctl`, which is passed on.
    OfEtcdctl(u8),
}

impl Exit {
    /// Returns the exit code of a command that stops with these findings before changing anything.
    pub fn after(findings: &[Finding]) -> Self {
        let codes = [
            (Code::Usage, Self::Usage),
            (Code::CannotPrompt, Self::Usage),
            (Code::StalePlan, Self::Stale),
            (Code::ChangeIdMismatch, Self::Stale),
            (Code::InterruptedBySignal, Self::Interrupted),
            (Code::StoppedAsAsked, Self::Done),
        ];
        let has = |code| findings.iter().any(|finding| finding.is(code));
        if let Some((_, exit)) = codes.into_iter().find(|(code, _)| has(*code)) {
            return exit;
        }

        match findings.iter().map(|finding| finding.severity).max() {
            Some(Severity::Error) => Self::Error,
            Some(Severity::Refusal | Severity::NotYet) => Self::Refused,
            Some(Severity::Warning) | None => Self::Done,
        }
    }

    /// Returns the number that the process ends with.
    pub const fn code(self) -> u8 {
        match self {
            Self::Done => 0,
            Self::Error => 1,
            Self::Changes => 2,
            Self::Refused => 3,
            Self::Stale => 4,
            Self::Partial => 5,
            Self::Usage => 64,
            Self::Interrupted => 130,
            Self::OfEtcdctl(code) => code,
        }
    }

    /// Returns the most severe of several exit codes. Only `Usage`, `Error`, `Refused` and `Changes` count.
    pub(crate) fn worst(exits: &[Self]) -> Self {
        let order = [Self::Usage, Self::Error, Self::Refused, Self::Changes];
        order.into_iter().find(|exit| exits.contains(exit)).unwrap_or(Self::Done)
    }
}
