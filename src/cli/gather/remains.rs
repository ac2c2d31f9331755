//! Gathers what is left of a lost cluster: its disks, the members that still answer, and the backup.

use std::path::absolute;

use futures_util::future::join_all;
use tokio::time::Instant;

use crate::base::amount::now;
use crate::base::finding::{Finding, Severity, code};
use crate::cli::args::Recover;
use crate::cli::backup::verify::read_back;
use crate::cli::block_on;
use crate::cli::console::Console;
use crate::cli::file::{self, Wanted};
use crate::cli::look::{START, look_until_settled};
use crate::cluster::member::Name;
use crate::cluster::observation::{LiveMember, Observation};
use crate::cluster::quorum::Standing;
use crate::cluster::survey::{Backup, DiskState, Survey};
use crate::etcd::{Cluster, Settings, backup_source};
use crate::evidence::recording::{Evidence, Recording};
use crate::evidence::remains::Remains;
use crate::evidence::v2::{Inspection, V2KeysReport};
use crate::plan::make::make;
use crate::plan::request::Task;
use crate::storage::{Contents, UnpackedBackup, contents};
use crate::topology::Driver;

/// The evidence for `etcdplan recover`.
pub(in crate::cli) fn gather(
    args: &Recover,
    wanted: &Wanted,
    settings: Settings,
    console: Console,
) -> Result<Recording, Vec<Finding>> {
    let (backup, contents) = backup(args, &wanted.topology.driver)?.unzip();
    let password = settings.password.as_ref().map(|password| password.0.as_str());
    let about_backup =
        contents.as_ref().map(|contents| contents.warnings(settings.user.as_deref(), password));
    let lost = args.lost.iter().map(|name| name.as_str().into()).collect();
    let survey = Survey { observed_at: now(), backup, lost, ..Survey::default() };
    let mut remains =
        Remains { survey, accepts_foreign_backup: args.foreign_backup, ..Remains::default() };
    block_on(async {
        let began = Instant::now();
        let on_disks = add_disks(&mut remains, args, wanted, console).await?;
        let served = add_members(&mut remains, wanted, settings, began).await?;
        remains.revision = served.max(on_disks);
        remains.backup = contents.map(|contents| contents.facts);
        Ok(())
    })?;
    let checks = about_backup.unwrap_or_default();
    Ok(Recording {
        evidence: Evidence { remains, checks, ..Evidence::default() },
        ..Recording::default()
    })
}

/// Returns the highest revision on any disk.
async fn add_disks(
    remains: &mut Remains,
    args: &Recover,
    wanted: &Wanted,
    console: Console,
) -> Result<Option<u64>, Finding> {
    let machines = wanted.machines(console)?.with_host_program(args.host_program.path());
    let mut disks = machines.inspect_disks(&wanted.topology).await;
    machines.drain_notices().into_iter().for_each(|line| console.note(line));
    // A host that cannot be inspected is only a warning: its member counts as unseen.
    let warning = |finding| Finding { severity: Severity::Warning, ..finding };
    console.report(&disks.failures.into_iter().map(warning).collect::<Vec<_>>());
    for (name, path) in &args.disk {
        let name = Name::from(name.as_str());
        let disk = Inspection::from_json(&name, &file::text(path)?)?;
        disks.inspections.insert(name, disk);
    }
    let revision = disks.inspections.values().flatten().filter_map(|found| found.revision).max();
    for (member, found) in disks.inspections {
        let name = format!("the disk of `{member}`");
        remains
            .v2_keys
            .extend(found.as_ref().map(|found| V2KeysReport { name, keys: found.v2_keys }));
        remains.survey.disks.insert(member, found.map(|found| found.disk));
    }
    remains.hosts = disks.hosts;
    Ok(revision)
}

/// Asks every member that a disk or the backup lists: it may have moved, or be missing from the file. Returns the
/// revision of the cluster, if a member tells it.
async fn add_members(
    remains: &mut Remains,
    wanted: &Wanted,
    mut settings: Settings,
    mut began: Instant,
) -> Result<Option<u64>, Vec<Finding>> {
    settings.lost = lost_cluster(wanted, &remains.survey);
    let on_disks = remains.survey.disks().flat_map(|disk| disk.lists.iter().flatten());
    let listed = on_disks.flat_map(|member| &member.client_urls);
    let listed = listed.chain(settings.lost.members.iter().flat_map(|member| &member.client_urls));
    settings.members = settings.members.iter().chain(listed).cloned().collect();
    // If no disk has a member list, the plan explains how to inspect the disks.
    let is_unknown = settings.lost.members.is_empty();
    let is_silence = |why: &Finding| {
        why.severity == Severity::NotYet && (why.code != code::MAY_HAVE_QUORUM || is_unknown)
    };
    let (lost, cluster) = (settings.lost.clone(), Cluster::new(settings)?);
    cluster.watch_lost_members();
    if shows_majority_down(&remains.survey, wanted, &lost, &cluster).await {
        began = began.checked_sub(START).unwrap_or(began);
    }
    let live = match look_until_settled(&cluster, began).await {
        Ok(live) => live,
        // Continue only if no member answers. A member that rejects us may be alive.
        Err(findings) if findings.iter().all(is_silence) => return Ok(None),
        Err(findings) => return Err(findings),
    };
    remains.v2_keys.extend(cluster.v2_keys(&live).await);
    let revision =
        if remains.survey.backup.is_some() { revision(&cluster, &live).await } else { None };
    remains.survey.live = Some(live);
    Ok(revision)
}

/// Whether so many hosts are off or have no process that it is pointless to wait for members that are starting.
async fn shows_majority_down(
    survey: &Survey,
    wanted: &Wanted,
    lost: &Observation,
    cluster: &Cluster,
) -> bool {
    let may_start = |voter: &&LiveMember| {
        let entry = wanted.topology.members.iter().find(|entry| entry.peer_urls == voter.peer_urls);
        let disk = entry.and_then(|entry| survey.disks.get(&entry.name));
        disk.is_none_or(|disk| disk.as_ref().is_some_and(|disk| disk.state == DiskState::Runs))
    };
    let silent =
        join_all(lost.voters().filter(may_start).map(|voter| cluster.is_silent(voter))).await;
    let (voters, healthy) =
        (lost.voters().count(), silent.iter().filter(|is_off| !**is_off).count());
    voters > 0 && !Standing { voters, healthy }.has_quorum()
}

/// The members of the lost cluster, as a plan finds them in the disks and the backup alone.
fn lost_cluster(wanted: &Wanted, survey: &Survey) -> Observation {
    let mut seen = Recording::default();
    seen.evidence.remains.survey = survey.clone();
    make(&wanted.topology, &seen, &wanted.request(Task::Recover { in_place: false }))
        .into_plan()
        .base
}

async fn revision(cluster: &Cluster, live: &Observation) -> Option<u64> {
    let (_, endpoint) = backup_source(live).ok()?;
    cluster.revision(endpoint).await.ok()?.try_into().ok()
}

/// The backup to restore, verified, and what it holds.
fn backup(args: &Recover, driver: &Driver) -> Result<Option<(Backup, Contents)>, Vec<Finding>> {
    let Some(path) = &args.backup else { return Ok(None) };
    if driver.restores_by_hand() {
        UnpackedBackup::refuse_packed(path)?;
    }
    // Make the path absolute: scripts and programs that run elsewhere use it too.
    let file = UnpackedBackup::open(&absolute(path).unwrap_or(path.clone()))?;
    let mut backup = file.read()?;
    if let Some(program) = &args.etcdutl {
        let refusal = |finding| Finding { severity: Severity::Refusal, ..finding };
        block_on(async { Ok(read_back(&file, program).await.map_err(refusal)?) })?;
    }
    if args.foreign_backup {
        backup.members.clear();
    }
    Ok(Some((backup, contents(file.path())?)))
}
