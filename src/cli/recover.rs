//! Recovery from a lost quorum: `recover` plans it, and `inspect` and `salvage` run on the hosts.

use std::collections::BTreeMap;
use std::path::absolute;

use crate::base::finding::{Finding, Severity};
use crate::base::json;
use crate::cli::args::{DataDirArgs, PlanOutputFormat, RecoverArgs, SalvageArgs};
use crate::cli::backup::parsed_name::exact_time;
use crate::cli::backup::verify::read_back;
use crate::cli::connection::Overrides;
use crate::cli::console::Console;
use crate::cli::file::{self, LoadedTopology};
use crate::cli::output::{PlanResults, print, report_for};
use crate::cli::{Exit, block_on, unfinished, until_interrupted};
use crate::cluster::member::Name;
use crate::cluster::op::Op;
use crate::cluster::survey::{Backup, DiskState, Survey};
use crate::evidence::hosts::MemberSites;
use crate::evidence::recording::{Evidence, Recording};
use crate::evidence::remains::RecoveryEvidence;
use crate::evidence::v2::{self, Inspection, V2KeysReport};
use crate::gather::planning::plan_recovery;
use crate::gather::remains::survey;
use crate::plan::Plan;
use crate::planner::request::{PlanRequest, PlanTask};
use crate::report::{Depth, text};
use crate::storage::{
    BackupContents, UnpackedBackup, WalReplay, contents, count_keys, inspection, possible_loss,
};
use crate::topology::{Driver, TopologyFile};

/// `etcdplan recover`: surveys the surviving members and disks, and plans a recovery. Changes nothing.
pub(super) fn run(args: &RecoverArgs, console: Console) -> Result<Exit, Vec<Finding>> {
    let wanted = file::topology(&args.file)?;
    let overrides = Overrides::new(Some(&wanted), console);
    let PlannedRecovery { plan, survey, sites } =
        plan(args, &wanted, console).map_err(|why| overrides.explain(why))?;
    let plan = overrides.explain_plan(plan);

    let restores = plan.has_step(|op| matches!(op, Op::Restore { .. }));
    let is_continued = restores && survey.disks().any(|it| it.cluster == plan.goal().id);

    if args.output.has_json() {
        file::read_back(&plan)?;
    }
    PlanResults::from(&plan).write(&args.output, console)?;

    if args.output.format == PlanOutputFormat::Text {
        let depth = if args.output.verbose { Depth::Verbose } else { Depth::Normal };
        let mut report = report_for(&Ok((&plan).into()), PlanOutputFormat::Text, depth, console);
        // A plan that continues or replaces an unfinished restore needs no advice about it.
        let work = unfinished::work(Some(&wanted), survey.live.as_ref(), sites);
        if work.record().is_none() && !(plan.applyable && (is_continued || args.backup.is_some())) {
            unfinished::with_history(work).report_in(&mut report.findings, Severity::Warning);
        }
        console.invocation.complete(&mut report.findings);
        console.print(&text(&report, depth))?;
    } else {
        print(&plan, args.output.format, args.output.verbose, console)?;
    }
    // Other formats go to a program or a file, so repeat the reasons on standard error.
    if !plan.applyable && args.output.format != PlanOutputFormat::Text {
        console.report(&plan.findings);
    }

    let next = if let Some(out) = &args.out {
        file::save(&plan, out)?;
        let left_out = ["file", "allow_outage", "format"];
        format!(
            "To apply it: `{}`",
            console.invocation.command_line(&["apply", &out.to_string_lossy()], &left_out)
        )
    } else {
        let again = console.invocation.command_line(&["recover"], &[]);
        let id = if restores && !is_continued {
            ", and the next one has a different cluster id"
        } else {
            ""
        };
        format!("This plan is not saved{id}. To save one for `apply`: `{again} -o recovery.json`")
    };
    if plan.applyable && args.output.format == PlanOutputFormat::Text {
        console.note(next);
    }

    Ok(Exit::after(&plan.findings))
}

/// A plan for a recovery, and what was seen of the lost cluster.
struct PlannedRecovery {
    plan: Plan,
    survey: Survey,
    /// The hosts, if a restore may be half done.
    sites: MemberSites,
}

/// Reads the files that the flags name, surveys what is left of the cluster, and plans its recovery.
fn plan(
    args: &RecoverArgs,
    wanted: &LoadedTopology,
    console: Console,
) -> Result<PlannedRecovery, Vec<Finding>> {
    let settings = args.connection.settings(Some(wanted))?;
    let (backup, contents) = backup(args, &wanted.topology.driver)?.unzip();
    let password = settings.password.as_ref().map(|password| password.0.as_str());
    let about_backup =
        contents.as_ref().map(|contents| contents.warnings(settings.user.as_deref(), password));

    let lost = args.lost.iter().map(|name| name.as_str().into()).collect();
    let named = RecoveryEvidence {
        survey: Survey { backup, lost, ..Survey::default() },
        accepts_foreign_backup: args.foreign_backup,
        backup: contents.map(|contents| contents.facts),
        ..RecoveryEvidence::default()
    };

    let mut by_hand = BTreeMap::new();
    for (name, path) in &args.disk {
        let name = Name::from(name.as_str());
        by_hand.insert(name.clone(), Inspection::from_json(&name, &file::text(path)?)?);
    }

    // Warnings about the file would distract from an outage.
    let file = TopologyFile { warnings: Vec::new(), ..wanted.file.clone() };
    let request = PlanRequest {
        task: PlanTask::Recover { in_place: args.in_place },
        allow_outage: args.allow_outage,
        ..PlanRequest::without_flags(&file)
    };

    block_on(async {
        let cluster = args.connection.cluster(Some(wanted), console).await?;
        let mut machines = wanted.machines(console).with_host_program(args.host_program.path());
        let on_failures = |warnings: Vec<Finding>| console.report(&warnings);
        let remains =
            Box::pin(survey(&wanted.topology, named, by_hand, &cluster, &machines, on_failures))
                .await?;

        // The hosts are read again only if a restore may be half done.
        let is_restore = remains.survey.disks().any(|it| it.state == DiskState::PutAside)
            || remains.half_done_restore.is_some()
            || remains.hosts.api_servers.values().any(|it| it.is_stopped);
        let reports = if is_restore { machines.examine(&<_>::default()).await } else { Vec::new() };
        let sites = MemberSites(reports.into_iter().map(|it| it.site).collect());

        let (survey, checks) = (remains.survey.clone(), about_backup.unwrap_or_default());
        let evidence = Evidence { remains, checks, ..Evidence::default() };
        let recording = Recording { evidence, ..Recording::default() };
        let plan = plan_recovery(&file, recording, &request, &cluster, &mut machines).await?;
        Ok(PlannedRecovery { plan, survey, sites })
    })
}

/// Reads and verifies the file of `--backup`, and returns it with its contents. Returns `None` without that flag.
fn backup(
    args: &RecoverArgs,
    driver: &Driver,
) -> Result<Option<(Backup, BackupContents)>, Vec<Finding>> {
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
    Ok(Some((backup, described(&file)?)))
}

/// Reads the members and facts of a saved plan's backup, without verifying it. The result is empty if the file is
/// unreadable: it may be missing here if the host already has it.
pub(super) fn saved_backup(path: &str) -> RecoveryEvidence {
    let mut remains = RecoveryEvidence::default();
    if let Ok(contents) = UnpackedBackup::open(path.as_ref()).and_then(|file| described(&file)) {
        remains.survey.backup = Some(Backup { members: contents.members(), ..Backup::default() });
        remains.backup = Some(contents.facts);
    }
    remains
}

/// Reads a backup's contents, and adds its key count and the time from its file name.
fn described(file: &UnpackedBackup) -> Result<BackupContents, Finding> {
    let mut contents = contents(file.path())?;
    contents.facts.keys = file.scan(count_keys).ok();
    contents.facts.taken_at = exact_time(file.source());
    Ok(contents)
}

/// Runs `etcdplan inspect`: prints a JSON description of a data directory, for operators and for `recover --disk`.
pub(super) fn inspect_disk(args: &DataDirArgs, console: Console) -> Result<Exit, Vec<Finding>> {
    let disk = inspection(&args.dir, args.wal_dir.as_deref())?;
    console.print_json(&json::write(&disk))
}

/// Runs `etcdplan salvage`: replays a data directory's log into its database, either in a new file or in place.
pub(super) fn salvage_disk(args: &SalvageArgs, console: Console) -> Result<Exit, Vec<Finding>> {
    let DataDirArgs { dir, wal_dir } = &args.data;
    let (wal_dir, quota) = (wal_dir.as_deref(), args.quota_backend_bytes);
    let replay =
        WalReplay { data_dir: dir, wal_dir, etcd: &args.etcd, quota, may_link: args.may_link };

    let found = block_on(until_interrupted(async {
        Ok(match &args.out {
            Some(file) => {
                let found = replay.to_file(file).await?;
                let disk = V2KeysReport { name: "this disk".to_owned(), keys: found.v2_keys };
                console.report(v2::warning("the database file", &[disk], None).as_slice());
                found
            }
            None => replay.in_place().await?,
        })
    }))?;

    console.report(possible_loss(&found).as_slice());
    let disk = found.disk;
    console.note(format!(
        "member {} of cluster {}, up to {}",
        disk.member,
        disk.cluster,
        disk.log.end()
    ));
    console.print(&format!("{}\n", args.out.as_ref().unwrap_or(dir).display()))
}
