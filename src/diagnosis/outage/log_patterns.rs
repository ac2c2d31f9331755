//! Maps log messages of etcd, Go and the supervisors to causes. The patterns are tested on recorded logs of each
//! version.

use crate::base::text::Text;
use crate::model::evidence::etcd_log::EtcdLog;
use crate::planner::host_readiness::start_obstacles::FailureCause;

/// Lowercase substrings that identify each cause. The first match wins, so the order matters: "failed to open database"
/// may continue with "permission denied".
const PATTERNS: &[(FailureCause, &[&str])] = &[
    (FailureCause::Removed, &["permanently removed"]),
    (
        FailureCause::Memory,
        &["out of memory", "cannot allocate memory", "failed to reserve page summary"],
    ),
    (FailureCause::FullDisk, &["no space left on device", "disk quota exceeded"]),
    (FailureCause::UnwritableDisk, &["read-only file system", "input/output error"]),
    (
        FailureCause::Program,
        &["at step exec", "exec format error", "executable file not found", "downgrade"],
    ),
    (FailureCause::Program, &["disallowed v2 wal", "disallowed custom content in v2store"]),
    (
        FailureCause::Address,
        &["already in use", "cannot assign requested", "port is already allocated"],
    ),
    (FailureCause::Names, &["dial tcp: lookup ", "no such host", "failed to resolve"]),
    (FailureCause::Rights, &["permission denied", "at step user"]),
    (
        FailureCause::Certificates,
        &["x509: ", "tls: ", ".crt: no such", ".key: no such", ".pem: no such"],
    ),
    (
        FailureCause::MissingData,
        &["already been bootstrapped", "raft log corrupted, truncated", "cannot use none as id"],
    ),
    (
        FailureCause::DamagedData,
        &[
            "invalid database",
            "failed to recover v3 backend",
            "failed to find database snapshot file",
            "failed to get all reachable pages",
            "invalid page type",
            "page expected to be",
            "page already freed",
            "crc mismatch",
            "wal: max entry size",
            "wal: file not found",
            "wal: snapshot",
            "slice bounds out of range",
            "illegal wiretype",
            "illegal tag",
            "failed: proto:",
            "failed to read wal",
            "data inconsistency",
        ],
    ),
    (
        FailureCause::Settings,
        &["verify flags", "verifying flags", "flag provided", "invalid value"],
    ),
    (FailureCause::Settings, &["invalid boolean", "environment file", "conflicting environment"]),
    (
        FailureCause::Supervisor,
        &["dependency has failed", "descriptor limit", "too many open files"],
    ),
];

/// Returns the first cause in `PATTERNS` that matches a log message, together with that message.
pub(super) fn cause_in(log: &EtcdLog) -> Option<(FailureCause, &Text)> {
    PATTERNS.iter().find_map(|(cause, patterns)| {
        let matches = |message: &&Text| {
            let message = message.as_str().to_lowercase();
            // A rejected connection may come from any stray client, so it shows no cause.
            patterns.iter().any(|pattern| message.contains(pattern))
                && !message.contains("rejected connection")
        };
        Some((*cause, most_telling(log.messages.iter().filter(matches))?))
    })
}

/// Returns a log's errors: the most informative one, and then the others, newest first.
pub(super) fn last_errors(log: &EtcdLog) -> impl Iterator<Item = &Text> {
    let first = most_telling(log.messages.iter());
    let others = log.messages.iter().filter(move |message| Some(*message) != first);
    first.into_iter().chain(others).chain(&log.earlier)
}

/// Picks the newest message, preferring one that is not a panic line. Go's panic line repeats etcd's message without
/// its error.
fn most_telling<'a>(newest_first: impl Iterator<Item = &'a Text>) -> Option<&'a Text> {
    newest_first.min_by_key(|message| message.as_str().starts_with("panic: "))
}

pub(super) fn is_start_without_data(message: &Text) -> bool {
    message.as_str().contains("already been bootstrapped")
}
