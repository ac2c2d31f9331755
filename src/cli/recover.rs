//! Recovery from a lost quorum: `recover` plans it, and `inspect` and `salvage` run on the hosts.

use crate::base::finding::Finding;
use crate::base::json;
use crate::cli::args::{DataDir, Format, Recover, Salvage, command_line};
use crate::cli::console::Console;
use crate::cli::gather::remains;
use crate::cli::output::Results;
use crate::cli::plan::print;
use crate::cli::{Exit, block_on, file, until_interrupted};
use crate::evidence::v2::{self, V2KeysReport};
use crate::plan::make::make;
use crate::plan::request::{Request, Task};
use crate::storage::{Replay, inspection};

/// `etcdplan recover`: surveys the surviving members and disks, and plans a recovery. Changes nothing.
pub(super) fn run(args: &Recover, console: Console) -> Result<Exit, Vec<Finding>> {
    let wanted = file::topology(&args.file)?;
    let settings = args.connection.settings(Some(&wanted))?;
    let seen = remains::gather(args, &wanted, settings, console)?;
    let request = Request {
        // Warnings about the file would distract from an outage.
        warnings: Vec::new(),
        allow_outage: args.allow_outage,
        ..wanted.request(Task::Recover { in_place: args.in_place })
    };
    let plan = make(&wanted.topology, &seen, &request);
    if args.output.has_json() {
        file::read_back(&plan)?;
    }
    Results::from(&plan).write(&args.output)?;
    print(&plan, args.output.format, args.output.verbose, console)?;
    // Other formats go to a program or a file, so repeat the reasons on standard error.
    if !plan.applyable && args.output.format != Format::Text {
        console.report(&plan.findings);
    }
    let Some(out) = &args.out else { return Ok(Exit::after(&plan.findings)) };
    file::save(&plan, out)?;
    if plan.applyable && args.output.format == Format::Text {
        let apply = command_line(&["apply", &out.to_string_lossy()], &["file", "allow_outage"]);
        console.note(format!("To perform it: `{apply}`"));
    }
    Ok(Exit::after(&plan.findings))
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
    let replay =
        Replay { data_dir: dir, wal_dir, etcd: &args.etcd, quota, may_link: args.may_link };
    let disk = block_on(until_interrupted(async {
        Ok(match &args.out {
            Some(file) => {
                let found = replay.to_file(file).await?;
                let disk = V2KeysReport { name: "this disk".to_owned(), keys: found.v2_keys };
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
