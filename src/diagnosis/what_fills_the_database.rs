//! Finds what fills the database: history, one prefix, leases, or free pages.

use super::finding;
use super::retention;
use crate::base::amount::{Size, age};
use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintSubcommand};
use crate::base::text::listed;
use crate::model::evidence::examination::{DatabaseState, Examination};
use crate::model::evidence::keyspace::{Keyspace, NamedUsage};

/// The smallest amount of space worth reporting, in bytes.
const NOTABLE: u64 = 8 << 20;

/// The number of old revisions that is worth reporting, however small they are.
const MANY_REVISIONS: u64 = 10_000;

/// A prefix counts as holding all keys if fewer than this many lie outside it. This allows for etcdplan's own keys.
const STRAY_KEYS: u64 = 5;

/// The longest time between two compactions that still counts as regular, in seconds.
const COMPACTION_PERIOD: u64 = 24 * 60 * 60;

/// The most leases that etcd revokes in a second (`leaseRevokeRate` in `lessor.go`).
const REVOKE_RATE: u64 = 1000;
const MANY_LEASES: u64 = 50 * REVOKE_RATE;

/// The size in use above which etcd's mixin alerts on a database file that is more than half free.
const LARGE_DATABASE: u64 = 100 << 20;

fn free_space_hint() -> Hint {
    Hint::new("drop the history now").run(HintSubcommand::Apply.with([HintFlag::FreeSpace]))
}

pub(super) fn findings(examination: &Examination) -> Vec<Finding> {
    let uncompacted = uncompacted(examination);
    // Such a retention is the reason why the history is not compacted.
    let endless = retention::endless(examination, uncompacted.is_some()).map(|finding| {
        finding.details(
            uncompacted.iter().filter_map(|history| Some(history.details.first()?.as_str())),
        )
    });

    let all = [
        [long_history(examination), endless.or(uncompacted)]
            .into_iter()
            .flatten()
            .max_by_key(|finding| finding.severity),
        large_prefix(examination),
        leases(examination),
        free_pages(examination),
    ];
    all.into_iter().flatten().collect()
}

/// The extent of the revision history, from a snapshot or else from the metrics, which give only a lower bound.
struct RevisionHistory {
    revision: u64,
    compacted: Option<u64>,
    is_large: bool,
    evidence: String,
}

impl RevisionHistory {
    fn of_snapshot(keys: &Keyspace) -> Self {
        let (revisions, bytes, live) =
            (keys.total.history_revisions, keys.total.history_bytes, keys.total.live_bytes);
        Self {
            revision: keys.revision,
            compacted: keys.compacted_revision,
            is_large: revisions >= MANY_REVISIONS || bytes > live.max(NOTABLE),
            evidence: format!(
                "{revisions} old revisions take {}, and the current values {}",
                Size(bytes),
                Size(live)
            ),
        }
    }

    fn of_metrics(database: DatabaseState) -> Self {
        let DatabaseState { revision, compacted_revision, keys, .. } = database;
        // Each revision after the first wrote or deleted at least one key.
        let old = revision.saturating_sub(compacted_revision.unwrap_or(1)).saturating_sub(keys);
        let in_use = database.file_bytes.saturating_sub(database.free_bytes);
        Self {
            revision,
            compacted: compacted_revision,
            is_large: old >= MANY_REVISIONS || (old > keys && in_use > NOTABLE),
            evidence: format!(
                "at least {old} old revisions are kept for {keys} keys, and {} are in use",
                Size(in_use)
            ),
        }
    }
}

/// Reports a large history that was never compacted, or not for more than a day.
fn uncompacted(examination: &Examination) -> Option<Finding> {
    let newest = examination
        .databases()
        .map(|(_, database)| database)
        .max_by_key(|database| database.revision);
    let history = examination
        .keyspace
        .as_ref()
        .map(RevisionHistory::of_snapshot)
        .or(newest.map(RevisionHistory::of_metrics))?;

    let idle = examination
        .databases()
        .filter_map(|(_, database)| database.seconds_without_compaction)
        .max();
    let last = match (history.compacted, idle.filter(|idle| *idle > COMPACTION_PERIOD)) {
        (None, _) => format!(
            "the history was never compacted, and the cluster is at revision {}",
            history.revision
        ),
        (Some(at), Some(idle)) => {
            format!("the last compaction, to revision {at}, was at least {} ago", age(idle))
        }
        (Some(_), None) => return None,
    };
    if !history.is_large {
        return None;
    }

    let is_seen = examination.sees_compaction_setting();
    if let Some(retention) = examination.auto_compaction()
        && !retention::is_overdue(examination)
    {
        let message = "auto-compaction is configured, and has not compacted this history yet";
        let doubt = if is_seen { "" } else { ", if the leader runs with the file's settings" };
        let setting = format!("its retention is `{}`{doubt}", retention.as_str());
        let finding =
            Code::HistoryTooLarge.warning(message).details([history.evidence, last, setting]);
        return Some(finding.help(free_space_hint()));
    }

    let unused = examination.auto_compaction().map(|retention| {
        let doubt = if is_seen { "" } else { ", so the leader may run without it" };
        format!("the retention `{}` has had no effect{doubt}", retention.as_str())
    });
    let unseen = match idle {
        _ if is_seen => Some("the leader runs without auto-compaction".to_owned()),
        Some(idle) if idle > COMPACTION_PERIOD => None,
        Some(idle) => Some(format!(
            "etcd has run for only {}, so a retention in its environment or configuration file may yet take effect",
            age(idle)
        )),
        None => Some(
            "etcd may have a retention that is not visible from here, and has not taken effect yet"
                .to_owned(),
        ),
    };

    let finding = Code::HistoryTooLarge
        .problem("nothing compacts the history, so the database grows until it is full")
        .details([history.evidence, last])
        .details(unused.or(unseen))
        .details(examination.keyspace.as_ref().and_then(most_history))
        .detail(format!(
            "limit: {MANY_REVISIONS} old revisions, or a history that is larger than both {} and \
             the current values (etcdplan's own)",
            Size(NOTABLE)
        ))
        .help(retention::compaction_hint());
    Some(finding.help(free_space_hint()))
}

/// Reports a history that takes more space than the current values.
fn long_history(examination: &Examination) -> Option<Finding> {
    let keys = examination.keyspace.as_ref()?;
    let (bytes, limit) = (keys.total.history_bytes, QuotaShare::of(examination));
    if bytes <= keys.total.live_bytes.max(NOTABLE) {
        return None;
    }

    let finding = finding(
        limit.is_reached(bytes),
        Code::HistoryTooLarge,
        format!("the history takes {}", Size(bytes)),
    )
    .detail(RevisionHistory::of_snapshot(keys).evidence)
    .details(most_history(keys))
    .detail(limit.described);
    Some(finding.help(free_space_hint()))
}

/// Describes the prefix that holds more than half of the history, if any.
fn most_history(keys: &Keyspace) -> Option<String> {
    let NamedUsage { name, usage } =
        dominant(keys, |prefix| prefix.usage.history_bytes > keys.total.history_bytes / 2)?;
    Some(format!("{} of the history is under `{}`", Size(usage.history_bytes), name.as_str()))
}

fn large_prefix(examination: &Examination) -> Option<Finding> {
    let keys = examination.keyspace.as_ref()?;
    let all = keys.total.live_bytes;
    let NamedUsage { name, usage } =
        dominant(keys, |prefix| prefix.usage.live_bytes > (all / 2).max(NOTABLE))?;

    // A prefix that holds all keys and has sub-prefixes is only the application's root.
    let has_parts = keys
        .prefixes
        .iter()
        .any(|longer| longer.name != *name && longer.name.as_str().starts_with(name.as_str()));
    if has_parts && keys.total.keys.saturating_sub(usage.keys) < STRAY_KEYS {
        return None;
    }

    let (name, bytes, limit) = (name.as_str(), usage.live_bytes, QuotaShare::of(examination));
    let message =
        format!("`{name}` holds {} % of the data", bytes.saturating_mul(100) / all.max(1));
    // A name with escapes or an ellipsis cannot be typed.
    let typed =
        if name.contains(['\\', '…']) { "PREFIX".into() } else { shell_words::quote(name) };
    let finding = finding(limit.is_reached(bytes), Code::PrefixDominatesData, message)
        .detail(format!("its {} keys take {} of {}", usage.keys, Size(bytes), Size(all)))
        .detail(limit.described)
        .help(format!(
            "list these keys, and ask their owner to delete some: `etcdctl get --prefix \
             --keys-only --limit 20 -- {typed}`"
        ));
    Some(finding)
}

/// Returns the longest prefix that satisfies `has_most`. Ignores `/registry/`, because all Kubernetes keys are under
/// it.
fn dominant(keys: &Keyspace, has_most: impl Fn(&NamedUsage) -> bool) -> Option<&NamedUsage> {
    // Prefixes with a majority extend each other, so the last by name is the longest.
    keys.prefixes.iter().rfind(|prefix| has_most(prefix) && prefix.name.as_str() != "/registry/")
}

/// The space that one kind of data may take before it needs action: a quarter of the smallest quota.
struct QuotaShare {
    /// A quarter of the smallest quota, or `None` if no member reports a quota.
    bytes: Option<u64>,
    described: String,
}

impl QuotaShare {
    fn of(examination: &Examination) -> Self {
        let bytes = examination
            .databases()
            .filter_map(|(_, database)| Some(database.quota_bytes? / 4))
            .min();
        let size = bytes.map_or("which is not known".to_owned(), |bytes| Size(bytes).to_string());
        Self { bytes, described: format!("limit: a quarter of the quota, {size} (etcdplan's own)") }
    }

    fn is_reached(&self, bytes: u64) -> bool {
        self.bytes.is_some_and(|limit| bytes >= limit)
    }
}

fn leases(examination: &Examination) -> Option<Finding> {
    let leases = examination.leases.filter(|leases| leases.count >= MANY_LEASES)?;
    let (count, mut finding) =
        (leases.count, Code::TooManyLeases.problem(format!("there are {leases}")));
    if let Some(keys) = &examination.keyspace {
        let with_lease = keys.total.keys_with_lease;
        let owner =
            dominant(keys, |prefix| prefix.usage.keys_with_lease > with_lease / 2).map(|prefix| {
                format!(
                    "{} keys with a lease are under `{}`",
                    prefix.usage.keys_with_lease,
                    prefix.name.as_str()
                )
            });
        finding = finding
            .detail(format!("{} of them have no key", keys.leases_without_keys))
            .details(owner);
    }

    let finding = finding
        .detail(format!(
            "etcd revokes at most {REVOKE_RATE} leases per second, so keys may expire {} late",
            age(count / REVOKE_RATE)
        ))
        .detail(format!("limit: {MANY_LEASES} (etcdplan's own)"))
        .help(
            "find the client by a lease's keys, and make it reuse leases: `etcdctl lease list`, \
             `etcdctl lease timetolive --keys ID`",
        );
    Some(finding)
}

fn free_pages(examination: &Examination) -> Option<Finding> {
    let is_sparse =
        |database: DatabaseState| database.free_bytes > (database.file_bytes / 2).max(NOTABLE);
    let sparse: Vec<_> =
        examination.databases().filter(|(_, database)| is_sparse(*database)).collect();
    sparse.first()?;

    // etcd reuses free pages, but the quota counts them.
    let is_urgent = sparse.iter().any(|(_, database)| {
        database.file_bytes.saturating_sub(database.free_bytes) > LARGE_DATABASE
            || database.quota_bytes.is_some_and(|quota| database.file_bytes > quota / 2)
    });

    let message = format!(
        "most of the database file is free on {}",
        listed(sparse.iter().map(|(member, _)| member))
    );
    let sizes = sparse.iter().map(|(member, database)| {
        format!("{member}: {} of {}", Size(database.free_bytes), Size(database.file_bytes))
    });
    let finding = finding(is_urgent, Code::DatabaseFragmented, message)
        .details(sizes)
        .detail(format!(
            "limit: half of the file is free, and either {} are in use (etcd's mixin) or the file \
             has reached half of the quota",
            Size(LARGE_DATABASE)
        ))
        .help(
            Hint::new("shrink the files")
                .run(HintSubcommand::Apply.with([HintFlag::Defragment { percent: 40 }])),
        );
    Some(finding)
}
