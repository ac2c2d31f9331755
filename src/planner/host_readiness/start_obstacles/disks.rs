//! Checks that the file systems accept what a step writes, and that the next boot mounts the same ones.

use std::collections::BTreeMap;
use std::path::Path;

use crate::base::finding::{Code, Finding};
use crate::base::help::{Hint, HintTask};
use crate::model::evidence::hosts::{
    FileSystem, HostFacts, HostReadiness, ListedMount, MountAtBoot,
};
use crate::plan::job::Job;
use crate::planner::host_readiness::start_obstacles::{StartContext, StartTrigger, boot};

/// The free space needed to write a few configuration files.
const SMALL_KIB: u64 = 64;

/// The space that a new WAL needs: etcd preallocates two segments of 64 MB.
pub(crate) const WAL_KIB: u64 = 125_000;

/// The free space that a member needs to restart. It has preallocated its next WAL segment, but nothing starts on a
/// full disk.
const RESTART_KIB: u64 = 1024;

/// A file system that has too little free space.
pub(crate) struct Shortage {
    pub free_kib: u64,
    pub needed_kib: u64,
    is_of_wal: bool,
}

/// Returns the space that a new member needs in its data directory, given the most that a peer uses.
///
/// That is twice as much: the leader sends its whole database, which takes extra space until the member has applied it.
pub(crate) fn room_for_new_member(largest_peer_kib: u64, has_wal_apart: bool) -> u64 {
    (2 * largest_peer_kib).max(if has_wal_apart { 0 } else { WAL_KIB })
}

/// Returns the file systems of a host that are too full for a new member's data or WAL.
pub(crate) fn shortages_for_new_member(
    facts: &HostFacts,
    peers: &[&HostReadiness],
) -> Vec<Shortage> {
    let largest = peers.iter().map(|peer| peer.used_kib).max().unwrap_or_default();
    let needed = room_for_new_member(largest, separate_wal_disk(facts).is_some());
    let of_data = shortage_of_data(facts, needed.saturating_sub(facts.readiness.used_kib));
    of_data.into_iter().chain(shortage_of_wal(facts)).collect()
}

/// Checks the free space for the data and the WAL.
pub(super) fn has_room(start: &StartContext<'_>) -> Vec<Finding> {
    let StartContext { job, facts, peers, .. } = *start;
    let shortages = if job.is_new() {
        shortages_for_new_member(facts, peers)
    } else {
        let of_wal = shortage_of_wal(facts).filter(|_| job.arrives());
        shortage_of_data(facts, RESTART_KIB).into_iter().chain(of_wal).collect()
    };

    let path = &facts.data.path;
    let lacks_inodes = facts.readiness.file_systems.get(path).is_some_and(|own| own.lacks_inodes);
    let refusal = |Shortage { free_kib, needed_kib, is_of_wal }| {
        let purpose = if is_of_wal { " for the WAL" } else { "" };
        let problem = match free_kib / 1024 {
            0 if lacks_inodes => format!("the disk of `{path}` is full: it has no free inode"),
            0 if !is_of_wal => format!("the disk of `{path}` is full"),
            free => format!("{free} MiB are free{purpose}, {} are needed", needed_kib / 1024),
        };
        start.refusal(problem).help(Hint::free_disk_space())
    };
    shortages.into_iter().map(refusal).collect()
}

fn shortage_of_data(facts: &HostFacts, needed_kib: u64) -> Option<Shortage> {
    let free_kib = facts.readiness.free_kib.filter(|free| *free < needed_kib)?;
    Some(Shortage { free_kib, needed_kib, is_of_wal: false })
}

fn shortage_of_wal(facts: &HostFacts) -> Option<Shortage> {
    let needed_kib = WAL_KIB.saturating_sub(facts.readiness.wal_kib);
    let free_kib = separate_wal_disk(facts)?.free_kib.filter(|free| *free < needed_kib)?;
    Some(Shortage { free_kib, needed_kib, is_of_wal: true })
}

/// Returns the file system of the WAL, if the data is on a different one.
fn separate_wal_disk(facts: &HostFacts) -> Option<&FileSystem> {
    let disks = &facts.readiness.file_systems;
    let (wal, data) = (disks.get(facts.data.wal_dir.as_ref()?)?, disks.get(&facts.data.path)?);
    (wal.device != data.device).then_some(wal)
}

/// Refuses a start that must write to a read-only or full file system, reporting each file system once. [`has_room`]
/// checks the space for the data and the WAL.
pub(super) fn take_writes(start: &StartContext<'_>) -> Vec<Finding> {
    let HostFacts { data, supervisor, readiness, boot, .. } = start.facts;
    let enables = start.occasion == StartTrigger::AsPlanned
        && (start.job.arrives() || !boot.disabled_units.is_empty());

    let mut writes = vec![(data.path.as_str(), 0)];
    if let Some(wal) = data.wal_dir.as_deref() {
        writes.push((wal, 0));
    }
    for change in start.changes {
        writes.push((change.place.file.as_str(), SMALL_KIB));
    }
    if enables && let Some(record) = supervisor.boot_record() {
        writes.push((record, SMALL_KIB));
    }
    for folder in supervisor.work_folders() {
        writes.push((folder, SMALL_KIB));
    }

    let mut found = BTreeMap::new();
    for (path, needed) in writes {
        let Some(disk) = readiness.file_systems.get(path) else { continue };
        let Some((evidence, remedy)) = fault(disk, needed) else { continue };
        let refusal =
            start.refusal(format!("the start of {} cannot write to `{path}`", start.job.member));
        found.entry(disk.device).or_insert(refusal.detail(evidence).help(remedy));
    }

    found.into_values().collect()
}

/// Refuses a new member's WAL directory if it is a mount point. etcd creates the WAL in `DIRECTORY.tmp` and renames it
/// (`wal.Create`), but a mount point cannot be replaced.
pub(super) fn can_create_wal(start: &StartContext<'_>) -> Vec<Finding> {
    let HostFacts { data, supervisor, readiness, .. } = start.facts;
    let Some(wal) = &data.wal_dir else { return Vec::new() };
    if !start.job.is_new() {
        return Vec::new();
    }

    let real = readiness.links.get(wal).unwrap_or(wal);
    let is_mounted = readiness.file_systems.get(wal).is_some_and(|disk| disk.mount_point == *real);
    let is_volume =
        supervisor.mounts().is_some_and(|mounts| mounts.iter().any(|it| it.host == *wal));
    if !is_mounted && !is_volume {
        return Vec::new();
    }

    start
        .refusal(format!("etcd cannot create its WAL in `{wal}`, which is a mount point"))
        .help(format!("use a directory below it: `walDir: {wal}/wal`"))
        .into()
}

/// Returns a refusal if a read-only or full disk keeps a job from disabling its member or discarding its data. The
/// caller decides whether a later step depends on that.
pub(crate) fn block_stop(job: &Job, facts: &HostFacts) -> Option<Finding> {
    // A link is deleted and a folder renamed even on a full disk, but an engine writes a file.
    let needed = if facts.supervisor.container().is_some() { SMALL_KIB } else { 0 };
    let mut paths = Vec::new();
    if facts.supervisor.owns_data()
        && let Some(record) = facts.supervisor.boot_record()
    {
        paths.push((record, needed, "be disabled"));
    }
    if job.stop_before().is_some() {
        for path in [&facts.data.path].into_iter().chain(&facts.data.wal_dir) {
            paths.push((path.as_str(), 0, "discard its data"));
        }
    }

    paths.into_iter().find_map(|(path, needed, work)| {
        let (evidence, remedy) = fault(facts.readiness.file_systems.get(path)?, needed)?;
        let message =
            format!("`{}`: {} cannot {work} in `{path}`", job.origin().host, job.subject());
        Some(Code::CannotKeepMemberStopped.refusal(message).detail(evidence).help(remedy))
    })
}

/// Returns the evidence and the remedy if the file system is read-only, or root has less than `needed_kib` free on it.
fn fault(disk: &FileSystem, needed_kib: u64) -> Option<(String, Hint)> {
    let point = &disk.mount_point;
    if disk.is_read_only {
        let help = HintTask::MakeWritable
            .say(format!("make `{point}` writable; if it has had errors, repair it first"));
        return Some((format!("`{point}` is mounted read-only, or that path is immutable"), help));
    }

    let free = disk.free_kib?.saturating_add(disk.reserved_kib);
    let help = HintTask::FreeDiskSpace
        .say(format!("free up space in `{point}`, which may lack blocks or inodes"));
    (free < needed_kib).then(|| {
        (format!("`{point}` is full: {free} KiB are free, and {needed_kib} are needed"), help)
    })
}

/// Warns if a member gets new directories, and its unit waits only for the disks of other ones.
pub(super) fn are_awaited(start: &StartContext<'_>) -> Vec<Finding> {
    let unit = start.facts.supervisor.plain_unit().filter(|_| start.job.arrives());
    let Some(unit) = unit.filter(|it| !it.sandbox.awaited_paths.is_empty()) else {
        return Vec::new();
    };
    let (data, awaited) = (&start.facts.data, &unit.sandbox.awaited_paths);
    let is_awaited = |path: &&str| {
        awaited.iter().any(|it| Path::new(path).starts_with(it) || Path::new(it).starts_with(path))
    };

    let paths: Vec<_> = [data.path.as_str()].into_iter().chain(data.wal_dir.as_deref()).collect();
    let Some(path) = paths.iter().find(|path| !is_awaited(path)) else { return Vec::new() };
    let name = &unit.name;
    start
        .warning(
            Code::DataMayNotRemount,
            format!("`{name}` does not wait for the disk of `{path}`"),
        )
        .detail(format!("it has `RequiresMountsFor={}`", awaited.join(" ")))
        .help(format!("name `{}` in that line: `systemctl edit --full {name}`", paths.join(" ")))
        .into()
}

/// Checks that the next boot mounts the disk that has the data. An unlisted mount is only a warning, because ZFS and
/// the host of a container mount without systemd.
pub(super) fn survive_a_boot(start: &StartContext<'_>) -> Vec<Finding> {
    let facts = &start.facts.boot;
    let member = &start.job.member;
    let boots = start.occasion == StartTrigger::AfterBoot;
    let finding = |is_certain: bool| {
        if is_certain {
            return boot::refusal(start.job, "would have lost its data");
        }
        start.warning(
            Code::DataMayNotRemount,
            format!("the data of {member} may not be mounted after a reboot"),
        )
    };

    let at_risk = boots || start.job.arrives();
    let listed =
        facts.mounts.iter().filter_map(|mount| {
            let ListedMount { point, file, source, is_mounted, at_boot } = mount;
            let (evidence, is_certain) = match (is_mounted, at_boot) {
                (true, MountAtBoot::Mounts) => return None,
                (false, MountAtBoot::Mounts | MountAtBoot::Other) => {
                    ("is not mounted, and the next boot hides what is there now", at_risk)
                }
                (true, MountAtBoot::Other) => {
                    ("will have a different disk mounted after the next boot", at_risk)
                }
                (true, MountAtBoot::Missing) => {
                    ("cannot be mounted again, because the host has no such disk", boots)
                }
                (true, MountAtBoot::Manual) => {
                    ("was mounted manually: it has `noauto`, or its unit is not enabled", boots)
                }
                (true, MountAtBoot::WrongType) => {
                    ("cannot be mounted again, because its file system has a different type", boots)
                }
                (true, MountAtBoot::ReadOnly) => ("is mounted read-only by the next boot", boots),
                (false, _) => ("is not mounted", false),
            };

            let finding = finding(is_certain)
                .detail(format!("`{file}` has `{source}` for `{point}`"))
                .detail(format!("`{point}` {evidence}"));
            Some(if !is_mounted && start.facts.data.owner.is_none() {
                finding.help(mount.hint_to_mount())
            } else {
                finding.help(HintTask::Mount.say(format!(
                    "correct `{file}`, so that a boot mounts the disk that has the data"
                )))
            })
        });

    let volatile = facts
        .volatile_mount
        .iter()
        .map(|point| finding(boots).detail(format!("`{point}` is a file system in memory")));
    let unlisted = facts.unlisted_mount.iter().map(|point| {
        finding(false).detail(format!("`{point}` is neither in `/etc/fstab` nor a mount unit"))
    });

    let mut findings: Vec<_> = listed.collect();
    // A restart makes neither of these worse.
    if at_risk {
        findings.extend(volatile);
        findings.extend(unlisted);
    }
    findings
}
