//! The measurements of `doctor` as tables.

use std::cmp::Reverse;
use std::time::Duration;

use crate::base::amount::{Size, age, latency};
use crate::base::finding::{Code, Finding, Severity};
use crate::base::text::Text;
use crate::diagnosis::{DiskOperation, links, read_limit, read_severity};
use crate::model::evidence::examination::Examination;
use crate::model::evidence::histogram::Histogram;
use crate::model::evidence::keyspace::{Keyspace, NamedUsage, SpaceUsage};
use crate::model::evidence::speed::Counter;
use crate::report::{Cell, Column, Depth, Row, Section, Sign, code};

/// The most prefixes to show without `-v`.
const PREFIXES: usize = 10;
/// The most keys to show in each list without `-v`.
const KEYS: usize = 5;

/// One latency measurement, of a member or of a link between two members.
pub(super) struct LatencyRow {
    pub kind: &'static str,
    pub subject: String,
    pub now: Option<LatencyPercentiles>,
    pub since_start: Option<LatencyPercentiles>,
    pub limit: Duration,
    /// The severity of the finding about this latency. It sets the colors, so that they agree with the findings.
    severity: Option<Severity>,
}

#[derive(Clone, Copy)]
pub(super) struct LatencyPercentiles {
    pub median: Duration,
    /// The 99th percentile, or `None` if there are too few samples.
    pub p99: Option<Duration>,
}

impl LatencyPercentiles {
    fn new(times: &Histogram) -> Option<Self> {
        Some(Self { median: times.median()?, p99: times.p99() })
    }

    pub(super) fn end(self) -> Duration {
        self.p99.unwrap_or(self.median)
    }
}

impl LatencyRow {
    /// Returns all measured latencies, grouped by kind so that members can be compared.
    pub(super) fn all(examination: &Examination) -> Vec<Self> {
        let mut all = Vec::new();
        for operation in DiskOperation::ALL {
            all.extend(examination.speeds().map(|(member, speed)| Self {
                kind: operation.name(),
                subject: code(member),
                now: LatencyPercentiles::new(&operation.of(speed).in_window),
                since_start: LatencyPercentiles::new(&operation.of(speed).since_start),
                limit: operation.limit(),
                severity: operation.severity(examination, member),
            }));
        }

        all.extend(links(examination).iter().filter_map(|link| {
            Some(Self {
                kind: "round trip",
                subject: link.ends.map(code).join("–"),
                now: Some(LatencyPercentiles { median: link.round_trip()?, p99: None }),
                since_start: None,
                limit: link.limit(),
                severity: link.severity(),
            })
        }));

        all.extend(examination.members.iter().filter_map(|member| {
            Some(Self {
                kind: "linearizable read",
                subject: code(member),
                now: Some(LatencyPercentiles {
                    median: member.reads.as_ref()?.usual_wait()?,
                    p99: None,
                }),
                since_start: None,
                limit: read_limit(examination, member),
                severity: read_severity(examination, member),
            })
        }));

        all
    }

    /// Returns the severity to show for one of a row's two figures. Only the slower figure, and any above the limit,
    /// gets one.
    pub(super) fn severity_of(&self, times: LatencyPercentiles) -> Option<Severity> {
        let severity = self.severity?;
        let slower =
            self.now.into_iter().chain(self.since_start).map(LatencyPercentiles::end).max();
        let stands_out = times.end() > self.limit || Some(times.end()) == slower;
        stands_out.then_some(severity)
    }

    /// Formats the median and the 99th percentile as a cell, such as `0.5 / 1.9 ms`.
    pub(super) fn cell(&self, times: Option<LatencyPercentiles>) -> Cell {
        let Some(times) = times else { return "-".into() };
        let mut text = latency(times.median);
        if let Some(high) = times.p99.map(latency) {
            let low = match text.strip_suffix(" ms") {
                Some(number) if high.ends_with(" ms") => number,
                _ => text.as_str(),
            };
            text = format!("{low} / {high}");
        }
        Cell { text: text.into(), is_alarming: self.severity_of(times) == Some(Severity::Error) }
    }
}

/// Selects the tables to print: all with `-v`, and otherwise those relevant to a problem or to a backup.
pub(super) fn chosen(
    examination: &Examination,
    problems: &[Finding],
    depth: Depth,
) -> Vec<Section> {
    let is_verbose = depth == Depth::Verbose;
    let bears_on =
        |codes: &[Code]| is_verbose || problems.iter().any(|problem| problem.is_any_of(codes));

    let mut tables = vec![latencies(examination, depth)];
    tables.extend(
        bears_on(&[Code::WritesFailingOrQueued, Code::SlowOrManyWatchers])
            .then(|| events(examination)),
    );
    tables.extend(
        bears_on(&[Code::CpuStarvedOrPaused, Code::FrequentLogins, Code::FileDescriptorsLow])
            .then(|| processes(examination)),
    );

    // `status` reports a full or nearly full database, and the prefixes show what fills it.
    let is_filling = !problems.is_empty()
        && examination.databases().any(|(_, database)| {
            database.quota_bytes.is_some_and(|quota| database.file_bytes > quota / 2)
        });
    tables.extend(
        (is_filling || bears_on(&[Code::DatabaseFragmented])).then(|| databases(examination)),
    );

    if let Some(keys) = &examination.keyspace {
        let is_backup = examination.members.is_empty();
        tables.extend(
            (is_backup
                || is_filling
                || bears_on(&[Code::HistoryTooLarge, Code::PrefixDominatesData]))
            .then(|| prefixes(keys, depth)),
        );
        tables.extend((is_backup || is_verbose).then(|| largest_keys(keys, depth)));
        tables.extend(bears_on(&[Code::HistoryTooLarge]).then(|| most_rewritten_keys(keys, depth)));
    }

    tables.retain(|table| !table.rows.is_empty());
    tables
}

fn latencies(examination: &Examination, depth: Depth) -> Section {
    let mut rows = Vec::new();
    for group in LatencyRow::all(examination).chunk_by(|one, next| one.kind == next.kind) {
        if depth == Depth::Normal
            && group.iter().all(|timing| timing.severity != Some(Severity::Error))
        {
            continue;
        }

        rows.extend(group.iter().enumerate().map(|(index, timing)| {
            let kind = if index == 0 { timing.kind } else { "" };
            let (now, all) = (timing.cell(timing.now), timing.cell(timing.since_start));
            let cells =
                [kind.into(), (&timing.subject).into(), now, all, latency(timing.limit).into()];
            Row::new(Sign::Same, cells)
        }));
    }

    let numbers = ["now", "since start", "limit"];
    Section::table("Latency: median / p99", &["kind", "member"], &numbers, rows)
}

pub(super) fn processes(examination: &Examination) -> Section {
    let rows = examination.processes().map(|(member, process)| {
        let files = process.open_files.zip(process.open_files_limit);
        let cells = [
            code(member).into(),
            Cell::or_dash(process.cpu_percent.map(|percent| format!("{percent} %"))),
            Cell::or_dash(process.resident_bytes.map(Size)),
            Cell::or_dash(files.map(|(open, limit)| format!("{open} / {limit}"))),
            process.watchers.into(),
            process.per_second.reads.into(),
            process.per_second.logins.into(),
        ];
        Row::new(Sign::Same, cells)
    });

    let numbers = ["CPU", "memory", "files", "watchers", "reads/s", "logins/s"];
    Section::table("Processes", &["member"], &numbers, rows)
}

pub(super) fn events(examination: &Examination) -> Section {
    let both = |counter: &Counter| format!("{} / {}", counter.in_window(), counter.since_start);
    let rows = examination.speeds().map(|(member, speed)| {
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
    Section::table("Load: in the window / since start", &["member"], &numbers, rows)
}

pub(super) fn databases(examination: &Examination) -> Section {
    let rows = examination.databases().map(|(member, database)| {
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

    let numbers = ["size", "free", "quota", "keys", "revision", "compacted"];
    Section::table("Databases", &["member"], &numbers, rows)
}

/// Returns the prefixes to show, the largest first. Without `-v`, there are at most `PREFIXES`, each with at least 1 %
/// of the bytes or keys.
pub(super) fn shown_prefixes(keys: &Keyspace, depth: Depth) -> Vec<&NamedUsage> {
    let mut shown: Vec<_> = keys.prefixes.iter().collect();
    if depth == Depth::Normal {
        let share = |usage: SpaceUsage| {
            let per_mille = |part: u64, all: u64| part.saturating_mul(1000) / all.max(1);
            per_mille(usage.bytes(), keys.total.bytes()).max(per_mille(usage.keys, keys.total.keys))
        };
        shown.retain(|prefix| share(prefix.usage) >= 10);
        shown.sort_by_key(|prefix| Reverse(share(prefix.usage)));
        shown.truncate(PREFIXES);
    }

    shown.sort_by_key(|prefix| (Reverse(prefix.usage.bytes()), &prefix.name));
    shown
}

fn prefixes(keys: &Keyspace, depth: Depth) -> Section {
    let row = |name: String, usage: SpaceUsage| {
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

/// Returns closing sentences about the measurement window, the snapshot, the leases and auto-compaction.
pub(super) fn summary(examination: &Examination) -> Vec<Text> {
    let window = examination.window_seconds.map(|seconds| format!("The window was {seconds} s."));
    let snapshot = examination.keyspace.as_ref().map(|keys| {
        let compacted = keys
            .compacted_revision
            .map_or("never compacted".to_owned(), |at| format!("compacted to {at}"));
        let (source, size, free) =
            (code(keys.source.as_str()), Size(keys.file_bytes), Size(keys.free_bytes));
        format!(
            "The keys are those of {source} at revision {}, {compacted}. The snapshot is {size}, \
             of which {free} are free.",
            keys.revision
        )
    });

    let leases = examination.leases.map(|leases| {
        let unused = examination
            .keyspace
            .as_ref()
            .map(|keys| keys.leases_without_keys)
            .filter(|unused| *unused > 0);
        let unused = unused.map(|unused| format!(", {unused} of them without a key"));
        format!("The database has {leases}{}.", unused.unwrap_or_default())
    });

    let retention = examination.auto_compaction();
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

/// Builds a table with the name in the last column, after the numbers, because a name can be of any length.
fn with_names<const N: usize>(
    title: &'static str,
    numbers: &[&'static str],
    rows: impl Iterator<Item = [String; N]>,
) -> Section {
    let mut section =
        Section::table(title, &[], numbers, rows.map(|cells| Row::new(Sign::Same, cells)));
    section.columns.push(Column::Text("name"));
    section
}
