//! Recovery from a lost quorum: `recover` plans it, and `inspect` and `salvage` run on the hosts.

pub(super) mod request;

use crate::base::finding::{Finding, Severity};
use crate::cli::args::{DataDirArgs, PlanOutputFormat, RecoverArgs, SalvageArgs};
use crate::cli::connection::Overrides;
use crate::cli::console::Console;
use crate::cli::file::{self, LoadedTopology};
use crate::cli::output::{PlanResults, print, report_for};
use crate::cli::{Exit, block_on, until_interrupted};
use crate::gather::planning::plan_recovery;
use crate::live::storage::{WalReplay, inspection, possible_loss};
use crate::model::evidence::v2::{self, V2KeysReport};
use crate::plan::Plan;
use crate::planner::plan_or_fetch::EvidenceFlags;
use crate::planner::procedures::recovery::repeated::check_backup;
use crate::report::{Depth, text};

use request::{LostCluster, RecoveryRequest};

/// `etcdplan recover`: surveys the surviving members and disks, and plans a recovery. Changes nothing.
pub(super) fn run(args: &RecoverArgs, console: Console) -> Result<Exit, Vec<Finding>> {
    let wanted = file::topology(&args.file)?;
    let overrides = Overrides::new(Some(&wanted), console);
    let (plan, lost) = plan(args, &wanted, console).map_err(|why| overrides.explain(why))?;
    let plan = overrides.explain_plan(plan);

    if args.output.has_json() {
        file::read_back(&plan)?;
    }
    PlanResults::from(&plan).write(&args.output, console)?;

    if args.output.format == PlanOutputFormat::Text {
        let depth = if args.output.verbose { Depth::Verbose } else { Depth::Normal };
        let mut report = report_for(&Ok((&plan).into()), PlanOutputFormat::Text, depth, console);
        if let Some(unfinished) = lost.unfinished_restore(&plan, &wanted) {
            unfinished.report_in(&mut report.findings, Severity::Warning);
        }
        console.complete(&mut report.findings);
        console.print(&text(&report, depth))?;
    } else {
        print(&plan, args.output.format, args.output.verbose, console)?;
    }
    // Other formats go to a program or a file, so repeat the reasons on standard error.
    if !plan.applyable && args.output.format != PlanOutputFormat::Text {
        console.report(&plan.findings);
    }

    if let Some(out) = &args.out {
        file::save(&plan, out)?;
    }
    if plan.applyable && args.output.format == PlanOutputFormat::Text {
        console.note(how_to_apply(&plan, &lost, args, console));
    }

    Ok(Exit::after(&plan.findings))
}

fn plan(
    args: &RecoverArgs,
    wanted: &LoadedTopology,
    console: Console,
) -> Result<(Plan, LostCluster), Vec<Finding>> {
    let asked = RecoveryRequest::read(&args.recovery, args.allow_outage, &args.connection, wanted)?;
    block_on(async {
        let cluster = args.connection.cluster(Some(wanted), console).await?;
        let mut machines = wanted.machines(console).with_host_program(args.host_program.path());
        let (lost, _) = asked.survey(&cluster, &machines, console).await?;

        let (recording, flags) = (lost.recording.clone(), EvidenceFlags::default());
        let (plan, _) =
            plan_recovery(&asked.file, recording, &asked.request, flags, &cluster, &mut machines)
                .await?;
        Ok((plan, lost))
    })
}

/// Names the command that performs an accepted plan.
fn how_to_apply(plan: &Plan, lost: &LostCluster, args: &RecoverArgs, console: Console) -> String {
    let command =
        |start: &[&str], left_out: &[&str]| console.invocation.command_line(start, left_out);
    if let Some(out) = &args.out {
        let left_out = [
            "file",
            "format",
            "allow_outage",
            "lost",
            "disk",
            "backup",
            "foreign_backup",
            "etcdutl",
            "in_place",
        ];
        return format!(
            "To apply it: `{}`",
            command(&["apply", &out.to_string_lossy()], &left_out)
        );
    }

    let has_new_id = plan.new_cluster().is_some() && !lost.is_continued_by(plan);
    let id = if has_new_id { ", and the next one has a different cluster id" } else { "" };
    if args.recovery.first().is_some() && check_backup(&lost.recording.evidence.remains).is_ok() {
        format!("This plan is not saved{id}. To recover: `{}`", command(&["apply"], &["format"]))
    } else {
        let again = command(&["recover"], &[]);
        format!("This plan is not saved{id}. To save one for `apply`: `{again} -o recovery.json`")
    }
}

/// Runs `etcdplan inspect`: prints a JSON description of a data directory, for operators and for `recover --disk`.
pub(super) fn inspect_disk(args: &DataDirArgs, console: Console) -> Result<Exit, Vec<Finding>> {
    let disk = inspection(&args.dir, args.wal_dir.as_deref())?;
    console.print_document(&disk)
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
