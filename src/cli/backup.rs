//! `etcdplan backup`: saves one member's database to a file, atomically, or streams it.

mod destination;
mod names_and_retention;
mod newest;
pub(super) mod parsed_name;
pub(super) mod verify;

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Serialize;
use tokio::time::sleep;

use crate::base::amount::{Size, now};
use crate::base::finding::{Code, Finding};
use crate::cli::args::{BackupArgs, BackupCommand, TextOrJson};
use crate::cli::connection::Overrides;
use crate::cli::console::Console;
use crate::cli::file::{self, LoadedTopology};
use crate::cli::fleet::{self, Fleet};
use crate::cli::{Exit, block_on, until_interrupted};
use crate::gather::look::look;
use crate::live::backend::records::last_apply;
use crate::live::etcd::{Cluster, backup_source};
use crate::model::cluster::member::{ClusterId, Health};
use crate::model::cluster::observation::Observation;
use crate::model::evidence::v2;
use crate::report::{OUTPUT_VERSION, code};

use names_and_retention::{BackupNames, Retention};
use verify::{VerifiedBackup, row};

/// The result of saving a backup, as `--format json` prints it.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct SavedBackup {
    format_version: &'static str,
    #[serde(rename = "clusterID")]
    cluster_id: ClusterId,
    observed_at: String,
    from: String,
    #[serde(flatten)]
    file: VerifiedBackup,
    /// The member's revision just before the backup.
    asked_at_revision: i64,
    deleted: Vec<String>,
}

pub(super) fn run(args: &BackupArgs, console: Console) -> Result<Exit, Vec<Finding>> {
    if let Some(BackupCommand::Verify(asked)) = &args.command {
        return block_on(until_interrupted(verify::run(asked, args, console)));
    }
    if fleet::is_many(&args.file, args.recursive) {
        return run_for_many(args, console);
    }

    let stream_to = (args.destination() == Some("-".as_ref())).then(|| open_stream(args));
    let stream_to = stream_to.transpose()?;
    let wanted = args.file.first().map(|path| file::topology(path)).transpose()?;
    let wanted = wanted.as_ref();
    match stream_to {
        Some(out) => block_on(stream(args, wanted, out, console)),
        None => block_on(until_interrupted(save(args, wanted, Ok(()), console))),
    }
    .map_err(|why| Overrides::new(wanted, console).explain(why))
}

/// Saves a backup of each cluster. They take turns, so that no snapshot stays open longer than its own transfer takes.
fn run_for_many(args: &BackupArgs, console: Console) -> Result<Exit, Vec<Finding>> {
    let fleet = &Fleet::read(&args.file, args.recursive)?;
    let has_several = fleet.clusters_to_contact(&args.connection, console)?.len() > 1;
    fleet::refuse_flags(&[(args.trust.is_some() && has_several, "--trust")])?;
    destination::check_for_many(args)?;

    block_on(until_interrupted(fleet.one_at_a_time(console, async |wanted, console| {
        let may_prune = destination::check_is_distinct(args, wanted, fleet);
        let saved = save(args, Some(wanted), may_prune, console).await;
        saved.map_err(|why| Overrides::new(Some(wanted), console).explain(why))
    })))
}

/// Saves one cluster's backup to a file. If `may_prune` is an error, `--keep` reports it and deletes nothing.
async fn save(
    args: &BackupArgs,
    wanted: Option<&LoadedTopology>,
    may_prune: Result<(), Finding>,
    console: Console,
) -> Result<Exit, Vec<Finding>> {
    let cluster = args.connection.cluster(wanted, console).await?;
    let Sources { live, may_lack_writes } = sources(&cluster, args, wanted, console).await?;
    let (source, endpoint) = backup_source(&live)?;
    let revision = cluster.revision(endpoint).await?;

    let in_file = wanted.map(|wanted| wanted.topology.cluster.name.as_str());
    let recorded = last_apply::read(&cluster, &live).await.settings.cluster_name;
    let names = match in_file.or(recorded.as_deref()) {
        Some(name) => BackupNames::new(name, live.cluster_id),
        None => BackupNames::nameless(&cluster.settings().endpoints, live.cluster_id),
    };
    let path = unused_path(&destination::folder(args, wanted), |time| match args.dir {
        Some(_) => names.short(time),
        None => names.long(revision, time),
    })
    .await;
    let size = Box::pin(cluster.backup(&live, &path)).await?;

    let is_brief = args.dir.is_some() && args.format == TextOrJson::Text;
    if is_brief && args.keep.is_none() && args.etcdutl.is_none() {
        return print_brief(&path, size, console);
    }

    // Verify the new backup before any older one is deleted.
    let file = verify::verify(&path, args.etcdutl.as_deref()).await;
    let file = file.map_err(|problem| match fs::remove_file(&path) {
        Ok(()) => problem.detail("the file was deleted"),
        Err(error) => problem.detail(format!("the file could not be deleted: {error}")),
    })?;

    let mut retention = Retention::default();
    if args.keep.is_some() && may_lack_writes {
        console.note(
            "`--keep` deleted nothing, because older backups may have writes that this one lacks.",
        );
    }
    let pruned = args.keep.filter(|_| !may_lack_writes).map(|keep| {
        may_prune?;
        check_name_is_proven(in_file, recorded.as_deref())?;
        names.prune(&path, keep.into(), &mut retention)
    });
    console.report(retention.warning().as_slice());

    let saved = SavedBackup {
        format_version: OUTPUT_VERSION,
        cluster_id: live.cluster_id,
        observed_at: live.observed_at.clone(),
        from: source.to_string(),
        file,
        asked_at_revision: revision,
        deleted: retention.deleted,
    };

    if is_brief {
        for old in &saved.deleted {
            console.note(format!("`{old}` deleted"));
        }
        print_brief(&path, size, console)?;
    } else {
        print(&saved, args.format, console)?;
    }

    Ok(console.fail(pruned.and_then(Result::err).as_slice()))
}

/// Fails if the cluster has recorded a different name from the file's. The endpoints may lead to a clone, whose backups
/// would then displace those of the cluster that the file means.
fn check_name_is_proven(in_file: Option<&str>, recorded: Option<&str>) -> Result<(), Finding> {
    let Some((in_file, recorded)) = in_file.zip(recorded).filter(|(one, other)| one != other)
    else {
        return Ok(());
    };
    let (in_file, recorded) = (code(in_file), code(recorded));
    Err(Code::BackupUnderOtherName
        .error(format!("`--keep` deleted nothing: the cluster is named {recorded}, not {in_file}"))
        .detail("the new backup was saved under the name in the file")
        .help("if this is the wrong cluster, correct the endpoints, and delete the new backup")
        .help(format!(
            "otherwise set `cluster.name` to {recorded}, or apply the file to rename the cluster"
        )))
}

/// Returns standard output for `backup -`. Fails if it is a terminal, or if a flag needs a file.
fn open_stream(args: &BackupArgs) -> Result<File, Finding> {
    let refused = |reason| {
        Code::CannotStreamBackup
            .error(format!("cannot stream the backup: {reason}"))
            .help("pipe `etcdplan backup -` into a program, or name a directory instead of `-`")
    };
    if args.keep.is_some() || args.etcdutl.is_some() || args.format != TextOrJson::Text {
        return Err(refused("`--keep`, `--etcdutl` and `--format` are for files"));
    }
    Console::binary_output()?.ok_or_else(|| refused("standard output is a terminal"))
}

/// Writes the backup to `out`, for example to pipe it into an upload.
async fn stream(
    args: &BackupArgs,
    wanted: Option<&LoadedTopology>,
    out: File,
    console: Console,
) -> Result<Exit, Vec<Finding>> {
    let cluster = args.connection.cluster(wanted, console).await?;
    let live = sources(&cluster, args, wanted, console).await?.live;

    let size = Box::pin(cluster.stream_backup(&live, out.into())).await?;
    console.note(format!("{} written", Size(size)));
    Ok(Exit::Done)
}

/// The members that a backup may come from.
struct Sources {
    live: Observation,
    /// Whether the best of them is behind, or has other data than some member.
    may_lack_writes: bool,
}

/// Observes the cluster, and keeps only the members that the backup may come from. Warns about data that the backup may
/// lack.
async fn sources(
    cluster: &Cluster,
    args: &BackupArgs,
    wanted: Option<&LoadedTopology>,
    console: Console,
) -> Result<Sources, Vec<Finding>> {
    let mut live = look(cluster).await?;
    wanted.map(|wanted| wanted.topology.cluster.check_id(&live)).transpose()?;

    let data = match args.trust {
        Some(_) => cluster.verify(&live).await.comparison,
        None => cluster.compare(&live).await,
    };
    console.report(data.warning().as_slice());

    let divergence = data.divergence(&live, args.trust.as_deref())?;
    if let Some(divergence) = &divergence {
        let evidence = divergence.evidence(&live);
        live = divergence.backup_sources(&live);
        let (source, _) = backup_source(&live)?;
        let message = format!("members hold different data: the backup has the data of {source}");
        let help = "to save the data of another member: `--trust NAME`";
        console.report(&[Code::DivergedDataExcluded.warning(message).details(evidence).help(help)]);
    } else if let Some(name) = &args.trust {
        live.members.retain(|it| it.name.as_deref() == Some(name) || name.parse() == Ok(it.id));
    }

    let (source, _) = backup_source(&live)?;
    let is_behind = source.health != Health::Healthy;
    if is_behind {
        let message = format!("the backup may lack the last writes: {source} is {}", source.health);
        console.report(&[Code::BackupMayBeStale.warning(message)]);
    }

    // No backup contains v2 keys.
    let topology = wanted.map(|wanted| &wanted.topology);
    console.report(v2::warning("the backup", &cluster.v2_keys(&live).await, topology).as_slice());
    Ok(Sources { live, may_lack_writes: is_behind || divergence.is_some() })
}

/// Returns a backup path that does not exist yet. File names have a resolution of one second, so a backup right after
/// another waits for the next second.
async fn unused_path(folder: &Path, name_at: impl Fn(&str) -> String) -> PathBuf {
    loop {
        let path = folder.join(name_at(&now()));
        if !path.exists() {
            return path;
        }
        sleep(Duration::from_millis(100)).await;
    }
}

/// Prints only the path to standard output, so that `file=$(etcdplan backup DIR)` works.
fn print_brief(path: &Path, size: u64, console: Console) -> Result<Exit, Vec<Finding>> {
    console.note(format!("{} saved", Size(size)));
    console.print(&format!("{}\n", path.display()))
}

fn print(saved: &SavedBackup, format: TextOrJson, console: Console) -> Result<Exit, Vec<Finding>> {
    if format == TextOrJson::Json {
        return console.print_document(saved);
    }
    let deleted: String = saved.deleted.iter().map(|path| row("deleted", path)).collect();
    console.print(&[saved.file.text(), row("from", &saved.from), deleted].concat())
}
