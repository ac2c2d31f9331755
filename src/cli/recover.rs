//! Recovery from a lost quorum: `recover` plans it, and `inspect` and `salvage` run on the hosts.

use std::path::absolute;

use crate::amount::now;
use crate::cli::args::{DataDir, Format, Recover, Salvage, command_line};
use crate::cli::backup::verify::read_back;
use crate::cli::console::Console;
use crate::cli::live::look_until_settled;
use crate::cli::output::Results;
use crate::cli::plan::print;
use crate::cli::{Exit, block_on, file, until_interrupted};
use crate::etcd::{Cluster, Settings};
use crate::finding::{Finding, Severity, code};
use crate::json;
use crate::machines::data::{Replay, Unpacked, contents, inspection};
use crate::member::Name;
use crate::recovery::{self, RecoveryOptions};
use crate::survey::{Backup, Survey};
use crate::topology::Driver;
use crate::v2::{self, Inspection, Witness};

/// `etcdplan recover`: surveys the surviving members and disks, and plans a recovery. Changes nothing.
pub(super) fn run(args: &Recover, console: Console) -> Result<Exit, Vec<Finding>> {
    let wanted = file::topology(&args.file)?;
    let mut settings = args.connection.settings(Some(&wanted))?;
    let machines = wanted.machines()?;
    let (backup, about_backup) = backup(args, &wanted.topology.driver, &settings)?.unzip();
    let mut survey = Survey {
        observed_at: now(),
        backup,
        lost: args.lost.iter().map(|name| name.as_str().into()).collect(),
        ..Survey::default()
    };
    let mut options = RecoveryOptions { in_place: args.in_place, v2_keys: Vec::new() };
    block_on(async {
        let (mut disks, unseen) = machines.inspections(&wanted.topology).await;
        // A host that cannot be inspected is only a warning: its member counts as unseen.
        let warning = |finding| Finding { severity: Severity::Warning, ..finding };
        console.report(&unseen.into_iter().map(warning).collect::<Vec<_>>());
        for (name, path) in &args.disk {
            let name = Name::from(name.as_str());
            let disk = Inspection::from_json(&name, &file::text(path)?)?;
            disks.insert(name, disk);
        }
        for (member, found) in disks {
            let name = format!("the disk of `{member}`");
            options.v2_keys.extend(found.as_ref().map(|it| Witness { name, keys: it.v2_keys }));
            survey.disks.insert(member, found.map(|it| it.disk));
        }
        settings.lost = recovery::recover(&wanted.topology, &survey, &wanted.source).base;
        // Ask every member that a disk or the backup lists: it may have moved, or be missing from the file.
        let on_disks = survey.disks().flat_map(|disk| disk.lists.iter().flatten());
        let listed = on_disks.flat_map(|member| &member.client_urls);
        let listed = listed.chain(settings.lost.members.iter().flat_map(|it| &it.client_urls));
        settings.members = settings.members.iter().chain(listed).cloned().collect();
        // If no disk has a member list, the plan explains how to inspect the disks.
        let is_unknown = settings.lost.members.is_empty();
        let is_silence = |it: &Finding| {
            it.severity == Severity::NotYet && (it.code != code::MAY_HAVE_QUORUM || is_unknown)
        };
        let cluster = Cluster::new(settings)?;
        survey.live = match look_until_settled(&cluster).await {
            Ok(live) => {
                options.v2_keys.extend(cluster.v2_keys(&live).await);
                Some(live)
            }
            // Continue only if no member answers. A member that rejects us may be alive.
            Err(findings) if findings.iter().all(is_silence) => None,
            Err(findings) => return Err(findings),
        };
        Ok(())
    })?;
    let plan = recovery::document(&wanted.topology, &survey, &wanted.source, &options)
        .with_policy(&wanted.extra_policy)
        .with_findings(about_backup.unwrap_or_default());
    Results::from(&plan).write(&args.output)?;
    print(&plan, args.output.format, args.output.verbose, console)?;
    // Other formats go to a program or a file, so repeat the reasons on standard error.
    if !plan.applyable && args.output.format != Format::Text {
        console.report(&plan.findings);
    }
    let Some(out) = &args.out else { return Ok(Exit::after(&plan.findings)) };
    file::save(&plan, out)?;
    if plan.applyable && args.output.format == Format::Text {
        let out = out.to_string_lossy();
        console.note(format!("To perform it: `{}`", command_line(&["apply", &out], &["file"])));
    }
    Ok(Exit::after(&plan.findings))
}

/// The backup to restore, verified, and warnings about what it holds.
fn backup(
    args: &Recover,
    driver: &Driver,
    login: &Settings,
) -> Result<Option<(Backup, Vec<Finding>)>, Vec<Finding>> {
    let Some(path) = &args.backup else { return Ok(None) };
    if driver.restores_by_hand() {
        Unpacked::refuse_packed(path)?;
    }
    // Make the path absolute: scripts and programs that run elsewhere use it too.
    let file = Unpacked::open(&absolute(path).unwrap_or(path.clone()))?;
    let mut backup = file.read()?;
    if let Some(program) = &args.etcdutl {
        let refusal = |finding| Finding { severity: Severity::Refusal, ..finding };
        block_on(async { Ok(read_back(&file, program).await.map_err(refusal)?) })?;
    }
    if args.foreign_backup {
        backup.members.clear();
    }
    let password = login.password.as_ref().map(|password| password.0.as_str());
    Ok(Some((backup, contents(file.path())?.warnings(login.user.as_deref(), password))))
}

/// `etcdplan inspect`: what a data directory holds, as JSON for people and for `recover --disk`.
pub(super) fn inspect_disk(args: &DataDir, console: Console) -> Result<Exit, Vec<Finding>> {
    let disk = inspection(&args.dir, args.wal_dir.as_deref())?;
    console.print_json(&json::write(&disk))
}

/// `etcdplan salvage`: a database file with everything that a data directory holds.
pub(super) fn salvage_disk(args: &Salvage, console: Console) -> Result<Exit, Vec<Finding>> {
    let DataDir { dir, wal_dir } = &args.data;
    let (wal_dir, quota) = (wal_dir.as_deref(), args.quota_backend_bytes);
    let replay = Replay { data_dir: dir, wal_dir, etcd: &args.etcd, quota };
    let disk = block_on(until_interrupted(async {
        Ok(match &args.out {
            Some(file) => {
                let found = replay.to_file(file).await?;
                let disk = Witness { name: "this disk".to_owned(), keys: found.v2_keys };
                console.report(v2::warning("the database file", &[disk], None).as_slice());
                found.disk
            }
            None => replay.in_place().await?,
        })
    }))?;
    console.note(format!(
        "member {} of cluster {}, up to {}",
        disk.member,
        disk.cluster,
        disk.log.end()
    ));
    console.print(&format!("{}\n", args.out.as_ref().unwrap_or(dir).display()))
}
