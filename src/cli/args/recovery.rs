//! The arguments of a recovery, and of `inspect` and `salvage`.

use std::env;
use std::path::PathBuf;

use clap::Args;
use color_print::cstr;

use crate::cli::args::OutputFlags;
use crate::cli::connection::ConnectionFlags;

#[derive(Debug, Args)]
#[command(after_help = cstr!("\
<bold,green>Examples:</>
  etcdplan recover -f prod.yaml --lost infra1 --lost infra2 -o recovery.json
  etcdplan recover -f prod.yaml --backup night.db --allow-outage -o recovery.json
  etcdplan apply recovery.json

To plan and perform a recovery in one command, pass these flags to `apply -f`."))]
pub(in crate::cli) struct RecoverArgs {
    /// Topology file
    #[arg(short, long)]
    pub file: PathBuf,
    /// Save the recovery plan to this file for `apply`
    #[arg(short, long, value_name = "PLAN")]
    pub out: Option<PathBuf>,
    /// Allow a cluster with quorum to be stopped and rolled back to `--backup`
    #[arg(long, requires = "backup", help_heading = "Overrides")]
    pub allow_outage: bool,
    #[command(flatten)]
    pub output: OutputFlags,
    #[command(flatten)]
    pub recovery: RecoveryFlags,
    #[command(flatten)]
    pub host_program: HostProgramFlag,
    #[command(flatten)]
    pub connection: ConnectionFlags,
}

/// The flags of `recover` and `apply -f` that say what is lost, and what to recover from.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Recovery")]
pub(crate) struct RecoveryFlags {
    /// Recover without this member, which is permanently lost. Can be repeated
    #[arg(long, value_name = "NAME")]
    pub lost: Vec<String>,
    /// File containing `etcdplan inspect` output from this member's host. Can be repeated
    #[arg(long, value_name = "NAME=FILE", value_parser = named_file)]
    pub disk: Vec<(String, PathBuf)>,
    /// Restore this backup instead of the newest surviving data
    #[arg(long, value_name = "FILE")]
    pub backup: Option<PathBuf>,
    /// Accept a backup from another cluster and ignore its member list
    #[arg(long, requires = "backup", help_heading = "Overrides")]
    pub foreign_backup: bool,
    /// The etcdutl binary used to check that the backup is readable
    #[arg(long, value_name = "PROGRAM")]
    pub etcdutl: Option<PathBuf>,
    /// Restart the surviving member as a single-member cluster instead of restoring to a new cluster
    #[arg(long, conflicts_with = "backup")]
    pub in_place: bool,
}

impl RecoveryFlags {
    /// Returns the first flag that makes `apply -f` recover, if one is given.
    pub(in crate::cli) fn first(&self) -> Option<&'static str> {
        let flags = [
            (!self.lost.is_empty(), "--lost"),
            (self.backup.is_some(), "--backup"),
            (self.in_place, "--in-place"),
            (!self.disk.is_empty(), "--disk"),
        ];
        flags.into_iter().find_map(|(is_given, flag)| is_given.then_some(flag))
    }
}

#[derive(Clone, Debug, Args)]
pub(crate) struct HostProgramFlag {
    /// The etcdplan binary to upload to the hosts if this one cannot run there
    #[arg(long, value_name = "FILE", env = "ETCDPLAN_HOST_PROGRAM", hide_env_values = true)]
    #[arg(help_heading = "Recovery")]
    host_program: Option<PathBuf>,
}

impl HostProgramFlag {
    /// Returns the etcdplan binary to upload to the hosts. The default is the running one.
    pub(in crate::cli) fn path(&self) -> Option<PathBuf> {
        self.host_program.clone().or_else(|| env::current_exe().ok())
    }
}

/// Parses `NAME=FILE`, such as `infra0=infra0.json`.
fn named_file(text: &str) -> Result<(String, PathBuf), &'static str> {
    let (name, file) = text.split_once('=').ok_or("write it as `infra0=infra0.json`")?;
    Ok((name.to_owned(), file.into()))
}

#[derive(Debug, Args)]
pub(in crate::cli) struct DataDirArgs {
    /// etcd's data directory
    pub dir: PathBuf,
    /// The WAL directory, if etcd runs with `--wal-dir`
    #[arg(long, value_name = "DIR")]
    pub wal_dir: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct SalvageArgs {
    #[command(flatten)]
    pub data: DataDirArgs,
    /// Database file to write
    #[arg(short, long, value_name = "FILE", required_unless_present = "in_place")]
    pub out: Option<PathBuf>,
    /// Convert the data directory to a single-member cluster instead of writing a file
    #[arg(long, hide_short_help = true, conflicts_with = "out")]
    in_place: bool,
    /// Link to the database if it is already complete
    #[arg(long, hide = true)]
    pub may_link: bool,
    /// Database size limit during WAL replay [default: none]
    #[arg(long, hide_short_help = true, value_name = "BYTES")]
    pub quota_backend_bytes: Option<u64>,
    /// The etcd binary that replays the WAL. Use the version that wrote the data
    #[arg(long, value_name = "PROGRAM", default_value = "etcd")]
    pub etcd: PathBuf,
}
