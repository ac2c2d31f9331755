//! Checks whether the WAL takes far more space than the database.
//!
//! etcd deletes a WAL file only once a raft snapshot covers it, and writes that snapshot after a number of entries,
//! whatever their size (`purgeFile` and `shouldSnapshotToDisk` in `server.go`). With large values, the disk fills
//! first.

use super::finding;
use super::outage::HostEvidence;
use crate::base::amount::Size;
use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintFlag, HintSubcommand};
use crate::base::text::listed;
use crate::base::version::Version;
use crate::model::etcd_config::SettingName;
use crate::model::evidence::examination::Examination;
use crate::model::evidence::hosts::{MemberSite, variables};
use crate::model::topology::Topology;

/// The size at which etcd starts a new WAL file (`SegmentSizeBytes` in `wal.go`).
const FILE_BYTES: u64 = 64_000_000;

/// The default of `--max-wals`.
const KEPT_FILES: u64 = 5;

/// The largest ratio of WAL size to database size that counts as normal, if the disk has enough space.
const USUAL_RATIO: u64 = 10;

const COUNT: &str = "ETCD_SNAPSHOT_COUNT";

struct LargeWal {
    name: String,
    bytes: u64,
    /// Whether the WAL is larger than the free space on its disk.
    lacks_room: bool,
    evidence: String,
    /// A lower snapshot count that would keep the WAL small. `None` if lowering the count would not help.
    better_count: Option<u64>,
    /// Whether `--max-wals` is unlimited, or above its default.
    keeps_more_files: bool,
}

/// Reports oversized WALs, with the settings that shrink them. The finding is an error if a WAL is larger than its
/// disk's free space, and a warning otherwise.
pub fn large_wal(
    evidence: &HostEvidence,
    examination: &Examination,
    file: Option<&Topology>,
) -> Option<Finding> {
    let (sites, live) = (evidence.sites().0, evidence.live.as_ref());
    let version = live.and_then(|live| live.version);
    let all: Vec<_> =
        sites.iter().filter_map(|site| LargeWal::find(site, version, examination, file)).collect();

    let size = Size(all.iter().map(|wal| wal.bytes).max()?);
    let count = all.iter().filter_map(|wal| wal.better_count).min();
    let cause = if count.is_some() { "the snapshot count" } else { "`--max-wals`" };
    let names = listed(all.iter().map(|wal| &wal.name));
    let message = format!("the WAL takes {size} on {names}, because of {cause}");

    let mut hint = Hint::when("to let etcd delete the old files");
    if let Some(count) = count {
        hint = hint.set(COUNT, count.to_string());
    }
    if all.iter().any(|wal| wal.keeps_more_files) {
        hint = hint.set("ETCD_MAX_WALS", KEPT_FILES.to_string());
    }
    let voters = live.map_or(sites.len(), |live| live.standing().voters);
    let flags =
        [HintFlag::RESTART_ALL].into_iter().chain((voters <= 2).then_some(HintFlag::AllowOutage));

    finding(all.iter().any(|wal| wal.lacks_room), Code::WalTooLarge, message)
        .details(all.iter().map(|wal| &wal.evidence))
        .detail(
            "etcd keeps every write since its last raft snapshot, and at least `--max-wals` files; \
             never delete one manually",
        )
        .help(hint.run(HintSubcommand::Apply.with(flags)))
        .into()
}

impl LargeWal {
    /// Measures a host's WAL. Returns `None` unless it is oversized and a different setting would shrink it.
    fn find(
        site: &MemberSite,
        version: Option<Version>,
        examination: &Examination,
        file: Option<&Topology>,
    ) -> Option<Self> {
        let facts = site.facts().ok()?;
        let (starts, member) =
            (&facts.readiness.wal_files, site.member_id.and_then(|id| examination.member(id)));
        // etcd deletes files every 30 s, so a busy member often has one more than it keeps.
        let files = u64::try_from(starts.len()).ok().filter(|files| *files > KEPT_FILES + 1)?;
        let bytes = files * FILE_BYTES;

        let own_disk =
            facts.data.wal_dir.as_ref().and_then(|it| facts.readiness.file_systems.get(it));
        let free =
            own_disk.map_or(facts.readiness.free_kib, |disk| disk.free_kib).map(|kib| kib << 10);
        let lacks_room = free.is_some_and(|free| free < bytes);
        let database = member.and_then(|member| member.database).map(|it| it.file_bytes);
        (lacks_room || bytes / USUAL_RATIO > database?).then_some(())?;

        let entry = file.zip(site.entry.as_ref()).and_then(|(file, name)| file.member(name));
        let settings = facts.settings_in_use().or(entry.map(variables));
        let setting =
            |name| SettingName::number(settings.as_ref()?.get(&SettingName::named(name))?);
        let of_flag =
            member.and_then(|it| SettingName::number(it.settings.shared.get(COUNT)?.as_str()));
        let is_recent = version.or(facts.readiness.version) >= Some(Version::new(3, 6, 0));
        let default = if is_recent { 10_000 } else { 100_000 };
        let count = of_flag.or(setting(COUNT)).filter(|count| *count > 0).unwrap_or(default);

        // Suggest the number of entries in the two newest full files, rounded down, so that a snapshot is due at the
        // next start.
        let entries = starts.last()?.checked_sub(*starts.iter().nth_back(2)?)?;
        let fitting = entries - entries % 10_u64.pow(entries.checked_ilog10()?);
        // If snapshots have passed most of the files, something else keeps them.
        let awaits_snapshot = starts.last()?.saturating_sub(*starts.first()?) / 2 <= count;
        let better_count = (awaits_snapshot && fitting < count).then_some(fitting);
        let keeps_more_files =
            setting("ETCD_MAX_WALS").is_some_and(|it| it == 0 || it > KEPT_FILES);
        (better_count.is_some() || keeps_more_files).then_some(())?;

        let name = member.map(ToString::to_string).or(site.entry.as_deref().map(str::to_owned));
        let name = name.unwrap_or_else(|| site.host.clone());
        let figures = [
            Some(format!("{name} has {files} WAL files")),
            database.map(|bytes| format!("a database of {}", Size(bytes))),
            free.map(|bytes| format!("{} free", Size(bytes))),
            Some(format!("a `--snapshot-count` of {count}")),
        ];
        let evidence = listed(figures.into_iter().flatten());
        Some(Self { name, bytes, lacks_room, evidence, better_count, keeps_more_files })
    }
}
