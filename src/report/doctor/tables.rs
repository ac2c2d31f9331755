//! The measurements of `doctor` as tables.

use std::cmp::Reverse;
use std::time::Duration;

use crate::base::amount::{Size, age, latency};
use crate::base::text::Text;
use crate::diagnosis::{DiskOperation, READ_LIMIT, heartbeat};
use crate::evidence::examination::Examination;
use crate::evidence::histogram::Histogram;
use crate::evidence::keyspace::{Keyspace, NamedUsage, Usage};
use crate::evidence::speed::{Counter, Latency};
use crate::report::{Cell, Column, Depth, Row, Section, Sign, code};

/// How many prefixes and keys are shown without `-v`.
const PREFIXES: usize = 15;
const KEYS: usize = 5;

/// One kind of time on one member, or between two.
pub(super) struct Timing<'e> {
    pub kind: &'static str,
    pub subject: String,
    pub in_window: &'e Histogram,
    pub since_start: Option<&'e Histogram>,
    pub limit: Duration,
}

impl<'e> Timing<'e> {
    fn new(kind: &'static str, subject: String, times: &'e Latency, limit: Duration) -> Self {
        Self {
            kind,
            subject,
            in_window: &times.in_window,
            since_start: Some(&times.since_start),
            limit,
        }
    }

    /// All of them, grouped by kind, so that members can be compared. A link has the times of its slower direction.
    pub(super) fn all(seen: &'e Examination) -> Vec<Self> {
        let mut all = Vec::new();
        for operation in DiskOperation::ALL {
            all.extend(seen.speeds().map(|(member, speed)| {
                Self::new(operation.name(), code(member), operation.of(speed), operation.limit())
            }));
        }
        for (one, other) in seen.pairs() {
            let directions =
                [one.round_trips_to(other), other.round_trips_to(one)].into_iter().flatten();
            let slower = directions.max_by_key(|times| times.since_start.mean());
            let subject = format!("{}–{}", code(one), code(other));
            all.extend(
                slower
                    .map(|times| Self::new("round trip", subject, times, heartbeat([one, other]))),
            );
        }
        all.extend(seen.members.iter().filter_map(|member| {
            let in_window = &member.reads.as_ref()?.linearizable;
            Some(Self {
                kind: "linearizable read",
                subject: code(member),
                in_window,
                since_start: None,
                limit: READ_LIMIT,
            })
        }));
        all
    }

    /// `0.5 / 1.9 ms`, in the unit of the larger figure.
    pub(super) fn cell(&self, times: Option<&Histogram>) -> Cell {
        let Some((median, p99)) = times.and_then(|times| times.median().zip(times.p99())) else {
            return "-".into();
        };
        let (low, high) = (latency(median), latency(p99));
        let low = low.strip_suffix(" ms").filter(|_| high.ends_with(" ms")).unwrap_or(&low);
        Cell { text: format!("{low} / {high}").into(), is_alarming: p99 > self.limit }
    }
}

pub(super) fn latencies(seen: &Examination) -> Section {
    let mut rows = Vec::new();
    for group in Timing::all(seen).chunk_by(|one, next| one.kind == next.kind) {
        rows.extend(group.iter().enumerate().map(|(index, timing)| {
            let kind = if index == 0 { timing.kind } else { "" };
            let (window, all) =
                (timing.cell(Some(timing.in_window)), timing.cell(timing.since_start));
            let cells =
                [kind.into(), (&timing.subject).into(), window, all, latency(timing.limit).into()];
            Row::new(Sign::Same, cells)
        }));
    }
    table("Latency: median / p99", &["kind", "member"], &["window", "since start", "limit"], rows)
}

pub(super) fn events(seen: &Examination) -> Section {
    let both = |counter: &Counter| format!("{} / {}", counter.in_window(), counter.since_start);
    let rows = seen.speeds().map(|(member, speed)| {
        let cells = [
            code(member) + if member.leader { " (leader)" } else { "" },
            speed.uptime_seconds.map_or("-".to_owned(), age),
            both(&speed.leader_changes),
            both(&speed.failed_proposals),
            speed.pending_proposals.most().to_string(),
            both(&speed.slow_applies),
            speed.slow_watchers.most().to_string(),
        ];
        Row::new(Sign::Same, cells)
    });
    let numbers = ["uptime", "elections", "failed", "pending", "slow applies", "slow watchers"];
    table("Load: in the window / since start", &["member"], &numbers, rows.collect())
}

pub(super) fn databases(seen: &Examination) -> Section {
    let rows = seen.databases().map(|(member, database)| {
        let cells = [
            code(member),
            Size(database.file_bytes).to_string(),
            Size(database.free_bytes).to_string(),
            database.quota_bytes.map_or("none".to_owned(), |quota| Size(quota).to_string()),
            database.keys.to_string(),
            database.revision.to_string(),
            database.compacted_revision.map_or("never".to_owned(), |revision| revision.to_string()),
        ];
        Row::new(Sign::Same, cells)
    });
    table(
        "Databases",
        &["member"],
        &["size", "free", "quota", "keys", "revision", "compacted"],
        rows.collect(),
    )
}

/// The prefixes to show, in the order of their names. Without `-v`, the largest of those with 1 % of the bytes or keys.
pub(super) fn shown_prefixes(keys: &Keyspace, depth: Depth) -> Vec<&NamedUsage> {
    let mut shown: Vec<_> = keys.prefixes.iter().collect();
    if depth == Depth::Normal {
        let share = |usage: Usage| {
            let per_mille = |part: u64, all: u64| part.saturating_mul(1000) / all.max(1);
            per_mille(usage.bytes(), keys.total.bytes()).max(per_mille(usage.keys, keys.total.keys))
        };
        shown.retain(|prefix| share(prefix.usage) >= 10);
        shown.sort_by_key(|prefix| Reverse(share(prefix.usage)));
        shown.truncate(PREFIXES);
        shown.sort_by_key(|prefix| &prefix.name);
    }
    shown
}

pub(super) fn prefixes(keys: &Keyspace, depth: Depth) -> Section {
    let row = |name: String, usage: Usage| {
        let (live, history) =
            (Size(usage.live_bytes).to_string(), Size(usage.history_bytes).to_string());
        [usage.keys.to_string(), live, usage.history_revisions.to_string(), history, name]
    };
    let shown =
        shown_prefixes(keys, depth).into_iter().map(|prefix| row(name(prefix), prefix.usage));
    let rows = [row("all keys".to_owned(), keys.total)].into_iter().chain(shown);
    with_names("Space by prefix", &["keys", "live", "old revisions", "history"], rows)
}

pub(super) fn largest_keys(keys: &Keyspace, depth: Depth) -> Section {
    let rows = first(&keys.largest_keys, depth)
        .map(|key| [Size(key.usage.live_bytes).to_string(), name(key)]);
    with_names("Largest keys", &["size"], rows)
}

pub(super) fn most_rewritten_keys(keys: &Keyspace, depth: Depth) -> Section {
    let rows = first(&keys.most_rewritten_keys, depth).map(|key| {
        let deleted = if key.usage.keys == 0 { " (deleted)" } else { "" };
        [
            key.usage.history_revisions.to_string(),
            Size(key.usage.history_bytes).to_string(),
            name(key) + deleted,
        ]
    });
    with_names("Most rewritten keys", &["old revisions", "history"], rows)
}

/// What the tables do not say.
pub(super) fn summary(seen: &Examination) -> Vec<Text> {
    let window = seen.window_seconds.map(|seconds| format!("The window was {seconds} s."));
    let snapshot = seen.keyspace.as_ref().map(|keys| {
        let compacted = keys.compacted_revision.map_or("never compacted".to_owned(), |at| format!("compacted to {at}"));
        let (source, size, free) = (code(keys.source.as_str()), Size(keys.file_bytes), Size(keys.free_bytes));
        format!("The keys are those of {source} at revision {}, {compacted}. Its file has {size}, of which {free} are free.", keys.revision)
    });
    let leases = seen.leases.map(|leases| {
        let unused = seen
            .keyspace
            .as_ref()
            .map(|keys| keys.leases_without_keys)
            .filter(|unused| *unused > 0);
        let unused = unused.map(|unused| format!(", {unused} of them without a key"));
        format!("The database has {leases}{}.", unused.unwrap_or_default())
    });
    let retention = seen.auto_compaction();
    let retention = retention.map(|value| {
        format!("Auto-compaction is configured with a retention of {}.", code(value.as_str()))
    });
    [window, snapshot, leases, retention].into_iter().flatten().map(Text::from).collect()
}

pub(super) fn name(named: &NamedUsage) -> String {
    code(named.name.as_str())
}

fn first(keys: &[NamedUsage], depth: Depth) -> impl Iterator<Item = &NamedUsage> {
    keys.iter().take(if depth == Depth::Verbose { usize::MAX } else { KEYS })
}

fn table(
    title: &'static str,
    texts: &[&'static str],
    numbers: &[&'static str],
    rows: Vec<Row>,
) -> Section {
    let columns = texts
        .iter()
        .map(|text| Column::Text(text))
        .chain(numbers.iter().map(|number| Column::Number(number)));
    Section { title, depth: Depth::Normal, columns: columns.collect(), rows }
}

/// A name can have any length, so it comes after the numbers.
fn with_names<const N: usize>(
    title: &'static str,
    numbers: &[&'static str],
    rows: impl Iterator<Item = [String; N]>,
) -> Section {
    let mut section =
        table(title, &[], numbers, rows.map(|cells| Row::new(Sign::Same, cells)).collect());
    section.columns.push(Column::Text("name"));
    section
}
