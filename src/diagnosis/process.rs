//! Checks the resources that an etcd process holds: open files, memory and watchers.

use std::fmt::Display;

use super::{FlaggedMembers, cpu};
use crate::base::amount::Size;
use crate::base::finding::{Code, Finding};
use crate::base::help::Hint;
use crate::base::text::listed;
use crate::model::evidence::examination::{Contact, Examination, ExaminedMember};
use crate::model::evidence::speed::ProcessMetrics;

/// The number of file descriptors that etcd reserves for itself. Clients get only the rest (`reservedInternalFDNum` in
/// `embed`).
const RESERVED_FILES: u64 = 150;

/// The memory that counts as normal on top of twice the database size. etcd maps and indexes its database.
const SPARE_MEMORY: u64 = 256 << 20;

/// The minimum number of entries that the raft log keeps in memory (`DefaultSnapshotCatchUpEntries`).
const KEPT_ENTRIES: u64 = 5000;

/// The approximate memory use of one watcher.
const WATCHER_BYTES: u64 = 1 << 10;
/// The approximate memory use of one connection or stream.
const STREAM_BYTES: u64 = 32 << 10;

const MANY_WATCHERS: u64 = 10_000;

/// The traffic to clients at which a member is reported, in bytes per second.
const MUCH_TRAFFIC: u64 = 10 << 20;

pub(super) fn clients_hint() -> Hint {
    Hint::new("see which clients hold the connections").run_on_host("ss -tni 'sport = :2379'")
}

pub(super) const FILES_HELP: &str =
    "if they need that many, raise `LimitNOFILE` in etcd's unit, or the container's `ulimit`";

pub(super) fn findings(examination: &Examination) -> Vec<Finding> {
    // If another port serves the metrics, they show the cause.
    let hanging = examination.members.iter().filter(|member| {
        member.contact == Contact::Hangs && !member.process.as_ref().is_some_and(is_short_of_files)
    });
    let unserved = unserved_connections(&hanging.collect::<Vec<_>>());
    [
        unserved,
        open_files(examination),
        memory(examination),
        watchers(examination),
        traffic(examination),
    ]
    .into_iter()
    .flatten()
    .collect()
}

/// Reports the given members or URLs as accepting connections without answering. Returns `None` if there are none.
pub(crate) fn unserved_connections(places: &[impl Display]) -> Option<Finding> {
    places.first()?;
    let finding = Code::FileDescriptorsLow
        .problem(format!("new connections to {} get no answer", listed(places)))
        .detail(
            "the port is open: etcd may be at its limit of open files, be paused, or still wait \
             for a quorum after its start",
        )
        .detail("at that limit, peers and connected clients keep working");
    Some(finding.help(clients_hint()).help(FILES_HELP))
}

/// Whether the open files have reached 80 % of the number available to clients.
pub(super) const fn lacks_files(open: u64, limit: u64) -> bool {
    let usable = limit.saturating_sub(RESERVED_FILES);
    open >= usable - usable / 5
}

fn is_short_of_files(process: &ProcessMetrics) -> bool {
    process
        .open_files
        .zip(process.open_files_limit)
        .is_some_and(|(open, limit)| lacks_files(open, limit))
}

fn open_files(examination: &Examination) -> Option<Finding> {
    let FlaggedMembers { names, evidence, .. } = FlaggedMembers::find(
        examination.processes(),
        |member, process| {
            let (open, limit) = (process.open_files?, process.open_files_limit?);
            let usable = limit.saturating_sub(RESERVED_FILES);
            lacks_files(open, limit).then(|| {
            format!("{member} has {open} of {limit} files open, and serves no new client beyond {usable} connections")
        })
        },
    )?;

    let finding = Code::FileDescriptorsLow
        .problem(format!("etcd is running out of open files on {names}"))
        .details(evidence)
        .detail("limit: 80 % of those connections (etcdplan's own)");
    Some(finding.help(clients_hint()).help(FILES_HELP))
}

/// Warns about memory use far above the database size. This is not an error, because the metrics do not show how much
/// memory the host has.
fn memory(examination: &Examination) -> Option<Finding> {
    let FlaggedMembers { members, names, evidence } =
        FlaggedMembers::find(examination.processes(), |member, process| {
            let (used, file) = (process.resident_bytes?, member.database?.file_bytes);
            (used.saturating_sub(SPARE_MEMORY) / 2 > file)
                .then(|| format!("{member}: {} for a database of {}", Size(used), Size(file)))
        })?;

    let processes = members.iter().filter_map(|member| member.process.as_ref());
    let largest = processes.max_by_key(|process| process.resident_bytes)?;
    let cause = use_of_memory(largest).map(|cause| format!(", probably for {cause}"));
    let message = format!(
        "etcd takes {} of memory on {names}{}",
        Size(largest.resident_bytes?),
        cause.unwrap_or_default()
    );
    Some(Code::HighMemoryUsage.warning(message).details(evidence).detail(format!(
        "etcd holds its watchers, in-flight responses, and the last `--snapshot-count` writes, but \
         at least {KEPT_ENTRIES}"
    )))
}

/// Names the likely largest use of a process's memory, if its rough estimate is at least a tenth of the total.
fn use_of_memory(process: &ProcessMetrics) -> Option<String> {
    let value = process.mean_value_bytes();
    let (files, sent) = (process.open_files.unwrap_or_default(), process.per_second.sent_bytes);
    let estimates = [
        (
            value * process.puts.min(KEPT_ENTRIES),
            format!("values of {} in its raft log", Size(value)),
        ),
        (process.watchers.saturating_mul(WATCHER_BYTES), format!("{} watchers", process.watchers)),
        (
            process.watch_streams.saturating_mul(STREAM_BYTES),
            format!("{} watch streams", process.watch_streams),
        ),
        (files.saturating_mul(STREAM_BYTES), format!("{files} connections")),
        (sent, format!("answers of {} a second", Size(sent))),
    ];

    let (bytes, cause) = estimates.into_iter().max()?;
    (bytes >= process.resident_bytes? / 10).then_some(cause)
}

fn watchers(examination: &Examination) -> Option<Finding> {
    let FlaggedMembers { members, names, evidence } =
        FlaggedMembers::find(examination.processes(), |member, process| {
            let ProcessMetrics { watchers, watch_streams, .. } = process;
            (*watchers >= MANY_WATCHERS).then(|| {
                format!("{member}: {watchers} watchers; streams that carry them: {watch_streams}")
            })
        })?;

    let count = sum(&members, |process| process.watchers);
    let finding = Code::SlowOrManyWatchers
        .warning(format!("clients hold {count} watchers on {names}"))
        .details(evidence)
        .detail("if that number keeps growing, a client does not cancel its watches");
    Some(finding.help(clients_hint()))
}

fn traffic(examination: &Examination) -> Option<Finding> {
    let busy = examination
        .processes()
        .filter(|(_, process)| process.per_second.sent_bytes >= MUCH_TRAFFIC);
    let FlaggedMembers { members, names, evidence } =
        FlaggedMembers::find(busy, |member, _| cpu::work(member))?;

    let bytes = Size(sum(&members, |process| process.per_second.sent_bytes));
    let message = format!("clients read {bytes} a second from {names}");
    Some(Code::SlowRequests.warning(message).details(evidence).help(clients_hint()))
}

fn sum(members: &[&ExaminedMember], figure: impl Fn(&ProcessMetrics) -> u64) -> u64 {
    members
        .iter()
        .filter_map(|member| member.process.as_ref())
        .map(figure)
        .fold(0, u64::saturating_add)
}
